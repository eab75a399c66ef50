//! Shows a cluster in a terminal: once for `paxos status`, and live for `paxos top`.

mod columns;
mod nodes;
pub mod table;
pub mod top;

pub use paxos_watch::{json, listen, metrics, successor, watcher};

#[cfg(test)]
mod tests;
