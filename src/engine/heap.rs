//! Memory from the system.

use std::fs;
use std::path::Path;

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

/// Makes the system provide memory for these new bytes at once, because they will be written soon.
/// That takes two thirds of the time that it takes page by page. An older system provides it page
/// by page.
pub fn touch(bytes: &mut [u8]) {
    let page = rustix::param::page_size();
    let range = bytes.as_mut_ptr_range();
    let (begin, end) = (range.start.addr().next_multiple_of(page), range.end.addr() / page * page);
    if begin < end {
        // SAFETY: the pages from `begin` to `end` lie within `bytes`, which is mutably borrowed,
        // and their content does not change.
        #[cfg(target_os = "linux")]
        unsafe {
            libc::madvise(range.start.with_addr(begin).cast(), end - begin, libc::MADV_POPULATE_WRITE);
        }
    }
}

/// The most memory that this process can ever have, in bytes: that of the host, or the lowest limit
/// of its control groups.
pub fn most() -> usize {
    let host = rustix::system::sysinfo();
    let host = (host.totalram as usize).saturating_mul(host.mem_unit as usize);
    // Version 2 has a line like `0::/system.slice/x.service`. Otherwise only the host counts.
    let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let group = groups.lines().find_map(|line| line.strip_prefix("0::/")).unwrap_or_default();
    let limits = Path::new(group).ancestors().filter_map(|group| {
        let limit = fs::read_to_string(Path::new("/sys/fs/cgroup").join(group).join("memory.max")).ok()?;
        limit.trim().parse().ok() // it may also be `max`
    });
    limits.fold(host, usize::min)
}

#[cfg(test)]
mod tests {
    use super::*;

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
