//! The sockets of a process: one for each group that it listens to, and one to send from.
//!
//! They use only the interface that the configuration names, whatever the routing table says. A
//! group socket is bound to the group's address *and* port with `IP_MULTICAST_ALL` off. So it hears
//! neither other groups on the same port nor the same group on other interfaces.
//!
//! Space in a receive buffer is counted as the kernel counts it, in *truesize*: the kernel memory
//! of a queued datagram with headers and slack. For a small datagram that is many times its length.
//! On Linux 6.18, on loopback and veth, a run (UDP_SEGMENT) costs its bytes and 832 more. A single
//! packet costs 832 bytes if it has up to 197 bytes, 1,280 up to 645, and 2,304 up to 1,669.

use super::NetError;
use super::interface::Interface;
use paxos_core::limits::PORT_SPACE;
use socket2::{Domain, InterfaceIndexOrAddress, Protocol, SockRef, Socket, Type};
use std::ffi::c_int;
use std::io;
use std::mem::offset_of;
use std::net::{IpAddr, SocketAddr, SocketAddrV6, UdpSocket};
use std::os::fd::AsRawFd;
use std::ptr;
use wire::{Header, Kind};

pub type Result<T> = std::result::Result<T, NetError>;

/// How full a receive queue is, in bytes of truesize.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReceiveQueue {
    /// Memory charged for datagrams that wait to be read. While some wait, the kernel may also
    /// charge up to a quarter of `limit` for datagrams that *were* read, because it gives memory
    /// back in large steps.
    pub allocated: usize,
    /// What may be charged before datagrams are dropped: the effective `SO_RCVBUF`. An empty queue
    /// takes a datagram of any size.
    pub limit: usize,
    /// How many datagrams the socket has dropped since it was opened. The count wraps. A dropped
    /// run (UDP_SEGMENT) counts once, so this shows that packets were lost, not how many.
    pub drops: u32,
}

/// A socket that receives what is sent to a group through this interface. Other processes on this
/// host may open the same group, and each gets every packet. Non-blocking, counts drops, and
/// coalesces reads (UDP_GRO) where the kernel can.
///
/// `buffer`: bytes to ask for as `SO_RCVBUF`. The kernel gives at most `net.core.rmem_max`, see
/// [`receive_space`].
pub fn group(group: SocketAddr, interface: &Interface, buffer: usize) -> Result<UdpSocket> {
    if group.port() == 0 {
        return Err(NetError::NoPort(group));
    }
    if !group.ip().is_multicast() {
        return Err(NetError::NotMulticast(group.ip()));
    }
    if group.is_ipv6() && interface.loopback {
        return Err(NetError::Ipv6OnLoopback(group));
    }
    let socket = open(group)?;
    let prepared = socket
        .set_reuse_address(true)
        .and_then(|()| match group {
            SocketAddr::V4(_) => socket.set_multicast_all_v4(false),
            SocketAddr::V6(_) => socket.set_multicast_all_v6(false),
        })
        .and_then(|()| prepare_to_receive(&socket, buffer));
    prepared.map_err(refused("prepare a socket for the group", group))?;
    let joined = match group.ip() {
        IpAddr::V4(ip) => {
            socket.bind(&group.into()).map_err(refused("bind to the group", group))?;
            socket.join_multicast_v4_n(&ip, &InterfaceIndexOrAddress::Index(interface.index))
        }
        IpAddr::V6(ip) => {
            // A group of the link, ff02::/16, exists on each interface by itself.
            let at = SocketAddrV6::new(ip, group.port(), 0, interface.index);
            socket.bind(&at.into()).map_err(refused("bind to the group", group))?;
            socket.join_multicast_v6(&ip, interface.index)
        }
    };
    joined.map_err(gone_or_refused("join the group", group, interface))?;
    Ok(socket.into())
}

/// The socket from which a process sends to groups and single addresses, and where direct replies
/// arrive. It has a free port on the interface's address. All processes on this host, including
/// this one, hear what it sends to groups. Non-blocking, counts drops, and coalesces reads where
/// the kernel can.
///
/// `ttl`: how many routers multicast may pass, plus one. `buffer`: bytes to ask for as `SO_RCVBUF`
/// and `SO_SNDBUF`.
pub fn unicast(interface: &Interface, ttl: u8, buffer: usize) -> Result<UdpSocket> {
    unicast_at(interface, Port::Any, ttl, buffer)
}

/// The port of a socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Port {
    /// One that is free.
    Any,
    /// This one, unless another socket has it. Then one that is free.
    Preferred(u16),
    /// Others look for the process here.
    Only(u16),
}

/// Like [`unicast`] with this port.
pub fn unicast_at(interface: &Interface, port: Port, ttl: u8, buffer: usize) -> Result<UdpSocket> {
    let own = interface.at(match port {
        Port::Any => 0,
        Port::Preferred(port) | Port::Only(port) => port,
    });
    let socket = open(own)?;
    let prepared = prepare_to_receive(&socket, buffer)
        .and_then(|()| socket.set_send_buffer_size(clamped(buffer)))
        .and_then(|()| optional("the multicast options", prepare_to_multicast(&socket, interface, ttl)));
    prepared.map_err(gone_or_refused("prepare a socket to send from", own, interface))?;
    let taken = |error: &io::Error| error.raw_os_error() == Some(libc::EADDRINUSE);
    let bound = match (socket.bind(&own.into()), port) {
        (Err(error), Port::Preferred(_)) if taken(&error) => socket.bind(&interface.at(0).into()),
        (Err(error), Port::Only(_)) if taken(&error) => return Err(NetError::PortInUse(own)),
        (bound, _) => bound,
    };
    bound.map_err(gone_or_refused("bind to the address", own, interface))?;
    Ok(socket.into())
}

/// Opens a second socket at the address of this one. From now on it gets the packets of these kinds. If the
/// system cannot sort packets, as in some sandboxes, it gets none.
pub fn split_off(own: &UdpSocket, at: SocketAddr, kinds: &[Kind], buffer: usize) -> Result<UdpSocket> {
    let own = SockRef::from(own);
    let second = || -> Result<Socket> {
        let socket = open(at)?;
        prepare_to_receive(&socket, buffer).map_err(refused("prepare a socket at", at))?;
        Ok(socket)
    };
    let socket = second()?;
    // The first socket was bound without this option. So nobody else had the port, and each process of this
    // program that wants it later is refused.
    let sorted = own
        .set_reuse_port(true)
        .and_then(|()| socket.set_reuse_port(true))
        .and_then(|()| socket.bind(&at.into()))
        .and_then(|()| sort_by_kind(&own, kinds));
    if let Err(error) = sorted {
        log::info!("the kernel does not sort packets ({error}); each one wakes the process");
        return Ok(second()?.into());
    }
    Ok(socket.into())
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

/// Limits the send buffer of a process that sends several copies of a packet, see [`PORT_SPACE`]. If the
/// system refuses, more packets get lost.
pub fn send_copies(socket: &UdpSocket) {
    let _ = SockRef::from(socket).set_send_buffer_size(PORT_SPACE);
}

/// Multicast leaves through this interface, and is heard on this host, too.
fn prepare_to_multicast(socket: &Socket, interface: &Interface, ttl: u8) -> io::Result<()> {
    match interface.address {
        IpAddr::V4(address) => {
            socket.set_multicast_ttl_v4(u32::from(ttl))?;
            socket.set_multicast_loop_v4(true)?;
            // By index: two interfaces may have the same address, and socket2 only takes an address.
            let multicast_if = libc::ip_mreqn {
                imr_multiaddr: libc::in_addr { s_addr: 0 },
                imr_address: libc::in_addr { s_addr: address.to_bits().to_be() },
                imr_ifindex: interface.index as c_int,
            };
            set_option(socket, libc::IPPROTO_IP, libc::IP_MULTICAST_IF, &multicast_if)
        }
        IpAddr::V6(_) => {
            socket.set_multicast_hops_v6(u32::from(ttl))?;
            socket.set_multicast_loop_v6(true)?;
            socket.set_multicast_if_v6(interface.index)
        }
    }
}

/// Says what the system refused to do at an address, and what the user can do about it.
pub(crate) fn refused(doing: &'static str, at: SocketAddr) -> impl Fn(io::Error) -> NetError {
    move |error| match error.raw_os_error() {
        Some(libc::EADDRINUSE) => NetError::GroupPortInUse(at),
        Some(libc::EACCES | libc::EPERM) if (1..1024).contains(&at.port()) => {
            NetError::PrivilegedPort { doing, at }
        }
        Some(libc::EACCES | libc::EPERM) => NetError::NotPermitted { doing, at },
        _ => NetError::Socket { doing, at, error },
    }
}

/// The same for what needs the interface. That, or its address, may have gone away since it was
/// looked up.
fn gone_or_refused(doing: &'static str, at: SocketAddr, via: &Interface) -> impl Fn(io::Error) -> NetError {
    move |error| match error.raw_os_error() {
        Some(libc::ENODEV | libc::EADDRNOTAVAIL) => NetError::InterfaceGone(via.clone()),
        _ => refused(doing, at)(error),
    }
}

/// The effective `SO_RCVBUF` in bytes of truesize. The kernel gives twice what was asked for, and
/// at most twice `net.core.rmem_max`.
pub fn receive_space(socket: &UdpSocket) -> usize {
    // Only a sandbox can make this fail. Then assume the kernel's default.
    SockRef::from(socket).recv_buffer_size().unwrap_or(212_992)
}

/// How full the receive queue is now, and what it has dropped so far. A kernel older than 4.12
/// cannot say. Then the queue seems empty, and nothing dropped.
pub fn queue(socket: &UdpSocket) -> ReceiveQueue {
    /// SK_MEMINFO_VARS of Linux 4.12. A later kernel cuts its answer to the room that it finds.
    const VARIABLES: usize = 9;
    let mut answer = [0_u32; VARIABLES];
    let mut length = size_of_val(&answer) as libc::socklen_t;
    // SAFETY: `answer` has `length` bytes, any of which the kernel may write, and every bit pattern
    // is a u32.
    let result = unsafe {
        let answer = answer.as_mut_ptr().cast();
        libc::getsockopt(socket.as_raw_fd(), libc::SOL_SOCKET, libc::SO_MEMINFO, answer, &mut length)
    };
    if result != 0 || (length as usize) < size_of_val(&answer) {
        return ReceiveQueue { limit: receive_space(socket), ..ReceiveQueue::default() };
    }
    ReceiveQueue {
        allocated: answer[libc::SK_MEMINFO_RMEM_ALLOC as usize] as usize,
        limit: answer[libc::SK_MEMINFO_RCVBUF as usize] as usize,
        drops: answer[libc::SK_MEMINFO_DROPS as usize],
    }
}

/// The effective `SO_SNDBUF` in bytes of truesize, like [`receive_space`].
pub fn send_space(socket: &UdpSocket) -> usize {
    SockRef::from(socket).send_buffer_size().unwrap_or(212_992)
}

/// Whether the socket reads a run of packets as one datagram (UDP_GRO).
pub fn coalesces(socket: &UdpSocket) -> bool {
    let mut on: c_int = 0;
    let mut length = size_of_val(&on) as libc::socklen_t;
    // SAFETY: `on` has `length` bytes, any of which the kernel may write, and every bit pattern is
    // an int.
    let result = unsafe {
        let on = ptr::from_mut(&mut on).cast();
        libc::getsockopt(socket.as_raw_fd(), libc::SOL_UDP, libc::UDP_GRO, on, &mut length)
    };
    result == 0 && on != 0
}

pub(crate) fn open(at: SocketAddr) -> Result<Socket> {
    let socket = Socket::new(Domain::for_address(at), Type::DGRAM, Some(Protocol::UDP)).and_then(|socket| {
        socket.set_nonblocking(true)?;
        Ok(socket)
    });
    socket.map_err(refused("open a UDP socket for", at))
}

/// Sets the buffer, the drop counter, and coalesced reads, which the kernel has since 5.0.
fn prepare_to_receive(socket: &Socket, buffer: usize) -> io::Result<()> {
    socket.set_recv_buffer_size(clamped(buffer))?;
    let on: c_int = 1;
    optional("SO_RXQ_OVFL", set_option(socket, libc::SOL_SOCKET, libc::SO_RXQ_OVFL, &on))?;
    if let Err(error) = set_option(socket, libc::SOL_UDP, libc::UDP_GRO, &on) {
        log::info!(
            "the kernel does not coalesce received packets (UDP_GRO: {error}); each is read by itself"
        );
    }
    Ok(())
}

/// Goes on without an option that an emulator or a sandbox lacks. Unicast needs none of them, and Linux
/// sends multicast through the interface of the bound address.
fn optional(name: &str, result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.raw_os_error() == Some(libc::ENOPROTOOPT) => {
            log::info!(target: "paxos", "the system lacks {name} ({error}); going on without");
            Ok(())
        }
        result => result,
    }
}

/// Limits a buffer size to what setsockopt accepts. That is an int, and the kernel doubles it.
fn clamped(buffer: usize) -> usize {
    buffer.min(c_int::MAX as usize / 2)
}

pub(crate) fn set_option<T: Copy>(socket: &Socket, level: c_int, name: c_int, value: &T) -> io::Result<()> {
    // SAFETY: `value` is valid to read for its size during the call; the kernel copies it.
    let result = unsafe {
        let value = ptr::from_ref(value).cast();
        libc::setsockopt(socket.as_raw_fd(), level, name, value, size_of::<T>() as libc::socklen_t)
    };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conf::InterfaceSelector;
    use crate::net::interface::{self, IpVersion};
    use std::io::ErrorKind;
    use std::iter;
    use std::net::Ipv4Addr;
    use std::time::Duration;

    fn loopback() -> Interface {
        interface::find(&InterfaceSelector::Loopback, IpVersion::V4).expect("tests run where loopback is up")
    }

    /// A group of this test alone: the tests of another process may run beside it.
    fn free_group(last_byte: u8) -> SocketAddr {
        let port = 10_001 + (std::process::id() % 10_000) as u16 * 2;
        SocketAddr::from((Ipv4Addr::new(239, 0, 0, last_byte), port))
    }

    fn receive(socket: &UdpSocket) -> io::Result<Vec<u8>> {
        socket.set_nonblocking(false)?;
        socket.set_read_timeout(Some(Duration::from_millis(300)))?;
        let mut bytes = [0; 2048];
        let (length, _) = socket.recv_from(&mut bytes)?;
        Ok(bytes[..length].to_vec())
    }

    #[test]
    fn every_socket_of_a_group_gets_every_packet_and_only_of_its_group() {
        let (via, ours) = (loopback(), free_group(31));
        let receivers = [group(ours, &via, 65_536).unwrap(), group(ours, &via, 65_536).unwrap()];
        let other = SocketAddr::from((Ipv4Addr::new(239, 0, 0, 32), ours.port()));
        let bystander = group(other, &via, 65_536).unwrap();
        let sender = unicast(&via, 1, 65_536).unwrap();
        sender.send_to(b"to ours", ours).unwrap();
        for receiver in &receivers {
            assert_eq!(receive(receiver).unwrap(), b"to ours");
        }
        assert_eq!(receive(&bystander).unwrap_err().kind(), ErrorKind::WouldBlock);
    }

    #[test]
    fn sockets_do_not_block_and_the_sending_one_is_answered_at_its_own_address() {
        let via = loopback();
        let (one, two) = (unicast(&via, 1, 65_536).unwrap(), unicast(&via, 1, 65_536).unwrap());
        assert_eq!(one.recv_from(&mut [0; 9]).unwrap_err().kind(), ErrorKind::WouldBlock);
        two.send_to(b"reply", one.local_addr().unwrap()).unwrap();
        assert_eq!(receive(&one).unwrap(), b"reply");
        assert_eq!(one.local_addr().unwrap().ip(), via.address);
    }

    #[test]
    fn a_second_socket_at_the_same_address_gets_the_packets_of_its_kinds() {
        let via = loopback();
        let own = unicast(&via, 1, 65_536).unwrap();
        let at = own.local_addr().unwrap();
        let second = split_off(&own, at, &[Kind::Phase2a, Kind::Watermark], 65_536).unwrap();
        let sender = unicast(&via, 1, 65_536).unwrap();
        let kinds = [Kind::Phase2a, Kind::Phase2b, Kind::Watermark, Kind::Hello, Kind::Phase2a];
        for kind in kinds {
            let mut packet = [0; size_of::<Header>()];
            packet[offset_of!(Header, kind)] = kind as u8;
            sender.send_to(&packet, at).unwrap();
        }
        let came = |socket| -> Vec<u8> {
            iter::from_fn(|| receive(socket).ok()).map(|packet| packet[offset_of!(Header, kind)]).collect()
        };
        let (hurried, patient): (Vec<Kind>, Vec<Kind>) =
            kinds.iter().partition(|kind| matches!(kind, Kind::Phase2b | Kind::Hello));
        assert_eq!(came(&own), hurried.iter().map(|kind| *kind as u8).collect::<Vec<_>>());
        assert_eq!(came(&second), patient.iter().map(|kind| *kind as u8).collect::<Vec<_>>());
        let third = unicast_at(&via, Port::Only(at.port()), 1, 65_536);
        assert!(matches!(third, Err(NetError::PortInUse(_))), "nobody else gets the port");
    }

    #[test]
    fn what_is_not_a_group_is_refused_with_a_sentence() {
        let refusal = |text: &str| group(text.parse().unwrap(), &loopback(), 65_536).unwrap_err().to_string();
        assert!(refusal("10.0.0.1:7000").contains("10.0.0.1 is not a multicast address"));
        assert!(refusal("239.0.0.1:0").contains("has no port"));
    }

    #[test]
    fn a_port_held_by_a_program_that_does_not_share_is_named() {
        let ours = free_group(33);
        let selfish = UdpSocket::bind(ours).unwrap();
        let sentence = group(ours, &loopback(), 65_536).unwrap_err().to_string();
        assert!(
            sentence.starts_with(&format!("port {} of group {ours} is in use", ours.port())),
            "{sentence}"
        );
        drop(selfish);
        group(ours, &loopback(), 65_536).unwrap();
    }

    #[test]
    fn an_interface_that_went_away_is_said_to_be_gone() {
        let gone = Interface {
            name: "eth77".into(),
            index: 987_654,
            address: Ipv4Addr::new(203, 0, 113, 77).into(),
            loopback: false,
        };
        let is_gone = |socket: Result<UdpSocket>| matches!(socket, Err(NetError::InterfaceGone(_)));
        assert!(is_gone(group(free_group(34), &gone, 65_536)));
        assert!(is_gone(unicast(&gone, 1, 65_536)));
        let readdressed = Interface { index: loopback().index, ..gone };
        let sentence = unicast(&readdressed, 1, 65_536).unwrap_err().to_string();
        assert!(sentence.contains("eth77 (203.0.113.77) is gone"), "{sentence}");
    }

    #[test]
    fn the_space_is_what_the_kernel_gave_and_the_queue_shows_what_waits() {
        let (via, ours) = (loopback(), free_group(35));
        let receiver = group(ours, &via, 65_536).unwrap();
        assert_eq!(receive_space(&receiver), 131_072);
        assert_eq!(queue(&receiver), ReceiveQueue { allocated: 0, limit: 131_072, drops: 0 });
        unicast(&via, 1, 65_536).unwrap().send_to(&[7; 1000], ours).unwrap();
        assert!(queue(&receiver).allocated > 1000);
        receive(&receiver).unwrap();
        assert_eq!(queue(&receiver).allocated, 0);
        // Asking for more than there is gives what there is, and is no error.
        assert!(receive_space(&group(ours, &via, usize::MAX).unwrap()) >= 131_072);
    }
}
