//! Pipes, and whatever else a standard stream may be.

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::fs::File;
use std::os::fd::AsFd;

/// Gives a pipe a buffer of at least this size, if the file is a pipe and the system allows it.
pub fn widen(pipe: impl AsFd, bytes: usize) {
    if rustix::pipe::fcntl_getpipe_size(&pipe).is_ok_and(|size| size < bytes) {
        let _ = rustix::pipe::fcntl_setpipe_size(pipe, bytes);
    }
}

/// Whether the other end of a pipe or socket was closed, or a terminal was hung up.
pub fn is_reader_gone(file: &File) -> bool {
    // POLLRDHUP only says that the peer sends no more, as in every pipeline of ksh93. A TCP peer that
    // has closed looks the same until it rejects the next write.
    let gone = PollFlags::ERR | PollFlags::HUP | PollFlags::NVAL;
    let mut polled = [PollFd::new(file, PollFlags::empty())];
    poll(&mut polled, Some(&Timespec::default())).is_ok() && polled[0].revents().intersects(gone)
}
