//! Timers, request ids, digests and a replica's status, with a cluster of real processes.

use crate::cluster::{Cluster, PATIENCE, until};
use paxos::{
    Agreement, CallError, Config, Error, FailureKind, Learner, Position, Replica, Snapshot, StateMachine,
    Timers, Value, request_id,
};
use std::io::{self, Read};
use std::process::Stdio;
use std::time::{Duration, Instant, UNIX_EPOCH};

/// Lists its commands and timers. A command that is a number sets a timer for so many milliseconds.
#[derive(Default)]
struct Diary {
    text: String,
    timers: Option<Timers>,
    /// It skips the command `trap`.
    is_faulty: bool,
}

impl StateMachine for Diary {
    fn apply(&mut self, command: &Value<'_>, reply: &mut Vec<u8>) {
        let word = command.bytes.escape_ascii().to_string();
        if let (Ok(ms), Some(timers)) = (word.parse(), &mut self.timers) {
            timers.set(command.bytes, Duration::from_millis(ms));
        }
        if !(self.is_faulty && word == "trap") {
            self.text += &(word + ";");
        }
        reply.extend_from_slice(self.text.as_bytes());
    }

    fn timers(&mut self) -> Option<&mut Timers> {
        self.timers.as_mut()
    }

    fn on_timer(&mut self, key: &[u8]) {
        self.text += &format!("fired {};", key.escape_ascii());
    }

    fn digest(&self) -> Option<u64> {
        Some(self.text.len() as u64)
    }

    fn snapshot(&self) -> Option<Snapshot> {
        let text = self.text.clone();
        Some(Box::new(move |to| to.write_all(text.as_bytes())))
    }

    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()> {
        self.text = io::read_to_string(from)?;
        Ok(())
    }
}

fn timed() -> Diary {
    Diary { timers: Some(Timers::default()), ..Diary::default() }
}

fn open<M: StateMachine>(cluster: &Cluster, id: u16, machine: M) -> Result<Replica<M>, Error> {
    let directory = cluster.conf().with_file_name(format!("replica-{id}"));
    Replica::open(&Config::load(cluster.conf())?, id, directory, machine)
}

fn await_text(replica: &Replica<Diary>, expected: &str) {
    until(|| {
        let text = replica.read_local(|diary| diary.text.clone()).unwrap();
        (text == expected).then_some(()).ok_or(text)
    });
}

#[test]
fn timers_and_replies_outlive_the_replica_that_made_them() {
    let cluster = Cluster::quick();
    let _servers = cluster.servers();
    let (first, id, begun) = (open(&cluster, 1, timed()).unwrap(), request_id(), Instant::now());
    assert_eq!(first.call_once(id, b"400", PATIENCE), Ok(b"400;".into()));
    let now = first.read_local(|diary| diary.timers.as_ref().unwrap().now()).unwrap();
    assert!(UNIX_EPOCH.elapsed().unwrap() - now < begun.elapsed() + Duration::from_secs(1));
    drop(first);

    let replicas = [1, 2].map(|id| open(&cluster, id, timed()).unwrap());
    for replica in &replicas {
        await_text(replica, "400;fired 400;");
        assert_eq!(replica.call_once(id, b"400", PATIENCE), Ok(b"400;".into()));
        assert_eq!(replica.call_once(id, b"other", PATIENCE), Err(CallError::Refused(Error::IdReused)));
    }
    let begun = Instant::now();
    cluster.client(7, "300\n", &[]).succeeds();
    await_text(&replicas[1], "400;fired 400;300;fired 300;");
    assert!(
        begun.elapsed() >= Duration::from_millis(300),
        "the timer of a plain command counts from a stale time"
    );
}

#[test]
fn plain_calls_stay_plain_and_the_copy_of_an_envelope_is_a_command() {
    let cluster = Cluster::quick();
    let _servers = cluster.servers();
    let replica = open(&cluster, 1, Diary::default()).unwrap();
    let mut learner = Learner::open(&Config::load(cluster.conf()).unwrap(), 9, Position::START).unwrap();
    replica.call(b"a", PATIENCE).unwrap();
    replica.call_once(request_id(), b"b", PATIENCE).unwrap();
    assert_eq!(learner.receive(PATIENCE).unwrap().bytes, b"a");
    let value = learner.receive(PATIENCE).unwrap();
    assert_eq!(value.command(), Some(&b"b"[..]));

    // The second one names the very place that it gets in the session.
    let (copy, mut forged) = (value.bytes.to_vec(), value.bytes.to_vec());
    forged[15..23].copy_from_slice(&3_u64.to_be_bytes());
    assert_eq!(Value { bytes: &forged, sequence: 3, ..value }.command(), Some(&b"b"[..]));
    _ = replica.client().submit(&copy).unwrap();
    let expected = format!("a;b;{};{};", copy.escape_ascii(), forged.escape_ascii());
    assert_eq!(replica.call(&forged, PATIENCE), Ok(expected.into_bytes()));
    let too_long = replica.call_once(request_id(), &vec![0; 1 << 20], PATIENCE);
    assert_eq!(too_long, Err(CallError::NotSubmitted(Error::TooLong)));
}

#[test]
fn a_replica_that_differs_from_the_majority_stops_and_keeps_its_state() {
    let cluster = Cluster::with("", "heartbeat 100ms\nsuspect 2s\nstatus 200ms\n");
    let _servers = cluster.servers();
    let replicas =
        [1, 2, 3].map(|id| open(&cluster, id, Diary { is_faulty: id == 3, ..Diary::default() }).unwrap());
    let await_agreements = |expected: [(bool, Agreement); 3]| {
        until(|| {
            let all = replicas.each_ref().map(Replica::status);
            let seen = all.each_ref().map(|status| (status.is_ready, status.agreement));
            if seen == expected { Ok(all) } else { Err(format!("{all:?}")) }
        })
    };
    replicas[0].call(b"fine", PATIENCE).unwrap();
    replicas[0].save(PATIENCE).unwrap();
    let [status, ..] = await_agreements([(true, Agreement::Agreed); 3]);
    assert!(
        status.applied.is_some() && status.saved == status.applied && status.leader.is_some(),
        "{status:?}"
    );

    replicas[0].call(b"trap", PATIENCE).unwrap();
    await_agreements([(true, Agreement::Agreed), (true, Agreement::Agreed), (false, Agreement::Diverged)]);
    let failure = replicas[2].failure().unwrap();
    assert_eq!((failure.kind(), failure.position()), (FailureKind::Diverged, replicas[0].status().applied));
    assert_eq!(replicas[2].read_local(|_| ()), Err(failure.into_error()));
    let status =
        String::from_utf8(cluster.run(&["status"], cluster.conf(), &[], Stdio::null()).fails().stdout)
            .unwrap();
    assert!(status.contains("replica-diverged: replica L3") && status.contains("  ready"), "{status}");
    assert_eq!(replicas[1].call(b"on", PATIENCE), Ok(b"fine;trap;on;".into()));
    drop(replicas);
    let kept = std::fs::read(cluster.conf().with_file_name("replica-3/snapshot.diverged")).unwrap();
    assert!(kept.escape_ascii().to_string().contains("fine;"));
    assert!(open(&cluster, 3, Diary::default()).unwrap_err().to_string().contains("snapshot.diverged"));
}

#[test]
fn a_database_is_told_that_it_cannot_have_request_ids() {
    struct Database(Option<Position>);
    impl StateMachine for Database {
        fn apply(&mut self, command: &Value<'_>, _: &mut Vec<u8>) {
            self.0 = Some(command.position);
        }

        fn position(&self) -> Option<Position> {
            self.0
        }
    }
    let cluster = Cluster::quick();
    let _servers = cluster.servers();
    let replica = open(&cluster, 1, Database(None)).unwrap();
    replica.call(b"a", PATIENCE).unwrap();
    let refusal = replica.call_once(request_id(), b"b", PATIENCE);
    assert!(matches!(refusal, Err(CallError::NotSubmitted(Error::Unsupported(_)))), "{refusal:?}");
    replica.call(b"c", PATIENCE).unwrap();
}
