//! What a leader says to a client: which of its entries came, which are decided, and whether its session goes on.

use super::super::notice::{Notice, Stop};
use super::super::outbox::Outbox;
use super::{AcceptorsHeard, Client, FIRST_CREDIT, Nanos};
use crate::limits::{FIRST_WINDOW, MS};
use crate::protocol::transport::flow::cost;
use crate::protocol::transport::sending::{Answer, Confirmation, Progress};
use core::net::SocketAddr;
use wire::{AckRecord, Body, Packet, Retention, SessionStatus, flags};
use zerocopy::FromZeros;

/// When a client must take a number above the latest session, it raises the high bits, and takes
/// these low bits from its incarnation: 22 bits of milliseconds, which are 70 minutes, and 14
/// random ones. So if two starts were told the same latest session, the later one has the larger
/// number.
const ABOVE_BITS: u32 = 36;

/// A deposed leader steps down by its own `suspect`, which may still be this default while a client
/// has a shorter one. A client hears no acceptors that could tell it better.
const LEADER_SUSPECT: Nanos = 5_000 * MS;

impl Client {
    /// Whether an ack is of the log in which this client's values are decided. Until the first
    /// value is decided, any log will do. Later the client stops if a leader in another log is
    /// heard, and none in its own for the suspicion time: the rest of its values cannot follow
    /// those in the former log.
    fn belongs(&mut self, now: Nanos, packet: &Packet<'_>, out: &mut Outbox) -> bool {
        let log_id = packet.header.log.get();
        if log_id == 0 || !packet.has(flags::LEADING) {
            return true;
        }
        if log_id != self.log_id && (self.decided_until == 0 || self.log_id == 0) {
            (self.log_id, self.log_heard, self.leader) = (log_id, now, None); // ballots of two logs do not compare
            out.set_log_id(log_id);
        }
        if log_id == self.log_id {
            self.log_heard = now;
        } else if now.saturating_sub(self.log_heard) >= self.setup.suspect {
            out.stop(Stop::OtherLog { own: self.log_id, new: log_id });
        }
        log_id == self.log_id
    }

    pub(super) fn acked(&mut self, now: Nanos, from: SocketAddr, packet: &Packet<'_>, out: &mut Outbox) {
        let Body::Ack(ack, records) = packet.body else { return };
        if !self.belongs(now, packet, out) {
            return;
        }
        self.heard = Some((now, AcceptorsHeard { heard: ack.heard.get(), blank: ack.blank.get() }));
        let ballot = ack.ballot.get();
        if !packet.has(flags::LEADING) {
            return;
        }
        if self.leader != Some(ballot) {
            // Ballots go back together with the acceptors' disks, so a higher one counts only while
            // it is heard.
            if Some(ballot) < self.leader && now < self.attendance.leader_heard() + self.setup.suspect {
                return;
            }
            self.former_leader = self.former_leader.max(self.leader);
            // The new leader knows only what is decided. The client submits everything else to it
            // again.
            self.leader = Some(ballot);
            self.ack = AckRecord::new_zeroed();
            self.ack.credit = (FIRST_CREDIT as u32 * cost(self.setup.layout.packet) as u32).into();
            self.ack.received_until = self.decided_until.into();
            self.sent_until = self.decided_until;
            self.sender.end_back_off();
            self.sender.change_path(FIRST_WINDOW);
            self.ack_sequence = (packet.sender.incarnation, 0);
            self.direct_failures = 0;
            if !self.knows_latest {
                self.sender.reset_timer(); // It can be asked at once.
            }
        }
        self.attendance.hears_leader(now, packet.sender);
        (self.direct, self.is_overdue) = (Some(from), false);
        let mine = records.iter().find(|record| record.client.get() == self.setup.me.id);
        let Some(record) = mine else { return };
        let sequence = (packet.sender.incarnation, packet.header.sequence());
        // The answer to the client's question. The status only means that there was a session
        // before.
        if !self.knows_latest && record.status() == Some(SessionStatus::Superseded) {
            if !self.takes_id(now, from, record.incarnation.get(), out) {
                return;
            }
            self.knows_latest = true;
            self.sender.reset_timer();
            if record.incarnation.get() > self.session {
                match above(record.incarnation.get(), self.session) {
                    Some(session) => self.session = session,
                    None => return out.stop(Stop::Superseded),
                }
            }
        }
        match record.status() {
            Some(SessionStatus::Superseded) if record.incarnation.get() > self.session => {
                out.stop(Stop::Superseded);
                return;
            }
            Some(SessionStatus::Ended) if record.incarnation.get() == self.session => {
                out.stop(Stop::Ended);
                return;
            }
            Some(SessionStatus::Superseded) if record.incarnation.get() == self.session => {
                return self.hears_digest(record);
            }
            Some(SessionStatus::Open) => {}
            _ => return, // of an earlier session of ours
        }
        if record.incarnation.get() != self.session || sequence < self.ack_sequence {
            return;
        }
        self.ack_sequence = sequence;
        let decided = record.decided_until.get().min(self.closed_until);
        let received = record.received_until.get().min(self.closed_until);
        if received < self.ack.received_until.get() {
            if received < self.decided_until {
                return self.hears_lag(now, record, out);
            }
            self.sent_until = self.sent_until.min(received); // it forgot us: begin where it stands
        }
        let (hole, top) = (self.ack.received_until.get(), self.ack.top());
        let is_new = |last: &u64| *last >= top && (self.decided_until..self.sent_until).contains(last);
        let has_closed = hole < received && hole < top && self.sender.sending(hole).times > 1;
        let answer = Answer {
            heard_until: record.heard_until(),
            newest: record.top().checked_sub(1).filter(is_new),
            closed_hole: has_closed.then_some(hole),
            arrivals: None,
            progress: if received > hole || decided > self.decided_until {
                Progress::Whole
            } else {
                Progress::None
            },
        };
        self.sender.on_answer(now, answer);
        self.sender.on_confirmation(now, Confirmation::until(record.heard_until()));
        if record.heard_until() > self.detoured_until {
            self.direct_failures = 0;
        }
        self.ack = *record;
        if decided > 0 {
            self.former = record.former_values.get();
        }
        self.advance(decided);
    }

    /// The leader lacks an entry that this client has forgotten, so it can decide no later one
    /// (invariant 40).
    ///
    /// A leader acknowledges nothing before it has learned all that lower ballots have decided. So
    /// one that outranks all former leaders has lost that entry for certain. Any other may just be
    /// deposed.
    #[cold]
    fn hears_lag(&mut self, now: Nanos, record: &AckRecord, out: &mut Outbox) {
        let mut is_lost = self.former_leader.is_some() && self.former_leader < self.leader;
        if record.heard_until() > self.lag_asked_from {
            self.lag_asked_from = out.sequence();
            is_lost |=
                self.lag.note(now, self.decided_until, self.setup.suspect.max(LEADER_SUSPECT)).is_some();
        }
        if is_lost {
            out.stop(Stop::SetBack);
        }
    }

    /// Whether the leader holds clients back until a replica saves its state.
    pub fn awaits_save(&self) -> bool {
        self.held_at == Some(self.decided_until)
    }

    pub(super) fn hears_retention(&mut self, body: &Retention, out: &mut Outbox) {
        let holds = body.holds_clients == 1;
        if holds != self.held_at.is_some() {
            out.notice(if holds { Notice::AwaitsSave } else { Notice::SaveArrived });
        }
        self.held_at = holds.then_some(self.decided_until);
    }

    /// Forgets the entries below, which are decided.
    pub(super) fn advance(&mut self, decided: u64) {
        while self.decided_until < decided {
            let was_full = self.is_full();
            let at = self.slot(self.decided_until);
            self.progress.decided += self.slots[at].values;
            self.note_decided(self.slots[at]);
            self.hash_decided();
            self.decided_until += 1;
            if was_full {
                self.begin_entry();
            }
        }
        if self.makes_long_entries() {
            self.renew_empty_entry();
        }
        self.sent_until = self.sent_until.max(self.decided_until);
    }
}

/// A session number above `latest`, for a client that would have had the smaller `own`. `None` if
/// there is none left.
pub(super) fn above(latest: u64, own: u64) -> Option<u64> {
    let steps = (latest >> ABOVE_BITS) + 1;
    (steps < 1 << (u64::BITS - ABOVE_BITS))
        .then_some(steps << ABOVE_BITS | own >> 8 & ((1 << ABOVE_BITS) - 1))
}
