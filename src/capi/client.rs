//! The client.

use crate::outcome::{Fault, guard};
use crate::{arg, boxed, bytes, free, load, out, patience, spin_time};
use paxos::{Client, Error, Ticket};
use std::ffi::{c_char, c_int, c_void};

/// Submits values. Threads can share it.
pub struct paxos_client(pub Client);

/// Starts a client. Returns null after an error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_client_open(conf: *const c_char, id: u16) -> *mut paxos_client {
    // SAFETY: as the caller promises.
    boxed(|| Ok(paxos_client(Client::open(&unsafe { load(conf) }?, id)?)))
}

/// Starts a client with a free id. Returns null after an error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_client_open_auto(conf: *const c_char) -> *mut paxos_client {
    // SAFETY: as the caller promises.
    boxed(|| Ok(paxos_client(Client::open_auto(&unsafe { load(conf) }?)?)))
}

/// The id that its values carry, or -1 while the cluster has granted none, and once the client has ended.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_client_id(client: *const paxos_client) -> i32 {
    let mut id = None;
    // SAFETY: as the caller promises.
    guard(|| unsafe { arg(client, "client") }.map(|client| id = client.0.id()));
    id.map_or(-1, i32::from)
}

/// Submits a value. Waits while too many are in flight. `ticket` may be null.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_submit(
    client: *const paxos_client,
    value: *const c_void,
    length: usize,
    ticket: *mut u64,
) -> c_int {
    // SAFETY: as the caller promises.
    unsafe { submit(client, value, length, ticket, Client::submit) }
}

/// Like `paxos_submit`, but returns `PAXOS_TIMED_OUT` instead of waiting. The value is then not submitted.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_try_submit(
    client: *const paxos_client,
    value: *const c_void,
    length: usize,
    ticket: *mut u64,
) -> c_int {
    // SAFETY: as the caller promises.
    unsafe { submit(client, value, length, ticket, Client::try_submit) }
}

unsafe fn submit(
    client: *const paxos_client,
    value: *const c_void,
    length: usize,
    ticket: *mut u64,
    how: fn(&Client, &[u8]) -> Result<Ticket, Error>,
) -> c_int {
    guard(|| {
        // SAFETY: as the caller promises.
        let (client, value) = unsafe { (&arg(client, "client")?.0, bytes(value, length)?) };
        let submitted = how(client, value).map_err(|error| Fault::of(error, client.failure()))?;
        if !ticket.is_null() {
            // SAFETY: as the caller promises.
            unsafe { ticket.write(submitted.number()) };
        }
        Ok(())
    })
}

/// Waits until a value is decided, and so are all before it.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_wait(client: *const paxos_client, ticket: u64, timeout_ms: i64) -> c_int {
    guard(|| {
        // SAFETY: as the caller promises.
        let client = unsafe { &arg(client, "client")?.0 };
        client.wait(ticket.into(), patience(timeout_ms)).map_err(|error| Fault::of(error, client.failure()))
    })
}

/// Tells how many values of earlier clients with this id are in the order.
/// It fails for a client with an automatic id, because others may have used that id.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_resume_after(
    client: *const paxos_client,
    timeout_ms: i64,
    values: *mut u64,
) -> c_int {
    guard(|| {
        // SAFETY: as the caller promises.
        let (client, values) = unsafe { (&arg(client, "client")?.0, out(values, "values")?) };
        values.write(
            client.resume_after(patience(timeout_ms)).map_err(|error| Fault::of(error, client.failure()))?,
        );
        Ok(())
    })
}

/// Like `paxos_node_set_spin`, for a client. That of a node sets it for the whole node.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_client_set_spin(client: *const paxos_client, spin_us: u32) -> c_int {
    guard(|| {
        // SAFETY: as the caller promises.
        let client = unsafe { &arg(client, "client")?.0 };
        client.set_spin(spin_time(spin_us)).map_err(|error| Fault::of(error, client.failure()))
    })
}

/// Reads the key file again. After an error the old keys stay in use.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_client_reload_keys(client: *const paxos_client) -> c_int {
    guard(|| {
        // SAFETY: as the caller promises.
        let client = unsafe { &arg(client, "client")?.0 };
        client.reload_keys().map_err(|error| Fault::of(error, client.failure()))
    })
}

/// Waits until all submitted values are decided, and frees the client.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_client_finish(client: *mut paxos_client) -> c_int {
    guard(|| {
        // SAFETY: the caller got it from this library, and does not use it again.
        let client = unsafe { arg(client, "client").map(|_| Box::from_raw(client))?.0 };
        let failure = client.failure();
        client.finish().map_err(|error| Fault::of(error, failure))
    })
}

/// Ends the client at once, and frees it. Null is ignored.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn paxos_client_close(client: *mut paxos_client) {
    // SAFETY: the caller got it from this library, and does not use it again.
    unsafe { free(client) }
}
