//! Callers swap and read the registers of three replicas.
//!
//! The history must be linearizable. With the answers of `read_local` in place of those of `read` it
//! must not be, which shows that the faults and the checker can expose a stale read.

use super::{is_stopped, stop};
use crate::check::history::{self, assert_verdict};
use crate::check::progress::{self, Stream};
use crate::cluster::Cluster;
use crate::faults::{Fault, Kind};
use crate::process::TIMEOUT;
use crate::sandbox::say;
use crate::service::{self, Connection, KEYS};
use Request::{Read, ReadLocal, Swap};
use fastrand::Rng;
use porcupine_rs::{CheckResult, Model, Operation};
use std::collections::HashSet;
use std::thread;
use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Request {
    Swap,
    Read,
    ReadLocal,
}

pub fn run(cluster: &mut Cluster, faults: impl FnOnce(&mut Cluster)) {
    let (mut random, mut callers) = (Rng::with_seed(cluster.options.seed), Vec::new());
    for id in 1..=3 {
        // A reader never waits for a swap of its own, so it also reads while its replica is cut off.
        for request in [Swap, Swap, Read, Read, ReadLocal] {
            let (stream, random) =
                (Stream::add(cluster, cluster.find(&format!("replica{id}"))), random.fork());
            callers.push(thread::spawn(move || call(id, request, (random, PACE), &stream)));
        }
    }
    progress::await_steps(cluster, 20);

    // Replica 3 is certain to be stale once the others have written without it. Its local reader has
    // the last stream.
    let partition = Fault { kind: Kind::Isolate, hosts: cluster.find("replica3"), percent: 0 };
    partition.strike(cluster);
    for streams in [0..10, 14..15] {
        let is_reached = progress::goal(&cluster.streams[streams], 20);
        cluster.wait("answers while replica 3 is cut off", TIMEOUT, |_| is_reached());
    }
    partition.repair(cluster);

    faults(cluster);
    stop();
    cluster.wait("the last answers", 2 * TIMEOUT, |_| callers.iter().all(|caller| caller.is_finished()));
    service::agreed_state(cluster);
    let history = Vec::from_iter(callers.into_iter().flat_map(|caller| caller.join().unwrap()));
    let linearizable = without(ReadLocal, &history);
    assert_verdict(&linearizable, CheckResult::Ok);
    assert_verdict(&without(Read, &history), CheckResult::Illegal);
    say(&format!("{} operations are linearizable; with read_local they are not", linearizable.len()));
}

/// A caller pauses for up to this many milliseconds between two calls.
pub const PACE: u64 = 20;

/// Repeats one kind of request at one replica.
pub fn call(
    id: u16,
    request: Request,
    (mut random, pace): (Rng, u64),
    stream: &Stream,
) -> Vec<Operation<Register>> {
    let (mut history, mut open) = (Vec::new(), None);
    while !is_stopped() {
        thread::sleep(Duration::from_millis(random.u64(..pace)));
        let Some(mut connection) = open.take().or_else(|| Connection::open(id)) else { continue };
        let (key, call_time) = (random.usize(..KEYS), history::tick());
        let seen = match request {
            Swap => connection.call(&format!("{key} {call_time}")),
            Read => connection.read().map(|state| state.values[key]),
            ReadLocal => connection.read_local().map(|state| state.values[key]),
        };
        let access = Access { request, key, seen, written: (request == Swap).then_some(call_time as u64) };
        history.push(history::operation(call_time, access, seen.is_some()));
        if seen.is_some() {
            stream.advance();
            open = Some(connection);
        }
    }
    history
}

/// An unanswered swap whose value nobody saw can always take effect last. Leaving it out too does not
/// change the verdict, and halves the search.
pub fn without(request: Request, history: &[Operation<Register>]) -> Vec<Operation<Register>> {
    let kept = history.iter().filter(|each| each.op.request != request);
    let seen: HashSet<u64> = kept.clone().filter_map(|each| each.op.seen).collect();
    let matters =
        |access: &Access| access.seen.is_some() || access.written.is_some_and(|new| seen.contains(&new));
    kept.filter(|each| matters(&each.op)).cloned().collect()
}

/// A read or a swap of one register. No two swaps write the same value.
#[derive(Clone, Debug)]
pub struct Access {
    request: Request,
    key: usize,
    /// `None` if no reply came.
    seen: Option<u64>,
    written: Option<u64>,
}

/// The sequential specification.
#[derive(Clone, Debug)]
pub struct Register;

impl Model for Register {
    type State = u64;
    type Op = Access;
    type Metadata = ();

    fn partition_operations(history: &[Operation<Self>]) -> Vec<Vec<Operation<Self>>> {
        history::by_key(history, |access| access.key)
    }

    fn init() -> u64 {
        0
    }

    fn step(value: &u64, access: &Access) -> (bool, u64) {
        (access.seen.is_none_or(|seen| seen == *value), access.written.unwrap_or(*value))
    }
}
