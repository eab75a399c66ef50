//! State machines that commit in `on_batch_end`.

use crate::cluster::{Cluster, PATIENCE, until};
use crate::nodes::nodes;
use paxos::{CallError, Config, Node, Position, Replica, Snapshot, StateMachine, Value};
use std::io::{self, Read};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

#[derive(Clone, Copy, Debug, Default, PartialEq)]
struct Rows {
    count: u64,
    last: Option<Position>,
}

/// What outlives a replica.
#[derive(Default)]
struct Disk {
    rows: Rows,
    commits: u64,
    commit_time: Duration,
    digests: u64,
    is_full: bool,
    /// `apply` fails at this count.
    bad_row: Option<u64>,
}

/// Counts its commands.
struct Database {
    disk: Arc<Mutex<Disk>>,
    transaction: Rows,
}

impl Database {
    fn open(disk: &Arc<Mutex<Disk>>) -> Database {
        Database { disk: Arc::clone(disk), transaction: disk.lock().unwrap().rows }
    }

    fn committed(&self) -> Rows {
        assert_eq!(self.transaction, self.disk.lock().unwrap().rows, "the batch has not ended");
        self.transaction
    }
}

impl StateMachine for Database {
    fn apply(&mut self, command: &Value<'_>, _: &mut Vec<u8>) {
        self.transaction = Rows { count: self.transaction.count + 1, last: Some(command.position) };
        let bad_row = self.disk.lock().unwrap().bad_row;
        assert_ne!(Some(self.transaction.count), bad_row);
    }

    fn on_batch_end(&mut self) -> io::Result<()> {
        let mut disk = self.disk.lock().unwrap();
        thread::sleep(disk.commit_time);
        if disk.is_full {
            return Err(io::Error::other("the disk is full"));
        }
        (disk.rows, disk.commits) = (self.transaction, disk.commits + 1);
        Ok(())
    }

    fn position(&self) -> Option<Position> {
        self.transaction.last
    }

    fn snapshot(&self) -> Option<Snapshot> {
        let Rows { count, last } = self.committed();
        Some(Box::new(move |to| write!(to, "{count} {}", last.unwrap())))
    }

    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()> {
        let text = io::read_to_string(from)?;
        let (count, last) = text.split_once(' ').unwrap();
        self.transaction = Rows { count: count.parse().unwrap(), last: Some(last.parse().unwrap()) };
        Ok(())
    }

    fn digest(&self) -> Option<u64> {
        self.disk.lock().unwrap().digests += 1;
        Some(self.committed().count)
    }
}

fn start() -> (Cluster, Node, Arc<Mutex<Disk>>) {
    let cluster = nodes(1, true, "data none\n");
    let node = Node::open(&Config::load(cluster.conf()).unwrap(), 1, cluster.conf().with_file_name("node"));
    (cluster, node.unwrap(), Arc::default())
}

fn count(replica: &Replica<Database>) -> u64 {
    replica.read(PATIENCE, Database::committed).unwrap().count
}

#[test]
fn commands_share_a_commit_that_precedes_replies_snapshots_and_digests() {
    let (_cluster, node, disk) = start();
    let (replica, mut calls) = (node.replica(Database::open(&disk)).unwrap(), 0);
    until(|| {
        assert!(replica.call_many(["x"; 1000], PATIENCE).iter().all(|reply| reply.is_ok()));
        calls += 1000;
        let disk = disk.lock().unwrap();
        assert_eq!(disk.rows.count, calls);
        (disk.digests >= 2).then_some(()).ok_or("the replica takes no digests".into())
    });
    assert!(disk.lock().unwrap().commits < calls / 2);
    replica.close().unwrap();
}

#[test]
fn slow_commits_do_not_shrink_the_batches() {
    let (_cluster, node, disk) = start();
    let replica = node.replica(Database::open(&disk)).unwrap();
    disk.lock().unwrap().commit_time = Duration::from_nanos(paxos_core::limits::APPLY_BACKLOG);
    replica.call(b"x", PATIENCE).unwrap();
    assert!(replica.call_many(["x"; 100], PATIENCE).iter().all(|reply| reply.is_ok()));
    assert!(disk.lock().unwrap().commits < 40);
}

#[test]
fn a_failed_batch_gets_no_replies_and_is_applied_once_after_a_restart() {
    for (is_full, bad_row, reason) in
        [(true, None, "`on_batch_end`: the disk is full"), (false, Some(3), "could not apply")]
    {
        let (_cluster, node, disk) = start();
        let replica = node.replica(Database::open(&disk)).unwrap();
        replica.call(b"x", PATIENCE).unwrap();
        let set_faults = |faults| {
            let disk = &mut *disk.lock().unwrap();
            (disk.is_full, disk.bad_row) = faults;
        };
        set_faults((is_full, bad_row));
        for reply in replica.call_many(["x"; 2], PATIENCE).iter() {
            assert!(matches!(reply, Err(CallError::OutcomeUnknown { .. })), "{reply:?}");
        }
        assert!(replica.failure().unwrap().to_string().contains(reason));
        drop(replica);
        assert!(disk.lock().unwrap().rows.count < 3);
        set_faults((false, None));
        assert_eq!(count(&node.replica(Database::open(&disk)).unwrap()), 3);
    }
}

#[test]
fn a_restored_state_is_committed_without_another_command() {
    let (cluster, node, disk) = start();
    let first = node.replica(Database::open(&disk)).unwrap();
    first.call_many(["x"; 5], PATIENCE);
    first.save(PATIENCE).unwrap();
    let (config, directory) =
        (Config::load(cluster.conf()).unwrap(), cluster.conf().with_file_name("second"));
    for source in ["its peer", "its snapshot"] {
        let second = Replica::open(&config, 2, &directory, Database::open(&Arc::default())).unwrap();
        assert_eq!(count(&second), 5, "from {source}");
    }
}
