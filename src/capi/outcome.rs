//! What functions return, and why they failed.

use crate::paxos_position;
use paxos::{CallError, Error, Failure, FailureKind, Position};
use std::cell::RefCell;
use std::ffi::{CString, c_char, c_int};

/// It worked.
pub const PAXOS_OK: c_int = 0;
/// It did not happen in the given time. It still may.
pub const PAXOS_TIMED_OUT: c_int = 1;
/// The value has more than 1 MiB. It was not submitted.
pub const PAXOS_TOO_LONG: c_int = 2;
/// The acceptors no longer keep what is needed next.
pub const PAXOS_TRIMMED: c_int = 3;
/// The configuration is wrong.
pub const PAXOS_CONFIGURATION: c_int = 4;
/// The client, learner or replica has ended.
pub const PAXOS_ENDED: c_int = 5;
/// The replica was used from within its own `apply` or read.
pub const PAXOS_REENTRANT: c_int = 6;
/// The replica could not save its state.
pub const PAXOS_NOT_SAVED: c_int = 7;

/// The command never left this process. It is safe to retry.
pub const PAXOS_OUTCOME_NOT_SUBMITTED: c_int = 1;
/// The command may be applied, now or later.
pub const PAXOS_OUTCOME_UNKNOWN: c_int = 2;
/// The command is applied, but its reply is lost.
pub const PAXOS_OUTCOME_APPLIED: c_int = 3;

/// The program closed it.
pub const PAXOS_KIND_CLOSED: c_int = 1;
/// The configuration or the key file is wrong.
pub const PAXOS_KIND_CONFIGURATION: c_int = 2;
/// Another process has the same id.
pub const PAXOS_KIND_DUPLICATE_ID: c_int = 3;
/// The cluster ended the client's session.
pub const PAXOS_KIND_SESSION_ENDED: c_int = 4;
/// The cluster no longer has the values that come next.
pub const PAXOS_KIND_TRIMMED: c_int = 5;
/// The cluster has another log, or the stored position is not part of its order.
pub const PAXOS_KIND_OTHER_ORDER: c_int = 6;
/// The state machine failed.
pub const PAXOS_KIND_STATE_MACHINE: c_int = 7;
/// The replica's directory or its snapshot cannot be used.
pub const PAXOS_KIND_STORAGE: c_int = 8;
/// The operating system refused something.
pub const PAXOS_KIND_SYSTEM: c_int = 9;
/// Processes contradict each other, or the library has a bug.
pub const PAXOS_KIND_INTERNAL: c_int = 10;

#[derive(Default)]
struct LastError {
    number: c_int,
    sentence: CString,
    outcome: c_int,
    kind: c_int,
    position: Option<Position>,
}

thread_local! {
    static ERROR: RefCell<LastError> = RefCell::default();
}

/// The last error in this thread, from `PAXOS_TIMED_OUT` to `PAXOS_NOT_SAVED`.
#[unsafe(no_mangle)]
pub extern "C" fn paxos_error_number() -> c_int {
    ERROR.with_borrow(|error| error.number)
}

/// A sentence about the last error in this thread. It stays valid until the next one.
#[unsafe(no_mangle)]
pub extern "C" fn paxos_error() -> *const c_char {
    ERROR.with_borrow(|error| error.sentence.as_ptr())
}

/// After `paxos_call` has failed: a `PAXOS_OUTCOME_` number. After other errors 0.
#[unsafe(no_mangle)]
pub extern "C" fn paxos_error_outcome() -> c_int {
    ERROR.with_borrow(|error| error.outcome)
}

/// A `PAXOS_KIND_` number if the last error ended a client, learner or replica. Otherwise 0.
#[unsafe(no_mangle)]
pub extern "C" fn paxos_error_kind() -> c_int {
    ERROR.with_borrow(|error| error.kind)
}

/// If the last error came from a failed `apply`, stores the position of that command and returns 1.
/// Otherwise returns 0.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_error_position(position: *mut paxos_position) -> c_int {
    let Some(failed) = ERROR.with_borrow(|error| error.position) else { return 0 };
    // SAFETY: as the caller promises.
    unsafe { *position = failed.into() };
    1
}

/// Keeps the sentence of an error, and returns its number.
pub fn told(result: Result<(), Error>) -> c_int {
    told_with(result, || None)
}

/// The same, with the details of a fatal error.
pub fn told_with(result: Result<(), Error>, failure: impl FnOnce() -> Option<Failure>) -> c_int {
    let Err(error) = result else { return PAXOS_OK };
    let number = match error {
        Error::TimedOut => PAXOS_TIMED_OUT,
        Error::TooLong => PAXOS_TOO_LONG,
        Error::Trimmed { .. } => PAXOS_TRIMMED,
        Error::Configuration(_) => PAXOS_CONFIGURATION,
        Error::Reentrant => PAXOS_REENTRANT,
        Error::NotSaved(_) => PAXOS_NOT_SAVED,
        _ => PAXOS_ENDED,
    };
    let failure = failure().filter(|failure| failure.clone().into_error() == error);
    let sentence = failure.as_ref().map_or_else(|| error.to_string(), Failure::to_string);
    ERROR.set(LastError {
        number,
        sentence: CString::new(sentence.replace('\0', "?")).expect("it has no zero byte"),
        outcome: 0,
        kind: failure.as_ref().map_or(0, |failure| kind_number(failure.kind())),
        position: failure.and_then(|failure| failure.position()),
    });
    number
}

/// The same, with what became of a command.
pub fn told_of_call(result: Result<(), CallError>, failure: impl FnOnce() -> Option<Failure>) -> c_int {
    let outcome = match &result {
        Ok(()) => return PAXOS_OK,
        Err(CallError::NotSubmitted(_)) => PAXOS_OUTCOME_NOT_SUBMITTED,
        Err(CallError::AppliedWithoutReply(_)) => PAXOS_OUTCOME_APPLIED,
        Err(_) => PAXOS_OUTCOME_UNKNOWN,
    };
    let number = told_with(result.map_err(CallError::into_cause), failure);
    ERROR.with_borrow_mut(|error| error.outcome = outcome);
    number
}

fn kind_number(kind: FailureKind) -> c_int {
    match kind {
        FailureKind::Closed => PAXOS_KIND_CLOSED,
        FailureKind::Configuration => PAXOS_KIND_CONFIGURATION,
        FailureKind::DuplicateId => PAXOS_KIND_DUPLICATE_ID,
        FailureKind::SessionEnded => PAXOS_KIND_SESSION_ENDED,
        FailureKind::Trimmed => PAXOS_KIND_TRIMMED,
        FailureKind::OtherOrder => PAXOS_KIND_OTHER_ORDER,
        FailureKind::StateMachine => PAXOS_KIND_STATE_MACHINE,
        FailureKind::Storage => PAXOS_KIND_STORAGE,
        FailureKind::System => PAXOS_KIND_SYSTEM,
        _ => PAXOS_KIND_INTERNAL,
    }
}
