//! Replicas that differ without a majority, and are meanwhile killed, restarted and rolled back.

use super::Adversary;
use crate::world::World;

const ANSWER: &str = "expect one state answers within 60s";

impl Adversary {
    /// All replicas but one drift, each by another amount. So no majority can outvote the sound one.
    pub(super) fn let_replicas_differ(&mut self, world: &World) {
        let replicas = self.cluster.learners;
        let can_differ = replicas > 1 && world.services().len() == 1 && world.service.evolution.has_digests;
        if !self.evolves || !can_differ || self.chance.percent(60) {
            return;
        }
        self.let_service_rest(world);
        let sound = self.chance.between(1, replicas + 1);
        for id in (1..=replicas).filter(|id| *id != sound) {
            self.say(format!("replica {id} drifts by {id}"));
        }
        self.next_client("1 value");
        self.say("expect clients done within 60s");
        self.wait_out(5_000);
        self.say(ANSWER);
        for _ in 0..self.chance.between(1, 4) {
            self.restart_in_dispute();
        }
        self.say("the next value repairs all states");
        self.next_client("1 value");
        self.say("expect clients done within 60s");
        self.call_and_rest();
    }

    fn restart_in_dispute(&mut self) {
        let (id, stop) =
            (self.chance.between(1, self.cluster.learners + 1), self.chance.pick(&["end", "crash"]));
        self.all_remember();
        self.say("replicas get 3 calls");
        self.say(format!("{stop} replica {id}"));
        if self.chance.percent(25) {
            self.say("state machines behave as before");
        }
        let pause = self.chance.pick(&[1, 1_000, 4_000]);
        self.wait_out(pause);
        self.say(format!("revive replica {id}"));
        self.say("replicas get 10 calls");
        self.say(ANSWER);
        self.wait_out(3_000);
    }
}
