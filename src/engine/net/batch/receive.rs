//! Reading many datagrams with one system call.

use super::queue_watch::forget_errors;
use super::{DATAGRAM_MAX, SEGMENTS_MAX};
use crate::system::datagrams::Reader;
use paxos_core::node::Datagram;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};

/// Datagrams that one read may return, each up to `DATAGRAM_MAX` bytes.
pub const READ_MAX: usize = paxos_core::limits::READ_DATAGRAMS as usize;
// The size of a learner's window is computed from these two.
const _: () = assert!(
    (READ_MAX * SEGMENTS_MAX) as u64 + paxos_core::limits::TURN_ENOUGH == paxos_core::limits::TURN_PACKETS
);

/// Reads batches of datagrams into its own buffers. They take 1 MiB of address space, and memory
/// only where they are used.
pub struct BatchReceiver {
    reader: Reader,
    /// The datagrams of the last read, which lie in the buffers with the same index.
    arrivals: Box<[DatagramRecord]>,
    count: usize,
    /// The socket's count of dropped datagrams (SO_RXQ_OVFL), from the latest datagram of the last
    /// read that carries it. `None` when nothing was read or nothing was ever dropped. The count
    /// wraps, and a dropped run counts once.
    pub drops: Option<u32>,
}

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
pub(crate) struct DatagramRecord {
    pub from: SocketAddr,
    pub length: usize,
    pub segment: usize,
    pub truncated: bool,
}

impl BatchReceiver {
    /// Allocates everything it will ever use.
    pub fn new() -> BatchReceiver {
        let from = SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0));
        let nothing = DatagramRecord { from, length: 0, segment: 0, truncated: false };
        BatchReceiver {
            reader: Reader::new(),
            arrivals: vec![nothing; READ_MAX].into(),
            count: 0,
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
        self.count = 0;
        self.drops = None;
        // The kernel reports each ICMP error once. More errors than this have another cause.
        let mut stale_errors_left = READ_MAX;
        loop {
            let error = match self.reader.read(socket, limit, &mut self.arrivals, &mut self.drops) {
                Ok(count) => {
                    self.count = count;
                    return Ok(count);
                }
                Err(error) => error,
            };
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
                ) if stale_errors_left > 0 => {
                    stale_errors_left -= 1;
                    // One that came just as a watch ended would keep the socket readable.
                    forget_errors(socket, socket.local_addr()?.is_ipv6());
                }
                _ => return Err(error),
            }
        }
    }

    /// The datagrams of the last read, in order of arrival.
    pub fn datagrams(&self) -> impl Iterator<Item = ReceivedDatagram<'_>> {
        let arrivals = &self.arrivals[..self.count];
        arrivals.iter().zip(self.reader.buffers().as_chunks::<DATAGRAM_MAX>().0).map(|(arrival, buffer)| {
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
        arrivals.iter().zip(self.reader.buffers_mut().as_chunks_mut::<DATAGRAM_MAX>().0).map(
            |(arrival, buffer)| {
                let whole = if arrival.truncated { arrival.segment } else { arrival.length };
                Datagram { from: &arrival.from, bytes: &mut buffer[..whole], segment: arrival.segment }
            },
        )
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
