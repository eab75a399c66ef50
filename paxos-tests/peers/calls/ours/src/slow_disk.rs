//! A disk that is slow on request. This program's `fdatasync` takes the place of the C library's.

use std::ffi::c_int;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::thread;
use std::time::Duration;

static DELAY_MICROS: AtomicU64 = AtomicU64::new(0);
static DELAYED: AtomicU64 = AtomicU64::new(0);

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
