//! Total-order broadcast for programs in C.
//!
//! Each function does what the method of the crate `paxos` with a similar name does. `paxos.h` is made
//! from these files. Each function that can fail runs within [`guard`], so no panic reaches C.

#![warn(missing_docs)]
#![allow(non_camel_case_types, clippy::missing_safety_doc)] // the names and the contracts are those of C

mod calls;
mod client;
mod learner;
mod logger;
mod machine;
mod members;
mod node;
mod outcome;
mod replica;
mod streams;
mod timers;
mod waits;

use outcome::{Fault, PAXOS_OK, guard};
use paxos::{Config, Position, Value};
use std::ffi::{CStr, OsStr, c_char, c_void};
use std::mem::MaybeUninit;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::time::Duration;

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
    /// The digest of the log up to and including that instance, which a learner or replica compares when it
    /// resumes here. 0: there is none, as below protocol level 7, or in the 16 bytes of an earlier release.
    pub digest: u64,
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
    fn from(Position { log_id, instance, index, digest }: Position) -> paxos_position {
        paxos_position { log_id, index, instance, digest }
    }
}

impl From<paxos_position> for Position {
    fn from(paxos_position { log_id, instance, index, digest }: paxos_position) -> Position {
        Position { log_id, instance, index, digest }
    }
}

/// The argument of this name, which must not be null.
unsafe fn arg<'a, T>(pointer: *const T, name: &str) -> Result<&'a T, Fault> {
    // SAFETY: the caller passes null or a valid pointer.
    unsafe { pointer.as_ref() }.ok_or_else(|| Fault::null(name))
}

/// The same for a result, which C need not have initialized.
unsafe fn out<'a, T>(pointer: *mut T, name: &str) -> Result<&'a mut MaybeUninit<T>, Fault> {
    // SAFETY: the caller passes null or a valid pointer.
    unsafe { pointer.cast::<MaybeUninit<T>>().as_mut() }.ok_or_else(|| Fault::null(name))
}

unsafe fn text<'a>(text: *const c_char, name: &str) -> Result<&'a CStr, Fault> {
    // SAFETY: the caller passes null or a text that ends with a zero byte.
    unsafe { arg(text, name).map(|_| CStr::from_ptr(text)) }
}

unsafe fn path<'a>(path: *const c_char, name: &str) -> Result<&'a Path, Fault> {
    // SAFETY: as for `text`.
    Ok(Path::new(OsStr::from_bytes(unsafe { text(path, name) }?.to_bytes())))
}

unsafe fn load(conf: *const c_char) -> Result<Config, Fault> {
    // SAFETY: as for `text`.
    Ok(Config::load(unsafe { path(conf, "conf") }?)?)
}

unsafe fn bytes<'a>(bytes: *const c_void, length: usize) -> Result<&'a [u8], Fault> {
    match (length, bytes.is_null()) {
        (0, _) => Ok(&[]),
        (_, true) => Err(Fault::invalid("a pointer is null, but its length is not 0")),
        _ if isize::try_from(length).is_err() => Err(paxos::Error::TooLong.into()),
        // SAFETY: the caller passes so many bytes.
        _ => Ok(unsafe { std::slice::from_raw_parts(bytes.cast(), length) }),
    }
}

fn patience(timeout_ms: i64) -> Duration {
    u64::try_from(timeout_ms).map_or(Duration::MAX, Duration::from_millis)
}

fn spin_time(spin_us: u32) -> Duration {
    Duration::from_micros(spin_us.into())
}

/// Gives the result to C, which has to give it back. Null after an error.
fn boxed<T>(open: impl FnOnce() -> Result<T, Fault>) -> *mut T {
    let mut handle = std::ptr::null_mut();
    guard(|| open().map(|opened| handle = Box::into_raw(Box::new(opened))));
    handle
}

/// Takes back what [`boxed`] has given, if it has given anything.
unsafe fn free<T>(opened: *mut T) {
    if !opened.is_null() {
        guard(|| {
            // SAFETY: as the caller promises.
            drop(unsafe { Box::from_raw(opened) });
            Ok(())
        });
    }
}

const _: () = assert!(PAXOS_OK == 0);

#[cfg(test)]
mod tests {
    const INTRODUCTION: &str = "\
/* Total-order broadcast. See docs/program/bytes.md. Made by cbindgen.

   Functions return PAXOS_OK or the number of an error, unless they say otherwise. A negative timeout
   never ends. Pointers may be null only where that is said. In a forked child, inherited handles fail
   with PAXOS_ENDED, and closing them does nothing. */";

    /// `UPDATE_GOLDEN=1 cargo test -p paxos-c` writes it again.
    #[test]
    fn the_header_is_that_of_this_code() {
        let directory = env!("CARGO_MANIFEST_DIR");
        let config = cbindgen::Config {
            language: cbindgen::Language::C,
            include_guard: Some("PAXOS_H".into()),
            header: Some(INTRODUCTION.into()),
            cpp_compat: true,
            documentation_style: cbindgen::DocumentationStyle::C99,
            usize_is_size_t: true,
            sys_includes: vec!["stddef.h".into(), "stdint.h".into()],
            no_includes: true,
            sort_by: cbindgen::SortKey::None,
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
