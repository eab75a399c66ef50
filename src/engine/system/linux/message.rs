//! What the kernel reads and writes beside the packets: lengths, addresses and control messages.

use std::mem;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6};
use std::ptr;

/// Room for two control messages of up to 8 bytes, aligned as their headers need it.
#[derive(Clone, Copy)]
#[repr(C, align(8))]
pub struct Control([u8; 64]);

/// Bytes of the control message that tells the length of a segment, without padding.
const SEGMENT_CONTROL_LEN: usize = {
    // SAFETY: CMSG_LEN and CMSG_SPACE only compute.
    unsafe { libc::CMSG_LEN(size_of::<u16>() as u32) as usize }
};
/// Bytes of that control message with padding.
pub const SEGMENT_CONTROL_BYTES: usize = {
    // SAFETY: as above.
    unsafe { libc::CMSG_SPACE(size_of::<u16>() as u32) as usize }
};

const _: () = assert!(align_of::<Control>() >= align_of::<libc::cmsghdr>());
const _: () = assert!(2 * (size_of::<libc::cmsghdr>() + 8) <= size_of::<Control>());
const _: () = assert!(SEGMENT_CONTROL_BYTES <= size_of::<Control>());

impl Control {
    pub const EMPTY: Control = Control([0; 64]);

    /// Tells the kernel to cut the message into packets of this length.
    pub fn segment(bytes: u16) -> Control {
        let mut control = Control::EMPTY;
        // SAFETY: a cmsghdr fits at the start of a Control, in size and in alignment (asserted
        // above), and is integers only.
        let header = unsafe { &mut *control.0.as_mut_ptr().cast::<libc::cmsghdr>() };
        header.cmsg_level = libc::SOL_UDP;
        header.cmsg_type = libc::UDP_SEGMENT;
        header.cmsg_len = SEGMENT_CONTROL_LEN as _;
        let value = SEGMENT_CONTROL_LEN - size_of::<u16>();
        control.0[value..][..size_of::<u16>()].copy_from_slice(&bytes.to_ne_bytes());
        control
    }
}

pub const NO_IOVEC: libc::iovec = libc::iovec { iov_base: ptr::null_mut(), iov_len: 0 };

pub fn no_header() -> libc::mmsghdr {
    // SAFETY: it consists of integers and pointers, and zero is valid for both. Some systems add
    // padding that a struct literal cannot set.
    unsafe { mem::zeroed() }
}

/// An address as the kernel reads and writes it.
#[derive(Clone, Copy)]
#[repr(C)]
pub union Name {
    v4: libc::sockaddr_in,
    v6: libc::sockaddr_in6,
}

impl Name {
    /// How many bytes of it say something. `None`: all may be written.
    pub fn length(address: Option<SocketAddr>) -> libc::socklen_t {
        let bytes = match address {
            Some(SocketAddr::V4(_)) => size_of::<libc::sockaddr_in>(),
            Some(SocketAddr::V6(_)) => size_of::<libc::sockaddr_in6>(),
            None => size_of::<Name>(),
        };
        bytes as libc::socklen_t
    }

    /// What the kernel has written here.
    pub fn address(&self) -> SocketAddr {
        // SAFETY: both variants are integers only, of which any value is valid, begin with the family, and
        // were written by `From` or by the kernel.
        let (v4, v6) = unsafe { (self.v4, self.v6) };
        if i32::from(v4.sin_family) == libc::AF_INET6 {
            let ip = Ipv6Addr::from(v6.sin6_addr.s6_addr);
            return SocketAddrV6::new(ip, u16::from_be(v6.sin6_port), 0, v6.sin6_scope_id).into();
        }
        let ip = Ipv4Addr::from_bits(u32::from_be(v4.sin_addr.s_addr));
        SocketAddr::from((ip, u16::from_be(v4.sin_port)))
    }
}

impl From<SocketAddr> for Name {
    fn from(address: SocketAddr) -> Name {
        // All bytes are written first, since each variant leaves some out.
        let mut name = Name {
            v6: libc::sockaddr_in6 {
                sin6_family: libc::AF_INET6 as libc::sa_family_t,
                sin6_port: address.port().to_be(),
                sin6_flowinfo: 0,
                sin6_addr: libc::in6_addr { s6_addr: [0; 16] },
                sin6_scope_id: 0,
            },
        };
        match address {
            SocketAddr::V4(v4) => {
                name.v4 = libc::sockaddr_in {
                    sin_family: libc::AF_INET as libc::sa_family_t,
                    sin_port: v4.port().to_be(),
                    sin_addr: libc::in_addr { s_addr: v4.ip().to_bits().to_be() },
                    sin_zero: [0; 8],
                };
            }
            SocketAddr::V6(v6) => {
                name.v6.sin6_addr.s6_addr = v6.ip().octets();
                name.v6.sin6_scope_id = v6.scope_id();
            }
        }
        name
    }
}
