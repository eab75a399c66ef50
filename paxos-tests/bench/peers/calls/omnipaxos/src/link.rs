//! A full mesh of nonblocking TCP connections that carry length-prefixed messages.

use crate::Command;
use anyhow::{Result, bail};
use member::Setup;
use omnipaxos::messages::Message;
use rustix::event::{PollFd, PollFlags};
use std::io::{ErrorKind, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::ops::Range;
use std::thread;
use std::time::Duration;

const READ_SIZE: usize = 256 << 10;

pub struct Link {
    pub peer: u64,
    stream: TcpStream,
    input: Vec<u8>,
    unread: Range<usize>,
    output: Vec<u8>,
    written: usize,
}

/// Connects to the lower ids, and accepts the higher ones.
pub fn connect_all(setup: &Setup) -> Result<Vec<Link>> {
    let listener = TcpListener::bind(setup.address_of(setup.id))?;
    let mut links = Vec::new();
    for peer in 1..setup.id {
        let attempt = |_| {
            thread::sleep(Duration::from_millis(10));
            TcpStream::connect(setup.address_of(peer)).ok()
        };
        let Some(mut stream) = (0..3000).find_map(attempt) else { bail!("server {peer} does not listen") };
        stream.write_all(&setup.id.to_le_bytes())?;
        links.push(Link::new(peer, stream)?);
    }
    while links.len() < setup.ids().len() - 1 {
        let (mut stream, mut peer) = (listener.accept()?.0, [0; 2]);
        stream.read_exact(&mut peer)?;
        links.push(Link::new(u16::from_le_bytes(peer), stream)?);
    }
    Ok(links)
}

impl Link {
    fn new(peer: u16, stream: TcpStream) -> Result<Link> {
        stream.set_nodelay(true)?;
        stream.set_nonblocking(true)?;
        Ok(Link {
            peer: peer.into(),
            stream,
            input: Vec::new(),
            unread: 0..0,
            output: Vec::new(),
            written: 0,
        })
    }

    pub fn poll_fd(&self) -> PollFd<'_> {
        let flags = if self.output.is_empty() { PollFlags::IN } else { PollFlags::IN | PollFlags::OUT };
        PollFd::new(&self.stream, flags)
    }

    pub fn queue(&mut self, message: &Message<Command>) -> Result<()> {
        let start = self.output.len();
        self.output.extend([0; 4]);
        postcard::to_extend(message, &mut self.output)?;
        if member::FEATURES.is_checked {
            let proof = crate::front::proof(&self.output[start + 4..]);
            self.output.extend(proof);
        }
        let length = u32::try_from(self.output.len() - start - 4)?;
        self.output[start..start + 4].copy_from_slice(&length.to_le_bytes());
        Ok(())
    }

    pub fn flush(&mut self) -> Result<()> {
        while self.written < self.output.len() {
            match self.stream.write(&self.output[self.written..]) {
                Ok(length) => self.written += length,
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(()),
                Err(error) => return Err(error.into()),
            }
        }
        self.output.clear();
        self.written = 0;
        Ok(())
    }

    /// Reads what has arrived.
    pub fn fill(&mut self) -> Result<()> {
        if self.unread.start > 0 {
            self.input.copy_within(self.unread.clone(), 0);
            self.unread = 0..self.unread.len();
        }
        if self.input.len() < self.unread.end + READ_SIZE {
            self.input.resize(2 * (self.unread.end + READ_SIZE), 0);
        }
        match self.stream.read(&mut self.input[self.unread.end..]) {
            Ok(0) => bail!("server {} has ended", self.peer),
            Ok(length) => self.unread.end += length,
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }

    pub fn next_message(&mut self) -> Result<Option<Message<Command>>> {
        let Some((length, rest)) = self.input[self.unread.clone()].split_first_chunk() else {
            return Ok(None);
        };
        let Some(message) = rest.get(..u32::from_le_bytes(*length) as usize) else { return Ok(None) };
        self.unread.start += 4 + message.len();
        if member::FEATURES.is_checked {
            let (body, proof) = message.split_at(message.len() - 16);
            anyhow::ensure!(crate::front::proof(body) == proof, "a message is damaged");
        }
        Ok(Some(postcard::from_bytes(message)?))
    }
}
