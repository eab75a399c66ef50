//! What the kernel knows about the peer of a TCP connection.

use std::net::TcpStream;
use std::os::fd::AsRawFd;
use std::time::Duration;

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
