//! A queue that callers may leave in any order.

use super::{CallId, KEPT_BYTES};
use alloc::collections::VecDeque;
use core::ops::Range;

/// Items in the order of their ids. Removing one leaves a gap, because shifting the others would make mass
/// timeouts quadratic. Neither end is ever a gap.
pub(super) struct WaitList<T> {
    /// They lie apart from the items, so that a search stays in the processor's cache.
    ids: VecDeque<CallId>,
    items: VecDeque<Option<T>>,
    gaps: usize,
}

impl<T> Default for WaitList<T> {
    fn default() -> WaitList<T> {
        WaitList { ids: VecDeque::new(), items: VecDeque::new(), gaps: 0 }
    }
}

impl<T> WaitList<T> {
    #[inline]
    pub(super) fn len(&self) -> usize {
        self.items.len() - self.gaps
    }

    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    #[inline]
    pub(super) fn front(&self) -> Option<&T> {
        self.items.front()?.as_ref()
    }

    #[inline]
    pub(super) fn back(&self) -> Option<&T> {
        self.items.back()?.as_ref()
    }

    #[inline]
    pub(super) fn iter_mut(&mut self) -> impl DoubleEndedIterator<Item = &mut T> {
        self.items.iter_mut().filter_map(Option::as_mut)
    }

    /// Appends an item whose id is above all others.
    #[inline]
    pub(super) fn push(&mut self, id: CallId, item: T) {
        self.ids.push_back(id);
        self.items.push_back(Some(item));
    }

    pub(super) fn pop_front(&mut self) -> Option<T> {
        self.ids.pop_front();
        let item = self.items.pop_front()?;
        self.tidy();
        item
    }

    /// Removes items from the front for as long as `take` returns true.
    #[inline]
    pub(super) fn take_while(&mut self, mut take: impl FnMut(CallId, &T) -> bool) {
        let mut taken = 0;
        for (id, item) in self.ids.iter().zip(&self.items) {
            match item {
                Some(item) if !take(*id, item) => break,
                Some(_) => {}
                None => self.gaps -= 1,
            }
            taken += 1;
        }
        self.ids.drain(..taken);
        self.items.drain(..taken);
        self.tidy();
    }

    /// Removes the items with these ids, hands them to `each`, and returns how many there were.
    pub(super) fn remove(&mut self, ids: &Range<CallId>, each: impl FnMut(T)) -> usize {
        let Some(first) = self.position(ids.start) else { return 0 };
        let end = first + self.ids.range(first..).take_while(|id| **id < ids.end).count();
        let count = self.items.range_mut(first..end).filter_map(Option::take).map(each).count();
        self.gaps += count;
        self.tidy();
        count
    }

    /// The index of the first id from this one on. Consecutive ids need no search.
    fn position(&self, id: CallId) -> Option<usize> {
        let offset = id.saturating_sub(*self.ids.front()?) as usize;
        let is_there = self.ids.get(offset) == Some(&id);
        Some(if is_there { offset } else { self.ids.partition_point(|other| *other < id) })
    }

    /// Closes the gaps at the ends. The others go once they are the majority, so each item moves once on average.
    fn tidy(&mut self) {
        while let Some(None) = self.items.front() {
            self.items.pop_front();
            self.ids.pop_front();
            self.gaps -= 1;
        }
        while let Some(None) = self.items.back() {
            self.items.pop_back();
            self.ids.pop_back();
            self.gaps -= 1;
        }
        if self.gaps > self.len() {
            let mut items = self.items.iter();
            self.ids.retain(|_| items.next().is_some_and(Option::is_some));
            self.items.retain(Option::is_some);
            self.gaps = 0;
        }
        let kept = 2 * self.items.len() + KEPT_BYTES / size_of::<T>() / 2;
        if self.items.capacity() > 2 * kept {
            self.items.shrink_to(kept);
            self.ids.shrink_to(kept);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::random::Random;

    #[test]
    fn withdrawals_in_any_order_compact_the_list_only_when_it_has_halved() {
        let (mut list, mut compactions) = (WaitList::default(), 0);
        (0..=1024).for_each(|id| list.push(id, id));
        for id in (1..=1000).map(|step| step * 7919 % 1024) {
            let before = list.items.len();
            assert_eq!([(); 2].map(|()| list.remove(&(id..id + 1), drop)), [1, 0]);
            compactions += usize::from(list.items.len() < before);
        }
        assert_eq!((compactions, list.len()), (5, 25));
    }

    #[test]
    fn it_holds_what_a_plain_queue_would() {
        let (mut list, mut plain, mut random) = (WaitList::default(), VecDeque::new(), Random::new(1));
        for id in 100..10_000 {
            let (start, before) = (id - random.between(0, 100), plain.len());
            match random.between(0, 40) {
                0 => assert_eq!(list.pop_front(), plain.pop_front()),
                1 => {
                    list.take_while(|id, item| id == *item && id < start);
                    plain.retain(|id| *id >= start);
                }
                length @ 2..12 => {
                    let ids = start..start + length;
                    plain.retain(|id| !ids.contains(id));
                    assert_eq!(list.remove(&ids, drop), before - plain.len());
                }
                _ => {
                    list.push(id, id);
                    plain.push_back(id);
                }
            }
            assert_eq!((list.len(), list.front(), list.back()), (plain.len(), plain.front(), plain.back()));
            assert!(list.iter_mut().eq(&mut plain));
        }
    }
}
