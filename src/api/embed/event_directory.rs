//! The folder of a replica's event files on a real file system.

use super::sync::{Mutex, lock};
use paxos_engine::disk::ownership;
use paxos_engine::logging as log;
use paxos_replica::events::EventStorage;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{self, Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// The folder exists only once it has a file.
#[derive(Clone)]
pub struct EventDirectory {
    path: PathBuf,
    /// The last write or sync has failed, and the log has said so.
    is_failing: Arc<AtomicBool>,
    /// The last file that the log has called unreadable.
    unreadable: Arc<Mutex<String>>,
}

impl EventDirectory {
    /// The folder within this directory of a replica.
    pub fn of_replica(directory: &Path) -> io::Result<EventDirectory> {
        // The program may change its working directory.
        let path = path::absolute(directory.join("events"))?;
        Ok(EventDirectory { path, is_failing: Arc::default(), unreadable: Arc::default() })
    }

    /// Makes these files and all names durable. The snapshot that follows syncs the name of the folder.
    pub fn sync(&self, names: &[String]) {
        let files = names.iter().map(|name| self.path.join(name));
        for path in files.chain([self.path.clone()]) {
            match File::open(path).and_then(|file| file.sync_all()) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => self.warn(&error),
                _ => {} // The replica may have deleted the file meanwhile.
            }
        }
    }

    fn create(&self, name: &str) -> io::Result<File> {
        if !self.path.exists() {
            fs::create_dir(&self.path)?;
            ownership::inherit(&self.path);
        }
        let path = self.path.join(name);
        let file = File::options().write(true).create(true).truncate(true).mode(0o640).open(&path)?;
        ownership::inherit(&path);
        Ok(file)
    }

    fn warn(&self, error: &io::Error) {
        if !self.is_failing.swap(true, Relaxed) {
            log::warn!(
                target: "paxos",
                "{}: cannot store events: {error}. Commands go on, but a subscriber that is far behind needs another \
                 replica for these events",
                self.path.display()
            );
        }
    }
}

impl EventStorage for EventDirectory {
    fn list(&self) -> io::Result<Vec<(String, u64)>> {
        let describe =
            |entry: fs::DirEntry| Ok((entry.file_name().display().to_string(), entry.metadata()?.len()));
        fs::read_dir(&self.path)?.map(|entry| describe(entry?)).collect()
    }

    fn write(&self, name: &str, contents: &[u8]) -> io::Result<()> {
        self.create(name)
            .and_then(|mut file| file.write_all(contents))
            .inspect_err(|error| self.warn(error))?;
        if self.is_failing.swap(false, Relaxed) {
            log::info!(target: "paxos", "{}: storing events works again", self.path.display());
        }
        Ok(())
    }

    fn read_exact(&self, name: &str, offset: u64, to: &mut [u8]) -> io::Result<()> {
        File::open(self.path.join(name))?.read_exact_at(to, offset)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        fs::rename(self.path.join(from), self.path.join(to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        fs::remove_file(self.path.join(name))
    }

    fn room(&self) -> io::Result<u64> {
        super::directory::room(&self.path)
    }

    /// The replica deletes and renames files while readers are in them, so a missing one is no fault.
    fn on_unreadable(&self, name: &str, error: &io::Error) {
        if error.kind() != io::ErrorKind::NotFound
            && std::mem::replace(&mut *lock(&self.unreadable), name.into()) != name
        {
            log::warn!(
                target: "paxos",
                "{}: cannot read events: {error}. Subscribers need another replica for them. If the file is damaged, \
                 delete it and restart this replica, whose oldest events then begin after the gap",
                self.path.join(name).display()
            );
        }
    }
}
