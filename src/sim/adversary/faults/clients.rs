//! Faults of clients and learners.

use super::Adversary;
use crate::world::World;
use wire::Role;

const FEW_IDS: &str = "ids are drawn from 900 to 963";

impl Adversary {
    /// A client, most often the latest one, which is probably at work.
    pub(super) fn client(&mut self) -> u64 {
        let latest = self.cluster.clients;
        let any = self.chance.between(self.cluster.first_client(), latest + 1);
        self.chance.pick(&[latest, latest, any])
    }

    /// It joins a node if it has the id of one.
    pub(in crate::adversary) fn client_arrives(&mut self, world: &World) {
        let id = self.acceptor();
        let has_room = world.is_node(id as u16) && !world.is_replica(id as u16);
        let is_planned = self.decided.iter().any(|sentence| sentence.starts_with(&format!("client {id} ")));
        if has_room && !is_planned && !world.is_running(Role::Client, Some(id as u16)) {
            let values =
                self.chance.pick(&["3 values", "20 odd values at 100/s", "40 values of 3000 bytes at 400/s"]);
            return self.say(format!("client {id} submits {values}"));
        }
        self.submit();
    }

    pub(super) fn client_restarts(&mut self, _: &World) {
        if self.cluster.clients >= self.cluster.first_client() {
            let id = self.client();
            let how = self.chance.pick(&["restart", "restart", "crash", "start another", "end"]);
            self.say(format!("{how} client {id}"));
        }
    }

    /// Whoever starts from now on takes an earlier time for the present than all before it.
    pub(super) fn clocks_are_set_back(&mut self, world: &World) {
        if self.cluster.set_back {
            self.say("clocks are set back");
            self.client_restarts(world);
        }
    }

    pub(super) fn learner_restarts(&mut self, world: &World) {
        self.draw_view(world);
        let id = self.chance.between(1, self.cluster.learners + 1);
        let how = self.chance.pick(&["restart", "restart", "crash"]);
        self.say(format!("{how} learner {id}"));
    }

    /// More clients than a leader with a small window serves at once.
    pub(super) fn crowd_arrives(&mut self, _: &World) {
        if self.cluster.clients < self.cluster.first_client() + 9 && self.chance.percent(25) {
            let values =
                self.chance.pick(&["1 value", "2 values of 3000 bytes at 1/s", "3 values of 1400 bytes"]);
            (0..20).for_each(|_| self.next_client(values));
        }
    }

    /// They draw from few ids, so that many collide, and ids are used again.
    pub(super) fn auto_clients_arrive(&mut self, _: &World) {
        let (count, values) =
            (self.chance.between(1, 5), self.chance.pick(&["1 value", "3 values", "10 values at 20/s"]));
        self.say(FEW_IDS);
        self.say(format!("{count} auto clients submit {values}"));
    }

    /// Now and then they are a crowd, which servers treat differently.
    pub(super) fn auto_learners_arrive(&mut self, world: &World) {
        if world.alive().filter(|role| role.me.role == Role::Learner).count() < 8 && !self.cluster.is_long {
            self.draw_view(world);
            let count = self.chance.pick(&[1, 2, 2, 3, 3, 3, 17]);
            // One member change can add 2,048 no-ops, which each learner may read four at a time from a disk.
            self.cluster.is_long |= count > 3 && world.frontier() > 2_048;
            self.say(FEW_IDS);
            self.say(format!("{count} auto learners"));
        }
    }

    /// A client is in the middle of a value, or has gaps in what the leader got. Then it may restart.
    pub(super) fn client_misses_packets(&mut self, world: &World) {
        let values = self.chance.pick(&["4 values of 9000 bytes", "20 odd values", "20 values at 1000/s"]);
        self.next_client(values);
        self.say("wait for 2a at most 1s");
        let fault = self.chance.pick(&[
            "lose 30%",
            "clients hear no ack",
            "proposers hear no submit",
            "proposers hear no 2b",
        ]);
        self.say(fault);
        self.pause();
        if self.chance.percent(50) {
            self.client_restarts(world);
        }
        self.say("heal");
    }

    /// The pieces of its last value lie between the values of another client.
    pub(super) fn client_dies_within_value(&mut self, _: &World) {
        self.next_client("10 values of 2000 bytes at 1000/s");
        self.next_client("2 values of 20000 bytes");
        let id = self.cluster.clients;
        for _ in 0..self.chance.between(1, 5) {
            self.say("wait for 2a at most 100ms");
        }
        self.say(format!("crash client {id}"));
        self.pause();
        if self.chance.percent(70) {
            self.say(format!("client {id} submits 3 odd values"));
        }
    }

    /// If the acceptors trim meanwhile, the learner goes on from a checkpoint that has the start of the value.
    pub(super) fn learner_misses_rest_of_value(&mut self, _: &World) {
        self.say("heal");
        self.say("crash clients");
        self.next_client("1 value of 100000 bytes");
        for _ in 0..self.chance.between(1, 6) {
            self.say("wait for 2b at most 100ms");
            self.say("wait 100us");
        }
        self.say("learner 1 is cut off");
        self.say(format!("pass {}ms", self.cluster.suspect * 3 / 2));
        self.say("heal");
        self.say("pass 500ms");
    }

    /// Clients fall silent within long values until the leader expires some, while others restart.
    pub(in crate::adversary) fn abandon_values(&mut self, world: &World) {
        self.cluster.is_long = true;
        self.say("delay 1ms");
        let instances = 800_000 / self.cluster.packet;
        for count in 1..=7 {
            self.next_client("1 value of 1000000 bytes");
            self.say(format!("expect {} instances within 60s", world.frontier() + count * instances));
            let fate = self.chance.pick(&["crash client X", "pause client X for 30s"]);
            self.say(fate.replace('X', &self.cluster.clients.to_string()));
        }
        self.say("pass 9s");
        self.say("wait for 2a at most 3s");
        let faults = [Adversary::learner_restarts, Adversary::proposer_restarts, Adversary::relieve];
        self.chance.pick(&faults)(self, world);
        self.say("pass 22s");
    }

    /// Running replicas report their positions again, and the others lose their claim.
    pub(super) fn log_is_released(&mut self, world: &World) {
        if self.cluster.layout.has_replicas && self.cluster.trims {
            // Nothing holds the log until the replicas report again, so the operator has them save first.
            self.settle(world);
            self.say("replicas save");
            self.wait_out(500);
            self.say("replicas release the log");
            self.wait_out(self.cluster.suspect);
        } else if self.cluster.learners_save && world.is_running(Role::Learner, None) {
            self.say("learners release the log");
        }
    }

    /// Draws the format and the first position of the learners that start next.
    pub(in crate::adversary) fn draw_view(&mut self, world: &World) {
        let format = self.chance.pick(&["lines", "lines", "json"]);
        self.say(format!("learners print {format}"));
        let how = self.chance.pick(&["active", "active", "passive"]);
        self.say(format!("learners are {how}"));
        if self.chance.percent(40) {
            let back = self.chance.pick(&[5, 30, world.frontier() + 1]);
            let instance = world.frontier().saturating_sub(self.chance.below(back));
            let index = self.chance.pick(&[0, 0, 1, 2]);
            self.say(format!("learners begin at instance {instance} value {index}"));
        } else {
            self.say("learners begin as usual");
        }
    }
}
