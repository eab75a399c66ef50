//! The files that hold a directory's [stamp and markers](paxos_core::start).
//!
//! ```text
//! DIR/stamp                     IDENTITY NUMBER, a line for the predecessor, and one for the time of an
//!                               upgrade. Release 0.10.0 drops that line, so a rollback resets the time
//! paxos-founded/node-….volume   mount point, mounted directory, file system's id, IDENTITY NUMBER,
//!                               and the file system's birth time if it has one; 0.7.0 ignores that line
//! paxos-founded/node-….mount    the first two of those lines, as release 0.6.0 writes them
//! ```
//!
//! A file that cannot be read counts as missing.
//!
//! A marker that ends with `.volume` shows whether the right volume is mounted. The node writes that marker
//! only in `/etc/paxos`, or on another mount than the data. A node without a configuration file uses
//! `/etc/paxos` if its data is in `/var/lib/paxos`, and otherwise the folder of its key.
//!
//! The marker identifies a file system by its id and by the birth time of its root. A new tmpfs or overlay
//! counts as the same file system. So does a new XFS on the same device if only one of its directories is
//! mounted, as in a container.
//!
//! | the next start finds | the node |
//! |---|---|
//! | the same directory, on any volume | It starts. So you can move the data of a stopped node. |
//! | no data, on the same file system | It rejoins, or starts over if all nodes are empty. |
//! | no data, on another file system | It rejoins, but begins no new log. |
//! | an older or another directory | It keeps that log, and rejoins before it serves. If most nodes are in this state, mount the right volumes or recover. |

use super::founded::make_folder;
use crate::clock::random;
use crate::conf::package::Package;
use crate::conf::rewrite::replace_file;
use crate::system::disk::{file_system_id, mounts_of};
use paxos_core::start::{DirectoryStamp, Generation, Predecessor, StartFacts, VolumeState};
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;
use std::{fs, io};

const STAMP: &str = "stamp";
const MARKER_EXTENSION: &str = "volume";
const FORMER_EXTENSION: &str = "mount";

/// Tells the next start that the operator has chosen this directory, whatever the markers say.
pub fn mark_chosen(data: &Path) -> io::Result<()> {
    write(data, DirectoryStamp::chosen(random()), None)
}

pub(super) fn read_stamp(data: &Path) -> Option<DirectoryStamp> {
    let text = fs::read_to_string(data.join(STAMP)).ok()?;
    let mut lines = text.lines();
    let generation = parse_generation(lines.next()?)?;
    let replaces = match lines.next()?.strip_prefix("replaces ")? {
        "none" => Predecessor::None,
        "any" => Predecessor::Any,
        former => Predecessor::Only(parse_generation(former)?),
    };
    Some(DirectoryStamp { generation, replaces })
}

/// See [`paxos_core::protocol::safety::memory::Memory::upgraded_at_s`].
pub(super) fn read_upgrade_time(data: &Path) -> Option<u64> {
    fs::read_to_string(data.join(STAMP)).ok()?.lines().nth(2)?.strip_prefix("upgraded ")?.parse().ok()
}

/// Stores what [`read_upgrade_time`] returns.
pub(super) fn write_upgrade_time(data: &Path, at_s: Option<u64>) -> io::Result<()> {
    let first = || StartFacts { marker: None, stamp: None, has_log: true }.next_stamp(random());
    write(data, read_stamp(data).unwrap_or_else(first), at_s)
}

pub(super) fn write_stamp(data: &Path, stamp: DirectoryStamp) -> io::Result<()> {
    write(data, stamp, read_upgrade_time(data))
}

fn write(data: &Path, stamp: DirectoryStamp, upgraded_at_s: Option<u64>) -> io::Result<()> {
    let former = match stamp.replaces {
        Predecessor::None => "none".into(),
        Predecessor::Any => "any".into(),
        Predecessor::Only(former) => format_generation(former),
    };
    let upgrade = upgraded_at_s.map_or_default(|at| format!("upgraded {at}\n"));
    let text = format!("{}\nreplaces {former}\n{upgrade}", format_generation(stamp.generation));
    replace_file(&data.join(STAMP), &text).map(drop)
}

/// A record of the volume that has held a directory.
#[derive(Debug)]
pub(crate) struct VolumeMarker {
    pub path: PathBuf,
    pub point: PathBuf,
    root: PathBuf,
    file_system: Option<u64>,
    birth: Option<u128>,
    pub generation: Option<Generation>,
}

impl VolumeMarker {
    /// The markers with these stems, the newest first. The last start may have written only some of them.
    pub fn find(stems: &[PathBuf]) -> Vec<VolumeMarker> {
        let paths = stems
            .iter()
            .flat_map(|stem| [MARKER_EXTENSION, FORMER_EXTENSION].map(|kind| stem.with_extension(kind)));
        let mut markers: Vec<_> = paths.filter_map(VolumeMarker::read).collect();
        let written = |marker: &VolumeMarker| marker.path.metadata().and_then(|file| file.modified()).ok();
        markers.sort_by_cached_key(|marker| std::cmp::Reverse(written(marker)));
        markers
    }

    /// Whether a marker with this stem would outlast the volume of `data`. The package has a place for markers
    /// in any case, so there they also guard against a volume that is later mounted over the data.
    pub fn is_useful(stem: &Path, data: &Path) -> bool {
        stem.starts_with(Package::installed().settings)
            || mounts_above(stem).last() != mounts_above(data).last()
    }

    /// Records the volume of `data`, or deletes a marker that has lost its use.
    pub fn write(stem: &Path, data: &Path, generation: Generation) -> io::Result<()> {
        let path = stem.with_extension(MARKER_EXTENSION);
        match mounts_above(data).last().filter(|_| VolumeMarker::is_useful(stem, data)) {
            Some((point, root)) => {
                let birth = birth_of(point, root).map(|nanos| format!("{nanos}\n")).unwrap_or_default();
                let (point, root, id) = (point.display(), root.display(), file_system_id(data));
                let generation = format_generation(generation);
                make_folder(&path)?;
                replace_file(&path, &format!("{point}\n{root}\n{id:016x}\n{generation}\n{birth}"))?;
            }
            None => _ = fs::remove_file(&path), // The data may have had a volume of its own before.
        }
        let _ = fs::remove_file(stem.with_extension(FORMER_EXTENSION)); // A rollback writes it again.
        Ok(())
    }

    /// Compares the recorded volume with the one on which `data` is, or would be created.
    pub fn compare(&self, data: &Path) -> VolumeState {
        let mounts = mounts_above(data);
        let is_same = mounts.iter().any(|(point, root)| (point, root) == (&self.point, &self.root))
            && self.file_system.is_none_or(|id| id == file_system_id(nearest(data)))
            && self
                .birth
                .is_none_or(|birth| birth_of(&self.point, &self.root).is_none_or(|now| now == birth));
        // Without a mount table nothing shows a change.
        if is_same || mounts.is_empty() {
            VolumeState::Same
        } else if mounts_above(&self.point).last().is_some_and(|(point, _)| *point == self.point) {
            VolumeState::Replaced
        } else {
            VolumeState::Absent
        }
    }

    fn read(path: PathBuf) -> Option<VolumeMarker> {
        let text = fs::read_to_string(&path).ok()?;
        let mut lines = text.lines();
        let (point, root) = (lines.next()?.into(), lines.next()?.into());
        let file_system = lines.next().and_then(|id| u64::from_str_radix(id, 16).ok());
        let generation = lines.next().and_then(parse_generation);
        let birth = lines.next().and_then(|nanos| nanos.parse().ok());
        Some(VolumeMarker { path, point, root, file_system, birth, generation })
    }
}

/// When the file system at this mount point was made, in nanoseconds since 1970. Its id does not always tell,
/// because that of XFS is only the number of the device. The id still counts, because images may share a birth time.
///
/// A bind mount or a subvolume shows only its own birth, and operators make those anew to start over. A
/// file system without an id is new at each start, or may invent its times.
fn birth_of(point: &Path, root: &Path) -> Option<u128> {
    if root != Path::new("/") || file_system_id(point) == 0 {
        return None;
    }
    let birth = point.metadata().ok()?.created().ok()?;
    Some(birth.duration_since(UNIX_EPOCH).ok()?.as_nanos()).filter(|nanos| *nanos > 0)
}

/// [`mounts_of`] for a path that need not exist.
fn mounts_above(path: &Path) -> Vec<(PathBuf, PathBuf)> {
    nearest(path).canonicalize().map(|path| mounts_of(&path)).unwrap_or_default()
}

/// The longest part of a path that exists.
fn nearest(path: &Path) -> &Path {
    path.ancestors().find(|part| part.exists()).unwrap_or(Path::new("."))
}

fn parse_generation(line: &str) -> Option<Generation> {
    let (identity, number) = line.split_once(' ')?;
    Some(Generation { identity: u64::from_str_radix(identity, 16).ok()?, number: number.parse().ok()? })
}

fn format_generation(Generation { identity, number }: Generation) -> String {
    format!("{identity:016x} {number}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use tempfile::tempdir;

    const GENERATION: Generation = Generation { identity: 0xabc, number: 17 };

    #[test]
    fn a_stamp_is_read_as_it_was_written() {
        let data = tempdir().unwrap();
        for replaces in [Predecessor::None, Predecessor::Any, Predecessor::Only(GENERATION)] {
            let stamp = DirectoryStamp { generation: GENERATION, replaces };
            write_stamp(data.path(), stamp).unwrap();
            assert_eq!(read_stamp(data.path()), Some(stamp));
            write_upgrade_time(data.path(), Some(77)).unwrap();
            write_stamp(data.path(), stamp).unwrap();
            assert_eq!((read_stamp(data.path()), read_upgrade_time(data.path())), (Some(stamp), Some(77)));
        }
    }

    #[test]
    fn only_data_on_another_mount_has_a_marker_which_replaces_that_of_the_former_release() {
        let directory = tempdir().unwrap();
        let (beside, volume) = (directory.path(), Path::new("/dev"));
        let stems = [beside.join("node-1")];
        let found = |data| {
            Vec::from_iter(
                VolumeMarker::find(&stems).iter().map(|marker| (marker.compare(data), marker.generation)),
            )
        };
        fs::write(beside.join("node-1.mount"), "/no/volume\n/\n").unwrap();
        assert_eq!(found(beside), [(VolumeState::Absent, None)]);
        VolumeMarker::write(&stems[0], volume, GENERATION).unwrap();
        assert_eq!(found(Path::new("/dev/deleted")), [(VolumeState::Same, Some(GENERATION))]);
        assert_eq!(found(beside), [(VolumeState::Replaced, Some(GENERATION))]);
        VolumeMarker::write(&stems[0], beside, GENERATION).unwrap();
        assert_eq!(found(beside), []);
    }
}
