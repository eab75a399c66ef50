//! The replica: opening, reads, status and closing.

use crate::calls::paxos_request_id;
use crate::machine::{Machine, paxos_machine, paxos_service};
use crate::outcome::{Fault, PAXOS_KIND_STATE_MACHINE, guard};
use crate::{arg, boxed, bytes, free, load, out, path, patience, paxos_position, spin_time};
use paxos::{Agreement, Error, Failure, Position, Replica, RequestId};
use std::ffi::{c_char, c_int, c_void};
use std::panic::{self, AssertUnwindSafe};
use std::sync::Arc;

/// No digests were compared yet.
pub const PAXOS_AGREEMENT_UNCHECKED: c_int = 0;
/// The last digests were equal.
pub const PAXOS_AGREEMENT_AGREED: c_int = 1;
/// Digests differ, but no majority is against this replica.
pub const PAXOS_AGREEMENT_DISPUTED: c_int = 2;
/// A majority has another digest, so this replica has ended.
pub const PAXOS_AGREEMENT_DIVERGED: c_int = 3;

/// A state machine that applies all commands. Threads can share it.
pub struct paxos_replica(pub Arc<Replica<Machine>>);

/// How a replica fares. Flags are 0 or 1.
#[repr(C)]
pub struct paxos_status {
    /// The last command that it has applied. The `log_id` is 0 if there is none.
    pub applied: paxos_position,
    /// Up to where its state is durable. The `log_id` is 0 if nothing is.
    pub saved: paxos_position,
    /// How many instances it is behind the cluster.
    pub lag: u64,
    /// Whether it runs, and has caught up.
    pub is_ready: c_int,
    /// The id of the leader, or -1.
    pub leader: c_int,
    /// A `PAXOS_AGREEMENT_` number.
    pub agreement: c_int,
    /// Whether its last save failed. The log tells why.
    pub save_failed: c_int,
    /// Whether it has timers, but the cluster has no agreed clock.
    pub lacks_time: c_int,
    /// Whether its state machine has not returned for 5 s. It is not ready then.
    pub is_stuck: c_int,
    /// Whether it cannot hand its state to new replicas and backups. The log tells why.
    pub transfers_fail: c_int,
    /// Zero. Later releases may put fields here.
    pub reserved: [c_int; 7],
}

impl paxos_replica {
    /// `open` calls `position` and `load_records` in this thread, which may fail.
    pub fn open(open: impl FnOnce() -> Result<Replica<Machine>, Failure>) -> Result<paxos_replica, Fault> {
        let failed = |_| {
            Fault::ended(PAXOS_KIND_STATE_MACHINE, "the state machine failed in `position` or `load_records`")
        };
        Ok(paxos_replica(Arc::new(panic::catch_unwind(AssertUnwindSafe(open)).map_err(failed)??)))
    }
}

impl Drop for paxos_replica {
    fn drop(&mut self) {
        // The callbacks of pending calls run now, while they can still learn the cause. A failed save is logged.
        let _ = self.0.close();
    }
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
    boxed(|| unsafe { open(conf, id, directory, Machine::plain(machine)?) })
}

/// The same for a state machine with timers, a digest or streamed snapshots. It copies `*service`.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_replica_open_service(
    conf: *const c_char,
    id: u16,
    directory: *const c_char,
    service: *const paxos_service,
) -> *mut paxos_replica {
    // SAFETY: as the caller promises.
    boxed(|| unsafe { open(conf, id, directory, Machine::of(service)?) })
}

unsafe fn open(
    conf: *const c_char,
    id: u16,
    directory: *const c_char,
    machine: Machine,
) -> Result<paxos_replica, Fault> {
    // SAFETY: as the caller promises.
    let (config, directory) = unsafe { (load(conf)?, path(directory, "directory")?) };
    paxos_replica::open(|| Replica::try_open(&config, id, directory, machine))
}

/// Calls `look` in this thread with the context of the state machine and `argument`, while no command is
/// applied. The state then holds everything that any replica had replied before.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_read(
    replica: *const paxos_replica,
    timeout_ms: i64,
    look: Option<extern "C" fn(context: *mut c_void, argument: *mut c_void)>,
    argument: *mut c_void,
) -> c_int {
    let Some(look) = look else { return guard(|| Err(Fault::null("look"))) };
    let look = |machine: &Machine| machine.look(|context| look(context, argument));
    // SAFETY: as the caller promises.
    unsafe { with(replica, |replica| replica.read(patience(timeout_ms), look)) }
}

/// Like `paxos_read`, for the state as this replica has it now. Other replicas may be ahead.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_read_local(
    replica: *const paxos_replica,
    look: Option<extern "C" fn(context: *mut c_void, argument: *mut c_void)>,
    argument: *mut c_void,
) -> c_int {
    let Some(look) = look else { return guard(|| Err(Fault::null("look"))) };
    let look = |machine: &Machine| machine.look(|context| look(context, argument));
    // SAFETY: as the caller promises.
    unsafe { with(replica, |replica| replica.read_local(look)) }
}

/// Fills `*status` without waiting. If the replica has ended, it also returns the error that says why.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_replica_status(
    replica: *const paxos_replica,
    status: *mut paxos_status,
) -> c_int {
    guard(|| {
        // SAFETY: as the caller promises.
        let (replica, out) = unsafe { (&arg(replica, "replica")?.0, out(status, "status")?) };
        let status = replica.status();
        out.write(paxos_status {
            applied: status.applied.unwrap_or(Position::START).into(),
            saved: status.saved.unwrap_or(Position::START).into(),
            lag: status.lag,
            is_ready: status.is_ready.into(),
            leader: status.leader.map_or(-1, c_int::from),
            agreement: match status.agreement {
                Agreement::Unchecked => PAXOS_AGREEMENT_UNCHECKED,
                Agreement::Agreed => PAXOS_AGREEMENT_AGREED,
                Agreement::Disputed => PAXOS_AGREEMENT_DISPUTED,
                Agreement::Diverged => PAXOS_AGREEMENT_DIVERGED,
            },
            save_failed: status.snapshot_error.is_some().into(),
            lacks_time: status.lacks_time.into(),
            is_stuck: status.is_stuck.into(),
            transfers_fail: status.transfer_error.is_some().into(),
            reserved: [0; 7],
        });
        replica.failure().map_or(Ok(()), |failure| Err(failure.into()))
    })
}

/// Makes everything durable that the replica has applied.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_replica_save(replica: *const paxos_replica, timeout_ms: i64) -> c_int {
    // SAFETY: as the caller promises.
    unsafe { with(replica, |replica| replica.save(patience(timeout_ms))) }
}

/// Switches the service to a later version, at one position in the order. Afterwards a replica that lacks this
/// version ends. Returns `PAXOS_UNSUPPORTED` while a running one lacks it. A repeated call does nothing.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_replica_upgrade(
    replica: *const paxos_replica,
    version: u32,
    timeout_ms: i64,
) -> c_int {
    // SAFETY: as the caller promises.
    unsafe { with(replica, |replica| replica.upgrade(version, patience(timeout_ms))) }
}

/// Stores the request id for a key of any bytes, such as the text of a UUID.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_request_id_from_key(
    key: *const c_void,
    length: usize,
    id: *mut paxos_request_id,
) -> c_int {
    guard(|| {
        // SAFETY: as the caller promises.
        let (key, id) = unsafe { (bytes(key, length)?, out(id, "id")?) };
        let RequestId { client, sequence } = RequestId::from_key(key);
        id.write(paxos_request_id { client, sequence });
        Ok(())
    })
}

/// Like `paxos_node_set_spin`, for a replica. That of a node sets it for the whole node.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_replica_set_spin(replica: *const paxos_replica, spin_us: u32) -> c_int {
    // SAFETY: as the caller promises.
    unsafe { with(replica, |replica| replica.set_spin(spin_time(spin_us))) }
}

/// Reads the key file again. After an error the old keys stay in use.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_replica_reload_keys(replica: *const paxos_replica) -> c_int {
    // SAFETY: as the caller promises.
    unsafe { with(replica, Replica::reload_keys) }
}

/// Saves the state and ends the replica, without freeing it. Calls in other threads fail. Returns
/// `PAXOS_NOT_SAVED` if the save failed.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_replica_stop(replica: *const paxos_replica) -> c_int {
    // SAFETY: as the caller promises.
    unsafe { with(replica, Replica::close) }
}

/// Stops the replica, which may call `snapshot` and `position`, and frees it. Null is ignored.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_replica_close(replica: *mut paxos_replica) {
    // SAFETY: the caller got it from this library, and does not use it again.
    unsafe { free(replica) }
}

pub unsafe fn with(
    replica: *const paxos_replica,
    work: impl FnOnce(&Replica<Machine>) -> Result<(), Error>,
) -> c_int {
    guard(|| {
        // SAFETY: as the caller promises.
        let replica = unsafe { &arg(replica, "replica")?.0 };
        work(replica).map_err(|error| Fault::of(error, replica.failure()))
    })
}
