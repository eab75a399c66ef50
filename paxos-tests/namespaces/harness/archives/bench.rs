//! Measures how far an archive lags, the archiver's memory, and the speed of a replay.
//!
//! Three nodes and the archive use the disk of the results. The archiver dies with the nodes, so it loses its drafts.

use super::ledger::Ledger;
use super::{await_current, configure, start};
use crate::process::TIMEOUT;
use crate::sandbox::say;
use paxos::{Config, Replay, Replica};
use paxos_admin::procedures::archive::{ArchiveFile, FileKind};
use std::collections::VecDeque;
use std::fs;
use std::time::{Duration, Instant};

const COMMAND: [u8; 64] = [b'x'; 64];
/// Calls are made in groups, of which several are in flight.
const GROUP: usize = 100;
const GROUPS_IN_FLIGHT: usize = 16;

pub fn run(length: Duration, rate: u64) {
    fs::write("paxos.conf", configure("127.0.0.1 127.0.0.1 127.0.0.1")).unwrap();
    let nodes = [1, 2, 3]
        .map(|id| start(&format!("node{id}"), &format!("paxos node {id} paxos.conf --data large/{id}")));
    let config = Config::load("paxos.conf").unwrap();
    let replica = Replica::open(&config, 20, "large/replica", Ledger::new("bench", None)).unwrap();
    replica.call(&COMMAND, TIMEOUT).unwrap();
    let every = (length.as_secs() / 3).max(2);
    let mut archiver = start(
        "archiver",
        &format!("paxos backup paxos.conf large/archive --follow --full-every {every}s --metrics metrics"),
    );
    await_current(&mut archiver);

    let live = load(&replica, length / 10, u64::MAX);
    await_current(&mut archiver);
    let (earlier, paced) = (segment_times().len(), load(&replica, length, rate));
    let acknowledged = replica.read_local(|ledger| ledger.entries.commands).unwrap();
    let status = fs::read_to_string(format!("/proc/{}/status", archiver.child.id())).unwrap();
    drop((archiver, nodes, replica));

    let begun = Instant::now();
    let mut archived = 0;
    let count = |ledger: &Ledger| {
        archived = ledger.entries.commands;
        false
    };
    Replay::new("large/archive").find(Ledger::new("bench", None), count).unwrap();
    let replayed = archived as f64 / begun.elapsed().as_secs_f64();
    let longest = segment_times()[earlier..].windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or(0);
    let memory = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap().trim();
    say(&format!(
        "at {paced:.0} calls/s the archive lost {:.2} s of commands; segments were at most {longest} ms apart; the \
         archiver's peak was {memory}; {archived} commands replay at {replayed:.0}/s, \
         and the live service peaks at {live:.0}/s",
        (acknowledged - archived) as f64 / paced
    ));
    fs::remove_dir_all("large").unwrap();
}

/// Returns the rate that it has reached.
fn load(replica: &Replica<Ledger>, length: Duration, rate: u64) -> f64 {
    let (begun, mut calls, mut pending) = (Instant::now(), 0, VecDeque::new());
    let applied = || replica.read_local(|ledger| ledger.entries.commands).unwrap();
    let before = applied();
    while begun.elapsed() < length {
        std::thread::sleep(
            Duration::from_secs_f64(calls as f64 / rate as f64).saturating_sub(begun.elapsed()),
        );
        pending.push_back(replica.call_many_async([COMMAND; GROUP]));
        calls += GROUP;
        let excess = pending.len().saturating_sub(GROUPS_IN_FLIGHT);
        pending.drain(..excess).for_each(|group| drop(group.wait(TIMEOUT)));
    }
    pending.into_iter().for_each(|group| drop(group.wait(TIMEOUT)));
    (applied() - before) as f64 / begun.elapsed().as_secs_f64()
}

fn segment_times() -> Vec<u64> {
    let names = fs::read_dir("large/archive").unwrap().map(|entry| entry.unwrap().file_name());
    let files = names.filter_map(|name| ArchiveFile::parse(name.to_str()?, 0));
    let mut times =
        Vec::from_iter(files.filter(|file| file.kind == FileKind::Segment).map(|file| file.time.0));
    times.sort_unstable();
    times
}
