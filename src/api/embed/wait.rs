//! How threads and tasks wait for a condition.

use super::sync::thread::{self, Thread};
use super::sync::{AtomicBool, Instant, Mutex, lock};
use paxos_engine::signals::{self, ProgramCode};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::future;
use std::ptr;
use std::sync::Arc;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::task::{Poll, Wake, Waker};
use std::time::Duration;

thread_local! {
    /// This thread is within [`wake_all`].
    static IS_WAKING: Cell<bool> = const { Cell::new(false) };
}

/// Parks this thread until `poll` is ready, or for `timeout`.
pub fn sleep<T>(timeout: Duration, poll: impl Fn(&Waker) -> Poll<T>) -> Option<T> {
    thread_local!(static WAKER: Waker = Unparker::waker());
    let begun = Instant::now();
    let park = |waker: &Waker| loop {
        if let Poll::Ready(value) = poll(waker) {
            return Some(value);
        }
        match timeout.saturating_sub(begun.elapsed()) {
            Duration::ZERO => return None,
            left => thread::park_timeout(left),
        }
    };
    // The destructor of another thread-local may call the library after this one is gone.
    WAKER.try_with(park).unwrap_or_else(|_| park(&Unparker::waker()))
}

/// Runs wakers, and [settles](signals::settle) this thread's signal mask.
///
/// A waker is the program's code, unless it ends a [`sleep`]. The thread that slept may block a
/// signal next, and this thread must not take that signal. So it blocks its own first.
#[inline]
pub fn wake_all(wakers: impl IntoIterator<Item = Waker>) {
    let (mut code, mut was_waking) = (None, None);
    for waker in wakers {
        was_waking.get_or_insert_with(|| IS_WAKING.with(|is_waking| is_waking.replace(true)));
        if Unparker::is_behind(&waker) {
            code = None;
            signals::settle();
        } else if code.is_none() {
            code = Some(ProgramCode::enter_batch());
        }
        waker.wake();
    }
    if let Some(was_waking) = was_waking {
        IS_WAKING.with(|is_waking| is_waking.set(was_waking));
    }
    drop(code);
    signals::settle();
}

/// Whether the caller runs within a waker that the library has called.
pub fn is_waking() -> bool {
    IS_WAKING.with(Cell::get)
}

/// Wakes all who wait for a condition. Raising a signal that nobody awaits costs one load.
#[derive(Default)]
pub struct Signal {
    is_awaited: AtomicBool,
    next_id: AtomicU64,
    wakers: Mutex<BTreeMap<u64, Waker>>,
}

/// Removes its waker when it is dropped, so that waits which time out leave nothing behind.
struct Listener<'a> {
    signal: &'a Signal,
    id: u64,
}

impl Signal {
    /// Call this after the change is visible, and run `wakers` once no lock is held.
    #[inline]
    pub fn raise(&self, wakers: &mut Vec<Waker>) {
        if self.is_awaited.load(SeqCst) {
            let mut waiting = lock(&self.wakers);
            self.is_awaited.store(false, SeqCst);
            wakers.extend(std::mem::take(&mut *waiting).into_values());
        }
    }

    /// Runs `check` now and after each signal, until it returns something or the time is up.
    pub fn wait<T>(&self, timeout: Duration, check: impl Fn() -> Option<T>) -> Option<T> {
        let listener = self.listen();
        sleep(timeout, |waker| listener.poll(waker, &check))
    }

    pub async fn wait_async<T>(&self, check: impl Fn() -> Option<T>) -> T {
        let listener = self.listen();
        future::poll_fn(move |context| listener.poll(context.waker(), &check)).await
    }

    fn listen(&self) -> Listener<'_> {
        Listener { signal: self, id: self.next_id.fetch_add(1, Relaxed) }
    }
}

impl Listener<'_> {
    /// Registers before it checks, so that no signal falls between the two.
    fn poll<T>(&self, waker: &Waker, check: &impl Fn() -> Option<T>) -> Poll<T> {
        let _earlier = lock(&self.signal.wakers).insert(self.id, waker.clone());
        self.signal.is_awaited.store(true, SeqCst);
        check().map_or(Poll::Pending, Poll::Ready)
    }
}

impl Drop for Listener<'_> {
    fn drop(&mut self) {
        let _waker = lock(&self.signal.wakers).remove(&self.id);
    }
}

struct Unparker(Thread);

/// The address of the vtable that the clones of an [`Unparker`]'s waker have.
static UNPARKER_VTABLE: AtomicUsize = AtomicUsize::new(0);

impl Unparker {
    #[inline(never)] // each copy of this code could get a vtable of its own
    fn waker() -> Waker {
        let waker = Waker::from(Arc::new(Unparker(thread::current())));
        let clone = waker.clone();
        UNPARKER_VTABLE.store(ptr::from_ref(clone.vtable()).addr(), Relaxed);
        waker
    }

    /// Like [`Waker::will_wake`], this may miss one, which only costs a switch of the mask.
    #[inline]
    fn is_behind(waker: &Waker) -> bool {
        ptr::from_ref(waker.vtable()).addr() == UNPARKER_VTABLE.load(Relaxed)
    }
}

impl Wake for Unparker {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}
