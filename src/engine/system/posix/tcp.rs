//! TCP. macOS refuses to shut down a listener (`soshutdown`), so nothing can wake a blocked accept.

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::retry_on_intr;
use std::io;
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

const WAIT_MAX: Timespec = Timespec { tv_sec: 0, tv_nsec: 50_000_000 };

pub fn accept(listener: &TcpListener) -> io::Result<Option<TcpStream>> {
    listener.set_nonblocking(true)?;
    retry_on_intr(|| poll(&mut [PollFd::new(listener, PollFlags::IN)], Some(&WAIT_MAX)))?;
    match listener.accept() {
        // On macOS the connection inherits the listener's mode.
        Ok((stream, _)) => stream.set_nonblocking(false).map(|()| Some(stream)),
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(None),
        Err(error) => Err(error),
    }
}

/// Each wait ends by itself.
pub fn interrupt_accept(_listener: &TcpListener) {}

/// POSIX does not say. The connection fails later, when TCP gives up.
pub fn is_unanswered(_stream: &TcpStream, _time: Duration) -> bool {
    false
}
