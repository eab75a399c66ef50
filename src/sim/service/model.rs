//! The plain model: one list of commands, of which every state is a prefix.

use crate::Chance;
use crate::chance::mix;
use paxos_core::protocol::safety::value_list::Position;
use std::collections::BTreeSet;
use std::io::{self, Read, Write};

#[derive(Default)]
pub struct Model {
    order: Vec<Ordered>,
    /// The length of each command, by its id.
    lengths: Vec<usize>,
    /// Commands that may still enter the order.
    pending: BTreeSet<u64>,
    /// Those of them that must, because a program was told so.
    promised: BTreeSet<u64>,
    /// A caller has seen this many commands. Whoever asks later must see them, too.
    pub visible: usize,
    /// How many commands each recovery or restore has kept for certain.
    forks: Vec<usize>,
}

struct Ordered {
    id: u64,
    /// The cluster and the instance.
    place: (u32, u64),
    after: State,
}

/// The state machine of every replica and consumer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct State {
    pub count: usize,
    digest: u64,
    /// How many forks came before its last command.
    era: usize,
    pub last: Option<Position>,
}

impl State {
    /// What a failed restore leaves behind.
    pub const GARBAGE: State = State { count: 0, digest: 1, era: 0, last: None };

    pub fn write(self, to: &mut dyn Write) -> io::Result<()> {
        write!(to, "{} {} {} {}", self.count, self.digest, self.era, self.last.unwrap_or_default())
    }

    pub fn read(from: &mut dyn Read) -> io::Result<State> {
        let text = io::read_to_string(from)?;
        let words: Vec<&str> = text.split(' ').collect();
        let number = |at: usize| words[at].parse::<u64>().expect("the store passes on no damage");
        Ok(State {
            count: number(0) as usize,
            digest: number(1),
            era: number(2) as usize,
            last: words[3].parse().ok(),
        })
    }
}

impl Model {
    /// A new command and its id. Some span several packets.
    pub fn command(&mut self, chance: &mut Chance) -> (u64, Vec<u8>) {
        let (id, length) = (self.lengths.len() as u64, chance.pick(&[8, 64, 1200, 1200, 3200]));
        self.lengths.push(length);
        self.pending.insert(id);
        (id, id.to_be_bytes().repeat(length / 8))
    }

    /// Applies a command, and returns its id. The first state to get that far extends the order.
    pub fn apply(&mut self, state: &mut State, cluster: u32, position: Position, command: &[u8]) -> u64 {
        self.check(state);
        let id = u64::from_be_bytes(*command.first_chunk().expect("a command begins with its id"));
        assert!(
            command == id.to_be_bytes().repeat(self.lengths[id as usize] / 8),
            "command {id} has changed"
        );
        let after = State {
            count: state.count + 1,
            digest: mix(state.digest, !id),
            era: self.forks.len(),
            last: Some(position),
        };
        if let Some(next) = self.order.get(state.count) {
            assert!(next.id == id, "{state:?} gets command {id} at {position} instead of {}", next.id);
        } else {
            assert!(self.pending.remove(&id), "command {id} was applied before, or withdrawn");
            self.promised.remove(&id);
            self.order.push(Ordered { id, place: (cluster, position.instance), after });
        }
        *state = after;
        id
    }

    /// Invariant 11: a state is the result of a prefix of the order.
    #[track_caller]
    pub fn check(&self, state: &State) {
        let is_prefix =
            state.count <= self.order.len() && self.state_after(state.count).digest == state.digest;
        assert!(is_prefix, "{state:?} is no prefix of the order");
    }

    pub fn state_after(&self, count: usize) -> State {
        self.order[..count].last().map(|last| last.after).unwrap_or_default()
    }

    pub fn len(&self) -> usize {
        self.order.len()
    }

    /// How many commands a state has right after this one.
    pub fn count_with(&self, id: u64) -> Option<usize> {
        self.order.iter().rposition(|ordered| ordered.id == id).map(|at| at + 1)
    }

    /// How many commands come before an instance of a cluster.
    pub fn count_before(&self, cluster: u32, instance: u64) -> usize {
        self.order.partition_point(|ordered| ordered.place < (cluster, instance))
    }

    pub fn withdraw(&mut self, id: u64) {
        assert!(
            self.pending.remove(&id),
            "command {id} is applied, but its caller hears that it was not submitted"
        );
    }

    pub fn promise(&mut self, id: u64) {
        self.promised.extend(self.pending.get(&id));
    }

    pub fn keeps_promises(&self) -> bool {
        self.promised.is_empty()
    }

    /// A recovery or a restore keeps this many commands. The others may or may not come back.
    pub fn fork(&mut self, kept: usize) {
        self.pending.extend(self.order.drain(kept..).map(|ordered| ordered.id));
        self.promised.clear();
        self.visible = kept;
        self.forks.push(kept);
    }

    /// Whether a fork has cut off commands of this state.
    pub fn is_lost(&self, state: &State) -> bool {
        self.forks[state.era..].iter().any(|kept| *kept < state.count)
    }
}
