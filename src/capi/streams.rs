//! Where the functions of a state machine put bytes, and get them.

use crate::outcome::{Fault, PAXOS_IO, guard};
use crate::{bytes, out};
use std::ffi::{c_int, c_void};
use std::io::{self, Read, Write};

/// Bytes that a function of a state machine appends to.
#[derive(Default)]
pub struct paxos_buffer {
    pub bytes: Vec<u8>,
    /// An append was refused, so the bytes are incomplete.
    pub has_failed: bool,
}

/// A snapshot that is being written.
pub struct paxos_writer<'a>(Stream<&'a mut dyn Write>);

/// A snapshot that is being read.
pub struct paxos_reader<'a>(Stream<&'a mut dyn Read>);

/// Keeps the first error. Its kind tells the library of damage or a full disk, and a callback that ignores
/// it has still failed.
struct Stream<T> {
    end: T,
    error: Option<io::Error>,
}

/// Appends bytes. If `bytes` is null and `length` is not 0, the callback counts as failed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_append(buffer: *mut paxos_buffer, bytes: *const c_void, length: usize) {
    // SAFETY: as the caller promises.
    let Some(buffer) = (unsafe { buffer.as_mut() }) else { return };
    // SAFETY: as the caller promises.
    let code =
        guard(|| unsafe { crate::bytes(bytes, length) }.map(|bytes| buffer.bytes.extend_from_slice(bytes)));
    buffer.has_failed |= code != 0;
}

/// Writes the next bytes of a snapshot.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_snapshot_write(
    writer: *mut paxos_writer<'_>,
    data: *const c_void,
    length: usize,
) -> c_int {
    guard(|| {
        // SAFETY: as the caller promises.
        let (writer, data) = unsafe { (writer.as_mut(), bytes(data, length)) };
        let data = data.map_err(|_| io::ErrorKind::InvalidInput);
        writer.ok_or_else(|| Fault::null("writer"))?.0.attempt(|to| to.write_all(data?))
    })
}

/// Reads the next bytes of a snapshot. `*length` is less than `capacity` only at its end.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_snapshot_read(
    reader: *mut paxos_reader<'_>,
    data: *mut c_void,
    capacity: usize,
    length: *mut usize,
) -> c_int {
    guard(|| {
        // SAFETY: as the caller promises.
        let (reader, length) = unsafe { (reader.as_mut(), out(length, "length")?.write(0)) };
        let reader = reader.ok_or_else(|| Fault::null("reader"))?;
        if data.is_null() {
            return Err(Fault::null("data"));
        }
        // SAFETY: the caller passes room for so many bytes. A slice needs them initialized.
        let mut room = unsafe {
            data.write_bytes(0, capacity);
            std::slice::from_raw_parts_mut(data.cast::<u8>(), capacity)
        };
        reader.0.attempt(|from| io::copy(&mut from.take(capacity as u64), &mut room).map(drop))?;
        *length = capacity - room.len();
        Ok(())
    })
}

/// Lets a callback write. Anything but 0 from it is a failure.
pub fn write_with(
    to: &mut dyn Write,
    callback: impl FnOnce(&mut paxos_writer<'_>) -> c_int,
) -> io::Result<()> {
    let mut writer = paxos_writer(Stream { end: to, error: None });
    let code = callback(&mut writer);
    writer.0.conclude(code, "the program could not write its state")
}

/// Lets a callback read. Anything but 0 from it is a failure.
pub fn read_with(
    from: &mut dyn Read,
    callback: impl FnOnce(&mut paxos_reader<'_>) -> c_int,
) -> io::Result<()> {
    let mut reader = paxos_reader(Stream { end: from, error: None });
    let code = callback(&mut reader);
    reader.0.conclude(code, "the program refuses the state")
}

impl<T> Stream<T> {
    fn attempt(&mut self, work: impl FnOnce(&mut T) -> io::Result<()>) -> Result<(), Fault> {
        if self.error.is_none() {
            self.error = work(&mut self.end).err();
        }
        self.error.as_ref().map_or(Ok(()), |error| Err(Fault::new(PAXOS_IO, &error.to_string())))
    }

    fn conclude(self, code: c_int, refusal: &str) -> io::Result<()> {
        self.error.or_else(|| (code != 0).then(|| io::Error::other(refusal))).map_or(Ok(()), Err)
    }
}
