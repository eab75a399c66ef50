//! Changes of members in the middle of storms.
//!
//! A change meets either a storm, or one fault that lasts. In the second case the cluster must serve throughout. It
//! may stay larger than its first file, and retired hosts return. So all other faults and procedures meet a cluster
//! whose members have changed.

use super::{Adversary, Episode};
use crate::world::World;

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
    /// The highest id has left for good.
    Shrink,
    /// One node gets a fault that lasts.
    Handicap,
    /// The cluster must still serve beside that fault.
    Judge,
    /// The successor of a node restarts, perhaps without its disk.
    Trouble(u64),
    /// The retired host of a node starts, and later is switched off.
    Return(u64),
    Dismiss(u64),
}

impl Adversary {
    pub(super) fn reshuffle(&mut self, step: Reshuffle, world: &World) {
        match step {
            Reshuffle::Begin => self.draw_reshuffle(world),
            Reshuffle::Command(what, id) => {
                if id == self.cluster.acceptors && world.has_left(id as u16) {
                    self.cluster.resize(id - 1); // nobody can revive it before it joins again
                }
                if self.cluster.layout.has_replicas {
                    self.say("replicas save"); // or the leader may refuse for ever to remove the last state
                }
                self.submit();
                self.say(format!("node {id} {what}"));
                self.approach_seal();
                if self.chance.percent(30) {
                    self.say("the member command is killed");
                }
                self.maybe_upgrade();
            }
            Reshuffle::Join(id) => {
                self.say(format!("node {id} joins"));
                self.cluster.resize(self.cluster.acceptors.max(id));
                self.approach_seal();
            }
            Reshuffle::Shrink => self.cluster.resize(self.cluster.acceptors - 1),
            Reshuffle::Handicap => self.handicap(world),
            Reshuffle::Judge => {
                self.wait_out(3 * self.cluster.suspect + 1_500);
                self.say("judge the change");
                if self.chance.percent(30) {
                    self.say("judge the tolerance");
                }
            }
            Reshuffle::Trouble(id) if world.has_successor(id as u16) && self.chance.percent(40) => {
                let loses = world.may_lose(id as u16) && self.chance.percent(50);
                self.say(format!(
                    "the other host of node {id} {}",
                    if loses { "loses its disk" } else { "stops" }
                ));
                self.pause();
            }
            Reshuffle::Trouble(_) => {}
            Reshuffle::Return(id) => {
                // The worst moment is while its successor restarts.
                if self.chance.percent(60) {
                    self.say(format!("crash acceptor {id}"));
                }
                let how = self.chance.pick(&["starts", "loses its disk"]);
                self.say(format!("the other host of node {id} {how}"));
                self.pause();
            }
            Reshuffle::Dismiss(id) => self.say(format!("the other host of node {id} stops")),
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
        if world.is_moving() {
            return;
        }
        // No guard can see damage that nobody has read yet, or a doubt that nobody has voiced.
        let hides_loss = |id: u64| world.was_damaged(id as u16) || world.is_in_doubt(id as u16);
        if world.has_twins() || (1..=self.cluster.acceptors).any(hides_loss) {
            self.recover(world);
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
        let grow = |id| [&add(id)[..], &[Reshuffle::Settle(id)]].concat();
        let retire = [
            Reshuffle::Settle(count),
            Reshuffle::Return(id),
            Reshuffle::Settle(count),
            Reshuffle::Dismiss(id),
        ];
        let has_list = world.has_log_state(|log| log.members.is_some());
        let may_move =
            self.cluster.unicast && has_list && count > 2 && world.whole() && world.is_dependable(id as u16);
        if may_move && self.chance.percent(30) {
            self.episodes.push(Episode::Recovery);
            return self.clone_nodes(world);
        }
        let steps: Vec<Reshuffle> = match self.chance.below(12) {
            0 => vec![Reshuffle::Command("takes the lead", id), Reshuffle::Finish],
            1..=3 if may_move => [&[Reshuffle::Command("is renumbered", id)][..], &retire].concat(),
            1..=6 if may_leave => [
                &[Reshuffle::Command("is replaced", id), Reshuffle::Finish, Reshuffle::Join(id)][..],
                &retire,
            ]
            .concat(),
            7 | 8 if may_leave => {
                [&remove(id)[..], &[Reshuffle::Settle(count - 1)], &add(id), &retire].concat()
            }
            ..=9 if count < 5 => (count + 1..=(count + 1).max(3)).flat_map(grow).collect(),
            _ => [&grow(count + 1)[..], &remove(count + 1), &[Reshuffle::Settle(count), Reshuffle::Shrink]]
                .concat(),
        };
        self.push_reshuffle(&steps);
    }

    /// Each step that begins something has a storm after it, or a lasting fault before it.
    fn push_reshuffle(&mut self, steps: &[Reshuffle]) {
        self.episodes.push(Episode::Recovery);
        for step in steps.iter().rev().copied() {
            let squall = Episode::Squall(self.chance.pick(&[0, 1, 2, 4, 8]));
            match step {
                Reshuffle::Command("is replaced" | "is removed", _) | Reshuffle::Join(_)
                    if self.chance.percent(40) =>
                {
                    self.episodes
                        .extend([Reshuffle::Judge, step, Reshuffle::Handicap].map(Episode::Reshuffle));
                    continue;
                }
                Reshuffle::Join(id) => {
                    self.episodes.extend([squall, Episode::Reshuffle(Reshuffle::Trouble(id))])
                }
                Reshuffle::Command(..) | Reshuffle::Return(_) => self.episodes.push(squall),
                _ => {}
            }
            self.episodes.push(Episode::Reshuffle(step));
        }
    }

    /// All faults end but one, which the cluster should tolerate.
    fn handicap(&mut self, world: &World) {
        self.everybody_returns(world);
        self.say("expect clients done within 120s");
        let (id, count) = (self.acceptor(), self.cluster.acceptors);
        match self.chance.below(if count > 2 { 9 } else { 1 }) {
            0 => {}
            1 => self.say(format!("crash acceptor {id}")),
            2 => self.say(format!("acceptor {id} is cut off")),
            3 => {
                self.say(format!("disk of acceptor {id} is full"));
                self.next_client("200 values of 1400 bytes");
            }
            4 if !self.cluster.unicast && self.chance.percent(50) => {
                self.say(format!("acceptor {id} hears no group acceptors"));
            }
            4 => {
                ["2a", "value"].iter().for_each(|kind| self.say(format!("acceptor {id} hears no {kind}")));
            }
            // A decision needs none of these links, so a change must not either.
            5 | 6 => {
                let (one, all) = (format!("acceptor {id}"), "acceptors".to_owned());
                let [to, from] = self.chance.pick(&[[&one, &all], [&all, &one], [&all, &all]]);
                self.say(format!("{to} hear no {from}"));
            }
            7 => self.say(format!("nobody hears acceptor {id}")),
            // Only one firewall knows the next host.
            _ => {
                for other in (1..=count).filter(|other| *other != id) {
                    for [to, from] in [["acceptor", "proposer"], ["proposer", "acceptor"]] {
                        self.say(format!("{to} {other} hears no {from} {}", count + 1));
                    }
                }
            }
        }
        self.wait_out(2 * self.cluster.suspect + 500);
        self.say("probe the cluster");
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
