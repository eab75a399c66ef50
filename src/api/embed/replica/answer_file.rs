//! Keeps a replica's [`AnswerMark`] in a mapped file of its directory.
//!
//! Nothing syncs the file, so only the page cache is sure to have the latest mark. The file therefore names the boot
//! and its own inode, and says nothing after a restart of the host or in a copy of the directory.

use paxos_engine::disk::files::create_private;
use paxos_replica::calls::AnswerMark;
use rustix::fs::statfs;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::ops::Deref;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::ptr::{self, NonNull};

const NAME: &str = "answers";
/// The mark comes first, and the identity of the file follows it.
const LENGTH: usize = size_of::<AnswerMark>();
/// The magic numbers of ext4, XFS, tmpfs and overlayfs. A file system that copies on write needs room for a store
/// into a mapping, so a full disk would end the process with SIGBUS.
const OVERWRITES_IN_PLACE: [u32; 4] = [0xef53, 0x5846_5342, 0x0102_1994, 0x794c_7630];

pub struct AnswerFile(NonNull<AnswerMark>);

// SAFETY: the mapping belongs to no thread, and holds only atomics.
unsafe impl Send for AnswerFile {}

impl AnswerFile {
    /// The caller has locked the directory, so the earlier run has ended. A replica also works without the file.
    pub fn open(directory: &Path) -> io::Result<AnswerFile> {
        if !OVERWRITES_IN_PLACE.contains(&(statfs(directory)?.f_type as u32)) {
            return Err(io::ErrorKind::Unsupported.into());
        }
        let path = directory.join(NAME);
        let open = || File::options().read(true).write(true).open(&path);
        let file = open().ok().filter(|file| is_valid(file).unwrap_or(false));
        let file = file.map_or_else(|| create(&path).and_then(|()| open()), Ok)?;
        let (access, fd) = (libc::PROT_READ | libc::PROT_WRITE, file.as_raw_fd());
        // SAFETY: this maps an open file at an address that the system chooses.
        let at = unsafe { libc::mmap(ptr::null_mut(), LENGTH, access, libc::MAP_SHARED, fd, 0) };
        let mapping = NonNull::new(at.cast()).filter(|_| at != libc::MAP_FAILED);
        mapping.map(AnswerFile).ok_or_else(io::Error::last_os_error)
    }
}

fn identity(file: &File) -> io::Result<Vec<u8>> {
    let (metadata, boot) = (file.metadata()?, fs::read_to_string("/proc/sys/kernel/random/boot_id")?);
    Ok(format!("{} {} {boot}", metadata.dev(), metadata.ino()).into())
}

fn is_valid(mut file: &File) -> io::Result<bool> {
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes)?;
    Ok(bytes.get(LENGTH..) == Some(&identity(file)?))
}

fn create(path: &Path) -> io::Result<()> {
    let _ = fs::remove_file(path); // A copy of it may share its blocks.
    let mut file = create_private(path)?;
    file.write_all(&[&[0; LENGTH], &identity(&file)?[..]].concat())
}

impl Deref for AnswerFile {
    type Target = AnswerMark;

    fn deref(&self) -> &AnswerMark {
        // SAFETY: the mapping is aligned and lives as long as this, and any bytes are a valid mark.
        unsafe { self.0.as_ref() }
    }
}

impl Drop for AnswerFile {
    fn drop(&mut self) {
        // SAFETY: nothing refers to the mapping any more.
        unsafe { libc::munmap(self.0.as_ptr().cast(), LENGTH) };
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::FileExt;

    #[test]
    fn a_mark_holds_only_in_its_own_file() {
        let [own, copy] = [(); 2].map(|()| tempfile::tempdir_in("/dev/shm").unwrap());
        assert_eq!(AnswerFile::open(own.path()).unwrap().read(), None);
        let path = own.path().join(NAME);
        File::options().write(true).open(&path).unwrap().write_all_at(&[1; LENGTH], 0).unwrap();
        fs::copy(&path, copy.path().join(NAME)).unwrap();
        let has_mark =
            [own, copy].map(|directory| AnswerFile::open(directory.path()).unwrap().read().is_some());
        assert_eq!(has_mark, [true, false]);
    }
}
