//! Pipes, and whatever else a standard stream may be.

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::fs::File;
use std::os::fd::AsFd;

pub fn widen(_pipe: impl AsFd, _bytes: usize) {}

/// macOS watches only for what it is asked, and answers `POLLNVAL` for a device that it cannot watch
/// (`poll_nocancel`). The reader of such a device is still there.
pub fn is_reader_gone(file: &File) -> bool {
    // Asking for POLLHUP would watch the direction from the reader, which a reader may shut down.
    let mut polled = [PollFd::new(file, PollFlags::OUT)];
    poll(&mut polled, Some(&Timespec::default())).is_ok()
        && polled[0].revents().intersects(PollFlags::ERR | PollFlags::HUP)
}
