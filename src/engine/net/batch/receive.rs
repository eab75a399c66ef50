//! Reading many datagrams with one system call.

use super::message::{Control, DATAGRAM_MAX, NO_IOVEC, Name, SEGMENTS_MAX, no_header};
use paxos_core::node::Datagram;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::os::fd::AsRawFd;
use std::ptr;

/// Datagrams that one read may return, each up to `DATAGRAM_MAX` bytes.
pub const READ_MAX: usize = paxos_core::limits::READ_DATAGRAMS as usize;
// The size of a learner's window is computed from these two.
const _: () = assert!(
    (READ_MAX * SEGMENTS_MAX) as u64 + paxos_core::limits::TURN_ENOUGH == paxos_core::limits::TURN_PACKETS
);

/// Reads batches of datagrams into its own buffers. They take 1 MiB of address space, and memory
/// only where they are used.
pub struct BatchReceiver {
    /// `READ_MAX` buffers of `DATAGRAM_MAX` bytes.
    buffers: Box<[u8]>,
    iovecs: Box<[libc::iovec]>,
    headers: Box<[libc::mmsghdr]>,
    names: Box<[Name]>,
    controls: Box<[Control]>,
    /// The datagrams of the last read, which lie in the buffers with the same index.
    arrivals: Box<[DatagramRecord]>,
    count: usize,
    /// The headers that must be set up before the next read.
    stale: usize,
    /// The limit of the last read.
    limit: ReadLimit,
    /// The socket's count of dropped datagrams (SO_RXQ_OVFL), from the latest datagram of the last
    /// read that carries it. `None` when nothing was read or nothing was ever dropped. The count
    /// wraps, and a dropped run counts once.
    pub drops: Option<u32>,
}

// SAFETY: its pointers lead to its own buffers, or to what earlier calls borrowed, which nobody reads.
unsafe impl Send for BatchReceiver {}

/// How much a read may return.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadLimit {
    /// Datagrams: 1 to `READ_MAX`.
    pub datagrams: usize,
    /// Bytes of each datagram. The kernel does not copy what is longer. At most `DATAGRAM_MAX`.
    pub bytes: usize,
}

impl Default for ReadLimit {
    /// No limit but that of the buffers.
    fn default() -> ReadLimit {
        ReadLimit { datagrams: READ_MAX, bytes: DATAGRAM_MAX }
    }
}

/// One datagram, or a run that the kernel coalesced into one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReceivedDatagram<'a> {
    pub from: SocketAddr,
    pub bytes: &'a [u8],
    /// Length of each packet except the last, which may be shorter. For a single packet, the length
    /// of `bytes`.
    pub segment: usize,
    /// The datagram or its control messages did not fit, so its packets cannot be trusted.
    pub truncated: bool,
}

/// Where a datagram came from and how to read it.
#[derive(Clone, Copy)]
struct DatagramRecord {
    from: SocketAddr,
    length: usize,
    segment: usize,
    truncated: bool,
}

impl BatchReceiver {
    /// Allocates everything it will ever use.
    pub fn new() -> BatchReceiver {
        let from = SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0));
        let nothing = DatagramRecord { from, length: 0, segment: 0, truncated: false };
        BatchReceiver {
            buffers: vec![0; READ_MAX * DATAGRAM_MAX].into(),
            iovecs: vec![NO_IOVEC; READ_MAX].into(),
            headers: vec![no_header(); READ_MAX].into(),
            names: vec![Name::from(from); READ_MAX].into(),
            controls: vec![Control::EMPTY; READ_MAX].into(),
            arrivals: vec![nothing; READ_MAX].into(),
            count: 0,
            stale: READ_MAX,
            limit: ReadLimit::default(),
            drops: None,
        }
    }

    /// Reads up to `READ_MAX` datagrams without waiting. They replace those of the last read.
    /// Returns how many came, 0 when none was waiting. More may be left even when fewer than
    /// `READ_MAX` came.
    ///
    /// # Errors
    /// Those of the socket itself, not what an ICMP message reports about an earlier packet.
    pub fn read(&mut self, socket: &UdpSocket) -> io::Result<usize> {
        self.read_up_to(socket, ReadLimit::default())
    }

    /// Like [`BatchReceiver::read`], up to this limit.
    pub fn read_up_to(&mut self, socket: &UdpSocket, limit: ReadLimit) -> io::Result<usize> {
        if limit.bytes != self.limit.bytes {
            self.stale = READ_MAX;
        }
        self.limit = limit;
        self.count = 0;
        self.drops = None;
        let count = self.receive(socket)?;
        for index in 0..count {
            self.record(index);
        }
        (self.count, self.stale) = (count, count);
        Ok(count)
    }

    /// The datagrams of the last read, in order of arrival.
    pub fn datagrams(&self) -> impl Iterator<Item = ReceivedDatagram<'_>> {
        let arrivals = &self.arrivals[..self.count];
        arrivals.iter().zip(self.buffers.chunks_exact(DATAGRAM_MAX)).map(|(arrival, buffer)| {
            ReceivedDatagram {
                from: arrival.from,
                bytes: &buffer[..arrival.length],
                segment: arrival.segment,
                truncated: arrival.truncated,
            }
        })
    }

    /// How many bytes the last read returned.
    pub fn bytes(&self) -> usize {
        self.arrivals[..self.count].iter().map(|arrival| arrival.length).sum()
    }

    /// The datagrams of the last read, to be decrypted in place. Of a truncated one only the first packet.
    #[inline]
    pub fn datagrams_mut(&mut self) -> impl Iterator<Item = Datagram<'_>> {
        let arrivals = &self.arrivals[..self.count];
        arrivals.iter().zip(self.buffers.chunks_exact_mut(DATAGRAM_MAX)).map(|(arrival, buffer)| {
            let whole = if arrival.truncated { arrival.segment } else { arrival.length };
            Datagram { from: &arrival.from, bytes: &mut buffer[..whole], segment: arrival.segment }
        })
    }

    /// The packets of the last read with their senders, to be decrypted in place. Of a truncated
    /// datagram only the first packet.
    pub fn packets_mut(&mut self) -> impl Iterator<Item = (&SocketAddr, &mut [u8])> {
        self.datagrams_mut().flat_map(|Datagram { from, bytes, segment }| {
            let (packets, empty) = match bytes {
                [] => (Default::default(), Some(bytes)),
                _ => (bytes, None),
            };
            packets.chunks_mut(segment.max(1)).chain(empty).map(move |packet| (from, packet))
        })
    }

    /// Receives datagrams up to the limit. Returns 0 when none is waiting.
    fn receive(&mut self, socket: &UdpSocket) -> io::Result<usize> {
        // The kernel reports each ICMP error once. More errors than this have another cause.
        let mut stale_errors_left = READ_MAX;
        loop {
            self.prepare();
            let headers = self.headers.as_mut_ptr();
            let (count, flags) = (self.limit.datagrams as _, libc::MSG_DONTWAIT as _);
            // SAFETY: `prepare` has pointed each of the first `count` headers to the buffer,
            // name and control block with its index. `self` owns them and is mutably borrowed until
            // after the call. The kernel writes within the lengths set there, and any bytes are
            // valid.
            let received =
                unsafe { libc::recvmmsg(socket.as_raw_fd(), headers, count, flags, ptr::null_mut()) };
            if received >= 0 {
                return Ok(received as usize);
            }
            let error = io::Error::last_os_error();
            match error.raw_os_error() {
                Some(libc::EINTR) => {}
                Some(libc::EAGAIN) => return Ok(0),
                Some(
                    libc::ECONNREFUSED
                    | libc::EHOSTUNREACH
                    | libc::ENETUNREACH
                    | libc::EHOSTDOWN
                    | libc::EMSGSIZE
                    | libc::EPROTO
                    | libc::ENOPROTOOPT,
                ) if stale_errors_left > 0 => stale_errors_left -= 1,
                _ => return Err(error),
            }
        }
    }

    /// Points the headers to their buffers, because the kernel overwrote the lengths in those
    /// that it filled.
    fn prepare(&mut self) {
        let buffers = self.buffers.chunks_exact_mut(DATAGRAM_MAX).enumerate();
        for (index, buffer) in buffers.take(std::mem::take(&mut self.stale)) {
            let iovec = &mut self.iovecs[index];
            *iovec = libc::iovec {
                iov_base: buffer.as_mut_ptr().cast(),
                iov_len: buffer.len().min(self.limit.bytes),
            };
            let header = &mut self.headers[index].msg_hdr;
            header.msg_name = ptr::from_mut(&mut self.names[index]).cast();
            header.msg_namelen = Name::length(None);
            header.msg_iov = iovec;
            header.msg_iovlen = 1;
            header.msg_control = ptr::from_mut(&mut self.controls[index]).cast();
            header.msg_controllen = size_of::<Control>() as _;
            header.msg_flags = 0;
        }
    }

    /// Records what the kernel said about a datagram it has just received.
    fn record(&mut self, index: usize) {
        let received = &self.headers[index];
        let length = (received.msg_len as usize).min(self.limit.bytes);
        let mut segment = length;
        // SAFETY: the kernel filled this header in the read that has just returned, and nothing has
        // moved since. `msg_control` points to `controls[index]`, and the kernel wrote
        // `msg_controllen` bytes there. The CMSG functions stay within that length. Values are read
        // unaligned, and only when their message is long enough.
        unsafe {
            let mut message = libc::CMSG_FIRSTHDR(&received.msg_hdr);
            while let Some(control) = message.as_ref() {
                let value = libc::CMSG_DATA(control);
                let holds = |bytes: usize| control.cmsg_len >= libc::CMSG_LEN(bytes as u32) as _;
                match (control.cmsg_level, control.cmsg_type) {
                    (libc::SOL_UDP, libc::UDP_GRO) if holds(size_of::<i32>()) => {
                        let size = ptr::read_unaligned(value.cast::<i32>());
                        segment = usize::try_from(size).unwrap_or(0);
                    }
                    (libc::SOL_SOCKET, libc::SO_RXQ_OVFL) if holds(size_of::<u32>()) => {
                        self.drops = Some(ptr::read_unaligned(value.cast::<u32>()));
                    }
                    _ => {}
                }
                message = libc::CMSG_NXTHDR(&received.msg_hdr, message);
            }
        }
        if segment == 0 || segment > length {
            segment = length;
        }
        let from = self.names[index].address();
        let truncated = received.msg_hdr.msg_flags & (libc::MSG_TRUNC | libc::MSG_CTRUNC) != 0;
        self.arrivals[index] = DatagramRecord { from, length, segment, truncated };
    }
}

impl Default for BatchReceiver {
    fn default() -> BatchReceiver {
        BatchReceiver::new()
    }
}

impl<'a> ReceivedDatagram<'a> {
    /// Its packets in the order in which they were sent. An empty datagram counts as one empty
    /// packet, so that it is counted.
    pub fn packets(&self) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        let empty = self.bytes.is_empty().then_some(self.bytes);
        self.bytes.chunks(self.segment.max(1)).chain(empty)
    }
}
