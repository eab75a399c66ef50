//! The library's real synchronization code, and stand-ins for what surrounds it.

pub mod hub;
pub(crate) use crate::sync;

use hub::Hub;
use paxos_core::replica::calls::{Command, NoReply};
use pending::{PendingCall, PendingCalls};

#[path = "../../src/api/embed/replica/callers.rs"]
pub mod callers;
#[path = "../../src/api/embed/replica/group.rs"]
pub mod group;
#[path = "../../src/api/embed/replica/pending.rs"]
pub mod pending;

pub fn start(hub: &Hub) -> PendingCall<(), Vec<u8>> {
    match hub.callers.start(Some(Command::from(&b"x"[..])), None) {
        Ok(admitted) => {
            admitted.submission.perform(hub);
            PendingCall::new(admitted.group, admitted.first)
        }
        Err(error) => PendingCall::refused(error),
    }
}

pub fn start_many(hub: &Hub) -> PendingCalls {
    match hub.callers.start_many(&[b"a", b"b", b"c"].map(|bytes| bytes[..].into())) {
        Ok(admitted) => {
            admitted.submission.perform(hub);
            PendingCalls::new(admitted.group, 3)
        }
        Err(error) => PendingCalls::refused(error, 3),
    }
}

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
