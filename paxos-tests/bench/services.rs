//! What timers and request ids cost, used and unused: `cargo bench -p paxos-tests --bench services`.
//!
//! Each line gives the median and the range of its rounds. Under `cargo test` the sizes are a hundredth,
//! and no goal is judged. With `-- keys` it runs only the ten million request keys.

use paxos::{Config, Node, Position, RequestId, StateMachine, Timers, Value};
use paxos_core::protocol::learner::Learner;
use paxos_core::protocol::safety::deliver::ValueFormat;
use paxos_core::protocol::safety::value_list::ValueOrigin;
use paxos_core::protocol::{LogSizes, Setup};
use paxos_replica::calls::{Calls, Refusal};
use paxos_replica::envelope::{Context, Envelope};
use paxos_replica::service::Machine;
use paxos_replica::{Replica, Service, WINDOW};
use rustix::time::{ClockId, clock_gettime};
use std::hint::black_box;
use std::io::{self, Read};
use std::net::UdpSocket;
use std::time::Duration;
use wire::{Layout, ProcessId, Role};

const ROUNDS: usize = 7;
const COMMAND: [u8; 64] = [b'x'; 64];
const SECOND: u64 = 1_000_000_000;
const KEYS_PER_SECOND: u64 = 15_000;

/// Counts commands. With timers, each command sets one, whose key it is.
#[derive(Default)]
struct Counter {
    count: u64,
    timers: Option<Timers>,
}

impl StateMachine for Counter {
    fn apply(&mut self, _: &Value<'_>, reply: &mut Vec<u8>) {
        self.count += 1;
        reply.extend_from_slice(&self.count.to_be_bytes());
    }
}

impl Machine for Counter {
    fn apply(&mut self, _: &ValueOrigin, command: &[u8], reply: &mut Vec<u8>) {
        self.count += 1;
        reply.extend_from_slice(&self.count.to_be_bytes());
        if let Some(timers) = &mut self.timers {
            timers.set(command, Duration::from_nanos(1 + scramble(self.count) % SECOND));
        }
    }

    fn timers(&mut self) -> Option<&mut Timers> {
        self.timers.as_mut()
    }

    fn on_timer(&mut self, key: &[u8]) {
        black_box(key);
    }

    fn restore(&mut self, _: &mut dyn Read) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

fn main() {
    let measures = std::env::args().any(|argument| argument == "--bench");
    let scale = if measures { 100 } else { 1 };
    // Memory comes first, while the heap has no holes to fill.
    let is_flat = request_keys(if measures { 10_000_000 } else { 20_000 });
    let only_keys = std::env::args().any(|argument| argument == "keys");
    let goals = [is_flat, only_keys || timers(1000 * scale), only_keys || unused(200 * scale)];
    assert!(!measures || goals == [true; 3], "a goal is missed");
}

/// Random keys are the worst case for the table. They come at [`KEYS_PER_SECOND`] of cluster time, and every
/// fourth call is followed by a retry from anywhere in the window. Returns whether the memory stays flat.
fn request_keys(count: u64) -> bool {
    let (mut service, in_window) =
        (Service::new(Counter::default()).unwrap(), KEYS_PER_SECOND * WINDOW / SECOND);
    let mut call = |key: u64, at: u64| {
        let id = Some(RequestId::from_key(&scramble(key).to_be_bytes()));
        let (time, context) = (Some(SECOND + at * SECOND / KEYS_PER_SECOND), Some(Context::default()));
        let value = Envelope { time, id, tick: None, context, note: None, command: &COMMAND }.seal(1, 0);
        let before = service.machine.count;
        (service.apply(&origin(0), &value, &mut Vec::new()).unwrap(), service.machine.count > before)
    };
    let (mut refused, mut twice) = (0, 0);
    let tenths = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9].map(|tenth| {
        let cost = cpu_each(count / 10, |at| {
            let key = tenth * count / 10 + at;
            refused += u64::from(call(key, key) != (Ok(()), true));
            if key.is_multiple_of(4) {
                twice += u64::from(call(key - scramble(!key) % in_window.min(key + 1), key).1);
            }
        });
        (cost, resident_mib())
    });
    report("ns per request key, with a quarter of a retry", tenths.map(|(cost, _)| cost));
    println!("of {count} keys, first tries refused: {refused}; applied twice: {twice} (goals: 0)");
    assert_eq!((refused, twice), (0, 0));
    let peak = |tenths: &[(f64, f64)]| tenths.iter().map(|(_, resident)| *resident).fold(0.0, f64::max);
    let (early, late) = (peak(&tenths[..3]), peak(&tenths[3..]));
    println!(
        "resident in the first {} keys: {early:.1} MiB; later: {late:.1} MiB (goal: flat)",
        3 * count / 10
    );

    // A flood within one instant is refused before any key of the window is forgotten, and it ends with its cause.
    if let Some(key) = (count..count + count / 4).find(|key| call(*key, count).0 == Err(Refusal::TooManyIds))
    {
        println!("a flood is refused as overload after {} more keys", key - count);
        assert!(!call(count - in_window + 1, count).1 && call(key, count + in_window).1);
    }
    late < 1.05 * early
}

/// Sets timers with random keys and deadlines, and then fires them all.
fn timers(few: u64) -> bool {
    let cost = |count: u64| {
        let mut service = Service::new(Counter { count: 0, timers: Some(Timers::default()) }).unwrap();
        let set = cpu_each(count, |at| {
            let key = scramble(at).to_be_bytes();
            apply(&mut service, Envelope { time: Some(SECOND), command: &key, ..Envelope::default() });
        });
        let tick = Envelope { time: Some(3 * SECOND), tick: Some(0), ..Envelope::default() };
        let fire = cpu_each(1, |_| apply(&mut service, tick)) / count as f64;
        assert!(service.machine.timers.is_some_and(|timers| timers.is_empty()));
        set + fire
    };
    let rounds = [(); ROUNDS].map(|()| (cost(few), cost(10 * few)));
    report(&format!("ns per timer among {few}"), rounds.map(|(few, _)| few));
    report(&format!("ns per timer among {}", 10 * few), rounds.map(|(_, many)| many));
    report("their ratio (goal: at most 2)", rounds.map(|(few, many)| many / few)) <= 2.0
}

/// Compares all that these features add to a plain call with the whole call, on one node without a disk.
/// No call is cheaper than that. The sum is an upper bound: it includes older work of the same functions.
fn unused(count: u64) -> bool {
    let port = UdpSocket::bind("127.0.0.1:0").and_then(|socket| socket.local_addr()).unwrap().port();
    let config = Config::builder().node(1, &format!("127.0.0.1:{port}")).set("data", "none").build().unwrap();
    let directory = tempfile::tempdir().unwrap();
    let node = Node::open(&config, 1, directory.path()).unwrap();
    let replica = node.replica(Counter::default()).unwrap();
    replica.call(&COMMAND, Duration::from_secs(60)).unwrap();
    let call_cost = |width: u64| {
        let burst = |_| {
            let calls: Vec<_> = (0..width).map(|_| replica.call_async(&COMMAND)).collect();
            calls.into_iter().rev().for_each(|call| drop(call.wait(Duration::from_secs(60)).unwrap()));
        };
        cpu_each(count.div_ceil(width), burst) / width as f64
    };
    [1, 256].map(|width| {
        let rounds =
            [(); ROUNDS].map(|()| (call_cost(width), command_cost(count) + turn_cost(count) / width as f64));
        report(&format!("ns per plain call, {width} in flight"), rounds.map(|(call, _)| call));
        report(
            "percent of it for unused features (goal: under 3)",
            rounds.map(|(call, added)| 100.0 * added / call),
        ) < 3.0
    }) == [true; 2]
}

/// The sender and the service each look for an envelope, and the replica for a position to compare.
fn command_cost(count: u64) -> f64 {
    let mut service = Service::new(Counter::default()).unwrap();
    let mut core = Replica::new(Default::default(), service.needs(), u64::MAX);
    let mut reply = Vec::new();
    cpu_each(count, |at| {
        let (origin, command) = black_box((origin(at), &COMMAND[..]));
        reply.clear();
        black_box((
            Envelope::open(origin.session, at, command),
            service.apply(&origin, command, &mut reply).is_ok(),
        ));
        core.applied(origin.position, command.len());
        black_box(core.wants_digest());
    })
}

/// A turn polls the replica, and briefs its callers.
fn turn_cost(count: u64) -> f64 {
    let setup = Setup {
        me: ProcessId { role: Role::Learner, id: 1, incarnation: 1 },
        layout: Layout { packet: 1472, cluster: 1, trailer: 0 },
        address: ([127, 0, 0, 1], 1).into(),
        acceptors: vec![1],
        continues: false,
        heartbeat: SECOND,
        suspect: 5 * SECOND,
        seed: 1,
        sizes: LogSizes::default(),
    };
    let (mut learner, mut service) =
        (Learner::new(setup, ValueFormat::List, None), Service::new(Counter::default()).unwrap());
    let mut core = Replica::new(Default::default(), service.needs(), u64::MAX);
    let (calls, clock) = (std::sync::Mutex::new(Calls::default()), paxos_engine::clock::Clock::start());
    cpu_each(count, |_| {
        let (now, learner) = (clock.now(), black_box(&mut learner));
        core.set_needs(service.needs());
        black_box(core.poll(now, learner));
        let briefing = core.brief(now, learner);
        black_box(calls.lock().unwrap().brief(now, briefing, learner.session(1)));
    })
}

fn origin(at: u64) -> ValueOrigin {
    ValueOrigin { position: Position::new(1, at, 0), client: 1, session: 1, sequence: at }
}

fn apply(service: &mut Service<Counter>, envelope: Envelope<'_>) {
    assert_eq!(service.apply(&origin(0), &envelope.seal(1, 0), &mut Vec::new()), Ok(Ok(())));
}

fn scramble(number: u64) -> u64 {
    twox_hash::XxHash3_64::oneshot(&number.to_be_bytes())
}

/// Nanoseconds of CPU time in all threads, so that a busy machine matters little.
fn cpu_each(count: u64, work: impl FnMut(u64)) -> f64 {
    let used = || Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).unwrap();
    let before = used();
    (0..count).for_each(work);
    (used() - before).as_nanos() as f64 / count as f64
}

fn resident_mib() -> f64 {
    let pages: usize =
        std::fs::read_to_string("/proc/self/statm").unwrap().split(' ').nth(1).unwrap().parse().unwrap();
    (pages * rustix::param::page_size()) as f64 / f64::from(1 << 20)
}

/// Returns the median.
fn report<const N: usize>(what: &str, mut rounds: [f64; N]) -> f64 {
    rounds.sort_by(f64::total_cmp);
    println!("{what}: {:.2} ({:.2} to {:.2})", rounds[N / 2], rounds[0], rounds[N - 1]);
    rounds[N / 2]
}
