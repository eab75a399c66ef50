//! Records what HTTP clients of the key-value example see under kills, pauses and partitions, while
//! node 1 has a wrong clock: `kv-check KV SEED FAULTS SKEW NAMESPACE...`. `run_kv.sh` sets up the hosts.
//!
//! Clients repeat each request at other nodes until it is answered. With request ids the history must be
//! linearizable. Without them it must not be, which shows that the test can expose a double write.

mod client;
mod history;
#[allow(dead_code, reason = "the runs of the service need more of it")]
#[path = "../service/process.rs"]
mod process;

use client::Client;
use fastrand::Rng;
use history::{Access, KEYS, Key};
use porcupine_rs::{CheckResult, Operation};
use process::{Process, TIMEOUT, command, wait_for};
use rustix::process::Signal;
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering::SeqCst};
use std::thread;
use std::time::{Duration, Instant};

const LEASE: Duration = Duration::from_millis(900);
/// How early a timer may fire, as `docs/program/services.md` states.
const BOUND: Duration = Duration::from_millis(500);

/// Ticks at each request and reply, so it orders them as real time does.
static CLOCK: AtomicI64 = AtomicI64::new(1);
static IS_OVER: AtomicBool = AtomicBool::new(false);
static ANSWERS: AtomicU64 = AtomicU64::new(0);
static GRANTS: AtomicU64 = AtomicU64::new(0);

struct Grant {
    token: u64,
    asked: Instant,
    answered: Instant,
}

fn main() {
    let arguments: Vec<String> = std::env::args().collect();
    let [_, kv, seed, faults, skew, namespaces @ ..] = &arguments[..] else {
        panic!("see the top of main.rs")
    };
    let (mut random, faults) = (Rng::with_seed(seed.parse().unwrap()), faults.parse().unwrap());
    let mut hosts: Vec<Host> =
        (1..).zip(namespaces).map(|(id, name)| Host::new(id, name, kv, skew)).collect();
    let mut client = |has_ids| Client::new(namespaces, has_ids, random.fork());
    let safe = [(); 6].map(|()| client(true)).map(|client| thread::spawn(|| use_keys(client)));
    let careless = client(false);
    let careless = thread::spawn(|| use_keys(careless));
    let lockers = [(); 2].map(|()| client(true)).map(|client| thread::spawn(|| take_locks(client)));

    await_progress(&mut hosts, &GRANTS, 1);
    for fault in [Fault::Kill, Fault::Partition, Fault::Pause].into_iter().cycle().take(faults) {
        let count = if random.u8(..4) == 0 { random.usize(2..=3) } else { 1 };
        let victims = random.choose_multiple(0..3, count);
        eprintln!("{fault:?} {victims:?}");
        victims.iter().for_each(|at| hosts[*at].strike(fault));
        thread::sleep(Duration::from_millis(random.u64(300..1200)));
        victims.iter().for_each(|at| hosts[*at].heal(fault));
        await_progress(&mut hosts, &ANSWERS, 30);
    }
    await_progress(&mut hosts, &GRANTS, 2);
    IS_OVER.store(true, SeqCst);

    let (safe, careless) = (safe.map(|thread| thread.join().unwrap()).concat(), careless.join().unwrap());
    let mut grants: Vec<Grant> = lockers.into_iter().flat_map(|thread| thread.join().unwrap()).collect();
    drop(hosts);
    assert_eq!(porcupine_rs::check_operations_timeout(&safe, TIMEOUT), CheckResult::Ok);
    assert_eq!(porcupine_rs::check_operations_timeout(&careless, TIMEOUT), CheckResult::Illegal);
    grants.sort_by_key(|grant| grant.token);
    let shortest =
        grants.windows(2).map(|pair| pair[1].answered.duration_since(pair[0].asked)).min().unwrap();
    assert!(shortest >= LEASE - BOUND, "a lease of {LEASE:?} has ended after {shortest:?}");
    println!(
        "{} operations under {faults} faults are linearizable, and not without request ids; \
         with a clock at {skew} the shortest of {} leases of {LEASE:?} lasted {shortest:.0?}",
        safe.len(),
        grants.len() - 1
    );
}

fn use_keys(mut client: Client) -> Vec<Operation<Key>> {
    let (mut history, mut revisions) = (Vec::new(), [0; KEYS]);
    while !IS_OVER.load(SeqCst) {
        thread::sleep(Duration::from_millis(client.random.u64(..20)));
        let (key, call_time) = (client.random.usize(..KEYS), CLOCK.fetch_add(1, SeqCst));
        let path = format!("/keys/{}{key}", if client.has_ids { "safe" } else { "careless" });
        let access = if client.has_ids && client.random.u8(..3) == 0 {
            let entry = client.request("GET", &path, "");
            revisions[key] = entry["revision"].as_u64().unwrap_or(0);
            Access::Get {
                value: entry["value"].as_str().map_or(0, |value| value.parse().unwrap()),
                revision: revisions[key],
            }
        } else {
            let expected = (!client.has_ids || client.random.bool()).then_some(revisions[key]);
            let query = expected.map_or(String::new(), |revision| format!("?if_revision={revision}"));
            let revision =
                client.request("PUT", &(path + &query), &call_time.to_string())["revision"].as_u64();
            revisions[key] = revision.unwrap_or(revisions[key]);
            Access::Put { value: call_time, expected, revision }
        };
        let return_time = CLOCK.fetch_add(1, SeqCst);
        history.push(Operation {
            client_id: None,
            call_time,
            return_time,
            op: (key, access),
            metadata: None,
        });
        ANSWERS.fetch_add(1, SeqCst);
    }
    history
}

/// Each try has a new owner, so only expiry frees the lock.
fn take_locks(mut client: Client) -> Vec<Grant> {
    let mut grants = Vec::new();
    while !IS_OVER.load(SeqCst) {
        thread::sleep(Duration::from_millis(client.random.u64(..40)));
        let path = format!("/locks/lock?owner={}&ttl_ms={}", CLOCK.fetch_add(1, SeqCst), LEASE.as_millis());
        let asked = Instant::now();
        if let Some(token) = client.request("POST", &path, "")["token"].as_u64() {
            grants.push(Grant { token, asked, answered: Instant::now() });
            GRANTS.fetch_add(1, SeqCst);
        }
    }
    grants
}

#[track_caller]
fn await_progress(hosts: &mut [Host], counter: &AtomicU64, more: u64) {
    let goal = counter.load(SeqCst) + more;
    wait_for("answers", || {
        hosts.iter_mut().for_each(|host| host.process.assert_runs());
        (counter.load(SeqCst) >= goal).then_some(())
    });
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    Kill,
    Pause,
    Partition,
}

/// A network namespace with one node. `portN` links it to the bridge `br0`, and `br1` is empty.
struct Host {
    id: u16,
    command: Command,
    process: Process,
}

impl Host {
    fn new(id: u16, namespace: &str, kv: &str, skew: &str) -> Host {
        let mut command = command(&format!("nsenter --net=/run/netns/{namespace}"));
        command.args([kv, &id.to_string(), "paxos.conf"]);
        if id == 1 {
            let library = std::env::var("FAKETIME_LIBRARY").expect("the script sets it");
            command.envs([
                ("LD_PRELOAD", &*library),
                ("FAKETIME", skew),
                ("FAKETIME_DONT_FAKE_MONOTONIC", "1"),
            ]);
        }
        Host { id, process: Process::start(&format!("node{id}"), &mut command), command }
    }

    fn strike(&mut self, fault: Fault) {
        match fault {
            Fault::Kill => self.process.signal(Signal::KILL),
            Fault::Pause => self.process.signal(Signal::STOP),
            Fault::Partition => process::run(&format!("ip link set port{} master br1", self.id)),
        }
    }

    fn heal(&mut self, fault: Fault) {
        match fault {
            Fault::Kill => {
                self.process.wait();
                self.process = Process::start(&format!("node{}", self.id), &mut self.command);
            }
            Fault::Pause => self.process.signal(Signal::CONT),
            Fault::Partition => process::run(&format!("ip link set port{} master br0", self.id)),
        }
    }
}
