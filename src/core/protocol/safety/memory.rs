//! What an acceptor remembers: the records of its journal, in the order in which they were written.

use alloc::vec::Vec;

use super::batch_memory::Touch;
use super::store::Store;
use crate::journal::LogRecord;
use crate::journal::summary::Summary;
use crate::journal::{OpenedLog, Recall};
use alloc::collections::BTreeMap;
use wire::{Ballot, Range};

/// The part of an acceptor that a disk keeps.
#[derive(Default, Hash)]
pub struct Memory {
    pub(in crate::protocol) summary: Summary,
    pub(in crate::protocol) store: Store,
    /// Bytes that the journal has taken in all. `None`: there is no journal.
    pub volume: Option<u64>,
    /// The acceptor has had a log, even if it remembers none. So no new log may begin (invariant 29).
    pub has_past: bool,
    /// The journal may be an old copy. The acceptor keeps its batches, but rejoins as after a lost
    /// disk (invariant 34).
    pub is_outdated: bool,
    /// Bytes of a segment of the journal. 0: there is none.
    pub(in crate::protocol) segment_len: u64,
    /// The journal is known to hold no saved position of a replica.
    pub(in crate::protocol) is_level_1: bool,
    /// The highest protocol level that the journal's format shows.
    pub(in crate::protocol) level: u8,
    /// Since when all servers have supported a higher level than the log has, in seconds since 1970. The host
    /// stores it beside the journal.
    pub upgraded_at_s: Option<u64>,
    /// By instance: the ballot of an accepted batch that is damaged.
    damaged: BTreeMap<u64, Ballot>,
    /// See [`Memory::with_cache`].
    cache: Option<usize>,
}

/// What can be recovered of a log from the memory of one acceptor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Remains {
    /// The log that it was a member of; 0 for none.
    pub log: u32,
    pub promised: Ballot,
    /// Every instance below is known decided.
    pub decided_until: u64,
    /// One past the highest instance that it accepted.
    pub until: u64,
    /// Instances below `until` of which it holds nothing, ascending. Of those that only its disk
    /// has, see [`Memory::only_on_disk`], nothing is said.
    pub missing: Vec<u64>,
}

impl Recall for Memory {
    fn recall(&mut self, record: LogRecord<'_>) {
        Memory::recall(self, record);
    }

    fn forget(&mut self) {
        Memory::forget(self);
    }

    fn opened(&mut self, log: OpenedLog) {
        (self.volume, self.segment_len) = (Some(log.volume), log.segment_len);
        (self.has_past, self.level) = (log.has_past, log.level);
        self.is_level_1 = !log.level_2 && self.damaged.is_empty();
    }
}

impl Memory {
    /// The ballot and the batch of an instance that is in memory, for checks from outside.
    pub fn held(&self, instance: u64) -> Option<(Ballot, &[u8])> {
        self.store.get(instance).map(|held| (held.ballot, held.bytes))
    }

    /// What this acceptor could tell if no other one remembered anything.
    pub fn remains(&self) -> Remains {
        let mut decided_until = self.summary.decided_until;
        while self.store.decided(decided_until) {
            decided_until += 1;
        }
        let until = self.store.top().max(decided_until).max(self.blind_until());
        let held = self.store.held_from()..until;
        let missing = held.filter(|instance| self.store.get(*instance).is_none()).collect();
        Remains { log: self.log_id(), promised: self.promised(), decided_until, until, missing }
    }

    /// Whether a peer has told this life of the acceptor that its disk went back.
    pub fn has_gone_back(&self, id: u16) -> bool {
        self.summary
            .peers
            .iter()
            .any(|mark| (mark.id, mark.log, mark.life) == (id, self.log_id(), self.life()))
    }

    /// The ballot in which this instance was accepted last, also if the batch is damaged. Zero if it
    /// was not.
    pub fn accepted(&self, instance: u64) -> Ballot {
        self.damaged.get(&instance).copied().unwrap_or_else(|| self.store.ballot(instance))
    }

    /// Decided instances that only the acceptor's disk has. Everything before them is forgotten.
    pub fn only_on_disk(&self) -> Range {
        Range::new(self.store.kept_from(), self.store.held_from())
    }

    /// The highest ballot that was promised.
    pub fn promised(&self) -> Ballot {
        self.summary.promised
    }

    /// The log that the acceptor is a member of; 0 for none.
    pub fn log_id(&self) -> u32 {
        self.summary.membership.as_ref().map_or(0, |membership| membership.log)
    }

    /// The life that the acceptor speaks from.
    pub fn life(&self) -> u64 {
        self.summary.membership.as_ref().map_or(0, |membership| membership.life)
    }

    /// An empty memory that uses `touch` to get bytes from the system.
    pub fn touching(touch: Touch) -> Memory {
        Memory { store: Store::touching(touch), ..Memory::default() }
    }

    /// Holds only about this many bytes of decided batches, and leaves the older ones on the disk.
    pub fn with_cache(self, bytes: usize) -> Memory {
        Memory { cache: Some(bytes), ..self }
    }

    /// Gets this many bytes for batches from the system before the first one comes.
    pub fn reserve(&mut self, bytes: usize) {
        self.store.reserve(bytes);
    }

    /// Takes the next record.
    pub fn recall(&mut self, record: LogRecord<'_>) {
        self.summary.take(&record);
        match record {
            LogRecord::Accepted { instance, ballot, decided, batch } => {
                if decided || self.damaged.get(&instance).is_some_and(|damaged| *damaged <= ballot) {
                    self.damaged.remove(&instance);
                }
                if self.store.put(instance, ballot, batch, decided).is_err() {
                    // It was stored when it was written. So what prevents that now was replaced by
                    // a record that is damaged.
                    self.damage(instance, ballot);
                }
            }
            LogRecord::Damaged { instance, ballot, .. } => self.damage(instance, ballot),
            LogRecord::Trimmed { until, .. } => {
                self.store.trim(until);
                self.damaged = self.damaged.split_off(&until);
            }
            LogRecord::Settled { until, .. } => self.store.release(until),
            LogRecord::Decided { until } => {
                // As in a running acceptor, what follows a damaged batch stays until that is repaired.
                let complete = self.damaged.keys().next().map_or(until, |damaged| until.min(*damaged));
                self.store.shrink(self.cache.unwrap_or(usize::MAX), complete);
            }
            LogRecord::Promised { .. }
            | LogRecord::Membership(_)
            | LogRecord::Peer(_)
            | LogRecord::Checkpoint(_)
            | LogRecord::Index { .. } => {}
        }
    }

    /// Forgets everything that was recalled so far, because something before it is missing.
    pub fn forget(&mut self) {
        *self = Memory { store: self.store.emptied(), cache: self.cache, ..Memory::default() };
    }

    /// The acceptor accepted something below this instance that it cannot tell. That includes
    /// decided instances: a leader that does not know them yet must hear of them from somebody.
    pub(in crate::protocol) fn blind_until(&self) -> u64 {
        self.damaged.last_key_value().map_or(0, |(instance, _)| instance + 1)
    }

    /// Forgets what earlier records say of this instance: the acceptor accepted something else
    /// last.
    fn damage(&mut self, instance: u64, ballot: Ballot) {
        if instance >= self.store.held_from() {
            self.store.remove(instance);
            self.damaged.insert(instance, ballot);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use wire::{Batch, EntryHeader};
    use zerocopy::IntoBytes;

    const B1: Ballot = Ballot::new(1, 1, 1);
    const B2: Ballot = Ballot::new(2, 2, 2);

    fn entry(text: &str) -> Vec<u8> {
        let mut bytes = EntryHeader::new(1, 7, 0, text.len()).as_bytes().to_vec();
        bytes.extend_from_slice(text.as_bytes());
        bytes
    }

    fn accepted(memory: &mut Memory, instance: u64, ballot: Ballot, text: &str) {
        let bytes = entry(text);
        let batch = Batch::parse(&bytes).expect("well formed");
        memory.recall(LogRecord::Accepted { instance, ballot, decided: false, batch });
    }

    #[test]
    fn recovery_keeps_to_the_cache_but_holds_what_is_undecided_or_follows_damage() {
        for (damaged, decided, released) in
            [(None, 900, 600..900), (None, 300, 100..301), (Some(70), 900, 1..71)]
        {
            let mut memory = Memory::default().with_cache(1 << 20);
            for instance in 0..900 {
                accepted(&mut memory, instance, B1, &"x".repeat(8000));
                if damaged == Some(instance) {
                    memory.recall(LogRecord::Damaged { instance, ballot: B2, decided: false });
                }
                memory.recall(LogRecord::Decided { until: instance.min(decided) });
            }
            assert!(released.contains(&memory.only_on_disk().until), "{:?}", memory.only_on_disk());
        }
    }

    #[test]
    fn what_was_accepted_last_is_remembered() {
        let mut memory = Memory::default();
        memory.recall(LogRecord::Promised { ballot: B1 });
        accepted(&mut memory, 0, B1, "one");
        accepted(&mut memory, 0, B2, "two");
        assert_eq!(memory.promised(), B2);
        let held = memory.store.get(0).expect("accepted");
        assert_eq!((held.ballot, held.bytes), (B2, &entry("two")[..]));
        assert_eq!(memory.blind_until(), 0);
    }

    #[test]
    fn an_acceptor_is_blind_where_what_it_accepted_last_is_damaged() {
        let mut memory = Memory::default();
        accepted(&mut memory, 0, B1, "one");
        memory.recall(LogRecord::Damaged { instance: 0, ballot: B2, decided: false });
        assert_eq!(memory.promised(), B2, "the promise stands in the header");
        assert_eq!(memory.store.get(0), None, "the older value must not pass for the later");
        assert_eq!(memory.blind_until(), 1);
        accepted(&mut memory, 0, B2, "two");
        assert_eq!(memory.blind_until(), 0, "written again since");
    }

    #[test]
    fn damage_to_what_is_decided_blinds_too_until_it_is_written_again() {
        let mut memory = Memory::default();
        accepted(&mut memory, 0, B1, "one");
        memory.recall(LogRecord::Damaged { instance: 1, ballot: B1, decided: false });
        memory.recall(LogRecord::Decided { until: 2 });
        assert_eq!((memory.blind_until(), memory.store.get(1)), (2, None));
        let bytes = entry("fetched");
        let batch = Batch::parse(&bytes).expect("well formed");
        memory.recall(LogRecord::Accepted { instance: 1, ballot: B1, decided: true, batch });
        assert_eq!(memory.blind_until(), 0);
    }
}
