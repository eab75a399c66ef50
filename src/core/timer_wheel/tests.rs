use super::*;
use crate::protocol::random::Random;

/// The model: pairs of a deadline and a timer, in ascending order.
#[derive(Default)]
struct SortedList(Vec<(Nanos, usize)>);

impl SortedList {
    fn arm(&mut self, timer: usize, deadline: Nanos) {
        self.cancel(1 << timer);
        self.0.push((deadline, timer));
        self.0.sort_unstable();
    }

    fn cancel(&mut self, timers: TimerSet) {
        self.0.retain(|(_, timer)| timers & (1 << timer) == 0);
    }

    fn first(&self, among: TimerSet) -> Option<(Nanos, usize)> {
        self.0.iter().copied().find(|(_, timer)| among & (1 << timer) != 0)
    }

    fn due(&self, now: Nanos) -> TimerSet {
        self.0.iter().filter(|(deadline, _)| *deadline <= now).map(|(_, timer)| 1 << timer).sum()
    }
}

/// Every magnitude below 2^`bits` is equally likely, so that all rings get timers.
fn span(random: &mut Random, bits: u64) -> Nanos {
    random.draw() >> (63 - random.between(0, bits))
}

#[test]
fn the_wheel_behaves_like_a_sorted_list() {
    let (mut fired, mut used_rings) = (0, [false; RINGS]);
    for seed in 0..192 {
        let (mut wheel, mut list) = (TimerWheel::default(), SortedList::default());
        let (random, bits) = (&mut Random::new(2 * seed), 17 + seed % 48);
        let (mut now, count) = (span(random, 64), random.between(1, CAPACITY as u64 + 1));
        for step in 0..600 {
            let (timer, some) = (random.between(0, count) as usize, random.draw());
            match random.between(0, 10) {
                choice @ 0..5 => {
                    let deadline = match choice {
                        0 => now.saturating_sub(span(random, bits)),
                        1 => list.first(some).map_or(now, |(deadline, _)| deadline),
                        _ => now.saturating_add(span(random, bits)),
                    };
                    wheel.arm(timer, deadline);
                    list.arm(timer, deadline);
                }
                5 => {
                    let timers = some & random.draw() & random.draw();
                    wheel.cancel(timers);
                    list.cancel(timers);
                }
                choice => {
                    // A reactor wakes at a deadline, just before it, or at any other time.
                    let next = list.first(some).map_or(now, |(deadline, _)| deadline);
                    now = now.max(match choice {
                        6 => next,
                        7 => next.saturating_sub(1),
                        _ => now.saturating_add(span(random, bits - 4)),
                    });
                    assert_eq!(wheel.advance(now), list.due(now), "seed {seed}, step {step}");
                    while let Some((_, timer)) = list.first(some & list.due(now)) {
                        assert_eq!(wheel.pop_expired(some), Some(timer), "seed {seed}, step {step}");
                        list.cancel(1 << timer);
                        fired += 1;
                    }
                    assert_eq!(wheel.pop_expired(some), None, "seed {seed}, step {step}");
                }
            }
            for among in [TimerSet::MAX, some, 1 << timer] {
                let expected = list.first(among).map(|(deadline, _)| deadline);
                assert_eq!(wheel.next_deadline(among), expected, "seed {seed}, step {step}");
            }
            used_rings = core::array::from_fn(|ring| used_rings[ring] || wheel.rings[ring].occupied != 0);
        }
    }
    assert!(fired > 10_000, "only {fired} timers fired");
    assert_eq!(used_rings, [true; RINGS]);
}
