//! A service whose state depends on every command, timer and switch of its version.

use paxos::{Position, Snapshot, StateMachine, Timers, Value};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use twox_hash::XxHash3_64;

/// By the number of a command: its position, and the state right after it.
pub type History = Arc<Mutex<BTreeMap<u64, (Position, Entries)>>>;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entries {
    pub commands: u64,
    pub pending_timers: u64,
    /// What `digest` was after the last command. Later timers leave it alone.
    pub sealed: u64,
    digest: u64,
}

pub struct Ledger {
    pub entries: Entries,
    name: &'static str,
    timers: Timers,
    history: Option<History>,
}

impl Ledger {
    pub fn new(name: &'static str, history: Option<History>) -> Ledger {
        Ledger { entries: Entries::default(), name, timers: Timers::default(), history }
    }

    fn enter(&mut self, bytes: &[u8]) {
        let seed = self.entries.digest ^ self.timers.now().as_nanos() as u64 ^ self.name.len() as u64;
        self.entries.digest = XxHash3_64::oneshot_with_seed(seed, bytes);
    }
}

impl StateMachine for Ledger {
    /// Replies with the number of the command. One that begins with `timer` sets a timer.
    fn apply(&mut self, command: &Value<'_>, reply: &mut Vec<u8>) {
        self.enter(command.bytes);
        let entries = &mut self.entries;
        (entries.commands, entries.sealed) = (entries.commands + 1, entries.digest);
        reply.extend_from_slice(&entries.commands.to_be_bytes());
        if command.bytes.starts_with(b"timer") {
            self.timers.set(reply, Duration::from_millis(entries.digest % 2000));
            entries.pending_timers += 1;
        }
        if let Some(history) = &self.history {
            history.lock().unwrap().insert(entries.commands, (command.position, *entries));
        }
    }

    fn timers(&mut self) -> Option<&mut Timers> {
        Some(&mut self.timers)
    }

    fn on_timer(&mut self, key: &[u8]) {
        self.enter(key);
        self.entries.pending_timers -= 1;
    }

    fn service_name(&self) -> Option<&str> {
        Some(self.name)
    }

    fn service_versions(&self) -> RangeInclusive<u32> {
        1..=2
    }

    fn on_upgrade(&mut self, version: u32) {
        self.enter(&version.to_be_bytes());
    }

    fn snapshot(&self) -> Option<Snapshot> {
        let entries = self.entries;
        Some(Box::new(move |to: &mut dyn Write| Ok(serde_json::to_writer(to, &entries)?)))
    }

    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()> {
        self.entries = serde_json::from_reader(from)?;
        Ok(())
    }
}
