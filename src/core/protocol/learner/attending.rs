//! What a learner tells the servers about itself: its traits, and how far it has read.

use super::super::{Nanos, Outbox};
use super::{Learner, LearnerTimer};
use wire::{Admission, flags, traits};

impl Learner {
    /// Makes it a learner that nobody waits for. It sends no reports, so it holds back neither the
    /// leader nor trimming, and it passes no proposals on.
    #[must_use]
    pub fn passive(mut self, is_passive: bool) -> Learner {
        self.set_trait(traits::PASSIVE, is_passive);
        self
    }

    /// Says whether its id was drawn from [`AUTO_IDS`](crate::limits::AUTO_IDS).
    #[must_use]
    pub fn auto(mut self, is_auto: bool) -> Learner {
        self.set_trait(traits::AUTO, is_auto);
        self
    }

    /// [`Learner::passive`] and [`Learner::auto`], for one that has taken no turn yet.
    pub fn set_manner(&mut self, is_passive: bool, is_auto: bool) {
        self.set_trait(traits::PASSIVE, is_passive);
        self.set_trait(traits::AUTO, is_auto);
    }

    pub fn is_passive(&self) -> bool {
        self.attendance.traits & traits::PASSIVE != 0
    }

    /// Whether the leader has said that no other replica runs.
    #[inline]
    pub fn is_only_replica(&self) -> bool {
        self.attendance.has_term(Admission::ALONE)
    }

    fn set_trait(&mut self, bit: u8, is_set: bool) {
        self.attendance.traits = self.attendance.traits & !bit | if is_set { bit } else { 0 };
    }

    /// The flag of its greetings. It asks until a leader has said how far the log goes, and while
    /// the leader seems to be behind. An idle cluster would tell a quiet learner too seldom.
    #[inline]
    pub(super) fn question(&self) -> u8 {
        if self.end.told().is_none() || self.end.lag.has_begun() || self.lacks_list { flags::ASK } else { 0 }
    }

    /// Greets the servers if that is due.
    pub(super) fn attend(&mut self, now: Nanos, out: &mut Outbox) {
        let is_plain = self.link.is_none() && self.controls.saved.is_none() && !self.is_copying;
        // Only the acceptors' heartbeats can tell that the log ends before this learner's position.
        let needs_acceptors =
            self.has_read_to_end() && self.position().is_none() || self.end.lag.has_lasted();
        self.set_trait(traits::PLAIN, is_plain);
        self.set_trait(traits::QUIET, is_plain && !needs_acceptors);
        let next = self.attendance.tick(now, self.question(), &mut self.identity, out);
        self.lacks_list = false;
        self.reader.asked();
        out.arm(LearnerTimer::Heartbeat, next);
    }

    /// Tells the leader how far it has read, and which instances it needs no more.
    #[inline]
    pub(super) fn report(&mut self, now: Nanos, needed_from: u64, out: &mut Outbox) {
        let is_plain = self.attendance.traits & traits::PLAIN != 0;
        if self.is_passive() || is_plain && self.attendance.has_term(Admission::UNWATCHED) {
            return;
        }
        if is_plain {
            self.reader.skip_repetition(now, needed_from);
        }
        self.reader.turn(needed_from, out);
    }
}
