//! Clusters of [nodes](paxos_core::node): pending writes, slow applications, and whole-node crashes.
//!
//! A seed draws a cluster of nodes, some of which run their roles as separate processes, and a
//! sequence of faults. Every packet is judged, also those that never leave a node. No promise or vote
//! may reach anybody before the disk has it, and no acknowledged value may be lost.

mod network;
mod order;
mod process;

use crate::check::durable::Shadow;
use crate::disk::Disk;
use crate::service::Tally;
use crate::{Chance, Failure, Story, failure};
use network::Network;
use order::Order;
use paxos_core::limits::{MS, US};
use paxos_core::protocol::Nanos;
use process::Process;
use wire::Role;

const TICK: Nanos = 250 * US;
/// How long anything may take once all faults are healed.
const TIMEOUT: Nanos = 20_000 * MS;
const FAULTS: usize = 12;
const SEGMENT: u64 = 256 << 10;

/// Runs one cluster through its faults.
///
/// # Errors
/// When an invariant breaks, or the cluster does not come back.
pub fn run(seed: u64, story: Story) -> Result<Tally, Failure> {
    let mut tally = Tally::new();
    failure::catch(|| {
        let mut chance = Chance::new(seed);
        let count = chance.pick(&[1, 3, 3, 3, 5]);
        let separate = if chance.once_in(3) { chance.below(count.into()) as u16 } else { 0 };
        let mut cluster = Cluster::new(Network::draw(chance, story, count), separate);
        cluster.live();
        tally = cluster.network.tally;
        Ok(())
    })?;
    Ok(tally)
}

struct Cluster {
    network: Network,
    order: Order,
    hosts: Vec<Host>,
}

struct Host {
    id: u16,
    /// Each role has a process of its own.
    is_separate: bool,
    processes: Vec<Process>,
    /// While the acceptor is down.
    disk: Option<Disk>,
    shadow: Shadow,
}

impl Cluster {
    /// `separate`: how many hosts run no node.
    fn new(mut network: Network, separate: u16) -> Cluster {
        let mut ids = network.ids.clone();
        network.chance.shuffle(&mut ids);
        let host = |id: &u16| Host {
            id: *id,
            is_separate: ids[..separate.into()].contains(id),
            processes: Vec::new(),
            disk: Some(Disk::new(SEGMENT)),
            shadow: Shadow::default(),
        };
        Cluster { hosts: network.ids.iter().map(host).collect(), network, order: Order::default() }
    }

    fn live(&mut self) {
        self.settle();
        for _ in 0..FAULTS {
            self.fault();
            let time = self.network.chance.between(MS, 400 * MS);
            self.run_for(time, |_| false);
        }
        self.settle();
        self.hosts.iter_mut().for_each(|host| host.crash(true, &mut self.network));
        self.settle();
    }

    fn fault(&mut self) {
        let Cluster { network, hosts, .. } = self;
        let at = network.chance.below(hosts.len() as u64) as usize;
        let (id, power) = (hosts[at].id, network.chance.percent(70));
        match network.chance.below(10) {
            0 | 1 => hosts[at].crash(power, network),
            2 => {
                network.note("all crash", ());
                hosts.iter_mut().for_each(|host| host.crash(power, network));
                hosts.iter_mut().for_each(|host| host.start(network));
            }
            3 | 4 => hosts.iter_mut().for_each(|host| host.start(network)),
            5 => {
                network.note("closed", id);
                hosts[at].close(network);
            }
            6 => {
                network.cut_off = network.chance.percent(60).then_some(id);
                network.note("cut off", network.cut_off);
            }
            7 => {
                network.loss_percent = network.chance.pick(&[0, 2, 10, 30]);
                network.note("loss", network.loss_percent);
            }
            8 => {
                network.slow_disk = network.chance.percent(70).then_some(id);
                network.note("slow disk", network.slow_disk);
            }
            _ => {
                network.slow_application = network.chance.percent(70).then_some(id);
                network.note("slow application", network.slow_application);
            }
        }
    }

    /// Heals everything. Every client must then get values decided, and every learner must have them.
    fn settle(&mut self) {
        self.network.heal();
        self.hosts.iter_mut().for_each(|host| host.start(&mut self.network));
        self.network.is_writing = true;
        let before: Vec<_> = self.processes().map(Process::decided).collect();
        self.expect("every client gets a value decided", |cluster| {
            cluster
                .processes()
                .zip(&before)
                .all(|(process, before)| before.is_none() || process.decided() > *before)
        });
        self.network.is_writing = false;
        self.expect("every learner has every acknowledged value", |cluster| {
            cluster.order.has_acknowledged()
                && cluster.processes().all(|process| process.is_done(&cluster.order))
        });
        self.network.is_writing = true;
    }

    fn processes(&self) -> impl Iterator<Item = &Process> {
        self.hosts.iter().flat_map(|host| &host.processes)
    }

    fn run_for(&mut self, time: Nanos, is_done: impl Fn(&Cluster) -> bool) -> bool {
        let deadline = self.network.now + time;
        while !is_done(self) {
            if self.network.now >= deadline {
                return false;
            }
            self.network.now += TICK;
            for Host { processes, shadow, .. } in &mut self.hosts {
                processes
                    .iter_mut()
                    .for_each(|process| process.turn(&mut self.network, shadow, &mut self.order));
            }
        }
        true
    }

    #[track_caller]
    fn expect(&mut self, what: &str, is_done: impl Fn(&Cluster) -> bool) {
        assert!(self.run_for(TIMEOUT, is_done), "timed out waiting until {what}");
    }
}

impl Host {
    fn start(&mut self, network: &mut Network) {
        if !self.processes.is_empty() {
            return;
        }
        network.note(if self.is_separate { "roles start" } else { "node starts" }, self.id);
        let roles = [Role::Proposer, Role::Acceptor, Role::Learner, Role::Client];
        for roles in roles.chunks(if self.is_separate { 1 } else { roles.len() }) {
            let disk = self.disk.take_if(|_| roles.contains(&Role::Acceptor));
            self.processes.push(Process::start(self.id, roles, disk, network, &mut self.shadow));
        }
    }

    fn crash(&mut self, loses_power: bool, network: &mut Network) {
        network.note(if loses_power { "power cut" } else { "crash" }, self.id);
        for process in self.processes.drain(..) {
            if let Some(mut disk) = process.crash(network, &mut self.shadow) {
                disk.forget_failed();
                if loses_power {
                    disk.lose_power(&mut network.chance);
                }
                self.disk = Some(disk);
            }
        }
    }

    fn close(&mut self, network: &mut Network) {
        self.processes.iter_mut().for_each(|process| process.say_farewell(network, &self.shadow));
        self.crash(false, network);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_keep_the_order_through_crashes_with_pending_writes() {
        let run = |seed| {
            run(seed, Story::Untold)
                .unwrap_or_else(|failure| panic!("paxos sim --nodes --seed {seed}: {failure}"))
        };
        let seen: Tally = (1..=12).flat_map(run).collect();
        for event in ["write lost", "write torn", "write unanswered", "disk read", "all crash", "roles start"]
        {
            assert!(seen.contains_key(event), "no seed has the event `{event}`");
        }
    }

    #[test]
    fn the_same_seed_gives_the_same_run() {
        assert_eq!(run(7, Story::Untold), run(7, Story::Untold));
    }

    #[test]
    fn without_multicast_a_node_gets_one_copy_of_each_proposal() {
        let copies = |separate| {
            let mut network = Network::draw(Chance::new(1), Story::Untold, 3);
            (network.is_unicast, network.is_loopback) = (true, true);
            let mut cluster = Cluster::new(network, separate);
            cluster.settle();
            cluster.network.most_copies = 0;
            cluster.settle();
            cluster.network.most_copies
        };
        assert_eq!((copies(0), copies(3)), (2, 8));
    }
}
