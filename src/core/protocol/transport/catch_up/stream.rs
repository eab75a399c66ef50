//! Catch-up over a long path, as a stream with a sliding window (invariant 39).
//!
//! One request for each round trip would fetch only a receive buffer in that time. A stream has as
//! many instances in flight as its path carries, and the buffer bounds only a single request. Each
//! instance that it asks for stands for the repair that will bring it, so a [`Sender`] can pace the
//! requests and find the lost answers. The peers see ordinary requests.

use super::{Missing, Nanos, Outbox};
use crate::limits::{CATCH_UP_MAX, FIRST_WINDOW, MS, STREAM_MAX};
use crate::protocol::transport::sending::Sender;
use crate::protocol::transport::sending::congestion::Controller;
use crate::protocol::transport::sending::rto::Rto;
use wire::Range;

/// The least time between two requests, in which the receiver can read the answer to the first.
const SPACING: Nanos = 2 * MS;
/// Each request costs the leader a turn, so a round trip has only so many that could have been longer.
const SHORT_REQUESTS: u64 = 16;
/// An answer leaves at once, and must fit into a short queue. So a request asks for so many packets,
/// or for twice what the path has carried since the last request, in at most this time.
const BURST: u64 = 32;
const BURST_TIME: Nanos = 16 * MS;
/// How long the first answer may take, beside the delay that is known.
const FIRST_WAIT: Nanos = 250 * MS;
/// A stream is wasteful once it has repeated more instances than have come, by this margin.
const WASTE_MAX: i64 = 128;

pub(super) struct Stream {
    sender: Sender,
    packet: u64,
    /// How many instances were asked for. That gives each its sequence number.
    sequence: u64,
    /// The answers below this sequence number have come, or were overtaken.
    heard_until: u64,
    /// Answers to earlier requests may still bring the instances below.
    fresh_from: u64,
    asked_until: u64,
    /// When the last request left, and when the next one may.
    asked_at: Nanos,
    next_at: Nanos,
    /// The instances that have come since the last turn.
    repairs: heapless::HistoryBuf<u64, { CATCH_UP_MAX as usize }>,
    /// The instances that were lately repeated, minus those that came. It may fall one window below zero,
    /// because a single overflow of a queue can lose that much.
    waste: i64,
    /// When the stream last got an answer, or began.
    pub served_at: Nanos,
}

/// What bounds one request.
#[derive(Clone, Copy)]
pub(super) struct Bounds {
    /// The instances that the receive buffer takes at a time.
    pub instances: u64,
    /// The packets that an instance is likely to span.
    pub packets_each: u64,
}

impl Stream {
    pub fn new(now: Nanos, packet: usize, fresh_from: u64) -> Stream {
        let path = Controller::new(packet, FIRST_WINDOW, STREAM_MAX as usize);
        Stream {
            sender: Sender::new(path, Rto::new(4 * MS, 50 * MS), STREAM_MAX as usize),
            packet: packet as u64,
            sequence: 0,
            heard_until: 0,
            fresh_from,
            asked_until: 0,
            asked_at: 0,
            next_at: 0,
            repairs: heapless::HistoryBuf::new(),
            waste: 0,
            served_at: now,
        }
    }

    pub fn note_repair(&mut self, instance: u64) {
        self.repairs.write(instance);
    }

    /// Tells the controller about the repairs that have come since the last turn.
    pub fn confirm(&mut self, now: Nanos) {
        let before = self.heard_until;
        for instance in self.repairs.oldest_ordered() {
            let sending = self.sender.sending(*instance);
            // An instance that was asked for twice and comes this soon answers the earlier request.
            let is_early = now - sending.at < self.sender.path.distance();
            let seemed_lost =
                sending.is_overtaken(before) && now >= self.sender.path.may_arrive_until(sending.at);
            if is_early && sending.times > 1 || sending.times == 1 && seemed_lost {
                self.sender.path.note_reordering(now);
            } else if sending.times > 0 && (!is_early || *instance >= self.fresh_from) {
                self.heard_until = self.heard_until.max(sending.sequence + 1);
            }
        }
        self.waste = (self.waste - self.repairs.len() as i64).max(-(STREAM_MAX as i64));
        self.repairs.clear();
        if self.heard_until > before {
            self.served_at = now;
            self.sender.path.confirm(now, self.heard_until, false);
        }
    }

    /// Whether most answers are lost, as behind a policer. No queue then slows the stream, and other
    /// processes pay for what it asks.
    pub fn is_wasteful(&self) -> bool {
        self.waste > WASTE_MAX
    }

    /// When the silence shows that no answer is coming, if the network takes this time for one.
    pub fn deadline(&self, path: Nanos) -> Nanos {
        let wait = if self.heard_until == 0 { FIRST_WAIT } else { 2 * self.sender.path.round_trip() };
        self.served_at + path + wait + self.sender.rto.timeout()
    }

    /// The end of the instances that the next request may name.
    pub fn horizon(&self, frontier: u64) -> u64 {
        (self.asked_until.max(frontier) + CATCH_UP_MAX).min(frontier + STREAM_MAX)
    }

    /// Whether a request may leave now. If not, an answer or this `timer` brings the next chance.
    pub fn is_clear(&self, now: Nanos, timer: usize, out: &mut Outbox) -> bool {
        let is_early = now < self.next_at;
        if is_early {
            out.arm(timer, self.next_at);
        }
        !is_early && self.sender.path.is_clear(now, timer, out)
    }

    /// Chooses those of the `missing` instances that are new or lost, as far as the path has room.
    pub fn request(
        &mut self,
        now: Nanos,
        timer: usize,
        missing: &[Range],
        bounds: Bounds,
        out: &mut Outbox,
    ) -> Missing {
        let burst =
            BURST.max(2 * self.sender.path.carries(BURST_TIME.min(now - self.asked_at)) / self.packet);
        let end = self.sequence + bounds.instances.min(burst.div_ceil(bounds.packets_each));
        let (mut request, mut cut_at) = (Missing::new(), None);
        let instances =
            missing.iter().flat_map(|range| (range.first..range.until).map(|at| (at, at == range.first)));
        let length = (bounds.packets_each * self.packet) as usize;
        if self.sender.path.is_review_due(now) {
            let lost = instances.clone().map(|(instance, _)| self.sender.sending(instance));
            let lost = lost.filter(|sending| sending.times > 0 && sending.is_overtaken(self.heard_until));
            self.sender.path.review(now, lost.count() * length);
        }
        for (instance, is_first) in instances {
            let sending = self.sender.sending(instance);
            if sending.times > 0 {
                if !self.sender.is_lost(now, &sending, self.heard_until, timer, out) {
                    continue;
                }
                // If nothing came before it in its answer, the request itself was probably lost.
                if instance > 0 && self.sender.sending(instance - 1).at == sending.at && is_first {
                    cut_at = Some(sending.at);
                }
            }
            let is_cut = sending.times > 0 && cut_at == Some(sending.at);
            if is_cut {
                self.sender.lost(now, instance);
            }
            if self.sequence == end || request.is_full() || !self.sender.path.has_room() {
                break;
            }
            match request.last_mut().filter(|last| last.until == instance) {
                Some(last) => last.until += 1,
                None => request.push(Range::new(instance, instance + 1)).expect("the request is not full"),
            }
            self.waste += i64::from(self.sender.sendings.mark(instance, now, self.sequence));
            self.sender.path.sent(now, self.sequence, length, is_cut);
            (self.sequence, self.asked_until) = (self.sequence + 1, self.asked_until.max(instance + 1));
        }
        if !request.is_empty() {
            let pause = if self.sequence == end { 0 } else { self.sender.path.round_trip() / SHORT_REQUESTS };
            (self.asked_at, self.next_at) = (now, now + pause.max(SPACING));
            out.arm(timer, self.next_at);
        }
        request
    }
}
