//! Sets aside a log that a majority of the acceptors has contradicted (invariant 34).
//!
//! The running node only creates a folder, because its journal and its replica may still write. The
//! next start moves their files there, and renames the folder last. So a crash repeats the move.

use super::files::{Files, sync_directory};
use super::markers::USED;
use super::segment_names::move_into;
use crate::clock::random;
use crate::logging as log;
use paxos_core::journal::{Journal, Owner, SegmentSource};
use paxos_core::limits::SEGMENT;
use paxos_core::protocol::safety::memory::Memory;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};
use std::{fs, io};

const FOLDER: &str = "contradicted";
const SNAPSHOTS: &str = "replica";

/// Tells the next start to set this log aside. If that fails, its peers contradict it again.
pub fn mark(directory: &Path) {
    let folder = directory.join(FOLDER);
    if let Err(error) = fs::create_dir_all(&folder).and_then(|()| sync_directory(directory)) {
        let folder = folder.display();
        log::error!(target: "paxos", "cannot create {folder}: {error}. Move the data directory aside yourself");
    }
}

/// Keeps a marked log after all, because `paxos recover` goes on with it.
pub(super) fn unmark(directory: &Path) -> io::Result<()> {
    let folder = directory.join(FOLDER);
    if folder.is_dir() { fs::remove_dir(folder).and_then(|()| sync_directory(directory)) } else { Ok(()) }
}

/// Moves a marked log away, with the snapshots of the node's replica.
pub(super) fn set_aside(directory: &Path, owner: Owner) -> io::Result<()> {
    let folder = directory.join(FOLDER);
    if !folder.is_dir() {
        return Ok(());
    }
    let mut locked = Files::open(directory, SEGMENT, "a starting acceptor").map_err(io::Error::other)?;
    // The log of a cluster that the node has moved to lies in a folder of the data directory.
    let is_nested = directory.ends_with(format!("cluster-{:08x}", owner.cluster));
    let snapshots = directory.parent().filter(|_| is_nested).unwrap_or(directory).join(SNAPSHOTS);
    if snapshots.exists() {
        let cannot_move = |error: io::Error| {
            io::Error::new(
                error.kind(),
                format!("{}: {error}; move its files away yourself", snapshots.display()),
            )
        };
        move_files(&snapshots, &folder.join(SNAPSHOTS)).map_err(cannot_move)?;
    }
    fs::File::create(directory.join(USED))?; // The emptied directory must found no log.
    for segment in locked.segments()? {
        move_into(directory, segment, &folder)?;
    }
    sync_directory(&folder)?;
    let time = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    let kept = directory.join(format!("{FOLDER}-{time}"));
    fs::rename(folder, &kept)?;
    log::warn!(
        target: "paxos",
        "data: a majority holds another order than this log, so the acceptor rejoins with an empty one. The old log \
         is kept in {}, and may be the last copy of some acknowledged values",
        kept.display()
    );
    sync_directory(directory)?;
    // The start would begin the empty log too, but blame the disk for the missing segments.
    locked.list_again()?;
    locked.set_physical_sector(crate::system::disk::physical_sector(directory));
    let (journal, _) =
        Journal::open(locked, owner, random(), &mut Memory::default()).map_err(io::Error::other)?;
    journal.medium.aside().map_or(Ok(()), fs::remove_dir)
}

/// The folder itself stays, because it may be a link or a mount point.
fn move_files(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let name = entry?.file_name();
        if name.as_encoded_bytes().starts_with(b"snapshot") {
            fs::rename(from.join(&name), to.join(&name))?;
        }
    }
    sync_directory(to).and_then(|()| sync_directory(from))
}

#[cfg(test)]
mod tests {
    use super::super::storage::open;
    use super::*;
    use paxos_core::journal::Frame;
    use wire::Ballot;

    #[test]
    fn the_next_start_keeps_the_log_and_the_snapshots_aside_and_founds_nothing() {
        let (directory, owner) = (tempfile::tempdir().unwrap(), Owner { cluster: 7, acceptor: 1 });
        let (data, mut frame) = (directory.path(), Frame::default());
        frame.promised(Ballot::new(1, 1, 1));
        open(data, owner, &mut Memory::default()).unwrap().commit(&mut frame).unwrap();
        fs::create_dir(data.join(SNAPSHOTS)).unwrap();
        fs::write(data.join("replica/snapshot"), "state").unwrap();
        mark(data);
        set_aside(data, owner).unwrap();

        let mut memory = Memory::default();
        open(data, owner, &mut memory).unwrap();
        assert!(memory.has_past && memory.promised().is_zero());
        assert!(!data.join(FOLDER).exists() && !data.join("replica/snapshot").exists());
        let mut entries = fs::read_dir(data).unwrap().map(|entry| entry.unwrap().path());
        assert!(entries.any(|kept| kept.join("replica/snapshot").exists()
            && super::super::segment_names::path(&kept, 1).exists()));
    }
}
