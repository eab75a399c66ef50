//! Runs one thread at a time, in a fixed order and on a virtual clock.
//!
//! A thread runs until it would wait, see [`crate::overrides`]. Then the next one that can run takes
//! over. If none can, the clock jumps to the next deadline.

use crate::callgrind;
use crate::overrides::system_call;
use std::cell::Cell;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering::SeqCst};
use std::sync::{Mutex, MutexGuard};

pub type Nanos = u64;

const THREADS_MAX: usize = 256;

static NOW: AtomicU64 = AtomicU64::new(1_000_000_000);
/// By thread: 1 if it may run.
static BATONS: [AtomicU32; THREADS_MAX] = [const { AtomicU32::new(0) }; THREADS_MAX];
/// Only the running thread locks it.
static SCHEDULE: Mutex<Schedule> =
    Mutex::new(Schedule { threads: Vec::new(), timers: Vec::new(), job: None });

thread_local! {
    /// This thread's index, while it is in lockstep.
    static ME: Cell<Option<usize>> = const { Cell::new(None) };
    static NODE: Cell<u16> = const { Cell::new(0) };
}

struct Schedule {
    /// What each thread waits for, and until when. `None`: it has ended.
    threads: Vec<Option<(Cause, Nanos)>>,
    /// The timer descriptors that are armed.
    timers: Vec<(i32, Nanos)>,
    /// Work for the thread that is woken next, and the thread that waits for it.
    job: Option<(fn(), usize)>,
}

/// What ends a wait before its deadline.
#[derive(Clone, Copy)]
pub enum Cause {
    Nothing,
    Readable(i32),
    /// The word differs from this value. The standard library changes a futex before each wake-up.
    Change(&'static AtomicU32, u32),
    EndOf(usize),
}

pub fn now() -> Nanos {
    NOW.load(SeqCst)
}

pub fn spend(time: Nanos) {
    NOW.fetch_add(time, SeqCst);
}

/// This thread, and those that it starts from now on, count for this node.
pub fn work_for(node: u16) {
    NODE.set(node);
}

pub fn node() -> u16 {
    NODE.get()
}

pub fn is_in_lockstep() -> bool {
    ME.get().is_some()
}

/// Makes the only thread the first in lockstep.
pub fn begin() {
    ME.set(Some(enrol()));
}

/// Returns the index for a thread that is about to start.
pub fn enrol() -> usize {
    let threads = &mut schedule().threads;
    threads.push(Some((Cause::Nothing, 0)));
    threads.len() - 1
}

/// Runs the body of the thread that has this index.
pub fn run<T>(me: usize, body: impl FnOnce() -> T) -> T {
    ME.set(Some(me));
    await_baton(me);
    let result = body();
    schedule().threads[me] = None;
    hand_over(next_after(me));
    ME.set(None);
    result
}

/// Lets the other threads run, and returns after the cause or the deadline.
pub fn wait(cause: Cause, deadline: Nanos) {
    let me = ME.get().expect("the thread is in lockstep");
    schedule().threads[me] = Some((cause, deadline));
    let next = next_after(me);
    if next != me {
        hand_over(next);
        await_baton(me);
    }
}

/// Makes a timer descriptor readable at this time, or never.
pub fn set_timer(descriptor: i32, deadline: Option<Nanos>) {
    let timers = &mut schedule().timers;
    timers.retain(|(other, _)| *other != descriptor);
    timers.extend(deadline.map(|deadline| (descriptor, deadline)));
}

/// Runs a function in this thread and then in all others, which go on waiting afterwards.
pub fn in_every_thread(job: fn()) {
    job();
    callgrind::toggle();
    let (me, count) = (ME.get().expect("the thread is in lockstep"), schedule().threads.len());
    for other in (0..count).filter(|other| *other != me && schedule().threads[*other].is_some()) {
        schedule().job = Some((job, me));
        hand_over(other);
        await_baton(me);
    }
    callgrind::toggle();
}

fn schedule() -> MutexGuard<'static, Schedule> {
    SCHEDULE.try_lock().expect("only one thread runs")
}

/// The next thread that can run, which may be this one again.
fn next_after(me: usize) -> usize {
    let Schedule { threads, timers, .. } = &mut *schedule();
    loop {
        for (descriptor, _) in timers.extract_if(.., |(_, deadline)| *deadline <= now()) {
            ring(descriptor);
        }
        let can_run = |&(cause, deadline): &(Cause, Nanos)| match cause {
            _ if deadline <= now() => true,
            Cause::Nothing => false,
            Cause::Readable(descriptor) => is_readable(descriptor, 0),
            Cause::Change(word, value) => word.load(SeqCst) != value,
            Cause::EndOf(thread) => threads[thread].is_none(),
        };
        let mut order = (1..=threads.len()).map(|step| (me + step) % threads.len());
        if let Some(next) = order.find(|thread| threads[*thread].as_ref().is_some_and(can_run)) {
            return next;
        }
        let deadlines = threads.iter().flatten().map(|wait| wait.1).chain(timers.iter().map(|timer| timer.1));
        NOW.store(deadlines.min().filter(|next| *next < Nanos::MAX).expect("no deadlock"), SeqCst);
    }
}

fn ring(timer: i32) {
    let after_a_nanosecond: [i64; 4] = [0, 0, 0, 1];
    // SAFETY: the array is an itimerspec, which the kernel only reads.
    if unsafe {
        system_call(libc::SYS_timerfd_settime, [timer.into(), 0, after_a_nanosecond.as_ptr() as _, 0, 0, 0])
    } == 0
    {
        is_readable(timer, -1);
    }
}

fn is_readable(descriptor: i32, timeout_ms: i64) -> bool {
    let mut wanted = libc::pollfd { fd: descriptor, events: libc::POLLIN, revents: 0 };
    // SAFETY: the kernel writes to one pollfd.
    unsafe { system_call(libc::SYS_poll, [&raw mut wanted as _, 1, timeout_ms, 0, 0, 0]) > 0 }
}

fn hand_over(thread: usize) {
    BATONS[thread].store(1, SeqCst);
    futex(thread, libc::FUTEX_WAKE, 1);
}

fn await_baton(me: usize) {
    loop {
        while BATONS[me].swap(0, SeqCst) == 0 {
            futex(me, libc::FUTEX_WAIT, 0);
        }
        let Some((job, owner)) = schedule().job.take() else { return };
        job();
        hand_over(owner);
    }
}

fn futex(thread: usize, operation: i32, value: i64) {
    // SAFETY: the word is static, and there is no timeout.
    unsafe { system_call(libc::SYS_futex, [BATONS[thread].as_ptr() as _, operation.into(), value, 0, 0, 0]) };
}
