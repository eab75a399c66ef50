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
use crate::logging as log;
use crate::system::udp;
use paxos_core::limits::PORT_SPACE;
use socket2::{Domain, Protocol, SockRef, Socket, Type};
use std::ffi::c_int;
use std::io;
use std::net::{IpAddr, SocketAddr, SocketAddrV6, UdpSocket};
use wire::Kind;

pub use crate::system::udp::coalesces;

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
        .and_then(|()| udp::hear_only_own_groups(&socket, group))
        .and_then(|()| prepare_to_receive(&socket, buffer));
    prepared.map_err(refused("prepare a socket for the group", group))?;
    let at = match group.ip() {
        IpAddr::V4(_) => group,
        // A group of the link, ff02::/16, exists on each interface by itself.
        IpAddr::V6(ip) => SocketAddrV6::new(ip, group.port(), 0, interface.index).into(),
    };
    socket.bind(&at.into()).map_err(refused("bind to the group", group))?;
    let socket = UdpSocket::from(socket);
    join(&socket, group.ip(), interface).map_err(gone_or_refused("join the group", group, interface))?;
    Ok(socket)
}

/// Makes a socket a member of the group. It may be one already.
pub(super) fn join(socket: &UdpSocket, group: IpAddr, via: &Interface) -> io::Result<()> {
    let joined = match group {
        IpAddr::V4(ip) => udp::join_v4(&SockRef::from(socket), ip, via),
        IpAddr::V6(ip) => socket.join_multicast_v6(&ip, via.index),
    };
    joined.or_else(|error| if error.kind() == io::ErrorKind::AddrInUse { Ok(()) } else { Err(error) })
}

/// The socket keeps the packets that it has received.
pub(super) fn leave(socket: &UdpSocket, group: IpAddr, via: &Interface) -> io::Result<()> {
    match group {
        IpAddr::V4(ip) => udp::leave_v4(&SockRef::from(socket), ip, via),
        IpAddr::V6(ip) => socket.leave_multicast_v6(&ip, via.index),
    }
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
        .and_then(|()| set_buffer(buffer, |size| socket.set_send_buffer_size(size)))
        .and_then(|()| optional("the multicast options", prepare_to_multicast(&socket, interface, ttl)));
    prepared.map_err(gone_or_refused("prepare a socket to send from", own, interface))?;
    let taken = |error: &io::Error| error.raw_os_error() == Some(libc::EADDRINUSE);
    let bound = match (bind(&socket, own), port) {
        (Err(error), Port::Preferred(_)) if taken(&error) => bind(&socket, interface.at(0)),
        (Err(error), Port::Only(_)) if taken(&error) => return Err(NetError::PortInUse(own)),
        (bound, _) => bound,
    };
    bound.map_err(gone_or_refused("bind to the address", own, interface))?;
    Ok(socket.into())
}

/// For port 0 this prefers one that is also free for TCP, because a replica serves its state there.
fn bind(socket: &Socket, at: SocketAddr) -> io::Result<()> {
    const DRAWS: usize = 8;
    let draw = || -> io::Result<()> {
        let probe = Socket::new(Domain::for_address(at), Type::STREAM, None)?;
        probe.bind(&at.into())?;
        // A child that is forked meanwhile inherits the probe, which must not hinder the listener.
        probe.set_reuse_address(true)?;
        socket.bind(&probe.local_addr()?)
    };
    if at.port() == 0 && (0..DRAWS).any(|_| draw().is_ok()) {
        return Ok(());
    }
    socket.bind(&at.into())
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
    if let Err(error) = udp::share_by_kind(&own, &socket, at, kinds) {
        log::info!("cannot attach a socket filter ({error}), so every packet wakes this process");
        return Ok(second()?.into());
    }
    Ok(socket.into())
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
            udp::set_multicast_interface_v4(socket, address, interface.index)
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

/// How full the receive queue is now, and what it has dropped so far. Only Linux 4.12 and later
/// can say. Elsewhere the queue seems empty, and nothing dropped.
pub fn queue(socket: &UdpSocket) -> ReceiveQueue {
    udp::queue(socket)
        .unwrap_or_else(|_| ReceiveQueue { limit: receive_space(socket), ..ReceiveQueue::default() })
}

/// The effective `SO_SNDBUF` in bytes of truesize, like [`receive_space`].
pub fn send_space(socket: &UdpSocket) -> usize {
    SockRef::from(socket).send_buffer_size().unwrap_or(212_992)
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
    set_buffer(buffer, |size| socket.set_recv_buffer_size(size))?;
    optional("SO_RXQ_OVFL", udp::count_drops(socket))?;
    if let Err(error) = udp::coalesce(socket) {
        log::info!("the kernel lacks receive offload (UDP_GRO: {error}), so packets are read one by one");
    }
    Ok(())
}

/// Goes on without an option that an emulator or a sandbox lacks. Unicast needs none of them, and Linux
/// sends multicast through the interface of the bound address.
fn optional(name: &str, result: io::Result<()>) -> io::Result<()> {
    match result {
        Err(error) if error.raw_os_error() == Some(libc::ENOPROTOOPT) => {
            log::info!(target: "paxos", "the system lacks {name} ({error}); continuing without it");
            Ok(())
        }
        result => result,
    }
}

/// Asks for a buffer of this size. Linux grants less by itself, but macOS may refuse a size above
/// `kern.ipc.maxsockbuf`.
fn set_buffer(size: usize, mut set: impl FnMut(usize) -> io::Result<()>) -> io::Result<()> {
    let mut size = size.min(c_int::MAX as usize / 2); // it is an int, and Linux doubles it
    loop {
        match set(size) {
            Err(error) if error.raw_os_error() == Some(libc::ENOBUFS) && size > wire::PACKET_MAX => size /= 2,
            result => return result,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conf::InterfaceSelector;
    use crate::net::interface::{self, IpVersion};
    use std::io::ErrorKind;
    use std::net::{Ipv4Addr, TcpListener};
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
    fn a_random_port_is_also_free_for_tcp() {
        let via = loopback();
        let listeners = Vec::from_iter((0..200).map(|_| TcpListener::bind(via.at(0)).unwrap()));
        let taken = Vec::from_iter(listeners.iter().map(|listener| listener.local_addr().unwrap()));
        let first = unicast(&via, 1, 65_536).unwrap();
        for port in [Port::Any, Port::Preferred(first.local_addr().unwrap().port())].repeat(1000) {
            let address = unicast_at(&via, port, 1, 65_536).unwrap().local_addr().unwrap();
            assert!(!taken.contains(&address), "{address} is in use for TCP");
        }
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
    #[cfg(linux_layer)]
    fn a_second_socket_at_the_same_address_gets_the_packets_of_its_kinds() {
        use std::{iter, mem::offset_of};
        use wire::Header;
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
    fn a_buffer_that_the_system_refuses_is_halved_until_it_fits() {
        let refusal = || Err(io::Error::from_raw_os_error(libc::ENOBUFS));
        let mut granted = 0;
        let grant = |size| {
            granted = size;
            if size > 3 << 20 { refusal() } else { Ok(()) }
        };
        set_buffer(16 << 20, grant).unwrap();
        assert_eq!(granted, 2 << 20);
        assert!(set_buffer(usize::MAX, |_| refusal()).is_err());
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
    #[cfg(linux_layer)]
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
