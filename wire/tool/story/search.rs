//! Finds a value by its text. A client cuts its stream at any byte, so the text may span several entries.

use crate::explain::{ENVELOPE_MAX, RecentMap, without_envelope};
use crate::facts::EntryId;
use std::collections::BTreeSet;
use wire::{CHECKPOINT, Entry};

/// How many matching values are counted.
pub const MATCHES_MAX: usize = 1000;

/// Looks for the first value that equals a text, or else for the first that begins with it.
pub struct TextSearch<'a> {
    text: &'a [u8],
    /// By entry: the part of its first value that earlier entries hold.
    starts: RecentMap<EntryId, ValueHead>,
    /// By entry: the instances that hold it.
    places: RecentMap<EntryId, Vec<u64>>,
    pub found: Option<FoundValue>,
}

/// The beginning of a value, as far as the comparison needs it.
#[derive(Clone)]
struct ValueHead {
    first_entry: u64,
    bytes: Vec<u8>,
}

pub struct FoundValue {
    is_equal: bool,
    pub at: usize,
    pub entries: BTreeSet<EntryId>,
    pub instances: BTreeSet<u64>,
    /// The values that match as well as it does, itself included: the entry in which each ends, and its place there.
    pub matches: BTreeSet<(EntryId, usize)>,
}

impl<'a> TextSearch<'a> {
    pub fn new(text: &'a [u8]) -> TextSearch<'a> {
        TextSearch { text, starts: RecentMap::default(), places: RecentMap::default(), found: None }
    }

    /// Reads an entry of a submit, or of the batch of an instance.
    pub fn see(&mut self, entry: &Entry, instance: Option<u64>) {
        if entry.incarnation == CHECKPOINT || entry.is_migration() {
            return;
        }
        let id = (entry.client, entry.incarnation, entry.number);
        if let Some(instance) = instance {
            self.place(id, instance);
        }
        let fresh = ValueHead { first_entry: entry.number, bytes: Vec::new() };
        // Without the entry before it, the first value may be only the end of one. It is compared all the same,
        // because a line shows it too.
        let mut head = self.starts.get(&id).cloned().or((entry.number == 0).then(|| fresh.clone()));
        for (at, value) in entry.values().enumerate() {
            let mut head = head.replace(fresh.clone()).unwrap_or_else(|| fresh.clone());
            self.extend(&mut head, value);
            self.compare(&head, id, at);
        }
        let (rest, next) = (&entry.bytes()[entry.whole()..], (id.0, id.1, id.2 + 1));
        if let Some(mut head) = head.filter(|_| self.starts.get(&next).is_none()) {
            self.extend(&mut head, rest);
            head.first_entry = if head.bytes.is_empty() { next.2 } else { head.first_entry };
            self.starts.insert(next, head);
        }
    }

    fn place(&mut self, id: EntryId, instance: u64) {
        match self.places.get_mut(&id) {
            Some(known) => known.extend((!known.contains(&instance)).then_some(instance)),
            None => self.places.insert(id, vec![instance]),
        }
        if let Some(found) = self.found.as_mut().filter(|found| found.entries.contains(&id)) {
            found.instances.insert(instance);
        }
    }

    /// Keeps a byte more than the text has, which shows that the value is longer.
    fn extend(&self, head: &mut ValueHead, bytes: &[u8]) {
        let room = ENVELOPE_MAX + self.text.len() + 1 - head.bytes.len();
        head.bytes.extend(&bytes[..bytes.len().min(room)]);
    }

    fn compare(&mut self, head: &ValueHead, last: EntryId, at: usize) {
        let Some(rest) = without_envelope(&head.bytes).and_then(|value| value.strip_prefix(self.text)) else {
            return;
        };
        let is_equal = rest.is_empty();
        match &mut self.found {
            Some(found) if found.is_equal >= is_equal => {
                if found.is_equal == is_equal && found.matches.len() < MATCHES_MAX {
                    found.matches.insert((last, at));
                }
            }
            _ => {
                let entries: BTreeSet<_> =
                    (head.first_entry..=last.2).map(|number| (last.0, last.1, number)).collect();
                let instances =
                    entries.iter().filter_map(|id| self.places.get(id)).flatten().copied().collect();
                let matches = [(last, at)].into();
                self.found = Some(FoundValue { is_equal, at, entries, instances, matches });
            }
        }
    }
}
