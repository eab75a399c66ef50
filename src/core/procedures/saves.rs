//! What the saved positions of replicas mean for a backup, and for a log that is recovered or restored.

use crate::protocol::safety::sessions::Sessions;
use alloc::vec;
use alloc::vec::Vec;
use wire::{Control, ServiceName};

/// The services whose states a backup looks for. A log that names none may still have replicas.
pub fn services(log: &Sessions) -> Vec<ServiceName> {
    let named: Vec<ServiceName> = log.saved.services().collect();
    if named.is_empty() { vec![ServiceName::NONE] } else { named }
}

/// Whether the acceptors keep the log for a replica of this service.
pub fn is_registered(log: &Sessions, service: ServiceName) -> bool {
    log.saved.of(service).next().is_some()
}

/// The entries that lower the saved positions of each service to the instance that it `needs`.
///
/// A fork inherits the positions of snapshots that were destroyed with their hosts. Its acceptors would
/// trust them, and trim the log that the remaining states need.
pub fn lowered(log: &Sessions, needs: impl Fn(ServiceName) -> u64) -> Vec<Control> {
    let entries = log.saved.services().flat_map(|service| {
        let until = needs(service);
        let ahead = log.saved.of(service).filter(move |(_, saved)| *saved > until);
        ahead.map(move |(replica, _)| Control::saved(service, replica, until))
    });
    entries.filter(|entry| log.is_changed_by(*entry)).collect()
}
