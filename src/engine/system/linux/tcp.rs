//! TCP: a listener that can be stopped, and what the kernel knows about a peer.

use std::io;
use std::net::{TcpListener, TcpStream};
use std::os::fd::AsRawFd;
use std::time::Duration;

/// Waits for a connection. Returns `None` soon after [`interrupt_accept`], and perhaps before.
pub fn accept(listener: &TcpListener) -> io::Result<Option<TcpStream>> {
    match listener.accept() {
        Err(error) if error.kind() == io::ErrorKind::InvalidInput => Ok(None), // it was shut down
        result => result.map(|(stream, _)| Some(stream)),
    }
}

/// Ends the present and all later waits of [`accept`]. The listener is of no use afterwards.
pub fn interrupt_accept(listener: &TcpListener) {
    let _ = rustix::net::shutdown(listener, rustix::net::Shutdown::Both);
}

/// Whether the peer's host has acknowledged nothing for this long, although it was asked again. A program
/// that only does not read is no such case, because its kernel answers the window probes (RFC 9293, 3.8.6.1).
pub fn is_unanswered(stream: &TcpStream, time: Duration) -> bool {
    // SAFETY: the struct holds only integers, for which zero is a value.
    let mut info: libc::tcp_info = unsafe { std::mem::zeroed() };
    let mut length = size_of_val(&info) as libc::socklen_t;
    // SAFETY: `info` has `length` bytes, and the kernel writes no more.
    let result = unsafe {
        libc::getsockopt(
            stream.as_raw_fd(),
            libc::IPPROTO_TCP,
            libc::TCP_INFO,
            (&raw mut info).cast(),
            &mut length,
        )
    };
    let was_asked = info.tcpi_retransmits >= 2 || info.tcpi_probes >= 2;
    result == 0 && was_asked && Duration::from_millis(info.tcpi_last_ack_recv.into()) >= time
}
