//! This program's versions of the C library's functions that wait, tell the time or draw random
//! numbers. The linker prefers them, also for the standard library and for rustix.
//!
//! Each has the contract of the function that it replaces, which is why its pointers are valid. A
//! thread that waits in any other way blocks all threads, and `counts.sh` then times out.

use crate::callgrind;
use crate::lockstep::{self, Cause, Nanos};
use libc::{c_int, c_long, c_uint, c_void, pthread_t, timespec};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed};

const SECOND: Nanos = 1_000_000_000;
/// The wall clock when the virtual clock was 0.
const EPOCH: Nanos = 1_800_000_000 * SECOND;
// What work costs in virtual time. The figures are roughly those of a current x86-64 server,
// so that timers get their usual share.
const CLOCK_TIME: Nanos = 20;
const POLL_TIME: Nanos = 5_000;
const SEND_TIME: Nanos = 5_000;
const BYTE_TIME: Nanos = 2;

/// The index that each thread has in the lockstep.
static THREADS: Mutex<Vec<(pthread_t, usize)>> = Mutex::new(Vec::new());

/// Makes a system call that is not counted. Returns a negative error number if it fails.
///
/// # Safety
/// That of the system call.
pub unsafe fn system_call(number: c_long, [a, b, c, d, e, f]: [c_long; 6]) -> c_long {
    callgrind::correct_system_calls(-1);
    let result;
    // SAFETY: this is the kernel's calling convention, and the caller vouches for the arguments.
    unsafe {
        std::arch::asm!(
            "syscall",
            inlateout("rax") number => result,
            in("rdi") a, in("rsi") b, in("rdx") c, in("r10") d, in("r8") e, in("r9") f,
            lateout("rcx") _, lateout("r11") _,
            options(nostack),
        );
    }
    result
}

/// Counts `work` as one system call without instructions, and reports its error as the C library does.
fn emulate(work: impl FnOnce() -> c_long) -> c_long {
    callgrind::toggle();
    callgrind::correct_system_calls(1);
    let mut result = work();
    if (-4095..0).contains(&result) {
        // SAFETY: every thread has an errno.
        unsafe { *libc::__errno_location() = -result as c_int };
        result = -1;
    }
    callgrind::toggle();
    result
}

fn nanos(time: &timespec) -> Nanos {
    (time.tv_sec as Nanos).saturating_mul(SECOND).saturating_add(time.tv_nsec as Nanos)
}

#[unsafe(no_mangle)]
extern "C" fn clock_gettime(clock: c_int, time: &mut timespec) -> c_int {
    lockstep::spend(CLOCK_TIME); // or a loop that waits for the clock would never end
    let now = lockstep::now() + if clock == libc::CLOCK_REALTIME { EPOCH } else { 0 };
    *time = timespec { tv_sec: (now / SECOND) as _, tv_nsec: (now % SECOND) as _ };
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(buffer: *mut u8, length: usize, _flags: c_uint) -> isize {
    static STATE: AtomicU64 = AtomicU64::new(1);
    for at in 0..length {
        let state = STATE.load(Relaxed).wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        STATE.store(state, Relaxed);
        // SAFETY: the buffer has this length.
        unsafe { buffer.add(at).write((state >> 56) as u8) };
    }
    length as isize
}

#[unsafe(no_mangle)]
extern "C" fn nanosleep(time: &timespec, _left: *mut timespec) -> c_int {
    clock_nanosleep(libc::CLOCK_MONOTONIC, 0, time, std::ptr::null_mut())
}

#[unsafe(no_mangle)]
extern "C" fn clock_nanosleep(_clock: c_int, flags: c_int, time: &timespec, _left: *mut timespec) -> c_int {
    let begin = if flags & libc::TIMER_ABSTIME == 0 { lockstep::now() } else { 0 };
    emulate(|| {
        lockstep::wait(Cause::Nothing, begin.saturating_add(nanos(time)));
        0
    }) as c_int
}

#[unsafe(no_mangle)]
extern "C" fn sched_yield() -> c_int {
    nanosleep(&timespec { tv_sec: 0, tv_nsec: 0 }, std::ptr::null_mut())
}

/// The project's timers are relative, and ring once.
#[unsafe(no_mangle)]
unsafe extern "C" fn timerfd_settime(
    timer: c_int,
    _flags: c_int,
    new: &libc::itimerspec,
    old: *mut c_void,
) -> c_int {
    emulate(|| {
        let (after, disarmed) = (nanos(&new.it_value), [0i64; 4]);
        lockstep::set_timer(timer, (after > 0).then(|| lockstep::now().saturating_add(after)));
        // SAFETY: the array is an itimerspec.
        unsafe {
            system_call(libc::SYS_timerfd_settime, [timer.into(), 0, disarmed.as_ptr() as _, old as _, 0, 0])
        }
    }) as c_int
}

#[unsafe(no_mangle)]
unsafe extern "C" fn epoll_wait(epoll: c_int, events: *mut c_void, most: c_int, timeout_ms: c_int) -> c_int {
    emulate(|| {
        lockstep::spend(POLL_TIME);
        let deadline = Nanos::try_from(timeout_ms).map_or(Nanos::MAX, |ms| lockstep::now() + ms * 1_000_000);
        lockstep::wait(Cause::Readable(epoll), deadline);
        // SAFETY: these are the caller's arguments.
        unsafe { system_call(libc::SYS_epoll_wait, [epoll.into(), events as _, most.into(), 0, 0, 0]) }
    }) as c_int
}

#[unsafe(no_mangle)]
unsafe extern "C" fn accept4(
    socket: c_int,
    address: *mut c_void,
    length: *mut c_void,
    flags: c_int,
) -> c_int {
    emulate(|| {
        lockstep::wait(Cause::Readable(socket), Nanos::MAX);
        // SAFETY: these are the caller's arguments.
        unsafe {
            system_call(libc::SYS_accept4, [socket.into(), address as _, length as _, flags.into(), 0, 0])
        }
    }) as c_int
}

#[unsafe(no_mangle)]
unsafe extern "C" fn sendmmsg(
    socket: c_int,
    messages: *mut libc::mmsghdr,
    count: c_uint,
    flags: c_int,
) -> c_int {
    // SAFETY: these are the caller's arguments, and the kernel has taken no more than `count` messages.
    emulate(|| unsafe {
        let taken =
            system_call(libc::SYS_sendmmsg, [socket.into(), messages as _, count.into(), flags.into(), 0, 0]);
        for message in std::slice::from_raw_parts(messages, taken.max(0) as usize) {
            lockstep::spend(SEND_TIME + BYTE_TIME * Nanos::from(message.msg_len));
        }
        taken
    }) as c_int
}

/// A thread that is notified runs at once, as it would on another core.
#[unsafe(no_mangle)]
unsafe extern "C" fn write(descriptor: c_int, bytes: *const c_void, length: usize) -> isize {
    emulate(|| {
        // SAFETY: these are the caller's arguments.
        let written =
            unsafe { system_call(libc::SYS_write, [descriptor.into(), bytes as _, length as _, 0, 0, 0]) };
        if length == size_of::<u64>() && lockstep::is_in_lockstep() {
            lockstep::wait(Cause::Nothing, 0);
        }
        written
    }) as isize
}

/// The original is variadic, which makes no difference for integers on this processor.
#[unsafe(no_mangle)]
unsafe extern "C" fn syscall(
    number: c_long,
    a: c_long,
    b: c_long,
    c: c_long,
    d: c_long,
    e: c_long,
    f: c_long,
) -> c_long {
    let is_wait = number == libc::SYS_futex && b as c_int & libc::FUTEX_CMD_MASK == libc::FUTEX_WAIT_BITSET;
    // SAFETY: these are the caller's arguments. A futex outlives the wait for it.
    emulate(|| unsafe {
        if number == libc::SYS_getrandom {
            return getrandom(a as _, b as _, 0) as c_long;
        }
        if !is_wait || !lockstep::is_in_lockstep() {
            return system_call(number, [a, b, c, d, e, f]);
        }
        let word = AtomicU32::from_ptr(a as _);
        lockstep::wait(
            Cause::Change(word, c as u32),
            (d as *const timespec).as_ref().map_or(Nanos::MAX, nanos),
        );
        if word.load(Relaxed) == c as u32 { -c_long::from(libc::ETIMEDOUT) } else { 0 }
    })
}

type Body = extern "C" fn(*mut c_void) -> *mut c_void;

struct NewThread {
    index: usize,
    node: u16,
    body: Body,
    argument: *mut c_void,
}

#[unsafe(no_mangle)]
unsafe extern "C" fn pthread_create(
    id: *mut pthread_t,
    options: *const c_void,
    body: Body,
    argument: *mut c_void,
) -> c_int {
    type Original = unsafe extern "C" fn(*mut pthread_t, *const c_void, Body, *mut c_void) -> c_int;
    extern "C" fn start(thread: *mut c_void) -> *mut c_void {
        // SAFETY: it is the box from below.
        let NewThread { index, node, body, argument } = *unsafe { Box::from_raw(thread.cast()) };
        lockstep::work_for(node);
        lockstep::run(index, || body(argument))
    }
    let index = lockstep::enrol();
    let thread = Box::into_raw(Box::new(NewThread { index, node: lockstep::node(), body, argument }));
    // SAFETY: the C library has this function, and it sets `id` if it succeeds.
    unsafe {
        let original: Original =
            std::mem::transmute(libc::dlsym(libc::RTLD_NEXT, c"pthread_create".as_ptr()));
        assert_eq!(original(id, options, start, thread.cast()), 0, "the thread starts");
        THREADS.lock().expect("no holder panics").push((*id, index));
    }
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn pthread_join(id: pthread_t, result: *mut *mut c_void) -> c_int {
    type Original = unsafe extern "C" fn(pthread_t, *mut *mut c_void) -> c_int;
    let known = THREADS.lock().expect("no holder panics").iter().rfind(|thread| thread.0 == id).copied();
    lockstep::wait(Cause::EndOf(known.expect("all threads start here").1), Nanos::MAX);
    // SAFETY: the C library has this function.
    unsafe {
        let original: Original = std::mem::transmute(libc::dlsym(libc::RTLD_NEXT, c"pthread_join".as_ptr()));
        original(id, result)
    }
}
