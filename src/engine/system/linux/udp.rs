//! Options of UDP sockets.

use crate::net::interface::Interface;
use crate::net::sockets::ReceiveQueue;
use rustix::net::{AddressFamily, SocketFlags, SocketType, bind, netlink, socket_with};
use socket2::{InterfaceIndexOrAddress, Socket};
use std::ffi::c_int;
use std::io;
use std::mem::offset_of;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::os::fd::{AsRawFd, OwnedFd};
use std::ptr;
use wire::{Header, Kind};
use zerocopy::FromBytes;

/// Keeps out the packets of groups that only other sockets have joined.
pub fn hear_only_own_groups(socket: &Socket, group: SocketAddr) -> io::Result<()> {
    match group {
        SocketAddr::V4(_) => socket.set_multicast_all_v4(false),
        SocketAddr::V6(_) => socket.set_multicast_all_v6(false),
    }
}

pub fn join_v4(socket: &Socket, group: Ipv4Addr, via: &Interface) -> io::Result<()> {
    socket.join_multicast_v4_n(&group, &InterfaceIndexOrAddress::Index(via.index))
}

pub fn leave_v4(socket: &Socket, group: Ipv4Addr, via: &Interface) -> io::Result<()> {
    socket.leave_multicast_v4_n(&group, &InterfaceIndexOrAddress::Index(via.index))
}

/// Makes multicast leave through the interface with this address and index.
pub fn set_multicast_interface_v4(socket: &Socket, address: Ipv4Addr, index: u32) -> io::Result<()> {
    // By index: two interfaces may have the same address, and socket2 only takes an address.
    let multicast_if = libc::ip_mreqn {
        imr_multiaddr: libc::in_addr { s_addr: 0 },
        imr_address: libc::in_addr { s_addr: address.to_bits().to_be() },
        imr_ifindex: index as c_int,
    };
    set_option(socket, libc::IPPROTO_IP, libc::IP_MULTICAST_IF, &multicast_if)
}

/// Makes each datagram carry the socket's count of drops.
pub fn count_drops(socket: &Socket) -> io::Result<()> {
    set_option::<c_int>(socket, libc::SOL_SOCKET, libc::SO_RXQ_OVFL, &1)
}

/// Makes sends fail if the interface's queue drops the packet, or if an ICMP error has come (IP_RECVERR).
pub fn report_errors(socket: &UdpSocket, is_v6: bool, is_on: bool) -> io::Result<()> {
    let (level, name) =
        if is_v6 { (libc::IPPROTO_IPV6, libc::IPV6_RECVERR) } else { (libc::IPPROTO_IP, libc::IP_RECVERR) };
    set_option::<c_int>(&socket2::SockRef::from(socket), level, name, &is_on.into())
}

/// Makes the socket read a run of packets as one datagram (UDP_GRO).
pub fn coalesce(socket: &Socket) -> io::Result<()> {
    set_option::<c_int>(socket, libc::SOL_UDP, libc::UDP_GRO, &1)
}

/// Whether the socket reads a run of packets as one datagram.
pub fn coalesces(socket: &UdpSocket) -> bool {
    option::<c_int>(socket, libc::SOL_UDP, libc::UDP_GRO).is_ok_and(|on| on != 0)
}

pub fn queue(socket: &UdpSocket) -> io::Result<ReceiveQueue> {
    // SK_MEMINFO_VARS of Linux 4.12. A later kernel cuts its answer to the room that it finds.
    let answer: [u32; 9] = option(socket, libc::SOL_SOCKET, libc::SO_MEMINFO)?;
    Ok(ReceiveQueue {
        allocated: answer[libc::SK_MEMINFO_RMEM_ALLOC as usize] as usize,
        limit: answer[libc::SK_MEMINFO_RCVBUF as usize] as usize,
        drops: answer[libc::SK_MEMINFO_DROPS as usize],
    })
}

/// Binds `second` to the address of `first`, and gives it the packets of these kinds.
pub fn share_by_kind(first: &Socket, second: &Socket, at: SocketAddr, kinds: &[Kind]) -> io::Result<()> {
    // The first socket was bound without this option. So nobody else had the port, and each process of this
    // program that wants it later is refused.
    first.set_reuse_port(true)?;
    second.set_reuse_port(true)?;
    second.bind(&at.into())?;
    sort_by_kind(first, kinds)
}

/// A socket that becomes readable whenever an interface or one of its addresses comes, goes or
/// changes (rtnetlink(7)). Each read returns one report.
///
/// # Errors
/// Those of the system. A sandbox may forbid this.
pub fn interface_changes() -> io::Result<OwnedFd> {
    let flags = SocketFlags::NONBLOCK | SocketFlags::CLOEXEC;
    let socket = socket_with(AddressFamily::NETLINK, SocketType::RAW, flags, None)?;
    let groups = (libc::RTMGRP_LINK | libc::RTMGRP_IPV4_IFADDR | libc::RTMGRP_IPV6_IFADDR) as u32;
    bind(&socket, &netlink::SocketAddrNetlink::new(0, groups))?;
    Ok(socket)
}

/// Whether a report of [`interface_changes`] may mean that the link of this interface has returned.
/// The kernel merges changes that follow each other within a second, so the loss may have no report.
pub fn shows_link_return(report: &[u8], index: u32) -> bool {
    /// A `nlmsghdr` and an `ifinfomsg`.
    #[derive(FromBytes)]
    #[repr(C)]
    struct LinkReport {
        _length: u32,
        kind: u16,
        _rest_of_header: [u8; 10],
        family: u8,
        _device_type: [u8; 3],
        index: u32,
        flags: u32,
        /// The flags that somebody has set or cleared. A change of the carrier names none.
        changed: u32,
    }
    LinkReport::read_from_prefix(report).is_ok_and(|(link, attributes)| {
        (link.kind, c_int::from(link.family), link.index) == (libc::RTM_NEWLINK, libc::AF_UNSPEC, index)
            && link.flags & libc::IFF_RUNNING as u32 != 0
            && (link.changed == 0 || link.changed & libc::IFF_UP as u32 != 0)
            && !is_wireless_event(attributes)
    })
}

/// A wireless card reports events, such as the end of a scan, with the header of a change of the carrier.
fn is_wireless_event(mut attributes: &[u8]) -> bool {
    while let Ok(([length @ 4..=u16::MAX, kind], _)) = <[u16; 2]>::read_from_prefix(attributes) {
        if kind == libc::IFLA_WIRELESS {
            return true;
        }
        attributes = attributes.get(usize::from(length).next_multiple_of(4)..).unwrap_or_default();
    }
    false
}

/// Of the two sockets at one address, the second gets the packets of these kinds, and the first all others.
fn sort_by_kind(socket: &Socket, kinds: &[Kind]) -> io::Result<()> {
    const BYTE: u16 = (libc::BPF_LD | libc::BPF_B | libc::BPF_ABS) as u16;
    const EQUALS: u16 = (libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K) as u16;
    const TAKE: u16 = (libc::BPF_RET | libc::BPF_K) as u16;
    let step = |code, jt, k| libc::sock_filter { code, jt, jf: 0, k };
    let mut steps = vec![step(BYTE, 0, offset_of!(Header, kind) as u32)];
    let to_the_end = (1..=kinds.len() as u8).rev();
    steps.extend(to_the_end.zip(kinds).map(|(steps, kind)| step(EQUALS, steps, *kind as u32)));
    steps.extend([step(TAKE, 0, 0), step(TAKE, 0, 1)]);
    let program = libc::sock_fprog { len: steps.len() as u16, filter: steps.as_mut_ptr() };
    set_option(socket, libc::SOL_SOCKET, libc::SO_ATTACH_REUSEPORT_CBPF, &program)
}

pub(crate) fn set_option<T: Copy>(socket: &Socket, level: c_int, name: c_int, value: &T) -> io::Result<()> {
    // SAFETY: `value` is valid to read for its size during the call; the kernel copies it.
    let result = unsafe {
        let value = ptr::from_ref(value).cast();
        libc::setsockopt(socket.as_raw_fd(), level, name, value, size_of::<T>() as libc::socklen_t)
    };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// Reads an option. It is an error if the kernel's answer is shorter than a `T`.
pub(super) fn option<T: FromBytes>(socket: &UdpSocket, level: c_int, name: c_int) -> io::Result<T> {
    let (mut value, mut length) = (T::new_zeroed(), size_of::<T>() as libc::socklen_t);
    // SAFETY: `value` has `length` bytes, any of which the kernel may write, and any bytes are a `T`.
    let result =
        unsafe { libc::getsockopt(socket.as_raw_fd(), level, name, (&raw mut value).cast(), &mut length) };
    match result {
        0 if length as usize == size_of::<T>() => Ok(value),
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        _ => Err(io::Error::last_os_error()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zerocopy::IntoBytes;

    #[test]
    fn a_wireless_event_is_no_return_of_the_link() {
        let header = [0, 0, libc::RTM_NEWLINK, 0, 0, 0, 0, 0, 0, 0];
        let (link, name) = ([3, libc::IFF_RUNNING as u32, 0], [10, libc::IFLA_IFNAME]);
        let start = [header.as_bytes(), link.as_bytes(), name.as_bytes(), b"wlan0\0\0\0"].concat();
        let report = |kind: u16| [&start, [8, kind, 0, 0].as_bytes()].concat();
        assert!(shows_link_return(&report(libc::IFLA_MTU), 3));
        assert!(!shows_link_return(&report(libc::IFLA_WIRELESS), 3));
    }
}
