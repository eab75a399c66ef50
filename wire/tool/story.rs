//! `wire story`: prints what happened to one instance or one value, and how long each step took.
//!
//! It reads the captures twice. [`find`] collects the entries of the instance, or the instances
//! that contain the value. A value can span several entries, and be decided more than once.
//! [`tell`] prints each packet about them, then the times. Repetitions are only counted.

mod steps;
#[cfg(test)]
mod tests;

use crate::dump::{CaptureInput, Filter, Host};
use crate::facts::EntryId;
use crate::outline::{Front, Part};
use crate::sighting;
use std::collections::{BTreeMap, BTreeSet};
use steps::Teller;
use wire::{Body, Entry};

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
    /// The number of acceptors; 0 if no packet shows it.
    acceptors: usize,
    /// The number of packets that the captures cut.
    cut: u64,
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
    sighting::each(inputs, &Filter::default(), host, |sighting| {
        let is_cut = matches!(sighting.part, Part::Cut((_, Some(_))));
        found.cut += u64::from(is_cut);
        let Some((outline, packet)) = sighting.message() else { return };
        let Some(packet) = packet else {
            if is_cut && let Front::Submit { session, number } = outline.front {
                piece((outline.sender.id, session, number), None, None);
            }
            return;
        };
        match packet.body {
            Body::Phase1b(_, lives, _) | Body::Phase2b(_, lives, _) if found.acceptors == 0 => {
                found.acceptors = lives.len();
            }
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
    let captures = inputs.len();
    let mut teller = Teller::new(subject, found);
    sighting::each(inputs, &Filter::default(), host, |sighting| teller.see(&sighting));
    teller.finish(captures)
}
