//! What the library uses of `paxos-engine`, without system calls.

pub mod clock;
mod cluster;
pub mod poller;
pub mod reactor;

#[path = "../../../src/engine/status"]
pub mod status {
    pub mod pulse;
}

/// Scheduled threads have no signal masks.
pub mod signals {
    pub struct ProgramCode;

    impl ProgramCode {
        pub fn enter() -> ProgramCode {
            ProgramCode
        }

        pub fn enter_batch() -> ProgramCode {
            ProgramCode
        }

        pub fn refresh(&mut self) {}
    }

    impl Drop for ProgramCode {
        fn drop(&mut self) {}
    }

    pub fn settle() {}

    pub fn block() {}

    pub fn tick() -> Option<paxos_core::protocol::Nanos> {
        None
    }
}
