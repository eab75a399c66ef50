//! The built-in state machine. It panics when a command is applied twice, a timer fires wrongly, time
//! falls, or its state belongs to another service or version.

use super::subject::{EVENT_BYTES, Release, Snapshot, Subject, Workload, hash};
use crate::Chance;
use paxos_core::limits::MS;
use paxos_core::protocol::Nanos;
use paxos_core::protocol::safety::value_list::ValueOrigin;
use paxos_replica::Timers;
use paxos_replica::events::Emission;
use paxos_replica::service::Machine;
use std::cell::Cell;
use std::io::{self, Read};
use std::ops::RangeInclusive;
use std::time::Duration;
use zerocopy::{FromBytes, Immutable, IntoBytes};

const KEYS: usize = 8;
/// Where [`Probe::memory`] has the index of its service, its version, the latest time, and the commands.
const SERVICE: usize = KEYS;
const VERSION: usize = KEYS + 1;
const NOW: usize = KEYS + 2;
const COMMANDS: usize = KEYS + 3;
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
    /// The earliest time at which each of the [`KEYS`] timers may fire, or 0 if it is not set. The
    /// words from [`COMMANDS`] on have a bit for each applied command.
    memory: Vec<u64>,
    timers: Option<Timers>,
    release: Release,
    name: String,
    /// What the library says is active.
    version: u32,
    emitted: Vec<Emission>,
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
        self.machine_of(Release::default())
    }

    fn machine_of(&self, release: Release) -> Box<dyn Subject> {
        let (mut memory, timers) = (vec![0; COMMANDS], self.has_timers.then(Timers::default));
        (memory[SERVICE], memory[VERSION]) = (release.service as u64, 1);
        Box::new(Probe {
            memory,
            timers,
            release,
            name: release.name.to_string(),
            version: 0,
            emitted: Vec::new(),
        })
    }

    fn command(&self, chance: &mut Chance, made_at: Nanos) -> Vec<u8> {
        let (key, after) = (chance.below(4 * KEYS as u64) as usize, chance.pick(&[0, 5, 80, 400]) * MS);
        Command { number: self.count.replace(self.count.get() + 1), made_at, key, after }.as_bytes().into()
    }
}

impl Probe {
    /// The model compares the events and their ids wherever a value is applied or a state is restored.
    fn emit(&mut self, key: &str, number: u64) {
        if self.release.is_typed {
            self.emitted.push(Emission { key: key.into(), json: number.to_string().into() });
        }
    }

    /// Invariants 19 and 20. Returns the cluster time.
    fn check(&mut self) -> Nanos {
        let Release { service, highest, .. } = self.release;
        assert_eq!(self.memory[SERVICE], service as u64, "a state of another service");
        assert_eq!(self.memory[VERSION], u64::from(self.version), "a state of another version");
        assert!(self.version <= highest, "code up to version {highest} applies version {}", self.version);
        let now = self.timers.as_ref().map_or(0, |timers| timers.now().as_nanos() as Nanos);
        assert!(now >= std::mem::replace(&mut self.memory[NOW], now), "cluster time has fallen");
        now
    }
}

impl Machine for Probe {
    fn apply(&mut self, _: &ValueOrigin, command: &[u8], reply: &mut Vec<u8>) {
        let Command { number, made_at, key, after } = Command::read_from_bytes(command).expect("it is ours");
        let (now, at) = (self.check(), COMMANDS + number as usize / 64);
        self.memory.resize(self.memory.len().max(at + 1), 0);
        let (word, bit) = (&mut self.memory[at], 1 << (number % 64));
        assert!(*word & bit == 0, "command {number} takes effect twice");
        *word |= bit;
        (0..number % 3).for_each(|_| self.emit("command", number));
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
            *earliest = made_at.saturating_sub(SLACK).max(now) + after;
        }
    }

    fn timers(&mut self) -> Option<&mut Timers> {
        self.timers.as_mut()
    }

    fn on_timer(&mut self, key: &[u8]) {
        let now = self.check();
        let earliest = std::mem::take(&mut self.memory[usize::from(key[0])]);
        assert!(earliest > 0, "timer {key:?} fires, and is not set");
        assert!(now >= earliest, "timer {key:?} fires {} ms early", (earliest - now) / MS);
        self.emit("timer", now);
    }

    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()> {
        let mut bytes = Vec::new();
        from.read_to_end(&mut bytes)?;
        self.memory = bytes.as_chunks().0.iter().copied().map(u64::from_ne_bytes).collect();
        Ok(())
    }

    fn service_name(&self) -> Option<&str> {
        self.release.name.is_named().then_some(&self.name)
    }

    fn service_versions(&self) -> RangeInclusive<u32> {
        1..=self.release.highest
    }

    fn set_service_version(&mut self, version: u32) {
        self.version = version;
    }

    fn on_upgrade(&mut self, version: u32) {
        self.check();
        assert!(version > self.version, "version {version} follows {}", self.version);
        self.memory[VERSION] = version.into();
    }

    fn event_bytes_kept(&self) -> Option<usize> {
        self.release.is_typed.then_some(EVENT_BYTES)
    }

    fn take_emitted(&mut self) -> Vec<Emission> {
        std::mem::take(&mut self.emitted)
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
