//! What the library uses of `paxos-engine`, without system calls.

pub mod clock;
mod cluster;
pub mod poller;
pub mod reactor;

#[path = "../../src/engine/status"]
pub mod status {
    pub mod pulse;
}
