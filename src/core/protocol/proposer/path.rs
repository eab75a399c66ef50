//! What the leader tells its [`Controller`](super::super::sending::congestion::Controller), and what it asks it.
//!
//! The majority sets the pace. A packet counts as arrived once a majority of the acceptors has read it, or a
//! later one. So neither a slow disk nor a narrow path to a minority looks like a queue.

use super::super::outbox::{Outbox, To};
use super::super::submit_queue::AckLimits;
use super::{Nanos, Proposer};
use crate::limits::{FIRST_WINDOW, LEADER_BACKLOG};
use core::net::SocketAddr;
use wire::{Body, Packet, Range, RangeRecord};

/// So many packets may wait at the leader, however slow its path is. With many copies they are fewer.
const BACKLOG_MIN: u64 = 32;

impl Proposer {
    /// The length of the packet for this instance.
    pub(super) fn packet_length(&self, instance: u64) -> usize {
        self.setup.layout.batch_packet(self.proposals.window().bytes(instance).map_or(0, <[u8]>::len))
    }

    /// A vote in this leader's ballot shows what has arrived, and its gaps show what has not.
    pub(super) fn judge_path(
        &mut self,
        now: Nanos,
        acceptor: usize,
        from: SocketAddr,
        vote: &Packet<'_>,
        out: &Outbox,
    ) {
        let Body::Phase2b(body, _, ranges) = vote.body else { return };
        self.confirm_until(now, acceptor, body.heard_until(), false);
        let leader = &mut self.leader;
        leader.stragglers.note_progress(from, body.complete_until.get());
        let until = body.room.read_until.get().min(leader.sent_until);
        let first =
            core::mem::replace(&mut leader.judged_until[acceptor], until).max(body.decided_until.get());
        if first >= until || out.is_sibling(To::Peer(from)) {
            return;
        }
        // A full queue at the leader's link may drop only the last copy of each packet, so a minority counts too.
        let overlap = |range: Range| range.until.min(until).saturating_sub(range.first.max(first));
        let arrived: u64 = RangeRecord::all(ranges).map(overlap).sum();
        let lost = (until - first).saturating_sub(arrived);
        leader.sender.path.count_arrivals(now, leader.sender.sending(first).at, arrived, lost);
        if lost > 0 {
            leader.stragglers.note_loss(from);
        }
    }

    /// An acceptor whose vote waits for its disk has read the proposals below this instance.
    pub(super) fn confirm_reading(&mut self, now: Nanos, id: u16, read_until: u64) {
        let sending = self.leader.sender.sending(read_until.saturating_sub(1));
        if let Some(acceptor) = self.acceptors.set.index(id).filter(|_| read_until > 0 && sending.times == 1)
        {
            self.confirm_until(now, acceptor, sending.sequence + 1, true);
        }
    }

    fn confirm_until(&mut self, now: Nanos, acceptor: usize, sequence: u64, is_prompt: bool) {
        let (set, leader) = (&self.acceptors.set, &mut self.leader);
        leader.confirmed_until[acceptor] = leader.confirmed_until[acceptor].max(sequence);
        let mut all = leader.confirmed_until;
        all[..set.len()].sort_unstable();
        leader.sender.path.confirm(now, all[set.len() - set.majority()], is_prompt);
    }

    /// What bounds the credit of clients. Every call waits behind the batches that the path has not taken yet.
    pub(super) fn ack_limits(&self, out: &Outbox) -> AckLimits {
        let (proposed_until, packet) = (self.proposals.proposed_until(), self.setup.layout.packet);
        let free = self.setup.sizes.pipeline.saturating_sub(proposed_until - self.frontier());
        if out.host().is_loopback {
            return AckLimits { space: self.space, free, packet, is_backlogged: false, is_path_full: false };
        }
        let (next, allowed) = (self.leader.sent_until, self.leader.sender.path.carries(LEADER_BACKLOG));
        let backlog = proposed_until.saturating_sub(next) * self.packet_length(next).max(packet) as u64;
        AckLimits {
            space: self.space,
            free: free.min((3 * allowed).max(2 * FIRST_WINDOW as u64) / packet as u64),
            packet,
            is_path_full: self.leader.sender.path.is_limiting(),
            is_backlogged: backlog > allowed.max(BACKLOG_MIN * self.leader.sender.path.unit()),
        }
    }
}
