//! Clients and learners in this very program, with a cluster of real processes.

use crate::cluster::{Cluster, PATIENCE};
use paxos::{Client, Config, Error, Learner, Position, Replica, Snapshot, StateMachine, Value};
use std::io::{self, Read, Write};
use std::os::fd::AsFd;
use std::process::Stdio;
use std::thread::{self, ThreadId};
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
        client.submit(&[b'\n'; 64]).expect("it runs");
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
fn an_event_loop_gets_values_that_were_submitted_at_once() {
    let cluster = Cluster::quick();
    let _servers = cluster.servers();
    let config = Config::load(cluster.conf()).expect("it is right");
    let client = Client::open(&config, 1).expect("it starts");
    let none: [&str; 0] = [];
    client.wait(client.submit_all(&none).expect("it runs"), Duration::ZERO).expect("nothing is left");
    assert_eq!(client.submit_all(&[vec![1], vec![0; (1 << 20) + 1]]), Err(Error::TooLong));
    let values = [values(), vec![vec![]; 9000], vec![vec![7; 1 << 20]; 3]].concat(); // more than it has room for
    let last = client.submit_all(&values).expect("it runs");
    assert_eq!(last.number(), values.len() as u64);
    client.wait(last, PATIENCE).expect("they are decided");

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
    paxos::interrupt::wait([learner.as_fd()], Some(within)).expect("it can be polled")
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
        client.submit(&number.to_be_bytes().repeat(250)).expect("it runs");
    }
    client.finish().expect("nobody waits for the learners");
    drop(unread);
    for (number, value) in received(&mut busy, 20_000).into_iter().enumerate() {
        assert!(value.2 == (number as u32).to_be_bytes().repeat(250));
    }
}

/// Appends every command to a text, and replies how long that is then.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Text<const NONBLOCKING: bool>(Vec<u8>);

impl<const NONBLOCKING: bool> StateMachine for Text<NONBLOCKING> {
    fn is_nonblocking(&self) -> bool {
        NONBLOCKING
    }

    fn apply(&mut self, command: &Value<'_>, reply: &mut Vec<u8>) {
        assert_ne!(command.bytes, b"panic");
        self.0.extend_from_slice(command.bytes);
        reply.extend_from_slice(self.0.len().to_string().as_bytes());
    }

    fn snapshot(&self) -> Option<Snapshot> {
        let text = self.0.clone();
        Some(Box::new(move |to: &mut dyn Write| to.write_all(&text)))
    }

    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()> {
        self.0.clear();
        from.read_to_end(&mut self.0).map(|_| ())
    }
}

#[test]
fn replicas_reply_what_apply_says_and_read_what_others_have_written() {
    call_and_read::<false>();
    call_and_read::<true>();
}

fn call_and_read<const NONBLOCKING: bool>() {
    let cluster = Cluster::quick();
    let _servers = cluster.servers();
    let config = Config::load(cluster.conf()).expect("it is right");
    let open = |id: u16| {
        let directory = cluster.conf().with_file_name(format!("replica-{id}"));
        Replica::open(&config, id, directory, Text::<NONBLOCKING>::default()).expect("it starts")
    };
    let replicas = [open(1), open(2)];
    let length =
        |replica: &Replica<Text<NONBLOCKING>>| replica.read(PATIENCE, |text| text.0.len()).expect("it runs");
    for round in 1..=200 {
        let (writer, reader) = (&replicas[round % 2], &replicas[(round + 1) % 2]);
        let reply = writer.call(b"12345", PATIENCE).expect("a reply");
        assert_eq!(reply, (5 * round).to_string().as_bytes());
        assert_eq!(length(reader), 5 * round);
    }
    thread::scope(|scope| {
        for replica in &replicas {
            for _ in 0..4 {
                scope.spawn(|| (0..100).for_each(|_| drop(replica.call(b"x", PATIENCE).expect("a reply"))));
            }
        }
    });
    assert_eq!(replicas.each_ref().map(length), [1800; 2]);
    let states = replicas.each_ref().map(|replica| replica.read_local(Text::clone).expect("it runs"));
    assert_eq!(states[0], states[1]);
    let look = || replicas[0].read_local(|text| assert!(text.0.is_empty()));
    std::panic::catch_unwind(std::panic::AssertUnwindSafe(look)).expect_err("that is the reader's matter");
    let error = replicas[0].call(b"panic", PATIENCE).expect_err("there is no reply");
    assert_eq!(error, Error::Ended("the state machine could not apply a command".into()));
    assert_eq!(replicas[0].read(PATIENCE, |_| ()), Err(error));
    assert!(replicas[0].read_local(|_| ()).is_err(), "its state may be half changed");
    assert!(replicas[1].read(PATIENCE, |_| ()).is_err(), "it gets the same command before that");
}

/// Counts commands, and those among them that a certain thread applied. There "panic" makes it panic.
struct Threads {
    caller: ThreadId,
    is_nonblocking: bool,
    in_caller: usize,
    all: usize,
}

impl StateMachine for Threads {
    fn apply(&mut self, command: &Value<'_>, _: &mut Vec<u8>) {
        self.all += 1;
        if thread::current().id() == self.caller {
            assert_ne!(command.bytes, b"panic");
            self.in_caller += 1;
        }
    }

    fn is_nonblocking(&self) -> bool {
        self.is_nonblocking
    }
}

#[test]
fn a_caller_applies_commands_only_if_it_may_and_the_replica_goes_on_without_it() {
    let cluster = Cluster::quick();
    let servers = cluster.servers();
    let config = Config::load(cluster.conf()).expect("it is right");
    let open = |id: u16, is_nonblocking| {
        let machine = Threads { caller: thread::current().id(), is_nonblocking, in_caller: 0, all: 0 };
        let directory = cluster.conf().with_file_name(format!("replica-{id}"));
        Replica::open(&config, id, directory, machine).expect("it starts")
    };
    let (quick, slow) = (open(1, true), open(2, false));
    for replica in [&quick, &slow] {
        (0..300).for_each(|_| drop(replica.call(b"x", PATIENCE).expect("a reply")));
    }
    assert_eq!(slow.read_local(|threads| threads.in_caller), Ok(0));
    assert_eq!(quick.read_local(|threads| threads.in_caller > 0), Ok(true));
    let begun = Instant::now();
    while quick.read_local(|threads| threads.all) != Ok(600) {
        assert!(begun.elapsed() < PATIENCE, "nobody applies what others submit");
        thread::yield_now();
    }

    let error = (0..1000).find_map(|_| quick.call(b"panic", PATIENCE).err());
    assert_eq!(error, Some(Error::Ended("the state machine could not apply a command".into())));
    drop(quick);
    let quick = open(1, true);
    quick.call(b"x", PATIENCE).expect("its id is free again");
    drop(servers);
    assert_eq!(quick.call(b"x", Duration::from_millis(5)), Err(Error::TimedOut));
}

#[test]
fn a_replica_goes_on_behind_its_snapshot() {
    let cluster = Cluster::quick();
    let _servers = cluster.servers();
    let config = Config::load(cluster.conf()).expect("it is right");
    let directory = cluster.conf().with_file_name("replica");
    let open = || Replica::open(&config, 1, &directory, Text::<false>::default()).expect("it starts");
    let chunk = vec![b'v'; 1 << 20];
    let mut length = 0;
    for _ in 0..3 {
        let replica = open();
        assert_eq!(replica.read(PATIENCE, |text| text.0.len()), Ok(length));
        for _ in 0..18 {
            replica.call(&chunk, PATIENCE).expect("a reply");
        }
        length += 18 << 20;
    }
    let snapshot = directory.join("snapshot");
    let mut bytes = std::fs::read(&snapshot).expect("there is one");
    assert!(bytes.len() > 16 << 20);
    bytes[5 << 20] ^= 1;
    std::fs::write(&snapshot, bytes).expect("it is ours");
    let refused = Replica::open(&config, 1, &directory, Text::<false>::default()).expect_err("it is damaged");
    assert!(refused.to_string().contains("the snapshot is damaged"), "{refused}");
}

/// The acceptors keep so little that a new replica cannot get the state from the log.
#[test]
fn a_replica_that_starts_too_late_gets_the_state_of_another_one() {
    for (key, unicast) in [(false, false), (true, false), (false, true)] {
        let more = "heartbeat 50ms\nsuspect 200ms\nkeep 16MiB\n";
        let cluster = if unicast { Cluster::unicast("127.0.0.1", more) } else { Cluster::with("", more) };
        let mut conf = cluster.conf().to_path_buf();
        if key {
            let text = std::fs::read_to_string(&conf).expect("it is there");
            let secret: String = (1..=32).map(|at| format!("{:02x}", at * 7)).collect();
            let line = format!("1 {secret}\n");
            let path = cluster.write("keys", line);
            std::fs::set_permissions(&path, std::os::unix::fs::PermissionsExt::from_mode(0o600))
                .expect("ours");
            conf = cluster.write("sealed.conf", text + "key keys\nencrypt yes\n");
        }
        let start = |role: &str, id: &str| cluster.run(&[role, id], &conf, &[], Stdio::null());
        let _acceptors = ["1", "2", "3"].map(|id| start("acceptor", id));
        let _proposer = start("proposer", "1");
        let config = Config::load(&conf).expect("it is right");
        let open = |id: u16| {
            let directory = cluster.conf().with_file_name(format!("late-{key}-{id}"));
            Replica::open(&config, id, directory, Text::<true>::default()).expect("it starts")
        };
        let first = open(1);
        for number in 0..60_u8 {
            first.call(&vec![number; 1 << 20], PATIENCE).expect("a reply");
        }
        let late = open(2);
        assert_eq!(late.read(PATIENCE, |text| text.0.len()), Ok(60 << 20));
        late.call(b"the end", PATIENCE).expect("a reply");
        let states = [&first, &late].map(|replica| replica.read(PATIENCE, Text::clone).expect("it runs"));
        assert!(states[0] == states[1]);
    }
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
            client.submit(&number.to_be_bytes()).expect("it runs");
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
    assert!(include_str!("../../docs/embedding.md").contains(&example));
}
