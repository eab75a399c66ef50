//! A cluster with three replicas and a learner on loopback, and what an operator can do to it.

use crate::disk::Disk;
use crate::layout::Member::{self, Acceptor, Learner, Proposer, Replica};
use crate::layout::{Layout, Roles};
use crate::process::{Process, command, run, wait_for};
use crate::service::Connection;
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
pub const OUTPUT: &str = "disks/learner9/values";

pub const LEARNER: Member = Learner(9);
pub const SERVERS: [Member; 6] =
    [Acceptor(1), Acceptor(2), Acceptor(3), Proposer(1), Proposer(2), Proposer(3)];
pub const REPLICAS: [Member; 3] = [Replica(1), Replica(2), Replica(3)];

pub fn everything() -> Vec<Member> {
    [&SERVERS[..], &REPLICAS, &[LEARNER]].concat()
}

pub struct Deployment {
    /// Counts the configurations. Each has ports and acceptor disks of its own.
    generation: u16,
    running: BTreeMap<Roles, Process>,
    /// Which roles share a process while they all run. When one of them stops, the others restart
    /// without it, on the same directories.
    sharing: [usize; 3],
    disks: BTreeMap<String, Disk>,
    /// Whether acceptors and proposers start from the previous release.
    pub is_old_release: bool,
}

impl Deployment {
    pub fn new(layout: Layout, seed: u64) -> Deployment {
        let mut sharing = layout.sharing();
        sharing.rotate_left(seed as usize % 3);
        let (running, disks) = Default::default();
        Deployment { generation: 0, running, sharing, disks, is_old_release: false }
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

    fn name(&self, node: Member) -> String {
        let name = Roles(vec![node]).name();
        if SERVERS.contains(&node) { format!("cluster{}-{name}", self.generation) } else { name }
    }

    fn members(&self) -> impl Iterator<Item = &Member> {
        self.running.keys().flat_map(|roles| &roles.0)
    }

    /// Starts one process with these roles.
    pub fn spawn(&mut self, roles: &Roles) -> Process {
        let data = format!("{}/data", self.disk(roles.0[0]).path);
        let mut line = roles.command_line(&self.conf(), &data);
        match roles.0[..] {
            [Acceptor(_) | Proposer(_)] if self.is_old_release => line.insert_str(0, "old-"),
            [LEARNER] => line += &format!(" --from oldest --output {OUTPUT}"),
            [_, _, replica] => {
                // The replica keeps its own disk, which fills and fails by itself.
                let (state, link) = (format!("{}/data", self.disk(replica).path), format!("{data}/replica"));
                [&state, &data].into_iter().try_for_each(fs::create_dir_all).unwrap();
                if !Path::new(&link).is_symlink() {
                    std::os::unix::fs::symlink(fs::canonicalize(state).unwrap(), link).unwrap();
                }
            }
            _ => {}
        }
        Process::start(&self.name(roles.0[0]), &mut command(&line))
    }

    /// Starts roles, and waits until the acceptors that this starts or restarts are ready.
    pub fn start(&mut self, nodes: &[Member]) {
        assert!(!self.members().any(|node| nodes.contains(node)), "one of {nodes:?} was running");
        for node in self.rearrange(nodes, &[], shut_down) {
            if let Acceptor(id) = node {
                self.await_ready(id);
            }
        }
    }

    /// Adds and removes roles. It ends the processes of their ids that no longer fit, and starts the
    /// missing ones. Returns the roles of those.
    fn rearrange(&mut self, added: &[Member], removed: &[Member], end: fn(&Roles, Process)) -> Vec<Member> {
        let touches = |roles: &Roles, nodes: &[Member]| roles.0.iter().any(|node| nodes.contains(node));
        let mut changed = [added, removed].concat();
        let former = Vec::from_iter(self.running.keys().filter(|roles| touches(roles, &changed)));
        changed.extend(former.into_iter().flat_map(|roles| &roles.0));
        let all = Vec::from_iter(self.members().filter(|node| !removed.contains(node)).chain(added).copied());
        let mut wanted = Layout::group(if self.is_old_release { [1; 3] } else { self.sharing }, &all);
        wanted.retain(|roles| touches(roles, &changed));
        wanted.sort();
        let started = Vec::from_iter(wanted.iter().flat_map(|roles| &roles.0).copied());
        changed.extend(&started);
        for roles in Vec::from_iter(self.running.keys().filter(|roles| touches(roles, &changed)).cloned()) {
            end(&roles, self.running.remove(&roles).expect("it runs"));
        }
        for roles in wanted {
            let process = self.spawn(&roles);
            self.running.insert(roles, process);
        }
        started
    }

    pub fn await_ready(&self, acceptor: u16) {
        run(&format!("paxos ready {acceptor} {} --wait 50s", self.conf()));
    }

    pub fn kill(&mut self, nodes: &[Member]) {
        self.assert_runs();
        self.rearrange(&[], nodes, |_, process| drop(process));
    }

    /// Kills the whole process of this member, if it runs, and starts nothing in its place.
    pub fn crash(&mut self, member: Member) -> Option<Roles> {
        let roles = self.running.keys().find(|roles| roles.0.contains(&member))?.clone();
        self.running.remove(&roles).map(|_| roles)
    }

    /// Starts a process that has crashed, and does not wait for it.
    pub fn revive(&mut self, roles: &Roles) {
        let process = self.spawn(roles);
        self.running.insert(roles.clone(), process);
    }

    pub fn signal(&mut self, member: Member, signal: Signal) {
        self.running
            .iter_mut()
            .filter(|(roles, _)| roles.0.contains(&member))
            .for_each(|(_, process)| process.signal(signal));
    }

    pub fn share_a_process(&self, one: Member, other: Member) -> bool {
        self.running.keys().any(|roles| roles.0.contains(&one) && roles.0.contains(&other))
    }

    /// Shuts processes down in an orderly way.
    pub fn stop(&mut self, nodes: &[Member]) {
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
            panic!("replica {id} did not answer; see its log")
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
        let count = self.members().filter(|node| matches!(node, Acceptor(_))).count();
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
        let sharing = std::mem::replace(&mut self.sharing, [1; 3]);
        let nodes = self.running.keys().filter(|roles| roles.is("node"));
        let shared: Vec<Member> = nodes.flat_map(|roles| &roles.0).copied().collect();
        self.stop(&shared);
        self.start(&shared);
        let (running, mut others): (BTreeMap<_, _>, BTreeMap<_, _>) =
            std::mem::take(&mut self.running).into_iter().partition(|(all, _)| SERVERS.contains(&all.0[0]));
        let disks = SERVERS.iter().filter_map(|node| self.disks.remove_entry(&self.name(*node))).collect();
        let mut old = Deployment { running, disks, ..*self };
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

    /// A node without a disk gets an empty one.
    pub fn disk(&mut self, node: Member) -> &Disk {
        self.disks.entry(self.name(node)).or_insert_with_key(|name| Disk::in_memory(name, 1024))
    }

    pub fn lose_disks(&mut self, nodes: &[Member]) {
        nodes.iter().filter_map(|node| self.disks.remove(&self.name(*node))).for_each(Disk::discard);
    }
}

fn shut_down(roles: &Roles, mut process: Process) {
    if roles.is("replica") {
        process.succeeds();
    } else {
        process.assert_runs();
        process.signal(Signal::TERM);
        // A process that has only just started dies of the signal.
        assert!(matches!(process.wait().code(), None | Some(0)), "{roles:?} failed at SIGTERM");
    }
}
