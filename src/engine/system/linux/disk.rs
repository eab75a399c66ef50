//! What the journal must know of the file system and the device under it.

use paxos_core::journal::SECTOR;
use rustix::fs::{
    Advice, IFlags, OFlags, fadvise, fcntl_getfl, fcntl_setfl, ioctl_getflags, ioctl_setflags, major, minor,
    statfs, statvfs,
};
use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// Assumed where the device is hidden, as under btrfs, ZFS and overlayfs.
const SECTOR_USUAL: u64 = 4096;
/// Larger figures describe the stripes of an array, not what a power cut can spoil.
const SECTOR_MAX: u64 = 16 << 10;

/// Types of file systems, as in statfs(2).
const OVERLAYFS: u32 = 0x794c_7630;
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

/// The mount point at or above a canonical path, and the directory of its file system that is mounted
/// there. Only the mount table tells, because a bind mount has the device number of its source.
///
/// systemd mounts a unit's directories onto themselves. Such a mount is no volume, so the one beneath it follows.
pub fn mounts_of(path: &Path) -> Vec<(PathBuf, PathBuf)> {
    find_mounts(&fs::read("/proc/self/mountinfo").unwrap_or_default(), path)
}

/// Tells a file system from its replacement. Users expect a tmpfs or a container's overlay to be new at each
/// start, so those have the id 0.
pub fn file_system_id(path: &Path) -> u64 {
    statvfs(path)
        .ok()
        .filter(|_| !is_on(path, TMPFS) && !is_on(path, OVERLAYFS))
        .map_or(0, |found| found.f_fsid)
}

/// See proc_pid_mountinfo(5). Of several mounts at one point, the last hides the others.
fn find_mounts(table: &[u8], path: &Path) -> Vec<(PathBuf, PathBuf)> {
    let mut mounts = Vec::from_iter(table.split(|byte| *byte == b'\n').filter_map(|line| {
        let mut fields = line.split(|byte| *byte == b' ').skip(2);
        let (device, root, point) = (fields.next()?, unescape(fields.next()?), unescape(fields.next()?));
        let target = (device, root.join(path.strip_prefix(&point).ok()?));
        Some((target, (point, root)))
    }));
    mounts.sort_by_key(|(_, (point, _))| point.components().count());
    let visible = mounts.chunk_by(|(one, _), (other, _)| one == other).next_back().unwrap_or_default();
    visible.iter().rev().map(|(_, mount)| mount.clone()).collect()
}

/// The kernel writes white space and backslashes as three octal digits.
fn unescape(field: &[u8]) -> PathBuf {
    let mut parts = field.split(|byte| *byte == b'\\');
    let mut bytes = parts.next().unwrap_or_default().to_vec();
    for part in parts {
        let (digits, rest) = part.split_at(part.len().min(3));
        bytes.extend(str::from_utf8(digits).ok().and_then(|digits| u8::from_str_radix(digits, 8).ok()));
        bytes.extend(rest);
    }
    OsString::from_vec(bytes).into()
}

fn is_on(directory: &Path, file_system: u32) -> bool {
    statfs(directory).is_ok_and(|found| found.f_type as u32 == file_system)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_innermost_and_latest_mount_counts() {
        let table = b"20 1 8:1 / / rw - ext4 /dev/sda1 rw\n\
                      21 20 8:17 / /srv/a\\040b rw - xfs /dev/sdb1 rw\n\
                      22 21 8:1 /disks/one /srv/a\\040b rw - ext4 /dev/sda1 rw\n";
        let mounts = |path: &str| find_mounts(table, Path::new(path));
        assert_eq!(mounts("/srv/a b/1"), [("/srv/a b".into(), "/disks/one".into())]);
        assert_eq!(mounts("/srv/a bc"), [("/".into(), "/".into())]);
    }

    #[test]
    fn a_directory_that_is_mounted_onto_itself_is_no_volume() {
        let table = b"20 1 8:1 /@ / ro - btrfs /dev/sda1 rw\n\
                      21 20 8:1 /@/state /state rw - btrfs /dev/sda1 rw\n\
                      22 20 8:17 /@/data /data rw - btrfs /dev/sdb1 rw\n";
        let volume = |path: &str| find_mounts(table, Path::new(path)).pop().unwrap().0;
        assert_eq!(["/state", "/state/1", "/data/1"].map(volume), ["/", "/", "/data"].map(PathBuf::from));
    }
}
