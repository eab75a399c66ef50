//! How a proposer reads a checkpoint when it lacks much of the log, and writes them when it leads.

use super::super::ballots::Stage;
use super::super::checkpoint::{CheckpointPlace, CheckpointReader, NoCheckpoint};
use super::Proposals;
use wire::Checkpoint;

impl Proposals {
    /// An acceptor tells where a checkpoint is. Reads it if that saves most of the log. A leader
    /// knows everything already.
    pub fn hears_checkpoint(&mut self, body: &Checkpoint) {
        if self.stage() == Stage::Leading {
            return;
        }
        let kept_from = body.kept_from.get();
        if self.reader.is_none() && (self.window.frontier()..=self.applied).contains(&kept_from) {
            // It went back in order to propose again what no acceptor knew decided. This one does, and can
            // help others with a checkpoint.
            self.window.go_to(self.applied);
        }
        let place = CheckpointPlace::latest(body);
        let reads = match &self.reader {
            Some(reader) => reader.place.is_gone(body),
            None => {
                kept_from > self.decided_until()
                    || place.at >= self.decided_until() + self.state.digest.interval()
            }
        };
        if reads {
            self.reader = Some(CheckpointReader::new(place, self.state.digest.interval()));
            self.window.go_to(place.first);
        }
    }

    /// Stops reading a checkpoint, and goes on with the log that it has applied.
    pub fn abandon_checkpoint(&mut self) {
        if self.reader.take().is_some() {
            self.window.go_to(self.applied);
        }
    }

    /// Takes the next instance of the checkpoint that is read. With the last piece the proposer knows
    /// the log below the checkpoint, and goes on from there.
    pub(super) fn read_checkpoint(&mut self, instance: u64) {
        let Some(reader) = &mut self.reader else { return };
        let (_, batch) = self.window.get(instance).expect("what was decided is held");
        match reader.instance(instance, batch) {
            Ok(None) => return,
            Ok(Some(state)) => {
                (self.state, self.applied) = (state, reader.place.at);
                self.trail.push(&self.state.digest);
            }
            Err(NoCheckpoint) => {}
        }
        self.abandon_checkpoint();
    }

    /// Copies the state for a checkpoint, if it is time for one.
    #[inline]
    pub(super) fn begin_checkpoint(&mut self) {
        let ballot = self.ballot();
        let due =
            self.applied.is_multiple_of(self.state.digest.interval()) && self.writer.may_begin(self.applied);
        if due && self.stage() == Stage::Leading && !self.writer.writes(ballot) {
            self.writer.begin(ballot, self.applied, &self.state);
        }
    }

    /// Whether pieces of a checkpoint are left to propose.
    #[inline]
    pub fn is_writing_checkpoint(&self) -> bool {
        self.writer.writes(self.ballot())
    }

    /// Continues the checkpoint that is being written, if there is one. One piece in a turn leaves room
    /// for what clients submit, but a long checkpoint must keep pace with them, or nothing is trimmed.
    /// No learner needs an instance below `needed_from`.
    pub fn write_checkpoint(&mut self, needed_from: u64) {
        while self.write_piece(needed_from) && self.writer.is_late(self.proposed_until) {}
    }

    /// Proposes the next piece. Returns `false` if none is left, or if there is no room for it.
    fn write_piece(&mut self, needed_from: u64) -> bool {
        let ballot = self.ballot();
        let full = self.proposed_until - self.window.frontier() >= self.pipeline / 2
            || !self.may_open(self.proposed_until + u64::from(self.open));
        if !self.writer.writes(ballot) || !self.takes_new() || full {
            return false;
        }
        self.close_batch();
        let (headers, bytes) = self.writer.piece(needed_from);
        self.window.open(self.proposed_until, ballot);
        let fits = self.window.append(self.proposed_until, [&headers, bytes], 0);
        assert!(fits, "a piece fits an empty batch");
        self.open = true;
        self.close_batch();
        true
    }
}
