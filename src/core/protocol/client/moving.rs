//! How a client goes on in another cluster, when the log of this one has ended.

use super::{Client, Setup};
use crate::protocol::{Outbox, Stop};
use wire::{Ballot, Body, MIGRATION, Packet};

impl Client {
    /// How often it has gone over to another cluster. Each time its entries get other numbers.
    pub fn moves(&self) -> u32 {
        self.moves
    }

    /// The log has ended: a proposer tells which of the client's entries are decided, and where the client
    /// goes on.
    pub(super) fn hears_successor(&mut self, packet: &Packet<'_>, out: &mut Outbox) {
        let Body::Successor(body, conf) = packet.body else { return };
        let sender = packet.sender;
        let leads =
            |ballot: Ballot| (ballot.proposer(), ballot.incarnation()) == (sender.id, sender.incarnation);
        let is_served = self.leader.ballot().is_none_or(leads) || self.route.is_overdue();
        if !is_served || self.decided_until() > 0 && packet.header.log.get() != self.leader.log_id() {
            return;
        }
        if body.client.get() == MIGRATION {
            return self.session.ask(out);
        }
        if body.client.get() != self.setup.me.id {
            return;
        }
        match self.certain_session() {
            Some(own) if body.session.get() > own => return out.stop(Stop::Superseded),
            Some(own) if body.session.get() == own => {
                self.advance(body.decided_until.get().min(self.entries.closed_until()));
                self.resumption.set_former(body.former_values.get());
            }
            _ => {}
        }
        self.successor = str::from_utf8(conf).ok().map(Into::into);
        out.stop(Stop::Moved);
    }

    /// This client in the cluster in which the order goes on: with what is not decided yet, in the same session.
    pub(super) fn in_successor(&mut self, setup: Setup) -> Client {
        let mut next = Client::with_entries(self.entries.cut_anew(&setup), setup.clone());
        if self.id().is_none() {
            next.attendance.traits = self.attendance.traits;
            next.begin_as(setup);
        } else if self.session.is_open() {
            next.session = self.session;
        }
        next.resumption = core::mem::take(&mut self.resumption);
        next.ended = self.ended;
        next.moves = self.moves + 1;
        next
    }
}
