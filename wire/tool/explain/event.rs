//! What the interpreter reports to the views: a step, with its time and its processes.

use super::step::Step;
use crate::dump::{SenderId, names_kind};
use wire::{Kind, Role};

/// A step that the capture shows.
#[derive(Debug)]
pub struct Event {
    /// A loss and the end of a trace are reported later than they happen.
    pub time_ns: i128,
    /// A decision has no sender, and a step without a packet of its own has no receiver.
    pub sender: Option<SenderId>,
    pub receiver: Option<Receiver>,
    /// Named only if it is not the first log of the capture.
    pub log: Option<u32>,
    pub step: Step,
    pub occurrence: Occurrence,
    /// It counts for times and totals, but is worth no line and no arrow.
    pub is_hidden: bool,
}

/// Where a packet goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Receiver {
    Group(Role),
    One(SenderId),
    /// The capture does not show who has the address.
    Unknown,
}

/// How an event relates to earlier ones. All events of one step have the same key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Occurrence {
    /// The step is new. It has a key if its sender may repeat it.
    First { key: Option<u64> },
    /// The sender has repeated the step `count` times, in `lasted_ns` since the first packet.
    Retry { key: u64, count: u64, lasted_ns: i128 },
}

impl Event {
    /// A new step without processes.
    pub fn new(time_ns: i128, log: Option<u32>, step: Step) -> Event {
        let occurrence = Occurrence::First { key: None };
        Event { time_ns, sender: None, receiver: None, log, step, occurrence, is_hidden: false }
    }

    /// Whether `--kind` selects it: by its verb, or by the kind of the packet that has shown it.
    pub fn is_among(&self, kinds: &[&str], shown_by: Option<Kind>) -> bool {
        let packet = match self.step {
            Step::Lost { packet, .. } => Some(packet.kind),
            Step::TraceEnd { .. } | Step::Return { .. } => None,
            _ => shown_by,
        };
        kinds.is_empty()
            || kinds.contains(&self.step.verb())
            || packet.is_some_and(|kind| names_kind(kinds, kind))
    }

    pub fn sent(self, sender: SenderId, receiver: Option<Receiver>) -> Event {
        Event { sender: Some(sender), receiver, ..self }
    }
}
