//! The library's real synchronization code, and stand-ins for what surrounds it.

pub mod hub;
pub(crate) use crate::sync;

use paxos_core::replica::calls::NoReply;

#[path = "../../src/api/embed/replica/callers.rs"]
pub mod callers;
#[path = "../../src/api/embed/replica/group.rs"]
pub mod group;
#[path = "../../src/api/embed/replica/pending.rs"]
pub mod pending;

pub mod fork {
    #[derive(Clone, Copy)]
    pub struct Origin;

    impl Origin {
        pub fn here() -> Origin {
            Origin
        }

        pub fn is_here(self) -> bool {
            true
        }
    }

    pub fn inherited() -> super::Failure {
        unreachable!("nothing forks")
    }
}

#[derive(Clone, Debug, PartialEq)]
pub enum Error {
    TimedOut,
    Overloaded,
    Ended,
}

#[derive(Clone, Debug, PartialEq)]
pub enum CallError {
    NotSubmitted(Error),
    OutcomeUnknown { ticket: u128, cause: Error },
}

impl CallError {
    pub fn new(outcome: NoReply, cause: Error) -> CallError {
        match outcome {
            NoReply::NotSubmitted => CallError::NotSubmitted(cause),
            NoReply::OutcomeUnknown(number) => CallError::OutcomeUnknown { ticket: number.into(), cause },
            other => unreachable!("no scenario leads to {other:?}"),
        }
    }
}

pub struct Failure;

impl Failure {
    pub fn system(_: std::io::Error) -> Failure {
        Failure
    }

    pub fn into_error(self) -> Error {
        Error::Ended
    }
}
