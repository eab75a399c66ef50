//! A replica whose callers offer more than it can apply, and one that closes meanwhile.

use crate::cluster::{Cluster, PATIENCE, until};
use paxos::{CallError, Client, Config, Error, Node, Replica, Snapshot, StateMachine, Value};
use std::io::{self, Read};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, mpsc};
use std::task::{Context, Wake, Waker};
use std::thread;
use std::time::Duration;
use wire::Role;

/// Counts commands. The test can watch it and slow it down without the replica's help.
#[derive(Clone, Default)]
struct Counter {
    count: Arc<AtomicU64>,
    is_slow: Arc<AtomicBool>,
    is_nonblocking: bool,
}

impl StateMachine for Counter {
    fn apply(&mut self, _: &Value<'_>, _: &mut Vec<u8>) {
        if self.is_slow.load(SeqCst) {
            thread::sleep(Duration::from_millis(20));
        }
        self.count.fetch_add(1, SeqCst);
    }

    fn snapshot(&self) -> Option<Snapshot> {
        let count = self.count.load(SeqCst);
        Some(Box::new(move |to| write!(to, "{count}")))
    }

    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()> {
        self.count.store(io::read_to_string(from)?.parse().map_err(io::Error::other)?, SeqCst);
        Ok(())
    }

    fn is_nonblocking(&self) -> bool {
        self.is_nonblocking
    }
}

/// Runs node 1 of a cluster with this many nodes.
fn first_node(nodes: u16) -> (Cluster, Node) {
    let members = [(Role::Proposer, nodes), (Role::Acceptor, nodes)];
    let cluster = Cluster::listing(members, "127.0.0.1", "heartbeat 100ms\nsuspect 500ms\ndata none\n");
    let node = Node::open(&Config::load(cluster.conf()).unwrap(), 1, cluster.conf().with_file_name("data-1"));
    (cluster, node.unwrap())
}

#[test]
fn calls_that_apply_cannot_reach_soon_time_out_without_being_submitted() {
    let ((_cluster, node), counter) = (first_node(1), Counter::default());
    let replica = node.replica(counter.clone()).unwrap();
    replica.call(b"", PATIENCE).unwrap();
    counter.is_slow.store(true, SeqCst);
    let mut calls: Vec<_> = (0..5000).map(|_| replica.call_async(b"")).collect();
    calls.remove(0).wait(PATIENCE).unwrap();
    // The last ones go first, so that none moves up into the window.
    let outcomes: Vec<_> = calls.into_iter().rev().map(|call| call.wait(Duration::ZERO)).collect();
    let unsubmitted = |outcome: &&_| matches!(outcome, Err(CallError::NotSubmitted(Error::TimedOut)));
    let submitted = 5000 - outcomes.iter().filter(unsubmitted).count() as u64;
    assert!(submitted < 1000, "{submitted} were submitted");
    replica.call(b"", PATIENCE).unwrap();
    assert_eq!(counter.count.load(SeqCst), submitted + 2);
}

#[test]
fn a_full_queue_refuses_calls_until_callers_leave() {
    let (_cluster, node) = first_node(3);
    let (replica, command) = (node.replica(Counter::default()).unwrap(), vec![0; 1 << 20]);
    let try_call = || replica.try_call(&command, Duration::ZERO);
    let mut waiting: Vec<_> = (0..127).map(|_| replica.call_async(&command)).collect();
    assert_eq!(try_call(), Err(CallError::NotSubmitted(Error::Overloaded)));
    waiting.pop();
    assert_eq!(try_call(), Err(CallError::NotSubmitted(Error::TimedOut)));
}

#[test]
fn close_leaves_a_backlog_to_the_next_start() {
    for is_nonblocking in [false, true] {
        let ((cluster, node), counter) = (first_node(1), Counter { is_nonblocking, ..Counter::default() });
        let replica = node.replica(counter.clone()).unwrap();
        replica.call(b"", PATIENCE).unwrap();
        counter.is_slow.store(true, SeqCst);
        let client = Client::open(&Config::load(cluster.conf()).unwrap(), 2).unwrap();
        for _ in 0..3000 {
            _ = client.submit(b"x").unwrap();
        }
        until(|| (counter.count.load(SeqCst) > 20).then_some(()).ok_or("few are applied".into()));
        let before = counter.count.load(SeqCst);
        replica.close().unwrap();
        let at_close = counter.count.load(SeqCst);
        assert!(at_close < before + 100, "{} commands were applied during `close`", at_close - before);

        let counter = Counter::default();
        let replica = node.replica(counter.clone()).unwrap();
        client.finish().unwrap();
        assert_eq!(replica.read(PATIENCE, |counter| counter.count.load(SeqCst)), Ok(3001));
    }
}

#[test]
fn a_waker_may_close_the_replica_while_another_thread_does() {
    struct Closer(Arc<Replica<Counter>>);
    impl Wake for Closer {
        fn wake(self: Arc<Self>) {
            self.0.close().unwrap();
        }
    }
    let (_cluster, node) = first_node(3);
    let replica = Arc::new(node.replica(Counter::default()).unwrap());
    let (mut call, waker) = (replica.call_async(b""), Waker::from(Arc::new(Closer(Arc::clone(&replica)))));
    assert!(Pin::new(&mut call).poll(&mut Context::from_waker(&waker)).is_pending());
    let (done, closed) = mpsc::channel();
    thread::spawn(move || done.send(replica.close()));
    assert_eq!(closed.recv_timeout(PATIENCE), Ok(Ok(())));
}

#[test]
fn a_read_times_out_behind_another_read() {
    let (_cluster, node) = first_node(1);
    let replica = &node.replica(Counter::default()).unwrap();
    replica.call(b"", PATIENCE).unwrap();
    let (done, outcome) = mpsc::channel();
    thread::scope(|scope| {
        let held = replica.read(PATIENCE, |_| {
            scope.spawn(move || done.send(replica.read(Duration::from_millis(300), |_| ())));
            outcome.recv_timeout(PATIENCE)
        });
        assert!(matches!(held, Ok(Ok(Err(Error::TimedOut)))), "{held:?}");
    });
}

#[test]
fn commands_pass_between_local_reads_that_never_pause() {
    let ((_cluster, node), is_done) = (first_node(1), AtomicBool::new(false));
    let replica = node.replica(Counter::default()).unwrap();
    replica.call(b"", PATIENCE).unwrap();
    thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(|| {
                while !is_done.load(SeqCst) {
                    replica.read_local(|_| thread::sleep(Duration::from_millis(2))).unwrap();
                }
            });
        }
        let outcome = (0..30).try_for_each(|_| replica.call(b"", PATIENCE).map(drop));
        is_done.store(true, SeqCst);
        outcome.unwrap();
    });
}
