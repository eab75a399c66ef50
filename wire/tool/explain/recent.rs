//! A map that forgets its oldest entries, so that a capture of any length fits in memory.

use std::collections::HashMap;
use std::hash::Hash;

/// How many of the latest entries are kept at least. It covers a leader's full pipeline with its submits.
pub const GENERATION: usize = 7_000;

/// The standard hasher would take a tenth of an explanation's time.
pub type QuickHash = foldhash::fast::FixedState;

/// Holds the latest [`GENERATION`] entries, and at most twice as many.
pub struct RecentMap<K, V> {
    young: HashMap<K, V, QuickHash>,
    old: HashMap<K, V, QuickHash>,
}

impl<K, V> Default for RecentMap<K, V> {
    fn default() -> Self {
        RecentMap { young: HashMap::default(), old: HashMap::default() }
    }
}

impl<K: Hash + Eq, V> RecentMap<K, V> {
    pub fn get(&self, key: &K) -> Option<&V> {
        self.young.get(key).or_else(|| self.old.get(key))
    }

    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.young.get_mut(key).or_else(|| self.old.get_mut(key))
    }

    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.young.values_mut().chain(self.old.values_mut())
    }

    pub fn insert(&mut self, key: K, value: V) {
        if self.young.len() == GENERATION {
            std::mem::swap(&mut self.young, &mut self.old);
            self.young.clear();
        }
        self.young.insert(key, value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_latest_entries_stay_and_the_oldest_go() {
        let mut map = RecentMap::default();
        (0..3 * GENERATION).for_each(|key| map.insert(key, key));
        assert!((2 * GENERATION..3 * GENERATION).all(|key| map.get_mut(&key).is_some()));
        assert!(map.get_mut(&0).is_none() && map.young.len() + map.old.len() <= 2 * GENERATION);
    }
}
