//! Somebody who is no member plays recorded packets, or forges some. Afterwards, and mostly meanwhile, the
//! cluster works.

use crate::cluster::spray::{Forge, Listener, Random, Sprayer};
use crate::cluster::values::{same_and_complete, unique};
use crate::cluster::{Cluster, Proc, until};
use crate::sealed;
use std::net::UdpSocket;
use std::process::Stdio;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};
use wire::{Ballot, Fetch, Header, Heartbeat, ProcessId, RangeRecord, Role, flags};
use zerocopy::{FromBytes, IntoBytes};

/// Ends a thread that waits for it, also when a test fails.
struct Over<'a>(&'a AtomicBool);

impl Drop for Over<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Plays packets over and over to all groups while `meanwhile` runs, with a pause after each. Nobody answers in
/// their names.
fn replayed<T>(cluster: &Cluster, packets: &[Vec<u8>], pause: Duration, meanwhile: impl FnOnce() -> T) -> T {
    assert!(packets.len() > 50, "a recording of {} packets", packets.len());
    let over = AtomicBool::new(false);
    thread::scope(|scope| {
        scope.spawn(|| {
            let mut sprayer = Sprayer::deaf(cluster);
            while !over.load(Ordering::Relaxed) {
                for packet in packets {
                    sprayer.send_all(packet);
                    thread::sleep(pause); // what the attack is about
                    if over.load(Ordering::Relaxed) {
                        return;
                    }
                }
            }
        });
        let _over = Over(&over);
        meanwhile()
    })
}

/// A cluster that has decided some values, and what it said to its groups in that time.
fn recorded(cluster: &Cluster) -> (Vec<Proc>, Vec<Vec<u8>>, String) {
    let listener = Listener::new(cluster);
    let mut all = Vec::from(cluster.acceptors([1, 2, 3]));
    let mut leader = cluster.role("proposer", 1, &[]);
    leader.says("leading in ballot");
    all.push(leader);
    all.push(cluster.role("proposer", 2, &[]));
    let input = unique(1, 500);
    cluster.client(1, &input, &["--rate", "1000"]).succeeds();
    (all, listener.take_any(5000), input)
}

#[test]
fn a_recording_of_a_dead_leader_keeps_nobody_from_leading() {
    for sealed in [true, false] {
        let cluster = if sealed { sealed::cluster("") } else { Cluster::quick() };
        let (mut all, mut recording, before) = recorded(&cluster);
        recording.retain(|packet| {
            Header::ref_from_prefix(packet)
                .is_ok_and(|(header, _)| (header.role, header.id.get()) == (Role::Proposer as u8, 1))
        });
        all.drain(3..).for_each(|mut proposer| proposer.kill());
        let after = unique(2, 100);
        // Slowly: a packet that comes often enough to keep its sender alive for as long as the recording lasts.
        replayed(&cluster, &recording, Duration::from_millis(150), || {
            let begun = Instant::now();
            let mut second = cluster.role("proposer", 2, &[]);
            second.says("leading in ballot");
            assert!(begun.elapsed() < Duration::from_secs(20), "{:?}", begun.elapsed()); // on a busy host
            all.push(second);
            cluster.client(2, &after, &[]).succeeds();
        });
        let mut learners =
            [cluster.run(&["learner", "1"], cluster.conf(), &["--from", "oldest"], Stdio::null())];
        same_and_complete(&mut learners, &[&before, &after]);
    }
}

#[test]
fn a_recording_of_a_dead_cluster_is_not_taken_for_the_cluster() {
    let cluster = sealed::cluster("status 100ms\n");
    let (mut all, recording, _) = recorded(&cluster);
    all.iter_mut().for_each(Proc::kill);
    let ended = replayed(&cluster, &recording, Duration::ZERO, || {
        cluster.run(&["status"], cluster.conf(), &[], Stdio::null()).ends()
    });
    let said = String::from_utf8_lossy(&ended.stdout).into_owned() + &ended.stderr;
    assert!(ended.code != Some(0) && !said.contains("all is well"), "{said}");
}

/// Somebody asks in the name of another address: of a host that has nothing to do with the cluster.
#[test]
fn a_host_that_does_not_answer_gets_little() {
    let cluster = Cluster::quick();
    let (_all, recording, _) = recorded(&cluster);
    let victim = UdpSocket::bind("127.0.0.1:0").expect("loopback is there");
    victim.set_nonblocking(true).expect("sockets can be");
    let address = victim.local_addr().expect("it is bound");
    let mut forge = Forge::new(&recording, address);
    let me = ProcessId { role: Role::Proposer, id: 9, incarnation: 7 };
    let range = RangeRecord { first: 0.into(), count: 1000.into() };
    let groups = cluster.groups;
    let mut sent = 0;
    for _ in 0..100 {
        let fetch = forge.encode(me, 0, &Fetch::new(Ballot::ZERO, address), &[range.as_bytes()]);
        let catch_up = forge.encode(me, 0, &wire::CatchUp { have_until: 0.into() }, &[range.as_bytes()]);
        for (group, packet) in
            [(Role::Acceptor, &fetch), (Role::Proposer, &catch_up), (Role::Learner, &catch_up)]
        {
            sent += victim.send_to(packet, groups[group as usize - 1]).expect("loopback does multicast");
        }
        thread::sleep(Duration::from_millis(5)); // so that it lasts half a second
    }
    let mut bytes = [0; 65_536];
    let mut came = 0;
    while let Ok((length, _)) = victim.recv_from(&mut bytes) {
        came += length;
    }
    assert!(came <= 3 * sent, "{came} bytes for {sent}");
}

/// It seems to run, is the best by its id, and never leads. It even answers who asks.
#[test]
fn a_made_up_proposer_with_the_lowest_id_costs_a_moment() {
    let cluster = Cluster::quick();
    let (mut all, recording, before) = recorded(&cluster);
    let over = AtomicBool::new(false);
    let after = unique(2, 100);
    thread::scope(|scope| {
        scope.spawn(|| {
            let mut sprayer = Sprayer::new(&cluster);
            let mut forge = Forge::new(&recording, sprayer.address());
            let me = ProcessId { role: Role::Proposer, id: 0, incarnation: 7 };
            let mut random = Random::new(1);
            while !over.load(Ordering::Relaxed) {
                let body =
                    Heartbeat { ballot: Ballot::ZERO.into(), decided_until: (random.next() >> 20).into() };
                sprayer.send(Role::Proposer, &forge.encode(me, flags::READY, &body, &[]));
                thread::sleep(Duration::from_millis(20)); // the pace of its heartbeats
            }
        });
        let _over = Over(&over);
        thread::sleep(Duration::from_millis(500)); // it is known by then
        all[3].kill();
        let begun = Instant::now();
        cluster.client(2, &after, &[]).succeeds();
        assert!(begun.elapsed() < Duration::from_secs(20), "{:?}", begun.elapsed()); // on a busy host
    });
    let mut learners = [cluster.run(&["learner", "1"], cluster.conf(), &["--from", "oldest"], Stdio::null())];
    same_and_complete(&mut learners, &[&before, &after]);
    until(|| if all[4].runs() { Ok(()) } else { Err("proposer 2 has ended".into()) });
}

/// Somebody answers who asks, and keeps to the form. The acceptors have disks, so what they believe lasts.
#[test]
fn what_lies_far_ahead_stops_nobody() {
    type Attack = fn(&mut Forge, u64) -> (Role, Vec<u8>);
    let attacks: [(&str, u64, Attack); 4] = [
        ("lives from the future", 3, |forge, at| {
            let me = ProcessId { role: Role::Acceptor, id: at as u16 + 1, incarnation: u64::MAX - 9 };
            let body = wire::Join::new(u64::MAX - 1, Ballot::new(99, me.id, u64::MAX - 1));
            (Role::Acceptor, forge.encode(me, 0, &body, &[]))
        }),
        ("clients from the future", 10, |forge, at| {
            let session = u64::MAX - 20 + at;
            let me = ProcessId { role: Role::Client, id: 1, incarnation: session };
            (Role::Proposer, forge.encode(me, 0, &wire::Submit::new(session, 0), &[]))
        }),
        ("a far instance", 3, |forge, at| {
            let me = ProcessId { role: Role::Proposer, id: 9, incarnation: 7 };
            (Role::Acceptor, forge.encode(me, 0, &wire::Phase2a::new((1 << 50) + at, 1 << 50, 99), &[]))
        }),
        ("huge ballots", 20, |forge, at| {
            let me = ProcessId { role: Role::Proposer, id: 9, incarnation: 7 };
            let ballot = Ballot::new((1 << 24) + ((at + 1) << 9), me.id, me.incarnation);
            let body = wire::Phase1a { ballot: ballot.into(), from: 0.into() };
            (Role::Acceptor, forge.encode(me, 0, &body, &[]))
        }),
    ];
    for (name, count, attack) in attacks {
        let cluster = Cluster::with("", "heartbeat 100ms\nsuspect 300ms\ndata votes/%i\n");
        let start = || -> Vec<Proc> {
            cluster.acceptors([1, 2, 3]).into_iter().chain(cluster.proposers([1, 2])).collect()
        };
        let listener = Listener::new(&cluster);
        let mut all = start();
        let inputs = [1, 2, 3].map(|id| unique(id, 100));
        cluster.client(1, &inputs[0], &[]).succeeds();
        let recording = listener.take(5000);
        let mut sprayer = Sprayer::new(&cluster);
        let mut forge = Forge::new(&recording, sprayer.address());
        for at in 0..count {
            let (group, packet) = attack(&mut forge, at);
            sprayer.insist(group, &packet);
        }
        eprintln!("{name}"); // shown if the test fails
        cluster.client(1, &inputs[1], &[]).succeeds();
        all.iter_mut().for_each(Proc::kill);
        let _all = start();
        cluster.client(1, &inputs[2], &[]).succeeds();
        let mut learners =
            [cluster.run(&["learner", "1"], cluster.conf(), &["--from", "oldest"], Stdio::null())];
        same_and_complete(&mut learners, &[&inputs[0], &inputs[1], &inputs[2]]);
    }
}
