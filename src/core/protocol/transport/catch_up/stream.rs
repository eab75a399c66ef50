//! Catch-up over a long path, as a stream with a sliding window (invariant 39).
//!
//! One request for each round trip would fetch only a receive buffer in that time. A stream has as
//! many instances in flight as its path carries, and the buffer bounds only a single request. Each
//! instance that it asks for stands for the repair that will bring it, so a [`Sender`] can pace the
//! requests and find the lost answers. The peers see ordinary requests.

use super::{Missing, Nanos, Outbox};
use crate::limits::{CATCH_UP_MAX, MS, STREAM_MAX};
use crate::protocol::transport::sending::{Confirmation, ItemFate, Load, Sender, SenderSettings, Turn};
use wire::Range;

/// The least time between two requests, in which the receiver can read the answer to the first.
const SPACING: Nanos = 2 * MS;
/// The most requests in a round trip that could have been longer. Each costs the leader a turn.
const SHORT_REQUESTS: u64 = 16;
/// The size of a request: so many packets, or twice what the path has carried since the last request, in at
/// most this time. An answer leaves at once, and must fit into a short queue.
const BURST: u64 = 32;
const BURST_TIME: Nanos = 16 * MS;
/// How long the first answer may take, beside the delay that is known.
const FIRST_WAIT: Nanos = 250 * MS;
/// A stream is wasteful once it has repeated more instances than have come, by this margin.
const WASTE_MAX: i64 = 128;

/// Catch-up with many requests in flight.
pub(super) struct Stream {
    sender: Sender,
    /// The role's timer for catch-up.
    timer: usize,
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
    served_at: Nanos,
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
    /// Begins a stream. Single requests have already asked for the instances below `fresh_from`.
    pub(super) fn new(now: Nanos, timer: usize, packet: usize, fresh_from: u64) -> Stream {
        Stream {
            sender: Sender::new(SenderSettings {
                packet,
                items: STREAM_MAX as usize,
                timed_packets: STREAM_MAX as usize,
                timeout: 4 * MS..50 * MS,
                retransmit_timer: timer,
                pace_timer: timer,
                collapses: false,
            }),
            timer,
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

    /// When the stream last got an answer, or began.
    pub(super) fn served_at(&self) -> Nanos {
        self.served_at
    }

    pub(super) fn note_repair(&mut self, instance: u64) {
        self.repairs.write(instance);
    }

    /// Tells the sender about the repairs that have come since the last turn.
    pub(super) fn confirm(&mut self, now: Nanos) {
        let before = self.heard_until;
        for instance in self.repairs.oldest_ordered() {
            if let Some(until) = self.sender.on_received(now, *instance, before, *instance >= self.fresh_from)
            {
                self.heard_until = self.heard_until.max(until);
            }
        }
        self.waste = (self.waste - self.repairs.len() as i64).max(-(STREAM_MAX as i64));
        self.repairs.clear();
        if self.heard_until > before {
            self.served_at = now;
            self.sender.on_confirmation(now, Confirmation::until(self.heard_until));
        }
    }

    /// Whether most answers are lost, as behind a policer. No queue then slows the stream, and other
    /// processes pay for what it asks.
    pub(super) fn is_wasteful(&self) -> bool {
        self.waste > WASTE_MAX
    }

    /// When the silence shows that no answer is coming, if the network takes this time for one.
    pub(super) fn deadline(&self, path: Nanos) -> Nanos {
        let wait =
            if self.heard_until == 0 { FIRST_WAIT } else { 2 * self.sender.estimate().network_round_trip };
        self.served_at + path + wait + self.sender.estimate().timeout
    }

    /// The end of the instances that the next request may name.
    pub(super) fn horizon(&self, frontier: u64) -> u64 {
        (self.asked_until.max(frontier) + CATCH_UP_MAX).min(frontier + STREAM_MAX)
    }

    /// Whether a request may leave now. If not, an answer or the timer brings the next chance.
    pub(super) fn is_clear(&self, now: Nanos, out: &mut Outbox) -> bool {
        let is_early = now < self.next_at;
        if is_early {
            out.arm(self.timer, self.next_at);
        }
        !is_early && self.sender.is_clear(now, out)
    }

    /// Chooses those of the `missing` instances that are new or lost, as far as the path has room.
    pub(super) fn request(
        &mut self,
        now: Nanos,
        missing: &[Range],
        bounds: Bounds,
        out: &mut Outbox,
    ) -> Missing {
        let burst = BURST.max(
            2 * self.sender.estimate().capacity.within(BURST_TIME.min(now - self.asked_at)) / self.packet,
        );
        let end = self.sequence + bounds.instances.min(burst.div_ceil(bounds.packets_each));
        let (mut request, mut cut_at) = (Missing::new(), None);
        let instances =
            missing.iter().flat_map(|range| (range.first..range.until).map(|at| (at, at == range.first)));
        let length = (bounds.packets_each * self.packet) as usize;
        self.sender.begin_turn(now, Turn { is_drained: false, copies: 1 }, |sender| {
            let asked = instances.clone().map(|(instance, _)| sender.item(instance).sending);
            asked.filter(|sending| sending.times > 0 && sending.is_overtaken(self.heard_until)).count()
                * length
        });
        for (instance, is_first) in instances {
            let sending = self.sender.item(instance).sending;
            if sending.times > 0 {
                if !matches!(self.sender.judge(now, instance, self.heard_until, out), ItemFate::Lost(_)) {
                    continue;
                }
                // If nothing came before it in its answer, the request itself was probably lost.
                if instance > 0 && self.sender.item(instance - 1).sending.at == sending.at && is_first {
                    cut_at = Some(sending.at);
                }
            }
            let is_cut = sending.times > 0 && cut_at == Some(sending.at);
            if is_cut {
                self.sender.on_loss(now, instance);
            }
            if self.sequence == end || request.is_full() || !self.sender.estimate().has_room {
                break;
            }
            match request.last_mut().filter(|last| last.until == instance) {
                Some(last) => last.until += 1,
                None => request.push(Range::new(instance, instance + 1)).expect("the request is not full"),
            }
            let load = Load::Answer { length, was_lost: is_cut };
            self.waste += i64::from(self.sender.on_sent(now, instance, self.sequence, load));
            (self.sequence, self.asked_until) = (self.sequence + 1, self.asked_until.max(instance + 1));
        }
        if !request.is_empty() {
            let pause = if self.sequence == end {
                0
            } else {
                self.sender.estimate().network_round_trip / SHORT_REQUESTS
            };
            (self.asked_at, self.next_at) = (now, now + pause.max(SPACING));
            out.arm(self.timer, self.next_at);
        }
        request
    }
}
