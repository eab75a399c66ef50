//! The process and its threads. Only `paxos bench` and systemd use what needs Linux here.

use super::needs_linux;
use rustix::process::Pid;
use std::io;
use std::os::fd::BorrowedFd;
use std::os::unix::net::SocketAddr;

pub fn fill_random(bytes: &mut [u8]) -> io::Result<()> {
    // SAFETY: the call writes at most this many bytes.
    let result = unsafe { libc::getentropy(bytes.as_mut_ptr().cast(), bytes.len()) };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

pub fn abstract_address(_name: &[u8]) -> io::Result<SocketAddr> {
    needs_linux()
}

pub fn yield_to_others() {}

pub fn be_punctual() {}

pub fn die_with(_parent: Pid) -> io::Result<()> {
    needs_linux()
}

pub fn unshare_network() -> io::Result<()> {
    needs_linux()
}

pub fn unshare_user_and_network() -> io::Result<()> {
    needs_linux()
}

pub fn enter_network(_namespace: BorrowedFd<'_>) -> io::Result<()> {
    needs_linux()
}
