//! Changes of members in the middle of storms.
//!
//! Each reshuffle ends with the ids that the cluster began with, in a later epoch and partly on new hosts. So all
//! other faults and procedures meet a cluster whose members have changed.

use super::{Adversary, Episode};
use crate::world::World;
use wire::level;

/// A step of a reshuffle, for the node with this id.
#[derive(Clone, Copy, Debug)]
pub(super) enum Reshuffle {
    /// Draws the other steps.
    Begin,
    Command(&'static str, u64),
    /// Faults end, and the command succeeds.
    Finish,
    Join(u64),
    /// Faults end, and so many nodes vote.
    Settle(u64),
}

impl Adversary {
    pub(super) fn reshuffle(&mut self, step: Reshuffle, world: &World) {
        match step {
            Reshuffle::Begin => self.draw_reshuffle(world),
            Reshuffle::Command(what, id) => {
                if self.cluster.layout.has_replicas {
                    self.say("replicas save"); // or the leader may refuse for ever to remove the last state
                }
                self.submit();
                self.say(format!("node {id} {what}"));
                self.approach_seal();
                if self.chance.percent(30) {
                    self.say("the member command is killed");
                }
            }
            Reshuffle::Join(id) => {
                self.say(format!("node {id} joins"));
                self.approach_seal();
            }
            Reshuffle::Finish => {
                self.everybody_returns(world);
                if self.cluster.layout.has_replicas {
                    self.say("expect clients done within 120s");
                    self.say("replicas save");
                }
                self.say("expect the members changed within 120s");
            }
            Reshuffle::Settle(count) => {
                self.everybody_returns(world);
                self.say(format!("expect {count} voters within 120s"));
            }
        }
    }

    fn draw_reshuffle(&mut self, world: &World) {
        if self.cluster.is_mixed
            || self.cluster.is_forked
            || !world.has_log_state(|log| log.level >= level::MEMBERS)
        {
            return;
        }
        let (count, id) = (self.cluster.acceptors, self.acceptor());
        let has_only_state = self.cluster.awaits_saves() || self.cluster.layout.has_replicas;
        // The leader rightly refuses to remove the only replica of a second service. After a release the log has no
        // position of it, until that replica saves again.
        let is_only_replica = world.has_log_state(|log| {
            let is_alone = |service| log.saved.of(service).all(|(replica, _)| u64::from(replica) == id);
            log.saved.services().any(is_alone)
        }) || world.services().contains(&vec![id as u16]);
        let may_leave =
            count > 1 && !is_only_replica && !(has_only_state && id == 1 && self.cluster.learners == 1);
        let add = |id| [Reshuffle::Command("is added", id), Reshuffle::Finish, Reshuffle::Join(id)];
        let remove = |id| [Reshuffle::Command("is removed", id), Reshuffle::Finish];
        let mut steps: Vec<Reshuffle> = match self.chance.below(7) {
            0 => return self.push_reshuffle(&[Reshuffle::Command("takes the lead", id), Reshuffle::Finish]),
            1 | 2 if may_leave => {
                vec![Reshuffle::Command("is replaced", id), Reshuffle::Finish, Reshuffle::Join(id)]
            }
            3 | 4 if may_leave => [&remove(id)[..], &[Reshuffle::Settle(count - 1)], &add(id)].concat(),
            _ => [&add(count + 1)[..], &[Reshuffle::Settle(count + 1)], &remove(count + 1)].concat(),
        };
        steps.push(Reshuffle::Settle(count));
        self.push_reshuffle(&steps);
    }

    /// A storm follows each step that begins something.
    fn push_reshuffle(&mut self, steps: &[Reshuffle]) {
        self.episodes.push(Episode::Recovery);
        for step in steps.iter().rev() {
            if matches!(step, Reshuffle::Command(..) | Reshuffle::Join(_)) {
                self.episodes.push(Episode::Squall(self.chance.pick(&[0, 1, 2, 4, 8])));
            }
            self.episodes.push(Episode::Reshuffle(*step));
        }
    }

    /// Lets a change begin, so that the next fault strikes in the middle of it.
    fn approach_seal(&mut self) {
        let kind = self.chance.pick(&["request", "members", "2a"]);
        self.say(format!("wait for {kind} at most 1s"));
        for _ in 0..self.chance.pick(&[0, 2, 5, 10, 20, 40]) {
            self.say("wait for members at most 100ms");
        }
    }
}
