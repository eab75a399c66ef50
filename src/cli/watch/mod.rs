//! Watching a cluster: `paxos status`, `paxos top` and `paxos exporter`.
//!
//! ```text
//! proposers' group ─► listen ─► cluster ─► judge ─┬► table, json: `paxos status`, once
//!                                                 ├► top: a terminal, live
//!                                                 └► metrics, reports: over HTTP, on request
//! ```
//!
//! [`paxos_core::health`] collects the reports and judges them. This module listens, and shows the result.

mod crowd;
pub mod hosts;
pub mod json;
pub mod listen;
pub mod metrics;
pub mod reports;
pub mod successor;
pub mod table;
pub mod top;
pub mod watcher;

#[cfg(test)]
mod tests;
