//! A file system for one process, which can fill up, lose its power or be lost.

use crate::process::{command, output, wait_for};
use rustix::fs::{FallocateFlags, fallocate, statvfs, syncfs};
use std::fs::{self, File};
use std::io::Write;

pub struct Disk {
    /// The mount point.
    pub path: String,
    mib: u64,
    /// The file behind the loop device. Without one the disk is in memory.
    image: Option<String>,
}

impl Disk {
    pub fn in_memory(name: &str, mib: u64) -> Disk {
        let path = format!("disks/{name}");
        fs::create_dir_all(&path).unwrap();
        output(&format!("mount -t tmpfs -o size={mib}m disk {path}"));
        Disk { path, mib, image: None }
    }

    /// Fails without e2fsprogs or loop mounts, and if a power cut would show nothing.
    pub fn ext4(name: &str, mib: u64) -> Option<Disk> {
        let (path, image) = (format!("disks/{name}"), format!("disks/{name}.img"));
        fs::create_dir_all(&path).unwrap();
        File::create(&image).unwrap().set_len(mib << 20).unwrap();
        succeeds(&format!("mkfs.ext4 -q -F -m 0 -E lazy_itable_init=1,lazy_journal_init=1 {image}"))?;
        succeeds(&format!("mount -o loop,noatime {image} {path}"))?;
        let (synced, cached) = (format!("{path}/synced"), format!("{path}/cached"));
        File::create(&synced).and_then(|mut file| file.write_all(b"x").and(file.sync_all())).unwrap();
        fs::write(&cached, "x").unwrap();
        let disk = Disk { path, mib, image: Some(image) };
        disk.cut_power().ok()?;
        disk.restore_power();
        let has_survived = |file| fs::read(file).is_ok_and(|bytes| bytes == b"x");
        (has_survived(synced) && !has_survived(cached)).then_some(disk)
    }

    /// Nothing reaches an ext4 disk any more, and what was not synced is lost.
    pub fn cut_power(&self) -> std::io::Result<()> {
        const EXT4_IOC_SHUTDOWN: rustix::ioctl::Opcode = rustix::ioctl::opcode::read::<u32>(b'X', 125);
        const NO_JOURNAL_FLUSH: u32 = 2;
        if self.image.is_some() {
            let directory = File::open(&self.path)?;
            // SAFETY: this request reads one `u32`.
            unsafe {
                let request = rustix::ioctl::Setter::<EXT4_IOC_SHUTDOWN, u32>::new(NO_JOURNAL_FLUSH);
                rustix::ioctl::ioctl(directory, request)?;
            }
        }
        Ok(())
    }

    /// Mounts an ext4 disk again, which replays its journal.
    pub fn restore_power(&self) {
        if let Some(image) = &self.image {
            wait_for("a disk to be unmounted", || succeeds(&format!("umount {}", self.path)));
            output(&format!("mount -o loop,noatime {image} {}", self.path));
        }
    }

    /// Leaves no block free.
    pub fn fill(&self) {
        let mut ballast = File::create(format!("{}/ballast", self.path)).unwrap();
        if self.image.is_some() {
            // This takes all that there is before it fails.
            fallocate(ballast, FallocateFlags::empty(), 0, self.mib << 20).expect_err("the disk is smaller");
            return;
        }
        ballast.write_all(b"a size of 0 would mean no limit").unwrap();
        // Shrinking takes no memory. It fails if the disk's owner writes between the two steps.
        wait_for("a disk to shrink", || {
            let space = statvfs(&self.path).unwrap();
            let used = (space.f_blocks - space.f_bfree) * space.f_frsize;
            succeeds(&format!("mount -o remount,size={used} {}", self.path))
        });
    }

    pub fn make_room(&self) {
        if self.image.is_none() {
            output(&format!("mount -o remount,size={}m {}", self.mib, self.path));
        }
        self.remove("ballast");
    }

    /// Loses all that its process has stored.
    pub fn erase(&self) {
        self.remove("data");
    }

    fn remove(&self, name: &str) {
        output(&format!("rm -rf {}/{name}", self.path));
        syncfs(File::open(&self.path).unwrap()).unwrap(); // Otherwise a power cut brings it back.
    }

    /// The disks of a failed run are evidence. Those of the others are only large.
    pub fn discard(self) {
        output(&format!("umount {}", self.path));
        self.image.into_iter().try_for_each(fs::remove_file).unwrap();
    }
}

fn succeeds(line: &str) -> Option<()> {
    command(line).output().is_ok_and(|output| output.status.success()).then_some(())
}
