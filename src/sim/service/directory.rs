//! A directory that keeps only what was synced when the power fails.

use crate::Chance;
use crate::file_faults::{DataFile, FileFault};
use paxos_replica::store::{CURRENT, Directory, PREVIOUS};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io::{self, ErrorKind, Read, Write};
use std::rc::Rc;

/// The snapshots of the simulator are so short that they need short blocks.
const BLOCK: usize = 32;

/// Clones share the files.
#[derive(Clone, Default)]
pub struct SimulatedDirectory(Rc<RefCell<FileSystem>>);

#[derive(Default)]
struct FileSystem {
    names: BTreeMap<String, usize>,
    /// The names before each change since the last sync. A power cut returns to any of them.
    unsynced: Vec<BTreeMap<String, usize>>,
    inodes: Vec<Inode>,
    is_full: bool,
    /// The process dies after this many more changes.
    changes_left: Option<u64>,
}

#[derive(Clone, Default)]
struct Inode {
    bytes: Vec<u8>,
    synced: usize,
    is_unreadable: bool,
}

pub struct SimulatedFile {
    directory: SimulatedDirectory,
    inode: usize,
    offset: usize,
}

impl SimulatedDirectory {
    /// A separate directory with what is readable now.
    pub fn copy(&self) -> SimulatedDirectory {
        let (system, mut copy) = (self.0.borrow(), FileSystem::default());
        for (name, inode) in &system.names {
            copy.names.insert(name.clone(), copy.inodes.len());
            copy.inodes.push(Inode { synced: 0, ..system.inodes[*inode].clone() });
        }
        SimulatedDirectory(Rc::new(RefCell::new(copy)))
    }

    /// The name and the length of each file.
    pub fn lengths(&self) -> Vec<(String, u64)> {
        let system = self.0.borrow();
        system
            .names
            .iter()
            .map(|(name, inode)| (name.clone(), system.inodes[*inode].bytes.len() as u64))
            .collect()
    }

    pub fn set_full(&self, is_full: bool) {
        self.0.borrow_mut().is_full = is_full;
    }

    pub fn fail_after(&self, changes: Option<u64>) {
        self.0.borrow_mut().changes_left = changes;
    }

    pub fn lose_power(&self, chance: &mut Chance) {
        let system = &mut *self.0.borrow_mut();
        let kept = chance.below(system.unsynced.len() as u64 + 1) as usize;
        if let Some(names) = system.unsynced.drain(..).nth(kept) {
            system.names = names;
        }
        for inode in &mut system.inodes {
            inode.synced = chance.between(inode.synced as u64, inode.bytes.len() as u64 + 1) as usize;
            inode.bytes.truncate(inode.synced);
        }
    }

    pub fn damage(&self, name: &str, chance: &mut Chance) {
        let system = &mut *self.0.borrow_mut();
        let Some(inode) = system.names.get(name) else { return };
        let bytes = &mut system.inodes[*inode].bytes;
        let at = chance.below(bytes.len() as u64) as usize;
        bytes[at] = bytes[at].wrapping_add(1);
    }

    /// Damages one snapshot. A stale block has the bytes of the other one. Returns whether both exist.
    pub fn spoil(&self, file: DataFile, fault: FileFault, chance: &mut Chance) -> bool {
        let system = &mut *self.0.borrow_mut();
        let (name, other) = match file {
            DataFile::Snapshot => (CURRENT, PREVIOUS),
            DataFile::PreviousSnapshot => (PREVIOUS, CURRENT),
            _ => return false,
        };
        let Some((&inode, &other)) = system.names.get(name).zip(system.names.get(other)) else {
            return false;
        };
        match fault.apply(system.inodes[inode].bytes.clone(), &system.inodes[other].bytes, BLOCK, chance) {
            Some(bytes) => {
                system.inodes[inode] =
                    Inode { synced: bytes.len(), bytes, is_unreadable: fault == FileFault::Unreadable }
            }
            None => _ = system.names.remove(name),
        }
        true
    }

    fn change<T>(&self, change: impl FnOnce(&mut FileSystem) -> T) -> io::Result<T> {
        let system = &mut *self.0.borrow_mut();
        if let Some(left) = &mut system.changes_left {
            *left = left.checked_sub(1).ok_or(ErrorKind::Other)?;
        }
        Ok(change(system))
    }
}

impl FileSystem {
    fn change_names(&mut self) -> &mut BTreeMap<String, usize> {
        self.unsynced.push(self.names.clone());
        &mut self.names
    }
}

impl Directory for SimulatedDirectory {
    type File = SimulatedFile;

    fn open(&mut self, name: &str) -> io::Result<SimulatedFile> {
        let inode = *self.0.borrow().names.get(name).ok_or(ErrorKind::NotFound)?;
        Ok(SimulatedFile { directory: self.clone(), inode, offset: 0 })
    }

    fn create(&mut self, name: &str) -> io::Result<SimulatedFile> {
        self.change(|system| {
            let fresh = system.inodes.len();
            system.inodes.push(Inode::default());
            let inode = *system.change_names().entry(name.into()).or_insert(fresh);
            system.inodes[inode] = Inode::default();
        })?;
        self.open(name)
    }

    fn sync_file(&mut self, file: SimulatedFile) -> io::Result<u64> {
        self.change(|system| {
            let inode = &mut system.inodes[file.inode];
            inode.synced = inode.bytes.len();
            inode.synced as u64
        })
    }

    fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        let inode = self.open(from)?.inode;
        self.change(|system| {
            system.change_names().remove(from);
            system.names.insert(to.into(), inode);
        })
    }

    fn remove(&mut self, name: &str) -> io::Result<()> {
        self.open(name)?;
        self.change(|system| _ = system.change_names().remove(name))
    }

    fn sync(&mut self) -> io::Result<()> {
        self.change(|system| system.unsynced.clear())
    }

    /// A full disk shows only in a write, as one that fills up meanwhile would.
    fn room(&mut self) -> io::Result<u64> {
        Ok(u64::MAX)
    }
}

impl Read for SimulatedFile {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        let inode = &self.directory.0.borrow().inodes[self.inode];
        if inode.is_unreadable {
            return Err(io::Error::other("the disk cannot read the file"));
        }
        let length = (&inode.bytes[self.offset..]).read(to)?;
        self.offset += length;
        Ok(length)
    }
}

impl Write for SimulatedFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.directory.change(|system| match system.is_full {
            true => Err(ErrorKind::StorageFull.into()),
            false => system.inodes[self.inode].bytes.write(bytes),
        })?
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
