//! What the journal must know of the file system and the device under it.

use paxos_core::journal::SECTOR;
use rustix::fs::{
    Advice, IFlags, OFlags, fadvise, fcntl_getfl, fcntl_setfl, ioctl_getflags, ioctl_setflags, major, minor,
    statfs,
};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// Assumed where the device is hidden, as under btrfs, ZFS and overlayfs.
const SECTOR_USUAL: u64 = 4096;
/// Larger figures describe the stripes of an array, not what a power cut can spoil.
const SECTOR_MAX: u64 = 16 << 10;

/// Types of file systems, as in statfs(2).
const TMPFS: u32 = 0x0102_1994;
const ZFS: u32 = 0x2fc1_2fc1;

/// The bytes that the device under `directory` writes as one.
pub fn physical_sector(directory: &Path) -> u64 {
    if is_on(directory, TMPFS) {
        return SECTOR as u64;
    }
    let Ok(device) = fs::metadata(directory).map(|found| found.dev()) else { return SECTOR_USUAL };
    // A partition has no queue of its own.
    let reported = ["queue", "../queue"].iter().find_map(|queue| {
        let path = format!("/sys/dev/block/{}:{}/{queue}/physical_block_size", major(device), minor(device));
        fs::read_to_string(path).ok()?.trim().parse::<u64>().ok()
    });
    reported.unwrap_or(SECTOR_USUAL).clamp(SECTOR as u64, SECTOR_MAX).next_power_of_two()
}

/// Turns copy-on-write off for an empty file, so that overwriting it needs no new space.
pub fn overwrite_in_place(file: &File) {
    if let Ok(flags) = ioctl_getflags(file) {
        let _ = ioctl_setflags(file, flags | IFlags::NOCOW); // most file systems never copy, and refuse
    }
}

/// A warning if the file system cannot set space aside for the log.
pub fn reservation_warning(directory: &Path) -> Option<&'static str> {
    is_on(directory, ZFS).then_some(
        "ZFS cannot reserve space within a file, so the acceptor exits when the pool is full; give the log a \
         dataset with a `refreservation`",
    )
}

/// Switches `O_DIRECT` on or off.
///
/// # Errors
/// EINVAL where the file system does not know it.
pub fn set_direct(file: &File, direct: bool) -> io::Result<()> {
    let mut flags = fcntl_getfl(file)?;
    flags.set(OFlags::DIRECT, direct);
    Ok(fcntl_setfl(file, flags)?)
}

/// Drops a synced file from the page cache, so that the next read shows what is on the disk.
pub fn drop_cache(file: &File) {
    let _ = fadvise(file, 0, None, Advice::DontNeed); // some file systems have nothing to drop
}

fn is_on(directory: &Path, file_system: u32) -> bool {
    statfs(directory).is_ok_and(|found| found.f_type as u32 == file_system)
}
