//! Real processes on loopback: what a user sees.
//!
//! Each test starts a cluster of its own, on groups of its own, and ends all that it started. The sentences
//! of the tests are the promises of the README. `cargo test --workspace --test processes` runs them; half a million
//! hostile datagrams instead of twenty thousand come with `PAXOS_SPRAY=500000`, or with `--
//! --include-ignored`.

mod attack;
mod batches;
mod bench;
mod call_groups;
mod clients;
mod cluster;
mod crashes;
mod data;
mod deploys;
mod directories;
mod disk_faults;
mod embedded;
mod events;
mod handles;
mod hostile;
mod init;
mod learners;
mod log_lines;
mod moves;
mod nodes;
mod order;
mod outsiders;
mod overload;
mod own_gateway;
mod present;
mod ready;
mod recovery;
mod releases;
mod remote;
mod replicas;
mod retention;
mod sealed;
mod sentences;
mod services;
mod signals;
mod spin;
mod strangers;
mod supervised;
mod survivors;
mod trace;
mod typed;
mod unicast;
mod watching;
