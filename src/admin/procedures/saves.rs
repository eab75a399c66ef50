//! What the saved positions of replicas mean for a backup, and for a log that is recovered or restored.

use crate::protocol::safety::sessions::Sessions;
use alloc::vec;
use alloc::vec::Vec;
use wire::{Control, ServiceName};

/// The services whose states a backup looks for. A log that names none may still have replicas.
pub(super) fn services(log: &Sessions) -> Vec<ServiceName> {
    let named: Vec<ServiceName> = log.saved.services().collect();
    if named.is_empty() { vec![ServiceName::NONE] } else { named }
}

/// Whether the acceptors keep the log for a replica of this service.
pub(super) fn is_registered(log: &Sessions, service: ServiceName) -> bool {
    log.saved.of(service).next().is_some()
}

/// The entries that lower the saved positions of each service to the instance that it `needs`.
///
/// A fork inherits the positions of snapshots that were destroyed with their hosts. Its acceptors would
/// trust them, and trim the log that the remaining states need.
/// The entries also forget the replicas of `retired` nodes, unless their service has no other.
pub(super) fn lowered(log: &Sessions, retired: &[u16], needs: impl Fn(ServiceName) -> u64) -> Vec<Control> {
    let mut entries = Vec::new();
    for service in log.saved.services() {
        let until = needs(service);
        let lower = |(replica, saved): (u16, u64)| Control::saved(service, replica, saved.min(until));
        let (gone, kept): (Vec<_>, Vec<_>) = log.saved.of(service).partition(|(id, _)| retired.contains(id));
        if gone.is_empty() || kept.is_empty() {
            entries.extend(log.saved.of(service).map(lower).filter(|entry| log.is_changed_by(*entry)));
        } else {
            entries.push(Control::release(service, log.instance + 1));
            entries.extend(kept.into_iter().map(lower));
        }
    }
    entries
}
