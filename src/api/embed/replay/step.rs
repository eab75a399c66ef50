//! What a replay shows of each command.

use crate::embed::typed::{decode_command, decode_outcome};
use crate::embed::{CallError, Error, Event, Position, Rejection, Service, Typed};
use std::time::SystemTime;

/// What one value of the order has done, for [`Replay::for_each`](super::Replay::for_each).
#[derive(Debug)]
#[non_exhaustive]
pub struct ReplayStep<'a, M: ?Sized> {
    /// Its place in the order.
    pub position: Position,
    /// The cluster time at which it ran, if the state machine has timers. Otherwise when the archiver saw it, if that
    /// is known.
    pub time: Option<SystemTime>,
    /// The command, as JSON if the service is typed. `None`: the value only fired timers or switched the version.
    pub command: Option<&'a [u8]>,
    /// The reply to the command. A typed service also replies with rejections and failures.
    pub reply: &'a [u8],
    /// What it has emitted, with the ids that subscribers got.
    pub events: &'a [Event],
    /// The state machine after it.
    pub after: &'a M,
}

impl<S: Service> ReplayStep<'_, Typed<S>> {
    /// Decodes the command.
    ///
    /// # Errors
    /// [`Error::Malformed`] when this release no longer has that command.
    pub fn decode_command(&self) -> Result<Option<S::Command>, Error> {
        let malformed =
            |error| Error::Malformed(format!("the command at {} cannot be decoded: {error}", self.position));
        self.command.map(decode_command::<S>).transpose().map_err(malformed)
    }

    /// What [`Replica::try_execute`](crate::Replica::try_execute) has returned for the command.
    pub fn outcome(&self) -> Option<Result<Result<S::Reply, Rejection>, CallError>> {
        self.command.map(|_| decode_outcome(self.reply))
    }
}
