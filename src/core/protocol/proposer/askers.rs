//! Clients and learners that ask in vain.
//!
//! A leader cannot know that it is deaf or mute to clients or learners. Its followers can: they
//! hear that somebody asks for the same thing again and again.

use crate::limits::MS;
use crate::protocol::Nanos;
use wire::ProcessId;

/// How many askers are watched at once. One that is not served is enough.
const ASKERS_MAX: usize = 8;
/// An asker that has not asked again for this long is served. Learners ask again after 0.4 s at the
/// latest, clients after 0.1 s, and some of that is lost.
const SERVED: Nanos = 1_000 * MS;
/// Somebody asks in vain only after at least this long.
const PATIENCE_MIN: Nanos = 2 * SERVED;

/// When more than this many ask at once, they may wait only for each other. Another leader would not help.
const CROWD_MIN: u32 = 64;
/// So the leader counts as faulty only if none of the watched ones has got anything for so many timeouts.
const CROWD_PATIENCE: u64 = 5;

/// A client that submits an entry, or a learner that lacks an instance.
#[derive(Clone, Copy, Debug)]
struct Asker {
    who: ProcessId,
    /// The number of the entry or instance.
    number: u64,
    since: Nanos,
    /// When it asked last, for this or something before it.
    asked: Nanos,
    /// It asked in vain while this process led, so it says nothing against other leaders.
    hopeless: bool,
}

impl Asker {
    fn is_served(&self, now: Nanos) -> bool {
        now.saturating_sub(self.asked) >= SERVED
    }
}

/// How well the leader serves those who ask.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Service {
    Good,
    /// Somebody has waited for the suspicion time.
    Slow,
    /// Somebody has waited for one and a half suspicion times, although the leader was told.
    None,
}

pub(super) struct Askers {
    /// How long somebody may wait before the service counts as slow.
    pub patience: Nanos,
    askers: heapless::Vec<Asker, ASKERS_MAX>,
    /// A bit for the low byte of each id that has asked since that time.
    seen: ([u128; 2], Nanos),
    /// When a crowd was seen last, and when it began or a watched asker last got something.
    crowd: Option<(Nanos, Nanos)>,
}

impl Askers {
    pub(super) fn new(suspect: Nanos) -> Askers {
        Askers {
            patience: suspect.max(PATIENCE_MIN),
            askers: heapless::Vec::new(),
            seen: ([0; 2], 0),
            crowd: None,
        }
    }

    /// Somebody asks for the entry or instance with this number.
    pub(super) fn asks(&mut self, now: Nanos, who: ProcessId, number: u64) {
        self.seen.0[usize::from(who.id >> 7 & 1)] |= 1 << (who.id & 127);
        let new = Asker { who, number, since: now, asked: now, hopeless: false };
        match self.askers.iter_mut().find(|asker| (asker.who.role, asker.who.id) == (who.role, who.id)) {
            // Each start asks for the first number again, also if the one before it was served.
            Some(asker) if asker.is_served(now) || asker.who.incarnation < who.incarnation => *asker = new,
            Some(asker) if number <= asker.number => asker.asked = now,
            Some(_) => self.note_progress(now),
            None => _ = self.askers.push(new), // when full: it is watched once another one is served
        }
    }

    fn note_progress(&mut self, now: Nanos) {
        self.crowd = self.crowd.map(|(seen, _)| (seen, now));
    }

    /// Whether a crowd explains why some wait.
    fn is_excused(&mut self, now: Nanos) -> bool {
        if self.seen.0.iter().map(|bits| bits.count_ones()).sum::<u32>() > CROWD_MIN {
            self.crowd = Some((now, self.crowd.map_or(now, |(_, progress)| progress)));
        }
        if now >= self.seen.1 + SERVED {
            self.seen = ([0; 2], now);
        }
        self.crowd.take_if(|(seen, _)| now >= *seen + self.patience);
        self.crowd.is_some_and(|(_, progress)| now < progress + CROWD_PATIENCE * self.patience)
    }

    /// Another leader gets as much time as the one before it.
    pub(super) fn begin(&mut self, now: Nanos) {
        self.askers.iter_mut().for_each(|asker| asker.since = now);
    }

    /// Judges the leader, which may be this process.
    pub(super) fn look(&mut self, now: Nanos, leads: bool) -> Service {
        let patience = self.patience;
        if self.askers.iter().any(|asker| asker.is_served(now)) {
            self.note_progress(now);
        }
        self.askers.retain(|asker| !asker.is_served(now));
        if self.is_excused(now) {
            self.begin(now);
        }
        let mut worst = Service::Good;
        for asker in &mut self.askers {
            let waits = now.saturating_sub(asker.since);
            asker.hopeless |= leads && waits >= patience;
            worst = worst.max(match waits {
                _ if asker.hopeless => Service::Good,
                waits if waits >= patience + patience / 2 => Service::None,
                waits if waits >= patience => Service::Slow,
                _ => Service::Good,
            });
        }
        worst
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use wire::Role;

    const SUSPECT: Nanos = 5_000 * MS;
    const CLIENT: ProcessId = ProcessId { role: Role::Client, id: 1, incarnation: 9 };

    /// Somebody asks for number 7 every 100 ms for so long. Returns what is found at the end.
    fn asks_for(askers: &mut Askers, now: &mut Nanos, time: Nanos, leads: bool) -> Service {
        let end = *now + time;
        let mut found = Service::Good;
        while *now < end {
            askers.asks(*now, CLIENT, 7);
            *now += 100 * MS;
            found = askers.look(*now, leads);
        }
        found
    }

    #[test]
    fn who_asks_for_the_same_again_and_again_is_not_served() {
        let (mut askers, mut now) = (Askers::new(SUSPECT), 0);
        assert_eq!(asks_for(&mut askers, &mut now, SUSPECT - 100 * MS, false), Service::Good);
        assert_eq!(asks_for(&mut askers, &mut now, 100 * MS, false), Service::Slow);
        assert_eq!(asks_for(&mut askers, &mut now, SUSPECT / 2, false), Service::None);
        askers.begin(now);
        assert_eq!(askers.look(now, false), Service::Good, "another one leads");
    }

    #[test]
    fn who_asks_for_something_later_is_served() {
        let mut askers = Askers::new(SUSPECT);
        for second in 0..60 {
            askers.asks(second * 1_000 * MS, CLIENT, 7 + second);
            assert_eq!(askers.look(second * 1_000 * MS, false), Service::Good);
        }
    }

    #[test]
    fn a_process_that_starts_again_and_again_does_not_ask_in_vain() {
        let mut askers = Askers::new(SUSPECT);
        for incarnation in 0..60 {
            askers.asks(incarnation * 500 * MS, ProcessId { incarnation, ..CLIENT }, 0);
            assert_eq!(askers.look(incarnation * 500 * MS, false), Service::Good);
        }
    }

    #[test]
    fn who_asked_us_in_vain_says_nothing_against_the_next_leader_until_it_is_served() {
        let (mut askers, mut now) = (Askers::new(SUSPECT), 0);
        asks_for(&mut askers, &mut now, SUSPECT, true);
        askers.begin(now);
        assert_eq!(asks_for(&mut askers, &mut now, 4 * SUSPECT, false), Service::Good);
        now += SUSPECT;
        assert_eq!(askers.look(now, false), Service::Good);
        assert_eq!(asks_for(&mut askers, &mut now, 2 * SUSPECT, false), Service::None, "it had been served");
    }
}
