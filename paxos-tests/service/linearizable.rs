//! Records what the callers of three replicas see under kills, pauses and partitions.
//!
//! The history must be linearizable. With the answers of `read_local` in place of those of `read` it
//! must not be, which shows that the faults and the checker can expose a stale read.

use crate::history::{Access, Register, assert_verdict};
use crate::process::{self, Process, command, wait_for};
use crate::registers::{Connection, KEYS};
use fastrand::Rng;
use porcupine_rs::{CheckResult, Operation};
use rustix::process::Signal;
use std::collections::BTreeSet;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering::SeqCst};
use std::thread::{self, JoinHandle};
use std::time::Duration;

#[derive(Clone, Copy, Debug)]
enum Fault {
    Kill,
    Pause,
    Partition,
}

#[derive(Clone, Copy, PartialEq)]
enum Request {
    Swap,
    Read,
    ReadLocal,
}

/// `namespaces`: one for each process, whose name they end with. Together these are three acceptors,
/// three proposers and three replicas. The n-th is linked to the bridge `br0` by `portN`, and the
/// bridge `br1` is empty.
pub fn run(seed: u64, faults: usize, namespaces: &[&str]) {
    let mut random = Rng::with_seed(seed);
    let mut hosts: Vec<Host> = namespaces.iter().enumerate().map(|(at, name)| Host::new(at, name)).collect();
    let host_of: Vec<usize> =
        (0..9).map(|role| hosts.iter().position(|host| host.has(role)).unwrap()).collect();
    let shared = Arc::new(Shared::default());
    let mut callers = Vec::new();
    for replica in 1..=3 {
        // A reader never waits for a swap of its own, so it also reads while its replica is cut off.
        for request in [Request::Swap, Request::Swap, Request::Read, Request::Read, Request::ReadLocal] {
            callers.push(Caller::start(
                callers.len() as u32,
                replica,
                request,
                random.fork(),
                shared.clone(),
            ));
        }
    }
    await_answers(&mut hosts, &callers, |_| true);

    // Replica 3 is certain to be stale once the others have written without it.
    hosts[host_of[8]].strike(Fault::Partition);
    await_answers(&mut hosts, &callers, |caller| caller.replica != 3);
    await_answers(&mut hosts, &callers, |caller| caller.request == Request::ReadLocal);
    hosts[host_of[8]].heal(Fault::Partition);

    for fault in [Fault::Kill, Fault::Pause, Fault::Partition].into_iter().cycle().take(faults) {
        let role = 3 * random.usize(..3);
        let victims: Vec<usize> = match random.u8(..4) {
            0 => (role..role + 3).collect(),
            // The preferred leader, with a minority of the acceptors and a replica.
            1 => vec![random.usize(..3), 3, random.usize(6..9)],
            count => random.choose_multiple(0..9, count.into()),
        };
        let victims: BTreeSet<usize> = victims.into_iter().map(|role| host_of[role]).collect();
        eprintln!("{fault:?} {:?}", victims.iter().map(|at| &hosts[*at].name).collect::<Vec<_>>());
        victims.iter().for_each(|at| hosts[*at].strike(fault));
        thread::sleep(Duration::from_millis(random.u64(50..800)));
        victims.iter().for_each(|at| hosts[*at].heal(fault));
        // Otherwise the next fault hits a cluster that is still recovering.
        if random.bool() {
            await_answers(&mut hosts, &callers, |_| true);
        }
    }
    await_answers(&mut hosts, &callers, |_| true);
    shared.is_over.store(true, SeqCst);
    let records: Vec<_> =
        callers.into_iter().map(|each| (each.request, each.thread.join().unwrap())).collect();
    drop(hosts);

    let without = |request| -> Vec<_> {
        records.iter().filter(|record| record.0 != request).flat_map(|record| record.1.clone()).collect()
    };
    let history = without(Request::ReadLocal);
    let answered = history.iter().filter(|each| each.op.seen.is_some()).count();
    assert_verdict(history, CheckResult::Ok);
    assert_verdict(without(Request::Read), CheckResult::Illegal);
    println!("{answered} operations under {faults} faults are linearizable; with read_local they are not");
}

/// Waits until each of these callers has got some more answers.
#[track_caller]
fn await_answers(hosts: &mut [Host], callers: &[Caller], which: impl Fn(&&Caller) -> bool) {
    let goals: Vec<_> =
        callers.iter().filter(which).map(|each| (each, each.answers.load(SeqCst) + 20)).collect();
    for (caller, goal) in goals {
        wait_for(&format!("answers from replica {}", caller.replica), || {
            hosts.iter_mut().for_each(|host| host.process.assert_runs());
            (caller.answers.load(SeqCst) >= goal).then_some(())
        });
    }
}

/// A network namespace with one process.
struct Host {
    name: String,
    port: usize,
    command: Command,
    process: Process,
}

impl Host {
    fn new(at: usize, namespace: &str) -> Host {
        let name = namespace.rsplit('-').next().unwrap().to_string();
        let (role, id) = name.split_at(name.len() - 1);
        let inner = match role {
            "replica" => command(&format!("service replica {id} paxos.conf disks/replica{id}")),
            "service" => command(&format!("service node {id} paxos.conf disks/acceptor{id}")),
            _ => command(&format!("paxos {role} {id} paxos.conf")),
        };
        let mut command = command(&format!("nsenter --net=/run/netns/{namespace}"));
        command.arg(inner.get_program()).args(inner.get_args());
        Host { process: Process::start(&name, &mut command), name, port: at + 1, command }
    }

    /// `role` counts the acceptors, then the proposers, then the replicas, from 0.
    fn has(&self, role: usize) -> bool {
        let kinds: [&[&str]; 3] =
            [&["acceptor", "node", "service"], &["proposer", "node", "service"], &["replica", "service"]];
        kinds[role / 3].iter().any(|kind| self.name == format!("{kind}{}", role % 3 + 1))
    }

    fn strike(&mut self, fault: Fault) {
        match fault {
            Fault::Kill => self.process.signal(Signal::KILL),
            Fault::Pause => self.process.signal(Signal::STOP),
            Fault::Partition => process::run(&format!("ip link set port{} master br1", self.port)),
        }
    }

    fn heal(&mut self, fault: Fault) {
        match fault {
            Fault::Kill => {
                self.process.wait();
                self.process = Process::start(&self.name, &mut self.command);
            }
            Fault::Pause => self.process.signal(Signal::CONT),
            Fault::Partition => process::run(&format!("ip link set port{} master br0", self.port)),
        }
    }
}

#[derive(Default)]
struct Shared {
    /// Ticks at each request and reply, so it orders them as real time does.
    clock: AtomicI64,
    is_over: AtomicBool,
}

/// A thread that repeats one kind of request at one replica.
struct Caller {
    replica: u16,
    request: Request,
    answers: Arc<AtomicU64>,
    thread: JoinHandle<Vec<Operation<Register>>>,
}

impl Caller {
    fn start(id: u32, replica: u16, request: Request, mut random: Rng, shared: Arc<Shared>) -> Caller {
        let answers = Arc::new(AtomicU64::new(0));
        let counter = answers.clone();
        let thread = thread::spawn(move || {
            let (mut history, mut open) = (Vec::new(), None);
            while !shared.is_over.load(SeqCst) {
                thread::sleep(Duration::from_millis(random.u64(..20)));
                let Some(mut connection) = open.take().or_else(|| Connection::open(replica)) else {
                    continue;
                };
                let (key, call_time) = (random.usize(..KEYS), shared.clock.fetch_add(1, SeqCst));
                let value = call_time as u64 + 1;
                let seen = match request {
                    Request::Swap => connection.call(&format!("{key} {value}")),
                    Request::Read => connection.read().map(|state| state.values[key]),
                    Request::ReadLocal => connection.read_local().map(|state| state.values[key]),
                };
                // An unanswered swap may take effect at any later time.
                let mut return_time = i64::MAX;
                if seen.is_some() {
                    return_time = shared.clock.fetch_add(1, SeqCst);
                    counter.fetch_add(1, SeqCst);
                    open = Some(connection);
                }
                let op = Access { key, seen, written: (request == Request::Swap).then_some(value) };
                history.push(Operation { client_id: Some(id), call_time, return_time, op, metadata: None });
            }
            history
        });
        Caller { replica, request, answers, thread }
    }
}
