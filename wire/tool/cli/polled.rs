//! Reads standard input without waiting long, so that lines can be printed while a pipe is silent.

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use std::io::{self, Read};

const PATIENCE: Timespec = Timespec { tv_sec: 0, tv_nsec: 50_000_000 };

/// Standard input without a buffer. A read fails with `WouldBlock` if nothing comes for a moment.
pub struct PolledStdin;

impl Read for PolledStdin {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let stdin = io::stdin();
        match poll(&mut [PollFd::new(&stdin, PollFlags::IN)], Some(&PATIENCE)) {
            Ok(0) | Err(Errno::INTR) => Err(io::ErrorKind::WouldBlock.into()),
            polled => Ok(polled.and_then(|_| rustix::io::read(&stdin, buffer))?),
        }
    }
}
