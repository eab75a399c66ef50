//! What an operator does to a service over the years: backups, restores, recoveries and moves.

use super::archive::Archiving;
use super::cluster::{ClusterShape, SPANNING_LOAD};
use super::members::Reshuffle;
use super::{Adversary, Area, Episode};
use crate::chance::Chance;
use crate::layout::{Layout, Scope};
use crate::world::World;

/// The log names at most eight recoveries and restores.
const PROCEDURES_MAX: u64 = 4;

impl Adversary {
    /// An adversary whose run is a sequence of procedures, with faults during and between them.
    pub(super) fn of_life_cycle(mut chance: Chance, layout: Layout, scope: Scope) -> Adversary {
        let cluster = ClusterShape::within(scope, &mut chance, Some(Area::Service), layout);
        let mut adversary = Adversary::of(cluster, Some(Area::Service), chance);
        let chance = &mut adversary.chance;
        let mut episodes = vec![Episode::Storm(chance.below(4))];
        if adversary.cluster.changes_members && !scope.has_archives {
            episodes.extend([Episode::Recovery, Episode::Reshuffle(Reshuffle::Begin)]);
        }
        if chance.percent(25) {
            episodes.extend([Episode::Recovery, Episode::Migration, Episode::Settle]);
        }
        for _ in 0..chance.between(2, PROCEDURES_MAX) - u64::from(scope.has_archives) {
            match chance.below(3) {
                _ if scope.has_archives => episodes.push(Episode::Archive(Archiving::Begin)),
                0 => episodes.push(Episode::Disaster),
                _ => episodes.extend(backup_and_restore(chance)),
            }
            episodes.push(Episode::Storm(chance.below(4)));
            if adversary.cluster.changes_members && chance.percent(50) {
                episodes.push(Episode::Reshuffle(Reshuffle::Begin));
            }
        }
        episodes.push(Episode::LastPowerCut);
        episodes.extend(scope.has_archives.then_some(Episode::Archive(Archiving::Naming)));
        adversary.episodes = episodes.into_iter().rev().collect();
        adversary.begun()
    }

    /// All faults end, and every acceptor has all that it must.
    pub(super) fn heal(&mut self, world: &World) {
        if self.cluster.is_forked {
            self.settle(world);
            self.all_remember();
        } else {
            self.recover(world);
        }
    }

    /// One acceptor survives, and it is behind. The states of the replicas may be ahead of it.
    pub(super) fn survive_disaster(&mut self, world: &World) {
        self.heal(world);
        let survivor = self.acceptor();
        self.say("replicas save");
        self.say("pass 300ms");
        if self.chance.percent(50) {
            self.say(format!("acceptor {survivor} hears no watermark"));
            self.say("replicas get 3 calls");
            self.say("replicas save");
            self.say("pass 20ms");
        } else {
            self.write_much();
            self.pause();
        }
        self.say(format!("cut the power of acceptor {survivor}"));
        let calls = self.chance.pick(&[1, 10]);
        self.say(format!("replicas get {calls} calls and reads"));
        self.say("calm");
        self.say(format!("recover from acceptor {survivor}"));
        self.fork();
    }

    /// Begins a backup under load, or takes one under a condition that must not prevent it.
    pub(super) fn begin_backup(&mut self, world: &World) {
        self.heal(world);
        match self.chance.below(8) {
            0 => {
                self.say("disk of acceptors is full");
                self.say("disk of replicas is full");
                self.next_client("300 values of 1200 bytes");
                self.wait_out(4 * self.cluster.suspect);
                self.say("back up");
            }
            1 if world.services().iter().all(|replicas| replicas.len() > 1) => {
                self.say("the next backup meets a stuck replica");
                self.say("back up");
            }
            2 => {
                let id = self.acceptor();
                self.write_much();
                self.pause();
                self.say(format!("back up the disk of acceptor {id}"));
            }
            kind => {
                self.write_much();
                self.pause();
                self.say("a backup begins");
                self.pause();
                if kind == 3 {
                    self.say("the backup is killed");
                }
            }
        }
    }

    /// If the backup has not survived its faults, the next one must succeed.
    pub(super) fn finish_backup(&mut self, world: &World) {
        self.heal(world);
        self.say("back up");
    }

    pub(super) fn restore(&mut self, world: &World) {
        self.everybody_returns(world);
        self.say("restore");
        self.fork();
    }

    /// More than the acceptors keep, for long enough that replicas save meanwhile.
    pub(super) fn write_much(&mut self) {
        let spans = self.cluster.has_long_entries && self.chance.percent(50);
        self.next_client(if spans { SPANNING_LOAD } else { "120 values of 1200 bytes at 100/s" });
        self.send_failing_calls();
    }

    /// The acceptors come up first, and trim what they may.
    pub(super) fn fork(&mut self) {
        self.cluster.is_forked = true;
        self.revive("acceptor", 1..=self.cluster.acceptors);
        self.revive("proposer", 1..=self.cluster.proposers);
        self.all_remember();
        self.wait_out(self.cluster.suspect);
        self.episodes.push(Episode::Settle);
    }
}

/// These episodes, in the order in which they happen.
pub(super) fn backup_and_restore(chance: &mut Chance) -> [Episode; 5] {
    let (during, after) = (Episode::Storm(chance.below(3)), Episode::Storm(chance.below(4)));
    [Episode::BackupBegins, during, Episode::BackupEnds, after, Episode::Restore]
}
