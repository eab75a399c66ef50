//! The format of a backup: one file that is written as a stream.
//!
//! After [`MAGIC`] come frames, each with a kind, a length and a checksum that is seeded with the one
//! before. Batches and states mix as they arrived. The last two frames say which of them count, so a
//! file that is cut short never passes, and a writer never has to go back.
//!
//! A reader skips the kinds that it does not know, and refuses a manifest with an unknown ending.

use super::contents::Contents;
use crate::pure_std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use alloc::format;
use alloc::vec::Vec;
use core::fmt;
use wire::Batch;
use zerocopy::byteorder::big_endian::{U16, U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes};

pub const MAGIC: [u8; 16] = *b"paxos backup 1\n\0";
/// The longest body of a frame.
pub const FRAME: usize = 1 << 20;

/// Batches of consecutive instances, each after its length.
const BATCHES: u8 = 1;
/// Bytes of the state with the stream number 0.
const FIRST_STATE: u8 = 2;
const MANIFEST: u8 = 3;
/// A stream number, and bytes of that state.
const STATE: u8 = 4;
/// The batches so far are void.
const RESTART: u8 = 5;
/// What the manifest of release 0.3 has no room for.
const DETAILS: u8 = 6;
/// The [`SightingRecord`]s for the next frame of batches. Only the segments of an archive have them.
const SIGHTINGS: u8 = 7;

/// A batch was decided between these two times, in milliseconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sighting {
    /// When the archiver was last known to be up to date.
    pub current: u64,
    pub seen: u64,
}

/// It holds from its instance on.
#[derive(FromBytes, IntoBytes, Immutable)]
#[repr(C)]
struct SightingRecord {
    instance: U64,
    current: U64,
    seen: U64,
}

#[derive(FromBytes, IntoBytes, Immutable)]
#[repr(C)]
struct FrameHeader {
    kind: u8,
    length: U32,
    checksum: U64,
}

/// Where a backup goes.
pub trait Sink: Write {
    /// Drops all that was written. Returns false if that is impossible, as with a pipe.
    fn clear(&mut self) -> io::Result<bool>;
}

impl Sink for Vec<u8> {
    fn clear(&mut self) -> io::Result<bool> {
        Vec::clear(self);
        Ok(true)
    }
}

pub struct BackupWriter<W> {
    to: W,
    checksum: u64,
    batches: Vec<u8>,
    sightings: Vec<SightingRecord>,
    streams: u32,
    /// The writer fills in what it knows of the batches.
    pub contents: Contents,
    pub written: u64,
}

impl<W: Sink> BackupWriter<W> {
    pub fn new(mut to: W) -> io::Result<BackupWriter<W>> {
        to.write_all(&MAGIC)?;
        let contents = Contents::default();
        Ok(BackupWriter {
            to,
            checksum: 0,
            batches: Vec::new(),
            sightings: Vec::new(),
            streams: 0,
            contents,
            written: 0,
        })
    }

    /// Adds the batch of the next instance.
    pub fn batch(&mut self, instance: u64, batch: Batch<'_>) -> io::Result<()> {
        let (contents, bytes) = (&mut self.contents, batch.as_bytes());
        if contents.instances.is_empty() {
            contents.instances = instance..instance;
        }
        assert_eq!(contents.instances.end, instance, "a backup has no gaps");
        contents.instances.end += 1;
        contents.longest_batch = contents.longest_batch.max(bytes.len() as u16);
        if self.batches.len() + size_of::<U16>() + bytes.len() > FRAME {
            self.flush_batches()?;
        }
        self.batches.extend_from_slice(&(bytes.len() as u16).to_be_bytes());
        self.batches.extend_from_slice(bytes);
        Ok(())
    }

    /// The same with the time of the batch.
    pub fn timed_batch(&mut self, instance: u64, batch: Batch<'_>, sighting: Sighting) -> io::Result<()> {
        if self.sightings.len() == FRAME / size_of::<SightingRecord>() {
            self.flush_batches()?;
        }
        self.batch(instance, batch)?;
        let (current, seen) = (U64::new(sighting.current), U64::new(sighting.seen));
        if self.sightings.last().is_none_or(|last| (last.current, last.seen) != (current, seen)) {
            self.sightings.push(SightingRecord { instance: instance.into(), current, seen });
        }
        Ok(())
    }

    /// Returns the stream number for another state. It counts only if the contents name it in the end.
    pub fn open_stream(&mut self) -> u32 {
        self.streams += 1;
        self.streams - 1
    }

    /// Adds the next bytes of a state.
    pub fn state(&mut self, stream: u32, bytes: &[u8]) -> io::Result<()> {
        // A reader that wants only the first checkpoint then need not get through the states.
        if !self.batches.is_empty() {
            self.flush_batches()?;
        }
        bytes.chunks(FRAME - size_of::<U32>()).try_for_each(|chunk| match stream {
            0 => self.frame(FIRST_STATE, chunk),
            _ => self.frame(STATE, &[&stream.to_be_bytes(), chunk].concat()),
        })
    }

    /// Makes everything void that was added.
    pub fn restart(&mut self) -> io::Result<()> {
        let restarts = core::mem::take(&mut self.contents).restarts;
        self.batches.clear();
        if self.to.clear()? {
            (self.checksum, self.streams, self.written) = (0, 0, 0);
            return self.to.write_all(&MAGIC);
        }
        self.contents.restarts = restarts + 1;
        self.frame(RESTART, &[])
    }

    /// Ends the file. `contents` may name fewer batches than were added.
    pub fn finish(&mut self, contents: &Contents) -> io::Result<()> {
        self.flush_batches()?;
        self.frame(DETAILS, &contents.details())?;
        self.frame(MANIFEST, &contents.manifest())?;
        self.to.flush()
    }

    pub fn into_sink(self) -> W {
        self.to
    }

    fn flush_batches(&mut self) -> io::Result<()> {
        let sightings = core::mem::take(&mut self.sightings);
        if !sightings.is_empty() {
            self.frame(SIGHTINGS, sightings.as_bytes())?;
        }
        let batches = core::mem::take(&mut self.batches);
        self.frame(BATCHES, &batches)?;
        self.batches = batches;
        self.batches.clear();
        Ok(())
    }

    fn frame(&mut self, kind: u8, body: &[u8]) -> io::Result<()> {
        self.checksum = checksum(self.checksum, kind, body);
        let header = FrameHeader { kind, length: (body.len() as u32).into(), checksum: self.checksum.into() };
        self.written += body.len() as u64;
        self.to.write_all(header.as_bytes())?;
        self.to.write_all(body)
    }
}

/// Reads a backup once from its beginning, and hands out nothing that is damaged. Damage is an error of
/// the kind [`ErrorKind::InvalidData`].
pub struct BackupReader<R> {
    from: R,
    checksum: u64,
    /// Where the next frame begins.
    offset: u64,
    restarts: u32,
    batches: u64,
    /// That of the last batch, and those that follow in its frame, the next one last.
    sighting: Option<Sighting>,
    sightings: Vec<SightingRecord>,
    /// The present frame, and how much of it was taken.
    kind: u8,
    body: Vec<u8>,
    taken: usize,
}

/// One state of a backup.
pub struct StateReader<R> {
    reader: BackupReader<R>,
    stream: u32,
}

impl<R: Read> BackupReader<R> {
    pub fn new(mut from: R) -> io::Result<BackupReader<R>> {
        if read_record::<[u8; 16]>(&mut from)? != MAGIC {
            return Err(invalid(
                "this file is not a backup, is still compressed, or is from a later release",
            ));
        }
        let (offset, body) = (MAGIC.len() as u64, Vec::new());
        Ok(BackupReader {
            from,
            checksum: 0,
            offset,
            restarts: 0,
            batches: 0,
            sighting: None,
            sightings: Vec::new(),
            kind: 0,
            body,
            taken: 0,
        })
    }

    /// Reads only what the file says of itself.
    pub fn contents(mut self) -> io::Result<Contents>
    where
        R: Seek,
    {
        let mut details = None;
        loop {
            let header = self.read_header()?;
            match header.kind {
                DETAILS | MANIFEST => self.read_body(&header)?,
                _ => {
                    self.from.seek(SeekFrom::Current(header.length.get().into()))?;
                    self.pass(&header);
                }
            }
            match header.kind {
                DETAILS => details = Some(core::mem::take(&mut self.body)),
                MANIFEST => return Contents::parse(&self.body, details.as_deref()).ok_or_else(later_release),
                _ => {}
            }
        }
    }

    /// The length of all batches, of which there are `count`. This checks nothing.
    pub fn log_bytes(mut self, count: u64) -> io::Result<u64>
    where
        R: Seek,
    {
        let mut bytes = 0;
        loop {
            let header = self.read_header()?;
            match header.kind {
                MANIFEST => {
                    return Ok(u64::saturating_sub(bytes, count.saturating_mul(size_of::<U16>() as u64)));
                }
                BATCHES => bytes += u64::from(header.length.get()),
                RESTART => bytes = 0,
                _ => {}
            }
            self.from.seek(SeekFrom::Current(header.length.get().into()))?;
            self.pass(&header);
        }
    }

    /// The next of the batches that `contents` names.
    pub fn next_batch(&mut self, contents: &Contents) -> io::Result<Option<Batch<'_>>> {
        if self.batches == contents.instances.end - contents.instances.start {
            return Ok(None);
        }
        while self.kind != BATCHES || self.restarts != contents.restarts || self.taken == self.body.len() {
            self.next_frame()?;
            if self.kind == SIGHTINGS {
                let records = self.body.chunks(size_of::<SightingRecord>()).rev();
                let records: Option<_> =
                    records.map(|bytes| SightingRecord::read_from_bytes(bytes).ok()).collect();
                self.sightings = records.ok_or_else(later_release)?;
            }
        }
        let instance = contents.instances.start + self.batches;
        if let Some(record) = self.sightings.pop_if(|record| record.instance.get() <= instance) {
            self.sighting = Some(Sighting { current: record.current.get(), seen: record.seen.get() });
        }
        let parsed = U16::ref_from_prefix(&self.body[self.taken..]).ok();
        let batch = parsed.and_then(|(length, rest)| Batch::parse(rest.get(..length.get().into())?));
        let batch = batch.ok_or_else(later_release)?;
        self.taken += size_of::<U16>() + batch.as_bytes().len();
        self.batches += 1;
        Ok(Some(batch))
    }

    /// When the last batch was decided, if the file says so.
    pub fn sighting(&self) -> Option<Sighting> {
        self.sighting
    }

    pub fn into_state(self, stream: u32) -> StateReader<R> {
        StateReader { reader: self, stream }
    }

    /// Checks the rest of the file.
    pub fn finish(mut self) -> io::Result<()> {
        while self.check_frame()?.is_some() {}
        Ok(())
    }

    /// Checks the next frame, and returns its length. `None`: the file ends here, as it should.
    pub fn check_frame(&mut self) -> io::Result<Option<u64>> {
        if self.kind != MANIFEST {
            return self.next_frame().map(|()| Some(self.body.len() as u64));
        }
        match self.from.read(&mut [0])? {
            0 => Ok(None),
            _ => Err(self.damaged()),
        }
    }

    fn next_frame(&mut self) -> io::Result<()> {
        if self.kind == MANIFEST {
            return Err(lacks_part());
        }
        let header = self.read_header()?;
        self.read_body(&header)
    }

    fn read_header(&mut self) -> io::Result<FrameHeader> {
        let header: FrameHeader = read_record(&mut self.from)?;
        if header.length.get() as usize > FRAME { Err(self.damaged()) } else { Ok(header) }
    }

    fn read_body(&mut self, header: &FrameHeader) -> io::Result<()> {
        self.kind = 0;
        self.body.resize(header.length.get() as usize, 0);
        self.from.read_exact(&mut self.body).map_err(cut_short)?;
        if header.checksum != checksum(self.checksum, header.kind, &self.body) {
            return Err(self.damaged());
        }
        (self.kind, self.taken) = (header.kind, 0);
        self.pass(header);
        Ok(())
    }

    fn pass(&mut self, header: &FrameHeader) {
        self.checksum = header.checksum.get();
        self.restarts += u32::from(header.kind == RESTART);
        self.offset += size_of::<FrameHeader>() as u64 + u64::from(header.length.get());
    }

    /// The stream of the present frame and where its bytes begin, if it holds a state.
    fn stream(&self) -> Option<(u32, usize)> {
        match self.kind {
            FIRST_STATE => Some((0, 0)),
            STATE => self.body.first_chunk().map(|number| (u32::from_be_bytes(*number), number.len())),
            _ => None,
        }
    }

    fn damaged(&self) -> io::Error {
        invalid(&format!("the backup is damaged after byte {}", self.offset))
    }
}

impl<R: Read> Read for StateReader<R> {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        let reader = &mut self.reader;
        while reader.kind != MANIFEST {
            if let Some((_, begin)) = reader.stream().filter(|(stream, _)| *stream == self.stream)
                && let mut rest @ [_, ..] = &reader.body[begin + reader.taken..]
            {
                let length = rest.read(to)?;
                reader.taken += length;
                return Ok(length);
            }
            reader.next_frame()?;
        }
        Ok(0)
    }
}

fn read_record<T: FromBytes + IntoBytes>(from: &mut impl Read) -> io::Result<T> {
    let mut record = T::new_zeroed();
    from.read_exact(record.as_mut_bytes()).map_err(cut_short)?;
    Ok(record)
}

fn checksum(before: u64, kind: u8, body: &[u8]) -> u64 {
    wire::checksum(before ^ u64::from(kind), body)
}

pub(in crate::procedures) fn invalid(sentence: &str) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, sentence)
}

pub(in crate::procedures) fn lacks_part() -> io::Error {
    invalid("the backup lacks a part of its log")
}

fn later_release() -> io::Error {
    io::Error::new(ErrorKind::InvalidData, LaterRelease)
}

/// Whether this error means that the backup is intact, as far as this release can tell.
pub fn is_of_later_release(error: &io::Error) -> bool {
    error.get_ref().is_some_and(|cause| cause.is::<LaterRelease>())
}

#[derive(Debug)]
struct LaterRelease;

impl fmt::Display for LaterRelease {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the backup needs a later release")
    }
}

impl core::error::Error for LaterRelease {}

fn cut_short(error: io::Error) -> io::Error {
    if error.kind() == ErrorKind::UnexpectedEof { invalid("the backup is truncated") } else { error }
}
