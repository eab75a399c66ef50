//! Clients and learners in this very program, with a cluster of real processes.

use crate::cluster::{Cluster, PATIENCE};
use paxos::{Client, Config, Error, Learner, Position};
use std::os::fd::AsFd;
use std::thread;
use std::time::{Duration, Instant};

/// Of all lengths up to some packets, with any bytes.
fn values() -> Vec<Vec<u8>> {
    let value = |number: usize| (0..number * number % 7001).map(|at| (at * 7 + number) as u8).collect();
    (0..500).map(value).collect()
}

fn received(learner: &mut Learner, count: usize) -> Vec<(Position, u16, Vec<u8>)> {
    let mut next = || {
        let value = learner.receive(PATIENCE).expect("a value");
        (value.position, value.client, value.bytes.to_vec())
    };
    (0..count).map(|_| next()).collect()
}

#[test]
fn learners_get_the_submitted_bytes_in_one_order_and_go_on_from_any_position() {
    let cluster = Cluster::quick();
    let _servers = cluster.servers();
    let config = Config::load(cluster.conf()).expect("it is right");
    let mut first = Learner::open(&config, 1, Position::START).expect("it starts");
    let client = Client::open(&config, 1).expect("it starts");
    let tickets: Vec<_> = values().iter().map(|value| client.submit(value).expect("it runs")).collect();
    client.wait(tickets[499], PATIENCE).expect("they are decided");
    client.wait(tickets[0], Duration::ZERO).expect("so is the first");
    cluster.client(2, "a line\n", &[]).succeeds();
    let all = received(&mut first, 501);
    let own: Vec<_> = all.iter().filter(|value| value.1 == 1).map(|value| value.2.clone()).collect();
    assert!(own == values());
    assert!(all.is_sorted_by(|a, b| a.0 < b.0), "each has a position of its own");
    assert!(all.iter().any(|value| value.2 == b"a line"));
    assert_eq!(first.receive(Duration::from_millis(1)), Err(Error::TimedOut));
    for at in [0, 1, 250, 499] {
        let mut later = Learner::open(&config, 2, all[at].0.next()).expect("it starts");
        assert!(received(&mut later, 500 - at) == all[at + 1..]);
    }
    let mut oldest = Learner::open_oldest(&config, 3).expect("it starts");
    assert!(received(&mut oldest, 501) == all);
}

#[test]
fn a_client_that_finishes_has_got_everything_decided_and_one_that_is_replaced_says_so() {
    let cluster = Cluster::quick();
    let _servers = cluster.servers();
    let config = Config::load(cluster.conf()).expect("it is right");
    let client = Client::open(&config, 1).expect("it starts");
    for _ in 0..20_000 {
        _ = client.submit(&[b'\n'; 64]).expect("it runs");
    }
    assert_eq!(client.submit(&vec![0; (1 << 20) + 1]), Err(Error::TooLong));
    client.finish().expect("everything is decided");
    let mut learner = Learner::open(&config, 1, Position::START).expect("it starts");
    assert_eq!(received(&mut learner, 20_000).len(), 20_000);

    let former = Client::open(&config, 1).expect("it starts");
    former.wait(former.submit(b"one").expect("it runs"), PATIENCE).expect("it is decided");
    let later = Client::open(&config, 1).expect("it starts");
    let ended = later.submit(b"two").and_then(|ticket| later.wait(ticket, PATIENCE));
    assert!(
        matches!(ended, Err(Error::Ended(sentence)) if sentence.contains("another process with this role and id"))
    );
    former.finish().expect("nobody has replaced it");
}

/// The learner starts late, so it gets nothing unless its timers work.
#[test]
fn an_event_loop_gets_all_values() {
    let cluster = Cluster::quick();
    let _servers = cluster.servers();
    let config = Config::load(cluster.conf()).expect("it is right");
    let client = Client::open(&config, 1).expect("it starts");
    let values = [values(), vec![vec![]; 9000], vec![vec![7; 1 << 20]; 3]].concat(); // more than it has room for
    for value in &values {
        _ = client.submit(value).expect("it runs");
    }
    client.finish().expect("they are decided");

    let mut learner = Learner::open(&config, 1, Position::START).expect("it starts");
    let mut next = 0;
    while next < values.len() {
        match learner.receive(Duration::ZERO) {
            Ok(value) => {
                assert!(value.sequence == next as u64 && value.bytes == values[next]);
                next += 1;
            }
            Err(Error::TimedOut) => assert!(is_readable(&learner, PATIENCE)),
            Err(error) => panic!("{error}"),
        }
    }
}

fn is_readable(learner: &Learner, within: Duration) -> bool {
    paxos_cli::interrupt::wait([learner.as_fd()], Some(within)).expect("it can be polled")
}

/// More waits for it than the learner holds.
#[test]
fn a_program_that_is_busy_for_a_while_gets_everything_afterwards() {
    let cluster = Cluster::quick();
    let _servers = cluster.servers();
    let config = Config::load(cluster.conf()).expect("it is right");
    let mut busy = Learner::open(&config, 1, Position::START).expect("it starts");
    let unread = Learner::open(&config, 2, Position::START).expect("it starts");
    let client = Client::open(&config, 1).expect("it starts");
    for number in 0..20_000_u32 {
        _ = client.submit(&number.to_be_bytes().repeat(250)).expect("it runs");
    }
    client.finish().expect("nobody waits for the learners");
    drop(unread);
    for (number, value) in received(&mut busy, 20_000).into_iter().enumerate() {
        assert!(value.2 == (number as u32).to_be_bytes().repeat(250));
    }
}

#[test]
fn an_idle_client_sends_a_long_value_without_waiting_for_a_heartbeat() {
    let cluster = Cluster::with("", "heartbeat 20s\nsuspect 50s\n");
    let _servers = cluster.servers();
    let client = Client::open(&Config::load(cluster.conf()).expect("it is right"), 1).expect("it starts");
    client.resume_after(PATIENCE).expect("there is a leader");
    let mut times = [(); 9].map(|()| {
        thread::sleep(Duration::from_millis(30));
        let begun = Instant::now();
        client.wait(client.submit(&[0; 20_000]).expect("it runs"), PATIENCE).expect("it is decided");
        begun.elapsed()
    });
    times.sort();
    assert!(times[4] < Duration::from_millis(300), "{times:?}");
}

/// What a program does that copies a file into the order, and is killed again and again.
#[test]
fn a_program_that_resumes_gets_every_value_into_the_order_once() {
    let cluster = Cluster::quick();
    let _servers = cluster.servers();
    let config = Config::load(cluster.conf()).expect("it is right");
    let mut next = 0;
    while next < 30_000 {
        let client = Client::open(&config, 1).expect("it starts");
        next = client.resume_after(PATIENCE).expect("it is told");
        for number in next..30_000.min(next + 7000) {
            _ = client.submit(&number.to_be_bytes()).expect("it runs");
        }
        drop(client); // in the middle of its work
    }
    let mut learner = Learner::open(&config, 1, Position::START).expect("it starts");
    for (number, value) in received(&mut learner, 30_000).into_iter().enumerate() {
        assert_eq!(value.2, (number as u64).to_be_bytes());
    }
}

#[test]
fn without_a_cluster_nothing_is_decided_and_nobody_hangs() {
    let cluster = Cluster::quick();
    let config = Config::load(cluster.conf()).expect("it is right");
    let client = Client::open(&config, 1).expect("it starts");
    let ticket = client.submit(b"value").expect("it runs");
    assert_eq!(client.wait(ticket, Duration::from_millis(50)), Err(Error::TimedOut));
    let mut learner = Learner::open(&config, 1, Position::START).expect("it starts");
    assert_eq!(learner.receive(Duration::from_millis(50)), Err(Error::TimedOut));
    let begun = Instant::now();
    for _ in 0..20 {
        assert!(is_readable(&learner, PATIENCE), "its heartbeats are due");
        assert_eq!(learner.receive(Duration::ZERO), Err(Error::TimedOut));
    }
    assert!(begun.elapsed() > Duration::from_millis(20), "an event loop would never sleep");
    drop((client, learner));
    let missing = Config::load("no-such-file.conf");
    assert!(matches!(missing, Err(Error::Configuration(sentence)) if sentence.contains("no-such-file.conf")));
}

#[test]
fn the_guide_shows_the_example_as_it_is() {
    let indented = |line: &str| if line.is_empty() { "\n".into() } else { format!("    {line}\n") };
    let example: String = include_str!("../../docs/examples/counter.rs").lines().map(indented).collect();
    assert!(include_str!("../../docs/program/embedding.md").contains(&example));
}
