//! The request ids whose commands were applied, from protocol level 3 on.
//!
//! The set is exact, so no first try is taken for a retry. Consecutive ids of one client share a *range*.
//! New ranges fill one *generation* after the other, and the oldest generation gives way only when room is
//! needed and [`WINDOW`] has passed. Until then new requests are refused.
//!
//! The limits decide what is applied, so they belong to the protocol level. The lengths of replies take no
//! part, so all services of an order apply the same tries.

use super::chunked_map::ChunkedMap;
use super::envelope::{put_numbers, take_number};
use super::replies::RequestId;
use crate::limits::MS;
use crate::protocol::Nanos;
use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

/// An id is remembered for at least this much cluster time after its first try was submitted.
pub const WINDOW: Nanos = 60_000 * MS;
/// Ranges in a full generation. Tests of this crate get by with fewer.
const GENERATION: usize = if cfg!(test) { 1 << 8 } else { 1 << 18 };
const FULL_GENERATIONS: usize = 4;
/// An id is also remembered until this many later ranges have come.
pub const REMEMBERED: usize = FULL_GENERATIONS * GENERATION;

#[derive(Clone, Default)]
pub(super) struct AppliedIds {
    /// The last sequence number of each range, by its first id.
    newest: ChunkedMap<RequestId, u64>,
    /// The oldest first.
    full: VecDeque<Generation>,
}

#[derive(Clone)]
struct Generation {
    /// Sorted, and smaller than a map.
    ranges: Arc<[(RequestId, u64)]>,
    /// The time of the first stamp after it became full. A request itself may lack a stamp.
    closed_at: Option<Nanos>,
}

impl AppliedIds {
    pub(crate) fn contains(&self, id: RequestId) -> bool {
        let covers = |first: &RequestId, last: &u64| first.client == id.client && id.sequence <= *last;
        self.newest.up_to(id).is_some_and(|(first, last)| covers(first, last))
            || self.full.iter().any(|Generation { ranges, .. }| {
                let before = &ranges[..ranges.partition_point(|(first, _)| *first <= id)];
                before.last().is_some_and(|(first, last)| covers(first, last))
            })
    }

    /// Whether another id fits without forgetting one that is within the window.
    pub(crate) fn has_room(&self, now: Nanos) -> bool {
        self.newest.len() < GENERATION
            || self.full.len() < FULL_GENERATIONS
            || self.full[0].closed_at.is_some_and(|closed| now.saturating_sub(closed) >= WINDOW)
    }

    /// Adds the ids of a client from `first` through the sequence number `last`. None of them is known.
    pub(crate) fn insert(&mut self, first: RequestId, last: u64) {
        if self.newest.len() >= GENERATION {
            if self.full.len() == FULL_GENERATIONS {
                self.full.pop_front();
            }
            let ranges = core::mem::take(&mut self.newest).iter().copied().collect();
            self.full.push_back(Generation { ranges, closed_at: None });
        }
        let next = last.checked_add(1).map(|sequence| RequestId { sequence, ..first });
        let last = next.and_then(|next| self.newest.remove(next)).unwrap_or(last);
        let adjoins = |(id, end): &&(RequestId, u64)| {
            id.client == first.client && end.checked_add(1) == Some(first.sequence)
        };
        let first = self.newest.up_to(first).filter(adjoins).map_or(first, |(id, _)| *id);
        self.newest.insert(first, last);
    }

    /// A stamp has confirmed that cluster time is `now`.
    pub(crate) fn date(&mut self, now: Nanos) {
        for generation in &mut self.full {
            generation.closed_at.get_or_insert(now);
        }
    }

    pub(crate) fn write(&self, to: &mut Vec<u8>) {
        put_numbers(to, [self.full.len() as u64]);
        for Generation { ranges, closed_at } in &self.full {
            put_numbers(to, [closed_at.unwrap_or(Nanos::MAX)]);
            write_ranges(to, ranges.len(), ranges.iter());
        }
        write_ranges(to, self.newest.len(), self.newest.iter());
    }

    pub(crate) fn read(from: &mut &[u8]) -> Option<AppliedIds> {
        let mut full = VecDeque::new();
        for _ in 0..take_number(from).filter(|count| *count <= FULL_GENERATIONS as u64)? {
            let closed_at = Some(take_number(from)?).filter(|closed| *closed != Nanos::MAX);
            full.push_back(Generation { closed_at, ranges: read_ranges(from)? });
        }
        Some(AppliedIds { full, newest: read_ranges(from)? })
    }
}

fn write_ranges<'a>(to: &mut Vec<u8>, count: usize, ranges: impl Iterator<Item = &'a (RequestId, u64)>) {
    put_numbers(to, [count as u64]);
    put_numbers(to, ranges.flat_map(|(first, last)| [first.client, first.sequence, *last]));
}

fn read_ranges<T: FromIterator<(RequestId, u64)>>(from: &mut &[u8]) -> Option<T> {
    let count = take_number(from)?;
    let mut range =
        || Some((RequestId { client: take_number(from)?, sequence: take_number(from)? }, take_number(from)?));
    (0..count).map(|_| range()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn add(ids: &mut AppliedIds, id: RequestId) {
        assert!(!ids.contains(id), "{id} is new");
        ids.insert(id, id.sequence);
    }

    #[test]
    fn consecutive_ids_share_a_range_in_any_order_and_a_gap_stays_new() {
        let (mut ids, id) = (AppliedIds::default(), |sequence| RequestId { client: 7, sequence });
        [2, 4, 3, 6, u64::MAX, 0].into_iter().for_each(|sequence| add(&mut ids, id(sequence)));
        assert_eq!(ids.newest.len(), 4);
        let known: Vec<u64> = (0..9).filter(|sequence| ids.contains(id(*sequence))).collect();
        assert_eq!(known, [0, 2, 3, 4, 6]);
        assert!(!ids.contains(RequestId { client: 8, sequence: 3 }));
    }

    #[test]
    fn a_full_set_refuses_ids_until_the_window_has_passed_and_then_forgets_only_the_oldest() {
        let (mut ids, key) = (AppliedIds::default(), |at: usize| RequestId::from_key(&at.to_be_bytes()));
        let count = REMEMBERED + GENERATION;
        (0..count).for_each(|at| add(&mut ids, key(at)));
        assert!(!ids.has_room(9 * WINDOW), "requests without stamps have no age");
        ids.date(9 * WINDOW);
        let mut bytes = Vec::new();
        ids.write(&mut bytes);
        let mut ids = AppliedIds::read(&mut &bytes[..]).unwrap();
        assert!(!ids.has_room(10 * WINDOW - 1) && ids.has_room(10 * WINDOW));
        add(&mut ids, key(count));
        assert!((0..=count).all(|at| ids.contains(key(at)) == (at >= GENERATION)));
    }
}
