//! One datagram per system call, and one packet per datagram. The sockets must be non-blocking.

use super::needs_linux;
use crate::net::batch::{DATAGRAM_MAX, DatagramRecord, PacketRun, READ_MAX, ReadLimit};
use std::io;
use std::net::UdpSocket;

pub(crate) struct Reader(Box<[u8]>);

pub(crate) struct Writer;

impl Reader {
    pub fn new() -> Reader {
        Reader(vec![0; READ_MAX * DATAGRAM_MAX].into())
    }

    pub fn buffers(&self) -> &[u8] {
        &self.0
    }

    pub fn buffers_mut(&mut self) -> &mut [u8] {
        &mut self.0
    }

    pub fn read(
        &mut self,
        socket: &UdpSocket,
        limit: ReadLimit,
        records: &mut [DatagramRecord],
        _drops: &mut Option<u32>,
    ) -> io::Result<usize> {
        let mut count = 0;
        for (buffer, record) in
            self.0.as_chunks_mut::<DATAGRAM_MAX>().0.iter_mut().zip(records).take(limit.datagrams)
        {
            let (whole, from) = match socket.recv_from(buffer) {
                Ok(datagram) => datagram,
                Err(error) if count == 0 => return Err(error),
                Err(_) => break, // if the error lasts, the next read reports it
            };
            let length = whole.min(limit.bytes);
            *record = DatagramRecord { from, length, segment: length, truncated: length < whole };
            count += 1;
        }
        Ok(count)
    }
}

impl Writer {
    pub fn new() -> Writer {
        Writer
    }

    pub fn write(&mut self, socket: &UdpSocket, messages: &[PacketRun]) -> io::Result<usize> {
        let Some(first) = messages.first() else { return Ok(0) };
        if first.packet_count() > 1 {
            return Err(io::Error::from_raw_os_error(libc::EOPNOTSUPP));
        }
        socket.send_to(first.bytes, first.to).map(|_| 1)
    }
}

pub(crate) fn check_segmentation(_socket: &UdpSocket) -> io::Result<()> {
    needs_linux()
}
