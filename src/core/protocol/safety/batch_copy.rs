//! A batch that is sent to a process which misses it.
//!
//! The flag DECIDED says that the batch is decided. Whoever receives it believes that without
//! counting votes, so only the files of this directory make copies.

use crate::protocol::outbox::{Outbox, To};
use wire::{Ballot, Body, Packet, Repair, flags};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchCopy<'a> {
    pub(super) instance: u64,
    pub(super) ballot: Ballot,
    pub(super) decided: bool,
    pub(super) batch: &'a [u8],
}

impl<'a> BatchCopy<'a> {
    /// The copy in a packet, if it says that its batch is decided.
    pub fn decided_in(packet: &Packet<'a>) -> Option<BatchCopy<'a>> {
        let Body::Repair(body, batch) = packet.body else { return None };
        let (instance, ballot, batch) = (body.instance.get(), body.ballot.get(), batch.as_bytes());
        packet.has(flags::DECIDED).then_some(BatchCopy { instance, ballot, decided: true, batch })
    }

    pub fn is_decided(&self) -> bool {
        self.decided
    }

    pub fn send(&self, to: To, out: &mut Outbox) {
        let body = Repair { instance: self.instance.into(), ballot: self.ballot.into() };
        let flags = if self.decided { flags::DECIDED } else { 0 };
        out.send_spanning(to, flags, &body, self.batch);
    }
}
