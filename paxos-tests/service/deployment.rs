//! A cluster with three replicas and a learner on loopback, and what an operator can do to it.

use crate::process::{Process, command, run, wait_for};
use crate::registers::Connection;
use fastrand::Rng;
use rustix::process::Signal;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::time::Duration;

/// `keep` of the configuration: the smallest that it accepts.
pub const KEEP: usize = 16 << 20;
/// With less, the leaders on a saturated machine would only depose each other.
const SUSPECT: Duration = Duration::from_secs(4);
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

pub const SERVERS: [Node; 6] = [Acceptor(1), Acceptor(2), Acceptor(3), Proposer(1), Proposer(2), Proposer(3)];
pub const REPLICAS: [Node; 3] = [Replica(1), Replica(2), Replica(3)];

pub fn everything() -> Vec<Node> {
    [&SERVERS[..], &REPLICAS, &[Learner]].concat()
}

/// Which roles of one id share a process while they all run. When one of them stops, the others
/// restart without it, on the same directories.
#[derive(Clone, Copy, PartialEq)]
enum Sharing {
    None,
    /// `paxos node`
    Servers,
    /// A program with a `paxos::Node` and its replica.
    All,
}

pub struct Deployment {
    /// Counts the configurations. Each has ports and acceptor disks of its own.
    generation: u16,
    /// By the roles that each process has.
    running: BTreeMap<Vec<Node>, Process>,
    /// For the ids 1 to 3.
    sharing: [Sharing; 3],
    /// Whether acceptors and proposers start from the previous release.
    pub is_old_release: bool,
}

impl Deployment {
    pub fn new(layout: &str, seed: u64) -> Deployment {
        let mut sharing = match layout {
            "separate" => [Sharing::None; 3],
            "nodes" => [Sharing::All; 3],
            "mixed" => [Sharing::All, Sharing::Servers, Sharing::None],
            _ => panic!("{layout:?} is not separate, nodes or mixed"),
        };
        sharing.rotate_left(seed as usize % 3);
        Deployment { generation: 0, running: BTreeMap::new(), sharing, is_old_release: false }
    }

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
                "clients unicast\nlearners unicast\n\
                 proposers unicast 1=127.0.0.1:{n}21 2=127.0.0.1:{n}22 3=127.0.0.1:{n}23\n\
                 acceptors unicast 1=127.0.0.1:{n}31 2=127.0.0.1:{n}32 3=127.0.0.1:{n}33"
            )
        };
        let key = if random.u8(..4) == 0 { "paxos.key" } else { "none" };
        // A successor must differ in more than its hosts. Small packets bring checkpoints sooner.
        // Each step makes up for a key, so that earlier backups still fit.
        let mtu = 1280 + 16 * self.generation;
        let text = format!(
            "{groups}\nkey {key}\nmtu {mtu}\ndata disks/cluster{}-acceptor%i/data\nkeep {KEEP}\ncache 4MiB\n\
             heartbeat 200ms\nsuspect {SUSPECT:?}\nstatus 100ms\n",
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

    /// Starts one process with these roles.
    pub fn spawn(&self, roles: &[Node]) -> Process {
        let (conf, disk) = (self.conf(), self.disk(roles[0]));
        let server = if self.is_old_release { "old-paxos" } else { "paxos" };
        let line = match *roles {
            [Acceptor(id)] => format!("{server} acceptor {id} {conf}"),
            [Proposer(id)] => format!("{server} proposer {id} {conf}"),
            [Replica(id)] => format!("service replica {id} {conf} {disk}/data"),
            [Learner] => format!("paxos learner 9 {conf} --from oldest --output {OUTPUT}"),
            [Acceptor(id), _] => format!("paxos node {id} {conf}"),
            [Acceptor(id), _, replica] => {
                // The replica keeps its own disk, which fills and fails by itself.
                let (state, link) = (format!("{}/data", self.disk(replica)), format!("{disk}/data/replica"));
                [&state, &format!("{disk}/data")].into_iter().try_for_each(fs::create_dir_all).unwrap();
                if !Path::new(&link).is_symlink() {
                    std::os::unix::fs::symlink(fs::canonicalize(state).unwrap(), link).unwrap();
                }
                format!("service node {id} {conf} {disk}/data")
            }
            _ => unreachable!("{roles:?} share no process"),
        };
        Process::start(&self.name(roles[0]), &mut command(&line))
    }

    /// Starts roles, and waits until the acceptors that this starts or restarts are ready.
    pub fn start(&mut self, nodes: &[Node]) {
        assert!(
            !self.running.keys().flatten().any(|node| nodes.contains(node)),
            "one of {nodes:?} was running"
        );
        for node in self.rearrange(nodes, &[], shut_down) {
            if let Acceptor(id) = node {
                self.await_ready(id);
            }
        }
    }

    /// Adds and removes roles. It ends the processes of their ids that no longer fit, and starts the
    /// missing ones. Returns the roles of those.
    fn rearrange(&mut self, added: &[Node], removed: &[Node], end: fn(&[Node], Process)) -> Vec<Node> {
        let kept = self.running.keys().flatten().filter(|node| !removed.contains(node));
        let roles: BTreeSet<Node> = kept.chain(added).copied().collect();
        let shared: Vec<Vec<Node>> = (1..=3).filter_map(|id| self.shared_roles(id, &roles)).collect();
        let process_of =
            |node: &Node| shared.iter().find(|all| all.contains(node)).cloned().unwrap_or(vec![*node]);
        let changed = [added, removed].concat();
        let former =
            self.running.keys().filter(|all| all.iter().any(|node| changed.contains(node))).flatten();
        let wanted: BTreeSet<Vec<Node>> =
            former.chain(added).filter(|node| roles.contains(node)).map(process_of).collect();
        let is_replaced =
            |node: &Node| removed.contains(node) || wanted.iter().flatten().any(|new| new == node);
        let ended: Vec<Vec<Node>> =
            self.running.keys().filter(|all| all.iter().any(is_replaced)).cloned().collect();
        for roles in ended {
            end(&roles, self.running.remove(&roles).expect("it runs"));
        }
        for roles in &wanted {
            self.running.insert(roles.clone(), self.spawn(roles));
        }
        wanted.into_iter().flatten().collect()
    }

    fn shared_roles(&self, id: u16, roles: &BTreeSet<Node>) -> Option<Vec<Node>> {
        let (sharing, mut shared) = (self.sharing[usize::from(id) - 1], vec![Acceptor(id), Proposer(id)]);
        if sharing == Sharing::None || self.is_old_release || !shared.iter().all(|node| roles.contains(node))
        {
            return None;
        }
        shared.extend(roles.get(&Replica(id)).filter(|_| sharing == Sharing::All));
        Some(shared)
    }

    pub fn await_ready(&self, acceptor: u16) {
        run(&format!("paxos ready {acceptor} {} --wait 50s", self.conf()));
    }

    pub fn kill(&mut self, nodes: &[Node]) {
        self.assert_runs();
        self.rearrange(&[], nodes, |_, process| drop(process));
    }

    /// Shuts processes down in an orderly way.
    pub fn stop(&mut self, nodes: &[Node]) {
        self.rearrange(&[], nodes, shut_down);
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
        // With a key, `status` needs two reports from each process: it challenges the first.
        let output = command(&format!("paxos status {} --json --wait 250ms", self.conf())).output().unwrap();
        let status: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
        status["processes"].as_array().unwrap().iter().filter(|each| each["role"] == role).cloned().collect()
    }

    /// A number in the status of each running acceptor.
    pub fn of_acceptors(&mut self, field: &str) -> Vec<u64> {
        let count = self.running.keys().flatten().filter(|node| matches!(node, Acceptor(_))).count();
        let all = wait_for("the acceptors' status", || {
            Some(self.status("acceptor")).filter(|all| all.len() == count)
        });
        all.iter().map(|status| status[field].as_u64().unwrap()).collect()
    }

    /// Waits until one leader has led for the suspicion time.
    pub fn await_settled_leader(&mut self) {
        let mut ballots = || -> BTreeSet<String> {
            self.status("acceptor").iter().map(|status| status["ballot"].to_string()).collect()
        };
        wait_for("one ballot to last", || {
            let before = Some(ballots()).filter(|all| all.len() == 1)?;
            std::thread::sleep(SUSPECT);
            (ballots() == before).then_some(())
        });
    }

    /// Moves to a new cluster, and destroys the old one as soon as everybody has switched.
    pub fn migrate(&mut self, random: &mut Rng) {
        // The old servers are destroyed, and the replicas must outlive them.
        let sharing = std::mem::replace(&mut self.sharing, [Sharing::None; 3]);
        let shared: Vec<Node> = self.running.keys().filter(|all| all.len() > 1).flatten().copied().collect();
        self.stop(&shared);
        self.start(&shared);
        let (running, mut others): (BTreeMap<_, _>, BTreeMap<_, _>) =
            std::mem::take(&mut self.running).into_iter().partition(|(all, _)| SERVERS.contains(&all[0]));
        let mut old = Deployment { running, ..*self };
        self.sharing = sharing;
        self.configure(random);
        self.start(&SERVERS);
        self.running.append(&mut others);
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

fn shut_down(roles: &[Node], mut process: Process) {
    if let [.., Replica(_)] = roles {
        process.succeeds();
    } else {
        process.signal(Signal::TERM);
        // A process that has only just started dies of the signal.
        assert!(matches!(process.wait().code(), None | Some(0)), "{roles:?} failed at SIGTERM");
    }
}
