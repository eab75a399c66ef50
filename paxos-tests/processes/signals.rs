//! The program's code runs with the program's signal mask, and the library's threads take no signal
//! that the program has blocked.

use crate::cluster::{Cluster, PATIENCE, until};
use crate::nodes::nodes;
use paxos::{Client, Config, Node, Replica, Snapshot, StateMachine, Value};
use std::collections::BTreeSet;
use std::io::{self, Read};
use std::net::UdpSocket;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::pin::pin;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::task::{Context, Wake, Waker};
use std::time::Duration;
use std::{env, fs, mem, thread};

#[cfg(target_os = "linux")]
const SECOND: Duration = Duration::from_secs(1);

/// Each kind of callback that has run in a thread of the library: its name, that thread, and
/// whether it had the program's mask.
static SEEN: Mutex<BTreeSet<(&str, String, bool)>> = Mutex::new(BTreeSet::new());

fn set_of(signals: &[i32]) -> libc::sigset_t {
    // SAFETY: the first call initializes the set, and the others change it.
    unsafe {
        let mut set = mem::zeroed();
        libc::sigemptyset(&mut set);
        signals.iter().for_each(|signal| _ = libc::sigaddset(&mut set, *signal));
        set
    }
}

/// Returns the former mask.
fn change_mask(how: i32, set: libc::sigset_t) -> libc::sigset_t {
    let mut former = set;
    // SAFETY: the call reads one set and writes the other.
    unsafe { libc::pthread_sigmask(how, &set, &mut former) };
    former
}

fn is_blocked(signal: i32) -> bool {
    // SAFETY: the call reads the set.
    unsafe { libc::sigismember(&change_mask(libc::SIG_BLOCK, set_of(&[])), signal) == 1 }
}

/// Runs a test again in a process of its own, in which only the test's thread takes SIGUSR1.
/// Returns true there.
fn is_alone(test: &str) -> bool {
    if env::var_os("PAXOS_ALONE").is_some() {
        change_mask(libc::SIG_UNBLOCK, set_of(&[libc::SIGUSR1]));
        return true;
    }
    let mut alone = Command::new(env::current_exe().unwrap());
    let block = || {
        change_mask(libc::SIG_BLOCK, set_of(&[libc::SIGUSR1]));
        Ok(())
    };
    // SAFETY: the closure only makes calls that are safe after a fork.
    unsafe { alone.pre_exec(block) };
    let output = alone.arg(format!("signals::{test}")).env("PAXOS_ALONE", "1").output().unwrap();
    assert!(
        output.status.success() && String::from_utf8_lossy(&output.stdout).contains("1 passed"),
        "{output:?}"
    );
    false
}

fn note(callback: &'static str) {
    let thread = thread::current();
    if let Some(name) = thread.name().and_then(|name| name.strip_prefix("paxos ")?.split(' ').next()) {
        let has_mask = is_blocked(libc::SIGUSR2) && !is_blocked(libc::SIGTERM);
        SEEN.lock().unwrap().insert((callback, name.into(), has_mask));
    }
}

/// A state machine, a waker and a logger.
#[derive(Default)]
struct Probe {
    is_nonblocking: bool,
}

impl StateMachine for Probe {
    fn apply(&mut self, command: &Value<'_>, reply: &mut Vec<u8>) {
        note("apply");
        if command.bytes == b"job" {
            let mut job = Command::new("sleep").arg("5").spawn().unwrap();
            // SAFETY: the process is a child of this one, and nobody has waited for it.
            unsafe { libc::kill(job.id() as i32, libc::SIGTERM) };
            reply.extend(job.wait().unwrap().signal().map(|signal| signal as u8));
        }
    }

    fn snapshot(&self) -> Option<Snapshot> {
        note("snapshot");
        Some(Box::new(|to| {
            note("write");
            to.write_all(b"state")
        }))
    }

    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()> {
        note("restore");
        io::read_to_string(from).map(drop)
    }

    fn digest(&self) -> Option<u64> {
        note("digest");
        Some(0)
    }

    fn is_nonblocking(&self) -> bool {
        self.is_nonblocking
    }
}

impl Wake for Probe {
    fn wake(self: Arc<Self>) {
        note("wake");
    }
}

impl log::Log for Probe {
    fn enabled(&self, _: &log::Metadata<'_>) -> bool {
        true
    }

    fn log(&self, _: &log::Record<'_>) {
        note("log");
    }

    fn flush(&self) {}
}

fn serve(cluster: &Cluster, is_nonblocking: bool) -> (Config, Replica<Probe>) {
    let config = Config::load(cluster.conf()).unwrap();
    let node = Node::open(&config, 1, cluster.conf().with_file_name("data-1")).unwrap();
    (config, node.replica(Probe { is_nonblocking }).unwrap())
}

/// Repeats `step` until this callback has run in this thread of the library.
fn await_callback(callback: &'static str, thread: &str, mut step: impl FnMut()) {
    until(|| {
        step();
        let seen = SEEN.lock().unwrap();
        let has_run = seen.iter().any(|seen| (seen.0, seen.1.as_str()) == (callback, thread));
        has_run.then_some(()).ok_or_else(|| format!("no {callback} in the thread {thread}: {seen:?}"))
    });
}

/// Sends the node a packet that it refuses. Its first messages may all come from the thread that has opened it.
fn provoke_warning(cluster: &Cluster) {
    let conf = fs::read_to_string(cluster.conf()).unwrap();
    let address = conf.lines().find_map(|line| line.strip_prefix("acceptors unicast 1=")).unwrap();
    UdpSocket::bind("127.0.0.1:0").unwrap().send_to(b"no packet", address).unwrap();
}

/// Polls a future once, and keeps it for long enough to be woken.
fn start(future: impl Future) {
    let mut future = pin!(future);
    let _ = future.as_mut().poll(&mut Context::from_waker(&Waker::from(Arc::new(Probe::default()))));
    thread::sleep(Duration::from_millis(20));
}

#[test]
fn every_callback_has_the_mask_of_the_program_so_its_jobs_can_be_stopped() {
    if !is_alone("every_callback") {
        return;
    }
    change_mask(libc::SIG_BLOCK, set_of(&[libc::SIGUSR2]));
    log::set_logger(&Probe { is_nonblocking: false }).unwrap();
    log::set_max_level(log::LevelFilter::Info);
    for (is_nonblocking, thread) in [(false, "replica"), (true, "node")] {
        let cluster = nodes(1, true, "data none\n");
        let (config, replica) = serve(&cluster, is_nonblocking);
        assert_eq!(replica.call(b"job", PATIENCE).unwrap(), [libc::SIGTERM as u8]);
        await_callback("apply", thread, || start(replica.call_async(b"")));
        await_callback("wake", "replica", || start(replica.call_async(b"")));
        let client = Client::open(&config, 9).unwrap();
        await_callback("wake", "client", || start(client.decided(client.submit(b"").unwrap())));
        await_callback("look", "replica", || start(replica.read_async(|_| note("look"))));
        await_callback("write", "snapshot", || replica.save(PATIENCE).unwrap());
        await_callback("log", "node", || provoke_warning(&cluster));
    }
    // A new replica prefers the state of a peer that has saved.
    let cluster = nodes(1, true, "data none\n");
    let (config, first) = serve(&cluster, false);
    first.call(b"", PATIENCE).unwrap();
    first.save(PATIENCE).unwrap();
    let mut id = 1;
    await_callback("restore", "restore", || {
        id += 1; // the log may not have recorded the save yet
        let directory = cluster.conf().with_file_name(format!("replica-{id}"));
        Replica::open(&config, id, directory, Probe::default()).unwrap().call(b"", PATIENCE).unwrap();
    });
    await_callback("write", "transfer", || ());
    let seen = SEEN.lock().unwrap().clone();
    assert!(seen.iter().all(|(.., has_mask)| *has_mask), "{seen:?}");
}

/// Whether SIGUSR1 comes within this time.
#[cfg(target_os = "linux")]
fn awaits_signal(time: Duration) -> bool {
    let timeout = libc::timespec { tv_sec: time.as_secs() as _, tv_nsec: 0 };
    // SAFETY: the call reads the set and the timeout.
    unsafe { libc::sigtimedwait(&set_of(&[libc::SIGUSR1]), std::ptr::null_mut(), &timeout) == libc::SIGUSR1 }
}

/// Opens a replica, blocks these signals, and spends a second in `wait` while another thread calls
/// at full speed. A thread of the library that took SIGUSR1 afterwards would end the process.
#[cfg(target_os = "linux")]
fn gets_signals_under_load(blocked: libc::sigset_t, wait: impl Fn()) {
    use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
    for is_nonblocking in [false, true] {
        let cluster = nodes(1, true, "data none\n");
        let (_, replica) = serve(&cluster, is_nonblocking);
        replica.call(b"", PATIENCE).unwrap();
        let (former, is_over) = (change_mask(libc::SIG_BLOCK, blocked), AtomicBool::new(false));
        let all_came = thread::scope(|scope| {
            scope.spawn(|| {
                while !is_over.load(Relaxed) {
                    let _ = replica.call_many([b""; 16], PATIENCE);
                }
            });
            wait();
            let all_came = (0..5).all(|_| {
                // SAFETY: it sends a signal to this process.
                unsafe { libc::kill(libc::getpid(), libc::SIGUSR1) };
                thread::sleep(Duration::from_millis(20));
                awaits_signal(Duration::ZERO)
            });
            is_over.store(true, Relaxed);
            all_came
        });
        assert!(all_came && replica.failure().is_none());
        drop(replica);
        change_mask(libc::SIG_SETMASK, former);
    }
}

#[test]
#[cfg(target_os = "linux")]
fn a_signal_that_is_blocked_after_opening_reaches_the_program_under_load() {
    if paxos_engine::system::IS_LINUX && is_alone("a_signal_that_is_blocked") {
        gets_signals_under_load(set_of(&[libc::SIGUSR1]), || thread::sleep(SECOND));
    }
}

/// The kernel shows the signals of a `sigwait` as unblocked.
#[test]
#[cfg(target_os = "linux")]
fn a_program_in_sigwait_keeps_its_signals_under_load() {
    if paxos_engine::system::IS_LINUX && is_alone("a_program_in_sigwait") {
        gets_signals_under_load(set_of(&[libc::SIGUSR1]), || assert!(!awaits_signal(SECOND)));
    }
}

#[test]
#[cfg(target_os = "linux")]
fn a_program_that_blocks_everything_keeps_its_signals_under_load() {
    if paxos_engine::system::IS_LINUX && is_alone("a_program_that_blocks_everything") {
        gets_signals_under_load(set_of(&Vec::from_iter(1..32)), || thread::sleep(SECOND));
    }
}
