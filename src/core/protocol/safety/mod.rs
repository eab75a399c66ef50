//! The rules that total order depends on.
//!
//! The rest of [`crate::protocol`] decides *when* something is sent, asked for, or tried. It
//! reaches the state in here only through methods that keep the rules, whatever their timing. So
//! apart from the promises listed below, a mistake outside can only stall the cluster. Three tests
//! see to that. One puts dice in the place of all those decisions. One makes sure that only these
//! files make promises, votes and decisions. One compares this list with the directory.
//!
//! | file | what it holds |
//! |---|---|
//! | [`acceptor_state`] | what an acceptor promises and accepts |
//! | [`ballots`] | which ballots belong to a proposer, and when its own is over |
//! | [`batch_copy`] | copies of decided batches, for processes that miss them |
//! | [`batch_memory`] | the bytes of accepted batches |
//! | [`checkpoint`] | where a process that starts late begins, instead of instance 0 |
//! | [`continuity`] | a learner never appends another history to its own |
//! | [`deliver`] | which lines the decided entries make |
//! | [`digest`] | how two processes compare what they know decided |
//! | [`entry_ring`] | a client never changes an entry that it has sent |
//! | [`epochs`] | how the voters change inside one log |
//! | [`identity`] | whose packets count: those of the same configuration |
//! | [`last_batch`] | what readers compare at level 6, in place of the digest |
//! | [`learned_log`] | what a learner delivers, and in which order |
//! | [`lineage`] | which logs a log continues, and where that puts a position |
//! | [`log_follower`] | which log a process follows, when the acceptors begin a new one |
//! | [`log_state`] | what the log below an instance amounts to |
//! | [`marks`] | how far the other voters have come, so that none forgets its votes unnoticed |
//! | [`matching`] | whether an acceptor holds the same order as its peers |
//! | [`membership`] | which acceptors may vote, after one has lost its memory |
//! | [`memory`] | what an acceptor knows again after a restart |
//! | [`migration`] | the next step of `paxos migrate` |
//! | [`only_copy`] | which values no saved state holds |
//! | [`output`] | where the values lie until a learner has printed them |
//! | [`persist`] | nothing leaves before what it says is durable |
//! | [`phase1`] | which batch a new leader must propose |
//! | [`position`] | how a reader names its place in the order |
//! | [`proposals`] | what a leader proposes: one batch per instance in its ballot |
//! | [`quorum`] | who the acceptors are, and whose votes count |
//! | [`ranges`] | sets of instances |
//! | [`read_quorum`] | how far a replica must apply the log before it answers a read |
//! | [`recovery`] | what `paxos recover` and `paxos restore` write |
//! | [`rights`] | what an acceptor may do while something holds it back |
//! | [`saved`] | how far the states of replicas are durable |
//! | [`sessions`] | each client's entries exactly once, in their order |
//! | [`shared_run`] | batches that lie once in a node, for all its roles |
//! | [`store`] | what an acceptor has accepted: one batch per ballot and instance |
//! | [`succession`] | how the order goes on in another cluster |
//! | [`trimming`] | how far an acceptor may trim its log |
//! | [`value_list`] | the values that a program gets from a learner |
//! | [`window`] | when an instance is decided |
//!
//! Outside this directory the order depends on these promises:
//!
//! - [`crate::journal`] never loses a record that was synced.
//! - `Packet::parse` lets no damaged packet through, and [`super::outbox`] sends what it was given.
//! - No two starts of a process have the same incarnation.
//! - The engine prints a turn's output before it hands in more packets. Until then the output lies
//!   where the batches are held: see [`output`].
//! - A [node](crate::node) reports a write to [`persist`] only when its job has run, and gives a busy role
//!   no packet and no turn. An acceptor ends no turn with [`acceptor_state::AcceptorState::write_progress`]
//!   while a write runs.
//! - An acceptor imposes each hold of [`rights`] for as long as its reason lasts, and does only what
//!   that table allows.
//! - A node connects a proposer only with a learner of the same log, and shares a run only with the roles
//!   that are getting its packets.
//! - Roles hand in only packets that [`identity`] and [`log_follower`] have admitted, each with its
//!   sender's own index among the acceptors. They start anew in a new log, and stop at a conflict.
//! - A [client](super::client) lets its [`entry_ring`] forget only entries that a leader has called decided.
//! - A replica's request names only reads that have begun, and it answers them from a state that holds all
//!   delivered values.
//! - `paxos migrate` begins the new log only after the old one has ended, and with its final state.

pub mod acceptor_state;
pub mod ballots;
pub mod batch_copy;
pub mod batch_memory;
pub mod checkpoint;
pub mod continuity;
pub mod deliver;
pub mod digest;
pub mod entry_ring;
pub mod epochs;
pub mod identity;
pub mod last_batch;
pub mod learned_log;
pub mod lineage;
pub mod log_follower;
pub mod log_state;
pub mod marks;
pub mod matching;
pub mod membership;
pub mod memory;
pub mod migration;
pub mod only_copy;
pub mod output;
pub mod persist;
pub mod phase1;
pub mod position;
pub mod proposals;
pub mod quorum;
pub mod ranges;
pub mod read_quorum;
pub mod recovery;
pub mod rights;
pub mod saved;
pub mod sessions;
pub mod shared_run;
pub mod store;
pub mod succession;
pub mod trimming;
pub mod value_list;
pub mod window;

#[cfg(test)]
mod tests;
