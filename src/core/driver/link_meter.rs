//! Finds out whether a link is faster than 1 Gbit/s, and how large a receive window it bears.
//!
//! The window of [`LAN_SPACE`](crate::limits::LAN_SPACE) suits 1 Gbit/s. A receiver that gets more doubles
//! its window, up to [`FACTOR_MAX`]. A switch may lack the buffer for the larger bursts, and overflows too
//! quickly for congestion control to see a queue. So a receiver that misses a packet halves its window
//! again, and waits before the next attempt.

use crate::limits::MS;
use crate::protocol::Nanos;
use wire::{Body, Packet, ProcessId};

/// The largest window, as a multiple of the usual one. Its bursts have 1.3 MB, about all that a client keeps.
const FACTOR_MAX: usize = 4;
/// The meter judges the link once in this time.
const PERIOD: Nanos = 16 * MS;
/// The bytes of a period that prove a fast link. A link of 1 Gbit/s brings 2 MB, and a whole window that
/// has gathered before adds 335 KB.
const FAST_BYTES: usize = 2_400_000;
/// How long a fast period keeps the window large.
const HOLD: Nanos = 1_000 * MS;
/// How long the window does not grow after a loss. The pause doubles while losses recur.
const PAUSE: (Nanos, Nanos) = (1_000 * MS, 64_000 * MS);
/// How many senders the meter checks for gaps. Senders may share a slot, and then some gaps go unnoticed.
const SENDERS: usize = 16;

/// Watches the proposals and entries that one role receives.
pub(super) struct LinkMeter {
    factor: usize,
    period: Period,
    /// The senders, indexed by id modulo [`SENDERS`], each with the instance or entry number that should come next.
    expected: [Option<(ProcessId, u64)>; SENDERS],
    /// Until then the link counts as fast.
    fast_until: Nanos,
    /// The length of the latest pause, and when it ends.
    pause: Nanos,
    paused_until: Nanos,
}

/// What has come in the present [`PERIOD`].
#[derive(Default)]
struct Period {
    end: Nanos,
    bytes: usize,
    has_gap: bool,
}

impl LinkMeter {
    pub(super) fn new() -> LinkMeter {
        LinkMeter {
            factor: 1,
            period: Period::default(),
            expected: [None; SENDERS],
            fast_until: 0,
            pause: 0,
            paused_until: 0,
        }
    }

    /// The window that the link bears, as a multiple of the usual one.
    pub(super) fn factor(&self) -> usize {
        self.factor
    }

    /// Counts a [run](crate::protocol::run::PacketRun) of packets. Returns whether the factor has changed.
    #[inline]
    pub(super) fn count(&mut self, now: Nanos, run: &[Packet<'_>]) -> bool {
        let (Some(first), Some(last)) = (run.first(), run.last()) else { return false };
        let (Some(from), Some(to)) = (number(first), number(last)) else { return false };
        let has_changed = now >= self.period.end && self.next_period(now);
        let expected = &mut self.expected[usize::from(first.sender.id) % SENDERS];
        let next = expected.filter(|(sender, _)| *sender == first.sender).map_or(from, |(_, next)| next);
        // Repeats lie below the next number, and need not be consecutive.
        self.period.has_gap |= to.saturating_sub(next) >= run.len() as u64;
        *expected = Some((first.sender, next.max(to.saturating_add(1))));
        self.period.bytes += (run.len() - 1) * length(first) + length(last);
        has_changed
    }

    /// Judges the period that has ended, and begins the next. Returns whether the factor has changed.
    #[cold]
    fn next_period(&mut self, now: Nanos) -> bool {
        let ended = core::mem::replace(&mut self.period, Period { end: now + PERIOD, ..Period::default() });
        let before = self.factor;
        if ended.has_gap && self.factor > 1 {
            let recurs = now < self.paused_until + PAUSE.1;
            self.pause = if recurs { 2 * self.pause } else { 0 }.clamp(PAUSE.0, PAUSE.1);
            (self.factor, self.paused_until) = (self.factor / 2, now + self.pause);
        } else if !ended.has_gap && ended.bytes >= FAST_BYTES {
            self.fast_until = ended.end + HOLD;
            if now >= self.paused_until {
                self.factor = (2 * self.factor).min(FACTOR_MAX);
            }
        }
        if now >= self.fast_until {
            self.factor = 1;
        }
        self.factor != before
    }
}

/// The place of a proposal or an entry among those of its sender. `None` for any other packet.
#[inline]
fn number(packet: &Packet<'_>) -> Option<u64> {
    match packet.body {
        Body::Phase2a(body, _) => Some(body.instance.get()),
        Body::Submit(body, piece) => body.entry(packet.sender.id, piece).map(|entry| entry.number),
        _ => None,
    }
}

#[inline]
fn length(packet: &Packet<'_>) -> usize {
    packet.header.length.get().into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::tests::{LAYOUT, setup};
    use crate::protocol::{Outbox, To};
    use wire::{HEADER_LEN, Role, Submit};

    /// A client that sends packets of 1,000 bytes to a meter.
    struct Link {
        meter: LinkMeter,
        now: Nanos,
        number: u64,
    }

    impl Link {
        fn new() -> Link {
            Link { meter: LinkMeter::new(), now: 5_000 * MS, number: 0 }
        }

        /// Fills one period at this rate, and returns the factor with which the next one begins.
        fn period(&mut self, mbit_per_s: u64) -> usize {
            let count = mbit_per_s * PERIOD / 8_000_000;
            (1..count).for_each(|_| self.send());
            self.now += PERIOD;
            self.send();
            self.meter.factor()
        }

        fn send(&mut self) {
            let mut out = Outbox::new(LAYOUT, setup(Role::Client, 1, 9).me);
            let piece = [b'x'; 1000 - HEADER_LEN - size_of::<Submit>()];
            out.send(To::Group(Role::Proposer), &Submit::new(9, self.number), &[&piece]);
            let (_, bytes) = out.queued(&[]).next().unwrap();
            let before = self.meter.factor();
            let has_changed = self.meter.count(self.now, &[Packet::parse(bytes).unwrap()]);
            assert_eq!(has_changed, self.meter.factor() != before);
            self.number += 1;
        }

        fn lose_one(&mut self) -> usize {
            self.number += 1;
            self.period(1300)
        }

        /// Returns how many whole seconds pass before the window grows.
        fn seconds_of_pause(&mut self) -> u64 {
            let (begin, factor) = (self.now, self.meter.factor());
            while self.period(1300) == factor {
                self.now = self.meter.paused_until.max(self.now) - PERIOD;
                self.meter.period.end = self.now + PERIOD;
            }
            (self.now - begin) / (1_000 * MS)
        }
    }

    #[test]
    fn the_window_doubles_only_above_a_gigabit_and_shrinks_after_a_slow_second() {
        let mut link = Link::new();
        assert_eq!([1000, 1150, 1300, 1000, 1300, 1300].map(|rate| link.period(rate)), [1, 1, 2, 2, 4, 4]);
        link.now += HOLD / 2;
        assert_eq!(link.period(1), 4);
        link.now += HOLD / 2;
        assert_eq!(link.period(1), 1);
    }

    #[test]
    fn a_loss_halves_the_window_and_each_further_one_doubles_the_pause() {
        let mut link = Link::new();
        assert_eq!([link.period(1300), link.period(1300)], [2, 4]);
        let pauses = [(); 8].map(|()| {
            assert_eq!(link.lose_one(), 2);
            link.seconds_of_pause()
        });
        assert_eq!(pauses, [1, 2, 4, 8, 16, 32, 64, 64]);
        link.now += PAUSE.1;
        assert_eq!([link.period(1), link.period(1300), link.lose_one()], [1, 2, 1]);
        assert_eq!(link.seconds_of_pause(), 1);
    }

    #[test]
    fn a_loss_in_the_usual_window_costs_no_pause_and_a_repeat_is_no_loss() {
        let mut link = Link::new();
        assert_eq!([link.period(1), link.lose_one(), link.period(1300)], [1, 1, 2]);
        link.number -= 10;
        link.send();
        link.number += 9;
        assert_eq!(link.period(1300), 4);
    }
}
