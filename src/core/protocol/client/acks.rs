//! What a client does with an ack, which tells who leads, whether its session goes on, and how far its entries are.

use super::session::RecordMeaning;
use super::{Client, Nanos};
use crate::limits::FIRST_WINDOW;
use crate::protocol::transport::sending::{Answer, Confirmation};
use crate::protocol::{Outbox, Stop};
use core::net::SocketAddr;
use wire::{AckRecord, Ballot, Body, Packet, ProcessId, SessionStatus, flags};

impl Client {
    pub(super) fn acked(&mut self, now: Nanos, from: SocketAddr, packet: &Packet<'_>, out: &mut Outbox) {
        let Body::Ack(ack, records) = packet.body else { return };
        let (ballot, is_bound) = (ack.ballot.get(), self.entries.decided_until() > 0);
        if !self.leader.admit(now, (packet, ack), is_bound, self.setup.suspect, out)
            || !packet.has(flags::LEADING)
        {
            return;
        }
        if self.leader.ballot() != Some(ballot) && !self.change_leader(now, packet.sender, ballot) {
            return;
        }
        self.attendance.hears_leader(now, packet.sender);
        self.route.on_leader_heard(from);
        let Some(record) = records.iter().find(|record| record.client.get() == self.setup.me.id) else {
            return;
        };
        // In the answer to the client's question, this status only means that there was a session before.
        let names_latest = !self.session.is_open() && record.status() == Some(SessionStatus::Superseded);
        if names_latest && !self.open_session(now, from, record.incarnation.get(), out) {
            return;
        }
        match self.session.interpret(record) {
            RecordMeaning::Progress => self.hears_progress(now, packet, record, out),
            RecordMeaning::Digest => self.hears_digest(record),
            RecordMeaning::Superseded => out.stop(Stop::Superseded),
            RecordMeaning::Ended => out.stop(Stop::Ended),
            RecordMeaning::Stale => {}
        }
    }

    /// A proposer leads in another ballot than the last one. Returns whether the client follows it, and submits
    /// everything again that is not decided.
    #[cold]
    fn change_leader(&mut self, now: Nanos, leader: ProcessId, ballot: Ballot) -> bool {
        // Ballots go back together with the acceptors' disks, so a higher one counts only while it is heard.
        if Some(ballot) < self.leader.ballot() && now < self.attendance.leader_heard() + self.setup.suspect {
            return false;
        }
        self.sent_until = self.entries.decided_until();
        self.leader.follow(leader, ballot, self.sent_until, &self.setup);
        self.route.on_new_leader();
        self.sender.end_back_off();
        self.sender.change_path(FIRST_WINDOW);
        self.ask_at_once();
        true
    }

    /// The leader tells which entries it has received, and which are decided.
    #[inline]
    fn hears_progress(&mut self, now: Nanos, packet: &Packet<'_>, record: &AckRecord, out: &mut Outbox) {
        if self.leader.is_overtaken(packet) {
            return;
        }
        let (decided_before, closed_until) = (self.entries.decided_until(), self.entries.closed_until());
        let decided = record.decided_until.get().min(closed_until);
        let received = record.received_until.get().min(closed_until);
        let (hole, top) = (self.leader.received_until(), self.leader.top());
        if received < hole {
            if received < decided_before {
                return self.leader.on_lag(now, record, decided_before, &self.setup, out);
            }
            self.sent_until = self.sent_until.min(received); // The leader has forgotten this client.
        }
        let is_new = |last: &u64| *last >= top && (decided_before..self.sent_until).contains(last);
        let has_closed = hole < received && hole < top && self.sender.item(hole).sending.times > 1;
        let heard_until = record.heard_until();
        let answer = Answer {
            heard_until,
            newest: record.top().checked_sub(1).filter(is_new),
            closed_hole: has_closed.then_some(hole),
            arrivals: None,
            is_progress: received > hole || decided > decided_before,
        };
        self.sender.on_answer(now, answer);
        self.sender.on_confirmation(now, Confirmation::until(heard_until));
        self.route.on_ack(heard_until);
        self.leader.on_record(record);
        if decided > 0 {
            self.resumption.set_former(record.former_values.get());
        }
        self.advance(decided);
    }

    /// Forgets the entries below, which are decided.
    pub(super) fn advance(&mut self, decided: u64) {
        self.entries.forget_until(decided);
        self.sent_until = self.sent_until.max(self.entries.decided_until());
    }
}
