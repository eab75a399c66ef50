//! The replicated state: keys, locks and the latest changes. It knows nothing of HTTP or of the cluster.

use paxos::{Snapshot, StateMachine, Timers, Value};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::time::Duration;
use tokio::sync::watch;

/// How many changes a watcher may be behind.
const HISTORY: usize = 1000;

#[derive(Serialize, Deserialize)]
pub enum Command {
    /// Sets a key, or deletes it if there is no value.
    Write {
        key: String,
        value: Option<String>,
        options: WriteOptions,
    },
    /// Takes a lock, or extends it for its owner.
    Lock {
        name: String,
        owner: String,
        ttl_ms: u64,
    },
    Unlock {
        name: String,
        token: u64,
    },
}

#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WriteOptions {
    /// Compare-and-swap: the key must have this revision. A missing key has 0.
    pub if_revision: Option<u64>,
    pub ttl_ms: Option<u64>,
    /// Fencing: a lock must still be held with this token.
    pub token: Option<u64>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reply {
    Revision(u64),
    Token(u64),
    Conflict(String),
}

/// A key as of some revision.
#[derive(Clone, Serialize, Deserialize)]
pub struct Entry {
    pub key: String,
    /// `None`: it was deleted, or has expired.
    pub value: Option<String>,
    pub revision: u64,
}

#[derive(Clone, Serialize, Deserialize)]
struct Lock {
    owner: String,
    token: u64,
}

/// Ordered maps, because every replica must write the same bytes for the digest.
#[derive(Clone, Default, Serialize, Deserialize)]
struct State {
    /// Counts writes and grants of locks, so it also serves as a fencing token.
    revision: u64,
    entries: BTreeMap<String, Entry>,
    locks: BTreeMap<String, Lock>,
    history: VecDeque<Entry>,
    /// The revision of the last change that has left the history.
    forgotten: u64,
}

#[derive(Default)]
pub struct Store {
    state: State,
    /// `key/KEY` expires a key, and `lock/NAME` a lock.
    timers: Timers,
    /// Wakes the watchers of this process. It is no part of the state.
    pub changed: watch::Sender<()>,
}

impl Store {
    pub fn get(&self, key: &str) -> Option<Entry> {
        self.state.entries.get(key).cloned()
    }

    /// The changes after a revision. `None`: some may be forgotten.
    pub fn changes(&self, prefix: &str, after: u64) -> Option<Vec<Entry>> {
        let wanted = |change: &&Entry| change.revision > after && change.key.starts_with(prefix);
        (after >= self.state.forgotten).then(|| self.state.history.iter().filter(wanted).cloned().collect())
    }

    pub fn revision(&self) -> u64 {
        self.state.revision
    }

    fn write(&mut self, key: String, value: Option<String>, options: &WriteOptions) -> Reply {
        let State { revision, entries, locks, history, forgotten } = &mut self.state;
        let current = entries.get(&key).map_or(0, |entry| entry.revision);
        if options.if_revision.is_some_and(|expected| expected != current) {
            return Reply::Conflict(format!("the key has revision {current}"));
        }
        if options.token.is_some_and(|token| !locks.values().any(|lock| lock.token == token)) {
            return Reply::Conflict("no lock is held with this token".into());
        }
        let timer = format!("key/{key}");
        match options.ttl_ms.filter(|_| value.is_some()) {
            Some(ttl) => self.timers.set(timer.as_bytes(), Duration::from_millis(ttl)),
            None => _ = self.timers.cancel(timer.as_bytes()),
        }
        *revision += 1;
        let entry = Entry { key: key.clone(), value, revision: *revision };
        if history.len() == HISTORY {
            *forgotten = history.pop_front().map_or(0, |oldest| oldest.revision);
        }
        history.push_back(entry.clone());
        match entry.value {
            Some(_) => entries.insert(key, entry),
            None => entries.remove(&key),
        };
        self.changed.send_replace(());
        Reply::Revision(*revision)
    }

    fn lock(&mut self, name: String, owner: String, ttl: Duration) -> Reply {
        let State { revision, locks, .. } = &mut self.state;
        let lock = locks.entry(name.clone()).or_insert_with(|| {
            *revision += 1;
            Lock { owner: owner.clone(), token: *revision }
        });
        if lock.owner != owner {
            return Reply::Conflict(format!("{} holds the lock", lock.owner));
        }
        self.timers.set(format!("lock/{name}").as_bytes(), ttl);
        Reply::Token(lock.token)
    }

    fn unlock(&mut self, name: &str, token: u64) -> Reply {
        if self.state.locks.get(name).is_none_or(|lock| lock.token != token) {
            return Reply::Conflict("the lock is not held with this token".into());
        }
        self.state.locks.remove(name);
        self.timers.cancel(format!("lock/{name}").as_bytes());
        Reply::Token(token)
    }
}

impl StateMachine for Store {
    fn apply(&mut self, command: &Value<'_>, reply: &mut Vec<u8>) {
        let answer = match serde_json::from_slice(command.bytes) {
            Ok(Command::Write { key, value, options }) => self.write(key, value, &options),
            Ok(Command::Lock { name, owner, ttl_ms }) => {
                self.lock(name, owner, Duration::from_millis(ttl_ms))
            }
            Ok(Command::Unlock { name, token }) => self.unlock(&name, token),
            // Any client of the cluster can submit any bytes, and a panic would end every replica.
            Err(_) => Reply::Conflict("this is no command".into()),
        };
        *reply = to_json(&answer);
    }

    fn timers(&mut self) -> Option<&mut Timers> {
        Some(&mut self.timers)
    }

    fn on_timer(&mut self, timer: &[u8]) {
        match String::from_utf8_lossy(timer).split_once('/') {
            Some(("key", key)) => _ = self.write(key.into(), None, &WriteOptions::default()),
            Some(("lock", name)) => _ = self.state.locks.remove(name),
            _ => unreachable!("the store sets no other timers"),
        }
    }

    /// A large store would update a sum of its entries' hashes instead.
    fn digest(&self) -> Option<u64> {
        Some(twox_hash::XxHash3_64::oneshot(&to_json(&self.state)))
    }

    fn snapshot(&self) -> Option<Snapshot> {
        let state = self.state.clone();
        Some(Box::new(move |to| Ok(serde_json::to_writer(to, &state)?)))
    }

    fn restore(&mut self, from: &mut dyn io::Read) -> io::Result<()> {
        self.state = serde_json::from_reader(from)?;
        self.changed.send_replace(());
        Ok(())
    }
}

pub fn to_json(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("all keys are strings")
}

#[test]
fn replicas_and_snapshots_agree() {
    let command = |random: &mut paxos::testing::Random| {
        let (name, ttl_ms) = (format!("k{}", random.below(4)), random.pick(&[10, 60_000]));
        let options = WriteOptions { ttl_ms: random.pick(&[None, Some(ttl_ms)]), ..WriteOptions::default() };
        to_json(&match random.below(4) {
            0 => Command::Lock { name, owner: random.pick(&["ada", "bob"]).into(), ttl_ms },
            1 => Command::Unlock { name, token: random.below(20) },
            _ => Command::Write {
                key: name,
                value: random.pick(&[None, Some("v")]).map(String::from),
                options,
            },
        })
    };
    paxos::testing::Simulation::new(Store::default, command).seeds(1..=2).run();
}
