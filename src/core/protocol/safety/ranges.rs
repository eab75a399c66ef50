//! A bounded set of instances, kept as ranges.

use wire::{RANGES_MAX, Range, RangeRecord};

/// Ascending ranges with gaps between them, no more than one packet carries.
#[derive(Clone, Debug, Default, Hash)]
pub struct RangeSet {
    ranges: heapless::Vec<Range, RANGES_MAX>,
}

impl RangeSet {
    /// Adds an instance. Returns `false` if that would take one range too many.
    pub fn insert(&mut self, instance: u64) -> bool {
        // Nearly always it is the instance right after the last one.
        let at = match self.ranges.last() {
            Some(last) if last.until <= instance => self.ranges.len(),
            _ => self.ranges.partition_point(|range| range.until <= instance),
        };
        if self.ranges.get(at).is_some_and(|range| range.contains(instance)) {
            return true;
        }
        let joins_before = at > 0 && self.ranges[at - 1].until == instance;
        let joins_after = self.ranges.get(at).is_some_and(|range| range.first == instance + 1);
        match (joins_before, joins_after) {
            (true, true) => {
                self.ranges[at - 1].until = self.ranges[at].until;
                self.ranges.remove(at);
            }
            (true, false) => self.ranges[at - 1].until += 1,
            (false, true) => self.ranges[at].first = instance,
            (false, false) => return self.ranges.insert(at, Range::new(instance, instance + 1)).is_ok(),
        }
        true
    }

    /// Whether [`RangeSet::insert`] would succeed.
    #[inline]
    pub fn accepts(&self, instance: u64) -> bool {
        !self.ranges.is_full()
            || self
                .ranges
                .iter()
                .any(|r| r.contains(instance) || r.until == instance || r.first == instance + 1)
    }

    /// Removes an instance. It stays if that would take one range too many.
    pub fn remove(&mut self, instance: u64) {
        let Some(at) = self.ranges.iter().position(|range| range.contains(instance)) else { return };
        let Range { first, until } = self.ranges[at];
        if first == instance {
            self.ranges[at].first += 1;
        } else if until == instance + 1 {
            self.ranges[at].until -= 1;
        } else if self.ranges.insert(at + 1, Range::new(instance + 1, until)).is_ok() {
            self.ranges[at].until = instance;
        }
        if self.ranges[at].is_empty() {
            self.ranges.remove(at);
        }
    }

    #[inline]
    pub fn contains(&self, instance: u64) -> bool {
        self.ranges.iter().any(|range| range.contains(instance))
    }

    /// Drops every instance below.
    #[inline]
    pub fn trim(&mut self, below: u64) {
        while self.ranges.first().is_some_and(|range| range.until <= below) {
            self.ranges.remove(0);
        }
        if let Some(first) = self.ranges.first_mut() {
            first.first = first.first.max(below);
        }
    }

    pub fn clear(&mut self) {
        self.ranges.clear();
    }

    #[inline]
    pub fn ranges(&self) -> &[Range] {
        &self.ranges
    }

    #[inline(always)]
    pub fn records(&self) -> heapless::Vec<RangeRecord, RANGES_MAX> {
        records(&self.ranges)
    }
}

/// The first `N` ranges of these ascending instances.
pub fn first_ranges<const N: usize>(instances: impl Iterator<Item = u64>) -> heapless::Vec<Range, N> {
    let mut ranges: heapless::Vec<Range, N> = heapless::Vec::new();
    for instance in instances {
        if let Some(last) = ranges.last_mut().filter(|last| last.until == instance) {
            last.until += 1;
        } else if ranges.push(Range::new(instance, instance + 1)).is_err() {
            break;
        }
    }
    ranges
}

/// Ranges as a packet carries them.
#[inline(always)] // Returning the vector would copy all of its capacity, for each vote.
pub fn records(ranges: &[Range]) -> heapless::Vec<RangeRecord, RANGES_MAX> {
    let mut records = heapless::Vec::new();
    records.extend(ranges.iter().take(RANGES_MAX).map(|range| RangeRecord::new(*range)));
    records
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::random::Random;
    use std::collections::BTreeSet;

    #[test]
    fn behaves_as_a_plain_set_does() {
        let mut random = Random::new(7);
        for _ in 0..200 {
            let (mut set, mut model) = (RangeSet::default(), BTreeSet::new());
            for step in 0..300 {
                let instance = random.draw() % 250;
                let accepts = set.accepts(instance);
                assert_eq!(set.insert(instance), accepts);
                if accepts {
                    model.insert(instance);
                }
                if step % 7 == 6 {
                    let instance = random.draw() % 250;
                    set.remove(instance);
                    if !set.contains(instance) {
                        model.remove(&instance);
                    }
                }
                if step % 50 == 49 {
                    let below = random.draw() % 100;
                    set.trim(below);
                    model = model.split_off(&below);
                }
                let all: Vec<u64> = set.ranges().iter().flat_map(|range| range.first..range.until).collect();
                assert!(all.iter().eq(model.iter()), "{all:?} is not {model:?}");
                assert!(set.ranges().windows(2).all(|pair| pair[0].until < pair[1].first));
            }
        }
    }

    #[test]
    fn refuses_one_range_too_many_and_says_so_before() {
        let mut set = RangeSet::default();
        for at in 0..RANGES_MAX as u64 {
            assert!(set.insert(at * 2));
        }
        assert!(!set.accepts(1000) && !set.insert(1000));
        assert!(set.accepts(3) && set.insert(3), "joining two ranges makes room");
        assert!(set.insert(1000));
    }
}
