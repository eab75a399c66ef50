//! `paxos::testing` passes a correct state machine, and finds the mistakes that users make.

#[allow(dead_code, reason = "only its test runs here, which saves building the example twice")]
#[path = "../../../docs/examples/kv/store.rs"]
mod store;

mod events;
#[path = "../../../docs/examples/locks.rs"]
mod locks;
mod seats;
mod versions;

use paxos::testing::{Random, Simulation, Step};
use paxos::{Snapshot, StateMachine, Timers, Value};
use std::collections::{BTreeMap, HashMap};
use std::io::{self, Read};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, UNIX_EPOCH};

#[derive(Clone, Copy, PartialEq)]
enum Mistake {
    None,
    ReadsWallClock,
    IteratesHashMap,
    OmitsField,
    KeepsOldEntries,
    WritesLiveState,
    PanicsInTimer,
}

/// Keys with the number and the time of their last `put`. They expire after a minute.
struct Store {
    entries: Arc<Mutex<BTreeMap<String, (u64, u64)>>>,
    puts: u64,
    timers: Timers,
    mistake: Mistake,
}

static EXPIRED: AtomicU64 = AtomicU64::new(0);

impl StateMachine for Store {
    fn apply(&mut self, command: &Value<'_>, reply: &mut Vec<u8>) {
        let (verb, key) = str::from_utf8(command.bytes).unwrap().split_once(' ').unwrap();
        let mut entries = self.entries.lock().unwrap();
        match verb {
            "put" => {
                let is_wrong = self.mistake == Mistake::ReadsWallClock;
                let now = if is_wrong { UNIX_EPOCH.elapsed().unwrap() } else { self.timers.now() };
                self.puts += 1;
                entries.insert(key.into(), (self.puts, now.as_secs()));
                self.timers.set(key.as_bytes(), Duration::from_secs(60));
            }
            "delete" => _ = entries.remove(key),
            "evict" if self.mistake == Mistake::IteratesHashMap => {
                let any = entries.clone().into_iter().collect::<HashMap<_, _>>().into_keys().next();
                any.map(|key| entries.remove(&key));
            }
            "evict" => _ = entries.pop_first(),
            _ => reply.extend(format!("{:?}", entries.get(key)).bytes()),
        }
    }

    fn timers(&mut self) -> Option<&mut Timers> {
        Some(&mut self.timers)
    }

    fn on_timer(&mut self, key: &[u8]) {
        let entry = self.entries.lock().unwrap().remove(str::from_utf8(key).unwrap());
        assert!(entry.is_some() || self.mistake != Mistake::PanicsInTimer, "the key is gone");
        EXPIRED.fetch_add(u64::from(self.mistake == Mistake::None), Ordering::Relaxed);
    }

    fn snapshot(&self) -> Option<Snapshot> {
        let puts = if self.mistake == Mistake::OmitsField { 0 } else { self.puts };
        let entries = match self.mistake {
            Mistake::WritesLiveState => Arc::clone(&self.entries),
            _ => Arc::new(Mutex::new(self.entries.lock().unwrap().clone())),
        };
        Some(Box::new(move |to| Ok(serde_json::to_writer(to, &(puts, &*entries.lock().unwrap()))?)))
    }

    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()> {
        let (puts, restored): (u64, BTreeMap<String, (u64, u64)>) = serde_json::from_reader(from)?;
        let mut entries = self.entries.lock().unwrap();
        if self.mistake != Mistake::KeepsOldEntries {
            entries.clear();
        }
        entries.extend(restored);
        self.puts = puts;
        Ok(())
    }
}

fn simulation(mistake: Mistake) -> Simulation {
    let store = move || Store { entries: Arc::default(), puts: 0, timers: Timers::default(), mistake };
    let command = |random: &mut Random| {
        format!("{} k{}", random.pick(&["put", "put", "put", "get", "delete", "evict"]), random.below(8))
    };
    Simulation::new(store, command)
}

#[track_caller]
fn finds(simulation: Simulation, words: &[&str]) {
    let found = simulation.try_run().expect_err("it has a mistake");
    let (seed, text) = (format!("seed {}: ", found.seed()), found.to_string());
    println!("{text}");
    assert!(text.starts_with(&seed) && words.iter().all(|word| text.contains(word)), "{text}");
}

#[test]
fn the_correct_store_passes_and_its_long_timers_fire() {
    simulation(Mistake::None).run();
    assert!(EXPIRED.load(Ordering::Relaxed) > 0);
}

#[test]
fn the_lock_service_passes_with_its_hash_map() {
    use locks::{Command, Locks};
    let command = |random: &mut Random| {
        let (name, owner) = (format!("lock{}", random.below(8)), random.pick(&["ada", "bob"]).into());
        match random.pick(&[None, Some(100), Some(60_000)]) {
            Some(ms) => Command::Acquire { name, owner, lease: Duration::from_millis(ms) },
            None => Command::Release { name, owner },
        }
    };
    let is_fenced = |step: &Step<'_, Locks>| match step.call() {
        Some((Command::Acquire { name, owner, .. }, Ok(token))) if step.after.token > step.before.token => {
            token == step.after.token && step.after.owners[&name] == owner
        }
        _ => step.after.token == step.before.token,
    };
    Simulation::of_service(Locks::default, command)
        .step_invariant("each grant has a new token", is_fenced)
        .seeds(1..=1)
        .run();
}

#[test]
fn reading_the_wall_clock_is_found() {
    // The last replay finds the `put`. But if a second begins during a seed, its audit may find a `get` first.
    let found = simulation(Mistake::ReadsWallClock).try_run().expect_err("it has a mistake").to_string();
    assert!(found.contains("put k") || found.contains("get k"), "{found}");
}

#[test]
fn iterating_a_hash_map_is_found() {
    finds(simulation(Mistake::IteratesHashMap), &["\"evict k"]);
}

#[test]
fn a_field_that_the_snapshot_lacks_is_found() {
    finds(simulation(Mistake::OmitsField), &["\"put k", "snapshot"]);
}

#[test]
fn a_restore_that_keeps_old_entries_is_found() {
    finds(simulation(Mistake::KeepsOldEntries), &["has restored"]);
}

#[test]
fn a_snapshot_that_sees_later_commands_is_found() {
    finds(simulation(Mistake::WritesLiveState), &["while `apply` went on"]);
}

#[test]
fn a_panic_is_reported_with_its_place() {
    finds(simulation(Mistake::PanicsInTimer), &["the key is gone", "kit/main.rs"]);
}
