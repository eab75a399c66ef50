//! Gives a thread of the library the program's signal mask while it runs the program's code.
//!
//! Threads and processes inherit the mask of their creator, so a callback needs the
//! [`ProgramMask`]. At other times the thread blocks signals, or it could take one that the program
//! has only just blocked.
//!
//! A switch costs a system call each way. So a *busy* thread, which runs the program's code many
//! times in quick succession, keeps the program's mask in between. Only a thread that calls
//! [`tick`] can be busy, because it must go on following that mask.

use super::program_mask::{CHANGES, ProgramMask, SAMPLE_PERIOD};
use super::{SignalBits, held};
use crate::clock::monotonic;
use paxos_core::limits::MS;
use paxos_core::protocol::Nanos;
use std::cell::{Cell, RefCell};
use std::io::{self, Read, Write};
use std::sync::Arc;
use std::sync::atomic::Ordering::Acquire;

/// A thread is busy after this many runs of the program's code.
const BUSY_RUNS: u64 = 128;
/// They must follow each other this closely on average. Switching for rarer ones costs next to
/// nothing.
const BUSY_GAP: Nanos = 3 * MS;

#[derive(Clone, Copy, PartialEq)]
enum MaskMode {
    /// The thread is the program's own, and the library leaves its mask alone.
    Foreign,
    Blocking,
    /// It runs the program's code.
    Running,
    /// It has returned from the program's code, and still has that mask.
    Lingering,
}

struct LibraryThread {
    mask: Arc<ProgramMask>,
    /// Its own mask, unless it is [`MaskMode::Blocking`].
    applied: SignalBits,
    pace: CallbackPace,
}

thread_local! {
    static MODE: Cell<MaskMode> = const { Cell::new(MaskMode::Foreign) };
    static IS_BUSY: Cell<bool> = const { Cell::new(false) };
    static THREAD: RefCell<Option<LibraryThread>> = const { RefCell::new(None) };
}

/// While this lives, the thread that made it has the program's mask. It changes nothing in the
/// program's own threads, or within another one.
#[must_use]
pub struct ProgramCode {
    is_outermost: bool,
    settles: bool,
    /// [`CHANGES`] when the mask was last applied.
    changes: u64,
}

impl ProgramCode {
    /// Keeps a pending signal blocked, because the program may have blocked it since the last
    /// sample.
    pub fn enter() -> ProgramCode {
        ProgramCode::new(true)
    }

    /// For the path of calls. It saves the look at pending signals, and the thread keeps the mask
    /// until the next [`settle`], so that a batch and its wakers share one switch.
    #[inline]
    pub fn enter_batch() -> ProgramCode {
        ProgramCode::new(false)
    }

    #[inline]
    fn new(is_rare: bool) -> ProgramCode {
        let (changes, mode) = (CHANGES.load(Acquire), MODE.get());
        let is_outermost = matches!(mode, MaskMode::Blocking | MaskMode::Lingering);
        if is_outermost {
            with_thread(|thread| thread.unblock(mode, is_rare));
            MODE.set(MaskMode::Running);
        }
        ProgramCode { is_outermost, settles: is_rare, changes }
    }

    /// Follows a change of the program's mask. A long job calls this between its steps.
    #[inline]
    pub fn refresh(&mut self) {
        let changes = CHANGES.load(Acquire);
        if changes != self.changes {
            self.changes = changes;
            with_thread(LibraryThread::follow);
        }
    }
}

impl Drop for ProgramCode {
    #[inline]
    fn drop(&mut self) {
        if self.is_outermost {
            MODE.set(MaskMode::Lingering);
            if self.settles {
                settle();
            }
        }
    }
}

/// A stream for the program's code, which has the program's mask while this lives. A snapshot may
/// take minutes, so each read and write follows that mask.
pub struct ProgramStream<'a, S: ?Sized> {
    stream: &'a mut S,
    code: ProgramCode,
}

impl<'a, S: ?Sized> ProgramStream<'a, S> {
    pub fn enter(stream: &'a mut S) -> ProgramStream<'a, S> {
        ProgramStream { stream, code: ProgramCode::enter() }
    }
}

impl<S: Read + ?Sized> Read for ProgramStream<'_, S> {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        self.code.refresh();
        self.stream.read(bytes)
    }
}

impl<S: Write + ?Sized> Write for ProgramStream<'_, S> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.code.refresh();
        self.stream.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.stream.flush()
    }
}

/// Blocks signals again after the program's code, unless this thread is busy.
#[inline]
pub fn settle() {
    if !IS_BUSY.get() {
        block();
    }
}

/// Blocks signals again after the program's code. A busy thread calls this before it stops ticking.
#[inline]
pub fn block() {
    if MODE.get() == MaskMode::Lingering {
        block_now();
    }
}

/// A thread's loop calls this in each round. It samples the program's mask when that is due.
///
/// Returns `Some` if the thread is busy. It must then tick again within about that time.
#[inline]
pub fn tick() -> Option<Nanos> {
    let (is_busy, is_stale) = with_thread(|thread| {
        let now = monotonic();
        thread.mask.sample_if_due(now);
        (thread.pace.is_busy(now), thread.applied != thread.mask.current())
    })?;
    IS_BUSY.set(is_busy);
    if is_stale || !is_busy {
        block();
    }
    is_busy.then_some(SAMPLE_PERIOD)
}

pub(super) fn adopt(mask: Arc<ProgramMask>) {
    block_now();
    THREAD.set(Some(LibraryThread { mask, applied: 0, pace: CallbackPace::default() }));
}

pub(super) fn adopted() -> Option<Arc<ProgramMask>> {
    with_thread(|thread| Arc::clone(&thread.mask))
}

fn block_now() {
    let _ = held().thread_block(); // it fails only for a wrong operation
    MODE.set(MaskMode::Blocking);
}

/// Returns `None` in a thread of the program, in one that exits, and in a signal handler that has
/// interrupted this function.
#[inline]
fn with_thread<T>(work: impl FnOnce(&mut LibraryThread) -> T) -> Option<T> {
    if MODE.get() == MaskMode::Foreign {
        return None;
    }
    THREAD.try_with(|thread| thread.try_borrow_mut().ok()?.as_mut().map(work)).ok()?
}

impl LibraryThread {
    fn unblock(&mut self, mode: MaskMode, is_rare: bool) {
        self.pace.count_run();
        if is_rare {
            self.mask.sample_if_due(monotonic()); // no thread may be ticking
        }
        match mode {
            MaskMode::Blocking => {
                self.apply(self.mask.current() | if is_rare { super::pending() } else { 0 })
            }
            _ => self.follow(),
        }
    }

    fn follow(&mut self) {
        let current = self.mask.current();
        if self.applied != current {
            self.apply(current);
        }
    }

    fn apply(&mut self, signals: SignalBits) {
        self.applied = signals;
        super::set_mask(signals);
    }
}

/// How often a thread runs the program's code.
#[derive(Default)]
struct CallbackPace {
    period_began: Nanos,
    runs_in_period: u64,
    /// Runs since the end of the last quiet period.
    streak: u64,
}

impl CallbackPace {
    #[inline]
    fn count_run(&mut self) {
        self.runs_in_period += 1;
        self.streak += 1;
    }

    #[inline]
    fn is_busy(&mut self, now: Nanos) -> bool {
        let elapsed = now.saturating_sub(self.period_began);
        if elapsed >= SAMPLE_PERIOD {
            if self.runs_in_period < elapsed / BUSY_GAP {
                self.streak = 0;
            }
            (self.period_began, self.runs_in_period) = (now, 0);
        }
        self.streak >= BUSY_RUNS
    }
}

#[cfg(test)]
mod tests {
    use super::super::{bit, blocked, spawn_thread};
    use super::*;

    fn blocks_sigterm() -> bool {
        blocked() & bit(libc::SIGTERM) != 0
    }

    #[test]
    fn a_thread_is_busy_only_during_a_long_run_of_close_callbacks() {
        let (mut pace, mut now) = (CallbackPace::default(), 0);
        let mut is_busy_after = |runs: u64, gap: Nanos| {
            let mut is_busy = false;
            for _ in 0..runs {
                pace.count_run();
                now += gap;
                is_busy = pace.is_busy(now);
            }
            is_busy
        };
        assert!(!is_busy_after(1_000, 10 * MS));
        assert!(!is_busy_after(100, MS));
        assert!(is_busy_after(100, MS));
        assert!(!is_busy_after(2, 100 * MS));
    }

    #[test]
    fn a_thread_of_the_library_takes_signals_only_in_the_code_of_the_program() {
        let thread = spawn_thread("test", || {
            assert!(blocks_sigterm());
            let outer = ProgramCode::enter();
            drop(ProgramCode::enter());
            settle();
            assert!(!blocks_sigterm(), "a callback may call the library");
            drop(outer);
            assert!(blocks_sigterm());
            drop(ProgramCode::enter_batch());
            settle();
            assert!(blocks_sigterm());
        });
        thread.unwrap().join().unwrap();
        drop(ProgramCode::enter());
        assert!(!blocks_sigterm(), "this thread is the program's");
    }
}
