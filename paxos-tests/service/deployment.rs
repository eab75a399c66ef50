//! A cluster with three replicas and a learner on loopback, and what an operator can do to it.

use crate::process::{Process, command, run, wait_for};
use crate::registers::Connection;
use fastrand::Rng;
use rustix::process::Signal;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

/// `keep` of the configuration: the smallest that it accepts.
pub const KEEP: usize = 16 << 20;
/// Where the learner writes.
pub const OUTPUT: &str = "disks/learner/values";
const DISK_SIZE: u64 = 1 << 30;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Node {
    Acceptor(u16),
    Proposer(u16),
    Replica(u16),
    Learner,
}
use Node::{Acceptor, Learner, Proposer, Replica};

pub const SERVERS: [Node; 5] = [Acceptor(1), Acceptor(2), Acceptor(3), Proposer(1), Proposer(2)];
pub const REPLICAS: [Node; 3] = [Replica(1), Replica(2), Replica(3)];

pub fn everything() -> Vec<Node> {
    [&SERVERS[..], &REPLICAS, &[Learner]].concat()
}

#[derive(Default)]
pub struct Deployment {
    /// Counts the configurations. Each has ports and acceptor disks of its own.
    generation: u16,
    running: BTreeMap<Node, Process>,
    /// Whether acceptors and proposers start from the previous release.
    pub is_old_release: bool,
}

impl Deployment {
    pub fn conf(&self) -> String {
        format!("cluster{}.conf", self.generation)
    }

    /// Draws the configuration that processes start with from now on.
    pub fn configure(&mut self, random: &mut Rng) {
        self.generation += 1;
        let n = 100 + self.generation;
        let groups = if random.bool() {
            format!(
                "clients 239.0.0.1 {n}10\nproposers 239.0.0.1 {n}20\n\
                 acceptors 239.0.0.1 {n}30\nlearners 239.0.0.1 {n}40"
            )
        } else {
            format!(
                "clients unicast\nlearners unicast\nproposers unicast 1=127.0.0.1:{n}21 2=127.0.0.1:{n}22\n\
                 acceptors unicast 1=127.0.0.1:{n}31 2=127.0.0.1:{n}32 3=127.0.0.1:{n}33"
            )
        };
        let key = if random.u8(..4) == 0 { "paxos.key" } else { "none" };
        // A successor must differ in more than its hosts. Small packets bring checkpoints sooner.
        let mtu = 1280 + 8 * self.generation;
        // With a short `suspect`, the leaders on a saturated machine would only depose each other.
        let text = format!(
            "{groups}\nkey {key}\nmtu {mtu}\ndata disks/cluster{}-acceptor%i/data\nkeep {KEEP}\ncache 4MiB\n\
             heartbeat 200ms\nsuspect 4s\nstatus 100ms\n",
            self.generation
        );
        fs::write(self.conf(), text).unwrap();
    }

    fn name(&self, node: Node) -> String {
        match node {
            Acceptor(id) => format!("cluster{}-acceptor{id}", self.generation),
            Proposer(id) => format!("cluster{}-proposer{id}", self.generation),
            Replica(id) => format!("replica{id}"),
            Learner => "learner".into(),
        }
    }

    pub fn spawn(&self, node: Node) -> Process {
        let (conf, disk) = (self.conf(), self.disk(node));
        let server = if self.is_old_release { "old-paxos" } else { "paxos" };
        let line = match node {
            Acceptor(id) => format!("{server} acceptor {id} {conf}"),
            Proposer(id) => format!("{server} proposer {id} {conf}"),
            Replica(id) => format!("service replica {id} {conf} {disk}/data"),
            Learner => format!("paxos learner 9 {conf} --from oldest --output {OUTPUT}"),
        };
        Process::start(&self.name(node), &mut command(&line))
    }

    /// Starts processes, and waits until the acceptors among them are ready.
    pub fn start(&mut self, nodes: &[Node]) {
        for &node in nodes {
            assert!(self.running.insert(node, self.spawn(node)).is_none(), "{node:?} was running");
        }
        for node in nodes {
            if let Acceptor(id) = node {
                self.await_ready(*id);
            }
        }
    }

    pub fn await_ready(&self, acceptor: u16) {
        run(&format!("paxos ready {acceptor} {} --wait 50s", self.conf()));
    }

    pub fn kill(&mut self, nodes: &[Node]) {
        self.assert_runs();
        self.running.retain(|node, _| !nodes.contains(node));
    }

    /// Shuts processes down in an orderly way.
    pub fn stop(&mut self, nodes: &[Node]) {
        for node in nodes {
            let mut process = self.running.remove(node).expect("it runs");
            if let Replica(_) = node {
                process.succeeds();
            } else {
                process.signal(Signal::TERM);
                // A process that has only just started dies of the signal.
                assert!(matches!(process.wait().code(), None | Some(0)), "{node:?} failed at SIGTERM");
            }
        }
    }

    pub fn assert_runs(&mut self) {
        self.running.values_mut().for_each(Process::assert_runs);
    }

    /// Sends a request that a replica must answer.
    #[track_caller]
    pub fn ask<T>(&mut self, id: u16, request: impl FnOnce(&mut Connection) -> Option<T>) -> T {
        let mut connection = wait_for("a replica to open", || {
            self.assert_runs();
            Connection::open(id)
        });
        let Some(reply) = request(&mut connection) else {
            panic!("replica {id} did not answer; see replica{id}.log")
        };
        reply
    }

    /// What `paxos status` shows of the processes of a role.
    pub fn status(&mut self, role: &str) -> Vec<Value> {
        self.assert_runs();
        let output = command(&format!("paxos status {} --json --wait 150ms", self.conf())).output().unwrap();
        let status: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
        status["processes"].as_array().unwrap().iter().filter(|each| each["role"] == role).cloned().collect()
    }

    /// A number in the status of each running acceptor.
    pub fn of_acceptors(&mut self, field: &str) -> Vec<u64> {
        let count = self.running.keys().filter(|node| matches!(node, Acceptor(_))).count();
        let all = wait_for("the acceptors' status", || {
            Some(self.status("acceptor")).filter(|all| all.len() == count)
        });
        all.iter().map(|status| status[field].as_u64().unwrap()).collect()
    }

    /// Moves to a new cluster, and destroys the old one as soon as everybody has switched.
    pub fn migrate(&mut self, random: &mut Rng) {
        let running = SERVERS.iter().filter_map(|node| self.running.remove_entry(node)).collect();
        let mut old = Deployment { running, ..*self };
        self.configure(random);
        self.start(&SERVERS);
        run(&format!("paxos migrate {} {}", old.conf(), self.conf()));
        for (role, count) in [("learner", REPLICAS.len() + 1), ("client", REPLICAS.len())] {
            wait_for(&format!("every {role} to switch"), || (self.status(role).len() == count).then_some(()));
        }
        old.kill(&SERVERS);
        old.lose_disks(&SERVERS);
    }

    /// The mount point of a node's disk. A node without one gets an empty disk.
    pub fn disk(&self, node: Node) -> String {
        let disk = format!("disks/{}", self.name(node));
        if !Path::new(&disk).exists() {
            fs::create_dir_all(&disk).unwrap();
            run(&format!("mount -t tmpfs -o size={DISK_SIZE} disk {disk}"));
        }
        disk
    }

    pub fn lose_disks(&self, nodes: &[Node]) {
        for disk in nodes.iter().map(|node| self.disk(*node)) {
            run(&format!("umount {disk}"));
            fs::remove_dir(disk).unwrap();
        }
    }

    /// Shrinks a disk to what it holds.
    pub fn fill_disk(&self, node: Node) {
        let disk = self.disk(node);
        fs::write(format!("{disk}/ballast"), "a size of 0 would mean no limit").unwrap();
        // This fails if the disk's owner writes between the two steps.
        wait_for("a disk to shrink", || {
            let space = rustix::fs::statvfs(&disk).unwrap();
            let used = (space.f_blocks - space.f_bfree) * space.f_frsize;
            let output = command(&format!("mount -o remount,size={used} {disk}")).output().unwrap();
            output.status.success().then_some(())
        });
    }

    pub fn enlarge_disk(&self, node: Node) {
        run(&format!("mount -o remount,size={DISK_SIZE} {}", self.disk(node)));
    }
}
