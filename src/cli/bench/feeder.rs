//! A thread that writes values to the stdin of a client.

use super::lines::ValueLines;
use super::pace;
use super::running::RunShared;
use super::setting::Setting;
use paxos_core::protocol::Nanos;
use std::io::Write;
use std::process::ChildStdin;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, OnceLock};
use std::thread::JoinHandle;
use std::time::Duration;

/// Bytes that one system call writes: as many as a client reads at once.
const PIECE: usize = 64 << 10;
/// Size of the pipes, bytes. Every user may have this much (fs.pipe-max-size).
pub const PIPE: usize = 1 << 20;
/// Shortest time between two writes at a rate. More than 10,000 writes a second would take a
/// processor from the cluster. Values that are due meanwhile wait, and their latency counts from
/// when they were due.
const PAUSE: Nanos = 100_000;

/// Values of this size that one write takes.
pub fn per_piece(size: usize) -> u64 {
    (PIECE / (size + 1)).max(1) as u64
}

pub struct Feeder {
    /// A message starts the values. Dropping this closes the client's stdin.
    go: Option<Sender<()>>,
    submitted: Arc<OnceLock<u64>>,
    thread: JoinHandle<()>,
}

impl Feeder {
    /// Starts the thread. It submits value 0, and then waits for [`Feeder::go`].
    pub fn start(
        client: usize,
        setting: &Setting,
        pipe: ChildStdin,
        shared: &Arc<RunShared>,
    ) -> Result<Feeder, String> {
        // A short pipe only costs speed.
        paxos_engine::system::pipes::widen(&pipe, PIPE);
        let (go, start) = channel();
        let submitted = Arc::new(OnceLock::new());
        let feed = FeederThread {
            client,
            lines: ValueLines::new(client as u16 + 1, setting.size),
            limit: setting.values_of(client).unwrap_or(u64::MAX - 1),
            pipe,
            shared: Arc::clone(shared),
            piece: Vec::with_capacity(PIECE + setting.size),
        };
        let count = Arc::clone(&submitted);
        let thread = std::thread::Builder::new()
            .name(format!("feeder {client}"))
            .spawn(move || feed.run(&start, &count))
            .map_err(|error| format!("cannot start a thread: {error}"))?;
        Ok(Feeder { go: Some(go), submitted, thread })
    }

    pub fn go(&self) {
        if let Some(go) = &self.go {
            let _ = go.send(()); // The client may have died, which the bench notices elsewhere.
        }
    }

    /// The number of submitted values, including the opening one, once it submits no more.
    pub fn submitted(&self) -> Option<u64> {
        self.submitted.get().copied()
    }

    /// Closes the client's stdin.
    pub fn close(&mut self) {
        self.go = None;
    }

    pub fn join(mut self) {
        self.close();
        let _ = self.thread.join(); // It does not panic.
    }
}

struct FeederThread {
    client: usize,
    lines: ValueLines,
    /// Values to submit after the opening one.
    limit: u64,
    pipe: ChildStdin,
    shared: Arc<RunShared>,
    piece: Vec<u8>,
}

impl FeederThread {
    fn run(mut self, start: &Receiver<()>, submitted: &OnceLock<u64>) {
        paxos_engine::system::process::be_punctual();
        // A write fails if the client has died, which the bench notices elsewhere.
        if self.write(1).is_none() || start.recv().is_err() {
            return;
        }
        let fed = match self.shared.times.rate {
            None => self.as_fast_as_possible(),
            Some(rate) => self.at(rate),
        };
        if fed.is_some() {
            let _ = submitted.set(self.lines.next()); // It was empty.
            let _ = start.recv(); // Keep the client's stdin open until the bench closes it.
        }
    }

    fn stopped(&self) -> bool {
        self.lines.next() > self.limit || self.shared.stop.load(Ordering::Relaxed)
    }

    fn as_fast_as_possible(&mut self) -> Option<()> {
        let per_piece = self.shared.times.per_piece;
        while !self.stopped() {
            let first = self.lines.next();
            self.shared.times.record_piece(self.client, first, self.shared.clock.now());
            self.write(per_piece.min(self.limit + 1 - first))?;
        }
        Some(())
    }

    fn at(&mut self, rate: u64) -> Option<()> {
        let mut earliest = 0;
        while !self.stopped() {
            let first = self.lines.next();
            let (now, times) = (self.shared.clock.now(), &self.shared.times);
            let next = times.due(self.client, first, rate).max(earliest);
            if next > now {
                pace::wait(Duration::from_nanos(next - now));
                continue;
            }
            earliest = now + PAUSE;
            let most = times.per_piece.min(self.limit + 1 - first);
            let due = (times.due_of(self.client, now) + 1).saturating_sub(first);
            self.write(due.clamp(1, most))?;
        }
        Some(())
    }

    fn write(&mut self, count: u64) -> Option<()> {
        self.piece.clear();
        self.lines.append(count, &mut self.piece);
        self.pipe.write_all(&self.piece).ok()
    }
}
