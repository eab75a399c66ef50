//! A value as its receivers see it, and its sender's ticket.

use paxos_core::protocol::json_line;
use paxos_core::protocol::safety::value_list::{Position, ValueOrigin};
use paxos_replica::envelope::Envelope;

/// A value that is decided.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Value<'a> {
    /// Its place in the order.
    pub position: Position,
    /// The id of the client that submitted it.
    pub client: u16,
    /// The number of the client's session. Each start of a client has a larger one.
    pub session: u64,
    /// How many values of the client come before it, those of its earlier sessions included.
    pub sequence: u64,
    /// Its bytes, as they were submitted.
    pub bytes: &'a [u8],
}

impl<'a> Value<'a> {
    /// Appends the line that `paxos learner --format json` prints for it.
    pub fn write_json(&self, output: &mut Vec<u8>) {
        let &Value { position, client, session, sequence, bytes } = self;
        json_line::print(output, &ValueOrigin { position, client, session, sequence }, bytes);
    }

    /// What a state machine would get of this value. A replica wraps a command that has a request id or
    /// a time stamp, and [`Value::bytes`] of a plain learner shows that. `None`: it only tells the time,
    /// or the shape of a typed service.
    ///
    /// A learner sees every try of a command with a request id, also those that replicas skip.
    /// [`Codec::json_of`](crate::Codec::json_of) makes a binary command readable.
    pub fn command(&self) -> Option<&'a [u8]> {
        match Envelope::open(self.session, self.sequence, self.bytes) {
            Some(envelope) => envelope.tick.is_none().then_some(envelope.command),
            None => Some(self.bytes),
        }
    }
}

/// Tells one submitted value from others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[must_use = "a dropped client loses its undecided values, so wait for the ticket, or call `Client::finish`"]
pub struct Ticket(pub(super) u64);

impl Ticket {
    /// Its place among the values of this client, from 1.
    pub fn number(self) -> u64 {
        self.0
    }
}

impl From<u64> for Ticket {
    fn from(number: u64) -> Ticket {
        Ticket(number)
    }
}
