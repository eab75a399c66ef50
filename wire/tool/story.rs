//! `wire story`: prints what happened to one instance or one value, and how long each step took.
//!
//! It reads the captures twice. [`find`] collects the entries of the instance, or the instances
//! that contain the value. A value can span several entries, and be decided more than once.
//! [`tell`] prints their steps as `wire dump --explain` does, and then the times between them.

#[cfg(test)]
mod tests;
mod times;

use crate::dump::{CaptureInput, Filter, Host, InstanceFilter};
use crate::explain::{Detail, Event, Interpreter, Lines, Step};
use crate::facts::EntryId;
use crate::outline::{Front, Part};
use crate::sighting::{self, Sighting};
use crate::text::{TextBuffer, cut_advice};
use std::collections::{BTreeMap, BTreeSet};
use times::StepTimes;
use wire::{Body, Entry, Kind, Range};

/// How many entries a value can span: it has at most 1 MiB, and entries are larger than 256 bytes.
const PIECES: u64 = 4096;

/// What a story is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject {
    /// Everything that was proposed for this instance.
    Instance(u64),
    /// The value that begins in this entry of a client.
    Value {
        /// The id of the client. All its sessions count.
        client: u16,
        /// The number of the entry in its session, from 0.
        number: u64,
    },
}

/// The instances and entries that a story is about.
#[derive(Clone, Debug, Default)]
pub struct StoryScope {
    instances: BTreeSet<u64>,
    entries: BTreeSet<EntryId>,
}

/// Reads the captures for the first time.
pub fn find(inputs: Vec<CaptureInput>, subject: Subject, host: &mut dyn Host) -> StoryScope {
    let mut found = StoryScope::default();
    // The client's entries: the instances that contain each, and whether the value ends in it.
    let mut pieces: BTreeMap<EntryId, (BTreeSet<u64>, bool)> = BTreeMap::new();
    // If an entry was cut, the value is taken to end in it.
    let mut piece = |id: EntryId, entry: Option<&Entry>, instance: Option<u64>| {
        let Subject::Value { client, number } = subject else { return };
        if id.0 == client && (number..number.saturating_add(PIECES)).contains(&id.2) {
            let (instances, ends) = pieces.entry(id).or_insert((BTreeSet::new(), true));
            if let Some(entry) = entry {
                let whole = entry.whole();
                *ends = whole == entry.bytes().len() || id.2 > number && whole > 0;
            }
            instances.extend(instance);
        }
    };
    let frames = sighting::each(inputs, &Filter::default(), host, |sighting| {
        let is_cut = matches!(sighting.part, Part::Cut((_, Some(_))));
        let Some((outline, packet)) = sighting.message() else { return };
        let Some(packet) = packet else {
            if is_cut && let Front::Submit { session, number } = outline.front {
                piece((outline.sender.id, session, number), None, None);
            }
            return;
        };
        match packet.body {
            Body::Submit(body, bytes) => {
                if let Some(entry) = body.entry(packet.sender.id, bytes) {
                    piece((entry.client, entry.incarnation, entry.number), Some(&entry), None);
                }
            }
            Body::Phase2a(_, batch) | Body::Repair(_, batch) => {
                let Some((instance, _)) = outline.front.proposal() else { return };
                for entry in batch.entries() {
                    let id = (entry.client, entry.incarnation, entry.number);
                    piece(id, Some(&entry), Some(instance));
                    if subject == Subject::Instance(instance) {
                        found.entries.insert(id);
                    }
                }
            }
            _ => {}
        }
    });
    if frames.truncated > 0 {
        host.warn(&cut_advice());
    }
    match subject {
        Subject::Instance(instance) => drop(found.instances.insert(instance)),
        Subject::Value { client, number } => {
            let starts: BTreeSet<u64> =
                pieces.keys().filter(|(_, _, first)| *first == number).map(|(_, start, _)| *start).collect();
            for start in starts {
                // Up to the entry in which the value ends, or the first that the captures lack.
                for next in number.. {
                    let Some((instances, ends)) = pieces.get(&(client, start, next)) else { break };
                    found.entries.insert((client, start, next));
                    found.instances.extend(instances);
                    if *ends {
                        break;
                    }
                }
            }
        }
    }
    found
}

/// Reads the captures for the second time, and returns the story.
pub fn tell(inputs: Vec<CaptureInput>, subject: Subject, found: &StoryScope, host: &mut dyn Host) -> String {
    let ends = found.instances.first().zip(found.instances.last());
    let instances = ends.map(|(&first, &last)| InstanceFilter { first, last });
    let (filter, captures) = (Filter { instances, ..Filter::default() }, inputs.len());
    let (mut interpreter, mut events) = (Interpreter::new(&inputs, &filter, Detail::Steps), Vec::new());
    let (mut lines, mut times, mut text) = (Lines::default(), StepTimes::default(), TextBuffer::default());
    let mut print = |lines: &mut Lines, kept| {
        std::iter::from_fn(|| lines.release(kept)).for_each(|line| line.print(&mut text.0, false));
    };
    sighting::each(inputs, &filter, host, |mut sighting| {
        sighting.wanted = found.wants(&sighting);
        interpreter.see(&sighting, &mut events);
        for event in events.drain(..).filter(|event| found.concerns(event)) {
            times.note(&event, &interpreter, found);
            lines.add(event);
        }
        print(&mut lines, Lines::HELD_MAX);
    });
    print(&mut lines, 0);
    if !times.is_about_subject {
        return match subject {
            Subject::Instance(instance) => format!("nothing about instance {instance} is in the capture\n"),
            Subject::Value { client, number } => {
                format!("nothing about entry {number} of client {client} is in the capture\n")
            }
        };
    }
    writeln!(text);
    found.write_places(&mut text, subject);
    times.write(&mut text, subject, found);
    if captures > 1 {
        writeln!(
            text,
            "These times come from several captures, so they include any difference of their clocks."
        );
    }
    text.0
}

impl StoryScope {
    /// A filter for instances leaves out the packets that name none. The entry before one of the story's
    /// shows where its first value begins.
    fn wants(&self, sighting: &Sighting) -> bool {
        sighting.outline.is_some_and(|outline| match outline.front {
            Front::Submit { session, number } => {
                let entry = |number| (outline.sender.id, session, number);
                self.entries.range(entry(number)..=entry(number.saturating_add(1))).next().is_some()
            }
            _ => matches!(outline.kind, Kind::Ack | Kind::Report) || sighting.wanted,
        })
    }

    /// Leaves out that earlier entry, and the instances between those of a value.
    fn concerns(&self, event: &Event) -> bool {
        let meets =
            |range: Range| self.instances.range(range.first..).next().is_some_and(|one| *one < range.until);
        let has_entry = |session, entries: Range| {
            self.entries.contains(&(event.sender.map_or(0, |client| client.id), session, entries.first))
        };
        match event.step {
            Step::Submit { session, entries, .. } => has_entry(session, entries),
            Step::Lost { packet, .. } if packet.kind.whole() == Kind::Submit => {
                self.entries.iter().any(|entry| packet.range.is_some_and(|lost| has_entry(entry.1, lost)))
            }
            _ => event.step.instances().is_none_or(meets),
        }
    }

    /// Writes the instances and entries that contain a value.
    fn write_places(&self, to: &mut TextBuffer, subject: Subject) {
        let Subject::Value { client, number } = subject else { return };
        let place = match (self.instances.first().zip(self.instances.last()), self.instances.len()) {
            (None, _) => "in no instance that the capture shows".into(),
            (Some((first, _)), 1) => format!("in instance {first}"),
            (Some((first, last)), count) => format!("in {count} instances, from {first} to {last}"),
        };
        writeln!(to, "Client {client}, entry {number}: {place}");
        let starts: BTreeSet<u64> = self.entries.iter().map(|(_, start, _)| *start).collect();
        if starts.len() > 1 {
            writeln!(to, "Client {client} was started {} times: each start numbers anew", starts.len());
        } else if self.entries.len() > 1 {
            writeln!(to, "Its last value goes on: it takes {} entries", self.entries.len());
        }
    }
}
