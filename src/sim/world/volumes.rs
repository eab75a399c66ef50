//! Each acceptor's disk is a volume, which may come late, be replaced, or return as an old copy.
//!
//! Every start takes the [real decision](paxos_core::start). If that trusts the wrong
//! directory, the acceptor recalls less than it has confirmed, and the checker of memories objects.

use super::World;
use crate::check::Checked;
use crate::check::durable::Shadow;
use crate::disk::Disk;
use crate::failure::Failure;
use crate::script::VolumeFate;
use paxos_core::protocol::safety::memory::Memory;
use paxos_core::start::{
    Clearance, DirectoryStamp, Generation, LastStart, Predecessor, StartFacts, VolumeState, is_empty,
};
use wire::ProcessId;

/// The stamps and the marker of one host.
#[derive(Clone)]
pub(super) struct HostVolumes {
    mounted: Volume,
    /// The real volume, while an empty one is mounted in its place.
    former: Option<Volume>,
    /// The last start that was recorded, and the id of its file system.
    marker: (Generation, u64),
    /// What the running acceptor records once it is a member.
    pending: Option<DirectoryStamp>,
    /// What the last move has left under the mount point.
    copy: Option<OldCopy>,
    /// What the stamp says about an upgrade.
    pub upgraded_at_s: Option<u64>,
    /// Supplies new identities and ids.
    drawn: u64,
}

#[derive(Clone, Copy)]
struct Volume {
    file_system: u64,
    stamp: Option<DirectoryStamp>,
}

#[derive(Clone)]
struct OldCopy {
    disk: Disk,
    shadow: Shadow,
    stamp: Option<DirectoryStamp>,
}

impl Default for HostVolumes {
    fn default() -> HostVolumes {
        let generation = Generation { identity: 0, number: 1 };
        let mounted = Volume {
            file_system: 0,
            stamp: Some(DirectoryStamp { generation, replaces: Predecessor::None }),
        };
        HostVolumes {
            mounted,
            former: None,
            marker: (generation, 0),
            pending: None,
            copy: None,
            upgraded_at_s: None,
            drawn: 0,
        }
    }
}

impl HostVolumes {
    pub fn mount_empty(&mut self) {
        self.former = Some(self.mounted);
        self.mounted = Volume { file_system: self.draw(), stamp: None };
    }

    pub fn mount_former(&mut self) {
        self.mounted = self.former.take().unwrap_or(self.mounted);
    }

    pub fn delete_directory(&mut self) {
        self.mounted.stamp = None;
    }

    /// Does what a start does after it has read its journal.
    pub fn claim(&mut self, memory: &mut Memory) {
        let volume =
            if self.marker.1 == self.mounted.file_system { VolumeState::Same } else { VolumeState::Replaced };
        let facts = StartFacts {
            marker: self.last_start(volume),
            stamp: self.mounted.stamp,
            has_log: !is_empty(memory),
        };
        let clearance = facts.decide();
        clearance.restrict(memory);
        memory.upgraded_at_s = self.mounted.stamp.and(self.upgraded_at_s);
        self.pending = Some(facts.next_stamp(self.draw()));
        match clearance {
            Clearance::Start => self.record(),
            Clearance::Rejoin => self.mounted.stamp = self.pending,
            Clearance::Confirm | Clearance::Wait => {}
        }
    }

    /// Records the present start, unless that is done. The marker is read-only until the first move, because the
    /// protocol must also cope with a former disk that nothing else gives away.
    pub fn record(&mut self) {
        if let Some(stamp) = self.pending.take() {
            self.mounted.stamp = Some(stamp);
            if self.copy.is_some() {
                self.marker = (stamp.generation, self.mounted.file_system);
            }
        }
    }

    fn last_start(&self, volume: VolumeState) -> Option<LastStart> {
        Some(LastStart { generation: Some(self.marker.0), volume })
    }

    fn draw(&mut self) -> u64 {
        self.drawn += 1;
        self.drawn
    }
}

impl World {
    /// Whether the acceptor's volume is the one that its marker names, so that an operator may move it.
    pub(crate) fn has_settled_volume(&self, id: u16) -> bool {
        let is_settled = |host: &HostVolumes| host.pending.is_none() && host.former.is_none();
        self.has_begun() && self.storage.volumes.get(&id).is_some_and(is_settled)
    }

    pub(crate) fn has_old_copy(&self, id: u16) -> bool {
        self.storage.volumes.get(&id).is_some_and(|host| host.copy.is_some())
    }

    /// Starts an acceptor that is down, after this has happened to its volume. It stays down if it must wait.
    pub(super) fn start_on_volume(&mut self, me: ProcessId, fate: VolumeFate) -> Checked {
        let disk = self.storage.shelved(me.id)?.clone();
        let host = self.storage.volumes.entry(me.id).or_default();
        match fate {
            VolumeFate::Moved => {
                let shadow = self.storage.shadows.get(&me.id).cloned().unwrap_or_default();
                host.copy = Some(OldCopy { disk, shadow, stamp: host.mounted.stamp });
                host.mounted.file_system = host.draw();
            }
            VolumeFate::Late => {
                let (copy, marker) = (host.copy.clone(), host.last_start(VolumeState::Absent));
                let stamp = copy.as_ref().and_then(|copy| copy.stamp);
                if (StartFacts { marker, stamp, has_log: copy.is_some() }).decide() == Clearance::Wait {
                    self.note("volume awaited", me);
                    return Ok(());
                }
                *self.storage.shelved(me.id)? = copy.map_or_else(|| disk.replaced(), |copy| copy.disk);
            }
            VolumeFate::SetBack => {
                let copy = host.copy.clone().ok_or_else(|| Failure::Script(format!("{me} has not moved")))?;
                host.mounted.stamp = copy.stamp;
                let marker = host.last_start(VolumeState::Same);
                // Only an acceptor that distrusts its memory may have forgotten something.
                if (StartFacts { marker, stamp: copy.stamp, has_log: true }).decide() == Clearance::Confirm {
                    self.storage.shadows.insert(me.id, copy.shadow);
                }
                *self.storage.shelved(me.id)? = copy.disk;
                self.note_lost_memory(me)?;
                self.count("volume set back");
            }
        }
        self.start(me.role, me.id, None)
    }
}
