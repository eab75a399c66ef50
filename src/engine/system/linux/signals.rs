//! The signal mask of another thread, which Linux shows in `/proc`.

use std::borrow::Cow;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

/// The C library reserves signal 32, so only the library itself can block it.
const RESERVED: u64 = 1 << 31;
/// It shows the main thread.
const PROCESS: &str = "/proc/self";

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
    /// The signals for which the thread waits in `sigwait`. The kernel unblocks them during that
    /// call.
    awaited: u64,
}

impl ThreadWatch {
    pub fn of_this_thread() -> ThreadWatch {
        let thread = fs::read_link("/proc/thread-self").map(|thread| Path::new("/proc").join(thread));
        ThreadWatch::of(thread.unwrap_or_else(|_| PROCESS.into()))
    }

    fn of(directory: PathBuf) -> ThreadWatch {
        ThreadWatch { directory, files: None, awaited: 0 }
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
        let call = call.as_ref().and_then(|call| text_of(call, &mut buffer).ok());
        // A thread that runs may be between two waits, or about to return from one.
        if let Some(call) = call.filter(|call| !call.starts_with("running")) {
            self.awaited = awaited_by(&call).unwrap_or(0);
        }
        let status = text_of(status, &mut buffer)?;
        let field = |name: &str| status.lines().find_map(|line| line.strip_prefix(name)).map(str::trim);
        // The parent of a `vfork` sleeps in state D.
        let is_in_vfork = field("State:").is_some_and(|state| state.starts_with('D'));
        Ok(field("SigBlk:").and_then(|mask| u64::from_str_radix(mask, 16).ok()).map(|blocked| MaskSample {
            blocked: blocked | self.awaited,
            is_spawning: is_in_vfork || blocked & RESERVED != 0,
        }))
    }
}

/// A thread's name need not be UTF-8.
fn text_of<'a>(file: &File, buffer: &'a mut [u8]) -> io::Result<Cow<'a, str>> {
    let length = file.read_at(buffer, 0)?;
    Ok(String::from_utf8_lossy(&buffer[..length]))
}

/// The set of a `sigwait`, given the number and the arguments of a system call. The first argument
/// is the address of that set, and a read through the kernel is safe even if the thread has freed
/// it by now.
fn awaited_by(call: &str) -> Option<u64> {
    let mut words = call.split(' ');
    words.next()?.parse().ok().filter(|number: &libc::c_long| *number == libc::SYS_rt_sigtimedwait)?;
    let address = u64::from_str_radix(words.next()?.strip_prefix("0x")?, 16).ok()?;
    let mut set = [0; 8];
    File::open("/proc/self/mem").ok()?.read_exact_at(&mut set, address).ok()?;
    Some(u64::from_ne_bytes(set))
}
