//! Replicas in this very program, with a cluster of real processes.

use crate::cluster::{Cluster, PATIENCE, until};
use paxos::{
    CallError, Config, Error, FailureKind, Learner, Position, Replica, Snapshot, StateMachine, Value,
};
use std::io::{self, Read, Write};
use std::process::Stdio;
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::task::{Context, Poll, Wake, Waker};
use std::thread;
use std::time::{Duration, Instant};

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
    let mut learner = Learner::open(&config, 9, Position::START).expect("it starts");
    let position = loop {
        if let Value { bytes: b"panic", position, .. } = learner.receive(PATIENCE).expect("it is decided") {
            break position;
        }
    };
    assert_eq!(
        error,
        Error::Ended(format!("the state machine could not apply a command, at position {position}"))
    );
    let failure = replicas[0].failure().expect("it has ended");
    assert_eq!((failure.kind(), failure.position()), (FailureKind::StateMachine, Some(position)));
    assert_eq!(replicas[0].read(PATIENCE, |_| ()), Err(error));
    assert!(replicas[0].read_local(|_| ()).is_err(), "its state may be half changed");
    assert!(replicas[1].read(PATIENCE, |_| ()).is_err(), "it gets the same command before that");
}

fn open_text(cluster: &Cluster, id: u16) -> Replica<Text<false>> {
    let config = Config::load(cluster.conf()).expect("it is right");
    let directory = cluster.conf().with_file_name(format!("replica-{id}"));
    Replica::open(&config, id, directory, Text::default()).expect("it starts")
}

/// Polls a future again only after it has woken its task.
fn block_on<T>(future: impl Future<Output = T> + Send + 'static) -> T {
    struct Task(Sender<()>);
    impl Wake for Task {
        fn wake(self: Arc<Self>) {
            let _ = self.0.send(());
        }
    }
    let (wake, woken) = channel();
    let (waker, mut future) = (Waker::from(Arc::new(Task(wake))), Box::pin(future));
    loop {
        match future.as_mut().poll(&mut Context::from_waker(&waker)) {
            Poll::Ready(output) => return output,
            Poll::Pending => woken.recv_timeout(PATIENCE).expect("it is woken"),
        }
    }
}

#[test]
fn async_calls_keep_their_order_beyond_the_window_and_can_be_withdrawn() {
    let cluster = Cluster::quick();
    let replica = open_text(&cluster, 1);
    drop(replica.call_async(b"withdrawn"));
    let calls: Vec<_> = (0..600).map(|_| replica.call_async(&[b'x'; 10_000])).collect();
    let _servers = cluster.servers();
    for (before, call) in calls.into_iter().enumerate().rev() {
        assert_eq!(block_on(call), Ok(((before + 1) * 10_000).to_string().into_bytes()));
    }
    let panics = replica.read_async(|text| assert!(text.0.is_empty()));
    thread::spawn(|| block_on(panics)).join().expect_err("that is the reader's matter");
    assert_eq!(block_on(replica.read_async(|text| text.0.len())), Ok(6_000_000));
}

#[test]
fn a_failed_call_tells_what_became_of_its_command() {
    let cluster = Cluster::quick();
    let (replica, moment) = (open_text(&cluster, 1), Duration::from_millis(5));
    assert_eq!(replica.try_call(b"never", moment), Err(CallError::NotSubmitted(Error::TimedOut)));
    let servers = cluster.servers();
    assert_eq!(replica.try_call(b"x", PATIENCE), Ok(b"1".into()));
    let nested = replica.read_local(|_| (replica.try_call(b"x", PATIENCE), replica.read_local(|_| ())));
    assert_eq!(nested, Ok((Err(CallError::NotSubmitted(Error::Reentrant)), Err(Error::Reentrant))));

    assert_eq!(replica.close(), Ok(()));
    assert_eq!(replica.failure().map(|failure| failure.kind()), Some(FailureKind::Closed));
    let closed = Error::Ended("it was closed".into());
    assert_eq!(replica.try_call(b"x", PATIENCE), Err(CallError::NotSubmitted(closed.clone())));
    let replica = open_text(&cluster, 1);
    assert_eq!(replica.call(b"x", PATIENCE), Ok(b"2".into()), "its id and its directory are free again");

    drop(servers);
    assert_eq!(replica.call(b"x", moment), Err(Error::TimedOut));
    let waiting = replica.call_async(b"x");
    drop(replica);
    assert_eq!(block_on(waiting), Err(CallError::OutcomeUnknown { ticket: 3.into(), cause: closed }));
}

#[test]
fn a_failed_save_is_reported_and_closing_saves() {
    let cluster = Cluster::quick();
    let servers = cluster.servers();
    let obstacle = cluster.conf().with_file_name("replica-1/snapshot.new");
    std::fs::create_dir_all(&obstacle).expect("it is ours");
    let replica = open_text(&cluster, 1);
    replica.call(b"a", PATIENCE).expect("a reply");
    assert!(matches!(replica.save(PATIENCE), Err(Error::NotSaved(_))));
    std::fs::remove_dir(&obstacle).expect("it is ours");
    assert_eq!(replica.save(PATIENCE), Ok(()));
    replica.call(b"b", PATIENCE).expect("a reply");
    drop((servers, replica));
    assert_eq!(open_text(&cluster, 1).read_local(|text| text.0.clone()), Ok(b"ab".into()));

    // The new acceptors have no memory, so their log is another order.
    let _servers = cluster.servers();
    let replica = open_text(&cluster, 1);
    let refusal = replica.read(PATIENCE, |_| ()).expect_err("the state is foreign");
    assert_eq!(replica.failure().map(|failure| failure.kind()), Some(FailureKind::OtherOrder), "{refusal}");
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
    assert_eq!(open().read(PATIENCE, |text| text.0 == vec![b'v'; length]), Ok(true), "the older one serves");
    assert!(directory.join("snapshot.damaged").exists());
}

/// A recovery may drop the end of the log, and then only an older snapshot fits.
#[test]
fn closing_soon_after_a_save_keeps_the_snapshot_before_both() {
    let cluster = Cluster::quick();
    let _servers = cluster.servers();
    let config = Config::load(cluster.conf()).expect("it is right");
    let directory = cluster.conf().with_file_name("replica");
    let replica = Replica::open(&config, 1, &directory, Text::<false>::default()).expect("it starts");
    let read = |name| std::fs::read(directory.join(name)).expect("there is one");
    let [first, second] = [b"a", b"b"].map(|command| {
        replica.call(command, PATIENCE).expect("a reply");
        replica.save(PATIENCE).expect("the disk has room");
        read("snapshot")
    });
    replica.call(b"c", PATIENCE).expect("a reply");
    drop(replica);
    assert_ne!(read("snapshot"), second);
    assert_eq!(read("snapshot.old"), first);
}

/// Acceptors keep little.
const FORGETFUL: &str = "heartbeat 100ms\nsuspect 1s\nkeep 16MiB\n";

/// Submits commands of 128 KiB. Then a new replica cannot get the state from the log. Longer commands
/// would make checkpoints long, and so too rare.
fn outgrow_the_log(replica: &Replica<impl StateMachine>, config: &Config, commands: u16) {
    replica.read(PATIENCE, |_| ()).expect("it runs");
    thread::sleep(Duration::from_secs(1)); // a new leader lets nobody trim
    for number in 0..commands {
        replica.call(&vec![number as u8; 128 << 10], PATIENCE).expect("a reply");
    }
    // An acceptor that has fallen behind trims later than the others.
    until(|| match Learner::open(config, 9, Position::START).expect("it starts").receive(PATIENCE) {
        Err(Error::Trimmed { .. }) => Ok(()),
        Err(error) => panic!("{error}"),
        Ok(_) => Err("the log still has its first value".into()),
    });
}

#[test]
fn a_replica_that_starts_too_late_gets_the_state_of_another_one() {
    for (key, unicast) in [(false, false), (true, false), (false, true)] {
        let cluster =
            if unicast { Cluster::unicast("127.0.0.1", FORGETFUL) } else { Cluster::with("", FORGETFUL) };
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
        outgrow_the_log(&first, &config, 480);
        let late = open(2);
        assert_eq!(late.call(b"", PATIENCE), Ok((60 << 20).to_string().into_bytes()));
        late.call(b"the end", PATIENCE).expect("a reply");
        let states = [&first, &late].map(|replica| replica.read(PATIENCE, Text::clone).expect("it runs"));
        assert!(states[0] == states[1]);
    }
}

/// Counts commands, and replies the count. A restore reports that it has begun, and is told whether it succeeds.
struct Fragile {
    count: u64,
    restores: Sender<Sender<bool>>,
}

impl StateMachine for Fragile {
    fn apply(&mut self, _: &Value<'_>, reply: &mut Vec<u8>) {
        self.count += 1;
        reply.extend_from_slice(&self.count.to_be_bytes());
    }

    fn snapshot(&self) -> Option<Snapshot> {
        let count = self.count;
        Some(Box::new(move |to| to.write_all(&count.to_be_bytes())))
    }

    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()> {
        self.count = u64::MAX; // half a state
        let (verdict, told) = channel();
        self.restores.send(verdict).expect("the test runs");
        if told.recv() != Ok(true) {
            return Err(io::ErrorKind::ConnectionReset.into());
        }
        let mut count = [0; 8];
        from.read_exact(&mut count)?;
        self.count = u64::from_be_bytes(count);
        Ok(())
    }
}

#[test]
fn a_late_replica_shows_no_half_state_and_answers_calls_after_one_that_it_skipped() {
    let cluster = Cluster::with("", FORGETFUL);
    let _servers = cluster.servers();
    let config = Config::load(cluster.conf()).expect("it is right");
    let (restores, begun) = channel();
    let open = |id: u16| {
        let machine = Fragile { count: 0, restores: restores.clone() };
        Replica::open(&config, id, cluster.conf().with_file_name(format!("replica-{id}")), machine)
            .expect("it starts")
    };
    let first = open(1);
    let late = &open(2);
    // Only a replica that has a session submits calls while it lags, and a read begins none.
    late.call(b"x", PATIENCE).expect("it runs");
    thread::scope(|scope| {
        // It applies nothing while it is read. Acceptors keep four times as much for it.
        let skipped = late.read_local(|_| {
            outgrow_the_log(&first, &config, 880);
            let skipped = scope.spawn(|| late.try_call(b"x", PATIENCE));
            while first.read(PATIENCE, |state| state.count).expect("it runs") < 882 {
                assert!(!skipped.is_finished(), "the call has ended before it was ordered");
            }
            skipped
        });
        let verdict = begun.recv_timeout(PATIENCE).expect("it asks the other one");
        let (seen, asked) = (scope.spawn(|| late.read_local(|state| state.count)), Instant::now());
        verdict.send(false).expect("it waits");
        begun.recv_timeout(PATIENCE).expect("it tries again").send(true).expect("it waits");
        // A panic drops it too. Otherwise a restore would wait for its verdict, and the replica could not close.
        drop(begun);
        assert_eq!(seen.join().expect("no panic"), Ok(882));
        assert_eq!(
            skipped.expect("it runs").join().expect("no panic"),
            Err(CallError::AppliedWithoutReply(Error::TimedOut))
        );
        assert!(asked.elapsed() < PATIENCE / 2, "the caller is told at once");
    });
    assert_eq!(late.call(b"x", PATIENCE), Ok(883_u64.to_be_bytes().into()));
}

#[test]
fn a_read_without_a_deadline_waits_for_room() {
    let cluster = Cluster::quick();
    let config = Config::load(cluster.conf()).expect("it is right");
    let replica =
        Replica::open(&config, 1, cluster.conf().with_file_name("replica"), Text::<true>::default())
            .expect("it starts");
    let length = 500 * (0..).take_while(|_| replica.client().try_submit(&[0; 500]).is_ok()).count();
    thread::scope(|scope| {
        let read = scope.spawn(|| replica.read(Duration::MAX, |text| text.0.len()));
        thread::sleep(Duration::from_millis(300));
        let _servers = cluster.servers();
        // The voters may answer the read before they have any of these values, which nobody has acknowledged yet.
        let seen = read.join().expect("no panic").expect("the read waits");
        assert!(seen <= length && seen.is_multiple_of(500), "{seen}");
        assert_eq!(replica.call(b"x", PATIENCE).map(drop), Ok(()));
        assert_eq!(replica.read(PATIENCE, |text| text.0.len()), Ok(length + 1));
    });
}

#[test]
fn calls_and_reads_go_on_while_the_cluster_moves() {
    let (old, new) = (Cluster::quick(), Cluster::quick());
    let (old_servers, _new_servers) = (old.servers(), new.servers());
    let config = Config::load(old.conf()).expect("it is right");
    let replica = Replica::open(&config, 1, old.conf().with_file_name("replica"), Text::<true>::default())
        .expect("it starts");
    let mut count = 0;
    // Nothing more is submitted until all have returned, so a read that waits for the wrong entry stays stuck.
    let mut round = || {
        thread::scope(|scope| {
            for _ in 0..3 {
                scope.spawn(|| assert_eq!(replica.read(PATIENCE, |text| text.0.len() >= count), Ok(true)));
            }
            assert_eq!(replica.call(b"x", PATIENCE), Ok((count + 1).to_string().into_bytes()));
        });
        count += 1;
    };
    round();
    let mut migrate = old.run(&["migrate"], old.conf(), &[&new.conf().to_string_lossy()], Stdio::null());
    thread::scope(|scope| {
        let migrating = scope.spawn(|| {
            migrate.succeeds();
        });
        while !migrating.is_finished() {
            round();
        }
    });
    round();
    drop(old_servers);
    round();
}
