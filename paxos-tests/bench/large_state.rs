//! What a large typed state costs: `cargo bench -p paxos-tests --features imbl --bench large_state`.
//!
//! `hash` and `imbl` run one node with a million records in that kind of map. One caller changes records for
//! half a minute, while the replica takes its digests and is asked for saves. `wrong` runs three replicas,
//! spoils one, and measures how long that goes unnoticed. Each case has its own process, for its peak memory.

use paxos::{Config, Context, FailureKind, Node, Replica, Service, Typed};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};
use std::{env, fs, process, thread};

const RECORDS: u64 = 1_000_000;
const SAVES: usize = 3;
const BETWEEN_SAVES: Duration = Duration::from_secs(10);
const TIMEOUT: Duration = Duration::from_secs(300);

/// How long each clone of the state took.
static CLONES: Mutex<Vec<Duration>> = Mutex::new(Vec::new());

#[derive(Clone, Serialize, Deserialize)]
struct Item {
    name: String,
    count: u64,
    price: f64,
    tags: Vec<String>,
}

trait Table: Extend<(u64, Item)> + Clone + Default + Serialize + DeserializeOwned + Send + 'static {}
impl Table for HashMap<u64, Item> {}
#[cfg(feature = "imbl")]
impl Table for imbl::OrdMap<u64, Item> {}

#[derive(Default, Serialize, Deserialize)]
struct Inventory<T> {
    items: T,
    #[serde(skip)]
    is_faulty: bool,
}

#[derive(Serialize, Deserialize)]
enum Command {
    Put { first: u64, count: u64 },
    Spoil,
}

impl<T: Clone> Clone for Inventory<T> {
    fn clone(&self) -> Inventory<T> {
        let begun = Instant::now();
        let items = self.items.clone();
        CLONES.lock().unwrap().push(begun.elapsed());
        Inventory { items, ..*self }
    }
}

impl<T: Table> Service for Inventory<T> {
    type Command = Command;
    type Reply = ();

    fn apply(&mut self, command: Command, _: &mut Context<Self>) {
        let (first, count) = match command {
            Command::Put { first, count } => (first, count),
            Command::Spoil => (RECORDS, self.is_faulty.into()),
        };
        self.items.extend(records(first, count));
    }

    fn on_restore(&mut self, previous: Self) {
        self.is_faulty = previous.is_faulty;
    }
}

fn main() {
    match env::args().nth(1).as_deref() {
        Some("hash") => measure_pauses::<HashMap<_, _>>("HashMap"),
        #[cfg(feature = "imbl")]
        Some("imbl") => measure_pauses::<imbl::OrdMap<_, _>>("imbl::OrdMap"),
        #[cfg(not(feature = "imbl"))]
        Some("imbl") => println!("The persistent map needs `--features imbl`."),
        Some("wrong") => measure_detection(),
        _ => {
            for case in ["hash", "imbl", "wrong"] {
                assert!(
                    process::Command::new(env::current_exe().unwrap()).arg(case).status().unwrap().success()
                );
            }
        }
    }
}

fn measure_pauses<T: Table>(name: &str) {
    // The log is in memory, so that no call waits for a disk that is busy with a snapshot.
    let (log, snapshots) = (tempfile::tempdir_in("/dev/shm").unwrap(), tempfile::tempdir().unwrap());
    let node = Node::open(&Config::single_node(), 1, &log).unwrap();
    std::os::unix::fs::symlink(&snapshots, log.path().join("replica")).unwrap();
    let replica = node.service(Inventory::<T>::default()).unwrap();
    replica.execute(&Command::Put { first: 0, count: 0 }, TIMEOUT).unwrap();
    let (empty, state) = (mebibytes("VmRSS:"), size_of_state::<T>());
    replica.execute(&Command::Put { first: 0, count: RECORDS }, TIMEOUT).unwrap();
    replica.read(TIMEOUT, |_| CLONES.lock().unwrap().clear()).unwrap();
    let mut calls = Vec::new();
    thread::scope(|scope| {
        let saver = scope.spawn(|| {
            for _ in 0..SAVES {
                thread::sleep(BETWEEN_SAVES);
                replica.save(TIMEOUT).unwrap();
            }
        });
        while !saver.is_finished() {
            let (first, begun) = (calls.len() as u64 * 7919 % RECORDS, Instant::now());
            replica.execute(&Command::Put { first, count: 1 }, TIMEOUT).unwrap();
            calls.push(begun.elapsed());
            thread::sleep(Duration::from_millis(1));
        }
    });
    let (clones, peak) = (CLONES.lock().unwrap().clone(), mebibytes("VmHWM:") - empty);
    let [call, clone] = [&calls, &clones].map(|times| *times.iter().max().unwrap());
    println!(
        "{name}: the longest of {} calls took {call:.1?}, and the longest of {} clones {clone:.1?}; the state has \
         {state:.0} MiB, and the peak is {:.2} times that",
        calls.len(),
        clones.len(),
        peak / state
    );
}

/// In MiB. A replica may hold a copy at any time, so this builds a state of its own.
fn size_of_state<T: Table>() -> f64 {
    let (before, mut items) = (mebibytes("VmRSS:"), T::default());
    items.extend(records(0, RECORDS));
    let size = mebibytes("VmRSS:") - before;
    drop(std::hint::black_box(items));
    paxos_engine::heap::release_free_pages();
    size
}

fn measure_detection() {
    let (directory, config) = (tempfile::tempdir().unwrap(), Config::single_node());
    let _node = Node::open(&config, 1, directory.path().join("node")).unwrap();
    let replicas = [2, 3, 4].map(|id| {
        let state = Inventory { items: HashMap::new(), is_faulty: id == 4 };
        Replica::open(&config, id, directory.path().join(id.to_string()), Typed::new(state)).unwrap()
    });
    replicas[0].execute(&Command::Put { first: 0, count: RECORDS }, TIMEOUT).unwrap();
    replicas[0].save(TIMEOUT).unwrap();
    let megabytes = fs::metadata(directory.path().join("2/snapshot")).unwrap().len() / 1_000_000;
    replicas[2].execute(&Command::Spoil, TIMEOUT).unwrap();
    let begun = Instant::now();
    assert_eq!(replicas[2].wait_failure(TIMEOUT).unwrap().kind(), FailureKind::Diverged);
    println!("a wrong replica with a snapshot of {megabytes} MB stopped after {:.1?}", begun.elapsed());
}

fn records(first: u64, count: u64) -> impl Iterator<Item = (u64, Item)> {
    (first..first + count).map(move |key| {
        let tags = vec!["in the warehouse".into(), format!("shelf {}", key % 1000)];
        (key, Item { name: format!("article number {key}"), count, price: key as f64 / 4.0, tags })
    })
}

fn mebibytes(field: &str) -> f64 {
    let status = fs::read_to_string("/proc/self/status").unwrap();
    let line = status.lines().find_map(|line| line.strip_prefix(field)).unwrap();
    line.trim().trim_end_matches(" kB").parse::<f64>().unwrap() / 1024.0
}
