//! Sends the library's messages to `paxos._logging` through a socket.
//!
//! The library logs while it holds locks that Python threads wait for, so it must not ask for the GIL.
//! Unlike a queue behind a mutex, a socket is also safe across a fork.

use log::{Level, LevelFilter, Log, Metadata, Record};
use pyo3::prelude::*;
use rustix::net::{SendFlags, send};
use std::os::fd::{BorrowedFd, RawFd};
use std::sync::atomic::AtomicI32;
use std::sync::atomic::Ordering::SeqCst;

static SOCKET: AtomicI32 = AtomicI32::new(-1);

/// From now on each message is a datagram: a byte with Python's level, and the text. The caller never
/// closes the socket.
#[pyfunction]
pub fn log_to(socket: RawFd, with_debug: bool) {
    SOCKET.store(socket, SeqCst);
    let _ = log::set_logger(&SocketLogger); // it may be installed already
    log::set_max_level(if with_debug { LevelFilter::Debug } else { LevelFilter::Info });
}

struct SocketLogger;

impl Log for SocketLogger {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.level() <= log::max_level()
    }

    fn log(&self, record: &Record<'_>) {
        let level: u8 = match record.level() {
            Level::Error => 40,
            Level::Warn => 30,
            Level::Info => 20,
            Level::Debug | Level::Trace => 10,
        };
        let message = format!("{}{}", char::from(level), record.args());
        // SAFETY: `log_to` stored an open socket before it installed this logger, and nobody closes it.
        let socket = unsafe { BorrowedFd::borrow_raw(SOCKET.load(SeqCst)) };
        // If Python is hundreds of messages behind, losing one is better than stalling the cluster.
        let _ = send(socket, message.as_bytes(), SendFlags::DONTWAIT);
    }

    fn flush(&self) {}
}
