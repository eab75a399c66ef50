//! The sockets of a live capture.

use socket2::{Domain, InterfaceIndexOrAddress, Protocol, Socket, Type};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV6, UdpSocket};
use std::os::fd::AsRawFd;
use wire::syntax::conf::InterfaceSelector;

/// Bytes of receive buffer to request. The kernel may grant less.
const BUFFER: usize = 4 << 20;

/// A socket that receives the packets of a group on an interface.
pub fn join(group: SocketAddr, interface: &InterfaceSelector) -> io::Result<UdpSocket> {
    let domain = Domain::for_address(group);
    let socket = Socket::new(domain, Type::DGRAM.nonblocking().cloexec(), Some(Protocol::UDP))?;
    let index = |name: &str| rustix::net::netdevice::name_to_index(&socket, name);
    socket.set_reuse_address(true)?;
    socket.set_recv_buffer_size(BUFFER)?;
    take_runs(&socket);
    match group.ip() {
        IpAddr::V4(ip) => {
            let by = match interface {
                InterfaceSelector::Address(IpAddr::V4(address)) => InterfaceIndexOrAddress::Address(*address),
                InterfaceSelector::Address(_) => {
                    return Err(io::Error::other("the group needs an IPv4 address"));
                }
                InterfaceSelector::Loopback => InterfaceIndexOrAddress::Address(Ipv4Addr::LOCALHOST),
                InterfaceSelector::Named(name) => InterfaceIndexOrAddress::Index(index(name)?),
            };
            socket.set_multicast_all_v4(false)?;
            socket.bind(&group.into())?;
            socket.join_multicast_v4_n(&ip, &by)?;
        }
        IpAddr::V6(ip) => {
            let by = match interface {
                InterfaceSelector::Address(_) => 0, // the system chooses
                InterfaceSelector::Loopback => index("lo")?,
                InterfaceSelector::Named(name) => index(name)?,
            };
            socket.set_multicast_all_v6(false)?;
            socket.bind(&SocketAddrV6::new(ip, group.port(), 0, by).into())?;
            socket.join_multicast_v6(&ip, by)?;
        }
    }
    Ok(socket.into())
}

/// How many datagrams the kernel has dropped at this socket. Kernels before 4.12 do not tell.
pub fn drops(socket: &UdpSocket) -> Option<u32> {
    let mut counters = [0u32; libc::SK_MEMINFO_DROPS as usize + 1];
    let mut length = size_of_val(&counters) as libc::socklen_t;
    // SAFETY: `counters` has `length` bytes, and the kernel writes no more.
    let result = unsafe {
        let counters = counters.as_mut_ptr().cast();
        libc::getsockopt(socket.as_raw_fd(), libc::SOL_SOCKET, libc::SO_MEMINFO, counters, &mut length)
    };
    (result == 0).then_some(counters[libc::SK_MEMINFO_DROPS as usize])
}

/// Asks for runs of packets (UDP_GRO). Kernels without it deliver single packets, which works as
/// well.
fn take_runs(socket: &Socket) {
    let on: libc::c_int = 1;
    // SAFETY: the kernel reads one int, which lives until after the call.
    let _ = unsafe {
        let length = size_of_val(&on) as libc::socklen_t;
        libc::setsockopt(socket.as_raw_fd(), libc::SOL_UDP, libc::UDP_GRO, (&raw const on).cast(), length)
    };
}
