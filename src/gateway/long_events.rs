//! The texts of the long events that subscribers are receiving in pieces.
//!
//! All subscribers of an event share one text, and only this list keeps it alive. So slow subscribers hold at
//! most [`LONG_EVENTS`] bytes together, even after the service has dropped their events.

use crate::limits::LONG_EVENTS;
use crate::lock;
use paxos_broadcast::EventId;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex, Weak};

/// The text that has been in transit for longest comes first.
#[derive(Clone, Default)]
pub struct LongEvents(Arc<Mutex<VecDeque<(EventId, SharedText)>>>);

/// The box frees the bytes although weak pointers remain.
type SharedText = Arc<Box<[u8]>>;

impl LongEvents {
    /// Returns the text of an event, and its length. A new text may push older ones out.
    pub fn share(&self, id: EventId, format: impl FnOnce() -> Vec<u8>) -> (Weak<Box<[u8]>>, usize) {
        let mut texts = lock(&self.0);
        if let Some((_, text)) = texts.iter().rfind(|(known, _)| *known == id) {
            return (Arc::downgrade(text), text.len());
        }
        texts.retain(|(_, text)| Arc::weak_count(text) > 0);
        let text = Arc::new(format().into_boxed_slice());
        let mut bytes = text.len() + texts.iter().map(|(_, text)| text.len()).sum::<usize>();
        while bytes > LONG_EVENTS
            && let Some((_, oldest)) = texts.pop_front()
        {
            bytes -= oldest.len();
        }
        let shared = (Arc::downgrade(&text), text.len());
        texts.push_back((id, text));
        shared
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn share(events: &LongEvents, instance: u64, length: usize) -> Weak<Box<[u8]>> {
        events.share(format!("{instance}.0.1-0").parse().unwrap(), || vec![0; length]).0
    }

    #[test]
    fn subscribers_share_a_text_and_only_unfinished_ones_push_it_out() {
        let events = LongEvents::default();
        let stalled = share(&events, 1, LONG_EVENTS / 2);
        assert!(stalled.ptr_eq(&share(&events, 1, LONG_EVENTS / 2)));
        (2..9).for_each(|instance| drop(share(&events, instance, LONG_EVENTS / 2)));
        let second = share(&events, 9, LONG_EVENTS / 2);
        assert!(stalled.upgrade().is_some());
        let third = share(&events, 10, 1);
        assert_eq!([&stalled, &second, &third].map(|text| text.upgrade().is_some()), [false, true, true]);
        assert!(share(&events, 11, 2 * LONG_EVENTS).upgrade().is_some(), "no event is too long");
    }
}
