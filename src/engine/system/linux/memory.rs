//! The memory of the host.

/// Makes the system provide memory for these new bytes at once, because they will be written soon.
/// That takes two thirds of the time that it takes page by page. An older system provides it page
/// by page.
pub fn touch<Byte>(bytes: &mut [Byte]) {
    let page = rustix::param::page_size();
    let range = bytes.as_mut_ptr_range();
    let (begin, end) = (range.start.addr().next_multiple_of(page), range.end.addr() / page * page);
    if begin < end {
        // SAFETY: the pages from `begin` to `end` lie within `bytes`, which is mutably borrowed,
        // and their content does not change.
        unsafe {
            libc::madvise(range.start.with_addr(begin).cast(), end - begin, libc::MADV_POPULATE_WRITE);
        }
    }
}

/// In bytes.
pub fn total() -> u64 {
    let host = rustix::system::sysinfo();
    host.totalram.saturating_mul(host.mem_unit.into())
}

/// In bytes, or 0 where the system does not say. More is available, because the kernel would give up its
/// page cache as well.
pub fn unused() -> u64 {
    let host = rustix::system::sysinfo();
    (host.freeram + host.bufferram).saturating_mul(host.mem_unit.into())
}
