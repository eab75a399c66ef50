//! The replicated state: keys and locks. Each change of a key is an event. It knows nothing of HTTP.

use paxos::{Context, Rejection, Service};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Command {
    /// Sets a key, or deletes it if there is no value.
    Write {
        key: String,
        value: Option<String>,
        /// Compare-and-swap: the key must have this revision. A missing key has 0.
        if_revision: Option<u64>,
        ttl_ms: Option<u64>,
        /// Fencing: a lock must still be held with this token.
        token: Option<u64>,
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

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Reply {
    Revision(u64),
    Token(u64),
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

/// The timer `key/KEY` expires a key, and `lock/NAME` a lock.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Store {
    /// Counts writes and grants of locks, so it also serves as a fencing token.
    revision: u64,
    entries: BTreeMap<String, Entry>,
    locks: BTreeMap<String, Lock>,
}

impl Service for Store {
    type Command = Command;
    type Reply = Reply;
    const HAS_TIMERS: bool = true;
    const HAS_EVENTS: bool = true;
    // Snapshots of release 0.4 have the changes in the state.
    const RETIRED: &[&str] = &["Store.history", "Store.forgotten"];

    fn check(&self, command: &Command, _: &Context<Self>) -> Result<(), Rejection> {
        match command {
            Command::Write { key, if_revision, token, .. } => self.check_write(key, *if_revision, *token),
            Command::Lock { name, owner, .. } => match self.locks.get(name) {
                Some(lock) if lock.owner != *owner => Err(format!("{} holds the lock", lock.owner).into()),
                _ => Ok(()),
            },
            Command::Unlock { name, token } => match self.locks.get(name) {
                Some(lock) if lock.token == *token => Ok(()),
                _ => Err("the lock is not held with this token".into()),
            },
        }
    }

    fn apply(&mut self, command: Command, context: &mut Context<Self>) -> Reply {
        match command {
            Command::Write { key, value, ttl_ms, .. } => {
                let timer = format!("key/{key}");
                match ttl_ms.filter(|_| value.is_some()) {
                    Some(ttl) => context.set_timer(&timer, Duration::from_millis(ttl)),
                    None => _ = context.cancel_timer(&timer),
                }
                Reply::Revision(self.write(key, value, context))
            }
            Command::Lock { name, owner, ttl_ms } => {
                let token = self.lock(&name, owner);
                context.set_timer(&format!("lock/{name}"), Duration::from_millis(ttl_ms));
                Reply::Token(token)
            }
            Command::Unlock { name, token } => {
                self.locks.remove(&name);
                context.cancel_timer(&format!("lock/{name}"));
                Reply::Token(token)
            }
        }
    }

    fn on_timer(&mut self, timer: &str, context: &mut Context<Self>) {
        match timer.split_once('/') {
            Some(("key", key)) => _ = self.write(key.into(), None, context),
            Some(("lock", name)) => _ = self.locks.remove(name),
            _ => unreachable!("the store sets no other timers"),
        }
    }
}

impl Store {
    pub fn get(&self, key: &str) -> Option<Entry> {
        self.entries.get(key).cloned()
    }

    fn check_write(&self, key: &str, if_revision: Option<u64>, token: Option<u64>) -> Result<(), Rejection> {
        let current = self.entries.get(key).map_or(0, |entry| entry.revision);
        if if_revision.is_some_and(|expected| expected != current) {
            let reason = format!("the key has revision {current}");
            return Err(Rejection::new("other-revision", reason).with_data(&current));
        }
        if token.is_some_and(|token| !self.locks.values().any(|lock| lock.token == token)) {
            return Err("no lock is held with this token".into());
        }
        Ok(())
    }

    /// Returns the new revision.
    fn write(&mut self, key: String, value: Option<String>, context: &mut Context<Self>) -> u64 {
        self.revision += 1;
        let entry = Entry { key: key.clone(), value, revision: self.revision };
        context.emit(&key, &entry);
        match entry.value {
            Some(_) => self.entries.insert(key, entry),
            None => self.entries.remove(&key),
        };
        self.revision
    }

    /// Returns the token.
    fn lock(&mut self, name: &str, owner: String) -> u64 {
        let lock = self.locks.entry(name.into()).or_insert_with(|| {
            self.revision += 1;
            Lock { owner, token: self.revision }
        });
        lock.token
    }
}

#[test]
fn a_key_expires_and_subscribers_hear_of_it() {
    let write = |if_revision| Command::Write {
        key: "job".into(),
        value: Some("print".into()),
        if_revision,
        ttl_ms: Some(60_000),
        token: None,
    };
    let mut store = paxos::testing::Fixture::new(Store::default());
    store.execute(&write(None)).unwrap();
    let rejection = store.execute(&write(Some(7))).err().unwrap();
    assert_eq!((rejection.code(), rejection.data()), (Some("other-revision"), Ok(1)));
    store.advance(Duration::from_secs(59));
    assert!(store.state().get("job").is_some());
    store.advance(Duration::from_secs(1));
    let values = store.take_events().into_iter().map(|event| event.value::<Entry>().unwrap().value);
    assert!(values.eq([Some("print".into()), None]));
}

#[test]
fn replicas_and_snapshots_agree() {
    let command = |random: &mut paxos::testing::Random| {
        let (name, ttl_ms) = (format!("k{}", random.below(4)), random.pick(&[10, 60_000]));
        match random.below(4) {
            0 => Command::Lock { name, owner: random.pick(&["ada", "bob"]).into(), ttl_ms },
            1 => Command::Unlock { name, token: random.below(20) },
            _ => Command::Write {
                key: name,
                value: random.pick(&[None, Some("v")]).map(String::from),
                if_revision: None,
                ttl_ms: random.pick(&[None, Some(ttl_ms)]),
                token: None,
            },
        }
    };
    paxos::testing::Simulation::of_service(Store::default, command)
        .invariant("no token is from the future", |store: &Store| {
            store.locks.values().all(|lock| lock.token <= store.revision)
        })
        .seeds(1..=2)
        .run();
}
