//! Many datagrams per system call: recvmmsg and sendmmsg, with runs of packets in each.
//!
//! One rule makes the `unsafe` blocks here sound: every pointer that a system call gets leads into
//! `self`, or into a borrow that outlives the call. Nobody follows the pointer afterwards.

use super::message::{Control, NO_IOVEC, Name, SEGMENT_CONTROL_BYTES, no_header};
use super::udp::option;
use crate::net::batch::{DATAGRAM_MAX, DatagramRecord, MESSAGES, PacketRun, READ_MAX, ReadLimit};
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::os::fd::AsRawFd;
use std::ptr;

const NOWHERE: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0);

pub(crate) struct Reader {
    buffers: Box<[u8]>,
    iovecs: Box<[libc::iovec]>,
    headers: Box<[libc::mmsghdr]>,
    names: Box<[Name]>,
    controls: Box<[Control]>,
    /// The headers that must be set up before the next read.
    stale: usize,
    /// The limit of the last read.
    bytes_max: usize,
}

// SAFETY: its pointers lead to its own buffers.
unsafe impl Send for Reader {}

pub(crate) struct Writer {
    iovecs: Box<[libc::iovec]>,
    headers: Box<[libc::mmsghdr]>,
    names: Box<[Name]>,
    controls: Box<[Control]>,
}

// SAFETY: outside of a call nobody reads what its pointers lead to.
unsafe impl Send for Writer {}

impl Reader {
    pub fn new() -> Reader {
        Reader {
            buffers: vec![0; READ_MAX * DATAGRAM_MAX].into(),
            iovecs: vec![NO_IOVEC; READ_MAX].into(),
            headers: vec![no_header(); READ_MAX].into(),
            names: vec![Name::from(NOWHERE); READ_MAX].into(),
            controls: vec![Control::EMPTY; READ_MAX].into(),
            stale: READ_MAX,
            bytes_max: DATAGRAM_MAX,
        }
    }

    /// `READ_MAX` buffers of `DATAGRAM_MAX` bytes.
    #[inline]
    pub fn buffers(&self) -> &[u8] {
        &self.buffers
    }

    #[inline]
    pub fn buffers_mut(&mut self) -> &mut [u8] {
        &mut self.buffers
    }

    /// Reads waiting datagrams into the buffers, and describes each in the record with the same index.
    /// Returns how many came, or why none did. Sets `drops` if a datagram carries that count.
    #[inline]
    pub fn read(
        &mut self,
        socket: &UdpSocket,
        limit: ReadLimit,
        records: &mut [DatagramRecord],
        drops: &mut Option<u32>,
    ) -> io::Result<usize> {
        if limit.bytes != self.bytes_max {
            (self.stale, self.bytes_max) = (READ_MAX, limit.bytes);
        }
        self.prepare();
        let headers = self.headers.as_mut_ptr();
        let (count, flags) = (limit.datagrams.min(READ_MAX) as _, libc::MSG_DONTWAIT as _);
        // SAFETY: `prepare` has pointed each of the first `count` headers to the buffer, name and
        // control block with its index. `self` owns them and is mutably borrowed until after the
        // call. The kernel writes within the lengths set there, and any bytes are valid.
        let received = unsafe { libc::recvmmsg(socket.as_raw_fd(), headers, count, flags, ptr::null_mut()) };
        let count = usize::try_from(received).map_err(|_| io::Error::last_os_error())?;
        for (index, record) in records[..count].iter_mut().enumerate() {
            *record = self.record(index, drops);
        }
        self.stale = count;
        Ok(count)
    }

    /// Points the headers to their buffers, because the kernel overwrote the lengths in those
    /// that it filled.
    #[inline]
    fn prepare(&mut self) {
        let buffers = self.buffers.as_chunks_mut::<DATAGRAM_MAX>().0.iter_mut().enumerate();
        for (index, buffer) in buffers.take(std::mem::take(&mut self.stale)) {
            let iovec = &mut self.iovecs[index];
            *iovec = libc::iovec {
                iov_base: buffer.as_mut_ptr().cast(),
                iov_len: buffer.len().min(self.bytes_max),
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

    /// What the kernel said about a datagram it has just received.
    #[inline]
    fn record(&self, index: usize, drops: &mut Option<u32>) -> DatagramRecord {
        let received = &self.headers[index];
        let length = (received.msg_len as usize).min(self.bytes_max);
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
                        *drops = Some(ptr::read_unaligned(value.cast::<u32>()));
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
        DatagramRecord { from, length, segment, truncated }
    }
}

impl Writer {
    pub fn new() -> Writer {
        Writer {
            iovecs: vec![NO_IOVEC; MESSAGES].into(),
            headers: vec![no_header(); MESSAGES].into(),
            names: vec![Name::from(NOWHERE); MESSAGES].into(),
            controls: vec![Control::EMPTY; MESSAGES].into(),
        }
    }

    /// Hands up to [`MESSAGES`] messages to the kernel. Returns how many it took, at least one, or why it refused the
    /// first.
    #[inline]
    pub fn write(&mut self, socket: &UdpSocket, messages: &[PacketRun]) -> io::Result<usize> {
        for (index, message) in messages.iter().enumerate() {
            self.names[index] = message.to.into();
            let base = message.bytes.as_ptr().cast_mut().cast();
            self.iovecs[index] = libc::iovec { iov_base: base, iov_len: message.bytes.len() };
            let header = &mut self.headers[index].msg_hdr;
            header.msg_name = ptr::from_mut(&mut self.names[index]).cast();
            header.msg_namelen = Name::length(Some(message.to));
            header.msg_iov = &mut self.iovecs[index];
            header.msg_iovlen = 1;
            header.msg_control = ptr::null_mut();
            header.msg_controllen = 0;
            if message.packet_count() > 1 {
                // Below RUN_BYTES_MAX, because a message holds more than one packet.
                self.controls[index] = Control::segment(message.segment as u16);
                header.msg_control = ptr::from_mut(&mut self.controls[index]).cast();
                header.msg_controllen = SEGMENT_CONTROL_BYTES as _;
            }
        }
        let count = messages.len();
        let headers = self.headers[..count].as_mut_ptr();
        // SAFETY: the first `count` headers were written above. They point to the names, iovecs and
        // control blocks with the same index, which `self` owns and which are mutably borrowed for
        // the call. They also point to the bytes of `messages`, borrowed for longer than the call.
        // The kernel only reads these, so the cast to a mutable pointer is sound. It writes
        // `msg_len`.
        let taken = unsafe { libc::sendmmsg(socket.as_raw_fd(), headers, count as _, 0) };
        usize::try_from(taken).map_err(|_| io::Error::last_os_error())
    }
}

/// Fails unless the kernel knows UDP_SEGMENT, as since Linux 4.18. An older one ignores it in a message.
pub(crate) fn check_segmentation(socket: &UdpSocket) -> io::Result<()> {
    option::<libc::c_int>(socket, libc::SOL_UDP, libc::UDP_SEGMENT).map(drop)
}
