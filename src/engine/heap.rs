//! Memory from the system.

mod cgroup;

use crate::conf::size_text;
use crate::system::memory;
use cgroup::{ControlGroup, number_after};
use paxos_core::limits::{CACHE, CACHE_SHARE, MEMORY_MIN};
use std::fs::File;

pub use memory::touch;

/// Makes the allocator take every block of 128 KiB or more from the system, and return it when it
/// is freed. Benchmarks that drop processes need that, or later rounds would find their memory ready.
pub fn large_blocks_from_the_system() {
    // SAFETY: this only sets a number in the allocator, which is always allowed.
    #[cfg(target_env = "gnu")]
    unsafe {
        libc::mallopt(libc::M_MMAP_THRESHOLD, 128 << 10);
    }
}

/// Makes the allocator keep freed blocks, also large ones.
///
/// The simulator starts and drops thousands of processes a second. New pages from the system for each
/// of them would take a quarter of its time.
pub fn keep_freed_blocks() {
    // SAFETY: this only sets numbers in the allocator, which is always allowed.
    #[cfg(target_env = "gnu")]
    unsafe {
        libc::mallopt(libc::M_MMAP_THRESHOLD, 32 << 20);
        libc::mallopt(libc::M_TRIM_THRESHOLD, 1 << 30);
        libc::mallopt(libc::M_TOP_PAD, 64 << 20);
    }
}

/// Returns free pages to the system. The allocator would keep them for the thread that has allocated them.
pub fn release_free_pages() {
    // SAFETY: this touches only memory that is free, under the allocator's locks.
    #[cfg(target_env = "gnu")]
    unsafe {
        libc::malloc_trim(0);
    }
}

/// The most memory that this process can ever have, in bytes: that of the host, or the lowest limit
/// of its control groups.
pub fn most() -> usize {
    let groups = ControlGroup::of_this_process();
    let limits = groups.iter().filter_map(ControlGroup::limit);
    limits.fold(memory::total(), u64::min) as usize
}

/// The bytes that `ulimit -d` allows.
pub(crate) fn data_limit() -> usize {
    rustix::process::getrlimit(rustix::process::Resource::Data)
        .current
        .map_or(usize::MAX, |bytes| bytes as usize)
}

/// Measures how much more memory this process can get. Measuring does not allocate.
pub struct MemoryGauge {
    /// `/proc/meminfo`, unless it is hidden, as by `ProcSubset=pid` of systemd.
    meminfo: Option<File>,
    groups: Vec<ControlGroup>,
}

impl MemoryGauge {
    pub fn open() -> MemoryGauge {
        MemoryGauge { meminfo: File::open("/proc/meminfo").ok(), groups: ControlGroup::of_this_process() }
    }

    /// In bytes: the least that the host or a control group has left.
    pub fn available(&self) -> u64 {
        let host = match self.meminfo.as_ref().and_then(|file| number_after(file, "MemAvailable:")) {
            Some(kib) => kib << 10,
            None => memory::unused(),
        };
        self.groups.iter().filter_map(ControlGroup::available).fold(host, u64::min)
    }
}

/// Why this host cannot reserve so many bytes, if it cannot.
pub fn unaffordable(reserve: usize) -> Option<String> {
    let most = most();
    (reserve > most).then(|| {
        format!(
            "{} is more than the {}MiB of memory that processes have on this host; write a smaller size, \
             or remove the line so that an acceptor allocates memory on demand",
            size_text(reserve),
            most >> 20
        )
    })
}

/// The default of `cache` for a process that can have `most` bytes, in whole mebibytes.
pub fn default_cache(most: usize) -> usize {
    (most.saturating_sub(MEMORY_MIN) / CACHE_SHARE).next_multiple_of(1 << 20).clamp(1 << 20, CACHE)
}

/// Why an acceptor with a disk cannot run in `most` bytes, if it cannot.
pub fn too_little(most: usize) -> Option<String> {
    (most < MEMORY_MIN).then(|| {
        format!(
            "this process may use only {}MiB of memory, and a node or acceptor needs {} even with the \
             smallest `cache`; raise the memory limit of its container or service",
            most >> 20,
            size_text(MEMORY_MIN)
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_more_can_be_reserved_than_there_is() {
        assert_eq!(unaffordable(0), None);
        assert!(unaffordable(1 << 60).is_some_and(|what| what.contains("write a smaller size")));
    }

    #[test]
    fn the_default_cache_follows_the_limit_and_a_small_limit_is_refused() {
        assert_eq!([0, 64, 96, 512, 4096].map(|mib| default_cache(mib << 20) >> 20), [1, 1, 8, 112, 256]);
        assert!(too_little(32 << 20).is_some_and(|what| what.contains("only 32MiB")));
        assert_eq!(too_little(64 << 20), None);
    }

    #[test]
    fn a_host_has_some_memory_and_no_more_than_there_is() {
        assert!((1 << 24..1 << 50).contains(&most()), "{}", most());
    }

    #[test]
    fn what_bytes_hold_is_left_as_it_is() {
        let mut bytes = vec![7; 100_000];
        for (begin, end) in [(0, 100_000), (1, 99_999), (50, 60), (5000, 5000)] {
            touch(&mut bytes[begin..end]);
        }
        assert_eq!(bytes, [7; 100_000]);
    }
}
