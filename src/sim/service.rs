//! The life cycle of a replicated service, compared with a plain [`model`].
//!
//! A seed draws a cluster and a sequence of [`steps`]: writes, reads, crashes, full and damaged disks,
//! replacements, migrations, recoveries, backups, restores and upgrades. The roles, the journal, the
//! replica's decisions and its snapshot store are the production code. The operator destroys only what
//! the guarantees allow, so at the end every replica must answer with the whole state.
//!
//! The state machine is the built-in [`probe`], or a user's: see [`examine`].
//!
//! [`crate::World`] judges the packets of one cluster. This world runs several clusters side by side,
//! and judges only what programs see.

mod cluster;
mod directory;
mod host;
mod model;
mod network;
mod probe;
mod procedures;
mod programs;
mod replay;
mod steps;
mod subject;

pub use model::DIFFERENCE;
pub use replay::Transcript;
pub use subject::{Snapshot, Subject, Workload};

use crate::{Chance, Failure, Story, failure};
use cluster::Cluster;
use host::Host;
use model::Model;
use network::Network;
use paxos_core::limits::MS;
use paxos_core::protocol::Nanos;
use probe::Probing;
use procedures::Backup;
use programs::{Consumer, Producer};
use std::collections::BTreeMap;
use std::rc::Rc;

/// How long anything may take once all faults are healed.
const TIMEOUT: Nanos = 30_000 * MS;

/// How often each kind of event happened. It shows that a sweep reaches them all.
pub type Tally = BTreeMap<&'static str, u64>;

/// Runs one life cycle.
///
/// # Errors
/// When a program sees something that the model rules out, or the service does not come back.
pub fn run(seed: u64, story: Story) -> Result<Tally, Failure> {
    let mut tally = Tally::new();
    failure::catch(|| {
        let mut chance = Chance::new(seed);
        let [untimed, timed] = [false, true].map(|has_timers| Mode::Requests { has_timers });
        let mode = chance.pick(&[Mode::Plain, Mode::Plain, untimed, timed, timed]);
        let workload = Rc::new(Probing { has_timers: mode == timed, count: 0.into() });
        let mut service = Service::new(chance, mode, workload, story);
        service.live();
        tally = service.network.tally;
        Ok(())
    })?;
    Ok(tally)
}

/// Runs one life cycle with another state machine, and replays its order.
///
/// # Errors
/// As [`run`], and when the same command has different effects.
pub fn examine(seed: u64, workload: Rc<dyn Workload>) -> Result<Transcript, Failure> {
    let mut service = Service::new(Chance::new(seed), Mode::User, workload, Story::Untold);
    failure::catch(|| {
        service.live();
        Ok(())
    })?;
    let transcript = Transcript(service.model);
    transcript.replay().map(|()| transcript)
}

/// What the service of a run uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mode {
    Plain,
    Requests { has_timers: bool },
    User,
}

struct Service {
    mode: Mode,
    network: Network,
    model: Model,
    cluster: Cluster,
    /// The other cluster of a migration.
    other: Option<Cluster>,
    hosts: Vec<Host>,
    producer: Producer,
    consumer: Consumer,
    backup: Option<Backup>,
}

impl Service {
    fn new(chance: Chance, mode: Mode, workload: Rc<dyn Workload>, story: Story) -> Service {
        let mut network = Network::new(chance, mode != Mode::User, story);
        let cluster = Cluster::new(&mut network);
        let count = if mode == Mode::User { 3 } else { network.chance.pick(&[1, 2, 2, 3]) };
        let mut service = Service {
            mode,
            hosts: Vec::new(),
            network,
            model: Model::new(workload),
            cluster,
            other: None,
            producer: Producer::default(),
            consumer: Consumer::default(),
            backup: None,
        };
        service.hosts = (1..=count).map(|id| service.new_host(id)).collect();
        service
    }

    fn tick(&mut self) {
        let Service { network, model, hosts, .. } = self;
        network.now += network::TICK;
        self.cluster.turn(network);
        if let Some(other) = &mut self.other {
            other.turn(network);
        }
        for _ in 0..hosts.len() {
            let (host, peers) = hosts.split_first_mut().expect("there is a host");
            host.turn(peers, network, model);
            hosts.rotate_left(1);
        }
        self.producer.turn(network, model);
        self.consumer.turn(network, model);
    }

    /// Runs until `is_done`, and returns whether that came in time.
    fn run_for(&mut self, time: Nanos, mut is_done: impl FnMut(&mut Service) -> bool) -> bool {
        let deadline = self.network.now + time;
        while !is_done(self) {
            if self.network.now >= deadline {
                return false;
            }
            self.tick();
        }
        true
    }

    #[track_caller]
    fn expect(&mut self, what: &str, is_done: impl FnMut(&mut Service) -> bool) {
        assert!(self.run_for(TIMEOUT, is_done), "timed out waiting until {what}; {}", self.cluster);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_keeps_its_state_through_its_life_cycle() {
        let run = |seed| {
            run(seed, Story::Untold)
                .unwrap_or_else(|failure| panic!("paxos sim --service --seed {seed}: {failure}"))
        };
        let seen: Tally = (1..=100).flat_map(run).collect();
        for event in [
            "trimmed",
            "fetched",
            "save failed",
            "state refused",
            "migrated",
            "recovered",
            "restored",
            "upgraded",
            "retried",
            "needs an upgrade",
            "tick",
        ] {
            assert!(seen.contains_key(event), "no seed has the event `{event}`");
        }
    }

    #[test]
    fn the_same_seed_gives_the_same_run() {
        assert_eq!(run(7, Story::Untold), run(7, Story::Untold));
    }
}
