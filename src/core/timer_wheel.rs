//! A hierarchical timer wheel of fixed size (Varghese and Lauck 1987). Each node has one for all its roles.
//!
//! Read a tick as a number in base 64. The wheel has a ring of 64 buckets for each digit. A timer waits in
//! the ring of the highest digit in which its tick differs from the current one. When time reaches its
//! bucket, the timer expires or moves to a lower ring. So the buckets, read from the lowest ring upwards, are
//! in the order of time.
//!
//! A node has few timers, so a bucket is a bit set and the wheel allocates nothing. Ticks only choose the
//! bucket: deadlines stay exact, because round trips in a LAN are shorter than any useful tick.

use crate::limits::Nanos;

/// A set of timers. Bit `i` stands for timer `i`.
pub type TimerSet = u64;

/// How many timers a wheel holds.
pub const CAPACITY: usize = TimerSet::BITS as usize;

/// A tick is 2^16 ns, about 66 µs.
const TICK_BITS: u32 = 16;
const DIGIT_BITS: u32 = 6;
const BUCKETS: usize = 1 << DIGIT_BITS;
/// The rings cover every value of [`Nanos`], so no deadline is too far away.
const RINGS: usize = (Nanos::BITS - TICK_BITS).div_ceil(DIGIT_BITS) as usize;

/// Timers with the numbers below [`CAPACITY`]. Arming and cancelling one takes constant time.
///
/// An expired timer stays in the wheel until its owner takes it, because a role may be busy at its deadline.
pub struct TimerWheel {
    rings: [Ring; RINGS],
    entries: [TimerEntry; CAPACITY],
    /// The timers that are in a bucket.
    pending: TimerSet,
    expired: TimerSet,
    /// The tick to which the wheel has turned.
    tick: u64,
    /// No pending timer is due before this time, so the wheel need not turn until then.
    idle_until: Nanos,
}

#[derive(Clone, Copy)]
struct Ring {
    /// Bit `i` is set while bucket `i` holds a timer.
    occupied: u64,
    buckets: [TimerSet; BUCKETS],
}

#[derive(Clone, Copy, Default)]
struct TimerEntry {
    deadline: Nanos,
    ring: u8,
    bucket: u8,
}

impl Default for TimerWheel {
    fn default() -> TimerWheel {
        TimerWheel {
            rings: [Ring { occupied: 0, buckets: [0; BUCKETS] }; RINGS],
            entries: [TimerEntry::default(); CAPACITY],
            pending: 0,
            expired: 0,
            tick: 0,
            idle_until: Nanos::MAX,
        }
    }
}

impl TimerWheel {
    /// Arms a timer, or moves it. The deadline may be in the past.
    #[inline]
    pub fn arm(&mut self, timer: usize, deadline: Nanos) {
        if self.pending & (1 << timer) == 0 || self.entries[timer].deadline != deadline {
            self.cancel(1 << timer);
            self.insert(timer, deadline);
        }
    }

    /// Cancels these timers, even if they have expired.
    #[inline]
    pub fn cancel(&mut self, timers: TimerSet) {
        self.expired &= !timers;
        for timer in set_bits(self.pending & timers) {
            self.remove(timer);
        }
    }

    /// Turns the wheel to `now`, and returns all timers that have expired.
    #[inline]
    pub fn advance(&mut self, now: Nanos) -> TimerSet {
        if now >= self.idle_until {
            self.turn(now);
        }
        self.expired
    }

    /// Takes the earliest of these timers that has expired. Among equal deadlines the lowest number comes first.
    #[inline]
    pub fn pop_expired(&mut self, among: TimerSet) -> Option<usize> {
        let timer = set_bits(self.expired & among).min_by_key(|timer| self.entries[*timer].deadline)?;
        self.expired &= !(1 << timer);
        Some(timer)
    }

    /// The earliest deadline of these timers, whether it has passed or not.
    pub fn next_deadline(&self, among: TimerSet) -> Option<Nanos> {
        let first_bucket = self.rings.iter().find_map(|ring| {
            set_bits(ring.occupied).map(|bucket| ring.buckets[bucket] & among).find(|timers| *timers != 0)
        });
        let candidates = first_bucket.unwrap_or(0) | (self.expired & among);
        set_bits(candidates).map(|timer| self.entries[timer].deadline).min()
    }

    /// Empties the buckets that time has reached. Their timers expire, or move to a lower ring.
    #[cold]
    fn turn(&mut self, now: Nanos) {
        let tick = self.tick_of(now);
        let (top, last) = self.place_of(tick);
        let mut reached = 0;
        for (index, ring) in self.rings[..=top].iter().enumerate() {
            let passed = if index < top { u64::MAX } else { u64::MAX >> (BUCKETS - 1 - last) };
            set_bits(ring.occupied & passed).for_each(|bucket| reached |= ring.buckets[bucket]);
        }
        self.tick = tick;
        for timer in set_bits(reached) {
            self.remove(timer);
            match self.entries[timer].deadline {
                deadline if deadline <= now => self.expired |= 1 << timer,
                deadline => self.insert(timer, deadline),
            }
        }
        self.idle_until = self.next_deadline(self.pending).unwrap_or(Nanos::MAX);
    }

    fn insert(&mut self, timer: usize, deadline: Nanos) {
        let (ring, bucket) = self.place_of(self.tick_of(deadline));
        self.entries[timer] = TimerEntry { deadline, ring: ring as u8, bucket: bucket as u8 };
        self.rings[ring].buckets[bucket] |= 1 << timer;
        self.rings[ring].occupied |= 1 << bucket;
        self.pending |= 1 << timer;
        self.idle_until = self.idle_until.min(deadline);
    }

    fn remove(&mut self, timer: usize) {
        let entry = self.entries[timer];
        let (ring, bucket) = (&mut self.rings[usize::from(entry.ring)], usize::from(entry.bucket));
        ring.buckets[bucket] &= !(1 << timer);
        if ring.buckets[bucket] == 0 {
            ring.occupied &= !(1 << bucket);
        }
        self.pending &= !(1 << timer);
    }

    /// A time in the past belongs to the current tick, because the wheel never turns back.
    #[inline]
    fn tick_of(&self, time: Nanos) -> u64 {
        self.tick.max(time >> TICK_BITS)
    }

    /// The ring and the bucket of a tick.
    #[inline]
    fn place_of(&self, tick: u64) -> (usize, usize) {
        let ring = ((tick ^ self.tick) | 1).ilog2() / DIGIT_BITS;
        (ring as usize, (tick >> (ring * DIGIT_BITS)) as usize % BUCKETS)
    }
}

/// The positions of the bits that are set, in ascending order.
#[inline]
fn set_bits(mut bits: u64) -> impl Iterator<Item = usize> {
    core::iter::from_fn(move || {
        let lowest = (bits != 0).then(|| bits.trailing_zeros() as usize)?;
        bits &= bits - 1;
        Some(lowest)
    })
}

#[cfg(test)]
mod tests;
