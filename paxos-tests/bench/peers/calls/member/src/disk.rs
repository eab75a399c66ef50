//! A disk that is slow on request, or simulated. The functions here take the place of the C library's.

use serde::{Deserialize, Serialize};
use std::ffi::{c_int, c_void};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{LazyLock, Mutex, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

static DELAY_MICROS: AtomicU64 = AtomicU64::new(0);
static DELAYED: AtomicU64 = AtomicU64::new(0);
pub(crate) static MODEL: OnceLock<DiskModel> = OnceLock::new();

/// A disk of the member's own. Direct writes share its bandwidth, and their latencies overlap.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct DiskModel {
    pub latency: Duration,
    pub bytes_per_second: f64,
}

impl DiskModel {
    /// When a write that begins now is durable.
    fn finish(&self, bytes: usize) -> Instant {
        static BUSY_UNTIL: LazyLock<Mutex<Instant>> = LazyLock::new(|| Instant::now().into());
        let mut busy_until = BUSY_UNTIL.lock().expect("no holder panics");
        *busy_until =
            Instant::now().max(*busy_until) + Duration::from_secs_f64(bytes as f64 / self.bytes_per_second);
        *busy_until + self.latency
    }
}

/// Returns how many syncs the previous delay has hit.
pub fn set_delay(delay: Duration) -> u64 {
    DELAY_MICROS.store(delay.as_micros() as u64, Relaxed);
    DELAYED.swap(0, Relaxed)
}

// SAFETY: it has the signature and the effect of the function that it replaces.
#[unsafe(no_mangle)]
extern "C" fn fdatasync(descriptor: c_int) -> c_int {
    let delay = DELAY_MICROS.load(Relaxed);
    if delay > 0 {
        DELAYED.fetch_add(1, Relaxed);
        thread::sleep(Duration::from_micros(delay));
    }
    // SAFETY: the system call takes no pointer, and checks the descriptor.
    unsafe { libc::syscall(libc::SYS_fdatasync, descriptor) as c_int }
}

// SAFETY: it has the signature and the effect of the function that it replaces.
#[unsafe(no_mangle)]
unsafe extern "C" fn pwrite64(descriptor: c_int, bytes: *const c_void, length: usize, offset: i64) -> isize {
    type Write = unsafe extern "C" fn(c_int, *const c_void, usize, i64) -> isize;
    // SAFETY: the C library has this function, with this signature.
    static NEXT: LazyLock<Write> = LazyLock::new(|| unsafe {
        std::mem::transmute::<*mut c_void, Write>(libc::dlsym(libc::RTLD_NEXT, c"pwrite64".as_ptr()))
    });
    // SAFETY: the system call takes no pointer, and checks the descriptor.
    let is_direct = || unsafe { libc::fcntl(descriptor, libc::F_GETFL) } & libc::O_DIRECT != 0;
    let durable = MODEL.get().filter(|_| is_direct()).map(|model| model.finish(length));
    // SAFETY: the caller vouches for the arguments.
    let written = unsafe { NEXT(descriptor, bytes, length, offset) };
    if let Some(durable) = durable.filter(|_| written > 0) {
        let _ = rustix::thread::set_current_timer_slack(Some(std::num::NonZero::<u64>::MIN)); // 50 µs more otherwise
        thread::sleep(durable.saturating_duration_since(Instant::now()));
    }
    written
}
