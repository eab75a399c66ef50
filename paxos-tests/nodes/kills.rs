//! Kills nodes under load, and checks that no acknowledged call is lost. A part of the program
//! `service`.
//!
//! Each run of a node numbers its calls, and appends each reply to a file. Nobody repeats a call, so
//! a lost one is missing from the final state. SIGKILL spares the page cache, so only a write that
//! has not begun can be lost. The nodes delay their writes to make that likely.

use crate::number;
use crate::process::{self, Process, TIMEOUT, command, wait_for};
use fastrand::Rng;
use paxos::{CallError, Config, Node, Snapshot, StateMachine, Value};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ffi::{c_int, c_void};
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::{self, Thread};
use std::time::Duration;

const IDS: [u16; 3] = [1, 2, 3];
const IN_FLIGHT: usize = 8;
/// Makes the acceptors trim, and the replicas save, during the test.
const PADDING: usize = 2 << 10;

pub fn run(seed: u64, kills: usize) {
    let mut random = Rng::with_seed(seed);
    configure(seed);
    let mut runs = 0;
    let mut start = |id: u16| {
        runs += 1;
        (runs, Process::start(&format!("node{id}"), &mut command(&format!("service caller {id} {runs}"))))
    };
    let mut nodes = BTreeMap::from(IDS.map(|id| (id, start(id))));
    let (mut killed, mut blackouts) = (0, 0);
    for round in 0.. {
        if killed >= kills {
            break;
        }
        // Otherwise the kill hits nodes that are still starting, electing or catching up.
        if round == 0 || random.u8(..4) > 0 {
            await_replies(&mut nodes);
        }
        thread::sleep(Duration::from_millis(random.u64(..40)));
        let victims = random.choose_multiple(IDS, [3, 1, 2, 1][round % 4]);
        killed += victims.len();
        blackouts += usize::from(victims.len() == IDS.len());
        victims.iter().for_each(|id| nodes.get_mut(id).unwrap().1.signal(rustix::process::Signal::KILL));
        nodes.retain(|id, _| !victims.contains(id));
        thread::sleep(Duration::from_millis(random.choice([0, 0, 20, 300]).unwrap()));
        nodes.extend(victims.into_iter().map(|id| (id, start(id))));
    }
    await_replies(&mut nodes);
    drop(nodes);

    let acknowledged = check(&final_state(), runs);
    println!(
        "{acknowledged} acknowledged calls survived {killed} kills, {blackouts} times of all three at once"
    );
}

fn configure(seed: u64) {
    let mut config = Config::builder().cluster("kills").set("keep", "16MiB").set("cache", "4MiB");
    config = config.set("heartbeat", "100ms").set("suspect", "400ms");
    if seed.is_multiple_of(2) {
        process::run("paxos keygen paxos.key");
        config = IDS.into_iter().fold(config.key("paxos.key"), |config, id| config.node(id, "127.0.0.1"));
    } else {
        for (role, port) in ["clients", "proposers", "acceptors", "learners"].into_iter().zip(5000..) {
            config = config.set(role, format!("239.0.0.1 {port}"));
        }
    }
    fs::write("paxos.conf", config.build().unwrap().to_string()).unwrap();
}

fn replies_file(run: u32) -> String {
    format!("disks/replies-{run}")
}

/// Waits until every node has got another reply.
fn await_replies(nodes: &mut BTreeMap<u16, (u32, Process)>) {
    let length = |run: u32| fs::metadata(replies_file(run)).map_or(0, |file| file.len());
    let before: Vec<(u32, u64)> = nodes.values().map(|(run, _)| (*run, length(*run))).collect();
    wait_for("a reply at every node", || {
        nodes.values_mut().for_each(|(_, process)| process.assert_runs());
        before.iter().all(|(run, before)| length(*run) > *before).then_some(())
    });
}

/// Starts all nodes once more, without load.
fn final_state() -> Ledger {
    let nodes = IDS.map(open);
    let replicas = nodes.each_ref().map(|node| node.replica(Ledger::default()).unwrap());
    // A call of the last runs may still be decided between two of the reads.
    wait_for("the replicas to agree", || {
        let [first, others @ ..] =
            replicas.each_ref().map(|replica| replica.read(TIMEOUT, Ledger::clone).unwrap());
        others.iter().all(|state| *state == first).then_some(first)
    })
}

/// Returns the number of acknowledged calls.
fn check(state: &Ledger, runs: u32) -> usize {
    let mut places = BTreeSet::new();
    for run in 1..=runs {
        // A run may have been killed before it made the file, or within a line.
        let text = fs::read_to_string(replies_file(run)).unwrap_or_default();
        for line in text.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n')) {
            let (call, place) = line.split_once(' ').unwrap();
            let applied = state.calls.get(&run).copied().unwrap_or(0);
            assert!(number::<u64>(call) < applied, "call {call} of run {run} was acknowledged, and is lost");
            assert!(places.insert(number::<u64>(place)), "two calls were acknowledged as command {place}");
        }
    }
    places.len()
}

/// How many calls of each run are applied. The reply is a command's place in the order.
#[derive(Clone, Debug, Default, PartialEq)]
struct Ledger {
    calls: BTreeMap<u32, u64>,
    count: u64,
    /// Depends on the order of the commands.
    digest: u64,
}

impl StateMachine for Ledger {
    fn apply(&mut self, command: &Value<'_>, reply: &mut Vec<u8>) {
        let mut words = str::from_utf8(command.bytes).unwrap().splitn(3, ' ');
        let (run, call): (u32, u64) = (number(words.next().unwrap()), number(words.next().unwrap()));
        let applied = self.calls.entry(run).or_default();
        assert_eq!(call, *applied, "a call of run {run} is lost or repeated");
        *applied += 1;
        self.count += 1;
        self.digest = self.digest.wrapping_mul(31).wrapping_add(run.into());
        write!(reply, "{}", self.count).unwrap();
    }

    fn snapshot(&self) -> Option<Snapshot> {
        let text = serde_json::to_vec(&(&self.calls, self.count, self.digest)).unwrap();
        Some(Box::new(move |to: &mut dyn Write| to.write_all(&text)))
    }

    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()> {
        (self.calls, self.count, self.digest) = serde_json::from_reader(from)?;
        Ok(())
    }

    /// Half of the runs apply on the reactor's thread.
    fn is_nonblocking(&self) -> bool {
        IS_NONBLOCKING.load(SeqCst)
    }
}

static IS_NONBLOCKING: AtomicBool = AtomicBool::new(false);

fn open(id: u16) -> Node {
    Node::open(&Config::load("paxos.conf").unwrap(), id, format!("disks/node{id}")).unwrap()
}

/// Runs a node that makes calls until it is killed.
pub fn call_for_ever(id: u16, run: u32) {
    simple_logger::init_with_level(log::Level::Info).unwrap();
    IS_NONBLOCKING.store(run.is_multiple_of(2), SeqCst);
    DELAYS_WRITES.store(true, SeqCst);
    let node = open(id);
    let replica = node.replica(Ledger::default()).unwrap();
    let (mut replies, padding) = (File::create(replies_file(run)).unwrap(), "x".repeat(PADDING));
    let mut calls = VecDeque::new();
    for next in 0_u64.. {
        calls.push_back((next, replica.call_async(format!("{run} {next} {padding}").as_bytes())));
        if calls.len() < IN_FLIGHT {
            continue;
        }
        let (call, reply) = calls.pop_front().unwrap();
        match block_on(reply) {
            Ok(place) => {
                replies
                    .write_all(format!("{call} {}\n", String::from_utf8(place).unwrap()).as_bytes())
                    .unwrap();
            }
            // A state transfer has overtaken the call. `apply` notices if it is lost all the same.
            Err(CallError::AppliedWithoutReply(_)) => {}
            Err(error) => panic!("call {call} has failed: {error}"),
        }
        assert!(call != 1000 || DELAYED_WRITES.load(SeqCst) > 0, "the journal no longer calls pwrite64");
    }
}

fn block_on<T>(future: impl Future<Output = T>) -> T {
    struct Unpark(Thread);
    impl Wake for Unpark {
        fn wake(self: Arc<Self>) {
            self.0.unpark();
        }
    }
    let (waker, mut future) = (Waker::from(Arc::new(Unpark(thread::current()))), pin!(future));
    loop {
        match future.as_mut().poll(&mut Context::from_waker(&waker)) {
            Poll::Ready(output) => return output,
            Poll::Pending => thread::park(),
        }
    }
}

static DELAYS_WRITES: AtomicBool = AtomicBool::new(false);
static DELAYED_WRITES: AtomicU64 = AtomicU64::new(0);

/// Takes the place of the C library's function, which the journal writes with. Segments are zeroed
/// in larger pieces, and those pass at once.
#[cfg(target_pointer_width = "64")]
#[unsafe(no_mangle)]
unsafe extern "C" fn pwrite64(descriptor: c_int, bytes: *const c_void, length: usize, offset: i64) -> isize {
    if DELAYS_WRITES.load(SeqCst) && length < 256 << 10 {
        DELAYED_WRITES.fetch_add(1, SeqCst);
        thread::sleep(Duration::from_micros(fastrand::u64(..10_000)));
    }
    // SAFETY: the caller vouches for the arguments, as for the function that this one replaces.
    unsafe { libc::syscall(libc::SYS_pwrite64, descriptor, bytes, length, offset) as isize }
}
