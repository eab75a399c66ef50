//! A medium for tools that look at a log. It lets [`Journal::open`](super::Journal::open) run unchanged.

use super::Trim;
use super::medium::{Medium, SegmentSource};
use crate::pure_std::io;
use alloc::vec::Vec;

/// The segments of a log that can be opened.
pub trait SegmentReader: SegmentSource {
    /// See [`Medium::segment_len`].
    fn segment_len(&self) -> u64;
}

/// Drops every change. Opening a log tidies up after a crash, and reads back only a segment that it has made.
#[derive(Debug)]
pub struct ReadOnly<S> {
    pub source: S,
    /// The segment that it pretends to have made.
    made: Option<u64>,
}

impl<S> ReadOnly<S> {
    pub fn new(source: S) -> ReadOnly<S> {
        ReadOnly { source, made: None }
    }
}

impl<S: SegmentReader> SegmentSource for ReadOnly<S> {
    fn segments(&mut self) -> io::Result<Vec<u64>> {
        self.source.segments()
    }

    fn length(&mut self, segment: u64) -> io::Result<u64> {
        self.source.length(segment)
    }

    fn read_at(&mut self, segment: u64, offset: u64, bytes: &mut [u8]) -> io::Result<()> {
        if self.made == Some(segment) {
            bytes.fill(0);
            return Ok(());
        }
        self.source.read_at(segment, offset, bytes)
    }

    fn has_held_log(&mut self) -> bool {
        self.source.has_held_log()
    }
}

impl<S: SegmentReader> Medium for ReadOnly<S> {
    fn segment_len(&self) -> u64 {
        self.source.segment_len()
    }

    fn prepare(&mut self, _: u64) -> bool {
        true
    }

    fn create(&mut self, segment: u64) -> io::Result<bool> {
        self.made = Some(segment);
        Ok(true)
    }

    fn write(&mut self, _: u64, _: u64, _: &[u8]) -> io::Result<()> {
        Ok(())
    }

    fn sync(&mut self, _: u64) -> io::Result<()> {
        Ok(())
    }

    fn delete(&mut self, _: Trim) {}

    fn set_aside(&mut self, _: u64) -> io::Result<()> {
        Ok(())
    }
}
