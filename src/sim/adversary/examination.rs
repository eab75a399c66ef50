//! The episode in which an operator looks at the cluster.

use super::Adversary;
use crate::world::World;

impl Adversary {
    /// The faults of the last storm stay, and a replica may fail or hang, too.
    pub(super) fn examine(&mut self, world: &World) {
        // The simulator never runs both clusters of a move. No tool can tell which twin should stay.
        // Learners that save on demand only imitate replicas, and send no reports as such.
        if world.is_moving() || world.has_twins() || self.cluster.learners_save {
            return;
        }
        self.disks_return(world);
        if self.cluster.layout.has_replicas {
            let id = self.chance.between(1, self.cluster.learners + 1);
            match self.chance.below(4) {
                0 => self.say(format!("replica {id} fails")),
                1 => {
                    self.say(format!("program of replica {id} takes 1000s"));
                    self.say("replicas get 3 calls");
                    self.wait_out(100);
                }
                _ => {}
            }
        }
        self.say("judge the verdicts");
        self.say("judge the tolerance");
        self.say("follow the advice");
    }
}
