//! Hands the library's messages to a function of the program.

use log::{LevelFilter, Log, Metadata, Record};
use std::ffi::{c_char, c_int, c_void};
use std::sync::atomic::{AtomicPtr, Ordering};

/// A client, learner, replica or node has ended.
pub const PAXOS_LOG_ERROR: c_int = 1;
/// Somebody should look at it, for example because snapshots fail.
pub const PAXOS_LOG_WARNING: c_int = 2;
/// An ordinary event, such as a new leader.
pub const PAXOS_LOG_INFO: c_int = 3;
/// Details for finding a fault.
pub const PAXOS_LOG_DEBUG: c_int = 4;

struct Sink {
    log: Option<unsafe extern "C" fn(context: *mut c_void, level: c_int, message: *const c_char)>,
    context: *mut c_void,
    /// Another thread may still use it. This link keeps leak checkers quiet.
    _previous: *mut Sink,
}

/// Null, or a sink that is never freed. A lock could be left locked in a forked child.
static SINK: AtomicPtr<Sink> = AtomicPtr::new(std::ptr::null_mut());

/// Sends all messages up to a `PAXOS_LOG_` level to `log`. Null turns them off, as they are at the start.
///
/// `log` runs in any thread, also in several at once, and must not call this library. The message lives until
/// it returns. A message that is being logged right now may still reach the previous function.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_set_logger(
    level: c_int,
    log: Option<unsafe extern "C" fn(context: *mut c_void, level: c_int, message: *const c_char)>,
    context: *mut c_void,
) {
    let sink = Sink { log, context, _previous: SINK.load(Ordering::Acquire) };
    SINK.store(Box::into_raw(Box::new(sink)), Ordering::Release);
    let _ = log::set_logger(&Logger); // it may be installed already
    let filter =
        LevelFilter::iter().take_while(|filter| *filter as c_int <= level.min(PAXOS_LOG_DEBUG)).last();
    log::set_max_level(filter.unwrap_or(LevelFilter::Off));
}

struct Logger;

impl Log for Logger {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.level() <= log::max_level()
    }

    fn log(&self, record: &Record<'_>) {
        // SAFETY: see `SINK`.
        let Some(Sink { log: Some(log), context, .. }) = (unsafe { SINK.load(Ordering::Acquire).as_ref() })
        else {
            return;
        };
        let message = format!("{}\0", record.args());
        // SAFETY: the program passed this function for these arguments.
        unsafe { log(*context, record.level() as c_int, message.as_ptr().cast()) };
    }

    fn flush(&self) {}
}

const _: () =
    assert!(log::Level::Error as c_int == PAXOS_LOG_ERROR && log::Level::Warn as c_int == PAXOS_LOG_WARNING);
const _: () =
    assert!(log::Level::Info as c_int == PAXOS_LOG_INFO && log::Level::Debug as c_int == PAXOS_LOG_DEBUG);
