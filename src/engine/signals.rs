//! Catches the signals that end a program, without losing one that comes meanwhile.

use nix::sys::signal::{SigSet, SigmaskHow, Signal};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use std::io;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::thread::{self, JoinHandle};

/// These concern the thread that causes them. A crash handler or a profiler needs them in every thread.
const SYNCHRONOUS: [Signal; 9] = {
    use Signal::*;
    [SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGPIPE, SIGPROF, SIGSEGV, SIGSYS, SIGTRAP]
};

/// Starts a thread that leaves the process's signals to the program's own threads.
pub fn spawn_thread<T: Send + 'static>(
    name: &str,
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<JoinHandle<T>> {
    hold_during(|| thread::Builder::new().name(name.into()).spawn(work))
}

/// Runs `install` with asynchronous signals blocked. `signal_hook` sets a handler before it stores the
/// handler's action, so a signal in between would be lost.
///
/// This blocks them only in the calling thread. So start any earlier thread inside this function,
/// too, and it will keep them blocked.
pub fn hold_during<T>(install: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    let mut held = SigSet::all();
    SYNCHRONOUS.into_iter().for_each(|signal| held.remove(signal));
    let before = held.thread_swap_mask(SigmaskHow::SIG_BLOCK)?;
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
