//! Commands and timers that fail, and releases that differ in which ones do (invariant 41).

use super::{Adversary, Episode};
use crate::world::World;

impl Adversary {
    /// Call this just before typed replicas start.
    pub(super) fn allow_failures(&mut self) {
        self.cluster.has_failures = true;
        let fix = self.chance.pick(&["applies", "rejects"]);
        self.say(format!("commands may fail until a release {fix} them"));
    }

    /// The last calls are still in flight afterwards, so the next fault meets their votes.
    pub(super) fn send_failing_calls(&mut self) {
        if !self.cluster.has_failures {
            return;
        }
        let (id, count) =
            (self.chance.between(1, self.cluster.learners + 1), self.chance.pick(&[1, 1, 3, 12]));
        match self.chance.below(8) {
            0 | 1 => self.say(format!("replica {id} gets {} bad calls", count.min(3))),
            2 => self.say(format!("replica {id} gets 1 delicate call")),
            3 => self.say(format!("the next {count} plain values and ticks fail")),
            _ => self.say(format!("replicas get {count} mixed calls")),
        }
        let time = self.chance.pick(&[1, 300, 3_000, 30_000]);
        let time = 1 + self.chance.below(time);
        self.say(format!("wait {time}us"));
    }

    /// Comes between two faults.
    pub(super) fn let_commands_fail(&mut self) {
        if !self.cluster.has_failures {
            return;
        }
        let id = self.chance.between(1, self.cluster.learners + 1);
        if self.chance.percent(25) {
            let release = self.chance.pick(&["a typo", "a typo", "the fix", "no fix", "no fix"]);
            self.say(format!("replica {id} has {release}"));
            let how = self.chance.pick(&["end", "crash"]);
            self.say(format!("{how} replica {id}"));
            self.say(format!("revive replica {id}"));
            let time = self.chance.pick(&[1, 300, 3_000]);
            self.wait_out(time);
        }
        if self.chance.percent(60) {
            self.send_failing_calls();
            match self.chance.below(12) {
                0 => self.say(format!("crash replica {id}")),
                1 => self.say(format!("end replica {id}")),
                2 => self.say(format!("replica {id} saves")),
                3 => self.say(format!("replica {id} is cut off")),
                4 => self.wait_out(9_000), // until silent peers no longer count
                _ => {}
            }
        }
    }

    /// Has the first storm wait for a healthy service in which commands fail, and stop no replica.
    pub(super) fn plan_calm_failures(&mut self) {
        if self.cluster.has_failures {
            self.episodes.push(Episode::CalmFailures);
        }
    }

    pub(super) fn fail_calmly(&mut self, world: &World) {
        self.settle(world);
        self.say("expect replicas rest within 60s");
        self.say("replicas must go on");
        let count = self.chance.pick(&[3, 20]);
        self.say(format!("replicas get {count} mixed calls"));
        self.say("expect replicas answer within 60s");
        self.say("replicas may stop");
    }
}
