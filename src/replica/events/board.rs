//! The subscribers of one replica, and the copy of the tail that they read.
//!
//! A subscriber has no queue. It points at the next event that it wants, or else it is *idle*, and is filed
//! under its prefix. So an event costs nothing for a subscriber that does not want it or that has stalled,
//! and a subscriber is lost only when the tail drops an event that it wants.

use super::{EventId, EventRecord, EventTail};
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::task::Waker;

/// Where a subscriber begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum EventStart {
    /// With the next event. It gets no event of a command that any replica had answered before.
    Now,
    /// With the event that follows this one.
    After(EventId),
    /// With the oldest event that is kept.
    Oldest,
    /// With up to this many of the newest events that it wants.
    Last(usize),
}

/// The tail lacks events that the subscriber would get next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EventsLost;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SubscriberId(u64);

#[derive(Default)]
pub struct EventBoard {
    tail: EventTail,
    /// The board numbers its events. This is the number of the oldest.
    first: u64,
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
    waker: Option<Waker>,
}

#[derive(Clone, Copy)]
struct NextEvent {
    number: u64,
    follows: EventId,
}

impl EventBoard {
    /// The id of the newest event.
    pub fn last(&self) -> EventId {
        self.tail.last()
    }

    /// Catches up with the service's tail, after a value or after a restored snapshot.
    pub fn publish(&mut self, tail: &EventTail) {
        let Some(news) = tail.after(self.last()) else { return self.replace(tail) };
        for event in news {
            self.alert(&event.content.key);
            self.tail.push(Arc::clone(event));
        }
        while self.tail.events.len() > tail.events.len() {
            self.tail.drop_oldest();
            self.first += 1;
        }
    }

    /// The replica must have caught up, or it would take the id of a newer event for a lost one.
    pub fn subscribe(&mut self, prefix: &str, start: EventStart) -> Result<SubscriberId, EventsLost> {
        let index = match start {
            EventStart::Now | EventStart::Last(0) => self.tail.events.len(),
            EventStart::After(id) => self.tail.index_after(id).ok_or(EventsLost)?,
            EventStart::Oldest => 0,
            EventStart::Last(count) => self.matches(prefix, 0).nth_back(count - 1).unwrap_or(0),
        };
        self.subscribed += 1;
        let id = SubscriberId(self.subscribed);
        self.subscribers.insert(id, Subscriber { prefix: prefix.into(), next: None, waker: None });
        self.seek(id, index);
        Ok(id)
    }

    pub fn unsubscribe(&mut self, id: SubscriberId) {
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

    /// Takes the subscriber's next event, if there is one.
    pub fn take(&mut self, id: SubscriberId) -> Result<Option<Arc<EventRecord>>, EventsLost> {
        let Some(index) = self.next_index(id)? else { return Ok(None) };
        self.seek(id, index + 1);
        Ok(Some(Arc::clone(&self.tail.events[index])))
    }

    /// Whether [`EventBoard::take`] has an event or an error. If not, the waker is due once it has.
    pub fn watch(&mut self, id: SubscriberId, waker: &Waker) -> bool {
        let subscriber = self.subscriber(id);
        subscriber.waker = subscriber.next.is_none().then(|| waker.clone());
        subscriber.next.is_some()
    }

    /// How many events the subscriber could take now.
    pub fn backlog(&self, id: SubscriberId) -> Result<usize, EventsLost> {
        Ok(self.next_index(id)?.map_or(0, |index| self.matches(&self.subscribers[&id].prefix, index).count()))
    }

    /// The newest id after which the subscriber can resume without missing an event.
    pub fn bookmark(&self, id: SubscriberId) -> EventId {
        self.subscribers[&id].next.map_or(self.last(), |next| next.follows)
    }

    pub fn wake_all(&mut self) {
        self.due.extend(self.subscribers.values_mut().filter_map(|subscriber| subscriber.waker.take()));
    }

    fn next_index(&self, id: SubscriberId) -> Result<Option<usize>, EventsLost> {
        let Some(next) = self.subscribers[&id].next else { return Ok(None) };
        Ok(Some(next.number.checked_sub(self.first).ok_or(EventsLost)? as usize))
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

    /// Takes a tail that does not continue the present one. Any subscriber may have missed an event.
    fn replace(&mut self, tail: &EventTail) {
        let gap = self.pointer(self.tail.events.len());
        for subscriber in self.subscribers.values_mut() {
            subscriber.next.get_or_insert(gap);
        }
        (self.tail, self.first) = (tail.clone(), gap.number + 1);
        self.idle.clear();
        self.wake_all();
    }

    fn matches(&self, prefix: &str, from: usize) -> impl DoubleEndedIterator<Item = usize> {
        let events = &self.tail.events;
        (from..events.len()).filter(move |index| events[*index].content.key.starts_with(prefix))
    }

    fn pointer(&self, index: usize) -> NextEvent {
        NextEvent { number: self.first + index as u64, follows: self.tail.id_before(index) }
    }

    fn subscriber(&mut self, id: SubscriberId) -> &mut Subscriber {
        self.subscribers.get_mut(&id).expect("only its owner unsubscribes it")
    }
}
