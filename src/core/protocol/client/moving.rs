//! How a client goes on in another cluster, when the log of this one has ended.

use super::super::notice::Stop;
use super::super::outbox::{Outbox, To};
use super::{CARRIED_MAX, Client, ClientProgress, END, FRONT, Setup};
use wire::{Ballot, Body, Entry, MIGRATION, Packet, Role, Submit};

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
        let is_served = self.leader.is_none_or(leads) || self.is_overdue;
        if !is_served || self.decided_until > 0 && packet.header.log.get() != self.log_id {
            return;
        }
        if body.client.get() == MIGRATION {
            return out.send(To::Group(Role::Proposer), &Submit::new(self.session, 0), &[]);
        }
        if body.client.get() != self.setup.me.id {
            return;
        }
        let session = body.session.get();
        if self.knows_latest && session > self.session {
            return out.stop(Stop::Superseded);
        }
        if self.knows_latest && session == self.session {
            self.advance(body.decided_until.get().min(self.closed_until));
            self.former = body.former_values.get();
        }
        self.successor = str::from_utf8(conf).ok().map(Into::into);
        out.stop(Stop::Moved);
    }

    /// This client in the cluster in which the order goes on: with what is not decided yet, in the same
    /// session. A packet may have more or less room there. So the client cuts its entries anew.
    pub(super) fn in_successor(&mut self, setup: Setup) -> Client {
        if self.open() {
            self.close_entry();
        }
        let unused = 2 * END + CARRIED_MAX + self.resumption.reserved();
        let room = setup.fill().entry_room() - unused;
        let pieces = |number| self.slots[self.slot(number)].length.max(self.room).div_ceil(room);
        let entries: usize = (self.decided_until..self.closed_until).map(pieces).sum();
        let mut next = Client::with_window(setup.clone(), entries + 1);
        if self.id().is_none() {
            next.attendance.traits = self.attendance.traits;
            next.begin_as(setup);
        } else if self.knows_latest {
            (next.session, next.knows_latest) = (self.session, true);
        }
        let number = self.decided_until;
        (next.decided_until, next.sent_until, next.closed_until) = (number, number, number);
        next.begin_entry();
        next.former = self.former;
        next.resumption = core::mem::take(&mut self.resumption).rewound();
        next.ended = self.ended;
        next.moves = self.moves + 1;
        next.progress = ClientProgress { offered: self.progress.decided, ..self.progress };
        for number in number..self.closed_until {
            let entry = self.entry(number);
            for value in entry.values() {
                next.take(value, true);
            }
            next.take(&entry.bytes()[entry.whole()..], false);
            if entry.bytes().is_empty() {
                next.mark();
            }
        }
        assert_eq!(next.progress, self.progress, "there is room for all that is not decided");
        next
    }

    /// A closed entry that is not decided.
    pub(super) fn entry(&self, number: u64) -> Entry<'_> {
        let slot = &self.slots[self.slot(number)];
        let piece = &self.bytes[slot.place as usize + FRONT..slot.end()];
        Entry { client: self.setup.me.id, incarnation: self.session, number, ends: slot.ends, piece }
    }
}
