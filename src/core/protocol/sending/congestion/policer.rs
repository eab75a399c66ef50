//! Finds the rate of a policer, which drops packets without a queue.
//!
//! Heavy loss without a queue may also be random. So the sender tries a pace just below that of the
//! bytes that have arrived. Behind a policer that ends the loss, and the sender keeps the pace. Random loss takes the same
//! share at any pace, so the higher pace delivers more, and the sender returns to it.

use super::SECOND;
use crate::limits::MS;
use crate::protocol::Nanos;

/// The share of lost packets is judged in periods with at least this length, and so many packets.
const PERIOD: Nanos = 250 * MS;
const PERIOD_PACKETS: u64 = 256;
/// Fewer do while the sender is paced, so that a low pace can soon rise.
const PACED_PACKETS: u64 = 32;
/// A longer period has had pauses, and its rate is no measure of the path.
const PERIOD_MAX: Nanos = 4 * PERIOD;
/// A trial begins after so many periods in a row have lost this percentage.
const SUSPECT_PERIODS: u32 = 2;
const SUSPECT_PERCENT: u64 = 20;
/// The pace is right while it loses no more than this percentage beside the random loss.
const EXCESS_PERCENT: u64 = 8;
/// Where half of all packets are lost at random, the repeats stay below this percentage.
const RANDOM_PERCENT_MAX: u64 = 70;
/// By how many sixteenths the pace rises in each period after a trial. It creeps up to a policer that is
/// still there, and soon leaves one behind that has gone.
const RISES: [u64; 8] = [1, 1, 1, 1, 2, 4, 8, 16];
/// After so many rises the pace is no limit any more.
const RISES_MAX: usize = 16;
/// A period with no more new packets than this is an outage.
const OUTAGE_PACKETS: u64 = 6;
/// How long a trial that has found random loss holds.
const LIFE: Nanos = 20 * SECOND;

#[derive(Clone, Copy, Default)]
struct Period {
    began: Nanos,
    bytes: u64,
    /// Only repeats of this period's packets count, because older losses belong to another pace.
    repeated_bytes: u64,
    /// The packets that receivers have reported on, and those of them that were lost.
    reported: u64,
    lost: u64,
}

/// Rates are bytes per second, and losses are percentages.
#[derive(Clone, Copy)]
enum Pace {
    /// A trial has shown that `random` loss is to be expected `until` then.
    Free { suspect_periods: u32, random: u64, until: Nanos },
    /// The pace before has had this `loss`. It was a trial too, if slowing down `has_helped`.
    Trial { rate: u64, loss: u64, has_helped: bool },
    /// The rate rises in each period, until its loss calls for the next trial.
    Policed { rate: u64, random: u64, rises: usize },
}

const FREE: Pace = Pace::Free { suspect_periods: 0, random: 0, until: 0 };

pub(super) struct Policer {
    packet: u64,
    period: Period,
    pace: Pace,
}

impl Policer {
    pub fn new(packet: u64) -> Policer {
        Policer { packet, period: Period::default(), pace: FREE }
    }

    /// The bytes per second that may leave, if the sender must pace itself.
    #[inline]
    pub fn rate(&self) -> Option<u64> {
        match self.pace {
            Pace::Free { .. } => None,
            Pace::Trial { rate, .. } | Pace::Policed { rate, .. } => Some(rate),
        }
    }

    #[inline]
    pub fn count_arrivals(&mut self, sent_at: Nanos, arrived: u64, lost: u64) {
        if sent_at >= self.period.began {
            self.period.reported += arrived + lost;
            self.period.lost += lost;
        }
    }

    /// A packet leaves. It may repeat one that has left at an `earlier` time.
    #[inline]
    pub fn count_sent(&mut self, now: Nanos, length: u64, earlier: Option<Nanos>) {
        self.period.bytes += length;
        self.period.repeated_bytes += if earlier >= Some(self.period.began) { length } else { 0 };
        let packets = if self.rate().is_some() { PACED_PACKETS } else { PERIOD_PACKETS };
        if now >= self.period.began + PERIOD && self.period.bytes >= packets * self.packet {
            self.pace = self.next_pace(now);
            self.period = Period { began: now, ..Period::default() };
        }
    }

    #[cold]
    fn next_pace(&self, now: Nanos) -> Pace {
        let Period { began, bytes, repeated_bytes, reported, lost } = self.period;
        let new_bytes = bytes - repeated_bytes;
        // Reports also show the copies that were lost without a repeat, but they say nothing about repeats.
        let arrived_bytes = (bytes - bytes * lost / reported.max(1)).clamp(new_bytes / 2, new_bytes);
        let loss = 100 - 100 * arrived_bytes / bytes;
        let arrived = arrived_bytes.saturating_mul(SECOND) / (now - began);
        let least = PACED_PACKETS * self.packet * SECOND / PERIOD / 2;
        let has_paused = now > began + PERIOD_MAX;
        let trial = |has_helped| Pace::Trial { rate: least.max(arrived - arrived / 8), loss, has_helped };
        let policed = |rate| Pace::Policed { rate, random: loss, rises: 0 };
        match self.pace {
            Pace::Free { suspect_periods, random, until } => {
                let is_usual = now < until && 2 * (100 - loss) > 100 - random;
                // A narrow path to a minority needs no repeats, and an outage has nothing else.
                let is_mixed = 50 * repeated_bytes > bytes && new_bytes > OUTAGE_PACKETS * self.packet;
                let is_suspect = loss >= SUSPECT_PERCENT && is_mixed && !has_paused && !is_usual;
                match if is_suspect { suspect_periods + 1 } else { 0 } {
                    SUSPECT_PERIODS => trial(false),
                    suspect_periods => Pace::Free { suspect_periods, random, until },
                }
            }
            Pace::Trial { rate, .. } if loss <= EXCESS_PERCENT => policed(rate),
            Pace::Trial { .. } if has_paused => FREE,
            Pace::Trial { rate, loss: before, has_helped } => {
                let helps = 4 * loss < 3 * before || before > RANDOM_PERCENT_MAX;
                match has_helped || helps {
                    true if !helps && loss < SUSPECT_PERCENT => policed(rate),
                    true if rate > least => trial(true),
                    _ => Pace::Free { suspect_periods: 0, random: loss, until: now + LIFE },
                }
            }
            Pace::Policed { random, .. } if loss > random + EXCESS_PERCENT && !has_paused => trial(true),
            Pace::Policed { rises: RISES_MAX, .. } => FREE,
            Pace::Policed { rate, random, rises } => {
                let rate = rate + rate * RISES[rises.min(RISES.len() - 1)] / 16;
                Pace::Policed { rate, random, rises: rises + 1 }
            }
        }
    }
}
