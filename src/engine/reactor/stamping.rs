//! Records a start that had to [wait for its peers](paxos_core::start::Clearance), the time of an
//! upgrade, and the end.

use super::Reactor;
use crate::disk::acceptor_start::AcceptorStart;
use crate::disk::path_watch::PathWatch;
use crate::disk::volume::{DataVolume, PendingStamp};
use crate::signals::spawn_thread;
use paxos_core::node::HostedRole;
use std::thread::JoinHandle;
use wire::Role;

#[derive(Default)]
pub struct Stamper {
    directory: Option<(DataVolume, PathWatch)>,
    pending: Option<PendingStamp>,
    /// The time of the upgrade that the stamp has.
    upgraded_at_s: Option<u64>,
    /// The reactor never waits for the disk.
    writer: Option<JoinHandle<()>>,
}

impl Stamper {
    /// Applies the clearance of the data directory to one of its logs.
    pub fn admit(&mut self, start: &mut AcceptorStart) {
        if let Some((volume, journal)) = start.volume.take().zip(start.journal.as_ref()) {
            self.upgraded_at_s = volume.upgrade_time();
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
        // One thread writes at a time, and none before the pending stamp.
        if let Some((volume, _)) = &self.stamper.directory
            && let Some(cluster) = self.clusters.last()
            && let Some(HostedRole::Acceptor(acceptor)) = cluster.node.role(Role::Acceptor)
            && acceptor.upgraded_at_s() != self.stamper.upgraded_at_s
            && self.stamper.pending.is_none()
            && self.stamper.writer.as_ref().is_none_or(JoinHandle::is_finished)
        {
            let (volume, at_s) = (volume.clone(), acceptor.upgraded_at_s());
            self.stamper.upgraded_at_s = at_s;
            self.stamper.writer = spawn_thread("paxos stamp", move || volume.record_upgrade_time(at_s)).ok();
        }
    }
}
