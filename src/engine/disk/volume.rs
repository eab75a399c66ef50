//! Gathers the facts for the [decision at a start](paxos_core::start), and acts on it.

use super::founded::marker_stems;
use super::history;
use super::stamps::{VolumeMarker, read_stamp, read_upgrade_time, write_stamp, write_upgrade_time};
use super::storage::Unopened;
use crate::clock::random;
use crate::conf::Conf;
use crate::logging as log;
use paxos_core::start::{Clearance, DirectoryStamp, LastStart, StartFacts};
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{env, thread};
use wire::syntax::shell::quoted;

/// How often a waiting acceptor looks for its volume.
const PAUSE: Duration = Duration::from_millis(200);

/// A data directory and the places of its markers.
#[derive(Clone, Debug)]
pub struct DataVolume {
    id: u16,
    data: PathBuf,
    stems: Vec<PathBuf>,
}

/// The volume that held a data directory is not mounted.
#[derive(Debug, thiserror::Error)]
#[error("{sentence}")]
pub struct AbsentVolume {
    pub point: PathBuf,
    sentence: String,
    volume: DataVolume,
}

/// What a start must still write once its acceptor is a member.
pub struct PendingStamp {
    pub clearance: Clearance,
    volume: DataVolume,
    stamp: DirectoryStamp,
}

impl DataVolume {
    pub fn of(conf: &Conf, id: u16, data: &Path) -> DataVolume {
        DataVolume { id, data: data.into(), stems: marker_stems(conf, id, data) }
    }

    /// Outdates the copies that were taken during this run. The directory must still be the one of its start.
    pub fn record_end(&self) {
        if let Ok((facts, _)) = self.examine(true)
            && facts.marker.is_some()
            && facts.decide() == Clearance::Start
        {
            self.record(facts.next_stamp(random()));
        }
    }

    /// Whether a marker tells of an earlier start with this directory.
    pub fn is_recorded(&self) -> bool {
        !VolumeMarker::find(&self.stems).is_empty()
    }

    /// Call this before anything is created in the directory. It changes nothing.
    pub fn check(&self) -> Result<(), AbsentVolume> {
        self.examine(!history::logs(&self.data).is_empty()).map(drop)
    }

    /// Records this start, as far as its clearance allows. The caller has locked and read the journal.
    pub fn claim(&self, has_log: bool) -> Result<Option<PendingStamp>, AbsentVolume> {
        // After a migration the caller has read only one of several logs.
        let (facts, markers) = self.examine(has_log || history::logs(&self.data).len() > 1)?;
        let (clearance, stamp) = (facts.decide(), facts.next_stamp(random()));
        let (id, data) = (self.id, self.data.display());
        match clearance {
            Clearance::Start => {
                let needs_marker = self.stems.iter().any(|stem| VolumeMarker::is_useful(stem, &self.data));
                if needs_marker || facts.marker.is_some() || facts.stamp.is_some() {
                    self.record(stamp);
                }
                return Ok(None);
            }
            Clearance::Rejoin => {
                self.stamp(stamp);
                log::warn!(
                    target: "paxos",
                    "acceptor {id} finds no log in {data}, which is on another volume than at its last start. So it \
                     begins no new log, and rejoins through the other acceptors. If none of them has the log, mount \
                     the right volume or restore a backup. To begin an empty log instead, delete {} and restart",
                    list(&markers)
                );
            }
            Clearance::Confirm => log::warn!(
                target: "paxos",
                "acceptor {id} finds an older or another directory in {data} than at its last start, as {} shows. So \
                 it serves only after the other acceptors have confirmed it. If most nodes say this, mount the right \
                 volumes. If those are lost, stop all nodes, and run `paxos recover {}`",
                markers[0].path.display(),
                quoted(&data)
            ),
            Clearance::Wait => unreachable!("the examination has failed"),
        }
        Ok(Some(PendingStamp { clearance, volume: self.clone(), stamp }))
    }

    /// See [`paxos_core::protocol::safety::memory::Memory::upgraded_at_s`].
    pub fn upgrade_time(&self) -> Option<u64> {
        read_upgrade_time(&self.data)
    }

    /// If this fails, the next start begins the time for a rollback anew.
    pub fn record_upgrade_time(&self, at_s: Option<u64>) {
        if let Err(error) = write_upgrade_time(&self.data, at_s) {
            log::warn!(target: "paxos", "data: {}: the acceptor cannot record the time of its upgrade: {error}", self.data.display());
        }
    }

    fn examine(&self, has_log: bool) -> Result<(StartFacts, Vec<VolumeMarker>), AbsentVolume> {
        let markers = VolumeMarker::find(&self.stems);
        let last_start = |marker: &VolumeMarker| LastStart {
            generation: marker.generation,
            volume: marker.compare(&self.data),
        };
        let facts =
            StartFacts { marker: markers.first().map(last_start), stamp: read_stamp(&self.data), has_log };
        if facts.decide() != Clearance::Wait {
            return Ok((facts, markers));
        }
        let data = self.data.display();
        let first =
            if has_log { format!("first move the outdated {data} aside, and then ") } else { String::new() };
        let sentence = format!(
            "{data}: the volume with the log of acceptor {} is not mounted at {}. The acceptor can start once it is. \
             If the volume is gone for good, {first}delete {}",
            self.id,
            markers[0].point.display(),
            list(&markers)
        );
        Err(AbsentVolume { point: markers[0].point.clone(), sentence, volume: self.clone() })
    }

    /// A marker must never be ahead of its directory. One that stays behind does no harm.
    fn record(&self, stamp: DirectoryStamp) {
        if !self.stamp(stamp) {
            return;
        }
        for stem in &self.stems {
            // Containers and sandboxes often make these places read-only.
            if let Err(error) = VolumeMarker::write(stem, &self.data, stamp.generation) {
                log::debug!(target: "paxos", "the acceptor cannot write its marker {}: {error}", stem.display());
            }
        }
    }

    /// Returns whether the stamp is durable. An acceptor with a full disk must start without that, so that it can trim.
    fn stamp(&self, stamp: DirectoryStamp) -> bool {
        let warn = |error: &_| {
            log::warn!(target: "paxos", "data: {}: the acceptor cannot renew its stamp: {error}", self.data.display());
        };
        write_stamp(&self.data, stamp).inspect_err(warn).is_ok()
    }
}

impl PendingStamp {
    /// Waits for the disks.
    pub fn record(self) {
        self.volume.record(self.stamp);
    }
}

impl AbsentVolume {
    /// Lets a command wait until the volume is mounted, or the operator has given it up.
    ///
    /// # Errors
    /// At once under systemd. A unit has its own mounts, so only its next start is sure to see the volume.
    pub fn wait(self) -> Result<(), Unopened> {
        if env::var_os("NOTIFY_SOCKET").is_some_and(|name| !name.is_empty()) {
            return Err(self.into());
        }
        log::warn!(target: "paxos", "{self}");
        while self.volume.check().is_err() {
            thread::sleep(PAUSE);
        }
        // The volume may have covered the working directory.
        let _ = env::current_dir().and_then(env::set_current_dir);
        Ok(())
    }
}

impl From<AbsentVolume> for Unopened {
    fn from(absent: AbsentVolume) -> Unopened {
        Unopened { sentence: absent.sentence, for_good: false }
    }
}

fn list(markers: &[VolumeMarker]) -> String {
    Vec::from_iter(markers.iter().map(|marker| marker.path.display().to_string())).join(" and ")
}
