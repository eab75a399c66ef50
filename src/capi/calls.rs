//! Commands and their replies.

use crate::machine::Machine;
use crate::outcome::{Fault, PAXOS_OK, guard, paxos_error_outcome};
use crate::replica::paxos_replica;
use crate::{arg, bytes, out, patience};
use paxos::internal::Origin;
use paxos::{PendingCall, Replica, RequestId};
use std::cell::RefCell;
use std::collections::VecDeque;
use std::ffi::{c_int, c_void};
use std::iter;
use std::mem::ManuallyDrop;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

/// Bytes that belong to the caller.
#[repr(C)]
pub struct paxos_bytes {
    /// The first one.
    pub bytes: *mut u8,
    /// How many there are.
    pub length: usize,
}

/// One command of `paxos_call_many`.
#[repr(C)]
pub struct paxos_command {
    /// Its first byte.
    pub bytes: *const c_void,
    /// How many there are.
    pub length: usize,
}

/// What became of one command of `paxos_call_many`.
#[repr(C)]
pub struct paxos_answer {
    /// What `paxos_call` would have returned.
    pub result: c_int,
    /// After an error, a `PAXOS_OUTCOME_` number. Otherwise 0.
    pub outcome: c_int,
    /// All zero after an error.
    pub reply: paxos_bytes,
}

/// Makes a command take effect once, however often it is submitted, and at whichever replica.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct paxos_request_id {
    /// Tells one caller from all others.
    pub client: u64,
    /// Rises with each request of that caller.
    pub sequence: u64,
}

/// Returns a request id that was never used.
#[unsafe(no_mangle)]
pub extern "C" fn paxos_new_request_id() -> paxos_request_id {
    let RequestId { client, sequence } = paxos::request_id();
    paxos_request_id { client, sequence }
}

/// Submits a command, and waits for the reply of this replica's `apply`. Free it with `paxos_free`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_call(
    replica: *const paxos_replica,
    command: *const c_void,
    length: usize,
    timeout_ms: i64,
    reply: *mut paxos_bytes,
) -> c_int {
    // SAFETY: as the caller promises.
    unsafe { paxos_call_once(replica, std::ptr::null(), command, length, timeout_ms, reply) }
}

/// Like `paxos_call`, but every try with this request id gets the first reply. Null: no id.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_call_once(
    replica: *const paxos_replica,
    id: *const paxos_request_id,
    command: *const c_void,
    length: usize,
    timeout_ms: i64,
    reply: *mut paxos_bytes,
) -> c_int {
    guard(|| {
        // SAFETY: as the caller promises.
        let (replica, id, command, reply) = unsafe {
            (&arg(replica, "replica")?.0, id_of(id), bytes(command, length)?, out(reply, "reply")?)
        };
        let answer = match id {
            Some(id) => replica.call_once(id, command, patience(timeout_ms)),
            None => replica.try_call(command, patience(timeout_ms)),
        };
        reply.write(give_away(answer.map_err(|error| Fault::of_call(error, replica.failure()))?.into()));
        Ok(())
    })
}

/// Submits `count` commands in this order, and waits for all their replies. It is no transaction.
///
/// It returns the error of the first command that has no reply. Unless that is `PAXOS_INVALID`, it has filled all
/// `count` answers, and each tells what became of its command. Free each reply with `paxos_free`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_call_many(
    replica: *const paxos_replica,
    commands: *const paxos_command,
    count: usize,
    timeout_ms: i64,
    answers: *mut paxos_answer,
) -> c_int {
    guard(|| {
        // SAFETY: as the caller promises.
        let replica = unsafe { &arg(replica, "replica")?.0 };
        if count > 0 && (commands.is_null() || answers.is_null()) {
            return Err(Fault::null(if commands.is_null() { "commands" } else { "answers" }));
        }
        // SAFETY: the caller passes `count` commands.
        let commands = (0..count).map(|index| unsafe {
            let paxos_command { bytes: first, length } = commands.add(index).read();
            bytes(first, length)
                .map_err(|_| Fault::invalid(&format!("command {index} has a wrong pointer or length")))
        });
        let replies = replica.call_many(commands.collect::<Result<Vec<_>, _>>()?, patience(timeout_ms));
        let fault = |error| Fault::of_call(error, replica.failure());
        for (index, answer) in replies.iter().enumerate() {
            let mut reply = paxos_bytes { bytes: std::ptr::null_mut(), length: 0 };
            let result = guard(|| answer.map(|bytes| reply = give_away(bytes.into())).map_err(fault));
            let outcome = if result == PAXOS_OK { 0 } else { paxos_error_outcome() };
            // SAFETY: the caller passes room for `count` answers.
            unsafe { answers.add(index).write(paxos_answer { result, outcome, reply }) };
        }
        replies.iter().try_for_each(|answer| answer.map(drop)).map_err(fault)
    })
}

fn give_away(reply: Box<[u8]>) -> paxos_bytes {
    let reply = Box::leak(reply);
    paxos_bytes { bytes: reply.as_mut_ptr(), length: reply.len() }
}

/// Frees a reply. One that is all zero is ignored.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_free(reply: paxos_bytes) {
    if !reply.bytes.is_null() {
        // SAFETY: the caller got it from a call, and does not use it again.
        drop(unsafe { Box::from_raw(std::ptr::slice_from_raw_parts_mut(reply.bytes, reply.length)) });
    }
}

/// Queues a command and returns at once. Commands keep their order. `id` may be null.
///
/// If this returns `PAXOS_OK`, `done` runs exactly once, at the latest when the replica stops. It gets what
/// `paxos_call` would return, and can ask `paxos_error` and its like. The reply lives until it returns.
/// It runs in the replica's thread, or in this one before this function returns. It may start further calls,
/// but must neither wait for the replica nor close it. A chain of refused calls runs as a loop, and never recurses.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_call_async(
    replica: *const paxos_replica,
    id: *const paxos_request_id,
    command: *const c_void,
    length: usize,
    done: Option<unsafe extern "C" fn(argument: *mut c_void, result: c_int, reply: *const u8, length: usize)>,
    argument: *mut c_void,
) -> c_int {
    // SAFETY: as the caller promises.
    unsafe { paxos_call_start(replica, id, command, length, done, argument, std::ptr::null_mut()) }
}

/// Like `paxos_call_async`, and sets `*pending` before `done` can run, unless `pending` is null. Pass that to
/// `paxos_pending_close` once: when `done` runs or has run, or at your own timeout.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_call_start(
    replica: *const paxos_replica,
    id: *const paxos_request_id,
    command: *const c_void,
    length: usize,
    done: Option<unsafe extern "C" fn(argument: *mut c_void, result: c_int, reply: *const u8, length: usize)>,
    argument: *mut c_void,
    pending: *mut *mut paxos_pending,
) -> c_int {
    guard(|| {
        // SAFETY: as the caller promises.
        let (replica, id, command) =
            unsafe { (&arg(replica, "replica")?.0, id_of(id), bytes(command, length)?) };
        let done = done.ok_or_else(|| Fault::null("done"))?;
        // Not through `done`: one that starts the next call would recurse without end.
        if let Some(failure) = replica.failure() {
            return Err(Fault::of_call(
                paxos::CallError::NotSubmitted(failure.clone().into_error()),
                Some(failure),
            ));
        }
        let call = id.map_or_else(|| replica.call_async(command), |id| replica.call_once_async(id, command));
        let task =
            Arc::new(Task { call: Mutex::new(Some(call)), replica: Arc::downgrade(replica), done, argument });
        if !pending.is_null() {
            let handle = paxos_pending { task: Arc::clone(&task), origin: Origin::here() };
            // SAFETY: as the caller promises.
            unsafe { pending.write(Box::into_raw(Box::new(handle))) };
        }
        task.start();
        Ok(())
    })
}

/// Frees the handle of a call, and gives the call up if it has no reply yet. `done` then runs in this thread with
/// `PAXOS_TIMED_OUT`, and `paxos_error_outcome` tells whether the command has left. Null is ignored.
/// If the reply has just come, `done` may run after this has returned. So only `done` may free its argument.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_pending_close(pending: *mut paxos_pending) {
    // SAFETY: the caller got it from this library, and does not use it again.
    unsafe { crate::free(pending) }
}

/// A call in flight.
pub struct paxos_pending {
    task: Arc<Task>,
    origin: Origin,
}

impl Drop for paxos_pending {
    fn drop(&mut self) {
        let take = || self.task.call.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(call) = self.origin.is_here().then(take).flatten() {
            self.task.finish(call.wait(Duration::ZERO));
        }
    }
}

unsafe fn id_of(id: *const paxos_request_id) -> Option<RequestId> {
    // SAFETY: the caller passes null or a valid pointer.
    unsafe { id.as_ref() }.map(|&paxos_request_id { client, sequence }| RequestId { client, sequence })
}

/// Polls a call in whichever thread wakes it. The call keeps its waker, and so this task, until it is done.
struct Task {
    call: Mutex<Option<PendingCall<Machine, Vec<u8>>>>,
    replica: Weak<Replica<Machine>>,
    done: unsafe extern "C" fn(argument: *mut c_void, result: c_int, reply: *const u8, length: usize),
    argument: *mut c_void,
}

// SAFETY: the caller was told that another thread gets `argument`, and only one does.
unsafe impl Send for Task {}
// SAFETY: as above.
unsafe impl Sync for Task {}

impl Wake for Task {
    fn wake(self: Arc<Self>) {
        let waker = Waker::from(Arc::clone(&self));
        let mut call = self.call.lock().unwrap_or_else(PoisonError::into_inner);
        let polled = call.as_mut().map(|call| Pin::new(call).poll(&mut Context::from_waker(&waker)));
        let Some(Poll::Ready(answer)) = polled else { return };
        *call = None;
        drop(call);
        self.finish(answer);
    }
}

thread_local! {
    /// The calls that `done` has started within [`Task::start`]. It is `None` outside that function, so it
    /// needs no destructor, and works while a thread exits.
    static NESTED: ManuallyDrop<RefCell<Option<VecDeque<Arc<Task>>>>> = const { ManuallyDrop::new(RefCell::new(None)) };
}

impl Task {
    /// Polls a new call. A refused one runs `done` at once, which may start the next. So the outermost
    /// start polls them all in a loop, where a recursion would overflow the stack.
    fn start(self: Arc<Self>) {
        NESTED.with(|nested| {
            if let Some(waiting) = nested.borrow_mut().as_mut() {
                return waiting.push_back(self);
            }
            nested.replace(Some(VecDeque::new()));
            let later = iter::from_fn(|| nested.borrow_mut().as_mut()?.pop_front());
            iter::once(self).chain(later).for_each(Task::wake);
            nested.take();
        });
    }

    fn finish(&self, answer: Result<Vec<u8>, paxos::CallError>) {
        let failure = || self.replica.upgrade()?.failure();
        let mut reply = Vec::new();
        let result =
            guard(|| answer.map(|answer| reply = answer).map_err(|error| Fault::of_call(error, failure())));
        // SAFETY: the caller passed this function for these arguments.
        unsafe { (self.done)(self.argument, result, reply.as_ptr(), reply.len()) };
    }
}
