//! Cluster time and timers. A replica lends its timers to the thread that runs a callback.

use crate::bytes;
use crate::outcome::{Fault, guard};
use paxos::Timers;
use std::cell::RefCell;
use std::ffi::{c_int, c_void};
use std::time::Duration;

#[derive(Clone, Copy, PartialEq)]
pub enum Access {
    Read,
    Write,
}

thread_local! {
    static LENT: RefCell<Option<(Timers, Access)>> = const { RefCell::new(None) };
}

/// Callbacks can nest across replicas, so this puts the outer loan back afterwards.
pub fn lend<T>(timers: Option<&RefCell<Timers>>, access: Access, callback: impl FnOnce() -> T) -> T {
    let Ok(outer) = LENT.try_with(|lent| lent.replace(timers.map(|timers| (timers.take(), access)))) else {
        return callback(); // a read in an exit handler
    };
    let result = callback();
    if let (Some(timers), Some((lent, _))) = (timers, LENT.replace(outer)) {
        timers.replace(lent);
    }
    result
}

fn with<T>(access: Access, work: impl FnOnce(&mut Timers) -> T) -> Result<T, Fault> {
    LENT.with_borrow_mut(|lent| match lent {
        Some((_, Access::Read)) if access == Access::Write => {
            Err(Fault::invalid("only `apply` and `on_timer` can change timers"))
        }
        Some((timers, _)) => Ok(work(timers)),
        None => Err(Fault::invalid(
            "time and timers work only in `apply`, `on_timer` and reads of a service that has `on_timer`",
        )),
    })
}

/// Returns the cluster time in microseconds since 1970, or 0 until it is known. It is the same for a command
/// on every replica. Like all timer functions, it works in `apply`, `on_timer` and reads of a service that has
/// `on_timer`. Elsewhere it returns -1.
#[unsafe(no_mangle)]
pub extern "C" fn paxos_now_us() -> i64 {
    let mut now = -1;
    guard(|| with(Access::Read, |timers| now = timers.now().as_micros().try_into().unwrap_or(i64::MAX)));
    now
}

/// Sets the timer with this key, or moves it. Not in reads.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_timer_set(key: *const c_void, length: usize, after_ms: u64) -> c_int {
    guard(|| {
        // SAFETY: as the caller promises.
        let key = unsafe { bytes(key, length) }?;
        with(Access::Write, |timers| timers.set(key, Duration::from_millis(after_ms)))
    })
}

/// Removes the timer with this key, if there is one. Not in reads.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_timer_cancel(key: *const c_void, length: usize) -> c_int {
    guard(|| {
        // SAFETY: as the caller promises.
        let key = unsafe { bytes(key, length) }?;
        with(Access::Write, |timers| timers.cancel(key)).map(drop)
    })
}

/// Returns the milliseconds until the timer with this key fires, or -1 if there is none.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_timer_remaining_ms(key: *const c_void, length: usize) -> i64 {
    let mut remaining = None;
    guard(|| {
        // SAFETY: as the caller promises.
        let key = unsafe { bytes(key, length) }?;
        with(Access::Read, |timers| remaining = timers.remaining(key))
    });
    remaining.map_or(-1, |remaining| remaining.as_millis().try_into().unwrap_or(i64::MAX))
}
