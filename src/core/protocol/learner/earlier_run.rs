//! A learner that continues an earlier run checks that the log has what that run saw
//! (invariant 40).
//!
//! A position of level 7 needs nothing from here, because it carries its digest.

use super::super::safety::continuity::EarlierRun;
use super::super::safety::last_batch::BatchChecksum;
use super::super::safety::output::LineOutput;
use super::super::safety::value_list::Position;
use super::Learner;

impl Learner {
    /// Makes it stop with [`Stop::SetBack`](super::Stop::SetBack) if the log lacks what this run
    /// saw.
    #[must_use]
    pub fn continuing(mut self, run: EarlierRun) -> Learner {
        self.learned.earlier = run;
        self
    }

    /// Makes it keep [`LineOutput::checksum`] current. `stored` is what an earlier run left there,
    /// together with the position at which this one starts.
    #[must_use]
    pub fn resumable(mut self, stored: Option<(Position, u64)>) -> Learner {
        self.is_resumable = true;
        self.continue_after(stored);
        self
    }

    /// [`Learner::continuing`], for one that has taken no turn yet. `stored` is a position in the last batch
    /// of the earlier run, and the [checksum](Learner::batch_checksum) there.
    pub fn continue_after(&mut self, stored: Option<(Position, u64)>) {
        let run = stored.map(|(position, checksum)| EarlierRun::ending_with(position, checksum));
        self.learned.earlier = run.unwrap_or_default();
    }

    /// The checksum of the batch at this position, while the learner holds it. It holds those that its last
    /// turn has delivered. A position with a digest needs none.
    #[inline]
    pub fn batch_checksum(&self, position: Position) -> Option<u64> {
        let batch = self.learned.window().decided(position.instance);
        let is_wanted = position.log_id == self.log_id() && BatchChecksum::is_needed_at(position);
        batch.filter(|_| is_wanted).map(|(_, bytes)| BatchChecksum::of(bytes))
    }

    /// The digest of the delivered instances, as an [`EarlierRun`] takes it.
    pub fn digest(&self) -> u64 {
        self.learned.digest().value()
    }

    /// Whether it has passed the last batch of the earlier run, or knows of none.
    pub fn has_passed_earlier_run(&self) -> bool {
        self.learned.earlier.compared_instance().is_none_or(|instance| instance < self.delivered_until())
    }

    /// This process has seen every instance below decided, in this run or the earlier one.
    #[inline]
    pub(super) fn seen_until(&self) -> u64 {
        self.delivered_until().max(self.earlier_until()).max(self.learned.start_until())
    }

    #[inline]
    pub(super) fn earlier_until(&self) -> u64 {
        let EarlierRun { log_id, until, .. } = self.learned.earlier;
        if log_id == self.log_id() { until } else { 0 }
    }

    /// Tells the output where a later run resumes. The window still holds the batches of this turn.
    #[inline]
    pub(super) fn tell_position(&self, output: &mut LineOutput) {
        let position = self.position();
        if self.is_resumable && position != output.position {
            output.checksum = position.and_then(|position| self.batch_checksum(position));
        }
        output.position = position;
    }
}
