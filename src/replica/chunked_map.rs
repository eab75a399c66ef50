//! A sorted map whose clones share their entries, so that a save copies a million timers in a moment.

use alloc::collections::VecDeque;
use alloc::sync::Arc;

/// The most entries in a chunk. The first change after a clone copies that many.
const CHUNK: usize = if cfg!(test) { 8 } else { 128 };

type Chunk<K, V> = VecDeque<(K, V)>;

#[derive(Clone, Debug)]
pub(super) struct ChunkedMap<K, V> {
    /// Each with its first key. No chunk is empty, and two neighbours together have more than half of [`CHUNK`].
    chunks: VecDeque<(K, Arc<Chunk<K, V>>)>,
    len: usize,
}

impl<K, V> Default for ChunkedMap<K, V> {
    fn default() -> Self {
        ChunkedMap { chunks: VecDeque::new(), len: 0 }
    }
}

impl<K: Copy + Ord, V: Clone> ChunkedMap<K, V> {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len == 0
    }

    pub(crate) fn first(&self) -> Option<&(K, V)> {
        self.chunks.front()?.1.front()
    }

    pub(crate) fn last(&self) -> Option<&(K, V)> {
        self.chunks.back()?.1.back()
    }

    pub(crate) fn get(&self, key: K) -> Option<&V> {
        self.up_to(key).filter(|(found, _)| *found == key).map(|(_, value)| value)
    }

    /// The entry with this key, or else the one before it.
    pub(crate) fn up_to(&self, key: K) -> Option<&(K, V)> {
        let (chunk, place) = self.locate(key);
        self.chunks.get(chunk)?.1.get(place.ok().or_else(|| place.err()?.checked_sub(1))?)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &(K, V)> {
        self.chunks.iter().flat_map(|(_, chunk)| chunk.iter())
    }

    /// The entries from this key on.
    pub(crate) fn iter_from(&self, key: K) -> impl Iterator<Item = &(K, V)> {
        let (chunk, Ok(mut place) | Err(mut place)) = self.locate(key);
        self.chunks.range(chunk..).flat_map(move |(_, chunk)| chunk.range(core::mem::take(&mut place)..))
    }

    pub(crate) fn insert(&mut self, key: K, value: V) {
        let (at, place) = self.locate(key);
        // Ascending keys leave full chunks behind.
        if self.chunks.is_empty() || place == Err(CHUNK) && at + 1 == self.chunks.len() {
            self.chunks.push_back((key, Arc::new([(key, value)].into())));
            self.len += 1;
            return;
        }
        let (first, chunk) = &mut self.chunks[at];
        let chunk = Arc::make_mut(chunk);
        match place {
            Ok(place) => chunk[place].1 = value,
            Err(_) if chunk.len() == CHUNK => {
                let upper = chunk.split_off(CHUNK / 2);
                self.chunks.insert(at + 1, (upper[0].0, Arc::new(upper)));
                self.insert(key, value);
            }
            Err(place) => {
                chunk.insert(place, (key, value));
                (*first, self.len) = (key.min(*first), self.len + 1);
            }
        }
    }

    pub(crate) fn remove(&mut self, key: K) -> Option<V> {
        let (chunk, place) = self.locate(key);
        self.take(chunk, place.ok()?).map(|(_, value)| value)
    }

    pub(crate) fn pop_first(&mut self) -> Option<(K, V)> {
        self.take(0, 0)
    }

    /// The chunk for this key, and the place in it where the key is or belongs.
    fn locate(&self, key: K) -> (usize, Result<usize, usize>) {
        if self.last().is_none_or(|(last, _)| *last < key) {
            return (
                self.chunks.len().saturating_sub(1),
                Err(self.chunks.back().map_or(0, |(_, chunk)| chunk.len())),
            );
        }
        let at = self.chunks.partition_point(|(first, _)| *first <= key).saturating_sub(1);
        (at, self.chunks[at].1.binary_search_by_key(&key, |(key, _)| *key))
    }

    fn take(&mut self, at: usize, place: usize) -> Option<(K, V)> {
        let (first, chunk) = self.chunks.get_mut(at)?;
        let entry = Arc::make_mut(chunk).remove(place)?;
        self.len -= 1;
        match chunk.front() {
            Some((key, _)) => *first = *key,
            None => _ = self.chunks.remove(at),
        }
        for lower in [at, at.saturating_sub(1)] {
            let length = |at| self.chunks.get(at).map_or(CHUNK, |(_, chunk)| chunk.len());
            if length(lower) + length(lower + 1) <= CHUNK / 2
                && let Some((_, upper)) = self.chunks.remove(lower + 1)
            {
                Arc::make_mut(&mut self.chunks[lower].1).extend(Arc::unwrap_or_clone(upper));
            }
        }
        Some(entry)
    }
}

impl<K: Copy + Ord, V: Clone> FromIterator<(K, V)> for ChunkedMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = ChunkedMap::default();
        entries.into_iter().for_each(|(key, value)| map.insert(key, value));
        map
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::random::Random;
    use alloc::collections::BTreeMap;

    #[test]
    fn it_acts_as_a_tree_does_and_no_change_reaches_a_clone() {
        let (mut random, mut map, mut tree) = (Random::new(1), ChunkedMap::default(), BTreeMap::new());
        let mut clones = Vec::new();
        for step in 0..20_000 {
            let (key, grows) = (random.between(0, 400), step / 2_000 % 2 == 0);
            match random.between(0, 10) {
                0 => assert_eq!(map.pop_first(), tree.pop_first()),
                1..8 if grows => _ = (map.insert(key, step), tree.insert(key, step)),
                _ => assert_eq!(map.remove(key), tree.remove(&key)),
            }
            let pair = |(key, value): (&u64, &i32)| (*key, *value);
            let key = random.between(0, 400);
            assert_eq!(map.up_to(key).copied(), tree.range(..=key).next_back().map(pair));
            assert!(map.iter_from(key).copied().eq(tree.range(key..).map(pair)));
            assert_eq!((map.len(), map.get(key)), (tree.len(), tree.get(&key)));
            assert!(map.chunks.len() <= 1 + 4 * map.len() / CHUNK, "the chunks are too sparse");
            if step % 500 == 0 {
                clones.push((map.clone(), tree.clone()));
            }
        }
        assert!(clones.into_iter().all(|(map, tree)| map.iter().copied().eq(tree)));
    }

    #[test]
    fn a_change_after_a_clone_copies_only_its_own_chunk() {
        let mut map: ChunkedMap<u32, ()> = (0..1_000).map(|key| (key, ())).collect();
        let clone = map.clone();
        map.remove(500);
        let copied =
            map.chunks.iter().zip(&clone.chunks).filter(|(one, other)| !Arc::ptr_eq(&one.1, &other.1));
        assert_eq!(copied.count(), 1);
    }
}
