//! The built-in state machine. It panics when a command is applied twice, or a timer fires wrongly.

use super::subject::{Snapshot, Subject, Workload, hash};
use crate::Chance;
use paxos_core::limits::MS;
use paxos_core::protocol::Nanos;
use paxos_core::protocol::safety::value_list::ValueOrigin;
use paxos_core::replica::Timers;
use paxos_core::replica::service::Machine;
use std::cell::Cell;
use std::io::{self, Read};
use std::time::Duration;
use zerocopy::{FromBytes, Immutable, IntoBytes};

const KEYS: usize = 8;
/// How early a timer may fire. The clocks that are right are equal here, so only the longest round
/// trip counts that a replica accepts for a reading.
const SLACK: Nanos = 250 * MS;

pub struct Probing {
    has_timers: bool,
    count: Cell<u64>,
}

impl Probing {
    pub fn new(has_timers: bool) -> Probing {
        Probing { has_timers, count: Cell::new(0) }
    }
}

struct Probe {
    /// The earliest time at which each of the [`KEYS`] timers may fire, or 0 if it is not set. A bit
    /// for each applied command follows.
    memory: Vec<u64>,
    timers: Option<Timers>,
}

#[derive(FromBytes, IntoBytes, Immutable)]
#[repr(C)]
struct Command {
    number: u64,
    made_at: Nanos,
    /// From [`KEYS`] on, the command touches no timer.
    key: usize,
    /// 0 cancels the timer.
    after: Nanos,
}

impl Workload for Probing {
    fn machine(&self) -> Box<dyn Subject> {
        Box::new(Probe { memory: vec![0; KEYS], timers: self.has_timers.then(Timers::default) })
    }

    fn command(&self, chance: &mut Chance, made_at: Nanos) -> Vec<u8> {
        let (key, after) = (chance.below(4 * KEYS as u64) as usize, chance.pick(&[0, 5, 80, 400]) * MS);
        Command { number: self.count.replace(self.count.get() + 1), made_at, key, after }.as_bytes().into()
    }
}

impl Machine for Probe {
    fn apply(&mut self, _: &ValueOrigin, command: &[u8], reply: &mut Vec<u8>) {
        let Command { number, made_at, key, after } = Command::read_from_bytes(command).expect("it is ours");
        let at = KEYS + number as usize / 64;
        self.memory.resize(self.memory.len().max(at + 1), 0);
        let (word, bit) = (&mut self.memory[at], 1 << (number % 64));
        assert!(*word & bit == 0, "command {number} takes effect twice");
        *word |= bit;
        reply.extend_from_slice(&hash(self.memory.as_bytes()).to_be_bytes());
        let Some((timers, earliest)) = self.timers.as_mut().zip(self.memory[..KEYS].get_mut(key)) else {
            return;
        };
        if after == 0 {
            assert_eq!(
                timers.cancel(&[key as u8]),
                std::mem::take(earliest) > 0,
                "timer {key} was lost or made up"
            );
        } else {
            timers.set(&[key as u8], Duration::from_nanos(after));
            *earliest = made_at + after - SLACK;
        }
    }

    fn timers(&mut self) -> Option<&mut Timers> {
        self.timers.as_mut()
    }

    fn on_timer(&mut self, key: &[u8]) {
        let now = self.timers.as_ref().expect("one has fired").now().as_nanos() as Nanos;
        let earliest = std::mem::take(&mut self.memory[usize::from(key[0])]);
        assert!(earliest > 0, "timer {key:?} fires, and is not set");
        assert!(now >= earliest, "timer {key:?} fires {} ms early", (earliest + SLACK - now) / MS);
    }

    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()> {
        let mut bytes = Vec::new();
        from.read_to_end(&mut bytes)?;
        self.memory = bytes.as_chunks().0.iter().copied().map(u64::from_ne_bytes).collect();
        Ok(())
    }

    fn type_name(&self) -> Option<&str> {
        Some("probe")
    }
}

impl Subject for Probe {
    fn snapshot(&self) -> Option<Snapshot> {
        let memory = self.memory.clone();
        Some(Box::new(move |to| to.write_all(memory.as_bytes())))
    }

    fn digest(&self) -> Option<u64> {
        Some(hash(self.memory.as_bytes()))
    }

    fn awaits_timer(&self) -> bool {
        self.memory[..KEYS] != [0; KEYS]
    }
}
