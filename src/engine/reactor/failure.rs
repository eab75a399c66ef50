//! Tells watchers that a command's learner has failed. Its last status would otherwise look like any other end.

use super::Reactor;
use paxos_core::protocol::Stop;
use wire::Role;
use wire::status::LearnerTask;

impl Reactor {
    /// From now on, an error that ends the learner counts as a failure of this task. A command calls this once it
    /// has begun its work, because an earlier error is a mistake on its command line.
    #[inline]
    pub fn report_failures(&mut self, task: LearnerTask) {
        self.task = Some(task);
    }

    /// Makes the learner's last status report a failure, if [`Reactor::report_failures`] has asked for that.
    pub fn note_failure(&mut self) {
        if let Some(at) = self.cluster_of(Role::Learner) {
            self.clusters[at].sockets_mut(Role::Learner).reporter.failed_task = self.task;
        }
    }

    /// Notes a failure, unless the learner's stop is harmless.
    pub(super) fn note_stop(&mut self, stop: Stop) {
        match (stop, self.task) {
            (Stop::SameId { .. }, _) => {} // The process that had the id first goes on.
            (Stop::Trimmed { .. }, Some(LearnerTask::Archiving)) => {} // It starts again with a full backup.
            _ => self.note_failure(),
        }
    }
}
