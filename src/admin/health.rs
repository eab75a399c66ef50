//! The verdicts of `paxos status`, `top`, `exporter` and `ready`, which the simulator judges too.
//!
//! Every process sends its status once a period ([`wire::ProcessStatus`]). [`cluster`] collects these
//! packets, [`judge`] says what is wrong, and [`readiness`] whether another node may be stopped.

pub mod cluster;
pub mod judge;
pub mod kinds;
pub mod process;
pub mod readiness;
#[doc(hidden)]
pub mod scene;
pub mod strangers;

use paxos_core::finding;
