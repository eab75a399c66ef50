//! The format of a snapshot, on disk and in a transfer.
//!
//! A snapshot is a sequence of frames, each with its length and a checksum that also covers its place
//! in the sequence. The first one names the position behind which the replica goes on, and an empty one
//! is the last. If a length follows the position, that many bytes of bookkeeping precede the state.
//! Release 0.2 takes such a snapshot for a newer format.

use crate::protocol::safety::value_list::Position;
use crate::pure_std::io::{self, ErrorKind, Read, Write};
use alloc::format;
use alloc::string::ToString;
use alloc::vec;
use alloc::vec::Vec;
use twox_hash::XxHash3_64;

/// Bytes of a full frame.
const FRAME: usize = 1 << 20;
/// What a frame begins with: its length and its checksum.
const FRONT: usize = 12;
/// The version of the format is the seed of the first checksum.
const VERSION: u64 = 0x7061_786f_7300_0001;
/// How many later versions a reader tells from damage.
const LATER_VERSIONS: u64 = 255;

/// What a snapshot holds beside the state machine's bytes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotHead {
    /// The last command.
    pub position: Position,
    /// See [`super::Service::bookkeeping`].
    pub bookkeeping: Vec<u8>,
}

impl From<Position> for SnapshotHead {
    fn from(position: Position) -> SnapshotHead {
        SnapshotHead { position, bookkeeping: Vec::new() }
    }
}

/// Writes the frames of a snapshot.
pub struct SnapshotWriter<W> {
    to: W,
    /// The next frame, behind room for what it begins with.
    frame: Vec<u8>,
    number: u64,
    /// Part of a frame may be written. A state machine that ignores the error must not finish the snapshot.
    failure: Option<ErrorKind>,
}

impl<W: Write> SnapshotWriter<W> {
    pub fn new(to: W, head: impl Into<SnapshotHead>) -> io::Result<SnapshotWriter<W>> {
        let SnapshotHead { position, bookkeeping } = head.into();
        let mut writer = SnapshotWriter { to, frame: vec![0; FRONT], number: 0, failure: None };
        let text = match bookkeeping.len() {
            0 => position.to_string(),
            length => format!("{position} {length}"),
        };
        writer.frame.extend_from_slice(text.as_bytes());
        writer.end_frame()?;
        writer.write_all(&bookkeeping)?;
        Ok(writer)
    }

    fn end_frame(&mut self) -> io::Result<()> {
        if let Some(kind) = self.failure {
            return Err(kind.into());
        }
        let (front, bytes) = self.frame.split_at_mut(FRONT);
        front[..4].copy_from_slice(&(bytes.len() as u32).to_be_bytes());
        front[4..].copy_from_slice(&checksum(self.number, bytes).to_be_bytes());
        self.to.write_all(&self.frame).inspect_err(|error| self.failure = Some(error.kind()))?;
        self.frame.truncate(FRONT);
        self.number += 1;
        Ok(())
    }

    /// Writes the last frame.
    pub fn finish(mut self) -> io::Result<W> {
        if self.frame.len() > FRONT {
            self.end_frame()?;
        }
        self.end_frame()?;
        Ok(self.to)
    }
}

impl<W: Write> Write for SnapshotWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.frame.len() == FRONT + FRAME {
            self.end_frame()?;
        }
        let taken = bytes.len().min(FRONT + FRAME - self.frame.len());
        self.frame.extend_from_slice(&bytes[..taken]);
        Ok(taken)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(()) // a frame is written when it is full
    }
}

/// Reads a snapshot, and finds any damage before it hands out what is damaged.
pub struct SnapshotReader<R> {
    from: R,
    /// The replica goes on behind this position.
    pub position: Position,
    /// See [`SnapshotHead`].
    pub bookkeeping: Vec<u8>,
    frame: Vec<u8>,
    taken: usize,
    number: u64,
    ended: bool,
    /// Every read after an error fails, too.
    failure: Option<ErrorKind>,
    /// Bytes of the state that were read.
    pub length: u64,
}

impl<R: Read> SnapshotReader<R> {
    /// Fails with [`ErrorKind::Unsupported`] if a later release wrote the snapshot.
    pub fn new(from: R) -> io::Result<SnapshotReader<R>> {
        let mut reader = SnapshotReader {
            from,
            position: Position::START,
            bookkeeping: Vec::new(),
            frame: Vec::new(),
            taken: 0,
            number: 0,
            ended: false,
            failure: None,
            length: 0,
        };
        reader.next_frame()?;
        let text = core::str::from_utf8(&reader.frame).map_err(|_| too_new())?;
        let (position, length) = text.split_once(' ').unwrap_or((text, "0"));
        let (position, length) = position.parse().ok().zip(length.parse().ok()).ok_or_else(too_new)?;
        reader.taken = reader.frame.len();
        let mut bookkeeping = Vec::new();
        if reader.by_ref().take(length).read_to_end(&mut bookkeeping)? as u64 != length {
            return Err(damaged());
        }
        Ok(SnapshotReader { position, bookkeeping, ..reader })
    }

    /// Verifies the rest of the snapshot, and returns the length of the state.
    pub fn finish(mut self) -> io::Result<u64> {
        while !self.ended {
            self.length += self.frame.len().saturating_sub(self.taken) as u64;
            self.next_frame()?;
        }
        Ok(self.length)
    }

    fn next_frame(&mut self) -> io::Result<()> {
        if let Some(kind) = self.failure {
            return Err(kind.into());
        }
        self.read_frame().map_err(|error| {
            // A state machine may take `UnexpectedEof` for the regular end of its records.
            let error = match error.kind() {
                ErrorKind::UnexpectedEof if self.number > 0 => {
                    io::Error::new(ErrorKind::InvalidData, "the snapshot is incomplete")
                }
                _ => error,
            };
            (self.failure, self.taken) = (Some(error.kind()), self.frame.len());
            error
        })
    }

    fn read_frame(&mut self) -> io::Result<()> {
        let mut front = [0; FRONT];
        self.from.read_exact(&mut front)?;
        let length = u32::from_be_bytes([front[0], front[1], front[2], front[3]]) as usize;
        if length > FRAME {
            return Err(damaged());
        }
        self.frame.resize(length, 0);
        self.from.read_exact(&mut self.frame)?;
        let matches = |number| front[4..] == checksum(number, &self.frame).to_be_bytes();
        if !matches(self.number) {
            let is_newer = self.number == 0 && (1..=LATER_VERSIONS).any(matches);
            return Err(if is_newer { too_new() } else { damaged() });
        }
        (self.taken, self.number, self.ended) = (0, self.number + 1, length == 0);
        Ok(())
    }
}

impl<R: Read> Read for SnapshotReader<R> {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        if self.taken == self.frame.len() && !self.ended {
            self.next_frame()?;
        }
        let length = to.len().min(self.frame.len() - self.taken);
        to[..length].copy_from_slice(&self.frame[self.taken..][..length]);
        self.taken += length;
        self.length += length as u64;
        Ok(length)
    }
}

fn checksum(number: u64, frame: &[u8]) -> u64 {
    XxHash3_64::oneshot_with_seed(VERSION.wrapping_add(number), frame)
}

fn damaged() -> io::Error {
    io::Error::new(ErrorKind::InvalidData, "the snapshot is damaged")
}

fn too_new() -> io::Error {
    io::Error::new(ErrorKind::Unsupported, "the snapshot has a newer format; use the release that wrote it")
}

#[cfg(test)]
mod tests {
    use super::*;

    const POSITION: Position = Position::new(7, 8, 9);

    fn snapshot(state: &[u8]) -> Vec<u8> {
        let mut writer = SnapshotWriter::new(Vec::new(), POSITION).unwrap();
        writer.write_all(state).unwrap();
        writer.finish().unwrap()
    }

    fn restored(snapshot: &[u8]) -> io::Result<(Position, Vec<u8>)> {
        let mut reader = SnapshotReader::new(snapshot)?;
        let mut state = Vec::new();
        reader.read_to_end(&mut state)?;
        Ok((reader.position, state))
    }

    #[test]
    fn a_state_of_any_length_comes_back() {
        for length in [0, 1, FRAME - 1, FRAME, FRAME + 1, 3 * FRAME] {
            let state: Vec<u8> = (0..length).map(|at| (at * 7 + at / 253) as u8).collect();
            assert!(restored(&snapshot(&state)).unwrap() == (POSITION, state), "{length}");
        }
    }

    #[test]
    fn bookkeeping_of_any_length_stays_apart_from_the_state() {
        for length in [1, FRAME, FRAME + 1] {
            let head = SnapshotHead { position: POSITION, bookkeeping: vec![7; length] };
            let mut writer = SnapshotWriter::new(Vec::new(), head.clone()).unwrap();
            writer.write_all(b"state").unwrap();
            let whole = writer.finish().unwrap();
            assert!(SnapshotReader::new(&whole[..]).unwrap().bookkeeping == head.bookkeeping);
            assert_eq!(restored(&whole).unwrap(), (POSITION, b"state".into()));
        }
    }

    #[test]
    fn whatever_is_cut_or_changed_is_found() {
        let whole = snapshot(b"some state");
        for at in 0..whole.len() {
            assert!(restored(&whole[..at]).is_err(), "cut at {at}");
            let mut changed = whole.clone();
            changed[at] ^= 1;
            assert!(restored(&changed).is_err(), "changed at {at}");
        }
    }

    #[test]
    fn frames_in_another_order_are_found() {
        let state = [[1; FRAME], [2; FRAME]].concat();
        let mut snapshot = snapshot(&state);
        let first = FRONT + POSITION.to_string().len();
        let (one, other) = snapshot[first..].split_at_mut(FRONT + FRAME);
        one.swap_with_slice(&mut other[..FRONT + FRAME]);
        assert_eq!(restored(&snapshot).unwrap_err().kind(), ErrorKind::InvalidData);
    }

    #[test]
    fn ignored_errors_still_fail_the_snapshot() {
        let mut changed = snapshot(b"some state");
        let last = changed.len() - FRONT - 1;
        changed[last] ^= 1;
        let mut reader = SnapshotReader::new(&changed[..]).unwrap();
        assert!(reader.read(&mut [0; 4]).is_err() && reader.read(&mut [0; 4]).is_err());
        assert!(reader.finish().is_err());

        let (mut small, mut large) = ([0; 100], vec![0; 2 * FRAME]);
        let mut writer = SnapshotWriter::new(&mut small[..], POSITION).unwrap();
        writer.write_all(&vec![1; FRAME + 1]).unwrap_err();
        writer.to = &mut large;
        assert!(writer.finish().is_err());
    }
}
