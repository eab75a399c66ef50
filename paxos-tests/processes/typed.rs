//! Typed services, and callbacks that fail, on nodes in this process.

#[path = "../../docs/examples/locks.rs"]
mod locks;

use crate::cluster::{Cluster, PATIENCE, until};
use locks::{Command, Locks};
use paxos::{
    Agreement, CallError, Config, Context, Error, FailureKind, Node, Rejection, Service, Snapshot,
    StateMachine, Value, request_id,
};
use serde::{Deserialize, Serialize};
use std::io::{self, Read};
use std::time::Duration;

fn nodes<const N: usize>() -> (Cluster, [Node; N]) {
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
fn the_lock_services_are_as_short_as_the_guide_says() {
    assert!(include_str!("../../docs/examples/locks.rs").lines().count() <= 50);
    assert!(include_str!("../../docs/examples/locks.py").lines().count() <= 25);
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

#[derive(Clone, Serialize, Deserialize)]
struct Quotient {
    value: f64,
}

impl Service for Quotient {
    type Command = f64;
    type Reply = f64;

    fn apply(&mut self, divisor: f64, _: &mut Context<Self>) -> Result<f64, Rejection> {
        self.value = 1.0 / divisor;
        Ok(self.value)
    }
}

#[test]
fn what_json_cannot_hold_fails_a_call_or_a_save_and_ends_nothing() {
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
    assert!(
        replica.save(PATIENCE).unwrap_err().to_string().ends_with("value: JSON has neither NaN nor infinity")
    );
    assert_eq!(replica.execute(&4.0, PATIENCE), Ok(0.25));
    assert_eq!(replica.save(PATIENCE), Ok(()));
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
    for name in ["restore"] {
        let failure = node.try_replica(Fragile(name)).map_or_else(
            |failure| failure,
            |replica| {
                let _ = (replica.call(b"x", PATIENCE), replica.save(PATIENCE));
                until(|| replica.failure().ok_or("it runs".into()))
            },
        );
        assert_eq!(failure.kind(), FailureKind::StateMachine);
        assert_eq!(failure.to_string(), format!("the state machine failed in `{name}`"));
    }
}
