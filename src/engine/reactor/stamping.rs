//! Records a start that had to [wait for its peers](paxos_core::start::Clearance), and the end.

use super::Reactor;
use crate::disk::acceptor_start::AcceptorStart;
use crate::disk::path_watch::PathWatch;
use crate::disk::volume::{DataVolume, PendingStamp};
use crate::signals::spawn_thread;
use std::thread::JoinHandle;

#[derive(Default)]
pub struct Stamper {
    directory: Option<(DataVolume, PathWatch)>,
    pending: Option<PendingStamp>,
    /// The reactor never waits for the disk.
    writer: Option<JoinHandle<()>>,
}

impl Stamper {
    /// Applies the clearance of the data directory to one of its logs.
    pub fn admit(&mut self, start: &mut AcceptorStart) {
        if let Some((volume, journal)) = start.volume.take().zip(start.journal.as_ref()) {
            self.directory = Some((volume, journal.medium.watch()));
        }
        self.pending = start.pending_stamp.take().or(self.pending.take());
        if let Some(pending) = &self.pending {
            start.restrict(pending.clearance);
        }
    }

    /// Records the end of the node, after its last write.
    pub fn finish(&mut self) {
        if let Some(writer) = self.writer.take() {
            let _ = writer.join(); // Without its work the next start asks the peers again.
        }
        if let Some((volume, watch)) = self.directory.take()
            && self.pending.is_none()
            && watch.check().is_ok()
        {
            volume.record_end();
        }
    }
}

impl Reactor {
    pub(super) fn review_stamp(&mut self) {
        if self.stamper.pending.is_some()
            && let Some(cluster) = self.clusters.get(self.current().unwrap_or(0))
            && cluster.node.is_log_confirmed()
            && let Some(pending) = self.stamper.pending.take()
        {
            self.stamper.writer = spawn_thread("paxos stamp", || pending.record()).ok();
        }
    }
}
