//! Typed services, and callbacks that fail, on nodes in this process.

#[path = "../../docs/examples/locks.rs"]
mod locks;

use crate::cluster::{Cluster, PATIENCE, until};
use locks::{Command, Locks};
use paxos::{
    Agreement, CallError, Codec, Config, Context, Error, FailureKind, Node, Service, Snapshot, StateMachine,
    Value, request_id,
};
use serde::{Deserialize, Serialize};
use std::io::{self, Read};
use std::thread;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

pub fn nodes<const N: usize>() -> (Cluster, [Node; N]) {
    let cluster = crate::nodes::nodes(N as u16, true, "");
    let config = Config::load(cluster.conf()).unwrap();
    let open =
        |at: usize| Node::open(&config, at as u16 + 1, cluster.conf().with_file_name(format!("node-{at}")));
    let nodes = std::array::from_fn(|at| open(at).unwrap());
    (cluster, nodes)
}

fn acquire(name: &str, owner: &str, lease: Duration) -> Command {
    Command::Acquire { name: name.into(), owner: owner.into(), lease }
}

#[test]
fn the_lock_service_is_as_short_as_the_guide_says() {
    assert!(include_str!("../../docs/examples/locks.rs").lines().count() <= 50);
}

#[test]
fn replicas_of_a_typed_service_reject_retry_expire_and_agree() {
    let (_cluster, nodes) = nodes::<3>();
    let [first, second, third] = nodes.each_ref().map(|node| node.service(Locks::default()).unwrap());
    let calls: Vec<_> =
        (0..20).map(|at| first.execute_async(&acquire(&at.to_string(), "ada", Duration::MAX))).collect();
    assert!(calls.into_iter().map(|call| pollster::block_on(call).unwrap()).eq(1..=20));
    let rejected = Err(CallError::Refused(Error::Rejected("ada holds 0".into())));
    assert_eq!(second.execute(&acquire("0", "bob", PATIENCE), PATIENCE), rejected);

    for garbage in [&b"\xff"[..], b"", br#"{"Acquire":{"name":7}}"#, &[b'['; 100_000]] {
        assert!(third.call(garbage, PATIENCE).unwrap().starts_with(br#"{"malformed":"#));
    }

    let (id, short) = (request_id(), acquire("short", "ada", Duration::from_millis(50)));
    assert_eq!([&first, &second].map(|replica| replica.execute_once(id, &short, PATIENCE)), [Ok(21), Ok(21)]);
    until(|| {
        third.execute(&acquire("short", "bob", Duration::MAX), PATIENCE).map_err(|error| error.to_string())
    });

    third.close().unwrap();
    let third = nodes[2].service(Locks::default()).unwrap();
    assert_eq!(third.read_local(|locks| (locks.token, locks.owners.len())), Ok((22, 21)));
    for replica in [&first, &second, &third] {
        until(|| {
            (replica.status().agreement == Agreement::Agreed).then_some(()).ok_or("no agreement".into())
        });
    }
}

/// Adds the money first, and then panics if it is none.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Kiosk<const IS_NONBLOCKING: bool> {
    sales: Vec<u64>,
}

impl<const IS_NONBLOCKING: bool> Service for Kiosk<IS_NONBLOCKING> {
    type Command = u64;
    type Reply = usize;
    const IS_NONBLOCKING: bool = IS_NONBLOCKING;

    fn apply(&mut self, price: u64, _: &mut Context<Self>) -> usize {
        self.sales.push(price);
        assert!(price > 0, "nothing is free");
        self.sales.len()
    }
}

fn fails_alone<const IS_NONBLOCKING: bool>() {
    let (_cluster, nodes) = nodes::<3>();
    let kiosks = nodes.each_ref().map(|node| node.service(Kiosk::<IS_NONBLOCKING>::default()).unwrap());
    let failed = CallError::Refused(Error::Failed(
        "the command has failed, and has no effect: nothing is free".into(),
    ));
    for (round, kiosk) in kiosks.iter().cycle().take(6).enumerate() {
        assert_eq!(kiosk.execute(&7, PATIENCE), Ok(round + 1));
        assert_eq!(kiosk.try_execute(&0, PATIENCE), Err(failed.clone()));
    }
    assert_eq!(
        kiosks.each_ref().map(|kiosk| kiosk.read(PATIENCE, |kiosk| kiosk.sales == [7; 6])),
        [const { Ok(true) }; 3]
    );

    let mut fixture = paxos::testing::Fixture::new(Kiosk::<IS_NONBLOCKING>::default());
    assert_eq!([7, 0, 7].map(|price| fixture.try_execute(&price)), [Ok(Ok(1)), Err(failed), Ok(Ok(2))]);
}

#[test]
fn a_command_that_panics_fails_alone() {
    thread::scope(|scope| {
        scope.spawn(fails_alone::<true>);
        fails_alone::<false>();
    });
}

/// It refuses the code 0 at once, and counts the other wrong ones.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Safe {
    tries: u64,
}

impl Service for Safe {
    type Command = u64;
    type Reply = u64;

    fn check(&self, code: &u64, _: &Context<Self>) -> Result<(), paxos::Rejection> {
        assert!(*code < 100, "the dial ends at 99");
        if *code == 0 { Err("that is no code".into()) } else { Ok(()) }
    }

    fn apply(&mut self, code: u64, context: &mut Context<Self>) -> u64 {
        self.tries += 1;
        if code == 42 { self.tries } else { context.reject_keeping_changes("the code is wrong") }
    }

    fn on_restore(&mut self, _: Self) {
        self.tries = u64::MAX;
    }
}

#[test]
fn check_changes_nothing_and_needs_no_undo_and_apply_keeps_a_change_only_by_saying_so() {
    let (_cluster, [node]) = nodes();
    let safe = node.service(Safe::default()).unwrap();
    assert_eq!(safe.try_execute(&0, PATIENCE), Ok(Err("that is no code".into())));
    assert_eq!(safe.try_execute(&7, PATIENCE), Ok(Err("the code is wrong".into())));
    assert!(matches!(safe.execute(&100, PATIENCE), Err(CallError::Refused(Error::Failed(_)))));
    assert_eq!(safe.execute(&42, PATIENCE), Ok(2));
}

#[test]
fn waits_end_with_readiness_a_state_leadership_and_failure() {
    let (_cluster, nodes) = nodes::<3>();
    let replicas = nodes.each_ref().map(|node| node.service(Locks::default()).unwrap());
    replicas[0].wait_ready(PATIENCE).unwrap();
    pollster::block_on(replicas[1].wait_ready_async()).unwrap();
    nodes[0].wait_leadership(true, PATIENCE).unwrap();
    // Node 2 may have led before, and learns of its successor a moment later.
    nodes[1].wait_leadership(false, PATIENCE).unwrap();
    let brief = Duration::from_millis(250);
    assert_eq!(nodes[1].wait_leadership(true, Duration::ZERO), Err(Error::TimedOut));
    assert_eq!(replicas[1].wait_failure(Duration::ZERO), Err(Error::TimedOut));
    let mut looks = 0;
    let count = |_: &_| {
        looks += 1;
        None::<()>
    };
    assert_eq!(replicas[1].wait_until(brief, count), Err(Error::TimedOut));
    assert!(looks <= 1, "nothing has changed");

    let has_expired =
        |locks: &paxos::Typed<Locks>| (locks.token > 0 && locks.owners.is_empty()).then_some(locks.token);
    thread::scope(|scope| {
        let blocking = scope.spawn(|| replicas[1].wait_until(PATIENCE, has_expired));
        let task = scope.spawn(|| pollster::block_on(replicas[2].wait_until_async(has_expired)));
        let never = scope.spawn(|| replicas[0].wait_until(PATIENCE, |_| None::<()>));
        let replica_end = scope.spawn(|| pollster::block_on(replicas[0].wait_failure_async()));
        let node_end = scope.spawn(|| nodes[0].wait_failure(PATIENCE));
        let successor = scope.spawn(|| nodes[1].wait_leadership(true, PATIENCE));
        let expired = replicas[0]
            .execute(&acquire("door", "ada", brief), PATIENCE)
            .map(|_| [blocking, task].map(|wait| wait.join()));
        replicas[0].close().unwrap();
        nodes[0].close();
        assert_eq!(expired.unwrap().map(Result::unwrap), [Ok(1), Ok(1)]);
        assert!(matches!(never.join().unwrap(), Err(Error::Ended(_))));
        assert_eq!(replica_end.join().unwrap().kind(), FailureKind::Closed);
        assert_eq!(node_end.join().unwrap().unwrap().kind(), FailureKind::Closed);
        assert_eq!(successor.join().unwrap(), Ok(()));
    });
}

#[derive(Clone, Serialize, Deserialize)]
struct Quotient {
    value: f64,
}

impl Service for Quotient {
    type Command = f64;
    type Reply = f64;

    fn apply(&mut self, divisor: f64, _: &mut Context<Self>) -> f64 {
        self.value = 1.0 / divisor;
        self.value
    }
}

#[derive(Clone, Serialize, Deserialize)]
struct Till {
    euros: u64,
}

impl Service for Till {
    type Command = Till;
    type Reply = u64;

    fn apply(&mut self, payment: Till, _: &mut Context<Self>) -> u64 {
        self.euros += payment.euros;
        self.euros
    }
}

#[test]
fn no_kind_of_call_applies_a_command_with_an_unknown_argument() {
    let (_cluster, [node]) = nodes();
    let replica = node.service(Till { euros: 0 }).unwrap();
    let (known, unknown) = (&br#"{"euros":3}"#[..], &br#"{"euros":3,"cents":50}"#[..]);
    let refusal = &br#"{"malformed":"the command has no argument or field `cents`"}"#[..];
    assert_eq!(replica.call(unknown, PATIENCE).unwrap(), refusal);
    assert_eq!(replica.call_once(paxos::RequestId::from_key(b"pay"), unknown, PATIENCE).unwrap(), refusal);
    let replies = replica.call_many([known, unknown, known], PATIENCE);
    let replies: Vec<_> = replies.iter().map(Result::unwrap).collect();
    assert_eq!(replies, [br#"{"ok":3}"#, refusal, br#"{"ok":6}"#]);
    assert_eq!(replica.execute(&Till { euros: 1 }, PATIENCE).unwrap(), 7);
}

#[test]
fn what_json_cannot_hold_fails_a_call_and_is_saved_all_the_same() {
    let (_cluster, [node]) = nodes();
    let replica = node.service(Quotient { value: 0.0 }).unwrap();
    assert!(matches!(
        replica.execute(&f64::NAN, PATIENCE),
        Err(CallError::NotSubmitted(Error::Malformed(_)))
    ));
    assert!(matches!(
        replica.execute(&0.0, PATIENCE),
        Err(CallError::AppliedWithoutReply(Error::Malformed(_)))
    ));
    replica.close().unwrap();
    let replica = node.service(Quotient { value: 0.0 }).unwrap();
    assert_eq!(replica.read_local(|quotient| quotient.value), Ok(f64::INFINITY));
}

/// Serde refuses to write a time before 1970.
#[derive(Clone, Serialize, Deserialize)]
struct Calendar {
    start: SystemTime,
}

impl Service for Calendar {
    type Command = u64;
    type Reply = ();

    fn apply(&mut self, earlier: u64, _: &mut Context<Self>) {
        self.start = UNIX_EPOCH - Duration::from_secs(earlier);
    }
}

#[test]
fn a_state_that_cannot_be_saved_is_reported_before_a_save_is_due_and_a_command_repairs_it() {
    let (_cluster, [node]) = nodes();
    let replica = node.service(Calendar { start: UNIX_EPOCH }).unwrap();
    replica.execute(&0, PATIENCE).unwrap();
    replica.save(PATIENCE).unwrap();
    replica.execute(&1, PATIENCE).unwrap();
    let error = until(|| replica.status().snapshot_error.ok_or("no error".into()));
    assert!(error.contains("cannot be encoded: start:"), "{error}");
    replica.execute(&0, PATIENCE).unwrap();
    until(|| replica.status().snapshot_error.map_or(Ok(()), Err));
}

/// Adds to a total, and from version 2 on takes a fee.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Account<const NUMBER: usize, const HIGHEST: u32> {
    total: u64,
    #[serde(default)]
    fee: u64,
}

impl<const NUMBER: usize, const HIGHEST: u32> Service for Account<NUMBER, HIGHEST> {
    type Command = u64;
    type Reply = (u64, u32);
    const NAME: Option<&'static str> = Some(["first", "second"][NUMBER]);
    const VERSIONS: std::ops::RangeInclusive<u32> = 1..=HIGHEST;

    fn apply(&mut self, amount: u64, context: &mut Context<Self>) -> (u64, u32) {
        self.total += amount - self.fee;
        (self.total, context.version())
    }

    fn on_upgrade(&mut self, _: u32, _: &mut Context<Self>) {
        self.fee = 1;
    }
}

#[test]
fn named_services_keep_their_commands_apart_and_upgrade_alone() {
    let (_cluster, nodes) = nodes::<3>();
    let first = nodes[0].service(Account::<0, 1>::default()).unwrap();
    let second = nodes[1].service(Account::<1, 1>::default()).unwrap();
    assert_eq!((first.execute(&10, PATIENCE), second.execute(&20, PATIENCE)), (Ok((10, 1)), Ok((20, 1))));
    first.close().unwrap();
    let first = nodes[0].service(Account::<0, 2>::default()).unwrap();
    assert_eq!(first.execute(&10, PATIENCE), Ok((20, 1)));
    first.upgrade(2, PATIENCE).unwrap();
    assert_eq!((first.execute(&10, PATIENCE), second.execute(&20, PATIENCE)), (Ok((29, 2)), Ok((40, 1))));
}

/// Panics in the callback of this name.
struct Fragile(&'static str);

impl StateMachine for Fragile {
    fn apply(&mut self, _: &Value<'_>, _: &mut Vec<u8>) {
        std::hint::black_box(&mut [0_u8; 3 << 20]); // more than the stack of a Rust thread
    }

    fn snapshot(&self) -> Option<Snapshot> {
        assert_ne!(self.0, "snapshot");
        Some(Box::new(|to| write!(to, "state")))
    }

    fn restore(&mut self, _: &mut dyn Read) -> io::Result<()> {
        assert_ne!(self.0, "restore");
        Ok(())
    }

    fn digest(&self) -> Option<u64> {
        assert_ne!(self.0, "digest");
        None
    }
}

#[test]
fn a_failure_names_its_callback() {
    let (_cluster, [node]) = nodes();
    node.replica(Fragile("")).unwrap().call(b"x", PATIENCE).unwrap();
    for name in ["restore", "snapshot", "digest"] {
        let failure = node.try_replica(Fragile(name)).map_or_else(
            |failure| failure,
            |replica| {
                let _ = (replica.call(b"x", PATIENCE), replica.save(PATIENCE));
                replica.wait_failure(PATIENCE).unwrap()
            },
        );
        assert_eq!(failure.kind(), FailureKind::StateMachine);
        assert_eq!(failure.to_string(), format!("the state machine failed in `{name}`"));
    }
}

#[test]
fn bytes_reach_the_log_in_binary_and_a_retry_may_be_json() {
    #[derive(Clone, Serialize, Deserialize)]
    struct Volume(usize);

    impl Service for Volume {
        type Command = Vec<u8>;
        type Reply = usize;
        const CODEC: Codec = Codec::MessagePack;

        fn apply(&mut self, bytes: Vec<u8>, _: &mut Context<Self>) -> usize {
            self.0 += bytes.len();
            self.0
        }
    }

    let (_cluster, [node]) = nodes();
    let (volume, id) = (node.service(Volume(0)).unwrap(), request_id());
    assert_eq!(volume.execute_once(id, &vec![1, 255], PATIENCE), Ok(2));
    assert_eq!(volume.call_once(id, b"[1, 255]", PATIENCE).unwrap(), br#"{"ok":2}"#);
    assert!(volume.call(b"\xc1M\xc4\x09", PATIENCE).unwrap().starts_with(br#"{"malformed":"#));
    assert_eq!(volume.execute(&vec![255; 300_000], PATIENCE), Ok(300_002), "its JSON would be too long");
}
