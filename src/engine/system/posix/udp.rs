//! Options of UDP sockets. Callers have a fallback for each one that needs Linux.

use super::needs_linux;
use crate::net::interface::Interface;
use crate::net::sockets::ReceiveQueue;
use socket2::Socket;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::os::fd::OwnedFd;
use wire::Kind;

/// macOS always does that (`udp_input`).
pub fn hear_only_own_groups(_socket: &Socket, _group: SocketAddr) -> io::Result<()> {
    Ok(())
}

/// By address, because macOS would ignore an index (`inp_join_group`).
pub fn join_v4(socket: &Socket, group: Ipv4Addr, via: &Interface) -> io::Result<()> {
    match via.address {
        IpAddr::V4(address) => socket.join_multicast_v4(&group, &address),
        IpAddr::V6(_) => Err(io::Error::from_raw_os_error(libc::EAFNOSUPPORT)),
    }
}

pub fn leave_v4(socket: &Socket, group: Ipv4Addr, via: &Interface) -> io::Result<()> {
    match via.address {
        IpAddr::V4(address) => socket.leave_multicast_v4(&group, &address),
        IpAddr::V6(_) => Err(io::Error::from_raw_os_error(libc::EAFNOSUPPORT)),
    }
}

pub fn set_multicast_interface_v4(socket: &Socket, address: Ipv4Addr, _index: u32) -> io::Result<()> {
    socket.set_multicast_if_v4(&address)
}

/// No datagram carries a count, so the statistics show no drops.
pub fn count_drops(_socket: &Socket) -> io::Result<()> {
    Ok(())
}

pub fn report_errors(_: &UdpSocket, _: bool, _: bool) -> io::Result<()> {
    super::needs_linux()
}

pub fn coalesce(_socket: &Socket) -> io::Result<()> {
    needs_linux()
}

pub fn coalesces(_socket: &UdpSocket) -> bool {
    false
}

pub fn queue(_socket: &UdpSocket) -> io::Result<ReceiveQueue> {
    needs_linux()
}

pub fn share_by_kind(_first: &Socket, _second: &Socket, _at: SocketAddr, _kinds: &[Kind]) -> io::Result<()> {
    needs_linux()
}

pub fn interface_changes() -> io::Result<OwnedFd> {
    needs_linux()
}

pub fn shows_link_return(_report: &[u8], _index: u32) -> bool {
    false
}
