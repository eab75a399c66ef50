//! One order, several logs: where a log comes from, and what that makes of a position.
//!
//! A log continues its predecessor in one of two ways. After `paxos migrate` it starts at instance 0,
//! and the earlier values stay in the old cluster. After `paxos recover` or `paxos restore` it is a
//! *fork*: a copy under a new id, equal to its predecessor up to some instance.

use super::sessions::Sessions;
use super::value_list::Position;

/// Where the values after a position are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// All of them are in this log, from this position on.
    Here(Position),
    /// Some were in the part of this log that is trimmed.
    Trimmed,
    /// Some are in a cluster from which the order migrated here.
    Earlier,
    /// Nowhere. A recovery or a restore kept the position's log only below this instance.
    Lost { kept_until: u64 },
    /// The position belongs to no log that this one is known to continue.
    Foreign,
    /// The log does not reach the position.
    Future,
}

/// The part of a log that a reader can get.
#[derive(Clone, Copy, Debug)]
pub struct Extent {
    pub log_id: u32,
    /// Just after the last value that is trimmed.
    pub trimmed_end: Position,
    /// No instance from here on is decided.
    pub until: u64,
}

impl Extent {
    /// A log of which neither bound is known.
    pub fn unbounded(log_id: u32) -> Extent {
        Extent { log_id, trimmed_end: Position::START, until: u64::MAX }
    }
}

/// Classifies a position of any log. `state` must be that of the log's end, because a fork is
/// recorded after the instances that it shares. A position of log 0 is one of this log.
pub fn place(position: Position, state: &Sessions, extent: Extent) -> Place {
    let mut here = Position { log_id: extent.log_id, ..position };
    if position.log_id != 0 && position.log_id != extent.log_id {
        let Some(ancestors) = state.lineage.since(position.log_id) else { return Place::Foreign };
        for (at, ancestor) in ancestors.iter().enumerate() {
            match ancestor.shared_until {
                Some(until) if position.offset() > shared_end(until) => {
                    return Place::Lost { kept_until: shared_end(until).0 };
                }
                // The fork may have cut or replaced that instance.
                Some(until) if position.instance == shared_end(until).0 => here.digest = 0,
                Some(_) => {}
                None if state.origin.is_some_and(|end| precedes(position, end, &ancestors[at..])) => {
                    return Place::Earlier;
                }
                None => {
                    here = Position::new(extent.log_id, 0, 0);
                    break;
                }
            }
        }
    }
    match here.offset() {
        offset if offset < extent.trimmed_end.offset() => Place::Trimmed,
        offset if offset > (extent.until, 0) => Place::Future,
        _ => Place::Here(here),
    }
}

/// The offset up to which a fork shares the values of its predecessor. See [`Lineage::cut`].
fn shared_end(shared_until: u64) -> (u64, u32) {
    (shared_until % (1 << INSTANCE_BITS), (shared_until >> INSTANCE_BITS) as u32)
}

/// Whether a position in the first of these logs lies before `end`.
fn precedes(position: Position, end: Position, logs: &[Ancestor]) -> bool {
    match logs.iter().position(|log| log.log_id == end.log_id) {
        Some(0) => position.offset() < end.offset(),
        later => later.is_some(),
    }
}

/// A log that another one continues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ancestor {
    pub log_id: u32,
    /// The next log is a fork that shares the instances below this one. `None`: a migration.
    pub shared_until: Option<u64>,
}

/// The room for a lineage in a checkpoint: 16 migrations, or usually 8 forks.
pub const WORDS: usize = 16;
/// Bits of an instance that one word holds.
const DIGIT: u32 = 31;
/// The bits of [`Ancestor::shared_until`] above these count the shared values of that instance.
const INSTANCE_BITS: u32 = 48;

/// The latest ancestors of a log, the oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Lineage(heapless::Vec<Ancestor, WORDS>);

impl Lineage {
    /// Adds the direct predecessor, and forgets the ancestors that no longer fit a checkpoint.
    pub fn push(&mut self, ancestor: Ancestor) {
        while self.0.iter().chain([&ancestor]).flat_map(Ancestor::words).count() > WORDS {
            self.0.remove(0);
        }
        self.0.push(ancestor).expect("each ancestor takes a word");
    }

    /// Adds a predecessor whose values are shared up to `end`, which may lie within an instance.
    pub fn cut(&mut self, log_id: u32, end: Position) {
        let until = u64::from(end.index) << INSTANCE_BITS | end.instance;
        self.push(Ancestor { log_id, shared_until: Some(until) });
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// This ancestor and the later ones, if it is one.
    pub fn since(&self, log_id: u32) -> Option<&[Ancestor]> {
        self.0.iter().position(|ancestor| ancestor.log_id == log_id).map(|at| &self.0[at..])
    }

    /// Whether that log is an ancestor in an earlier cluster.
    pub fn migrated_from(&self, log_id: u32) -> bool {
        self.since(log_id).is_some_and(|logs| logs.iter().any(|log| log.shared_until.is_none()))
    }

    /// The form in a checkpoint. Protocol level 1 has only a list of log ids there, padded with
    /// leading zeros. Log ids are odd, so the instance of a fork follows its id as even words, which
    /// older releases carry along and never match.
    pub fn to_words(&self) -> [u32; WORDS] {
        let mut words = [0; WORDS];
        for word in self.0.iter().flat_map(Ancestor::words) {
            words.rotate_left(1);
            words[WORDS - 1] = word;
        }
        words
    }

    pub fn from_words(words: [u32; WORDS]) -> Lineage {
        let groups = words.chunk_by(|_, next| next & 1 == 0).filter(|group| group[0] & 1 == 1);
        let ancestor = |group: &[u32]| {
            let digits = group[1..].iter().map(|word| u64::from(word >> 1));
            Ancestor { log_id: group[0], shared_until: digits.reduce(|high, low| high << DIGIT | low) }
        };
        Lineage(groups.map(ancestor).collect())
    }
}

impl Ancestor {
    fn words(&self) -> impl Iterator<Item = u32> {
        let digits = |until: u64| {
            (0..=until.max(1).ilog2() / DIGIT).rev().map(move |at| ((until >> (at * DIGIT)) as u32) << 1)
        };
        [self.log_id].into_iter().chain(self.shared_until.into_iter().flat_map(digits))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::random::Random;

    fn at(log_id: u32, instance: u64, index: u32) -> Position {
        Position::new(log_id, instance, index)
    }

    /// The model keeps the whole order, and with each position the values up to it.
    #[test]
    fn a_position_continues_exactly_when_no_value_is_missed_or_undone() {
        for seed in 0..500 {
            let mut random = Random::new(seed);
            let (mut state, mut log_id) = (Sessions::default(), 1);
            // One value per instance. `earlier` of them are in earlier clusters.
            let (mut order, mut earlier) = (Vec::new(), 0);
            let mut positions = Vec::new();
            for _ in 0..8 {
                for _ in 0..random.draw() % 3 {
                    order.push(positions.len());
                    positions.push((at(log_id, (order.len() - earlier - 1) as u64, 1), order.clone()));
                }
                let length = (order.len() - earlier) as u64;
                let shared_until = (random.draw() & 1 == 0).then(|| random.draw() % (length + 1));
                if let Some(until) = shared_until {
                    order.truncate(earlier + until as usize);
                } else {
                    state.end = length.checked_sub(1).map_or(Position::START, |last| at(0, last, 1));
                    (state.origin, earlier) = (Some(state.order_end(log_id)), order.len());
                }
                state.lineage.push(Ancestor { log_id, shared_until });
                state.lineage = Lineage::from_words(state.lineage.to_words());
                log_id += 2;
                for (position, seen) in &positions {
                    let is_right = match place(*position, &state, Extent::unbounded(log_id)) {
                        Place::Here(from) => {
                            order[..earlier + from.instance as usize + from.index as usize] == seen[..]
                        }
                        Place::Earlier => order.starts_with(seen) && seen.len() < earlier,
                        Place::Lost { .. } => !order.starts_with(seen),
                        _ => false,
                    };
                    assert!(is_right, "seed {seed}: {position} in {:?}", state.lineage);
                }
            }
        }
    }

    #[test]
    fn trimming_is_blamed_only_for_positions_of_this_order() {
        let extent = Extent { log_id: 7, trimmed_end: at(0, 10, 2), until: 50 };
        let place = |position| place(position, &Sessions::default(), extent);
        assert_eq!(place(at(7, 10, 1)), Place::Trimmed);
        assert_eq!(place(at(9, 10, 1)), Place::Foreign);
        assert_eq!(place(at(7, 10, 2)), Place::Here(at(7, 10, 2)));
        assert_eq!(place(at(0, 50, 0)), Place::Here(at(7, 50, 0)));
        assert_eq!(place(at(7, 50, 1)), Place::Future);
    }

    /// Releases up to 0.10 stored a record of the whole instance before the cut.
    #[test]
    fn a_cut_within_an_instance_holds_with_and_without_a_record_before_it() {
        for before in [None, Some(Ancestor { log_id: 7, shared_until: Some(11) })] {
            let mut state = Sessions::default();
            before.into_iter().for_each(|ancestor| state.lineage.push(ancestor));
            state.lineage.cut(7, at(7, 10, 2));
            state.lineage = Lineage::from_words(state.lineage.to_words());
            let place = |position| place(position, &state, Extent::unbounded(9));
            assert_eq!(place(at(7, 10, 2)), Place::Here(at(9, 10, 2)));
            assert_eq!(place(at(7, 10, 3)), Place::Lost { kept_until: 10 });
            assert_eq!(place(at(7, 11, 0)), Place::Lost { kept_until: 10 });
        }
    }

    #[test]
    fn a_full_lineage_forgets_the_oldest_logs_and_survives_a_checkpoint() {
        let mut lineage = Lineage::default();
        let links = [None, Some(0), Some((1 << 31) - 1), Some(1 << 31), Some(u64::MAX)];
        for (log_id, shared_until) in (1..60).step_by(2).zip(links.into_iter().cycle()) {
            lineage.push(Ancestor { log_id, shared_until });
            assert_eq!(Lineage::from_words(lineage.to_words()), lineage);
        }
        assert!(lineage.since(1).is_none() && lineage.since(51).is_some());
    }
}
