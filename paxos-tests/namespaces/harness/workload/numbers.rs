//! The workloads `numbers` and `calls`, in which each replica's own process submits a sequence.
//!
//! The state stops a replica at a number that is not the next of its sequence. Each start of a
//! replica appends its replies to a file, and the final state must hold every call in there.

use super::{follow, is_stopped, stop};
use crate::check::progress::Stream;
use crate::cluster::{Cluster, Host};
use crate::options::{Disks, Workload};
use crate::process::append;
use crate::sandbox::say;
use crate::service::{self, State, number};
use paxos::{CallError, Error, Replica};
use std::collections::{BTreeSet, VecDeque};
use std::ffi::{c_int, c_void};
use std::fs::{self, File};
use std::io::Write;
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::Duration;

pub fn command(host: &Host, line: &str) -> Command {
    append(format!("replies{}.{}", host.roles.id(), host.starts)); // It may be killed before it gets there.
    let load = if host.options.workload == Workload::Calls { "calls" } else { "numbers" };
    host.command(&format!("{line} --{load} {}", host.starts))
}

pub fn run(cluster: &mut Cluster, faults: impl FnOnce(&mut Cluster)) {
    let mut replicas = cluster.find("replica");
    for &at in &replicas {
        let stream = Stream::add(cluster, vec![at]);
        follow(format!("replies{}", cluster.hosts[at].roles.id()), vec![("\n".into(), stream)]);
    }
    faults(cluster);
    // They are killed under load once more, and start without it. Nodes without disks would forget.
    replicas.retain(|at| cluster.options.disks != Disks::None || !cluster.hosts[*at].roles.is("acceptor"));
    cluster.kill(&replicas);
    stop();
    replicas.iter().for_each(|at| cluster.hosts[*at].revive());

    let (state, mut places) = (service::agreed_state(cluster), BTreeSet::new());
    for host in cluster.hosts.iter().filter(|host| host.roles.is("replica")) {
        for start in 1..=host.starts {
            let text = fs::read_to_string(format!("replies{}.{start}", host.roles.id())).unwrap();
            // A process may have been killed within a line.
            for line in text.split_inclusive('\n').filter(|line| line.ends_with('\n')) {
                let words: Vec<u64> = line.split_whitespace().map(number).collect();
                let [sequence, call, place] = words[..] else { panic!("{line:?} is no reply") };
                let applied = state.sequences.get(&sequence).copied().unwrap_or(0);
                assert!(call < applied, "call {call} of sequence {sequence} was acknowledged, and is lost");
                assert!(places.insert(place), "two calls were acknowledged as command {place}");
            }
        }
    }
    let (values, calls) = (state.sequences.values().sum::<u64>(), places.len());
    say(&format!("three equal states hold {values} values once each, and all {calls} acknowledged calls"));
}

fn note(mut replies: &File, sequence: u64, call: u64, place: &[u8]) {
    replies.write_all(format!("{sequence} {call} {}\n", place.escape_ascii()).as_bytes()).unwrap();
}

/// Goes on where the earlier starts have stopped, in bursts of three calls and 47 plain values.
pub fn submit_numbers(replica: &Replica<State>, id: u16, start: u32) {
    let (client, replies, padding) =
        (replica.client(), append(format!("replies{id}.{start}")), "v".repeat(1000));
    let first = client.resume_after(Duration::MAX).unwrap();
    for next in first.. {
        let command = format!("next {id} {next} {padding}");
        match (next - first) % 50 {
            0 if is_stopped() => return,
            0..3 => match replica.call(command.as_bytes(), Duration::MAX) {
                Err(Error::TimedOut) => {} // A state transfer has overtaken the call.
                reply => note(&replies, id.into(), next, &reply.unwrap()),
            },
            at => {
                _ = client.submit(command.as_bytes()).unwrap();
                if at == 49 {
                    std::thread::sleep(Duration::from_millis(10));
                }
            }
        }
    }
}

/// Each start has a sequence of its own. Nobody repeats a call, so a lost one stays missing.
pub fn make_calls(replica: &Replica<State>, id: u16, start: u32) {
    const IN_FLIGHT: usize = 8;
    let (sequence, replies) = (u64::from(start) * 10 + u64::from(id), append(format!("replies{id}.{start}")));
    // The padding makes the acceptors trim, and the replicas save, during the test.
    let (mut calls, padding) = (VecDeque::new(), "x".repeat(2 << 10));
    for next in (0..).take_while(|_| !is_stopped()) {
        calls.push_back((next, replica.call_async(format!("next {sequence} {next} {padding}").as_bytes())));
        if calls.len() < IN_FLIGHT {
            continue;
        }
        let (call, reply) = calls.pop_front().unwrap();
        match pollster::block_on(reply) {
            Ok(place) => note(&replies, sequence, call, &place),
            // A state transfer has overtaken the call. `apply` notices if it is lost all the same.
            Err(CallError::AppliedWithoutReply(_)) => {}
            Err(error) => panic!("call {call} has failed: {error}"),
        }
        let is_bypassed = DELAYS_WRITES.load(SeqCst) && DELAYED_WRITES.load(SeqCst) == 0;
        assert!(call != 1000 || !is_bypassed, "the journal does not write with pwrite64");
    }
}

/// SIGKILL spares the page cache, so it can lose only a write that has not begun. A delay makes that
/// likely.
pub static DELAYS_WRITES: AtomicBool = AtomicBool::new(false);
static DELAYED_WRITES: AtomicU64 = AtomicU64::new(0);

/// Takes the place of the C library's function, which the journal writes with. Segments are zeroed
/// in larger pieces, and those pass at once.
#[cfg(target_pointer_width = "64")]
#[unsafe(no_mangle)]
unsafe extern "C" fn pwrite64(descriptor: c_int, bytes: *const c_void, length: usize, offset: i64) -> isize {
    if DELAYS_WRITES.load(SeqCst) && length < 256 << 10 {
        DELAYED_WRITES.fetch_add(1, SeqCst);
        std::thread::sleep(Duration::from_micros(fastrand::u64(..10_000)));
    }
    // SAFETY: the caller vouches for the arguments, as for the function that this one replaces.
    unsafe { libc::syscall(libc::SYS_pwrite64, descriptor, bytes, length, offset) as isize }
}
