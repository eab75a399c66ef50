//! A state machine of functions in C.

use crate::outcome::Fault;
use crate::streams::{paxos_buffer, paxos_reader, paxos_writer, read_with, write_with};
use crate::timers::{self, Access};
use crate::{arg, paxos_position, paxos_value};
use paxos::internal::{Binding, ProgramCode};
use paxos::{Position, Snapshot, StateMachine, Timers, Value};
use std::cell::RefCell;
use std::ffi::{CStr, c_char, c_int, c_void};
use std::io::{self, Read, Write};
use std::ops::RangeInclusive;
use std::{mem, panic};

/// What a replica does with commands. It calls these functions one at a time, and never during a read.
/// All but `apply` may be null.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct paxos_machine {
    /// What the functions get first.
    pub context: *mut c_void,
    /// Applies the next command. What it appends to `reply` is what `paxos_call` returns. Returns 0, or
    /// anything else to end the replica. Runs in the replica's thread.
    pub apply: Option<
        unsafe extern "C" fn(
            context: *mut c_void,
            command: *const paxos_value,
            reply: *mut paxos_buffer,
        ) -> c_int,
    >,
    /// Appends a copy of the state. Returns 0, or anything else if there is none. Runs in the replica's thread.
    pub snapshot: Option<unsafe extern "C" fn(context: *mut c_void, copy: *mut paxos_buffer) -> c_int>,
    /// Puts such a copy in the place of the state. Returns 0, or anything else if it is none. Runs in the thread
    /// that opens the replica, and later in a transfer thread.
    pub restore: Option<unsafe extern "C" fn(context: *mut c_void, copy: *const u8, length: usize) -> c_int>,
    /// Tells the position of the last command that the state holds, if it is kept with the state. Returns 0,
    /// or anything else if no command was applied. In a `paxos_service`, a negative result reports a failure
    /// instead, and ends the replica. Runs in the thread that opens the replica, and later in any of its threads.
    pub position: Option<unsafe extern "C" fn(context: *mut c_void, last: *mut paxos_position) -> c_int>,
}

/// A `paxos_machine` with more functions, which may all be null. They get `machine.context`.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct paxos_service {
    /// `sizeof(paxos_service)`, so that later releases can add fields.
    pub size: usize,
    /// The basic functions.
    pub machine: paxos_machine,
    /// A timer has fired. This function turns cluster time on. Returns 0, or anything else to end the replica.
    /// Runs in the replica's thread.
    pub on_timer: Option<unsafe extern "C" fn(context: *mut c_void, key: *const u8, length: usize) -> c_int>,
    /// Returns a hash of the state, which replicas compare about once a second. Runs in the replica's thread.
    pub digest: Option<unsafe extern "C" fn(context: *mut c_void) -> u64>,
    /// Replaces `snapshot` for a large state. Stores a view of the state that no longer changes, and should take
    /// little time. Returns 0, or anything else if there is none. Runs in the replica's thread.
    pub capture: Option<unsafe extern "C" fn(context: *mut c_void, view: *mut *mut c_void) -> c_int>,
    /// Writes such a view with `paxos_snapshot_write`. Returns 0, or anything else after a failure. Runs in a
    /// snapshot or transfer thread WHILE OTHER FUNCTIONS RUN, for several views at once.
    pub write_view: Option<unsafe extern "C" fn(view: *mut c_void, to: *mut paxos_writer<'_>) -> c_int>,
    /// Frees a view, whether or not it was written. Runs in any of the replica's threads, while other functions run.
    pub free_view: Option<unsafe extern "C" fn(view: *mut c_void)>,
    /// Replaces `restore`, in the same threads. Reads the state with `paxos_snapshot_read`. Returns 0, or anything
    /// else after a failure.
    pub restore_from:
        Option<unsafe extern "C" fn(context: *mut c_void, from: *mut paxos_reader<'_>) -> c_int>,
    /// Services with different names can share one order, and never a state. Each gets all commands. A name has up
    /// to 32 ASCII letters, digits, `-`, `_` or `.`. The library copies it.
    pub service_name: *const c_char,
    /// The lowest version of the service that this code can apply. A new service begins with it. 0 means 1.
    pub lowest_version: u32,
    /// The highest one, see `paxos_replica_upgrade`. 0 means the lowest.
    pub highest_version: u32,
    /// Tells the active version: at the start, around each restore, and after an upgrade. Keep it for the other
    /// functions, and change nothing else. Runs in the same threads as `restore` and `apply`.
    pub set_version: Option<unsafe extern "C" fn(context: *mut c_void, version: u32)>,
    /// The service switches to this version, and may convert its state. Runs once, like `apply`, before `set_version`.
    /// Returns 0, or anything else to end the replica.
    pub on_upgrade: Option<unsafe extern "C" fn(context: *mut c_void, version: u32) -> c_int>,
    /// Lets a database with `position` have timers, request ids and versions. Runs after every value and every
    /// restore, in their thread. Append the record to the earlier ones, or drop those if `replaces` is 1. Store the
    /// position, and commit, unless `on_batch_end` does. No other function may commit. Returns 0, or anything else
    /// to end the replica.
    pub store_record: Option<
        unsafe extern "C" fn(
            context: *mut c_void,
            position: *const paxos_position,
            record: *const u8,
            length: usize,
            replaces: c_int,
        ) -> c_int,
    >,
    /// Appends the stored records in their order. Returns 0, or anything else after a failure. Runs in the thread
    /// that opens the replica.
    pub load_records: Option<unsafe extern "C" fn(context: *mut c_void, records: *mut paxos_buffer) -> c_int>,
    /// Lets a database commit once for many commands. Keep one transaction open in the other functions, store the
    /// position in it, and commit only here. Replies, snapshots and digests wait for it. Runs after the commands that
    /// have arrived together and after every restore, in their thread, and once while the replica opens. So there may
    /// be nothing to commit. Each replica has its own batches, so the state must not depend on where they end.
    /// Returns 0, or anything else to end the replica. It does not run after a failure: roll back then.
    pub on_batch_end: Option<unsafe extern "C" fn(context: *mut c_void) -> c_int>,
}

pub struct Machine {
    service: paxos_service,
    name: Option<String>,
    timers: Option<RefCell<Timers>>,
    /// Programs that open a plain `paxos_machine` may return -1 from `position` for "none".
    position_can_fail: bool,
}

// SAFETY: the replica uses it from one thread at a time, which the caller was told.
unsafe impl Send for Machine {}

/// What `capture` has returned.
struct View {
    pointer: *mut c_void,
    free: Option<unsafe extern "C" fn(view: *mut c_void)>,
}

// SAFETY: the caller was told that other threads get it.
unsafe impl Send for View {}

impl Machine {
    pub fn plain(machine: paxos_machine) -> Result<Machine, Fault> {
        // SAFETY: zero is a null pointer, or a missing function.
        let service = paxos_service { machine, ..unsafe { mem::zeroed() } };
        Machine::new(service, false)
    }

    pub unsafe fn of(service: *const paxos_service) -> Result<Machine, Fault> {
        // SAFETY: as the caller promises. The struct begins with its size.
        let size = unsafe { *arg(service.cast::<usize>(), "service")? };
        if size != size_of::<paxos_service>() {
            return Err(Fault::invalid(
                "`size` is not the `sizeof(paxos_service)` of this library; compile the program with its paxos.h",
            ));
        }
        // SAFETY: the caller's struct has the size of this one.
        let whole = unsafe { service.read() };
        // SAFETY: the caller passes a string, or null.
        let name = (!whole.service_name.is_null()).then(|| unsafe { CStr::from_ptr(whole.service_name) });
        Ok(Machine { name: name.map(|name| name.to_string_lossy().into()), ..Machine::new(whole, true)? })
    }

    fn new(service: paxos_service, position_can_fail: bool) -> Result<Machine, Fault> {
        if service.machine.apply.is_none() {
            return Err(Fault::null("apply"));
        }
        if service.capture.is_some() != service.write_view.is_some() {
            return Err(Fault::invalid("`capture` and `write_view` need each other"));
        }
        if service.store_record.is_some() != service.load_records.is_some() {
            return Err(Fault::invalid("`store_record` and `load_records` need each other"));
        }
        Ok(Machine {
            service,
            name: None,
            timers: service.on_timer.map(|_| RefCell::default()),
            position_can_fail,
        })
    }

    /// Runs a callback that reads the state. It gets the context.
    pub fn look<T>(&self, look: impl FnOnce(*mut c_void) -> T) -> T {
        let _code = ProgramCode::enter();
        timers::lend(self.timers.as_ref(), Access::Read, || look(self.service.machine.context))
    }

    /// Runs a callback that changes the state.
    fn change(&mut self, change: impl FnOnce(*mut c_void) -> c_int) {
        if timers::lend(self.timers.as_ref(), Access::Write, || change(self.service.machine.context)) != 0 {
            end_replica();
        }
    }

    fn capture(&self) -> Option<Snapshot> {
        let (capture, write) = self.service.capture.zip(self.service.write_view)?;
        let (mut pointer, _code) = (std::ptr::null_mut(), ProgramCode::enter());
        // SAFETY: the caller passed this function for these arguments, which live until it returns.
        if unsafe { capture(self.service.machine.context, &mut pointer) } != 0 {
            return None;
        }
        let view = View { pointer, free: self.service.free_view };
        Some(Box::new(move |to: &mut dyn Write| {
            let view = &view; // all of it moves here, not only the pointer
            // SAFETY: as above.
            write_with(to, |writer| unsafe { write(view.pointer, writer) })
        }))
    }
}

impl StateMachine for Machine {
    fn apply(&mut self, command: &Value<'_>, reply: &mut Vec<u8>) {
        let apply = self.service.machine.apply.expect("`new` has checked it");
        let mut buffer = paxos_buffer { bytes: mem::take(reply), has_failed: false };
        // SAFETY: the caller passed this function for these arguments, which live until it returns.
        self.change(|context| unsafe { apply(context, &paxos_value::of(command), &mut buffer) });
        if buffer.has_failed {
            end_replica();
        }
        *reply = buffer.bytes;
    }

    fn language_binding(&self) -> Binding {
        // All programs in C share this type, so its name says nothing about their services.
        Binding { has_callbacks: true, masks_inspections: true, ..Binding::direct(None) }
    }

    fn snapshot(&self) -> Option<Snapshot> {
        if self.service.capture.is_some() {
            return self.capture();
        }
        let (paxos_machine { context, snapshot, .. }, mut buffer) =
            (self.service.machine, paxos_buffer::default());
        let (snapshot, _code) = (snapshot?, ProgramCode::enter());
        // SAFETY: as above.
        let is_whole = unsafe { snapshot(context, &mut buffer) } == 0 && !buffer.has_failed;
        is_whole.then(|| Box::new(move |to: &mut dyn Write| to.write_all(&buffer.bytes)) as Snapshot)
    }

    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()> {
        let paxos_machine { context, restore, .. } = self.service.machine;
        if let Some(restore_from) = self.service.restore_from {
            // SAFETY: as above.
            return read_with(from, |reader| unsafe { restore_from(context, reader) });
        }
        let mut state = Vec::new();
        from.read_to_end(&mut state)?;
        // SAFETY: as above.
        match unsafe { restore.ok_or(io::ErrorKind::Unsupported)?(context, state.as_ptr(), state.len()) } {
            0 => Ok(()),
            _ => Err(io::Error::other("the program refuses the state")),
        }
    }

    fn position(&self) -> Option<Position> {
        let (paxos_machine { context, position, .. }, mut last) =
            (self.service.machine, Position::START.into());
        let (position, _code) = (position?, ProgramCode::enter());
        // SAFETY: as above.
        match unsafe { position(context, &mut last) } {
            0 => Some(last.into()),
            ..0 if self.position_can_fail => end_replica(),
            _ => None,
        }
    }

    fn store_record(&mut self, position: Position, record: &[u8], replaces: bool) {
        let (store, position) = (self.service.store_record.expect("`new` has checked it"), position.into());
        // SAFETY: as above.
        if unsafe {
            store(self.service.machine.context, &position, record.as_ptr(), record.len(), replaces.into())
        } != 0
        {
            end_replica();
        }
    }

    fn load_records(&mut self) -> Option<Vec<u8>> {
        let (load, mut buffer) = (self.service.load_records?, paxos_buffer::default());
        // SAFETY: as above.
        if unsafe { load(self.service.machine.context, &mut buffer) } != 0 || buffer.has_failed {
            end_replica();
        }
        Some(buffer.bytes)
    }

    fn on_batch_end(&mut self) -> io::Result<()> {
        let on_batch_end = self.service.on_batch_end.ok_or(io::ErrorKind::Unsupported)?;
        // SAFETY: as above.
        match self.look(|context| unsafe { on_batch_end(context) }) {
            0 => Ok(()),
            result => Err(io::Error::other(format!("it has returned {result}"))),
        }
    }

    fn service_name(&self) -> Option<&str> {
        self.name.as_deref()
    }

    fn service_versions(&self) -> RangeInclusive<u32> {
        let (lowest, highest) = (self.service.lowest_version.max(1), self.service.highest_version);
        lowest..=if highest == 0 { lowest } else { highest }
    }

    fn set_service_version(&mut self, version: u32) {
        if let Some(set_version) = self.service.set_version {
            // SAFETY: as above.
            unsafe { set_version(self.service.machine.context, version) };
        }
    }

    fn on_upgrade(&mut self, version: u32) {
        if let Some(on_upgrade) = self.service.on_upgrade {
            // SAFETY: as above.
            self.change(|context| unsafe { on_upgrade(context, version) });
        }
    }

    fn timers(&mut self) -> Option<&mut Timers> {
        self.timers.as_mut().map(RefCell::get_mut)
    }

    fn on_timer(&mut self, key: &[u8]) {
        if let Some(on_timer) = self.service.on_timer {
            // SAFETY: as above.
            self.change(|context| unsafe { on_timer(context, key.as_ptr(), key.len()) });
        }
    }

    fn digest(&self) -> Option<u64> {
        // SAFETY: as above.
        self.service.digest.map(|digest| self.look(|context| unsafe { digest(context) }))
    }
}

impl Drop for View {
    fn drop(&mut self) {
        if let Some(free) = self.free {
            let _code = ProgramCode::enter();
            // SAFETY: the caller passed this function for its views.
            unsafe { free(self.pointer) };
        }
    }
}

/// Unwinds as a panic does, but without a message: the program has had its say.
fn end_replica() -> ! {
    panic::resume_unwind(Box::new(()))
}

#[cfg(test)]
mod tests {
    use super::*;

    extern "C" fn apply(_: *mut c_void, _: *const paxos_value, _: *mut paxos_buffer) -> c_int {
        0
    }

    extern "C" fn fail(_: *mut c_void, _: *mut paxos_position) -> c_int {
        -1
    }

    #[test]
    fn only_a_service_can_report_that_its_position_failed() {
        // SAFETY: zero is a null pointer, or a missing function.
        let mut service = paxos_service { size: size_of::<paxos_service>(), ..unsafe { mem::zeroed() } };
        service.machine.apply = Some(apply);
        service.machine.position = Some(fail);
        // SAFETY: the struct is whole, and has no name.
        let machines = [Machine::plain(service.machine), unsafe { Machine::of(&service) }];
        let positions = machines.map(|machine| {
            let Ok(machine) = machine else { panic!("the machine is refused") };
            panic::catch_unwind(panic::AssertUnwindSafe(|| machine.position())).map_err(|_| "it ends")
        });
        assert_eq!(positions, [Ok(None), Err("it ends")]);
    }
}
