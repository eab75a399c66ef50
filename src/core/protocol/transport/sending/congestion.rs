//! Congestion control: fill a path, and never flood it (invariant 35, RFC 8085 §3.1).
//!
//! A sender notes what leaves, and what has arrived. That gives samples of the round trip and of the delivery
//! rate. Two rules then bound the bytes in flight:
//!
//! 1. **A long queue must stay short.** As in BBR, the *window* is the rate times twice the *base* round trip,
//!    plus a short queue. If the queue never empties, the sender now and then drains its own part. What remains
//!    becomes the base, so a flow that fills the queue cannot starve this one.
//! 2. **A short queue must not overflow.** A loss lowers the *ceiling*, which then grows as slowly as the window
//!    of TCP (RFC 9002 §7). A sender below a ceiling paces its packets.
//!
//! Loss counts only while a queue stands, because the engine must work when half of all packets are lost at
//! random. Jitter looks like a short queue, so [`Losses`] then judges by how the losses come. A [`Policer`] has
//! no queue, so the sender tests whether a lower pace ends the loss. On a fast network none of this acts.
//!
//! RFC 8085 §3.1 asks that every timeout slow the sender. This controller departs from that for the same reason.
//!
//! A receiver that asks for a stream can use the controller too, because a request stands for its answer.
//! Without multicast, each packet of a leader may cross its link in many copies. All bounds then shrink in proportion.

mod distance;
mod losses;
pub(crate) mod policer;

use super::rto::PROBE_PACKETS;
use crate::limits::{COPIES_FEW, MS};
use crate::protocol::token_bucket::TokenBucket;
use crate::protocol::{Nanos, Outbox};
use alloc::collections::VecDeque;
use distance::Distance;
use losses::Losses;
use policer::Policer;

const SECOND: Nanos = 1_000 * MS;
/// The queue that a sender may keep. It outlasts most pauses of a host, and is far shorter than `suspect`.
const QUEUE: Nanos = 25 * MS;
/// A shorter delay is noise, and no sign of a queue.
pub(crate) const NOISE: Nanos = 2 * MS;
/// The best of so many samples counts, because a disk or a lost answer delays single ones.
const SAMPLES: usize = 8;
/// So many packets may always be in flight. With fewer, only timeouts would reveal a loss.
const PACKETS_MIN: u64 = 6;
/// The packet counts in this module assume this length. They shrink for longer packets, because a
/// queue holds bytes (RFC 9002 §7.2).
const ETHERNET_PACKET: usize = 1500;
/// The base holds for this time, or for so many round trips. Then a drain measures it again.
const BASE_LIFE: Nanos = 2 * SECOND;
const BASE_ROUND_TRIPS: u64 = 16;
/// A path that has reordered packets is expected to do so for this time.
const REORDERING_LIFE: Nanos = 10 * SECOND;
/// A round trip has so many steps in which the wait for an overtaken packet grows.
const REORDERING_STEPS: u64 = 8;
/// After this time or so many round trips without a loss, the path has become wider.
const CAUTION: Nanos = 3 * SECOND;
const CAUTION_ROUND_TRIPS: u64 = 64;
/// What the pacer allows in this time leaves at once, so that packets still form runs.
const BURST: Nanos = 2 * MS;
/// No wait follows a longer round trip. The samples may be old, and only a packet brings new ones.
const ROUND_TRIP_MAX: Nanos = 250 * MS;

#[derive(Clone, Copy)]
struct SentPacket {
    sequence: u64,
    at: Nanos,
    /// The bytes that were ever sent, and those that were in flight. Both include this packet.
    total: u64,
    flight: u64,
    /// It had fewer copies than a new packet has.
    is_light: bool,
}

#[derive(Clone, Copy, Default)]
struct Sample {
    round_trip: Nanos,
    flight: u64,
    /// Bytes per second.
    rate: u64,
}

#[derive(Clone, Copy)]
struct Ceiling {
    bytes: u64,
    lowered_at: Nanos,
    /// Until then it grows slowly.
    cautious_until: Nanos,
}

/// What bounds the present pace: a rate in bytes per second, and the bytes in flight for each round trip.
#[derive(Clone, Copy)]
pub(crate) struct Capacity {
    rate: u64,
    limit: u64,
    round_trip: Nanos,
}

impl Capacity {
    /// How many bytes arrive in this time.
    #[inline]
    pub(crate) fn within(self, time: Nanos) -> u64 {
        (self.rate.saturating_mul(time) / SECOND).min(self.limit.saturating_mul(time) / self.round_trip)
    }
}

/// The congestion controller of one path.
pub(crate) struct Controller {
    packet: u64,
    /// What counts as one packet in the floor, and in the growth of the ceiling. Many copies make it shorter.
    unit: u64,
    /// See [`PACKETS_MIN`].
    floor_packets: u64,
    /// See [`QUEUE`].
    pub queue: Nanos,
    unconfirmed: VecDeque<SentPacket>,
    sent: u64,
    confirmed: u64,
    samples: heapless::HistoryBuf<Sample, SAMPLES>,
    /// The least round trip, the largest flight and the highest rate among the samples.
    recent: Sample,
    /// The latest round trips that surely include no disk, and until when they count.
    prompt: heapless::HistoryBuf<Nanos, { SAMPLES / 2 }>,
    prompt_until: Nanos,
    /// The least of those and the recent one.
    round_trip: Nanos,
    /// See [`Controller::rate`].
    rate: u64,
    distance: Distance,
    losses: Losses,
    /// When the newest confirmed packet left.
    confirmed_at: Nanos,
    /// The steps by which a packet may be overtaken, and when one last exceeded that.
    reordering: u64,
    reordered_at: Nanos,
    /// The round trip without the sender's own queue, and when it was last seen.
    base: Nanos,
    base_seen: Nanos,
    window: u64,
    /// The last packet has reached the limit.
    was_full: bool,
    /// Since when the queue has been too long.
    excess_since: Option<Nanos>,
    /// The limit while the sender drains its queue.
    drain: Option<u64>,
    ceiling: Option<Ceiling>,
    pub policer: Policer,
    /// When the path will have carried what was paced.
    paced_until: Nanos,
    /// For the packets that nobody confirms.
    extras: TokenBucket,
}

impl Controller {
    /// Begins with a `window` of so many bytes, and can time so many `packets` in flight.
    pub(crate) fn new(packet: usize, window: usize, packets: usize) -> Controller {
        Controller {
            packet: packet as u64,
            unit: packet as u64,
            floor_packets: packets_for(PACKETS_MIN as usize, packet).max(2) as u64,
            queue: QUEUE,
            unconfirmed: VecDeque::with_capacity(packets),
            sent: 0,
            confirmed: 0,
            samples: heapless::HistoryBuf::new(),
            recent: Sample::default(),
            prompt: heapless::HistoryBuf::new(),
            prompt_until: 0,
            round_trip: 0,
            rate: 0,
            distance: Distance::UNKNOWN,
            losses: Losses::default(),
            confirmed_at: 0,
            reordering: 0,
            reordered_at: 0,
            base: Nanos::MAX,
            base_seen: 0,
            window: window as u64,
            was_full: false,
            excess_since: None,
            drain: None,
            ceiling: None,
            policer: Policer::new(packet.min(ETHERNET_PACKET) as u64),
            paced_until: 0,
            extras: TokenBucket::default(),
        }
    }

    /// From now on the sender's link carries each new packet this often. Beyond [`COPIES_FEW`], the
    /// window and the ceiling shrink in proportion.
    #[inline]
    pub(crate) fn set_copies(&mut self, copies: usize) {
        let unit = match copies {
            ..=COPIES_FEW => self.packet,
            _ => (self.packet * COPIES_FEW as u64).div_ceil(copies as u64),
        };
        let former = core::mem::replace(&mut self.unit, unit);
        if former != unit {
            let scale = |bytes: &mut u64| *bytes = bytes.saturating_mul(unit).div_ceil(former);
            scale(&mut self.window);
            self.ceiling.iter_mut().for_each(|ceiling| scale(&mut ceiling.bytes));
        }
    }

    /// The sender must then repeat a packet only to the few who confirm it.
    #[inline]
    pub(crate) fn has_many_copies(&self) -> bool {
        self.unit < self.packet
    }

    /// The bytes that count as one packet in every bound.
    #[inline]
    pub(crate) fn unit(&self) -> u64 {
        self.unit
    }

    /// Packets take another path from now on. Only a policer is remembered, since it usually guards the sender's own link.
    pub(crate) fn restart(&mut self, window: usize) {
        self.forget_flight();
        self.policer.forget_suspicion();
        let unconfirmed = core::mem::take(&mut self.unconfirmed);
        *self = Controller {
            unconfirmed,
            policer: self.policer,
            ..Controller::new(self.packet as usize, window, 0)
        };
    }

    /// Other receivers set the pace from now on. Unless they are as near, a drain measures their distance.
    pub(crate) fn doubt_distance(&mut self) {
        self.distance.expire();
    }

    /// A packet that seemed lost has arrived after all.
    pub(crate) fn note_reordering(&mut self, now: Nanos) {
        if self.reordering == 0 || now >= self.reordered_at + self.round_trip {
            (self.reordering, self.reordered_at) = ((2 * self.reordering).clamp(1, REORDERING_STEPS), now);
        }
    }

    /// Until when a packet that left at this time may still arrive, although later ones have. On a path
    /// that reorders, it gets up to another round trip (RFC 8985 §6.2).
    #[inline]
    pub(crate) fn may_arrive_until(&self, sent_at: Nanos) -> Nanos {
        if self.reordering == 0 || self.round_trip < 2 * NOISE {
            return 0;
        }
        let allowance = self.round_trip() * self.reordering / REORDERING_STEPS;
        if sent_at + allowance > self.confirmed_at { sent_at + self.round_trip() + allowance } else { 0 }
    }

    /// How many bytes may be in flight.
    #[inline]
    pub(crate) fn limit(&self) -> u64 {
        let ceiling = self.ceiling.map_or(u64::MAX, |ceiling| ceiling.bytes);
        self.window.min(ceiling).min(self.drain.unwrap_or(u64::MAX)).max(self.floor())
    }

    /// What the path carries, in bytes per second. A sender that has too little to send never lowers it.
    #[inline]
    pub(crate) fn rate(&self) -> u64 {
        self.rate
    }

    /// The samples alone would count lost bytes too, so a policer's pace bounds their rate.
    #[inline]
    pub(crate) fn capacity(&self) -> Capacity {
        let rate = self.recent.rate.min(self.policer.rate().unwrap_or(u64::MAX));
        Capacity { rate, limit: self.limit(), round_trip: self.round_trip.max(1) }
    }

    /// How long the bytes in flight take to arrive, at the recent rate.
    #[inline]
    pub(crate) fn flight_time(&self) -> Nanos {
        (self.sent - self.confirmed).saturating_mul(SECOND).checked_div(self.recent.rate).unwrap_or(0)
    }

    /// How long an answer takes behind a queue or a policer, and otherwise 0. A shorter timeout would lengthen the
    /// queue, or fire before the paced packets can reveal a loss.
    #[inline]
    pub(crate) fn answer_delay(&self) -> Nanos {
        let revealed = self.policer.time_for(self.floor()).min(ROUND_TRIP_MAX);
        if revealed > 0 || self.has_queue() { self.round_trip() + revealed } else { 0 }
    }

    #[inline]
    fn has_queue(&self) -> bool {
        self.is_loaded() && self.round_trip >= self.distance().saturating_add(NOISE)
    }

    #[inline]
    pub(crate) fn round_trip(&self) -> Nanos {
        self.round_trip.min(ROUND_TRIP_MAX)
    }

    /// The round trip without any queue.
    #[inline]
    pub(crate) fn distance(&self) -> Nanos {
        self.distance.least
    }

    /// How many packets to repeat after a timeout, if the longest puts so many bytes on the link.
    pub(crate) fn probes(&self, length: usize) -> usize {
        if self.has_room() { packets_for(PROBE_PACKETS, length).max(1) } else { 1 }
    }

    #[inline]
    pub(crate) fn is_policed(&self) -> bool {
        self.policer.rate().is_some()
    }

    /// Whether the path sets the pace.
    #[inline]
    pub(crate) fn is_limiting(&self) -> bool {
        4 * self.recent.flight >= 3 * self.limit() || self.is_policed()
    }

    /// Whether a packet may leave now. If not, a confirmation or this `timer` brings the next chance. The probes
    /// after a timeout need not ask (RFC 9002 §7.5).
    #[inline]
    pub(crate) fn is_clear(&self, now: Nanos, timer: usize, out: &mut Outbox) -> bool {
        let (has_room, is_early) = (self.has_room(), self.paced_until > now + BURST);
        if has_room && is_early {
            out.arm(timer, self.paced_until - BURST / 2);
        }
        has_room && !is_early
    }

    /// A packet leaves. It is new, or repeats an earlier one.
    #[inline]
    pub(crate) fn sent(&mut self, now: Nanos, sequence: u64, length: usize, is_repeat: bool) {
        let is_light = is_repeat && self.has_many_copies();
        let whole = length as u64;
        let length = if is_light { whole * self.unit / self.packet } else { whole };
        self.sent += length;
        self.losses.count(u64::from(!is_repeat), u64::from(is_repeat));
        self.policer.count_sent(whole, is_repeat);
        if self.unconfirmed.len() == self.unconfirmed.capacity() {
            self.unconfirmed.pop_back(); // The next record counts its bytes.
        }
        let flight = self.sent - self.confirmed;
        self.was_full = flight >= self.limit();
        self.unconfirmed.push_back(SentPacket { sequence, at: now, total: self.sent, flight, is_light });
        if self.is_policed() {
            let until = self.paced_until.max(now) + self.policer.time_for(whole);
            self.paced_until = until.min(now + ROUND_TRIP_MAX);
        } else if let Some(ceiling) = self.ceiling {
            // The pace is a little above the rate, so that it only spreads bursts (RFC 9002 §7.7).
            let until = self.paced_until.max(now) + length * self.round_trip() / ceiling.bytes * 15 / 16;
            // The copies of one packet may take the room of several round trips.
            let longest = self.round_trip() * self.packet.div_ceil(self.floor());
            self.paced_until = until.min(now + BURST + longest.min(ROUND_TRIP_MAX));
        }
    }

    /// Whether a packet that nobody confirms may leave, and counts it if so. Such packets get the same limit in
    /// each round trip. They share the queue with the others, so the limit falls until both fit.
    /// `may_borrow` lets it take from later round trips.
    pub(crate) fn try_send_extra(&mut self, now: Nanos, length: usize, may_borrow: bool) -> bool {
        let paced = self.policer.time_for(length as u64);
        let cost = (length as u64 * self.round_trip() / self.limit()).max(paced);
        let may_leave =
            self.extras.try_spend(now, cost, if may_borrow { SECOND } else { self.round_trip() } + cost);
        // A policer would drop other packets in its place, which then need repairs too. Those keep half the pace.
        if may_leave && paced > 0 {
            self.paced_until = (self.paced_until.max(now) + paced / 2).min(now + ROUND_TRIP_MAX);
        }
        may_leave
    }

    /// Every packet below this sequence number has arrived, or is lost.
    /// `is_prompt` says that the receiver has answered without waiting for its disk, as it does otherwise.
    pub(crate) fn confirm(&mut self, now: Nanos, until: u64, is_prompt: bool) {
        let count = self.unconfirmed.partition_point(|packet| packet.sequence < until);
        let Some(newest) = self.unconfirmed.drain(..count).next_back() else { return };
        let bytes = newest.total - core::mem::replace(&mut self.confirmed, newest.total);
        self.confirmed_at = newest.at;
        if now >= self.reordered_at + REORDERING_LIFE {
            self.reordering = 0;
        }
        if is_prompt {
            self.prompt.write(now.saturating_sub(newest.at));
            self.prompt_until = now + SECOND;
        }
        // A few copies pass sooner than many, which does not show that the queue has gone.
        let least = if newest.is_light { self.recent.round_trip } else { 0 };
        self.measure(now, newest.at.min(now.saturating_sub(least)), newest.flight, bytes);
    }

    /// Of some packets that left from `sent_at` on, so many have `arrived`, and so many are `lost`.
    #[inline]
    pub(crate) fn count_arrivals(&mut self, now: Nanos, sent_at: Nanos, arrived: u64, lost: u64) {
        self.losses.count(arrived, lost);
        self.policer.count_arrivals(sent_at, arrived, lost);
        if lost > 0 {
            self.lost(now, sent_at);
        }
    }

    /// Nothing that was sent matters any more, so no confirmation may ever come.
    #[inline]
    pub(crate) fn forget_flight(&mut self) {
        self.unconfirmed.clear();
        self.confirmed = self.sent;
    }

    /// So many `bytes` have arrived. The last of them left at `sent_at`, at the end of this `flight`.
    pub(crate) fn measure(&mut self, now: Nanos, sent_at: Nanos, flight: u64, bytes: u64) {
        let round_trip = now.saturating_sub(sent_at).max(1);
        let sample = Sample { round_trip, flight, rate: flight.saturating_mul(SECOND) / round_trip };
        self.samples.write(sample);
        self.recent = self.samples.iter().fold(sample, |best, sample| Sample {
            round_trip: best.round_trip.min(sample.round_trip),
            flight: best.flight.max(sample.flight),
            rate: best.rate.max(sample.rate),
        });
        let prompt = self.prompt.iter().copied().filter(|_| now < self.prompt_until);
        self.round_trip = prompt.fold(self.recent.round_trip, Nanos::min);
        // A shaper lets a short burst pass at any speed, so only a longer time proves a rate.
        let is_saturated = (self.has_queue() || self.is_policed()) && self.drain.is_none();
        let proven = flight.min(self.limit()) * SECOND / round_trip.max(NOISE);
        self.rate = if is_saturated { self.capacity().within(SECOND) } else { self.rate.max(proven) };
        self.update_base(now, sample);
        self.update_window(now, sample);
        self.raise_ceiling(now, bytes);
    }

    /// A packet that left at this time is lost. That counts once in a round trip, because the packets that are
    /// still in flight were sent too fast as well.
    pub(crate) fn lost(&mut self, now: Nanos, sent_at: Nanos) {
        if self.ceiling.is_some_and(|ceiling| sent_at < ceiling.lowered_at) {
            return;
        }
        // Behind a long queue a lower pace costs nothing, whatever has caused the loss.
        let jitter_max = self.queue.clamp(self.distance() / 4 * 3, self.distance().saturating_mul(2));
        let is_queue_short = self.round_trip.saturating_sub(self.distance()) < jitter_max;
        if self.losses.is_random(now, sent_at, self.round_trip) && is_queue_short {
            self.ceiling.iter_mut().for_each(|ceiling| ceiling.cautious_until = now);
        } else if self.has_queue() {
            self.overflowed(now, sent_at);
        }
    }

    /// Like [`Controller::lost`], for a caller that has seen the queue itself.
    pub(crate) fn overflowed(&mut self, now: Nanos, sent_at: Nanos) {
        if self.ceiling.is_none_or(|ceiling| sent_at >= ceiling.lowered_at) {
            let used = self.ceiling.map_or(u64::MAX, |ceiling| ceiling.bytes).min(self.recent.flight);
            let bytes = (used * 3 / 4).max(self.floor());
            // Only a loss of paced packets shows that the path is full. A mere burst can overflow a short queue.
            let caution = self.ceiling.map_or(0, |_| CAUTION.min(CAUTION_ROUND_TRIPS * self.round_trip));
            self.ceiling = Some(Ceiling { bytes, lowered_at: now, cautious_until: now + caution });
            self.losses.forget_share();
        }
    }

    /// Packets have been lost throughout several timeouts, so the window says nothing about the path
    /// any more. It begins anew at the floor, and doubles in each round trip (RFC 9002 §7.6).
    pub(crate) fn collapse(&mut self) {
        self.window = self.floor();
    }

    /// Each run of packets costs a round of answers. So a full window must open by a quarter, or else it would
    /// cut the runs ever shorter, as in TCP's silly window syndrome. A short queue cannot take such a run.
    #[inline]
    pub(crate) fn has_room(&self) -> bool {
        let reserve = if self.was_full && self.ceiling.is_none() { self.limit() / 4 } else { 0 };
        self.sent - self.confirmed + reserve < self.limit()
    }

    fn update_base(&mut self, now: Nanos, sample: Sample) {
        self.distance.note(now, sample.round_trip);
        self.base = self.base.min(sample.round_trip);
        if self.recent.round_trip < self.distance() + self.queue / 2 {
            self.base_seen = now;
        }
        let has_expired = self.distance.has_expired(now);
        if !has_expired && now < self.base_seen + BASE_LIFE.max(BASE_ROUND_TRIPS * self.base) {
            self.drain = None;
            return;
        }
        let drain = self.drain.unwrap_or(self.recent.flight / 8).max(self.floor());
        self.drain = Some(drain);
        // The last packet may exceed the limit, and may span many datagrams.
        if sample.flight <= drain + 2 * wire::SPAN_MAX as u64 {
            if has_expired {
                self.distance.renew(now);
            }
            (self.base, self.base_seen, self.drain) =
                (self.recent.round_trip.max(self.distance()), now, None);
        }
    }

    fn update_window(&mut self, now: Nanos, sample: Sample) {
        let allowed = 2 * self.base + self.queue;
        let fitting = |rate: u64| rate.saturating_mul(allowed) / SECOND;
        if self.recent.round_trip <= allowed || self.recent.flight <= self.floor() {
            self.excess_since = None;
            self.window = self.window.max(fitting(sample.rate).min(2 * sample.flight));
        } else if now >= *self.excess_since.get_or_insert(now) + self.queue / 4 {
            // After a pause of a host the late answers come at once. Behind a queue they keep coming.
            self.window = self.window.min(fitting(self.recent.rate));
        }
    }

    /// In each round trip it grows by half a packet at first, and later by an eighth.
    fn raise_ceiling(&mut self, now: Nanos, confirmed: u64) {
        let Some(ceiling) = &mut self.ceiling else { return };
        ceiling.bytes += match now < ceiling.cautious_until {
            true => (confirmed * self.unit / 2).div_ceil(ceiling.bytes),
            false => confirmed / 8,
        };
        self.ceiling.take_if(|ceiling| ceiling.bytes > 2 * self.window);
    }

    /// Whether this sender has enough to send that a queue may be its own.
    #[inline]
    fn is_loaded(&self) -> bool {
        self.recent.flight >= self.floor() * 3 / 4
    }

    #[inline]
    fn floor(&self) -> u64 {
        self.floor_packets * self.unit
    }
}

/// How many packets of this length take the place of `count` usual ones.
fn packets_for(count: usize, length: usize) -> usize {
    count * ETHERNET_PACKET / length.max(ETHERNET_PACKET)
}

#[cfg(test)]
mod tests;
