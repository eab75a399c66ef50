//! `wire story`: prints what happened to one instance or one value, and how long each step took.
//!
//! It reads the captures twice. [`find`] collects the entries of the instance, or the instances
//! that contain the value. A value can span several entries, and be decided more than once.
//! [`tell`] prints their steps as `wire dump --explain` does, and then the times between them.

mod search;
#[cfg(test)]
mod tests;
mod times;

use crate::dump::{CaptureInput, Filter, Host, InstanceFilter};
use crate::explain::{Detail, Event, Interpreter, Lines, Step, quoted};
use crate::facts::{EntryId, entry_ids};
use crate::outline::Front;
use crate::sighting::{self, Sighting};
use crate::text::TextBuffer;
use search::{MATCHES_MAX, TextSearch};
use std::collections::{BTreeMap, BTreeSet};
use times::StepTimes;
use wire::{Body, Entry, Kind, Range};

/// How many entries a value can span: it has at most 1 MiB, and entries are larger than 256 bytes.
const PIECES: u64 = 4096;
/// How many earlier starts of a client are named.
const STARTS_SHOWN: usize = 5;

/// What a story is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Subject<'a> {
    /// The first value that equals this text, or else the first that begins with it.
    Text(&'a [u8]),
    /// Everything that was proposed for this instance.
    Instance(u64),
    /// The value that begins in this entry of a client.
    Value {
        /// The id of the client. The latest of its starts that has such an entry counts.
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
    /// For each earlier start of the client: the first instance that has its entry of the same number.
    earlier_starts: Vec<Option<u64>>,
    /// How many values match the text as well as this one.
    matches: usize,
    values_before: usize,
    /// Some packets cannot be read without a key.
    is_sealed: bool,
    /// A batch that may hold the subject is cut, so entries and instances cannot be matched.
    is_cut: bool,
}

/// Reads the captures for the first time.
pub fn find(inputs: Vec<CaptureInput>, subject: Subject, host: &mut dyn Host) -> StoryScope {
    let mut found = StoryScope::default();
    // The client's entries: the instances that contain each, and whether the value ends in it.
    let mut pieces: BTreeMap<EntryId, (BTreeSet<u64>, bool)> = BTreeMap::new();
    let mut search = if let Subject::Text(text) = subject { Some(TextSearch::new(text)) } else { None };
    // If an entry was cut, the value is taken to end in it.
    let mut piece = |id: EntryId, entry: Option<&Entry>, instance: Option<u64>| {
        if let (Some(search), Some(entry)) = (&mut search, entry) {
            search.see(entry, instance);
        }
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
    sighting::each(inputs, &Filter::default(), host, |sighting| {
        found.is_sealed |= sighting.part.lacks_key();
        let Some((outline, packet)) = sighting.message() else { return };
        match (outline.front, outline.front.proposal(), packet.map(|packet| packet.body)) {
            (Front::Submit { session, number }, _, body) => {
                let client = outline.sender.id;
                let entry =
                    if let Some(Body::Submit(body, bytes)) = body { body.entry(client, bytes) } else { None };
                found.is_cut |= body.is_none() && matches!(subject, Subject::Text(_));
                piece((client, session, number), entry.as_ref(), None);
            }
            (_, Some((instance, _)), Some(Body::Phase2a(_, batch) | Body::Repair(_, batch))) => {
                for (id, entry) in entry_ids(batch).zip(batch.entries()) {
                    piece(id, Some(&entry), Some(instance));
                    found.entries.extend((subject == Subject::Instance(instance)).then_some(id));
                }
            }
            (_, Some((instance, _)), None) => {
                found.is_cut |= !matches!(subject, Subject::Instance(other) if other != instance);
            }
            _ => {}
        }
    });
    match subject {
        Subject::Text(_) => {
            if let Some(value) = search.and_then(|search| search.found) {
                (found.entries, found.instances) = (value.entries, value.instances);
                (found.matches, found.values_before) = (value.matches.len(), value.at);
            }
        }
        Subject::Instance(instance) => drop(found.instances.insert(instance)),
        Subject::Value { client, number } => {
            let mut starts = pieces.iter().filter(|(id, _)| id.2 == number);
            let Some((&(_, start, _), _)) = starts.next_back() else { return found };
            found.earlier_starts = starts.map(|(_, (instances, _))| instances.first().copied()).collect();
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
        text.0.clear();
    }
    interpreter.ending().for_each(|event| lines.add(event));
    std::iter::from_fn(|| lines.release(0)).for_each(|line| line.print(&mut text.0, false));
    if !times.is_about_subject {
        let name = match subject {
            Subject::Text(value) => format!("the value {}", quoted(value)),
            Subject::Instance(instance) => format!("instance {instance}"),
            Subject::Value { client, number } => format!("entry {number} of client {client}"),
        };
        let cause = match found {
            StoryScope { is_sealed: true, .. } => "can be read without --key FILE",
            StoryScope { is_cut: true, .. } => "can be read, but the capture has cut batches",
            _ if let Subject::Text(_) = subject => "is in the capture; only the beginnings of values match",
            _ => "is in the capture",
        };
        return format!("nothing about {name} {cause}\n{}", text.0);
    }
    writeln!(text);
    found.write_places(&mut text, subject, &times);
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
            _ => {
                matches!(outline.kind, Kind::Submit | Kind::Ack | Kind::Report | Kind::ProcessStatus)
                    || sighting.wanted
            }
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
            Step::Acknowledged { client, session, entries, .. } => self
                .entries
                .range((client, session, entries.first)..(client, session, entries.until))
                .next()
                .is_some(),
            Step::Question { session } => has_entry(session, Range::new(0, 1)),
            Step::Lost { packet, .. } if packet.kind.whole() == Kind::Submit => {
                self.entries.iter().any(|entry| packet.range.is_some_and(|lost| has_entry(entry.1, lost)))
            }
            _ => event.step.instances().is_none_or(meets),
        }
    }

    /// Writes the instances and entries that contain a value.
    fn write_places(&self, to: &mut TextBuffer, subject: Subject, times: &StepTimes) {
        let (Subject::Text(_) | Subject::Value { .. }, Some((client, _, number))) =
            (subject, self.entries.first())
        else {
            return;
        };
        let kept = &self.instances - &times.abandoned;
        let place = match (kept.first().zip(kept.last()), kept.len()) {
            (None, _) if let Some(last) = self.instances.last() => format!("abandoned in instance {last}"),
            (None, _) if self.is_cut => "its instance is unknown, because the capture has cut batches".into(),
            (None, _) => "in no instance that the capture shows".into(),
            (Some((first, _)), 1) => format!("in instance {first}"),
            (Some((first, last)), count) => format!("in {count} instances, from {first} to {last}"),
        };
        writeln!(to, "Client {client}, entry {number}: {place}");
        if let (Subject::Text(text), 1..) = (subject, self.values_before) {
            writeln!(to, "Value {} of that entry matches {}.", self.values_before + 1, quoted(text));
        }
        if self.entries.len() > 1 {
            writeln!(to, "Its last value goes on: it takes {} entries", self.entries.len());
        }
        if let (Subject::Text(text), 2..) = (subject, self.matches) {
            let bound = if self.matches == MATCHES_MAX { "at least " } else { "" };
            writeln!(to, "This is the first of {bound}{} values that match {}.", self.matches, quoted(text));
        }
        if !self.earlier_starts.is_empty() {
            let starts = self.earlier_starts.len() + 1;
            writeln!(
                to,
                "This is the latest of {starts} starts of the client, and each numbers its entries anew."
            );
        }
        for instance in self.earlier_starts.iter().rev().flatten().take(STARTS_SHOWN) {
            writeln!(to, "--instance {instance} shows that entry of an earlier start.");
        }
    }
}
