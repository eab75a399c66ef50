//! Deploys of code that behaves differently without a version, and what operators do after them (invariant 38).

use super::{Adversary, Episode};
use crate::world::World;

const REST: &str = "expect replicas rest within 60s";

/// The steps of such a deploy. Each depends on how the one before it has ended.
#[derive(Clone, Copy, Debug)]
pub(super) enum Deploy {
    Begin,
    /// The operator empties a replica, or takes a cold backup.
    Maintain,
    Restore,
    End,
}

impl Adversary {
    pub(super) fn deploy_without_version(&mut self, step: Deploy, world: &World) {
        match step {
            // Few runs have no digests, so each of those gets a deploy.
            Deploy::Begin
                if !self.evolves || world.service.evolution.has_digests && self.chance.percent(70) => {}
            Deploy::Begin => {
                self.let_service_rest(world);
                if !world.service.evolution.has_digests && self.chance.percent(70) {
                    return self.roll_back_canary();
                }
                self.restart_with_changed_code(world);
                self.episodes.extend([Deploy::End, Deploy::Maintain].map(Episode::CarelessDeploy));
            }
            Deploy::Maintain if !world.is_deploy_complete() => {}
            Deploy::Maintain if self.chance.percent(40) => self.empty_replica(),
            Deploy::Maintain => self.take_cold_backup(world),
            Deploy::Restore if world.has_backup() => {
                self.say("restore");
                self.say("revive replica 1"); // first, as the manual says, because only it has the state
                self.fork();
            }
            Deploy::Restore => self.settle(world),
            Deploy::End => {
                self.say(REST);
                self.say("state machines behave as before");
            }
        }
    }

    pub(super) fn let_service_rest(&mut self, world: &World) {
        self.settle(world);
        // The storm may have left an upgrade that a replica submits only after it has listened to its peers.
        self.wait_out(5_000);
        self.say(REST);
        self.call_and_rest();
    }

    pub(super) fn call_and_rest(&mut self) {
        self.say("replicas get 3 calls");
        self.say("expect replicas answer within 60s");
        self.say(REST);
    }

    /// The replicas close or were idle, so the changed code applies no former command.
    fn restart_with_changed_code(&mut self, world: &World) {
        let closes = !world.service.evolution.has_digests || self.chance.percent(30);
        if !closes {
            self.wait_out(5_000);
        }
        self.say("state machines change without a version");
        if !closes && self.chance.percent(40) {
            self.all_power_is_cut(world);
            self.revive_all();
        } else {
            let pause = self.chance.pick(&[0, 0, 2_000]);
            for id in 1..=self.cluster.learners {
                self.say(format!("{} replica {id}", if closes { "end" } else { "crash" }));
                self.say(format!("revive replica {id}"));
                self.wait_out(500 + pause);
                self.say(REST);
            }
        }
        self.say(REST);
    }

    /// Nothing stops a canary without a digest, so only its rollback can undo its work.
    fn roll_back_canary(&mut self) {
        let id = self.chance.between(1, self.cluster.learners + 1);
        self.say("state machines change without a version");
        self.say(format!("crash replica {id}"));
        self.say(format!("revive replica {id}"));
        self.say(REST);
        self.call_and_rest();
        self.wait_out(5_000);
        self.say(format!("crash replica {id}"));
        self.say("state machines behave as before");
        self.say(format!("revive replica {id}"));
        self.say(REST);
    }

    /// The replica must take a peer's state, because a replay would rewrite the former commands.
    fn empty_replica(&mut self) {
        let id = self.chance.between(1, self.cluster.learners + 1);
        self.wait_out(1_000); // until the log has the positions of the others
        self.say(format!("restart replica {id} with an empty disk"));
    }

    /// The restore must replay only the work of the changed code. The backup holds the state of one service.
    fn take_cold_backup(&mut self, world: &World) {
        let id = self.chance.between(1, self.cluster.acceptors.min(self.cluster.learners) + 1);
        if world.services().len() == 1 && !world.has_backup() {
            self.all_remember();
            self.call_and_rest();
            self.wait_out(3_000);
            self.say(format!("back up the disk of acceptor {id}"));
            self.episodes.push(Episode::CarelessDeploy(Deploy::Restore));
        }
    }
}
