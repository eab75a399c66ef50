//! The lines of a story. One line stands for all retries of a step.

use crate::dump::SenderId;
use crate::outline::{Front, Outline};
use crate::text::{RelativeTime, TextBuffer};
use std::collections::BTreeMap;
use std::fmt::Display;
use wire::{Ballot, Body, Packet};

/// What the retries of a step have in common.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct Repeatable {
    what: String,
    sender: (SenderId, u64),
    ballot: Ballot,
    /// The session and the number of an entry, or the instances of the story that the packet names.
    subject: Vec<u64>,
}

impl Repeatable {
    /// `whole`: the packet and the instances of the story that it names, unless the capture has cut it.
    pub fn of(what: String, outline: &Outline, whole: Option<(&Packet, Vec<u64>)>) -> Repeatable {
        let (ballot, subject) = match (outline.front, whole) {
            (Front::Submit { session, number }, _) => (Ballot::ZERO, vec![session, number]),
            (Front::Phase2a { ballot, instance, .. } | Front::Repair { ballot, instance }, _) => {
                (ballot, vec![instance])
            }
            (_, Some((packet, named))) if !named.is_empty() => match packet.body {
                Body::Phase1b(body, ..) => (body.ballot.get(), named),
                Body::Phase2b(body, ..) => (body.ballot.get(), named),
                _ => (Ballot::ZERO, named),
            },
            // The story shows such a packet only if it brings news.
            _ => (Ballot::ZERO, vec![outline.sequence]),
        };
        Repeatable { what, sender: (outline.sender.into(), outline.sender.incarnation), ballot, subject }
    }
}

struct StoryLine {
    time_ns: i128,
    what: String,
    packet: String,
    /// How many packets it stands for.
    count: u64,
}

#[derive(Default)]
pub struct StoryLines {
    lines: Vec<StoryLine>,
    /// The index of each step's line.
    steps: BTreeMap<Repeatable, usize>,
}

impl StoryLines {
    pub fn add(&mut self, time_ns: i128, what: &str, packet: &dyn Display) {
        self.lines.push(StoryLine { time_ns, what: what.into(), packet: packet.to_string(), count: 1 });
    }

    /// Adds the line of a step, or counts a retry on the line that it has.
    pub fn fold(&mut self, time_ns: i128, step: Repeatable, packet: &dyn Display) {
        if let Some(at) = self.steps.get(&step) {
            self.lines[*at].count += 1;
        } else {
            self.add(time_ns, &step.what, packet);
            self.steps.insert(step, self.lines.len() - 1);
        }
    }

    pub fn text(&self) -> TextBuffer {
        let mut to = TextBuffer::default();
        for StoryLine { time_ns, what, packet, count } in &self.lines {
            let what = if *count == 1 { what.clone() } else { format!("{what} ×{count}") };
            writeln!(to, "{:12}  {what:<26}  {packet}", RelativeTime(*time_ns));
        }
        to
    }
}
