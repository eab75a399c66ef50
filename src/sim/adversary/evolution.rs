//! Deploys and steps of the clocks, which may come between any two faults of a cluster with replicas.

use super::Adversary;
use crate::world::World;

/// Each upgrade takes seconds, so a run has few.
const VERSION_MAX: u32 = 4;

impl Adversary {
    /// Call this just before the replicas start. Returns whether the second service comes late.
    pub(super) fn draw_services(&mut self) -> bool {
        if !self.evolves {
            return false;
        }
        let has_two = self.cluster.learners > 1 && self.chance.percent(45);
        if has_two {
            self.say("there are two services");
        }
        let is_late = has_two && self.cluster.trims && self.chance.percent(50);
        if is_late || self.cluster.has_failures || self.chance.percent(40) {
            self.say("services are typed");
            if self.cluster.has_failures || self.chance.percent(15) {
                self.allow_failures();
            }
        }
        if self.chance.percent(25) {
            self.say("state machines have no digest");
        }
        if is_late {
            self.say("the second service comes late");
        }
        if !self.cluster.service.is_empty() && self.chance.percent(50) {
            self.say("clocks may step");
        }
        is_late
    }

    /// The log is often trimmed by then. The first storm may hit any step of the late start.
    pub(super) fn second_service_arrives(&mut self) {
        self.next_client("100 values of 1200 bytes");
        self.say("replicas get 10 calls");
        self.say("expect clients done within 120s");
        self.say("the second service arrives");
        let time = self.chance.pick(&[0, 2_400, 2_500, 2_600, 4_000]) + self.chance.below(100);
        self.wait_out(time);
    }

    pub(super) fn evolve(&mut self, world: &World) {
        let evolution = &world.service.evolution;
        if !self.evolves || !self.cluster.layout.has_replicas {
            return;
        }
        if evolution.may_step && self.chance.percent(25) {
            let error =
                self.chance.pick(&["right", "right", "86400s fast", "3600s fast", "3600s slow", "3s slow"]);
            self.say(format!("clocks are {error}"));
            if self.chance.percent(60) {
                self.wait_out(1_100); // replicas read the clocks once a second
                self.say("replicas get 3 calls");
            }
        }
        let id = self.chance.between(1, self.cluster.learners + 1);
        match self.chance.below(24) {
            0 | 1 if evolution.deployed < VERSION_MAX => {
                self.say(format!("state machines have version {}", evolution.deployed + 1));
                // A replica that is down or cut off meanwhile meets the switch with its old code.
                for id in 1..=self.cluster.learners {
                    match self.chance.below(6) {
                        0 => self.say(format!("crash replica {id}")),
                        _ => self.say(format!("restart replica {id}")),
                    }
                    self.pause();
                }
                self.say("replicas upgrade");
                if self.chance.percent(60) {
                    self.wait_out(2_600);
                }
            }
            2 if evolution.deployed > 1 => {
                self.say(format!("state machines have version {}", evolution.deployed - 1));
                self.say(format!("restart replica {id}"));
            }
            3 | 4 if evolution.newest > 1 => self.say(format!("replica {id} upgrades")),
            _ => {}
        }
    }
}
