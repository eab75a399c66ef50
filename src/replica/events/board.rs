//! The subscribers of one replica, the copy of the tail that they read, and the files behind it.
//!
//! A subscriber has no queue. It points at the next event that it wants, or else it is *idle*, and is filed
//! under its prefix. So an event costs nothing for a subscriber that does not want it or that has stalled.
//! The copy drops an event only after [`EventBoard::flush`] has written it.

use super::files::{EventFiles, EventStorage};
use super::{EventId, EventRecord, EventTail};
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::sync::atomic::{AtomicU64, Ordering::Relaxed};
use core::task::Waker;

/// Where a subscriber begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum EventStart {
    /// With the next event. It gets no event of a command that any replica had answered before.
    Now,
    /// With the event that follows this one.
    After(EventId),
    /// With the oldest event from which the replica has all later ones.
    Oldest,
    /// With up to this many of the newest events that it wants, among those that the replica has in memory.
    Last(usize),
}

/// The replica lacks events that the subscriber would get next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EventsLost;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SubscriberId(u64);

#[derive(Default)]
pub struct EventBoard {
    tail: EventTail,
    /// The board numbers its events. These are the numbers of the oldest, of the first that the service's own tail
    /// has, and of the first that is in no file.
    first: u64,
    kept: u64,
    written: u64,
    /// The events below each number had come by that second since 1970.
    arrivals: VecDeque<(u64, u64)>,
    pub(super) files: EventFiles,
    /// How often the files were cut. A reader then drops the block that it holds.
    pub(super) cuts: Arc<AtomicU64>,
    /// While nobody may see the events: the last one that they could see.
    hidden_after: Option<EventId>,
    subscribers: BTreeMap<SubscriberId, Subscriber>,
    subscribed: u64,
    /// By the length of the prefix, so that a key needs one search for each length in use.
    idle: BTreeMap<usize, BTreeMap<Arc<str>, BTreeSet<SubscriberId>>>,
    /// The host runs these once it holds no lock.
    pub due: Vec<Waker>,
}

struct Subscriber {
    prefix: Arc<str>,
    /// `None`: it is idle.
    next: Option<NextEvent>,
    /// It wants no event from this number on.
    end: u64,
    waker: Option<Waker>,
}

#[derive(Clone, Copy)]
struct NextEvent {
    /// `None`: the subscriber must look for its id, in the files or in the tail.
    number: Option<u64>,
    follows: EventId,
}

/// What [`EventBoard::take`] has for a subscriber.
pub(super) enum Taken {
    Event(Arc<EventRecord>),
    Nothing,
    End,
    /// The subscriber must look for this id.
    Behind(EventId),
}

impl EventBoard {
    /// Begins with the tail of the stored state, if there is one. The files take at most `limit` bytes.
    pub fn open(storage: &dyn EventStorage, limit: u64, stored: Option<&EventTail>) -> EventBoard {
        let mut board = EventBoard { files: EventFiles::open(storage, limit), ..EventBoard::default() };
        match stored {
            Some(tail) => board.replace(storage, tail),
            None => board.clear(storage),
        }
        board
    }

    /// The id of the newest event that subscribers may see.
    pub fn last(&self) -> EventId {
        self.hidden_after.unwrap_or(self.tail.last())
    }

    /// Takes the events of the value that the service has just applied.
    pub fn publish(&mut self, tail: &EventTail) {
        for event in tail.after(self.tail.last()).expect("a tail keeps the events of its last value") {
            self.alert(&event.content.key);
            self.tail.push(Arc::clone(event));
        }
        self.kept = self.end().saturating_sub(tail.events.len() as u64);
        self.drop_written();
    }

    /// Takes the tail of a state that the service has loaded.
    pub fn restore(&mut self, storage: &dyn EventStorage, tail: &EventTail, now: u64) {
        if tail.after(self.tail.last()).is_some() {
            return self.publish(tail);
        }
        self.write_until(storage, self.end(), now);
        self.replace(storage, tail);
    }

    /// Forgets all events, because they may be those of another history.
    pub fn clear(&mut self, storage: &dyn EventStorage) {
        self.files.remove_from(storage, 0);
        self.replace(storage, &EventTail::default());
    }

    /// Subscribers wait while the state may be wrong, or has gone back. They then go on after their last ids.
    pub fn set_hidden(&mut self, is_hidden: bool) {
        let hidden_after = is_hidden.then(|| self.last());
        if core::mem::replace(&mut self.hidden_after, hidden_after).is_some() && !is_hidden {
            self.wake_all();
        }
    }

    /// Writes the events that have left the service's tail, once they fill a file. `now` is in seconds since 1970.
    pub fn flush(&mut self, storage: &dyn EventStorage, now: u64) {
        self.note_arrivals(now);
        if self.kept > self.written && self.tail.bytes >= self.files.file_bytes() {
            self.write_until(storage, self.kept, now);
        }
    }

    /// Writes all those events. Returns the files that must be durable before a snapshot of this state counts.
    pub fn flush_for_save(&mut self, storage: &dyn EventStorage, now: u64) -> Vec<String> {
        self.write_until(storage, self.kept, now);
        self.files.take_unsynced()
    }

    /// When the replica had the event at [`EventStart::Oldest`] at the latest.
    pub fn oldest_time(&self) -> Option<u64> {
        let first_file = self.files.first_before(self.last_written());
        first_file.map(|file| file.time).or(self.arrival(self.first))
    }

    pub fn wake_all(&mut self) {
        self.due.extend(self.subscribers.values_mut().filter_map(|subscriber| subscriber.waker.take()));
    }

    pub(super) fn subscribe(&mut self, prefix: Arc<str>, start: EventStart) -> SubscriberId {
        let follows = match start {
            EventStart::Now | EventStart::Last(0) => self.last(),
            EventStart::After(id) => id,
            EventStart::Oldest => {
                let first = self.files.first_before(self.last_written()).map(|file| file.follows);
                first.filter(|id| self.tail.index_after(*id).is_none()).unwrap_or(self.tail.floor)
            }
            EventStart::Last(count) => {
                self.tail.id_before(self.matches(&prefix, 0).nth_back(count - 1).unwrap_or(0))
            }
        };
        self.subscribed += 1;
        let (id, next) = (SubscriberId(self.subscribed), Some(NextEvent { number: None, follows }));
        self.subscribers.insert(id, Subscriber { prefix, next, end: u64::MAX, waker: None });
        id
    }

    pub(super) fn unsubscribe(&mut self, id: SubscriberId) {
        let Some(Subscriber { prefix, .. }) = self.subscribers.remove(&id) else { return };
        if let Some(prefixes) = self.idle.get_mut(&prefix.len())
            && let Some(ids) = prefixes.get_mut(&prefix)
            && ids.remove(&id)
            && ids.is_empty()
        {
            prefixes.remove(&prefix);
            self.idle.retain(|_, prefixes| !prefixes.is_empty());
        }
    }

    pub(super) fn is_hidden(&self) -> bool {
        self.hidden_after.is_some()
    }

    /// Lets a subscriber that is [behind](Taken::Behind) go on in the tail, after this event.
    pub(super) fn resume(&mut self, id: SubscriberId, after: EventId) -> Result<(), EventsLost> {
        let index = self.tail.index_after(after).ok_or(EventsLost)?;
        self.seek(id, index);
        Ok(())
    }

    /// Has a subscriber that reads the tail end with this event, or at once if the tail lacks that.
    pub(super) fn set_end(&mut self, id: SubscriberId, last: EventId) {
        self.subscriber(id).end = self.tail.index_after(last).map_or(0, |index| self.first + index as u64);
    }

    pub(super) fn take(&mut self, id: SubscriberId) -> Taken {
        let Subscriber { next, end, .. } = self.subscribers[&id];
        match next {
            _ if self.is_hidden() => Taken::Nothing,
            None if end == u64::MAX => Taken::Nothing,
            None => Taken::End,
            Some(NextEvent { number: Some(number), .. }) if number >= end => Taken::End,
            Some(NextEvent { number: Some(number), .. }) if number >= self.first => {
                let index = (number - self.first) as usize;
                self.seek(id, index + 1);
                Taken::Event(Arc::clone(&self.tail.events[index]))
            }
            Some(NextEvent { follows, .. }) => Taken::Behind(follows),
        }
    }

    /// Whether [`EventBoard::take`] may have something. If not, the waker is due once it has.
    pub(super) fn watch(&mut self, id: SubscriberId, waker: &Waker) -> bool {
        let (is_hidden, subscriber) = (self.is_hidden(), self.subscriber(id));
        let is_ready = subscriber.next.is_some() && !is_hidden;
        subscriber.waker = (!is_ready).then(|| waker.clone());
        is_ready
    }

    /// The newest id after which the subscriber can resume without missing an event.
    pub(super) fn bookmark(&self, id: SubscriberId) -> EventId {
        self.subscribers[&id].next.map_or(self.last(), |next| next.follows)
    }

    /// The number of the next event.
    fn end(&self) -> u64 {
        self.first + self.tail.events.len() as u64
    }

    fn last_written(&self) -> EventId {
        self.tail.id_before((self.written - self.first) as usize)
    }

    /// Writes whole files until they have the events below this number.
    fn write_until(&mut self, storage: &dyn EventStorage, end: u64, now: u64) {
        while self.written < end && self.files.file_bytes() > 0 {
            let start = (self.last_written(), self.arrival(self.written).unwrap_or(now));
            let events = self.tail.events.range((self.written - self.first) as usize..);
            self.written += self.files.append(storage, start, events.map(|event| &**event)) as u64;
        }
        self.files.trim(storage);
        self.drop_written();
    }

    fn drop_written(&mut self) {
        if self.files.file_bytes() == 0 {
            self.written = self.written.max(self.kept);
        }
        while self.first < self.kept.min(self.written) {
            self.tail.drop_oldest();
            self.first += 1;
        }
    }

    fn note_arrivals(&mut self, now: u64) {
        let (first, end) = (self.first, self.end());
        while self.arrivals.pop_front_if(|(below, _)| *below <= first).is_some() {}
        if self.arrivals.back().map_or(first, |(below, _)| *below) < end {
            self.arrivals.pop_back_if(|(_, time)| *time == now);
            self.arrivals.push_back((end, now));
        }
    }

    fn arrival(&self, number: u64) -> Option<u64> {
        self.arrivals.iter().find(|(below, _)| number < *below).map(|(_, time)| *time)
    }

    /// Points a subscriber at the first event that it wants from this index on, or makes it idle.
    fn seek(&mut self, id: SubscriberId, index: usize) {
        let prefix = Arc::clone(&self.subscribers[&id].prefix);
        let next = self.matches(&prefix, index).next().map(|index| self.pointer(index));
        self.subscriber(id).next = next;
        if next.is_none() {
            self.idle.entry(prefix.len()).or_default().entry(prefix).or_default().insert(id);
        }
    }

    /// Points the idle subscribers that want this key at the event that is added next.
    fn alert(&mut self, key: &str) {
        let mut alerted = Vec::new();
        for (length, prefixes) in self.idle.range_mut(..=key.len()) {
            if let Some(ids) = key.get(..*length).and_then(|prefix| prefixes.remove(prefix)) {
                alerted.extend(ids);
            }
        }
        if alerted.is_empty() {
            return;
        }
        self.idle.retain(|_, prefixes| !prefixes.is_empty());
        let next = Some(self.pointer(self.tail.events.len()));
        for id in alerted {
            let subscriber = self.subscriber(id);
            subscriber.next = next;
            let waker = subscriber.waker.take();
            self.due.extend(waker);
        }
    }

    /// Takes a tail that does not continue the present one. Each subscriber must then look for its id.
    fn replace(&mut self, storage: &dyn EventStorage, tail: &EventTail) {
        self.cuts.fetch_add(1, Relaxed);
        self.files.cut_after(storage, tail.floor);
        self.files.trim(storage);
        let last = self.last();
        for Subscriber { next, .. } in self.subscribers.values_mut() {
            *next = Some(NextEvent { number: None, follows: next.map_or(last, |next| next.follows) });
        }
        (self.tail, self.first, self.kept, self.written) = (tail.clone(), 0, 0, 0);
        self.arrivals.clear();
        self.idle.clear();
        self.wake_all();
    }

    fn matches(&self, prefix: &str, from: usize) -> impl DoubleEndedIterator<Item = usize> {
        let events = &self.tail.events;
        (from..events.len()).filter(move |index| events[*index].content.key.starts_with(prefix))
    }

    fn pointer(&self, index: usize) -> NextEvent {
        NextEvent { number: Some(self.first + index as u64), follows: self.tail.id_before(index) }
    }

    fn subscriber(&mut self, id: SubscriberId) -> &mut Subscriber {
        self.subscribers.get_mut(&id).expect("only its owner unsubscribes it")
    }
}
