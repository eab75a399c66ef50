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
use zerocopy::{FromBytes, FromZeros, Immutable, IntoBytes};

const KEYS: usize = 8;
/// How early a timer may fire. The clocks that are right are equal here, so only a round trip counts.
const SLACK: Nanos = 50 * MS;

pub struct Probing {
    pub has_timers: bool,
    pub count: Cell<u64>,
}

struct Probe {
    memory: Memory,
    timers: Option<Timers>,
}

#[derive(Clone, Copy, FromBytes, IntoBytes, Immutable)]
#[repr(C)]
struct Memory {
    /// A bit for each command.
    applied: [u64; 32],
    /// The earliest time at which each timer may fire; 0 if it is not set.
    earliest: [Nanos; KEYS],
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
        Box::new(Probe { memory: Memory::new_zeroed(), timers: self.has_timers.then(Timers::default) })
    }

    fn command(&self, chance: &mut Chance, made_at: Nanos) -> Vec<u8> {
        let (key, after) = (chance.below(4 * KEYS as u64) as usize, chance.pick(&[0, 5, 80, 200]) * MS);
        Command { number: self.count.replace(self.count.get() + 1), made_at, key, after }.as_bytes().into()
    }
}

impl Machine for Probe {
    fn apply(&mut self, _: &ValueOrigin, command: &[u8], reply: &mut Vec<u8>) {
        let Command { number, made_at, key, after } = Command::read_from_bytes(command).expect("it is ours");
        let (word, bit) = (&mut self.memory.applied[number as usize / 64], 1 << (number % 64));
        assert!(*word & bit == 0, "command {number} takes effect twice");
        *word |= bit;
        reply.extend_from_slice(&hash(self.memory.as_bytes()).to_be_bytes());
        let Some((timers, earliest)) = self.timers.as_mut().zip(self.memory.earliest.get_mut(key)) else {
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
        let earliest = std::mem::take(&mut self.memory.earliest[usize::from(key[0])]);
        assert!(earliest > 0, "timer {key:?} fires, and is not set");
        assert!(now >= earliest, "timer {key:?} fires {} ms early", (earliest + SLACK - now) / MS);
    }

    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()> {
        from.read_exact(self.memory.as_mut_bytes())
    }

    fn has_position(&self) -> bool {
        false
    }
}

impl Subject for Probe {
    fn snapshot(&self) -> Option<Snapshot> {
        let memory = self.memory;
        Some(Box::new(move |to| to.write_all(memory.as_bytes())))
    }

    fn digest(&self) -> Option<u64> {
        Some(hash(self.memory.as_bytes()))
    }

    fn awaits_timer(&self) -> bool {
        self.memory.earliest != [0; KEYS]
    }
}
