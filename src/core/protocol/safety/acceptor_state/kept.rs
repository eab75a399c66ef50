//! What an acceptor keeps of the log, what it lacks, and when it trims.

use super::AcceptorState;
use crate::journal::OldBatches;
use crate::protocol::notice::Notice;
use crate::protocol::safety::checkpoint::CheckpointPlace;
use crate::protocol::safety::ranges::first_ranges;
use crate::protocol::{Nanos, Outbox, To};
use wire::{Checkpoint, OnlyCopy, ProcessStatus, RANGES_MAX, Range, Retention, Role};

/// How often the same instance is refused before an acceptor gives it up. At a further request the leader would send
/// what it holds itself, although no majority keeps that.
const REFUSALS: u8 = 3;

impl AcceptorState {
    pub(super) fn complete_more(&mut self) {
        self.begin_with_checkpoint();
        while let Some(accepted) = self.store.get(self.complete).filter(|accepted| accepted.decided) {
            let (kept_from, volume) = (self.store.kept_from(), self.volume());
            let trims = self.checkpoints.instance(self.complete, accepted.bytes, kept_from, volume);
            self.complete += 1;
            if let Some(oldest) = trims {
                self.trim(oldest.at);
            }
        }
    }

    /// A proposer reports what replicas have saved.
    pub fn hears_retention(&mut self, body: &Retention, only_copy: Option<OnlyCopy>, out: &mut Outbox) {
        self.level = self.level.max(body.level);
        if self.checkpoints.hears(body, only_copy.map_or(0, |only| only.first.get())) {
            self.trim_now(out);
        }
    }

    /// Called with each heartbeat. An acceptor that `is_full` trims without waiting for a checkpoint,
    /// which it could not store.
    pub fn review_space(&mut self, is_full: bool, out: &mut Outbox) {
        (self.checkpoints.is_full, self.checkpoints.pressure_due) = (is_full, true);
        if is_full {
            self.trim_now(out);
        }
        let stray = self.stray_value();
        if core::mem::replace(&mut self.checkpoints.told_stray, stray) != stray {
            stray.into_iter().for_each(|instance| out.notice(Notice::StrayValue { instance }));
        }
    }

    /// See [`stray_value`](crate::protocol::safety::trimming::CheckpointIndex::stray_value).
    pub fn stray_value(&self) -> Option<u64> {
        self.checkpoints.stray_value(self.volume())
    }

    /// Tells replicas and proposers how far it wants to trim, if that is due.
    pub fn tell_pressure(&mut self, out: &mut Outbox) {
        if core::mem::take(&mut self.checkpoints.pressure_due)
            && let Some(pressure) = self.checkpoints.pressure(self.store.kept_from(), self.volume())
        {
            out.send(To::Group(Role::Learner), &pressure, &[]);
        }
    }

    fn trim_now(&mut self, out: &mut Outbox) {
        if let Some(oldest) = self.checkpoints.trim_point(self.complete, self.volume()) {
            self.trim(oldest.at);
        }
        if let Some(journal) = out.journal().filter(|_| self.store.kept_from() > self.written_kept_from) {
            journal.mark();
        }
    }

    /// Forgets the log below this instance. No watermark may find a vote there any more: the instance
    /// may be known decided although the watermark of the ballot has not come so far.
    fn trim(&mut self, at: u64) {
        self.store.trim(at);
        self.votes.trim(at);
        self.lost.trim(at);
    }

    pub(super) fn forget_checkpoints(&mut self) {
        self.checkpoints.clear();
        (self.wanted, self.refusals) = (None, None);
    }

    /// Tells what it keeps of the log.
    pub fn status(&self, now: Nanos, status: &mut ProcessStatus) {
        self.checkpoints.status(now, self.store.kept_from(), self.volume(), status);
    }

    /// What it tells a process that asks for instances from `first` on. See
    /// [`tell`](crate::protocol::safety::checkpoint::CheckpointIndex::tell).
    pub fn checkpoint(&self, first: u64) -> Option<Checkpoint> {
        self.checkpoints.tell(first, self.store.kept_from())
    }

    /// Another acceptor tells that it has trimmed what this one lacks. Then this one wants to begin
    /// with that one's oldest checkpoint. Each request goes to another acceptor, so it first asks a few times.
    pub fn hears_checkpoint(&mut self, body: &Checkpoint) {
        self.lost.trim(body.kept_from.get()); // it asked for that in vain
        if let Some(oldest) = CheckpointPlace::oldest(body).filter(|oldest| oldest.at > self.complete)
            && self.wanted.is_none_or(|wanted| wanted.at < oldest.at)
        {
            let first = self.gap().first;
            let (count, oldest) = match self.refusals.take().filter(|(refused, ..)| *refused == first) {
                Some((_, count, before)) => (count + 1, if before.at < oldest.at { before } else { oldest }),
                None => (1, oldest),
            };
            if count < REFUSALS {
                self.refusals = Some((first, count, oldest));
                return;
            }
            self.wanted = Some(oldest);
            self.complete_more();
        }
    }

    /// Goes on behind the wanted checkpoint, once it holds the log from there to the last piece. Not
    /// before: the acceptor that told of it may lose its memory, and then this one must offer the checkpoint.
    fn begin_with_checkpoint(&mut self) {
        if let Some(wanted @ CheckpointPlace { at, .. }) = self.wanted
            && self.needed_for(wanted).rev().all(|instance| self.store.decided(instance))
        {
            self.wanted = None;
            // It may have got the log before the checkpoint after all.
            if at > self.complete {
                self.forget_checkpoints();
                self.trim(at);
                self.complete = at;
            }
        }
    }

    /// The instances that it must hold before it can begin with this checkpoint.
    fn needed_for(&self, place: CheckpointPlace) -> core::ops::Range<u64> {
        place.at.max(self.complete)..place.until
    }

    /// Whether it stores a decided batch of this instance now, and not only later.
    pub fn wants(&self, instance: u64, ahead: u64) -> bool {
        let near = instance >= self.complete && instance < self.complete.saturating_add(ahead);
        near || self.wanted.is_some_and(|wanted| self.needed_for(wanted).contains(&instance))
            || self.lost.contains(instance)
    }

    /// Decided instances that the disk should have, and which cannot be read.
    pub fn lost(&self) -> &[Range] {
        self.lost.ranges()
    }

    /// Old batches were read from the disk. Notes which of them are lost. If there are too many, the
    /// rest is noted when it is read again.
    pub fn has_read(&mut self, old: &OldBatches) {
        let Range { first, until } = old.range();
        for instance in first.max(self.store.kept_from())..until {
            if old.get(instance).is_none() {
                self.lost.insert(instance);
            }
        }
    }

    /// From the first instance that it needs next, to the end of what it should ask for.
    pub fn gap(&self) -> Range {
        match self.wanted {
            Some(wanted) => {
                let first = self.needed_for(wanted).find(|instance| !self.store.decided(*instance));
                Range::new(first.unwrap_or(wanted.until), wanted.until)
            }
            None => Range::new(self.complete, self.known.max(self.blind_until()).max(self.complete)),
        }
    }

    /// Instances below `until` that it does not know decided.
    pub fn missing(&self, until: u64) -> heapless::Vec<Range, RANGES_MAX> {
        let all = self.wanted.map_or(self.complete..until, |wanted| self.needed_for(wanted));
        let all = all.take_while(|instance| *instance < until);
        first_ranges(all.filter(|instance| !self.store.decided(*instance)))
    }
}
