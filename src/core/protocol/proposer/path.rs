//! What the leader tells its [`Sender`](crate::protocol::transport::sending::Sender), and what it asks it.
//!
//! The majority sets the pace. A packet counts as arrived once a majority of the acceptors has read it, or a
//! later one. So neither a slow disk nor a narrow path to a minority looks like a queue.

use super::submit_queue::AckLimits;
use super::{Nanos, Outbox, Phase2, To};
use crate::limits::{FIRST_WINDOW, LEADER_BACKLOG, MS};
use crate::protocol::transport::sending::{Answer, Arrivals, Confirmation, Turn};
use core::net::SocketAddr;
use wire::{Body, Packet, Phase2b, Range, RangeRecord};

/// So many packets may wait at the leader, however slow its path is. With many copies they are fewer.
const BACKLOG_MIN: u64 = 32;
/// An acceptor that has set the pace is replaced once others have done so for this time. It is gone if it
/// has confirmed nothing for half as long.
const GONE: Nanos = 250 * MS;

/// The acceptor whose answers usually complete the majority. The least round trip is that of its path.
#[derive(Default)]
pub(super) struct Pacemaker {
    acceptor: usize,
    /// When it last completed a majority, and when it last confirmed anything.
    paced_at: Nanos,
    heard_at: Nanos,
    /// A majority has confirmed the packets below this sequence number.
    confirmed_until: u64,
}

impl Pacemaker {
    /// An acceptor has confirmed more, and now a majority has all below `until`. Returns whether that
    /// acceptor replaces one that is gone.
    fn is_replaced(&mut self, now: Nanos, acceptor: usize, until: u64) -> bool {
        let completes_majority = until > core::mem::replace(&mut self.confirmed_until, until);
        let is_it = acceptor == self.acceptor;
        if is_it {
            self.heard_at = now;
        }
        if !completes_majority || !is_it && now < self.paced_at + GONE {
            return false;
        }
        (self.acceptor, self.paced_at) = (acceptor, now);
        now >= core::mem::replace(&mut self.heard_at, now) + GONE / 2
    }
}

impl Phase2<'_> {
    /// The length of the packet for this instance.
    pub(super) fn packet_length(&self, instance: u64) -> usize {
        self.setup.layout.batch_packet(self.proposals.window().bytes(instance).map_or_default(<[u8]>::len))
    }

    /// Tells the sender what a new vote in this leader's ballot shows.
    #[inline]
    pub(super) fn tell_sender(
        &mut self,
        now: Nanos,
        acceptor: usize,
        from: SocketAddr,
        vote: &Packet<'_>,
        out: &mut Outbox,
    ) {
        let Body::Phase2b(body, ..) = vote.body else { return };
        let heard_until = body.heard_until();
        self.leader.heard_until[acceptor] = heard_until;
        let (closed_hole, arrivals) = match out.host().is_loopback {
            true => (None, None),
            false => self.judge_path(now, acceptor, from, vote, out),
        };
        // The acceptor of this node tells nothing about the network.
        let is_sibling = out.host().siblings.contains(&from);
        let newest = if is_sibling { None } else { self.take_newest(body) };
        let sender = &mut self.traffic.sender;
        let is_progress = sender.estimate().doubts_timeout && self.proposals.can_advance();
        if sender.on_answer(now, Answer { heard_until, newest, closed_hole, arrivals, is_progress }) {
            let path = sender.estimate();
            out.publish_path(path.round_trip, path.is_limited, path.is_policed);
        }
    }

    /// Returns the last instance of a vote, unless an earlier vote has come as far.
    #[inline]
    fn take_newest(&mut self, vote: &Phase2b) -> Option<u64> {
        let top = self.proposals.window().tally.top(self.proposals.ballot()).min(vote.room.read_until.get());
        (top > self.leader.measured_until).then(|| {
            self.leader.measured_until = top;
            top - 1
        })
    }

    /// Confirms what a vote has heard, and reads its gaps. Returns the [hole](Answer::closed_hole) that has
    /// closed, and what has become of the instances that no earlier vote of this acceptor has covered.
    fn judge_path(
        &mut self,
        now: Nanos,
        acceptor: usize,
        from: SocketAddr,
        vote: &Packet<'_>,
        out: &Outbox,
    ) -> (Option<u64>, Option<Arrivals>) {
        let Body::Phase2b(body, _, ranges) = vote.body else { return (None, None) };
        self.confirm_until(now, acceptor, body.heard_until(), false);
        let leader = &mut *self.leader;
        leader.tenure.stragglers.note_reading(from, body.room.read_until.get());
        let mut until = body.room.read_until.get().min(leader.sent_until);
        let first = leader.judged_until[acceptor].max(body.decided_until.get());
        while until > first && now < self.traffic.sender.item(until - 1).may_arrive_until {
            until -= 1;
        }
        leader.judged_until[acceptor] = until;
        // A spared acceptor lacks only what was never sent to it.
        if out.is_sibling(To::Peer(from)) || out.spared().contains(&from) {
            return (None, None);
        }
        let mut accepted = RangeRecord::all(ranges);
        let hole = accepted
            .next()
            .map(|range| range.until)
            .filter(|hole| *hole < until && accepted.next().is_some());
        let closed_hole = core::mem::replace(&mut leader.holes[acceptor], hole).filter(|former| {
            RangeRecord::all(ranges).any(|range| (range.first..range.until).contains(former))
        });
        if first >= until {
            return (closed_hole, None);
        }
        // A full queue at the leader's link may drop only the last copy of each packet, so a minority counts too.
        let overlap = |range: Range| range.until.min(until).saturating_sub(range.first.max(first));
        let arrived: u64 = RangeRecord::all(ranges).map(overlap).sum();
        let lost = (until - first).saturating_sub(arrived);
        if lost > 0 {
            leader.tenure.stragglers.note_loss(from);
        }
        (closed_hole, Some(Arrivals { first, arrived, lost }))
    }

    /// Begins the sender's turn. A proposal is overdue if it lacks a majority, and should have one by now.
    #[inline]
    pub(super) fn begin_sending(&mut self, now: Nanos, out: &Outbox) {
        let (undecided, window) = (self.frontier()..self.leader.sent_until, self.proposals.window());
        let (ballot, majority) = (self.proposals.ballot(), self.acceptors.set.majority());
        let turn = Turn { is_drained: undecided.start == undecided.end, copies: out.host().copies };
        self.traffic.sender.begin_turn(now, turn, |sender| {
            undecided
                .filter(|at| {
                    now >= sender.item(*at).overdue_from && window.tally.count(ballot, *at) < majority
                })
                .map(|at| self.setup.layout.batch_packet(window.bytes(at).map_or_default(<[u8]>::len)))
                .sum()
        });
    }

    /// An acceptor whose vote waits for its disk has read the proposals below this instance.
    pub(super) fn confirm_reading(&mut self, now: Nanos, id: u16, read_until: u64) {
        let sending = self.traffic.sender.item(read_until.saturating_sub(1)).sending;
        if let Some(acceptor) = self.acceptors.set.index(id).filter(|_| read_until > 0 && sending.times == 1)
        {
            self.confirm_until(now, acceptor, sending.sequence + 1, true);
        }
    }

    fn confirm_until(&mut self, now: Nanos, acceptor: usize, sequence: u64, is_prompt: bool) {
        let (set, leader) = (&self.acceptors.set, &mut *self.leader);
        if sequence <= leader.confirmed_until[acceptor] {
            return;
        }
        leader.confirmed_until[acceptor] = sequence;
        let mut all = leader.confirmed_until;
        all[..set.len()].sort_unstable();
        let until = all[set.len() - set.majority()];
        let has_new_pacemaker = self.traffic.pacemaker.is_replaced(now, acceptor, until);
        self.traffic.sender.on_confirmation(now, Confirmation { until, is_prompt, has_new_pacemaker });
    }

    /// What bounds the credit of clients. Every call waits behind the batches that the path has not taken yet.
    pub(super) fn ack_limits(&self, space: u32, out: &Outbox) -> AckLimits {
        let (proposed_until, packet) = (self.proposals.proposed_until(), self.setup.layout.packet);
        let free = self.setup.sizes.pipeline.saturating_sub(proposed_until - self.frontier());
        if out.host().is_loopback {
            return AckLimits { space, free, packet, is_backlogged: false, is_path_full: false };
        }
        let (next, path) = (self.leader.sent_until, self.traffic.sender.estimate());
        let backlog = proposed_until.saturating_sub(next) * self.packet_length(next).max(packet) as u64;
        let (allowed, least_backlog) = (path.capacity.within(LEADER_BACKLOG), BACKLOG_MIN * path.packet);
        // With many copies, even the first credit could make other calls wait for seconds.
        let least = if path.has_many_copies { least_backlog } else { 2 * FIRST_WINDOW as u64 };
        AckLimits {
            space,
            free: free.min((3 * allowed).max(least) / packet as u64),
            packet,
            is_path_full: path.is_limited,
            is_backlogged: backlog > allowed.max(least_backlog),
        }
    }
}
