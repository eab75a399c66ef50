//! Total-order broadcast for programs in C, and in Python through them.
//!
//! Each function does what the method of the crate `paxos` with a similar name does. `paxos.h` is made
//! from this file. Pointers may be null only where that is said.

#![warn(missing_docs)]
#![allow(non_camel_case_types, clippy::missing_safety_doc)] // the names and the contracts are those of C

mod machine;
mod outcome;

use machine::{Machine, paxos_machine};
pub use outcome::{
    PAXOS_CONFIGURATION, PAXOS_ENDED, PAXOS_TIMED_OUT, PAXOS_TOO_LONG, PAXOS_TRIMMED, paxos_error,
    paxos_error_number,
};
use outcome::{PAXOS_OK, told, told_of_call, told_with};
use paxos::{Client, Config, Error, Learner, Position, Replica, Value};
use std::ffi::{CStr, OsStr, c_char, c_int, c_void};
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::time::Duration;

/// Submits values. Threads can share it.
pub struct paxos_client(Client);

/// Gets all values in their order. One thread at a time can use it.
pub struct paxos_learner(Learner);

/// A state machine that applies all commands. Threads can share it.
pub struct paxos_replica(Replica<Machine>);

/// The place of a value in the order, the same for all learners.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct paxos_position {
    /// The log that the acceptors keep; 0: any.
    pub log_id: u32,
    /// How many values end in the instance before this one.
    pub index: u32,
    /// The instance in which the value ends.
    pub instance: u64,
}

/// A value that is decided.
#[repr(C)]
pub struct paxos_value {
    /// As they were submitted.
    pub bytes: *const u8,
    /// How many there are.
    pub length: usize,
    /// Its place in the order.
    pub position: paxos_position,
    /// The number of the client's session.
    pub session: u64,
    /// How many values of the client come before it.
    pub sequence: u64,
    /// The id of the client.
    pub client: u16,
}

impl paxos_value {
    fn of(value: &Value<'_>) -> paxos_value {
        let Value { position, client, session, sequence, bytes } = *value;
        let (bytes, length) = (bytes.as_ptr(), bytes.len());
        paxos_value { bytes, length, position: position.into(), session, sequence, client }
    }
}

impl From<Position> for paxos_position {
    fn from(Position { log_id, instance, index }: Position) -> paxos_position {
        paxos_position { log_id, index, instance }
    }
}

impl From<paxos_position> for Position {
    fn from(paxos_position { log_id, instance, index }: paxos_position) -> Position {
        Position { log_id, instance, index }
    }
}

unsafe fn path<'a>(text: *const c_char) -> &'a Path {
    // SAFETY: the caller passes a text that ends with a zero byte.
    Path::new(OsStr::from_bytes(unsafe { CStr::from_ptr(text) }.to_bytes()))
}

unsafe fn bytes<'a>(bytes: *const c_void, length: usize) -> &'a [u8] {
    if length == 0 {
        return &[]; // a null pointer will do
    }
    // SAFETY: the caller passes so many bytes.
    unsafe { std::slice::from_raw_parts(bytes.cast(), length) }
}

fn patience(timeout_ms: i64) -> Duration {
    u64::try_from(timeout_ms).map_or(Duration::MAX, Duration::from_millis)
}

/// Gives the result to C, which has to give it back. Null after an error.
fn boxed<T>(opened: Result<T, Error>) -> *mut T {
    match opened {
        Ok(opened) => Box::into_raw(Box::new(opened)),
        Err(error) => {
            told(Err(error));
            std::ptr::null_mut()
        }
    }
}

/// Takes back what [`boxed`] has given, if it has given anything.
unsafe fn free<T>(opened: *mut T) {
    if !opened.is_null() {
        // SAFETY: as the caller promises.
        drop(unsafe { Box::from_raw(opened) });
    }
}

/// Starts a client. Returns null after an error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_client_open(conf: *const c_char, id: u16) -> *mut paxos_client {
    // SAFETY: as the caller promises.
    let config = Config::load(unsafe { path(conf) });
    boxed(config.and_then(|config| Client::open(&config, id)).map(paxos_client))
}

/// Submits a value. Waits while too many are on the way. `ticket` may be null.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_submit(
    client: *const paxos_client,
    value: *const c_void,
    length: usize,
    ticket: *mut u64,
) -> c_int {
    // SAFETY: as the caller promises.
    let (client, value) = unsafe { (&(*client).0, bytes(value, length)) };
    let submitted = client.submit(value);
    if let (Ok(submitted), false) = (&submitted, ticket.is_null()) {
        // SAFETY: as the caller promises.
        unsafe { *ticket = submitted.number() };
    }
    told_with(submitted.map(drop), || client.failure())
}

/// Waits until a value is decided, and so are all before it. A negative timeout never ends.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_wait(client: *const paxos_client, ticket: u64, timeout_ms: i64) -> c_int {
    // SAFETY: as the caller promises.
    let client = unsafe { &(*client).0 };
    told_with(client.wait(ticket.into(), patience(timeout_ms)), || client.failure())
}

/// Tells how many values of earlier clients with this id are in the order.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_resume_after(
    client: *const paxos_client,
    timeout_ms: i64,
    values: *mut u64,
) -> c_int {
    // SAFETY: as the caller promises.
    let client = unsafe { &(*client).0 };
    let result = client.resume_after(patience(timeout_ms)).map(|former| {
        // SAFETY: as the caller promises.
        unsafe { *values = former };
    });
    told_with(result, || client.failure())
}

/// Waits until all submitted values are decided, and frees the client.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_client_finish(client: *mut paxos_client) -> c_int {
    // SAFETY: the caller got it from `paxos_client_open`, and does not use it again.
    told(unsafe { Box::from_raw(client) }.0.finish())
}

/// Ends the client at once, and frees it. Null is ignored.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_client_close(client: *mut paxos_client) {
    // SAFETY: the caller got it from `paxos_client_open`, and does not use it again.
    unsafe { free(client) }
}

/// Starts a learner behind this position, or with the first value if `after` is null. Returns null after
/// an error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_learner_open(
    conf: *const c_char,
    id: u16,
    after: *const paxos_position,
) -> *mut paxos_learner {
    // SAFETY: as the caller promises.
    let (config, after) = unsafe { (Config::load(path(conf)), after.as_ref()) };
    let from = after.map_or(Position::START, |after| Position::from(*after).next());
    boxed(config.and_then(|config| Learner::open(&config, id, from)).map(paxos_learner))
}

/// Starts a learner that gets all values that the acceptors still keep. Returns null after an error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_learner_open_oldest(conf: *const c_char, id: u16) -> *mut paxos_learner {
    // SAFETY: as the caller promises.
    let config = Config::load(unsafe { path(conf) });
    boxed(config.and_then(|config| Learner::open_oldest(&config, id)).map(paxos_learner))
}

/// Waits for the next value. Its bytes stay valid until the next call with this learner. A negative
/// timeout never ends.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_receive(
    learner: *mut paxos_learner,
    timeout_ms: i64,
    value: *mut paxos_value,
) -> c_int {
    // SAFETY: as the caller promises.
    let learner = unsafe { &mut (*learner).0 };
    let result = learner.receive(patience(timeout_ms)).map(|received| {
        // SAFETY: as the caller promises.
        unsafe { *value = paxos_value::of(&received) };
    });
    told_with(result, || learner.failure())
}

/// A descriptor for poll(2) and its like. When it is readable, and every 100 ms at the latest, call
/// `paxos_receive` with the timeout 0 until nothing comes.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_learner_fd(learner: *const paxos_learner) -> c_int {
    // SAFETY: as the caller promises.
    unsafe { &(*learner).0 }.as_fd().as_raw_fd()
}

/// Ends the learner, and frees it. Null is ignored.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_learner_close(learner: *mut paxos_learner) {
    // SAFETY: the caller got it from `paxos_learner_open`, and does not use it again.
    unsafe { free(learner) }
}

/// Starts a replica, which keeps its snapshot in this directory. Returns null after an error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_replica_open(
    conf: *const c_char,
    id: u16,
    directory: *const c_char,
    machine: paxos_machine,
) -> *mut paxos_replica {
    // SAFETY: as the caller promises.
    let (config, directory) = unsafe { (Config::load(path(conf)), path(directory)) };
    match config.map(|config| Replica::try_open(&config, id, directory, Machine(machine))) {
        Ok(Ok(replica)) => boxed(Ok(paxos_replica(replica))),
        Ok(Err(failure)) => {
            told_with(Err(failure.clone().into_error()), || Some(failure));
            std::ptr::null_mut()
        }
        Err(error) => boxed(Err(error)),
    }
}

/// Submits a command, and waits for the reply of this replica's `apply`. Free it with `paxos_free`. A
/// negative timeout never ends.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_call(
    replica: *const paxos_replica,
    command: *const c_void,
    length: usize,
    timeout_ms: i64,
    reply: *mut paxos_bytes,
) -> c_int {
    // SAFETY: as the caller promises.
    let (replica, command) = unsafe { (&(*replica).0, bytes(command, length)) };
    let result = replica.try_call(command, patience(timeout_ms)).map(|answer| {
        let answer = Box::leak(answer.into_boxed_slice());
        // SAFETY: as the caller promises.
        unsafe { *reply = paxos_bytes { bytes: answer.as_mut_ptr(), length: answer.len() } };
    });
    told_of_call(result, || replica.failure())
}

/// Bytes that belong to the caller.
#[repr(C)]
pub struct paxos_bytes {
    /// The first one.
    pub bytes: *mut u8,
    /// How many there are.
    pub length: usize,
}

/// Frees a reply.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_free(reply: paxos_bytes) {
    // SAFETY: the caller got it from `paxos_call`, and does not use it again.
    drop(unsafe { Box::from_raw(std::ptr::slice_from_raw_parts_mut(reply.bytes, reply.length)) });
}

/// Calls `look` with the context of the state machine and `argument`, while no command is applied. The
/// state then holds everything that any replica had replied before. A negative timeout never ends.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_read(
    replica: *const paxos_replica,
    timeout_ms: i64,
    look: extern "C" fn(context: *mut c_void, argument: *mut c_void),
    argument: *mut c_void,
) -> c_int {
    // SAFETY: as the caller promises.
    let replica = unsafe { &(*replica).0 };
    let result = replica.read(patience(timeout_ms), |machine| look(machine.0.context, argument));
    told_with(result, || replica.failure())
}

/// Makes everything durable that the replica has applied. A negative timeout never ends.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_replica_save(replica: *const paxos_replica, timeout_ms: i64) -> c_int {
    // SAFETY: as the caller promises.
    let replica = unsafe { &(*replica).0 };
    told_with(replica.save(patience(timeout_ms)), || replica.failure())
}

/// Saves the state and ends the replica, without freeing it. Calls in other threads fail. Returns
/// `PAXOS_NOT_SAVED` if the save failed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_replica_stop(replica: *const paxos_replica) -> c_int {
    // SAFETY: as the caller promises.
    told(unsafe { &(*replica).0 }.close())
}

/// Stops the replica, which may call `snapshot` and `position`, and frees it. Null is ignored.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_replica_close(replica: *mut paxos_replica) {
    // SAFETY: the caller got it from `paxos_replica_open`, and does not use it again.
    unsafe { free(replica) }
}

const _: () = assert!(PAXOS_OK == 0);

#[cfg(test)]
mod tests {
    /// `UPDATE_GOLDEN=1 cargo test -p paxos-c` writes it again.
    #[test]
    fn the_header_is_that_of_this_code() {
        let directory = env!("CARGO_MANIFEST_DIR");
        let config = cbindgen::Config {
            language: cbindgen::Language::C,
            include_guard: Some("PAXOS_H".into()),
            header: Some(
                "/* Total-order broadcast. See docs/program/embedding.md. Made by cbindgen. */".into(),
            ),
            cpp_compat: true,
            documentation_style: cbindgen::DocumentationStyle::C99,
            usize_is_size_t: true,
            sys_includes: vec!["stddef.h".into(), "stdint.h".into()],
            no_includes: true,
            style: cbindgen::Style::Both,
            ..cbindgen::Config::default()
        };
        let builder = cbindgen::Builder::new().with_config(config).with_src(format!("{directory}/lib.rs"));
        let mut header = Vec::new();
        builder.generate().expect("the sources are right").write(&mut header);
        let header = String::from_utf8(header).expect("it is text");
        let path = format!("{directory}/paxos.h");
        if std::env::var_os("UPDATE_GOLDEN").is_some() {
            std::fs::write(&path, &header).expect("it can be written");
        }
        assert_eq!(std::fs::read_to_string(path).unwrap_or_default(), header);
    }
}
