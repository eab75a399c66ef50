//! An adversary that watches the cluster and decides what goes wrong next.
//!
//! Each seed draws a cluster of its own and a random subset of the kinds of faults, each with its
//! own weight. Runs that differ so much reach more states than runs in which everything goes wrong
//! a little (swarm testing, \[ISSTA12\]). The adversary acts while clients submit, often at the
//! moment at which a certain packet leaves. After each storm of [`faults`] it demands progress, often from
//! a bare majority ([`siege`]). Other runs are [`drills`] with one mishap at a time.
//!
//! Everything it does is a sentence of the scripting language, so its run is recorded as a script,
//! and replayed by it.

mod archive;
mod cluster;
mod copies;
mod deploys;
mod disputes;
mod drills;
mod evolution;
mod examination;
mod failing;
mod faults;
mod life_cycle;
mod members;
mod narrow_links;
mod openings;
mod service;
mod siege;
mod single_fault;
mod slow_disks;
mod upgrade;

use super::chance::Chance;
use super::coverage::SweepCoverage;
use super::layout::{Layout, Scope};
use super::world::World;
use cluster::ClusterShape;
use faults::{Area, EVERYDAY, KINDS, TAKEOVERS};
pub(super) use faults::{FAULTS, is_possible};
pub use single_fault::unreached_faults;
use std::collections::VecDeque;
use wire::Role;

/// A part of a run.
#[derive(Clone, Copy, Debug)]
enum Episode {
    /// This many faults, one after the other.
    Storm(u64),
    /// The same in the middle of a reshuffle, where no other adversary can take over.
    Squall(u64),
    Reshuffle(members::Reshuffle),
    /// A fault that stays.
    Siege,
    /// Every majority has a slow disk, if the cluster allows that.
    Crawl,
    /// A client fills narrow links.
    Import,
    ImportFromAfar,
    /// A bare majority recovers, and must do without the others.
    Survivors,
    /// Everybody recovers, and must catch up.
    Recovery,
    /// `paxos status` and `paxos ready` are judged, and an operator follows their advice.
    Examination,
    /// One mishap in a healthy cluster, which may cost only so much.
    Drill,
    /// The leader crashes for the first time, returns, and must lead again.
    Comeback,
    /// All acceptors forget everything, and begin a new log.
    NewLog,
    /// The proposers get this release, and raise a low log.
    Upgrade,
    /// Clients leave megabytes of unfinished values.
    Abandonment,
    /// Faults end, and everything is delivered.
    End,
    /// Faults end, and every replica answers.
    Settle,
    /// The log is recovered from the only acceptor that is left.
    Disaster,
    /// The same with fewer nodes, and the former ones return. Nothing can follow it.
    Split,
    /// A backup is restored beside the live cluster.
    Rehearsal,
    /// All machines go back to snapshots. Nothing can follow it.
    Revert,
    Archive(archive::Archiving),
    BackupBegins,
    BackupEnds,
    Restore,
    /// The wall clocks jump ahead.
    TimeJump,
    Migration,
    /// A replica of a healthy service loses its snapshot.
    Replacement,
    /// Code that behaves differently is deployed without a version.
    CarelessDeploy(deploys::Deploy),
    Dispute,
    /// Commands fail in a healthy service, which must go on.
    CalmFailures,
    /// A last power cut, after which the service comes back and rests.
    LastPowerCut,
}

/// Decides what goes wrong in one run.
#[derive(Clone)]
pub struct Adversary {
    chance: Chance,
    cluster: ClusterShape,
    /// By kind of fault: its weight; 0 if this run has none of it.
    faults: Vec<u64>,
    /// A storm often ends with one of the first kinds, whatever their weights.
    takeovers: bool,
    /// Services share the order, get new code, and see the clocks step. A user's state machine does not.
    evolves: bool,
    /// The longest waits between two faults, microseconds.
    paces: Vec<u64>,
    /// The area with most faults. `None`: the run has only drills and sieges.
    focus: Option<Area>,
    /// Faults end after this many in a row without a decision. A cluster that stands still reaches few states.
    patience: u64,
    /// The instances that were chosen at the last fault, and for how many faults that has been so.
    stall: (u64, u64),
    /// Episodes to come, the next one last.
    episodes: Vec<Episode>,
    /// Sentences that are decided and not said yet.
    decided: VecDeque<String>,
    pub coverage: SweepCoverage,
}

impl Adversary {
    /// An adversary of a new cluster.
    pub fn new(mut chance: Chance, scope: Scope) -> Adversary {
        use Area::{CatchUp, Disks, Leaders, Memory, Network, Service, Sessions};
        let layout = scope.draw(&mut chance);
        if scope.is_life_cycle {
            return Adversary::of_life_cycle(chance, layout, scope);
        }
        // The bounds of drills are those of separate roles.
        let focus = match layout {
            Layout::PLAIN if chance.percent(30) => None,
            Layout { has_replicas: true, .. } if chance.percent(40) => Some(Service),
            _ => Some(chance.pick(&[Leaders, Leaders, Memory, Memory, Disks, Sessions, CatchUp, Network])),
        };
        if let Some(area) = focus.filter(|_| layout == Layout::PLAIN && chance.percent(20)) {
            return Adversary::of_opening(chance, area);
        }
        let cluster = ClusterShape::within(scope, &mut chance, focus, layout);
        Adversary::of(cluster, focus, chance).begun()
    }

    /// An adversary of a user's state machine. It loses no command, and keeps every position.
    pub fn of_user(mut chance: Chance) -> Adversary {
        let mut adversary = Adversary::of(ClusterShape::of_user(&mut chance), Some(Area::Service), chance);
        adversary.keep_service_faults();
        (adversary.evolves, adversary.episodes) = (false, vec![Episode::LastPowerCut]);
        for _ in 0..4 {
            let calm = adversary.chance.pick(&[Episode::Settle, Episode::Settle, Episode::Migration]);
            adversary.episodes.extend([Episode::TimeJump, Episode::Settle, calm, Episode::Storm(4)]);
        }
        adversary.begun()
    }

    fn begun(mut self) -> Adversary {
        self.say("waits end after 1500 events");
        self.begin();
        self
    }

    /// From now on only the faults of replicas and the [`EVERYDAY`] ones happen.
    fn keep_service_faults(&mut self) {
        let weigh = |(name, area, _): (_, Area, _)| {
            if area == Area::Service { 2 } else { u64::from(EVERYDAY.contains(&name)) }
        };
        self.faults = FAULTS.map(weigh).into();
        self.takeovers = false;
    }

    /// Whether another adversary may go on from here.
    pub fn may_turn(&self) -> bool {
        self.decided.is_empty()
            && !self.cluster.is_forked
            && matches!(self.episodes.last(), Some(Episode::Storm(1..)))
    }

    /// Another adversary of the same cluster.
    pub fn turn(&self, chance: Chance) -> Adversary {
        let coverage = self.coverage.go_on();
        Adversary { coverage, ..Adversary::of(self.cluster.clone(), self.focus, chance) }
    }

    fn of(cluster: ClusterShape, focus: Option<Area>, mut chance: Chance) -> Adversary {
        let share = chance.pick(&[5, 15, 40]);
        let weigh = |(_, area, _): &(_, Area, _)| match Some(*area) == focus {
            true => chance.pick(&[0, 2, 6, 12]),
            false if *area == Area::Service => u64::from(cluster.layout.has_replicas) * chance.below(2),
            false => u64::from(chance.percent(share)) * chance.pick(&[1, 1, 3, 8]),
        };
        let mut faults: Vec<u64> = FAULTS.iter().map(weigh).collect();
        faults[FAULTS.len() - 1] = chance.pick(&[2, 6, 20]);
        let mut paces: Vec<u64> = vec![30, 300, 3_000, 30_000, 300_000, 1_500 * cluster.suspect];
        chance.shuffle(&mut paces);
        paces.truncate(chance.between(1, 5) as usize);
        let mut episodes = Vec::new();
        if cluster.layout.has_replicas {
            let (before, after) = (Episode::Storm(chance.below(6)), Episode::Storm(chance.below(6)));
            if cluster.changes_members && chance.percent(50) {
                episodes.push(Episode::Split);
            }
            episodes.extend([
                Episode::LastPowerCut,
                Episode::Dispute,
                Episode::CarelessDeploy(deploys::Deploy::Begin),
            ]);
            match chance.below(8) {
                0 => episodes.extend([after, Episode::Disaster]),
                1 => episodes.extend(
                    [after].into_iter().chain(life_cycle::backup_and_restore(&mut chance).into_iter().rev()),
                ),
                2 => episodes.extend([
                    Episode::Settle,
                    Episode::Replacement,
                    Episode::Settle,
                    before,
                    Episode::Migration,
                    Episode::Recovery,
                ]),
                _ => {}
            }
        }
        let has_disks = cluster.durable && !cluster.beyond;
        if has_disks && !cluster.layout.has_replicas && !cluster.learners_save {
            episodes.extend([Episode::Revert, Episode::Recovery]);
        }
        episodes.push(Episode::End);
        if has_disks && !cluster.unicast && chance.percent(30) {
            episodes.extend([Episode::Rehearsal, Episode::Recovery]);
        }
        // These episodes leave processes faulty, and a node is an acceptor, a proposer and a replica at once.
        let has_spare_nodes = cluster.nodes.is_empty() || cluster.acceptors > 2 && !cluster.awaits_saves();
        if cluster.has_low_log && !cluster.layout.has_replicas && chance.percent(70) {
            let [before, after] = [[0, 1, 3], [1, 3, 8]].map(|faults| Episode::Storm(chance.pick(&faults)));
            episodes.extend([Episode::Recovery, after, Episode::Upgrade, before, Episode::Recovery]);
        }
        if cluster.ordinary && !cluster.has_checkpoints && chance.percent(5) {
            episodes.extend([Episode::Abandonment, Episode::Recovery]);
        }
        if cluster.ordinary && chance.percent(20) {
            episodes.push(Episode::Import);
        }
        if cluster.ordinary && chance.percent(30) {
            episodes.extend([Episode::ImportFromAfar, Episode::Recovery]);
        }
        for _ in 0..chance.pick(&[1, 1, 2, 3]) {
            if chance.percent(if focus == Some(Area::Disks) { 40 } else { 10 }) {
                episodes.push(Episode::Crawl);
            }
            if focus.is_none() {
                episodes.push(chance.pick(&[Episode::Drill, Episode::Drill, Episode::Drill, Episode::Siege]));
                continue;
            }
            match chance.below(10) {
                0..=3 if cluster.beyond => episodes.push(Episode::NewLog),
                _ if cluster.beyond => {}
                _ if !has_spare_nodes => episodes.push(Episode::Recovery),
                0..=5 => episodes.push(Episode::Survivors),
                6..=8 => episodes.push(Episode::Recovery),
                _ if cluster.awaits_saves() => episodes.push(Episode::Recovery),
                _ => episodes.push(Episode::Siege),
            }
            if !cluster.beyond && chance.percent(15) {
                episodes.push(Episode::Examination);
            }
            episodes.push(Episode::Storm(chance.pick(&[1, 2, 3, 4, 8, 16, 30])));
            if cluster.changes_members && chance.percent(70) {
                let before = Episode::Storm(chance.pick(&[0, 1, 3]));
                episodes.extend([Episode::Reshuffle(members::Reshuffle::Begin), before]);
            }
        }
        // It comes first, because a proposer that has failed before must wait longer.
        if focus.is_none() && cluster.proposers > 1 && chance.percent(50) {
            episodes.push(Episode::Comeback);
        }
        let coverage = SweepCoverage::of(cluster.layout);
        Adversary {
            focus,
            patience: chance.pick(&[2, 4, 8, 30]),
            stall: (0, 0),
            chance,
            cluster,
            faults,
            takeovers: true,
            evolves: true,
            paces,
            episodes,
            decided: VecDeque::new(),
            coverage,
        }
    }

    /// The next sentence of the script. `None`: the run is over.
    pub fn next(&mut self, world: &World) -> Option<String> {
        self.coverage.look(world);
        while self.decided.is_empty() {
            match self.episodes.pop()? {
                Episode::Storm(0) => self.restart_is_rehearsed(world),
                Episode::Storm(left) => {
                    self.episodes.push(Episode::Storm(left - 1));
                    self.strike(world, left == 1);
                }
                Episode::Squall(0) => {}
                Episode::Squall(left) => {
                    self.episodes.push(Episode::Squall(left - 1));
                    self.strike(world, false);
                }
                Episode::Reshuffle(step) => self.reshuffle(step, world),
                Episode::Siege => self.besiege(world),
                Episode::Crawl if self.may_crawl() => self.crawl(world),
                Episode::Crawl => {}
                Episode::Import => self.import(world),
                Episode::ImportFromAfar => self.import_from_afar(world),
                Episode::Survivors => self.leave_survivors(world),
                Episode::Recovery => self.recover(world),
                Episode::Examination => self.examine(world),
                Episode::Drill => self.drill(world),
                Episode::Comeback => self.leader_comes_back(world),
                Episode::NewLog => self.begin_anew(world),
                Episode::Upgrade => self.upgrade(),
                Episode::Abandonment => self.abandon_values(world),
                Episode::End => self.end(world),
                Episode::Settle => self.settle(world),
                Episode::Disaster => self.survive_disaster(world),
                Episode::Split => self.split_by_recovery(world),
                Episode::Rehearsal => self.rehearse_restore(),
                Episode::Revert => self.revert_disks(world),
                Episode::Archive(step) => self.archive(step, world),
                Episode::BackupBegins => self.begin_backup(world),
                Episode::BackupEnds => self.finish_backup(world),
                Episode::Restore => self.restore(world),
                Episode::TimeJump => self.let_time_pass(),
                Episode::Migration => self.cluster_moves(world),
                Episode::Replacement => self.snapshot_is_lost(world),
                Episode::CarelessDeploy(step) => self.deploy_without_version(step, world),
                Episode::Dispute => self.let_replicas_differ(world),
                Episode::CalmFailures => self.fail_calmly(world),
                Episode::LastPowerCut => self.close_service(world),
            }
        }
        self.decided.pop_front()
    }

    fn say(&mut self, sentence: impl Into<String>) {
        self.decided.push_back(sentence.into());
    }

    /// One fault, while there is work, and some time after it.
    fn strike(&mut self, world: &World, is_last: bool) {
        if !world.is_running(Role::Client, None) {
            self.submit();
            if self.cluster.layout.has_nodes() && self.chance.percent(50) {
                self.client_arrives(world);
            }
        }
        self.stall = (world.frontier(), if self.stall.0 == world.frontier() { self.stall.1 + 1 } else { 0 });
        if self.stall.1 > self.patience {
            self.stall.1 = 0;
            self.say("calm");
            self.revive_all();
            self.say(format!("wait for 2a at most {}ms", 2 * self.cluster.suspect));
            return self.pause();
        }
        if self.cluster.layout.has_replicas && self.chance.percent(60) {
            let count = self.chance.between(1, 6);
            self.say(format!("replicas get {count} calls and reads"));
        }
        self.evolve(world);
        self.let_commands_fail();
        let mut kind = self.chance.weighted(&self.faults);
        if is_last && self.takeovers && self.chance.percent(25) {
            kind = self.chance.below(TAKEOVERS) as usize;
        }
        let ((_, area, strike), said) = (FAULTS[kind], self.decided.len());
        strike(self, world);
        if self.decided.len() > said {
            self.coverage.fault(kind);
        }
        // A memory fault that is cut short could lose too many acceptors. A release needs its pause, in which the
        // replicas report their positions again.
        let must_end =
            area == Area::Memory || self.decided.iter().any(|said| said == "replicas release the log");
        if is_last && !must_end && self.chance.percent(50) {
            // The next episode finds the cluster in the middle of it.
            for _ in 0..self.chance.below(4) {
                if self.decided.back().is_some_and(|last| !last.contains("submits")) {
                    self.decided.pop_back();
                }
            }
            return;
        }
        self.pause();
    }

    /// Waits for all of this time, however much happens in it.
    fn wait_out(&mut self, milliseconds: u64) {
        self.say(format!("pass {milliseconds}ms"));
    }

    /// Waits for some time, or for the next packet of some kind.
    fn pause(&mut self) {
        let chance = &mut self.chance;
        let longest = chance.pick(&self.paces);
        let time = 1 + chance.below(longest);
        if chance.percent(40) {
            let kind = chance.pick(&KINDS);
            self.say(format!("wait for {kind} at most {}us", 20 * time));
        } else {
            self.say(format!("wait {time}us"));
        }
    }
}

#[cfg(test)]
mod tests;
