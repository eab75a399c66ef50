//! Standard input of a client: chunks of whole lines, at a bounded rate.
//!
//! A thread reads stdin. It blocks while the client cannot take more, so back-pressure reaches the
//! program that feeds the pipe. A line over the limit is refused before any byte of it is
//! submitted.

use crate::poller::Poller;
use core::ops::{Deref, Range};
use paxos_core::limits::VALUE_MAX;
use std::io::{self, Read};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, SyncSender, channel, sync_channel};
use std::time::{Duration, Instant};

/// Bytes per read of stdin.
const READ: usize = 64 << 10;
/// Chunks that wait between the threads. With the one being filled and the one being taken there
/// are 6, of 64 KiB or, with long lines, up to 1 MiB.
const CHUNKS: usize = 4;
/// With a rate, lines pass in steps of at least this time.
const PACE: Duration = Duration::from_millis(5);
/// How long to wait when a read that should block does not.
const BUSY: Duration = Duration::from_millis(1);

/// What stdin brought.
#[derive(Debug)]
pub enum StdinInput {
    /// Whole lines, each with its newline.
    Lines(Chunk),
    /// The same for lines that are left out at the beginning. No rate applies to them.
    Skipped(Chunk),
    /// The next line was longer than a value may be, and was left out. `skip`: so many of the lines that
    /// are left out at the beginning come after it.
    TooLong { skip: u64 },
    /// The end of the input, or an error that ended it.
    End(io::Result<()>),
}

/// Whole lines, in a buffer that goes back to the reader.
#[derive(Debug, Default)]
pub struct Chunk {
    bytes: Vec<u8>,
    whole: Range<usize>,
}

impl Deref for Chunk {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.bytes[self.whole.clone()]
    }
}

/// The reactor's end of stdin.
pub struct Stdin {
    passed: Receiver<StdinInput>,
    used: Sender<Vec<u8>>,
}

impl Stdin {
    /// The next input, if there is one.
    pub fn take(&mut self) -> Option<StdinInput> {
        self.passed.try_recv().ok()
    }

    /// Returns a chunk's buffer to the reader.
    pub fn give_back(&self, chunk: Chunk) {
        let _ = self.used.send(chunk.bytes); // the reader may have ended
    }
}

/// Starts the thread, which wakes `poller` for every input. `rate` bounds the values per second. The
/// first `skip` lines are left out.
pub fn start(source: impl Read + Send + 'static, rate: Option<u32>, skip: u64, poller: Arc<Poller>) -> Stdin {
    let (sender, passed) = sync_channel(CHUNKS);
    let (used, back) = channel();
    let reader = StdinReader {
        source: Box::new(source),
        sender,
        back,
        poller,
        rate: rate.map(RateLimit::new),
        skip,
        chunk: Vec::new(),
        begun: 0,
        skipping: false,
    };
    std::thread::Builder::new()
        .name("stdin".into())
        .spawn(move || reader.run())
        .expect("the system starts one thread");
    Stdin { passed, used }
}

/// Cuts the input into lines.
struct StdinReader {
    source: Box<dyn Read + Send>,
    sender: SyncSender<StdinInput>,
    back: Receiver<Vec<u8>>,
    poller: Arc<Poller>,
    rate: Option<RateLimit>,
    /// How many more lines to leave out.
    skip: u64,
    /// The buffer of the next read. It starts with `begun` bytes of a line whose end was not read
    /// yet.
    chunk: Vec<u8>,
    begun: usize,
    /// The present line is too long and was refused, so its rest is skipped.
    skipping: bool,
}

/// The reactor has ended, so nobody needs more input.
struct ReactorGone;

impl StdinReader {
    /// Reads until the input or the reactor ends.
    fn run(mut self) -> Result<(), ReactorGone> {
        loop {
            if self.chunk.len() < self.begun + READ {
                self.chunk.resize(self.begun + READ, 0);
            }
            // Read no more than one block, even if long lines have left a larger buffer: `block` relies
            // on it.
            match self.source.read(&mut self.chunk[self.begun..self.begun + READ]) {
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                // Another process has made stdin non-blocking.
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => std::thread::sleep(BUSY),
                Err(error) => return self.end(Err(error)),
                Ok(0) => return self.end(Ok(())),
                Ok(length) => self.block(self.begun + length)?,
            }
        }
    }

    fn end(&mut self, how: io::Result<()>) -> Result<(), ReactorGone> {
        if how.is_ok() && self.begun > 0 {
            self.chunk[self.begun] = b'\n'; // the last line has no newline; the read that found the end left room
            self.block(self.begun + 1)?;
        }
        self.send(StdinInput::End(how))
    }

    /// The chunk is filled up to `end`. Sends its whole lines.
    fn block(&mut self, end: usize) -> Result<(), ReactorGone> {
        let new = &self.chunk[self.begun..end];
        let Some(last) = memchr::memrchr(b'\n', new) else {
            self.begun = if self.skipping { 0 } else { end };
            return self.refuse_if_long();
        };
        let last = self.begun + last + 1;
        // Only the first line can be too long: all others are shorter than a block.
        let first = self.begun + memchr::memchr(b'\n', new).map_or(last, |first| first + 1);
        self.begun = first - 1;
        self.refuse_if_long()?;
        let whole = if core::mem::take(&mut self.skipping) { first } else { 0 }..last;
        let mut next = self.next_buffer();
        self.begun = end - last;
        next.resize(next.len().max(self.begun + READ), 0);
        next[..self.begun].copy_from_slice(&self.chunk[last..end]);
        let chunk = core::mem::replace(&mut self.chunk, next);
        self.paced(Chunk { bytes: chunk, whole })
    }

    /// Refuses the present line if it is too long and was not refused yet.
    fn refuse_if_long(&mut self) -> Result<(), ReactorGone> {
        if self.begun <= VALUE_MAX || self.skipping {
            return Ok(());
        }
        (self.skipping, self.begun) = (true, 0);
        self.send(StdinInput::TooLong { skip: self.skip })
    }

    /// Sends lines no faster than the rate allows.
    fn paced(&mut self, mut chunk: Chunk) -> Result<(), ReactorGone> {
        if self.skip > 0 {
            let most = usize::try_from(self.skip).unwrap_or(usize::MAX);
            let ends = memchr::memchr_iter(b'\n', &chunk).take(most);
            let (count, end) = ends.fold((0, 0), |(count, _), at| (count + 1, at + 1));
            self.skip -= count;
            let mut skipped = self.next_buffer();
            skipped.clear();
            skipped.extend_from_slice(&chunk[..end]);
            chunk.whole.start += end;
            self.send(StdinInput::Skipped(Chunk { bytes: skipped, whole: 0..end }))?;
        }
        if chunk.is_empty() {
            return Ok(());
        }
        let Some(mut rate) = self.rate.take() else {
            return self.send(StdinInput::Lines(chunk));
        };
        let mut rest = &chunk[..];
        while !rest.is_empty() {
            let lines = rate.wait();
            let end = memchr::memchr_iter(b'\n', rest).take(lines).last().map_or(rest.len(), |at| at + 1);
            rate.used(memchr::memchr_iter(b'\n', &rest[..end]).count());
            let mut part = self.next_buffer();
            part.resize(part.len().max(end), 0);
            part[..end].copy_from_slice(&rest[..end]);
            self.send(StdinInput::Lines(Chunk { bytes: part, whole: 0..end }))?;
            rest = &rest[end..];
        }
        self.rate = Some(rate);
        Ok(())
    }

    /// A buffer that was given back, or a new one.
    fn next_buffer(&self) -> Vec<u8> {
        self.back.try_recv().unwrap_or_default()
    }

    fn send(&self, input: StdinInput) -> Result<(), ReactorGone> {
        self.sender.send(input).map_err(|_| ReactorGone)?;
        let _ = self.poller.notify(); // fails only if the reactor has ended, and then so does the next send
        Ok(())
    }
}

/// Lets a number of lines pass per second, evenly.
struct RateLimit {
    per_second: f64,
    begun: Instant,
    passed: f64,
}

impl RateLimit {
    fn new(rate: u32) -> RateLimit {
        RateLimit { per_second: rate.into(), begun: Instant::now(), passed: 0.0 }
    }

    /// Waits until at least one line may pass. Returns how many may.
    fn wait(&mut self) -> usize {
        loop {
            let allowed = self.begun.elapsed().as_secs_f64() * self.per_second + 1.0 - self.passed;
            if allowed >= 1.0 {
                // Unused time counts for a tenth of a second at most, so a pause is not followed by
                // a burst.
                let most = (self.per_second / 10.0).max(1.0);
                if allowed > most {
                    self.passed += allowed - most;
                }
                return allowed.min(most) as usize;
            }
            let missing = Duration::from_secs_f64((1.0 - allowed) / self.per_second);
            std::thread::sleep(missing.max(PACE));
        }
    }

    fn used(&mut self, lines: usize) {
        self.passed += lines as f64;
    }
}

#[cfg(test)]
mod tests;
