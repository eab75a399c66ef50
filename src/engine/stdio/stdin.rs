//! Standard input of a client: chunks of whole lines, at a bounded rate.
//!
//! A thread reads stdin. It blocks while the client cannot take more, so back-pressure reaches the
//! program that feeds the pipe. A line over the limit is refused before any byte of it is
//! submitted.
//!
//! While little comes, the thread hands the pipe to the reactor, which reads it itself. That saves
//! a value one wake-up of a thread. As soon as much comes, or more than the client can take, the
//! reactor hands the pipe back.

use crate::poller::Poller;
use core::ops::{Deref, Range};
use paxos_core::limits::VALUE_MAX;
use polling::{Event, PollMode};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::fs::File;
use std::io::{self, Read};
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::fs::OpenOptionsExt;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, SyncSender, TryRecvError, channel, sync_channel};
use std::time::{Duration, Instant};

/// Bytes per read of stdin.
const READ: usize = 64 << 10;
/// Chunks that wait between the threads. With the one being filled and the one being taken there
/// are 6, of 64 KiB or, with long lines, up to 1 MiB.
const CHUNKS: usize = 4;
/// With a rate, lines pass in steps of at least this time.
const PACE: Duration = Duration::from_millis(5);
/// After a read of this many bytes the reactor hands the pipe to the thread.
const BUSY_READ: usize = READ / 4;
/// After this time without input the thread hands the pipe to the reactor.
const QUIET: Timespec = Timespec { tv_sec: 0, tv_nsec: 5_000_000 };
/// The file system type of unnamed pipes: `PIPEFS_MAGIC` of linux/magic.h.
const PIPES: rustix::fs::FsWord = 0x5049_5045;
/// How long to wait when a read that should block does not.
const BUSY: Duration = Duration::from_millis(1);
/// The key of stdin in the reactor's poller.
pub const KEY: usize = 1002;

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

/// Where lines come from.
pub enum StdinSource {
    /// Reads block.
    Waiting(Box<dyn Read + Send>),
    /// A pipe whose reads do not block.
    Pipe(File),
}

impl StdinSource {
    /// This process's stdin. An unnamed pipe is opened a second time, so that this process can read
    /// it without blocking while other processes that share the pipe still block. Reads of
    /// everything else block.
    pub fn stdin() -> StdinSource {
        reopen_nonblocking(io::stdin())
            .map_or_else(|| StdinSource::Waiting(Box::new(io::stdin())), StdinSource::Pipe)
    }

    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        match self {
            StdinSource::Waiting(source) => source.read(to),
            StdinSource::Pipe(pipe) => pipe.read(to),
        }
    }

    /// Waits until a read would return something, for `most` at most. Returns whether it would.
    fn wait(&self, most: Option<&Timespec>) -> bool {
        match self {
            StdinSource::Waiting(_) => true,
            // After an interruption or an error the read finds out.
            StdinSource::Pipe(pipe) => poll(&mut [PollFd::new(pipe, PollFlags::IN)], most) != Ok(0),
        }
    }
}

/// Opens an unnamed pipe a second time, for reads that do not block. This does not work for a named
/// FIFO: a process that opens one after its last writer has left never hears of the end.
fn reopen_nonblocking(pipe: impl AsFd) -> Option<File> {
    if rustix::fs::fstatfs(&pipe).ok()?.f_type != PIPES {
        return None;
    }
    let path = format!("/proc/self/fd/{}", pipe.as_fd().as_raw_fd());
    let no_wait = rustix::fs::OFlags::NONBLOCK.bits().cast_signed();
    File::options().read(true).custom_flags(no_wait).open(path).ok()
}

/// The reactor's end of stdin.
pub struct Stdin {
    passed: Receiver<FromThread>,
    used: Sender<Vec<u8>>,
    poller: Arc<Poller>,
    thread: Sender<Box<StdinReader>>,
    /// Present while the reactor reads.
    reader: Option<Box<StdinReader>>,
    /// Whether the reactor has read in this turn.
    read: bool,
}

/// What the thread sends.
enum FromThread {
    Input(StdinInput),
    /// Little comes, so the reactor shall read.
    Reader(Box<StdinReader>),
}

impl Stdin {
    /// A turn of the reactor begins. The reactor reads only once per turn, because the input might
    /// never pause.
    pub fn turn(&mut self) {
        self.read = false;
    }

    /// The next input, if there is one.
    pub fn take(&mut self) -> Option<StdinInput> {
        loop {
            match self.passed.try_recv() {
                Ok(FromThread::Input(input)) => return Some(input),
                Ok(FromThread::Reader(reader)) => self.attach_to_reactor(reader),
                Err(TryRecvError::Disconnected) => return None,
                Err(TryRecvError::Empty) if self.read => return None,
                Err(TryRecvError::Empty) => {
                    self.read = true;
                    // The channel has room for everything that one read sends, so this does not
                    // block.
                    match self.reader.as_mut()?.read() {
                        ReadOutcome::Nothing => return None,
                        ReadOutcome::Bytes(length) if length >= BUSY_READ => self.return_to_thread(),
                        ReadOutcome::Bytes(_) => {}
                        ReadOutcome::End => drop(self.detach_from_reactor()),
                    }
                }
            }
        }
    }

    /// The client cannot take more now. The thread reads a little ahead, and then the program that
    /// feeds the pipe waits.
    pub fn full(&mut self) {
        self.return_to_thread();
    }

    /// Returns a chunk's buffer to the reader.
    pub fn give_back(&self, chunk: Chunk) {
        let _ = self.used.send(chunk.bytes); // the reader may have ended
    }

    /// The reactor reads from now on, if the poller can watch the pipe.
    fn attach_to_reactor(&mut self, mut reader: Box<StdinReader>) {
        let StdinSource::Pipe(pipe) = &reader.source else {
            unreachable!("the thread keeps everything else")
        };
        // SAFETY: `self` owns the reader and its pipe as long as the poller watches it. The reader
        // leaves only through `detach_from_reactor`, which ends that.
        match unsafe { self.poller.add_with_mode(pipe, Event::readable(KEY), PollMode::Level) } {
            Ok(()) => {
                reader.in_reactor = true;
                self.reader = Some(reader);
            }
            Err(error) => {
                log::warn!(target: "paxos", "cannot poll stdin ({error}), so a separate thread reads it");
                reader.may_move = false;
                let _ = self.thread.send(reader);
            }
        }
    }

    /// Lets the thread read again, instead of the reactor.
    fn return_to_thread(&mut self) {
        if let Some(mut reader) = self.detach_from_reactor() {
            reader.in_reactor = false;
            let _ = self.thread.send(reader); // the thread lives as long as `self`
        }
    }

    fn detach_from_reactor(&mut self) -> Option<Box<StdinReader>> {
        let reader = self.reader.take()?;
        if let StdinSource::Pipe(pipe) = &reader.source {
            let _ = self.poller.delete(pipe);
        }
        Some(reader)
    }
}

impl Drop for Stdin {
    fn drop(&mut self) {
        self.detach_from_reactor();
    }
}

/// Starts the thread, which wakes `poller` for every input. `rate` bounds the values per second. The
/// first `skip` lines are left out.
pub fn start(source: StdinSource, rate: Option<u32>, skip: u64, poller: Arc<Poller>) -> Stdin {
    let (sender, passed) = sync_channel(CHUNKS);
    let (used, back) = channel();
    let (thread, work) = channel::<Box<StdinReader>>();
    let reader = StdinReader {
        may_move: rate.is_none() && matches!(source, StdinSource::Pipe(_)),
        in_reactor: false,
        source,
        sender,
        back,
        poller: Arc::clone(&poller),
        rate: rate.map(RateLimit::new),
        skip,
        chunk: Vec::new(),
        begun: 0,
        skipping: false,
    };
    let _ = thread.send(Box::new(reader));
    std::thread::Builder::new()
        .name("stdin".into())
        .spawn(move || work.into_iter().for_each(StdinReader::run))
        .expect("the system starts one thread");
    Stdin { passed, used, poller, thread, reader: None, read: false }
}

/// Cuts the input into lines. Either the thread or the reactor has it.
struct StdinReader {
    source: StdinSource,
    /// Whether the thread may hand the reader to the reactor.
    may_move: bool,
    /// Whether the reactor has the reader.
    in_reactor: bool,
    sender: SyncSender<FromThread>,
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

/// The outcome of a read.
enum ReadOutcome {
    /// This many bytes, perhaps without the end of a line.
    Bytes(usize),
    Nothing,
    /// The input or the reactor has ended.
    End,
}

impl StdinReader {
    /// Reads until the end, or until the reactor takes over.
    fn run(mut self: Box<Self>) {
        let mut full = false;
        loop {
            // After a full read more input is waiting.
            if !full && !self.source.wait(self.may_move.then_some(&QUIET)) {
                let (sender, poller) = (self.sender.clone(), Arc::clone(&self.poller));
                if sender.send(FromThread::Reader(self)).is_ok() {
                    let _ = poller.notify();
                }
                return;
            }
            match self.read() {
                ReadOutcome::Bytes(length) => full = length == READ,
                ReadOutcome::Nothing => {
                    full = false;
                    if let StdinSource::Waiting(_) = self.source {
                        std::thread::sleep(BUSY); // another process has made stdin non-blocking
                    }
                }
                ReadOutcome::End => return,
            }
        }
    }

    fn read(&mut self) -> ReadOutcome {
        if self.chunk.len() < self.begun + READ {
            self.chunk.resize(self.begun + READ, 0);
        }
        // Read no more than one block, even if long lines have left a larger buffer: `block` relies
        // on it.
        let room = self.begun..self.begun + READ;
        let passed = match self.source.read(&mut self.chunk[room]) {
            Err(error) if matches!(error.kind(), io::ErrorKind::Interrupted | io::ErrorKind::WouldBlock) => {
                return ReadOutcome::Nothing;
            }
            Err(error) => self.end(Err(error)),
            Ok(0) => self.end(Ok(())),
            Ok(length) => match self.block(self.begun + length) {
                Ok(()) => return ReadOutcome::Bytes(length),
                gone => gone,
            },
        };
        let _ = passed; // at the end either way
        ReadOutcome::End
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
        self.sender.send(FromThread::Input(input)).map_err(|_| ReactorGone)?;
        if !self.in_reactor {
            let _ = self.poller.notify(); // fails only if the reactor has ended, and then so does the next send
        }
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
