//! The signal mask of another thread, which Linux shows in `/proc`.

use crate::signals::asynchronous;
use std::borrow::Cow;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

/// The C library reserves signal 32, so only the library itself can block it.
const RESERVED: u64 = 1 << 31;
/// It shows the main thread.
const PROCESS: &str = "/proc/self";

const NO_WAIT: SignalWait = SignalWait::For(0);

pub struct MaskSample {
    /// Bit n - 1 stands for signal n.
    pub blocked: u64,
    /// The thread seems to be starting a thread or a process.
    pub is_spawning: bool,
}

pub struct ThreadWatch {
    directory: PathBuf,
    /// `status` and `syscall`. They stay open, because opening them costs more than reading them.
    files: Option<(File, Option<File>)>,
    wait: SignalWait,
}

/// The kernel unblocks the signals for which a thread waits, so its mask then lacks them.
#[derive(Clone, Copy)]
enum SignalWait {
    /// It waits for this set in `sigwait`. The set is empty if it waits for no signal.
    For(u64),
    /// It waits for a handler to run, as in `sigsuspend`. Any signal with a handler may be meant.
    ForHandler,
}

impl ThreadWatch {
    pub fn of_this_thread() -> ThreadWatch {
        let thread = fs::read_link("/proc/thread-self").map(|thread| Path::new("/proc").join(thread));
        ThreadWatch::of(thread.unwrap_or_else(|_| PROCESS.into()))
    }

    fn of(directory: PathBuf) -> ThreadWatch {
        ThreadWatch { directory, files: None, wait: NO_WAIT }
    }

    /// Returns `None` if the system does not tell. Once the thread has ended, this watches the main
    /// thread.
    pub fn sample(&mut self) -> Option<MaskSample> {
        self.read().unwrap_or_else(|error| {
            if matches!(error.raw_os_error(), Some(libc::ENOENT | libc::ESRCH)) {
                *self = ThreadWatch::of(PROCESS.into());
            }
            None
        })
    }

    fn read(&mut self) -> io::Result<Option<MaskSample>> {
        let open = |name| File::open(self.directory.join(name));
        let (status, call) = match &mut self.files {
            Some(files) => files,
            // A process that has changed its user may not read `syscall`.
            none => none.insert((open("status")?, open("syscall").ok())),
        };
        let mut buffer = [0; 8192];
        // A thread that runs may be between two waits, or about to return from one.
        let wait = match call.as_ref().and_then(|call| text_of(call, &mut buffer).ok()) {
            Some(call) => (!call.starts_with("running")).then(|| wait_of(&call).unwrap_or(NO_WAIT)),
            None => wait_by_name(&fs::read_to_string(self.directory.join("wchan")).unwrap_or_default()),
        };
        self.wait = wait.unwrap_or(self.wait);
        let status = text_of(status, &mut buffer)?;
        let field = |name: &str| status.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
        // The parent of a `vfork` sleeps in state D.
        let is_in_vfork = field("State:").is_some_and(|state| state.starts_with('D'));
        let set = |name| field(name).and_then(|set| u64::from_str_radix(set, 16).ok());
        let awaited = match self.wait {
            SignalWait::For(set) => set,
            SignalWait::ForHandler => set("SigCgt:").unwrap_or(0) & asynchronous(),
        };
        Ok(set("SigBlk:").map(|blocked| MaskSample {
            blocked: blocked | awaited,
            is_spawning: is_in_vfork || blocked & RESERVED != 0,
        }))
    }
}

/// A thread's name need not be UTF-8.
fn text_of<'a>(file: &File, buffer: &'a mut [u8]) -> io::Result<Cow<'a, str>> {
    let length = file.read_at(buffer, 0)?;
    Ok(String::from_utf8_lossy(&buffer[..length]))
}

/// Takes the number and the arguments of a system call. Some arguments are addresses, and a read
/// through the kernel is safe even if the thread has freed that memory by now.
fn wait_of(call: &str) -> Option<SignalWait> {
    let word = |at: usize| call.split(' ').nth(at);
    let argument = |at: usize| u64::from_str_radix(word(at)?.strip_prefix("0x")?, 16).ok();
    let read = |address: u64| {
        let mut bytes = [0; 8];
        File::open("/proc/self/mem").ok()?.read_exact_at(&mut bytes, address).ok()?;
        Some(u64::from_ne_bytes(bytes))
    };
    let temporary_mask = match word(0)?.parse().ok()? {
        libc::SYS_rt_sigtimedwait => {
            return Some(SignalWait::For(read(argument(1)?).unwrap_or_else(asynchronous)));
        }
        libc::SYS_rt_sigsuspend => argument(1)?,
        libc::SYS_ppoll => argument(4)?,
        libc::SYS_epoll_pwait => argument(5)?,
        libc::SYS_pselect6 => argument(6).filter(|pair| *pair != 0).and_then(read)?,
        _ => return None,
    };
    (temporary_mask != 0).then_some(SignalWait::ForHandler)
}

/// Takes the name of the kernel's function in which a thread sleeps. It does not tell for which
/// signals, and a signal that the library takes by mistake may end the process. So all count.
fn wait_by_name(function: &str) -> Option<SignalWait> {
    match function {
        "0" => None,
        _ if function.contains("sigtimedwait") => Some(SignalWait::For(asynchronous())),
        _ if function.contains("sigsuspend") => Some(SignalWait::ForHandler),
        _ => Some(NO_WAIT),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_with_a_mask_of_its_own_hides_the_signals_that_have_handlers() {
        let ppoll = |mask: &str| wait_of(&format!("{} 0x10 0x1 0x0 {mask} 0x8 0x0", libc::SYS_ppoll));
        assert!(matches!(ppoll("0x7ffc"), Some(SignalWait::ForHandler)));
        assert!(ppoll("0x0").is_none());
    }

    #[test]
    fn a_sigwait_whose_set_is_hidden_may_wait_for_any_signal() {
        assert!(
            matches!(wait_by_name("do_sigtimedwait"), Some(SignalWait::For(set)) if set == asynchronous())
        );
        assert!(matches!(wait_by_name("hrtimer_nanosleep"), Some(SignalWait::For(0))));
        assert!(wait_by_name("0").is_none());
    }
}
