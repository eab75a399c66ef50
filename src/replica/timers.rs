//! Cluster time and timers, as a state machine sees them.
//!
//! A command without a time stamp sees the time of the last stamp, which may be hours old. A deadline
//! counted from there would pass at once. So its timers stay *unarmed* until a tick comes from a
//! replica that has seen them. At protocol level 3 all timers start like that: see [`super::timeline`].

use super::chunked_map::ChunkedMap;
use super::envelope::{put_bytes, put_numbers, take_bytes, take_number};
use crate::protocol::Nanos;
use crate::pure_std::DefaultHasher;
use alloc::boxed::Box;
use alloc::vec::Vec;
use core::hash::Hasher;
use core::time::Duration;

/// The deadline of a timer that waits for the next tick to start.
const UNARMED: Nanos = Nanos::MAX;
/// A timer whose callback has failed fires again after twice its delay, and at least after this.
const RETRY_MIN: Duration = Duration::from_secs(60);

/// Cluster time, and timers that fire at the same place in the order on every replica.
///
/// A state machine keeps one in a field and returns it from `timers`. The library advances it, saves it
/// with each snapshot and restores it. Change it only in `apply` and `on_timer`.
#[derive(Clone, Debug, Default)]
pub struct Timers {
    pub(super) now: Nanos,
    /// In a read, the replica's estimate of cluster time. Otherwise 0.
    pub(super) present: Nanos,
    /// `now` is no older than the call of the present command.
    pub(super) is_fresh: bool,
    /// How many timers were ever set. It numbers them.
    pub(super) count: u64,
    queue: ChunkedMap<Turn, Timer>,
    /// By the hash of the key, so that a search follows no pointer.
    index: ChunkedMap<(u64, Turn), ()>,
    /// For a database: the keys of the timers that have changed since its last record.
    changed: Option<Vec<Box<[u8]>>>,
}

/// The order in which timers fire.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Turn {
    deadline: Nanos,
    number: u64,
}

#[derive(Clone, Debug)]
struct Timer {
    key: Box<[u8]>,
    after: Nanos,
}

impl Timers {
    /// The cluster time since the Unix epoch. It is the same on every replica, never goes back, and
    /// follows the median of the acceptors' clocks. It moves with calls and timers, and is zero before the first.
    ///
    /// A read sees its replica's estimate of the present instead, because the last call may be hours old.
    pub fn now(&self) -> Duration {
        Duration::from_nanos(self.now.max(self.present))
    }

    /// Has `on_timer` called with this key once `after` has passed. That replaces a timer with the
    /// same key. Timers with the same deadline fire in the order in which they were set.
    pub fn set(&mut self, key: &[u8], after: Duration) {
        let (hash, after) = (hash(key), Nanos::try_from(after.as_nanos()).unwrap_or(Nanos::MAX));
        let key = self.remove(hash, key).map_or_else(|| key.into(), |timer| timer.key);
        let deadline = if self.is_fresh { self.deadline(after) } else { UNARMED };
        self.insert(hash, Turn { deadline, number: self.count }, Timer { key, after });
        self.count += 1;
    }

    /// Removes a timer, and returns whether there was one.
    pub fn cancel(&mut self, key: &[u8]) -> bool {
        self.remove(hash(key), key).is_some()
    }

    /// How long after [`Timers::now`] a timer fires at the earliest.
    pub fn remaining(&self, key: &[u8]) -> Option<Duration> {
        let turn = self.find(hash(key), key)?;
        Some(Duration::from_nanos(match turn.deadline {
            UNARMED => self.timer(turn).after,
            deadline => deadline.saturating_sub(self.now.max(self.present)),
        }))
    }

    /// How many timers are set.
    pub fn len(&self) -> usize {
        self.queue.len()
    }

    /// Whether no timer is set.
    pub fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// The cluster time from which on a tick would fire or arm a timer.
    pub(super) fn next_tick(&self) -> Option<Nanos> {
        if self.has_unarmed() { Some(0) } else { self.first_deadline() }
    }

    pub(super) fn first_deadline(&self) -> Option<Nanos> {
        self.queue.first().map(|(turn, _)| turn.deadline).filter(|deadline| *deadline != UNARMED)
    }

    pub(super) fn has_unarmed(&self) -> bool {
        self.queue.last().is_some_and(|(turn, _)| turn.deadline == UNARMED)
    }

    /// Starts the unarmed ones among the first `count` timers.
    pub(super) fn arm(&mut self, count: u64) {
        let first = Turn { deadline: UNARMED, number: 0 };
        let next = |timers: &Timers| timers.queue.iter_from(first).next().map(|(turn, _)| *turn);
        while let Some(turn) = next(self).filter(|turn| turn.number < count) {
            let timer = self.queue.remove(turn).expect("it was just found");
            let hash = hash(&timer.key);
            self.index.remove((hash, turn));
            self.insert(hash, Turn { deadline: self.deadline(timer.after), ..turn }, timer);
        }
    }

    /// Removes the next timer that is due among the first `count`, and returns its key. The limit keeps
    /// a timer that sets itself again from firing for ever.
    pub(super) fn pop_due(&mut self, count: u64) -> Option<Box<[u8]>> {
        let (turn, timer) = self.has_due(count).then(|| self.queue.pop_first())??;
        self.index.remove((hash(&timer.key), turn));
        self.note_change(&timer.key);
        Some(timer.key)
    }

    /// Whether [`Timers::pop_due`] would return a key.
    pub(super) fn has_due(&self, count: u64) -> bool {
        self.queue.first().is_some_and(|(turn, _)| turn.deadline <= self.now && turn.number < count)
    }

    /// Sets the first timer again, because its callback has failed.
    pub(super) fn postpone_first(&mut self) {
        if let Some((_, Timer { key, after })) = self.queue.first().cloned() {
            self.set(&key, Duration::from_nanos(after.saturating_mul(2)).max(RETRY_MIN));
        }
    }

    pub(super) fn write(&self, to: &mut Vec<u8>) {
        put_numbers(to, [self.count, self.queue.len() as u64]);
        for (turn, timer) in self.queue.iter() {
            put_numbers(to, [turn.deadline, turn.number, timer.after]);
            put_bytes(to, &timer.key);
        }
    }

    pub(super) fn read(from: &mut &[u8]) -> Option<Timers> {
        let mut timers = Timers { count: take_number(from)?, ..Timers::default() };
        for _ in 0..take_number(from)? {
            let turn = Turn { deadline: take_number(from)?, number: take_number(from)? };
            let timer = Timer { after: take_number(from)?, key: take_bytes(from)?.into() };
            timers.insert(hash(&timer.key), turn, timer);
        }
        Some(timers)
    }

    /// From now on [`Timers::write_changes`] works.
    pub(super) fn track_changes(&mut self) {
        self.changed = Some(Vec::new());
    }

    /// Writes the timers that have changed since the last call. Returns false if nobody has tracked them.
    pub(super) fn write_changes(&mut self, to: &mut Vec<u8>) -> bool {
        let Some(keys) = self.changed.as_mut().map(core::mem::take) else { return false };
        put_numbers(to, [self.count, keys.len() as u64]);
        for key in keys {
            put_bytes(to, &key);
            match self.find(hash(&key), &key) {
                Some(turn) => put_numbers(to, [1, turn.deadline, turn.number, self.timer(turn).after]),
                None => put_numbers(to, [0]),
            }
        }
        true
    }

    pub(super) fn read_changes(&mut self, from: &mut &[u8]) -> Option<()> {
        self.count = take_number(from)?;
        for _ in 0..take_number(from)? {
            let key = take_bytes(from)?;
            self.cancel(key);
            if take_number(from)? == 1 {
                let turn = Turn { deadline: take_number(from)?, number: take_number(from)? };
                self.insert(hash(key), turn, Timer { after: take_number(from)?, key: key.into() });
            }
        }
        Some(())
    }

    fn note_change(&mut self, key: &[u8]) {
        if let Some(changed) = &mut self.changed {
            changed.push(key.into());
        }
    }

    fn deadline(&self, after: Nanos) -> Nanos {
        self.now.saturating_add(after).min(UNARMED - 1)
    }

    fn find(&self, hash: u64, key: &[u8]) -> Option<Turn> {
        let entries = self.index.iter_from((hash, Turn::default())).map(|(entry, ())| *entry);
        entries
            .take_while(|(other, _)| *other == hash)
            .map(|(_, turn)| turn)
            .find(|turn| *self.timer(*turn).key == *key)
    }

    fn timer(&self, turn: Turn) -> &Timer {
        self.queue.get(turn).expect("the index has only the turns of the queue")
    }

    fn insert(&mut self, hash: u64, turn: Turn, timer: Timer) {
        self.note_change(&timer.key);
        self.index.insert((hash, turn), ());
        self.queue.insert(turn, timer);
    }

    fn remove(&mut self, hash: u64, key: &[u8]) -> Option<Timer> {
        let turn = self.find(hash, key)?;
        self.note_change(key);
        self.index.remove((hash, turn));
        self.queue.remove(turn)
    }
}

/// Only the index uses it, so it may differ between releases.
fn hash(key: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(key);
    hasher.finish()
}
