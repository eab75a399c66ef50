//! Typed calls with each codec against byte calls: `cargo bench -p paxos-tests --bench typed`.
//!
//! All deposit into named accounts on three nodes without disks, in one process. The byte service has the
//! cheapest possible format, and no digest. Rounds alternate, and each line gives their medians. Under
//! `cargo test` there are few calls, and the goal is not judged.
//!
//! `scripts/versus.sh` compiles this file with the libraries of two commits, and runs it with `--serve`.
//! So it may use only what release 0.6.0 offers.

mod subscribers;

use paxos::{Codec, Config, Context, Node, Replica, Service, Snapshot, StateMachine, Typed, Value};
use serde::{Deserialize, Serialize};
use std::collections::{HashMap, VecDeque};
use std::hint::black_box;
use std::net::UdpSocket;
use std::time::{Duration, Instant};

const GOAL: f64 = 0.8;
const ACCOUNTS: u64 = 100;
const RECEIPT_BYTES: usize = 1024;
const TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone, Default, Serialize, Deserialize)]
struct Bank<const IS_BINARY: bool = false>(HashMap<String, u64>);

#[derive(Serialize, Deserialize)]
enum Command {
    Deposit { account: String, amount: u64 },
    Document { account: String, amount: u64, receipt: Vec<u8> },
}

impl<const IS_BINARY: bool> Service for Bank<IS_BINARY> {
    type Command = Command;
    type Reply = u64;
    const CODEC: Codec = if IS_BINARY { Codec::MessagePack } else { Codec::Json };
    const IS_NONBLOCKING: bool = true;

    fn apply(&mut self, command: Command, _: &mut Context<Self>) -> u64 {
        let (Command::Deposit { account, amount } | Command::Document { account, amount, .. }) =
            black_box(command);
        self.deposit(account, amount)
    }
}

impl StateMachine for Bank {
    fn apply(&mut self, command: &Value<'_>, reply: &mut Vec<u8>) {
        let (amount, rest) = command.bytes.split_first_chunk().unwrap();
        let account = &rest[..rest.len() % RECEIPT_BYTES];
        let balance = self.deposit(str::from_utf8(account).unwrap().into(), u64::from_le_bytes(*amount));
        reply.extend_from_slice(&balance.to_le_bytes());
    }

    fn snapshot(&self) -> Option<Snapshot> {
        let bank = self.clone();
        Some(Box::new(move |to| Ok(serde_json::to_writer(to, &bank)?)))
    }

    fn is_nonblocking(&self) -> bool {
        true
    }
}

impl<const IS_BINARY: bool> Bank<IS_BINARY> {
    fn deposit(&mut self, account: String, amount: u64) -> u64 {
        let balance = self.0.entry(account).or_default();
        *balance += amount;
        *balance
    }
}

/// Takes the number of calls in flight and of all calls, and returns the calls per second.
type Meter<'a> = &'a mut dyn FnMut(usize, u64) -> f64;

/// Starts a cluster whose commands carry this receipt, and lends its meter to the function.
type Contender = fn(&[u8], &mut dyn FnMut(Meter<'_>));

const CONTENDERS: [(&str, Contender); 3] =
    [("bytes", with_bytes), ("json", with_typed::<false>), ("messagepack", with_typed::<true>)];

fn main() {
    if let Some(name) = std::env::args().skip_while(|argument| argument != "--serve").nth(1) {
        return serve(&name);
    }
    let measures = std::env::args().any(|argument| argument == "--bench");
    let (rounds, calls) = if measures { (5, 10_000) } else { (1, 50) };
    if std::env::args().any(|argument| argument == "subscribers") {
        return subscribers::run(rounds, calls);
    }
    let ratios = [(1, calls), (256, 50 * calls)].map(|(width, calls)| compare(rounds, width, calls, &[]));
    compare(rounds, 256, 5 * calls, &Vec::from_iter((0..=u8::MAX).cycle().take(RECEIPT_BYTES)));
    assert!(!measures || ratios.iter().all(|ratio| *ratio >= GOAL), "JSON misses its goal of {GOAL}");
}

/// Answers each line `IN_FLIGHT CALLS` on stdin with the calls per second of this contender.
fn serve(name: &str) {
    let (_, contender) = CONTENDERS.iter().find(|(known, _)| *known == name).expect("no such contender");
    contender(&[], &mut |meter| {
        for line in std::io::stdin().lines().map(Result::unwrap) {
            let (width, calls) = line.split_once(' ').expect("a request has two numbers");
            println!("{}", meter(width.parse().unwrap(), calls.parse().unwrap()));
        }
    });
}

/// Prints one line, and returns the ratio of JSON calls to byte calls.
fn compare(rounds: usize, width: usize, calls: u64, receipt: &[u8]) -> f64 {
    let measure = |(_, contender): (_, Contender)| {
        let mut rate = f64::NAN;
        contender(receipt, &mut |meter| rate = meter(width, calls));
        rate
    };
    let rounds: Vec<_> = (0..rounds).map(|_| CONTENDERS.map(measure)).collect();
    let [bytes, json, binary] = [0, 1, 2].map(|at| median(rounds.iter().map(|round| round[at])));
    let [json_ratio, binary_ratio] = [1, 2].map(|at| median(rounds.iter().map(|round| round[at] / round[0])));
    println!(
        "{width} in flight, {} B attached: {bytes:.0} byte calls/s, JSON {json:.0} ({json_ratio:.2}), \
         MessagePack {binary:.0} ({binary_ratio:.2})",
        receipt.len()
    );
    json_ratio
}

fn median(figures: impl Iterator<Item = f64>) -> f64 {
    let mut figures: Vec<_> = figures.collect();
    figures.sort_by(f64::total_cmp);
    figures[figures.len() / 2]
}

fn with_bytes(receipt: &[u8], run: &mut dyn FnMut(Meter<'_>)) {
    with_replica(<Bank>::default, |bank| {
        let start =
            |account: String| bank.call_async(&[&1_u64.to_le_bytes(), account.as_bytes(), receipt].concat());
        run(&mut meter(start, |call| u64::from_le_bytes(call.wait(TIMEOUT).unwrap().try_into().unwrap())));
    })
}

fn with_typed<const IS_BINARY: bool>(receipt: &[u8], run: &mut dyn FnMut(Meter<'_>)) {
    with_replica(
        || Typed::new(Bank::<IS_BINARY>::default()),
        |bank| {
            let start = |account| {
                bank.execute_async(&match receipt {
                    [] => Command::Deposit { account, amount: 1 },
                    _ => Command::Document { account, amount: 1, receipt: receipt.into() },
                })
            };
            run(&mut meter(start, |call| call.wait(TIMEOUT).unwrap()));
        },
    )
}

/// Measures once.
fn rate<C>(width: usize, calls: u64, start: impl Fn(String) -> C, finish: impl Fn(C) -> u64) -> f64 {
    meter(start, finish)(width, calls)
}

/// Returns a [`Meter`], which checks every reply.
fn meter<C>(start: impl Fn(String) -> C, finish: impl Fn(C) -> u64) -> impl FnMut(usize, u64) -> f64 {
    finish(start("the first call waits for the cluster".into()));
    let accounts: Vec<_> = (0..ACCOUNTS).map(|number| format!("account-{number}")).collect();
    let mut made = 0;
    move |width, calls| {
        let (mut flight, begun) = (VecDeque::new(), Instant::now());
        let check = |(number, call)| assert_eq!(finish(call), number / ACCOUNTS + 1);
        for number in made..made + calls {
            flight.push_back((number, start(accounts[(number % ACCOUNTS) as usize].clone())));
            if flight.len() == width {
                check(flight.pop_front().unwrap());
            }
        }
        flight.into_iter().for_each(check);
        made += calls;
        calls as f64 / begun.elapsed().as_secs_f64()
    }
}

fn with_replica<M: StateMachine, T>(machine: impl Fn() -> M, run: impl FnOnce(&Replica<M>) -> T) -> T {
    let directory = tempfile::tempdir().unwrap();
    let port = free_ports();
    let config = (1..=3)
        .fold(Config::builder(), |config, id| config.node(id, &format!("127.0.0.1:{}", port + 2 * id)));
    let config =
        config.set("data", "none").set("clients", "unicast").set("learners", "unicast").build().unwrap();
    let nodes = [1, 2, 3].map(|id| Node::open(&config, id, directory.path().join(id.to_string())).unwrap());
    let replicas = nodes.each_ref().map(|node| node.replica(machine()).unwrap());
    run(&replicas[0])
}

/// The first of eight free ports, because a node takes two consecutive ones. They lie below the ephemeral
/// ports, which the nodes' other sockets get. Each process begins its search elsewhere.
fn free_ports() -> u16 {
    let mut firsts = (0..1250).map(|at| (20_000 + (std::process::id() + at) % 1250 * 8) as u16);
    let is_free = |port: u16| UdpSocket::bind(("127.0.0.1", port)).is_ok();
    firsts.find(|first| (*first..first + 8).all(is_free)).expect("no eight ports are free")
}
