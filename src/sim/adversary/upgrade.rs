//! Runs that begin with an older release, mix releases through their storms, and raise the level.

use super::{Adversary, Episode};
use crate::world::World;
use wire::{Role, level};

impl Adversary {
    /// The old release uses the log first. From then on every restart upgrades a process or rolls it back.
    pub(super) fn mix_releases(&mut self) {
        self.next_client("1 value");
        self.say("expect 1 delivered within 60s");
        self.say("expect everybody caught up within 60s");
        self.say("programs have any level");
    }

    /// Replaces one old process, or raises the level when none is left.
    pub(super) fn upgrade(&mut self, world: &World) {
        self.say(format!("programs have level {}", level::HIGHEST));
        let old = world.outdated().find(|old| old.role != Role::Client);
        // A learner must ask for the level, and those that came too late have ended.
        let asker = (!world.is_running(Role::Learner, Some(1))).then_some((Role::Learner, 1));
        if let Some((role, id)) = old.map(|old| (old.role, old.id.unwrap_or_default())).or(asker) {
            self.say("learners begin as usual");
            self.say(format!("restart {role} {id}"));
            self.all_remember();
            self.say("expect all delivered within 120s");
            return self.episodes.push(Episode::Upgrade);
        }
        self.cluster.is_mixed = false;
        self.say("learners raise the level");
        self.next_client("20 values at 100/s");
        if self.chance.percent(50) {
            self.say(format!("expect level {} within 60s", level::HIGHEST));
        } else {
            self.say("wait for request at most 1s"); // the next storm hits the entry in flight
        }
    }
}
