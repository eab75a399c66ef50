//! Senders to the groups that do not belong to the cluster.

use crate::limits::WATCH_STRANGERS;
use crate::protocol::Nanos;
use alloc::vec::Vec;
use core::net::SocketAddr;
use wire::{ProcessId, Refusal};

#[derive(Clone, Debug)]
pub struct Stranger {
    pub from: SocketAddr,
    pub reason: StrangerReason,
    pub last: Nanos,
    pub packets: u64,
}

/// Why a sender does not belong to the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StrangerReason {
    /// It shares this group, but has other acceptors, another mtu or other groups.
    Configuration {
        sender: ProcessId,
        cluster: u32,
    },
    Refused(Refusal),
}

impl StrangerReason {
    /// Whether a sender's packets for both reasons count together.
    fn is_like(&self, other: &StrangerReason) -> bool {
        match (self, other) {
            (StrangerReason::Refused(one), StrangerReason::Refused(other)) => one.index() == other.index(),
            _ => self == other,
        }
    }
}

/// Adds a packet to a list of strangers. If the list is full, a new stranger is left out.
pub fn note(strangers: &mut Vec<Stranger>, now: Nanos, from: SocketAddr, reason: StrangerReason) {
    let is_same = |known: &&mut Stranger| known.from.ip() == from.ip() && known.reason.is_like(&reason);
    if let Some(known) = strangers.iter_mut().find(is_same) {
        (known.from, known.last, known.packets) = (from, now, known.packets + 1);
    } else if strangers.len() < WATCH_STRANGERS {
        strangers.push(Stranger { from, reason, last: now, packets: 1 });
    }
}
