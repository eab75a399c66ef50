//! The memory of the host.

/// The system provides it page by page.
pub fn touch<Byte>(_bytes: &mut [Byte]) {}

pub fn total() -> u64 {
    // SAFETY: the call only returns a number.
    let pages = unsafe { libc::sysconf(libc::_SC_PHYS_PAGES) };
    u64::try_from(pages).map_or(u64::MAX, |pages| pages.saturating_mul(rustix::param::page_size() as u64))
}

pub fn unused() -> u64 {
    0
}
