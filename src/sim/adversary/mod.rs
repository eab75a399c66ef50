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

mod cluster;
mod drills;
mod faults;
mod siege;
mod upgrade;

use super::chance::Chance;
use super::coverage::SweepCoverage;
use super::world::World;
use cluster::ClusterShape;
pub(super) use faults::FAULTS;
use faults::{Area, KINDS, TAKEOVERS};
use std::collections::VecDeque;
use wire::Role;

/// A part of a run.
#[derive(Clone, Copy, Debug)]
enum Episode {
    /// This many faults, one after the other.
    Storm(u64),
    /// A fault that stays.
    Siege,
    /// A bare majority recovers, and must do without the others.
    Survivors,
    /// Everybody recovers, and must catch up.
    Recovery,
    /// One mishap in a healthy cluster, which may cost only so much.
    Drill,
    /// All acceptors forget everything, and begin a new log.
    NewLog,
    /// Every process gets the current release, and the level rises.
    Upgrade,
    /// Clients leave megabytes of unfinished values.
    Abandonment,
    /// Faults end, and everything is delivered.
    End,
}

/// Decides what goes wrong in one run.
#[derive(Clone)]
pub struct Adversary {
    chance: Chance,
    cluster: ClusterShape,
    /// By kind of fault: its weight; 0 if this run has none of it.
    faults: Vec<u64>,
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
    pub fn new(mut chance: Chance) -> Adversary {
        use Area::{CatchUp, Disks, Leaders, Memory, Network, Sessions};
        let focus = chance
            .percent(70)
            .then(|| chance.pick(&[Leaders, Leaders, Memory, Memory, Disks, Sessions, CatchUp, Network]));
        let cluster = ClusterShape::new(&mut chance, focus);
        let mut adversary = Adversary::of(cluster, focus, chance);
        adversary.say("waits end after 1500 events");
        adversary.begin();
        adversary
    }

    /// Whether another adversary may go on from here.
    pub fn may_turn(&self) -> bool {
        self.decided.is_empty() && matches!(self.episodes.last(), Some(Episode::Storm(1..)))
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
            false => u64::from(chance.percent(share)) * chance.pick(&[1, 1, 3, 8]),
        };
        let mut faults: Vec<u64> = FAULTS.iter().map(weigh).collect();
        faults[FAULTS.len() - 1] = chance.pick(&[2, 6, 20]);
        let mut paces: Vec<u64> = vec![30, 300, 3_000, 30_000, 300_000, 1_500 * cluster.suspect];
        chance.shuffle(&mut paces);
        paces.truncate(chance.between(1, 5) as usize);
        let mut episodes = vec![Episode::End];
        if cluster.is_mixed && chance.percent(70) {
            episodes.extend([Episode::Storm(chance.pick(&[1, 3, 8])), Episode::Upgrade, Episode::Recovery]);
        }
        if cluster.ordinary && !cluster.has_checkpoints && chance.percent(5) {
            episodes.extend([Episode::Abandonment, Episode::Recovery]);
        }
        for _ in 0..chance.pick(&[1, 1, 2, 3]) {
            if focus.is_none() {
                episodes.push(chance.pick(&[Episode::Drill, Episode::Drill, Episode::Drill, Episode::Siege]));
                continue;
            }
            match chance.below(10) {
                0..=3 if cluster.beyond => episodes.push(Episode::NewLog),
                _ if cluster.beyond => {}
                0..=5 => episodes.push(Episode::Survivors),
                6..=8 => episodes.push(Episode::Recovery),
                _ if cluster.has_replicas => episodes.push(Episode::Recovery),
                _ => episodes.push(Episode::Siege),
            }
            episodes.push(Episode::Storm(chance.pick(&[1, 2, 3, 4, 8, 16, 30])));
        }
        Adversary {
            focus,
            patience: chance.pick(&[2, 4, 8, 30]),
            stall: (0, 0),
            chance,
            cluster,
            faults,
            paces,
            episodes,
            decided: VecDeque::new(),
            coverage: SweepCoverage::default(),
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
                Episode::Siege => self.besiege(world),
                Episode::Survivors => self.leave_survivors(world),
                Episode::Recovery => self.recover(world),
                Episode::Drill => self.drill(world),
                Episode::NewLog => self.begin_anew(world),
                Episode::Upgrade => self.upgrade(world),
                Episode::Abandonment => self.abandon_values(world),
                Episode::End => self.end(world),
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
        }
        self.stall = (world.frontier(), if self.stall.0 == world.frontier() { self.stall.1 + 1 } else { 0 });
        if self.stall.1 > self.patience {
            self.stall.1 = 0;
            self.say("calm");
            self.revive_all();
            self.say(format!("wait for 2a at most {}ms", 2 * self.cluster.suspect));
            return self.pause();
        }
        let mut at = self.chance.below(self.faults.iter().sum());
        let mut kind = 0;
        while at >= self.faults[kind] {
            at -= self.faults[kind];
            kind += 1;
        }
        if is_last && self.chance.percent(25) {
            kind = self.chance.below(TAKEOVERS) as usize;
        }
        self.coverage.fault(kind);
        let (_, area, strike) = FAULTS[kind];
        strike(self, world);
        if is_last && area != Area::Memory && self.chance.percent(50) {
            // The next episode finds the cluster in the middle of it. Half a fault of memories could cost too many.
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
