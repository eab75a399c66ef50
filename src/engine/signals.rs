//! Catches the signals that end a program, without losing one that comes meanwhile, and keeps the
//! library's threads from taking or blocking the program's signals.

mod program_mask;
mod switching;

pub use program_mask::ProgramMask;
pub use switching::{ProgramCode, ProgramStream, block, settle, tick};

use nix::sys::signal::{SigSet, SigmaskHow, Signal};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use std::ffi::c_int;
use std::io;
use std::ops::RangeInclusive;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::thread::{self, JoinHandle};

/// These concern the thread that causes them. A crash handler or a profiler needs them in every thread.
const SYNCHRONOUS: [Signal; 9] = {
    use Signal::*;
    [SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGPIPE, SIGPROF, SIGSEGV, SIGSYS, SIGTRAP]
};

/// Bit n - 1 stands for signal n. Unlike [`Signal`], this can name the real-time signals.
type SignalBits = u64;

/// The numbers that fit both into [`SignalBits`] and into a `sigset_t`.
const NUMBERS: RangeInclusive<c_int> = 1..=if size_of::<libc::sigset_t>() < 8 { 31 } else { 64 };

/// A mask with all of these is taken for a full one. No program blocks these signals one by one.
const FULL_MASK: SignalBits = {
    use libc::*;
    bit(SIGTERM) | bit(SIGCHLD) | bit(SIGCONT) | bit(SIGURG) | bit(SIGVTALRM) | bit(SIGXFSZ)
};

/// Starts a thread that leaves the process's signals to the program's own threads.
pub fn spawn_thread<T: Send + 'static>(
    name: &str,
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<JoinHandle<T>> {
    spawn_with(thread::Builder::new().name(name.into()), work)
}

/// Like [`spawn_thread`], for a thread with further settings.
pub fn spawn_with<T: Send + 'static>(
    thread: thread::Builder,
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<JoinHandle<T>> {
    let mask = ProgramMask::for_new_thread();
    hold_during(|| {
        thread.spawn(move || {
            mask.adopt();
            work()
        })
    })
}

/// Runs `install` with asynchronous signals blocked. `signal_hook` sets a handler before it stores the
/// handler's action, so a signal in between would be lost.
///
/// This blocks them only in the calling thread. So start any earlier thread inside this function,
/// too, and it will keep them blocked.
pub fn hold_during<T>(install: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    let before = held().thread_swap_mask(SigmaskHow::SIG_BLOCK)?;
    let installed = install();
    before.thread_set_mask()?;
    installed
}

/// A stream that becomes readable with the first SIGTERM or SIGINT. The second one ends the process
/// at once, even if its output is blocked. SIGHUP does not end a process that a service manager has
/// started, because there it asks for a reload. Elsewhere it does, because the terminal was closed.
pub(crate) fn catch_termination(supervised: bool) -> io::Result<UnixStream> {
    let (read, write) = UnixStream::pair()?;
    let seen = Arc::new(AtomicBool::new(false));
    hold_during(|| {
        for signal in [SIGTERM, SIGINT] {
            signal_hook::flag::register_conditional_shutdown(signal, 1, Arc::clone(&seen))?;
            signal_hook::flag::register(signal, Arc::clone(&seen))?;
            signal_hook::low_level::pipe::register(signal, write.try_clone()?)?;
        }
        if supervised {
            signal_hook::flag::register(SIGHUP, Arc::default())?;
        }
        Ok(read)
    })
}

/// The signals that a thread of the library blocks.
fn held() -> SigSet {
    let mut held = SigSet::all();
    SYNCHRONOUS.into_iter().for_each(|signal| held.remove(signal));
    held
}

/// The same as bits.
#[cfg(linux_layer)]
pub(crate) fn asynchronous() -> SignalBits {
    bits_of(held().as_ref())
}

const fn bit(signal: c_int) -> SignalBits {
    1 << (signal - 1)
}

fn bits_of(set: &libc::sigset_t) -> SignalBits {
    // SAFETY: the call reads an initialized set.
    NUMBERS.filter(|signal| unsafe { libc::sigismember(set, *signal) } == 1).map(bit).sum()
}

/// The mask of the calling thread.
fn blocked() -> SignalBits {
    SigSet::thread_get_mask().map_or(0, |mask| bits_of(mask.as_ref()))
}

/// The signals that the calling thread would take if it unblocked them.
fn pending() -> SignalBits {
    let mut set: libc::sigset_t = *SigSet::empty().as_ref();
    // SAFETY: the call writes one set.
    unsafe { libc::sigpending(&raw mut set) };
    bits_of(&set)
}

/// Replaces the mask of the calling thread.
fn set_mask(signals: SignalBits) {
    let mut set: libc::sigset_t = *SigSet::empty().as_ref();
    for signal in NUMBERS.filter(|signal| signals & bit(*signal) != 0) {
        // SAFETY: the call changes an initialized set, or refuses a number that the C library
        // reserves.
        unsafe { libc::sigaddset(&raw mut set, signal) };
    }
    // SAFETY: the call reads that set, and is asked for no former mask.
    unsafe { libc::pthread_sigmask(libc::SIG_SETMASK, &raw const set, std::ptr::null_mut()) };
}

#[cfg(test)]
mod tests {
    use super::*;
    use signal_hook::consts::SIGUSR2;
    use std::sync::atomic::Ordering;

    #[test]
    fn a_signal_that_comes_before_its_action_is_registered_still_causes_it() {
        let seen = Arc::new(AtomicBool::new(false));
        hold_during(|| {
            signal_hook::flag::register(SIGUSR2, Arc::default())?;
            signal_hook::low_level::raise(SIGUSR2)?;
            signal_hook::flag::register(SIGUSR2, Arc::clone(&seen))
        })
        .unwrap();
        assert!(seen.load(Ordering::SeqCst));
    }
}
