//! Clones, snapshots and restored copies of nodes, and what a recovery leaves behind (invariants
//! 30, 34 and 40).

use super::Adversary;
use crate::world::World;

impl Adversary {
    /// Some or all nodes are cloned. The clones start later, perhaps while an original is down, and
    /// must all end.
    ///
    /// A clone is found out by a running twin or by a node that has heard its twin, so these stay
    /// within reach.
    pub(super) fn clone_nodes(&mut self, world: &World) {
        let (count, suspect) = (self.cluster.acceptors, self.cluster.suspect);
        self.heal(world);
        let first = self.acceptor();
        let cloned: Vec<u64> = (1..=count).filter(|id| *id == first || self.chance.percent(60)).collect();
        for id in &cloned {
            self.say(format!("crash acceptor {id}"));
            self.say(format!("the other host of node {id} is a clone"));
            self.say(format!("revive acceptor {id}"));
        }
        self.next_client("5 values");
        self.say("expect clients done within 120s");
        self.say("expect everybody caught up within 120s");
        self.wait_out(4 * suspect);
        if self.chance.percent(60) {
            self.say(format!("crash acceptor {first}"));
        }
        self.submit();
        for id in &cloned {
            self.say(format!("the other host of node {id} starts"));
            self.pause();
        }
        if self.chance.percent(50) {
            self.say(format!("revive acceptor {first}"));
        }
        for id in cloned {
            self.say(format!("expect the other host of node {id} ended within {}ms", 10 * suspect));
        }
    }

    /// An operator rehearses a restore on the groups of the live cluster. The copy must end.
    pub(super) fn rehearse_restore(&mut self) {
        let id = self.acceptor();
        self.say("expect one leader within 60s");
        self.say(format!("the other host of node {id} restores a copy"));
        self.submit();
        self.pause();
        if self.chance.percent(50) {
            self.say(format!("restart acceptor {id}"));
        }
        self.say(format!(
            "expect the other host of node {id} ended within {}ms",
            1_000 + 2 * self.cluster.suspect
        ));
    }

    /// The end of a run: each machine takes a snapshot at another moment, and all go back to them. A
    /// majority boots first. The others follow at once, or after it has decided values. Clients and
    /// learners on other machines may keep running, and learners that restart may resume.
    pub(super) fn revert_disks(&mut self, world: &World) {
        let (mut ids, suspect) = (Vec::from_iter(1..=self.cluster.acceptors), self.cluster.suspect);
        if ids.len() < 3 || !world.has_begun() || ids.iter().any(|id| !world.is_dependable(*id as u16)) {
            return;
        }
        self.chance.shuffle(&mut ids);
        self.next_client("40 values at 10/s");
        // Snapshots of one moment have no witness, so their majority goes on with another history.
        let together = if self.chance.percent(50) { ids.len() / 2 + 1 } else { 1 };
        for (at, id) in ids.iter().enumerate() {
            if at == 0 || at >= together {
                self.next_client("10 values of 700 bytes at 100/s");
                let time = self.chance.pick(&[1, 60, 200]);
                self.wait_out(time);
            }
            self.say(format!("acceptor {id} takes a snapshot"));
            if self.chance.percent(10) {
                self.say("restart proposer 1");
            }
        }
        self.say("beyond what is claimed");

        if self.chance.percent(70) {
            self.say("learners resume");
        }
        for (who, percent) in [("clients", 30), ("learners", 40), ("proposers", 100), ("acceptors", 100)] {
            if self.chance.percent(percent) {
                self.say(format!("crash {who}"));
            }
        }
        self.wait_out(100); // No packet outlasts a reboot.
        if self.chance.percent(30) {
            self.chance.shuffle(&mut ids);
        }
        let (first, last) = ids.split_at(ids.len() / 2 + 1);
        first.iter().for_each(|id| self.say(format!("revive acceptor {id} with an older disk")));
        for id in (1..=self.cluster.proposers).filter(|id| !world.is_node(*id as u16)) {
            self.say(format!("revive proposer {id}"));
        }
        let values = self.chance.pick(&["1 value", "40 values of 700 bytes at 400/s"]);
        self.next_client(values);
        if self.chance.percent(70) {
            self.say("expect clients done within 60s");
        }
        if !world.is_node(1) {
            self.say("revive learner 1");
        }
        for id in last {
            self.pause();
            self.say(format!("revive acceptor {id} with an older disk"));
        }
        for _ in 0..2 {
            self.next_client("5 values");
            self.say(format!("expect one order within {}ms", 20_000 + 10 * suspect));
        }
        self.say(format!("expect nobody stranded within {}ms", 60_000 + 10 * suspect));
        self.say("expect clients done within 60s");
    }

    /// The end of a run: node 1 is recovered alone, perhaps after another survivor. It may hand the
    /// cluster to a new node and retire. Then the former nodes return, and must all end.
    pub(super) fn split_by_recovery(&mut self, world: &World) {
        let (count, suspect) = (self.cluster.acceptors, self.cluster.suspect);
        if count < 2 || world.is_moving() {
            return;
        }
        self.heal(world);
        self.say("replicas save");
        self.say("pass 300ms");
        let rival = if self.chance.percent(50) { format!(" after node {count}") } else { String::new() };
        self.say(format!("recover node 1 alone{rival}"));
        self.say("revive acceptor 1");
        self.wait_out(4 * suspect);
        if self.cluster.is_named && self.chance.percent(50) {
            self.say(format!("node {} is added", count + 1));
            self.say("expect the members changed within 120s");
            self.say(format!("node {} joins", count + 1));
            self.say("expect 2 voters within 120s");
            self.say("crash acceptor 1");
        }
        for id in 2..=count {
            self.say(format!("the other host of node {id} starts"));
            self.pause();
        }
        for id in 2..=count {
            self.say(format!("expect the other host of node {id} ended within {}ms", 10 * suspect));
        }
    }
}
