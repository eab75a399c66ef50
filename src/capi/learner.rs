//! The learner.

use crate::outcome::{Fault, guard};
use crate::{arg, boxed, bytes, free, load, out, patience, paxos_position, paxos_value, spin_time};
use paxos::{Learner, LearnerOptions, Position, Value};
use std::ffi::{c_char, c_int};
use std::os::fd::{AsFd, AsRawFd};

/// For `paxos_learner_open_with`: take a free id, and ignore `id`.
pub const PAXOS_AUTO_ID: u32 = 1;
/// For `paxos_learner_open_with`: get all values that the acceptors still keep, and ignore `after`.
pub const PAXOS_OLDEST: u32 = 2;
/// For `paxos_learner_open_with`: the cluster never waits for this learner.
pub const PAXOS_PASSIVE: u32 = 4;

/// Gets all values in their order. One thread at a time can use it.
pub struct paxos_learner(pub Learner);

/// Starts a learner after this position, or with the first value if `after` is null. Returns null after
/// an error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_learner_open(
    conf: *const c_char,
    id: u16,
    after: *const paxos_position,
) -> *mut paxos_learner {
    boxed(|| {
        // SAFETY: as the caller promises.
        let (config, from) = unsafe { (load(conf)?, start_after(after)) };
        Ok(paxos_learner(Learner::open(&config, id, from)?))
    })
}

pub unsafe fn start_after(after: *const paxos_position) -> Position {
    // SAFETY: the caller passes null or a valid pointer.
    unsafe { after.as_ref() }.map_or(Position::START, |after| Position::from(*after).next())
}

/// Starts a learner that gets all values that the acceptors still keep. Returns null after an error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_learner_open_oldest(conf: *const c_char, id: u16) -> *mut paxos_learner {
    // SAFETY: as the caller promises.
    boxed(|| Ok(paxos_learner(Learner::open_oldest(&unsafe { load(conf) }?, id)?)))
}

/// Like `paxos_learner_open`, with a sum of `PAXOS_AUTO_ID`, `PAXOS_OLDEST` and `PAXOS_PASSIVE`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_learner_open_with(
    conf: *const c_char,
    id: u16,
    after: *const paxos_position,
    flags: u32,
) -> *mut paxos_learner {
    boxed(|| {
        if flags & !(PAXOS_AUTO_ID | PAXOS_OLDEST | PAXOS_PASSIVE) != 0 {
            return Err(paxos::Error::Configuration(format!(
                "the flags {flags:#x} have a bit that this release does not know"
            ))
            .into());
        }
        // SAFETY: as the caller promises.
        let (config, from) = unsafe { (load(conf)?, start_after(after)) };
        let options = LearnerOptions::new().passive(flags & PAXOS_PASSIVE != 0);
        let options = if flags & PAXOS_OLDEST == 0 { options.from(from) } else { options.oldest() };
        let options = if flags & PAXOS_AUTO_ID == 0 { options.id(id) } else { options };
        Ok(paxos_learner(Learner::open_with(&config, options)?))
    })
}

/// Waits for the next value. Its bytes stay valid until the next call with this learner.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_receive(
    learner: *mut paxos_learner,
    timeout_ms: i64,
    value: *mut paxos_value,
) -> c_int {
    guard(|| {
        // SAFETY: as the caller promises.
        let (learner, value) = unsafe { (learner.as_mut(), out(value, "value")?) };
        let learner = &mut learner.ok_or_else(|| Fault::null("learner"))?.0;
        let received = learner.receive(patience(timeout_ms)).map(|received| paxos_value::of(&received));
        value.write(received.map_err(|error| Fault::of(error, learner.failure()))?);
        Ok(())
    })
}

/// A replica wraps a command that has a request id or a time stamp. This narrows a learner's value to what
/// `apply` would get, and returns 1. It returns 0 for a value that only tells the time.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_unwrap(value: *mut paxos_value) -> c_int {
    let mut has_command = 0;
    guard(|| {
        // SAFETY: as the caller promises.
        let value = unsafe { value.as_mut() }.ok_or_else(|| Fault::null("value"))?;
        // SAFETY: the value is that of the last `paxos_receive`, or a copy.
        let bytes = unsafe { bytes(value.bytes.cast(), value.length) }?;
        let paxos_value { position, client, session, sequence, .. } = *value;
        if let Some(command) =
            (Value { position: position.into(), client, session, sequence, bytes }).command()
        {
            (value.bytes, value.length, has_command) = (command.as_ptr(), command.len(), 1);
        }
        Ok(())
    });
    has_command
}

/// A descriptor for poll(2) and its like, or -1 after an error. When it is readable, and every 100 ms at the
/// latest, call `paxos_receive` with the timeout 0 until nothing comes.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_learner_fd(learner: *const paxos_learner) -> c_int {
    let mut descriptor = -1;
    // SAFETY: as the caller promises.
    guard(|| unsafe { arg(learner, "learner") }.map(|learner| descriptor = learner.0.as_fd().as_raw_fd()));
    descriptor
}

/// Like `paxos_node_set_spin`, for the waits of `paxos_receive`. The learner of a node sets it for the node.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_learner_set_spin(learner: *const paxos_learner, spin_us: u32) -> c_int {
    guard(|| {
        // SAFETY: as the caller promises.
        let learner = unsafe { &arg(learner, "learner")?.0 };
        learner.set_spin(spin_time(spin_us)).map_err(|error| Fault::of(error, learner.failure()))
    })
}

/// Reads the key file again. After an error the old keys stay in use.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_learner_reload_keys(learner: *mut paxos_learner) -> c_int {
    guard(|| {
        // SAFETY: as the caller promises.
        let learner = &mut unsafe { learner.as_mut() }.ok_or_else(|| Fault::null("learner"))?.0;
        learner.reload_keys().map_err(|error| Fault::of(error, learner.failure()))
    })
}

/// Ends the learner, and frees it. Null is ignored.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_learner_close(learner: *mut paxos_learner) {
    // SAFETY: the caller got it from this library, and does not use it again.
    unsafe { free(learner) }
}
