//! What the journal must know of the file system and the device under it.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::ptr;

/// POSIX does not say, so this is the usual size.
pub fn physical_sector(_directory: &Path) -> u64 {
    4096
}

/// Without bind mounts, a mount point is where the device number changes.
pub fn mounts_of(path: &Path) -> Vec<(PathBuf, PathBuf)> {
    let device = |path: &Path| path.metadata().ok().map(|found| found.dev());
    let point =
        device(path).and_then(|own| path.ancestors().take_while(|above| device(above) == Some(own)).last());
    Vec::from_iter(point.map(|point| (point.into(), "/".into())))
}

/// POSIX promises no id that outlasts a reboot, so all file systems look alike.
pub fn file_system_id(_path: &Path) -> u64 {
    0
}

pub fn overwrite_in_place(_file: &File) {}

pub fn reservation_warning(_directory: &Path) -> Option<&'static str> {
    None
}

#[cfg(target_os = "macos")]
pub fn set_direct(file: &File, direct: bool) -> io::Result<()> {
    Ok(rustix::fs::fcntl_nocache(file, direct)?)
}

#[cfg(not(target_os = "macos"))]
pub fn set_direct(_file: &File, _direct: bool) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// macOS keeps the pages of a failed write, too (`cluster_ioerror`), and has no `posix_fadvise`.
pub fn drop_cache(file: &File) {
    let length = file.metadata().map_or(0, |found| found.len() as usize);
    // SAFETY: the kernel chooses a free address, and nobody touches the mapping before it is removed.
    unsafe {
        let at = libc::mmap(ptr::null_mut(), length, libc::PROT_READ, libc::MAP_SHARED, file.as_raw_fd(), 0);
        if at != libc::MAP_FAILED {
            libc::msync(at, length, libc::MS_INVALIDATE);
            libc::munmap(at, length);
        }
    }
}
