//! A replica's directory on a real file system.

use paxos_engine::disk::files::{FileLock, create_private, open_lock};
use paxos_replica::store::Directory;
use rustix::fs::{FlockOperation, flock, statvfs};
use rustix::io::Errno;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{self, Path, PathBuf};

/// The directory in which a replica keeps its snapshots. One replica has it at a time.
#[derive(Debug)]
pub struct SnapshotDirectory {
    path: PathBuf,
    _lock: FileLock,
}

impl SnapshotDirectory {
    /// Makes the directory if it is not there.
    pub fn lock(path: &Path) -> io::Result<SnapshotDirectory> {
        let path = path::absolute(Path::new(".").join(path))?; // the program may change its working directory
        let missing = path.ancestors().take_while(|ancestor| !ancestor.exists()).count();
        fs::create_dir_all(&path)?;
        for parent in path.ancestors().skip(1).take(missing) {
            File::open(parent)?.sync_all()?;
        }
        let lock = open_lock(&path)?;
        flock(&lock, FlockOperation::NonBlockingLockExclusive).map_err(|error| match error {
            Errno::WOULDBLOCK => {
                io::Error::new(ErrorKind::ResourceBusy, "another replica uses this directory")
            }
            error => error.into(),
        })?;
        Ok(SnapshotDirectory { path, _lock: FileLock(lock) })
    }
}

impl Directory for SnapshotDirectory {
    type File = File;

    fn open(&mut self, name: &str) -> io::Result<File> {
        File::open(self.path.join(name))
    }

    fn create(&mut self, name: &str) -> io::Result<File> {
        create_private(&self.path.join(name))
    }

    fn overwrite(&mut self, name: &str) -> io::Result<File> {
        File::options().write(true).open(self.path.join(name)).or_else(|_| self.create(name))
    }

    fn sync_file(&mut self, file: File) -> io::Result<u64> {
        file.sync_all()?;
        Ok(file.metadata()?.len())
    }

    fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        fs::rename(self.path.join(from), self.path.join(to))
    }

    fn remove(&mut self, name: &str) -> io::Result<()> {
        fs::remove_file(self.path.join(name))
    }

    fn sync(&mut self) -> io::Result<()> {
        File::open(&self.path)?.sync_all()
    }

    fn room(&mut self) -> io::Result<u64> {
        room(&self.path)
    }
}

/// The free bytes of the file system that has this path.
pub(super) fn room(path: &Path) -> io::Result<u64> {
    let system = statvfs(path)?;
    // Some file systems report no size at all.
    Ok(if system.f_blocks == 0 { u64::MAX } else { system.f_bavail.saturating_mul(system.f_frsize) })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Position;
    use paxos_replica::store::{Displaced, SnapshotStore, StoredState};
    use twox_hash::XxHash3_64;

    type Store = SnapshotStore<SnapshotDirectory>;

    const POSITION: Position = Position::new(7, 8, 9);

    fn load(path: &Path) -> io::Result<(Store, String)> {
        let (mut store, mut state) = (Store::new(SnapshotDirectory::lock(path)?), String::new());
        store.load(None, |_, from| from.read_to_string(&mut state).map(drop))?;
        Ok((store, state))
    }

    fn save(path: &Path, state: &str) {
        load(path)
            .unwrap()
            .0
            .save(POSITION, Displaced::Previous, |to| to.write_all(state.as_bytes()))
            .unwrap();
    }

    fn damage(path: &Path) {
        let bytes = fs::read(path.join("snapshot")).unwrap();
        fs::write(path.join("snapshot"), &bytes[..bytes.len() - 1]).unwrap();
    }

    /// A snapshot that is put together without the writer.
    fn of_version(version: u64) -> Vec<u8> {
        let frame = |(bytes, seed): (&str, u64)| {
            let checksum = XxHash3_64::oneshot_with_seed(seed, bytes.as_bytes());
            [&(bytes.len() as u32).to_be_bytes()[..], &checksum.to_be_bytes(), bytes.as_bytes()].concat()
        };
        ["00000007.8.9", "state", ""]
            .into_iter()
            .zip(0x7061_786f_7300_0000 + version..)
            .flat_map(frame)
            .collect()
    }

    #[test]
    fn a_directory_has_one_replica_and_keeps_its_last_whole_snapshot() {
        let path = tempfile::tempdir().unwrap();
        save(path.path(), "first");
        let (mut store, _) = load(path.path()).unwrap();
        assert_eq!(SnapshotDirectory::lock(path.path()).unwrap_err().kind(), ErrorKind::ResourceBusy);
        store.save(POSITION.next(), Displaced::Previous, |_| Err(ErrorKind::Other.into())).unwrap_err();
        assert_eq!(store.install(POSITION.next(), |_| Ok(())).unwrap_err().kind(), ErrorKind::AlreadyExists);
        store.install(POSITION, |_| panic!("a repeated restore finds its snapshot there")).unwrap();
        drop(store);
        assert_eq!(load(path.path()).unwrap().1, "first");
    }

    #[test]
    fn a_checksum_counts_only_while_it_is_intact_and_for_its_own_position() {
        let path = tempfile::tempdir().unwrap();
        let (mut store, _) = load(path.path()).unwrap();
        let ending = |last| StoredState { last: Some(last), ..StoredState::default() };
        assert_eq!(store.load_checksum(ending(POSITION)), None);
        store.store_checksum(POSITION.next(), 1);
        store.store_checksum(POSITION, 2);
        assert_eq!(store.load_checksum(ending(POSITION)), Some((POSITION, 2)));
        assert_eq!(store.load_checksum(ending(POSITION.next())), None);
        let file = path.path().join("snapshot.checksum");
        let intact = fs::read(&file).unwrap();
        for at in 0..intact.len() {
            let mut flipped = intact.clone();
            flipped[at] ^= 1;
            for bytes in [&flipped[..], &intact[..at]] {
                fs::write(&file, bytes).unwrap();
                assert_eq!(store.load_checksum(ending(POSITION)), None);
            }
        }
    }

    #[test]
    fn a_damaged_snapshot_never_displaces_the_intact_one() {
        let path = tempfile::tempdir().unwrap();
        save(path.path(), "first");
        for state in ["second", "third"] {
            save(path.path(), state);
            damage(path.path());
            let (mut store, state) = load(path.path()).unwrap();
            assert_eq!((&state[..], store.damage().count()), ("first", 1));
            store.save(POSITION, Displaced::Previous, |_| Err(ErrorKind::StorageFull.into())).unwrap_err();
        }
        assert!(path.path().join("snapshot.damaged").exists());
    }

    fn save_at(path: &Path, displaced: Displaced, (log_id, instance): (u32, u64), state: &str) {
        let position = Position::new(log_id, instance, 0);
        load(path).unwrap().0.save(position, displaced, |to| to.write_all(state.as_bytes())).unwrap();
    }

    #[test]
    fn early_saves_displace_no_snapshot_that_a_recovery_needs() {
        let path = tempfile::tempdir().unwrap();
        save_at(path.path(), Displaced::Previous, (7, 1), "previous");
        save_at(path.path(), Displaced::Previous, (7, 2), "current");
        (3..6).for_each(|instance| save_at(path.path(), Displaced::Early, (7, instance), "early"));
        let (mut store, mut states) = load(path.path()).unwrap();
        while store.load_older(|_, from| from.read_to_string(&mut states).map(drop)).unwrap().is_some() {}
        assert_eq!(states, "earlycurrentprevious");
        store.save(POSITION, Displaced::Previous, |_| Ok(())).unwrap();
        assert!(path.path().join("snapshot.ahead-00000007.5.0").exists());
    }

    /// Release 0.7 saves without removing the early snapshot.
    #[test]
    fn an_early_snapshot_counts_only_if_it_is_later_in_the_same_log() {
        for (early, expected) in
            [((7, 3), "early"), ((7, 2), "current"), ((7, 1), "current"), ((9, 3), "current")]
        {
            let path = tempfile::tempdir().unwrap();
            save_at(path.path(), Displaced::Previous, (7, 2), "current");
            save_at(path.path(), Displaced::Early, early, "early");
            assert_eq!(load(path.path()).unwrap().1, expected);
        }
    }

    #[test]
    fn a_release_that_cannot_read_the_early_snapshot_starts_from_the_regular_one() {
        let path = tempfile::tempdir().unwrap();
        save_at(path.path(), Displaced::Previous, (7, 2), "1");
        save_at(path.path(), Displaced::Early, (7, 3), "another format");
        let mut store = Store::new(SnapshotDirectory::lock(path.path()).unwrap());
        let parse = |_: &[u8], from: &mut dyn io::Read| {
            io::read_to_string(from)?.parse::<u8>().map(drop).map_err(io::Error::other)
        };
        assert_eq!(store.load(None, parse).unwrap().last.unwrap().instance, 2);
        assert!(store.damage().next().unwrap().contains("snapshot.early"));
    }

    #[test]
    fn a_full_disk_costs_the_early_snapshot_first_and_only_for_a_regular_save() {
        let path = tempfile::tempdir().unwrap();
        for (instance, displaced) in (1..).zip([Displaced::Previous, Displaced::Previous, Displaced::Early]) {
            save_at(path.path(), displaced, (7, instance), "state");
        }
        let (mut store, _) = load(path.path()).unwrap();
        let left = [Displaced::Early, Displaced::Previous, Displaced::Previous].map(|displaced| {
            store.save(POSITION, displaced, |_| Err(ErrorKind::StorageFull.into())).unwrap_err();
            ["snapshot.early", "snapshot.old"].map(|name| path.path().join(name).exists())
        });
        assert_eq!(left, [[true, true], [false, true], [false, false]]);
    }

    #[test]
    fn a_directory_with_a_diverged_state_does_not_open_again() {
        let path = tempfile::tempdir().unwrap();
        save(path.path(), "saved");
        load(path.path()).unwrap().0.set_aside(POSITION.into(), |to| to.write_all(b"state")).unwrap();
        assert!(load(path.path()).err().unwrap().to_string().contains("Move the directory aside"));
        assert_eq!(fs::read(path.path().join("snapshot.diverged")).unwrap(), of_version(1));
    }

    #[test]
    fn the_released_format_stays_and_a_newer_one_is_refused_untouched() {
        let path = tempfile::tempdir().unwrap();
        let file = path.path().join("snapshot");
        fs::write(&file, of_version(1)).unwrap();
        assert_eq!(load(path.path()).unwrap().1, "state");
        save(path.path(), "state");
        assert_eq!(fs::read(&file).unwrap(), of_version(1));

        fs::write(&file, of_version(2)).unwrap();
        let mut store = Store::new(SnapshotDirectory::lock(path.path()).unwrap());
        for committed in [None, Some(POSITION)] {
            let refusal = store.load(committed, |_, _| Ok(())).unwrap_err();
            assert!(refusal.to_string().contains("newer format"), "{refusal}");
        }
        assert_eq!(fs::read(&file).unwrap(), of_version(2));
    }
}
