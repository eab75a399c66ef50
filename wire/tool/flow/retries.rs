//! Holds back the later retries of a step, because one of them may be the first to reach a receiver.

use super::event::DrawnEvent;
use super::gather::PacketKey;
use crate::dump::SenderId;
use crate::explain::{Event, Occurrence, RecentMap};
use std::collections::VecDeque;

/// How many retries are held back at most.
const HELD_MAX: usize = 1024;

#[derive(Default)]
pub struct HeldRetries {
    /// The key of each packet's step, and the processes that each step has reached.
    keys: RecentMap<PacketKey, u64>,
    reached: RecentMap<(u64, SenderId), ()>,
    held: VecDeque<(PacketKey, DrawnEvent)>,
}

impl HeldRetries {
    pub fn note(&mut self, packet: PacketKey, steps: &[Event]) {
        for step in steps {
            if let Occurrence::First { key: Some(key) } | Occurrence::Retry { key, .. } = step.occurrence {
                self.keys.insert(packet, key);
            }
        }
    }

    pub fn hold(&mut self, packet: PacketKey, event: DrawnEvent) {
        self.held.truncate(HELD_MAX - 1);
        self.held.push_front((packet, event));
    }

    /// Notes an arrival. Returns the packet if it was held back, and is the first of its step to get there.
    pub fn arrive(&mut self, packet: PacketKey, receiver: SenderId) -> Option<DrawnEvent> {
        let arrival = (*self.keys.get_mut(&packet)?, receiver);
        if self.reached.get_mut(&arrival).is_some() {
            return None;
        }
        self.reached.insert(arrival, ());
        let at = self.held.iter().position(|(held, _)| *held == packet)?;
        self.held.remove(at).map(|(_, event)| event)
    }
}
