//! A buffered reader that knows its position in the file, and can return to the start of a record.

use super::{CaptureError, RECORD_MAX};
use std::io::{self, Read};

/// Bytes of the buffer at first. It holds several of the largest datagrams, and fits in a
/// processor's cache.
const ROOM: usize = 256 << 10;
/// Bytes of the buffer after the first record that does not fit. Few files have one.
const ROOM_MAX: usize = RECORD_MAX + ROOM;

/// Reads records. It reads from the file only when the buffer holds fewer bytes than requested.
pub struct RecordReader<R> {
    reader: R,
    buffer: Vec<u8>,
    /// The current record begins here in `buffer`, or behind the bytes of it that were skipped.
    kept: usize,
    /// `buffer[start..end]` was read from the file, but not yet taken.
    start: usize,
    end: usize,
    /// Bytes still to be skipped before the next record.
    passing: usize,
    /// The offset of `start` in the file.
    offset: u64,
    /// The offset of the current record in the file.
    record_at: u64,
}

impl<R: Read> RecordReader<R> {
    pub fn new(reader: R) -> RecordReader<R> {
        let buffer = vec![0; ROOM];
        RecordReader { reader, buffer, kept: 0, start: 0, end: 0, passing: 0, offset: 0, record_at: 0 }
    }

    pub fn reader(&mut self) -> &mut R {
        &mut self.reader
    }

    /// Begins a record. Returns false at the end of the file.
    pub fn begin_record(&mut self) -> Result<bool, CaptureError> {
        self.pass()?;
        (self.kept, self.record_at) = (self.start, self.offset);
        Ok(!self.peek(1)?.is_empty())
    }

    /// Returns to the start of the current record, because the file does not contain all of it yet.
    /// Skipped bytes stay skipped.
    pub fn rewind(&mut self) {
        self.offset -= (self.start - self.kept) as u64;
        self.start = self.kept;
    }

    /// The offset of the current record in the file.
    pub fn record_at(&self) -> u64 {
        self.record_at
    }

    /// The next `wanted` bytes, without taking them. There are fewer only at the end of the file.
    pub fn peek(&mut self, wanted: usize) -> Result<&[u8], CaptureError> {
        assert!(
            wanted <= RECORD_MAX,
            "asked for {wanted} bytes at once: lengths are checked before they are asked for"
        );
        while self.end - self.start < wanted && self.read()? > 0 {}
        let end = self.end.min(self.start + wanted);
        Ok(&self.buffer[self.start..end])
    }

    /// The next `wanted` bytes of the current record, without taking them.
    pub fn peek_whole(&mut self, wanted: usize) -> Result<&[u8], CaptureError> {
        let found = self.peek(wanted)?.len();
        if found < wanted {
            return Err(self.cut(wanted - found));
        }
        Ok(&self.buffer[self.start..self.start + wanted])
    }

    /// Takes the next `wanted` bytes of the current record.
    pub fn take(&mut self, wanted: usize) -> Result<&[u8], CaptureError> {
        self.peek_whole(wanted)?;
        let from = self.start;
        self.advance(wanted);
        Ok(&self.buffer[from..from + wanted])
    }

    /// Skips the rest of the current record, `count` bytes. They need not fit in the buffer.
    pub fn skip(&mut self, count: usize) -> Result<(), CaptureError> {
        self.passing = count;
        self.pass()
    }

    fn pass(&mut self) -> Result<(), CaptureError> {
        while self.passing > 0 {
            if self.peek(1)?.is_empty() {
                return Err(self.cut(self.passing));
            }
            let step = self.passing.min(self.end - self.start);
            self.advance(step);
            self.passing -= step;
            self.kept = self.start;
        }
        Ok(())
    }

    fn advance(&mut self, count: usize) {
        self.start += count;
        self.offset += count as u64;
    }

    fn cut(&self, missing: usize) -> CaptureError {
        let at = self.offset + (self.end - self.start) as u64;
        CaptureError::Cut { at, record_at: self.record_at, missing }
    }

    /// Reads once from the file. Returns how many bytes came, or 0 at the end.
    fn read(&mut self) -> Result<usize, CaptureError> {
        if self.kept == self.end {
            (self.kept, self.start, self.end) = (0, 0, 0);
        } else if self.end == self.buffer.len() {
            if self.kept == 0 {
                self.buffer.resize(ROOM_MAX, 0);
            }
            self.buffer.copy_within(self.kept..self.end, 0);
            (self.kept, self.start, self.end) = (0, self.start - self.kept, self.end - self.kept);
        }
        loop {
            match self.reader.read(&mut self.buffer[self.end..]) {
                Ok(count) => {
                    self.end += count;
                    return Ok(count);
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(CaptureError::Io(error)),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_come_in_order_across_the_end_of_the_buffer() {
        let file: Vec<u8> = (0..3 * ROOM_MAX as u32).map(|at| (at % 251) as u8).collect();
        let mut input = RecordReader::new(&file[..]);
        let mut at = 0;
        for step in [1, RECORD_MAX, 7, RECORD_MAX - 1, 100_000] {
            assert!(input.begin_record().expect("it is there"));
            assert_eq!(input.take(step).expect("it is there"), &file[at..at + step]);
            at += step;
        }
        input.skip(500_000).expect("it is there");
        at += 500_000;
        assert!(input.begin_record().expect("it is there"));
        let rest = input.peek(RECORD_MAX).expect("a slice can be read").len();
        assert_eq!(rest, RECORD_MAX.min(file.len() - at));
    }

    #[test]
    fn a_cut_is_told_with_its_place() {
        let mut input = RecordReader::new(&[0; 100][..]);
        input.take(60).expect("it is there");
        assert!(input.begin_record().expect("a slice can be read"));
        input.take(10).expect("it is there");
        let told = |error| matches!(error, Err(CaptureError::Cut { at: 100, record_at: 60, missing: 7 }));
        assert!(told(input.take(37).map(drop)));
        assert!(told(input.skip(37)));
    }

    /// Gives what there is, then says that it would have to wait.
    struct Growing<'a>(&'a [u8]);

    impl Read for Growing<'_> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            match self.0.read(buffer) {
                Ok(0) => Err(io::ErrorKind::WouldBlock.into()),
                read => read,
            }
        }
    }

    #[test]
    fn a_record_that_is_not_all_there_is_read_again_from_its_start() {
        let file: Vec<u8> = (0..ROOM + 100).map(|at| (at % 251) as u8).collect();
        let mut input = RecordReader::new(Growing(&file[..70]));
        input.take(60).expect("it is there");
        for known in [70, 80, ROOM + 20] {
            input.reader().0 = &file[input.end..known];
            assert!(input.begin_record().expect("it is there"));
            input.take(5).expect("it is there");
            assert!(matches!(input.take(ROOM), Err(CaptureError::Io(_))));
            input.rewind();
        }
        input.reader().0 = &file[ROOM + 20..];
        assert!(input.begin_record().expect("it is there"));
        assert_eq!(input.record_at(), 60);
        assert_eq!(input.take(ROOM).expect("it is there"), &file[60..60 + ROOM]);
    }
}
