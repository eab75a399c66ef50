//! What an acceptor has accepted: one batch per instance, the one of the highest ballot.

use alloc::boxed::Box;
use alloc::vec;

use super::batch_memory::{BatchMemory, BatchPlace, Touch};
use super::shared_run::SharedRun;
use crate::limits::{STORE_MAX, STREAM_MAX};
use alloc::collections::BTreeMap;
use core::hash::{Hash, Hasher};
use wire::{Ballot, Batch, Packet, RUNS_MAX, Range, Run};

/// Instances per chunk of the index.
const CHUNK: u64 = 1024;
/// Instances that one page looks at. A page is what one 1b tells.
const PAGE_SCAN: u64 = 1 << 16;

/// An accepted batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Accepted<'a> {
    /// The highest ballot in which it was accepted.
    pub ballot: Ballot,
    /// Whether it is known decided.
    pub decided: bool,
    /// The batch.
    pub bytes: &'a [u8],
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct StoredBatch {
    ballot: Ballot,
    place: BatchPlace,
    decided: bool,
    /// Its place is in [`Store::repairs`].
    is_repair: bool,
}

const NOTHING: StoredBatch =
    StoredBatch { ballot: Ballot::ZERO, place: BatchPlace::EMPTY, decided: false, is_repair: false };

/// Why something was not stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreRefusal {
    /// No memory is left for it.
    Full,
    /// It was proposed in a lower ballot than the stored one, by a leader that was outvoted.
    Late,
    /// Another batch is stored, and both cannot be right: one of them is decided, or both were
    /// proposed in the same ballot. Two batches were chosen, or some process lies.
    Conflict,
}

/// Accepted batches by instance. The store grows by a chunk or a block at a time, up to
/// [`STORE_MAX`].
pub struct Store {
    chunks: BTreeMap<u64, Box<[StoredBatch]>>,
    memory: BatchMemory,
    /// The decided batches that continue the complete log. They may be far older than the proposals, and a block
    /// goes only when all of its batches may.
    repairs: BatchMemory,
    /// How far the log was complete at the last [`Store::shrink`].
    complete_until: u64,
    /// Everything below was decided, and is forgotten.
    kept_from: u64,
    /// Everything below was decided, and is not held here: it is forgotten, or only the acceptor's
    /// disk has it.
    held_from: u64,
    top: u64,
    /// Bytes.
    limit: usize,
}

impl Default for Store {
    fn default() -> Store {
        Store::bounded(STORE_MAX, |_| {})
    }
}

impl Store {
    /// A store that takes `limit` bytes, and at most a block and a chunk more.
    fn bounded(limit: usize, touch: Touch) -> Store {
        let (memory, repairs) = (BatchMemory::new(touch), BatchMemory::new(touch));
        Store {
            chunks: BTreeMap::new(),
            memory,
            repairs,
            complete_until: 0,
            kept_from: 0,
            held_from: 0,
            top: 0,
            limit,
        }
    }

    /// An empty store that uses `touch` to get memory from the system.
    pub fn touching(touch: Touch) -> Store {
        Store::bounded(STORE_MAX, touch)
    }

    /// An empty store that gets memory as this one does.
    pub fn emptied(&self) -> Store {
        Store::bounded(self.limit, self.memory.touch)
    }

    /// Gets this many bytes from the system now, so that the acceptor need not wait for them later.
    pub fn reserve(&mut self, bytes: usize) {
        self.memory.reserve(bytes);
    }

    /// All instances below were decided, and are forgotten.
    #[inline]
    pub fn kept_from(&self) -> u64 {
        self.kept_from
    }

    /// Nothing is held below this instance: all of it was decided, and is forgotten, or only the
    /// acceptor's disk has it.
    #[inline]
    pub fn held_from(&self) -> u64 {
        self.held_from
    }

    /// Forgets everything below this instance, which must be decided.
    pub fn trim(&mut self, instance: u64) {
        self.kept_from = self.kept_from.max(instance);
        self.release(instance);
    }

    /// Does not hold anything below this instance any more. All of it must be decided.
    pub fn release(&mut self, instance: u64) {
        if instance > self.held_from {
            self.held_from = instance;
            self.top = self.top.max(instance);
            self.chunks = self.chunks.split_off(&(instance / CHUNK));
        }
        self.memory.trim(instance);
        self.repairs.trim(instance);
    }

    /// Releases the oldest batches while the store takes more than so many bytes, but nothing from
    /// `below` on.
    pub fn shrink(&mut self, bytes: usize, below: u64) {
        self.complete_until = below;
        while self.allocated() > bytes
            && let Some(newest) = self.memory.oldest().into_iter().chain(self.repairs.oldest()).min()
            && newest < below
        {
            self.release(newest + 1);
        }
    }

    /// How many bytes all that was ever stored took, with its places.
    #[inline]
    pub fn volume(&self) -> u64 {
        let places = self.top.saturating_mul(size_of::<StoredBatch>() as u64);
        (self.memory.appended + self.repairs.appended).saturating_add(places)
    }

    /// Bytes that the proposals take in memory.
    #[inline]
    pub fn proposal_bytes(&self) -> usize {
        self.memory.allocated
    }

    /// Bytes of all proposals that were ever stored.
    #[inline]
    pub fn appended(&self) -> u64 {
        self.memory.appended
    }

    /// Shares the batches of a run, if it has just stored all of them. Only those packets may have come
    /// since [`Store::appended`] was `before`.
    pub fn share(&mut self, before: u64, packets: &[Packet<'_>]) -> Option<SharedRun> {
        // A packet appends its whole batch or nothing. So if the lengths add up, each has appended its own.
        let appended = self.memory.appended.checked_sub(before)?;
        SharedRun::of(packets, |length| (length as u64 == appended).then(|| self.memory.share(length))?)
    }

    /// One past the highest instance stored.
    pub fn top(&self) -> u64 {
        self.top
    }

    #[inline]
    pub fn get(&self, instance: u64) -> Option<Accepted<'_>> {
        let place = self.place(instance)?;
        let bytes = self.bytes(place);
        Some(Accepted { ballot: place.ballot, decided: place.decided, bytes })
    }

    #[inline]
    pub fn decided(&self, instance: u64) -> bool {
        self.place(instance).is_some_and(|place| place.decided)
    }

    /// The ballot in which the instance was accepted; [`Ballot::ZERO`] if it was not.
    pub fn ballot(&self, instance: u64) -> Ballot {
        self.place(instance).map_or(Ballot::ZERO, |place| place.ballot)
    }

    /// Stores a batch, in place of one of a lower ballot. Returns whether that changed anything.
    ///
    /// # Errors
    /// See [`StoreRefusal`]. Then nothing has changed.
    pub fn put(
        &mut self,
        instance: u64,
        ballot: Ballot,
        batch: Batch<'_>,
        decided: bool,
    ) -> Result<bool, StoreRefusal> {
        if instance < self.held_from {
            return Ok(false); // it was decided
        }
        let bytes = batch.as_bytes();
        // An empty batch takes no bytes, but it takes a place in a chunk.
        if self.is_full() && !self.chunks.contains_key(&(instance / CHUNK)) {
            return Err(StoreRefusal::Full);
        }
        let before = self.place(instance).copied().unwrap_or(NOTHING);
        let mut stored = before;
        let known = !stored.ballot.is_zero();
        if known && self.bytes(&stored) == bytes {
            stored.ballot = stored.ballot.max(ballot);
        } else {
            if known && ballot < stored.ballot && !decided {
                return Err(StoreRefusal::Late);
            }
            if stored.decided || known && ballot <= stored.ballot {
                return Err(StoreRefusal::Conflict);
            }
            let full = self.is_full();
            // A proposal that comes late is decided too, and must not hold the blocks of the copy.
            let is_repair = decided && instance < self.complete_until.max(self.held_from) + 2 * STREAM_MAX;
            let (memory, other) = match is_repair {
                true => (&mut self.repairs, &mut self.memory),
                false => (&mut self.memory, &mut self.repairs),
            };
            memory.borrow_block(other);
            let place = memory.append(instance, bytes, !full).ok_or(StoreRefusal::Full)?;
            stored = StoredBatch { ballot, place, decided: false, is_repair };
        }
        stored.decided |= decided;
        *self.place_mut(instance) = stored;
        self.top = self.top.max(instance + 1);
        Ok(stored != before)
    }

    /// Forgets what is stored for an instance, if anything is.
    pub fn remove(&mut self, instance: u64) {
        if let Some(chunk) = self.chunks.get_mut(&(instance / CHUNK)) {
            chunk[(instance % CHUNK) as usize] = NOTHING;
        }
    }

    /// Marks what is stored for an instance as decided.
    #[inline]
    pub fn decide(&mut self, instance: u64) {
        assert!(instance >= self.held_from);
        let place = self.place_mut(instance);
        assert!(!place.ballot.is_zero(), "only stored instances are decided");
        place.decided = true;
    }

    /// The instances from `from` on for which something is stored, ascending. It takes no longer if
    /// they lie far apart.
    pub fn stored(&self, from: u64) -> impl Iterator<Item = u64> + '_ {
        let from = from.max(self.held_from);
        self.chunks.range(from / CHUNK..).flat_map(move |(chunk, places)| {
            let stored = places.iter().enumerate().filter(|(_, place)| !place.ballot.is_zero());
            stored.map(move |(at, _)| chunk * CHUNK + at as u64).filter(move |instance| *instance >= from)
        })
    }

    /// A page of what was accepted from `from` on: up to `most` runs, and where the page ends.
    pub fn page(&self, from: u64, most: usize) -> (heapless::Vec<Run, RUNS_MAX>, u64) {
        let mut runs: heapless::Vec<(Range, Ballot), RUNS_MAX> = heapless::Vec::new();
        let end = self.top.max(from).min(from.saturating_add(PAGE_SCAN));
        let mut until = end;
        for instance in from..end {
            let ballot = self.ballot(instance);
            if ballot.is_zero() {
                continue;
            }
            if let Some((range, same)) = runs.last_mut()
                && *same == ballot
                && range.until == instance
            {
                range.until += 1;
            } else if runs.len() < most {
                runs.push((Range::new(instance, instance + 1), ballot)).expect("`most` fits a packet");
            } else {
                until = instance;
                break;
            }
        }
        (runs.into_iter().map(|(range, ballot)| Run::new(range, ballot)).collect(), until)
    }

    #[inline]
    fn bytes(&self, stored: &StoredBatch) -> &[u8] {
        let memory = if stored.is_repair { &self.repairs } else { &self.memory };
        memory.bytes(stored.place)
    }

    #[inline]
    fn place(&self, instance: u64) -> Option<&StoredBatch> {
        if instance < self.held_from {
            return None;
        }
        let chunk = self.last_chunk_with(instance).or_else(|| Some(self.chunks.get(&(instance / CHUNK))?))?;
        let place = &chunk[(instance % CHUNK) as usize];
        (!place.ballot.is_zero()).then_some(place)
    }

    /// Makes the instance's chunk if it is missing.
    #[inline]
    fn place_mut(&mut self, instance: u64) -> &mut StoredBatch {
        let chunk = match self.last_chunk_with(instance) {
            Some(_) => self.chunks.last_entry().expect("there is one").into_mut(),
            None => {
                self.chunks.entry(instance / CHUNK).or_insert_with(|| vec![NOTHING; CHUNK as usize].into())
            }
        };
        &mut chunk[(instance % CHUNK) as usize]
    }

    /// The last chunk, if it has this instance. That saves nearly every packet a search of the tree.
    #[inline]
    fn last_chunk_with(&self, instance: u64) -> Option<&[StoredBatch]> {
        let (number, chunk) = self.chunks.last_key_value()?;
        (*number == instance / CHUNK).then_some(chunk)
    }

    /// Whether the store takes only what still fits its last block.
    #[inline]
    pub fn is_full(&self) -> bool {
        self.allocated() >= self.limit
    }

    /// Bytes that it takes.
    #[inline]
    pub fn allocated(&self) -> usize {
        let index = self.chunks.len() * CHUNK as usize * size_of::<StoredBatch>();
        self.memory.allocated + self.repairs.allocated + index
    }
}

/// Hashes what is stored, not where.
impl Hash for Store {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.top, self.kept_from, self.held_from).hash(state);
        for instance in self.stored(0) {
            let Accepted { ballot, decided, bytes } = self.get(instance).expect("it is stored");
            (instance, ballot, decided, bytes).hash(state);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const B1: Ballot = Ballot::new(1, 1, 1);
    const B2: Ballot = Ballot::new(2, 1, 1);

    fn entry(text: &str) -> Vec<u8> {
        let mut bytes = zerocopy::IntoBytes::as_bytes(&wire::EntryHeader::new(1, 1, 0, text.len())).to_vec();
        bytes.extend_from_slice(text.as_bytes());
        bytes
    }

    fn put(store: &mut Store, instance: u64, ballot: Ballot, text: &str) -> Result<bool, StoreRefusal> {
        let bytes = entry(text);
        store.put(instance, ballot, Batch::parse(&bytes).unwrap(), false)
    }

    #[test]
    fn a_higher_ballot_replaces_and_a_decision_stays() {
        let mut store = Store::default();
        put(&mut store, 5, B1, "old").unwrap();
        put(&mut store, 5, B2, "new").unwrap();
        assert_eq!(store.get(5), Some(Accepted { ballot: B2, decided: false, bytes: &entry("new") }));
        store.decide(5);
        assert_eq!(put(&mut store, 5, Ballot::new(3, 1, 1), "other"), Err(StoreRefusal::Conflict));
        put(&mut store, 5, Ballot::new(3, 1, 1), "new").unwrap();
        assert_eq!(store.ballot(5), Ballot::new(3, 1, 1));
        assert!(store.decided(5) && !store.decided(4) && store.get(4).is_none());
    }

    #[test]
    fn what_an_outvoted_leader_still_sends_does_not_touch_a_decision() {
        let mut store = Store::default();
        let bytes = entry("chosen");
        store.put(5, B2, Batch::parse(&bytes).unwrap(), true).unwrap();
        assert_eq!(put(&mut store, 5, B1, "outvoted"), Err(StoreRefusal::Late));
        assert_eq!(put(&mut store, 5, B1, "chosen"), Ok(false));
        assert_eq!(store.get(5), Some(Accepted { ballot: B2, decided: true, bytes: &entry("chosen") }));
    }

    #[test]
    fn one_ballot_has_one_value() {
        let mut store = Store::default();
        put(&mut store, 5, B1, "one").unwrap();
        assert_eq!(put(&mut store, 5, B1, "two"), Err(StoreRefusal::Conflict));
        assert_eq!(put(&mut store, 5, B1, "one"), Ok(false), "nothing new");
    }

    #[test]
    fn pages_tell_runs_of_one_ballot() {
        let mut store = Store::default();
        for (instance, ballot) in [(0, B1), (1, B1), (2, B2), (5000, B2), (5001, B2)] {
            put(&mut store, instance, ballot, "x").unwrap();
        }
        store.put(5002, B2, Batch::NOOP, false).unwrap();
        let (runs, until) = store.page(1, RUNS_MAX);
        let told: Vec<_> = runs.iter().map(|run| (run.range(), run.ballot.get())).collect();
        assert_eq!(told, [(Range::new(1, 2), B1), (Range::new(2, 3), B2), (Range::new(5000, 5003), B2)]);
        assert_eq!((until, store.top()), (5003, 5003));
        assert_eq!(store.page(9000, RUNS_MAX).1, 9000);
    }

    #[test]
    fn a_page_that_is_full_says_where_the_next_begins() {
        let mut store = Store::default();
        for at in 0..100 {
            put(&mut store, at * 2, B1, "x").unwrap();
        }
        let (runs, until) = store.page(0, RUNS_MAX);
        assert_eq!((runs.len(), until), (RUNS_MAX, 2 * RUNS_MAX as u64));
        assert_eq!(store.page(until, RUNS_MAX).0.first().unwrap().range().first, until);
    }

    #[test]
    fn batches_without_bytes_fill_it_too() {
        let mut store = Store::bounded(2 << 20, |_| {});
        let stored = (0..1000).take_while(|at| store.put(at * CHUNK, B1, Batch::NOOP, false).is_ok()).count();
        assert!((10..=64).contains(&stored), "{stored}");
        assert_eq!(store.put(1000 * CHUNK, B1, Batch::NOOP, false), Err(StoreRefusal::Full));
        assert_eq!(store.put(7, B1, Batch::NOOP, false), Ok(true), "where there is a place already");
    }

    #[test]
    fn it_shrinks_to_what_it_may_take_and_keeps_what_is_not_settled() {
        let mut store = Store::default();
        let text = "x".repeat(1000);
        for instance in 0..3000 {
            put(&mut store, instance, B1, &text).unwrap();
            store.shrink(400 << 10, instance.saturating_sub(5));
        }
        assert!(store.allocated() < 3 << 20 && store.held_from() > 1000 && store.kept_from() == 0);
        assert!(store.get(store.held_from()).is_some() && store.get(store.held_from() - 1).is_none());
        store.release(2999);
        store.shrink(0, 3000);
        put(&mut store, 3000, B1, &text).unwrap();
        store.shrink(0, 2999);
        assert_eq!((store.held_from(), store.top(), store.get(3000).is_some()), (2999, 3001, true));
    }

    #[test]
    fn proposals_far_ahead_do_not_keep_the_copied_log_in_memory() {
        let (mut store, bytes) = (Store::default(), entry(&"x".repeat(1000)));
        for instance in 0..20_000 {
            if instance % 100 == 0 {
                put(&mut store, 1_000_000 + instance / 100, B1, "live").unwrap();
            }
            if instance == 50 {
                store.put(999_999, B1, Batch::parse(&bytes).unwrap(), true).unwrap(); // a late proposal
            }
            store.put(instance, B1, Batch::parse(&bytes).unwrap(), true).unwrap();
            store.shrink(2 << 20, instance);
        }
        assert!(store.allocated() < 4 << 20 && store.get(1_000_000).is_some());
    }

    #[test]
    fn a_far_instance_costs_one_chunk() {
        let mut store = Store::default();
        put(&mut store, u64::MAX - 2, B1, "far").unwrap();
        assert_eq!(store.chunks.len(), 1);
        assert_eq!(store.top(), u64::MAX - 1);
    }
}
