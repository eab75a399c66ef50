//! Clients and learners that ask in vain.
//!
//! A leader cannot know that it is deaf or mute to clients or learners. Its followers can: they
//! hear that somebody asks for the same thing again and again. One of them then *rescues* that asker by
//! taking the lead.
//!
//! A dead leader answers nobody either, and an asker's time often runs out just before that
//! leader's term. So a rescue needs a leader that has outlived this time, and holds only against
//! that run of it (invariant 37).

use crate::limits::MS;
use crate::protocol::Nanos;
use crate::protocol::proposer::election::Backoff;
use wire::{Ballot, ProcessId, Role};

/// How many askers are watched at once. One that is not served is enough.
const ASKERS_MAX: usize = 8;
/// An asker that has not asked again for this long is served. Learners ask again after 0.4 s at the
/// latest, clients after 0.1 s, and some of that is lost.
pub(super) const SERVED: Nanos = 1_000 * MS;
/// Somebody asks in vain only after at least this long.
const PATIENCE_MIN: Nanos = 2 * SERVED;

/// When more than this many ask at once, they may wait only for each other. Another leader would not help.
const CROWD_MIN: u32 = 64;
/// So the leader counts as faulty only if none of the watched ones has got anything for so many timeouts.
const CROWD_PATIENCE: u64 = 5;
/// Only another outage can show whether an asker's path is mended, so a rescue holds for so many suspicion times.
const HOLD: u64 = 64;

/// See [`wire::Reach::askers`].
type AskerSet = [u8; 32];

fn union(one: AskerSet, other: AskerSet) -> AskerSet {
    core::array::from_fn(|byte| one[byte] | other[byte])
}

/// The byte and the bit of an asker in a set.
fn place(who: ProcessId) -> (usize, u8) {
    let number = who.id as u8 ^ if who.role == Role::Learner { 128 } else { 0 };
    (usize::from(number / 8), 1 << (number % 8))
}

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

/// How the leader serves the clients and learners.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LeaderVerdict {
    Serves,
    /// Somebody has asked in vain, but the leader has given no sign of life since. It may be dead.
    MayBeDead,
    Neglects(ProcessId),
}

#[derive(Default)]
pub(super) struct Askers {
    askers: heapless::Vec<Asker, ASKERS_MAX>,
    /// Those who have asked since `period_began`, and in the period before.
    seen: [AskerSet; 2],
    period_began: Nanos,
    /// When a crowd was seen last, and when it began or a watched asker last got something.
    crowd: Option<(Nanos, Nanos)>,
    /// The leader hears these and keeps deciding, so they wait only because of the load (invariant 35).
    queued: AskerSet,
    /// All that it has heard in this term. If it fails one of them, the fault is new, and no hold applies.
    reached: (Ballot, AskerSet),
    /// While its rescue holds, this process neither hands the lead back nor rescues the same askers again.
    pub hold: Backoff,
    rescued: AskerSet,
    /// The term that the latest rescue has ended.
    rescued_from: Ballot,
}

impl Askers {
    /// Somebody asks for the entry or instance with this number.
    pub(super) fn asks(&mut self, now: Nanos, who: ProcessId, number: u64) {
        let (byte, bit) = place(who);
        self.seen[0][byte] |= bit;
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

    pub(super) fn heard_lately(&self) -> AskerSet {
        union(self.seen[0], self.seen[1])
    }

    pub(super) fn note_leader(&mut self, (term, queued): (Ballot, AskerSet)) {
        let earlier = if term == self.reached.0 { self.reached.1 } else { [0; 32] };
        (self.queued, self.reached) = (queued, (term, union(earlier, queued)));
    }

    /// This process takes the lead for those who ask now.
    pub(super) fn rescue(&mut self, now: Nanos, term: Ballot, suspect: Nanos) {
        self.rescued = union(self.heard_lately(), if self.hold.waits(now) { self.rescued } else { [0; 32] });
        self.rescued_from = term;
        self.hold.fail(now, HOLD * suspect);
    }

    /// The proposer against which a rescue holds.
    pub(super) fn holds_against(&self, now: Nanos) -> Option<u16> {
        self.hold.waits(now).then_some(self.rescued_from.proposer())
    }

    /// Whether this is a later run of the leader that the latest rescue has deposed.
    pub(super) fn has_restarted(&self, proposer: ProcessId) -> bool {
        proposer.id == self.rescued_from.proposer() && proposer.incarnation > self.rescued_from.incarnation()
    }

    /// Whether a crowd explains why some wait.
    fn is_excused(&mut self, now: Nanos, patience: Nanos) -> bool {
        if self.seen[0].iter().map(|bits| bits.count_ones()).sum::<u32>() > CROWD_MIN {
            self.crowd = Some((now, self.crowd.map_or(now, |(_, progress)| progress)));
        }
        if now >= self.period_began + SERVED {
            (self.seen, self.period_began) = ([[0; 32], self.seen[0]], now);
        }
        self.crowd.take_if(|(seen, _)| now >= *seen + patience);
        self.crowd.is_some_and(|(_, progress)| now < progress + CROWD_PATIENCE * patience)
    }

    /// Another leader gets as much time as the one before it.
    pub(super) fn begin(&mut self, now: Nanos) {
        self.askers.iter_mut().for_each(|asker| asker.since = now);
    }

    /// Looks for somebody who has asked in vain for this time, and whom this process should rescue.
    /// `alive` is the time of the leader's last sign of life.
    pub(super) fn look(&mut self, now: Nanos, time: Nanos, leads: bool, alive: Nanos) -> LeaderVerdict {
        let patience = time.max(PATIENCE_MIN);
        if self.askers.iter().any(|asker| asker.is_served(now)) {
            self.note_progress(now);
        }
        self.askers.retain(|asker| !asker.is_served(now));
        if self.is_excused(now, patience) {
            self.begin(now);
        }
        let unserved = self.askers.iter_mut().filter_map(|asker| {
            // The time since its last request does not count, because the answer may have come.
            let (waited, (byte, bit)) = (asker.asked.saturating_sub(asker.since), place(asker.who));
            let held = if self.hold.waits(now) { self.rescued[byte] & !self.reached.1[byte] } else { 0 };
            asker.hopeless |= leads && waited >= patience / 2;
            (waited >= patience && !asker.hopeless && (held | self.queued[byte]) & bit == 0).then_some(*asker)
        });
        match unserved.min_by_key(|asker| asker.since) {
            None => LeaderVerdict::Serves,
            Some(asker) if alive < asker.since + patience => LeaderVerdict::MayBeDead,
            Some(asker) => LeaderVerdict::Neglects(asker.who),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::LeaderVerdict::{MayBeDead, Neglects, Serves};
    use super::*;

    const SUSPECT: Nanos = 5_000 * MS;
    const CLIENT: ProcessId = ProcessId { role: Role::Client, id: 1, incarnation: 9 };

    /// Somebody asks for number 7 every 100 ms for so long. Returns whether it needs a rescue then.
    fn asks_for(askers: &mut Askers, now: &mut Nanos, time: Nanos, leads: bool) -> bool {
        let end = *now + time;
        let mut found = Serves;
        while *now < end {
            askers.asks(*now, CLIENT, 7);
            *now += 100 * MS;
            found = askers.look(*now, SUSPECT, leads, *now);
        }
        found == Neglects(CLIENT)
    }

    #[test]
    fn who_asks_for_the_same_again_and_again_is_not_served() {
        let (mut askers, mut now) = (Askers::default(), 0);
        assert!(!asks_for(&mut askers, &mut now, SUSPECT, false));
        assert!(asks_for(&mut askers, &mut now, 100 * MS, false));
        askers.begin(now);
        assert_eq!(askers.look(now, SUSPECT, false, now), Serves, "another one leads");
    }

    #[test]
    fn only_a_leader_that_has_outlived_the_wait_is_blamed_for_it() {
        let (mut askers, mut now) = (Askers::default(), 0);
        asks_for(&mut askers, &mut now, 2 * SUSPECT, false);
        assert_eq!(askers.look(now, SUSPECT, false, SUSPECT - 1), MayBeDead);
        assert_eq!(askers.look(now, SUSPECT, false, SUSPECT), Neglects(CLIENT));
    }

    #[test]
    fn who_asks_for_something_later_is_served() {
        let mut askers = Askers::default();
        for second in 0..60 {
            askers.asks(second * 1_000 * MS, CLIENT, 7 + second);
            assert_eq!(askers.look(second * 1_000 * MS, SUSPECT, false, second * 1_000 * MS), Serves);
        }
    }

    #[test]
    fn a_process_that_starts_again_and_again_does_not_ask_in_vain() {
        let mut askers = Askers::default();
        for incarnation in 0..60 {
            askers.asks(incarnation * 500 * MS, ProcessId { incarnation, ..CLIENT }, 0);
            assert_eq!(askers.look(incarnation * 500 * MS, SUSPECT, false, incarnation * 500 * MS), Serves);
        }
    }

    #[test]
    fn who_asked_us_in_vain_says_nothing_against_the_next_leader_until_it_is_served() {
        let (mut askers, mut now) = (Askers::default(), 0);
        asks_for(&mut askers, &mut now, SUSPECT, true);
        askers.begin(now);
        assert!(!asks_for(&mut askers, &mut now, 4 * SUSPECT, false));
        now += SUSPECT;
        assert_eq!(askers.look(now, SUSPECT, false, now), Serves);
        assert!(asks_for(&mut askers, &mut now, 2 * SUSPECT, false), "it had been served");
    }
}
