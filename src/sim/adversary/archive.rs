//! An archiver that runs through storms, member changes and faults of its own, and a restore to a random point.

use super::members::Reshuffle;
use super::{Adversary, Episode};
use crate::world::World;

#[derive(Clone, Copy, Debug)]
pub(super) enum Archiving {
    /// Draws the other steps.
    Begin,
    Mishap,
    CatchUp,
    Restore,
    Confirm,
}

impl Adversary {
    pub(super) fn archive(&mut self, step: Archiving, world: &World) {
        match step {
            Archiving::Begin => {
                self.heal(world);
                self.say("the archiver starts");
                self.draw_archiving();
            }
            Archiving::Mishap => {
                let mishap = self.chance.pick(&[
                    "starts",
                    "starts",
                    "stops",
                    "dies while it writes",
                    "has a full disk",
                ]);
                self.say(format!("the archiver {mishap}"));
                self.say("replicas get 10 calls");
                // Short values share their instances, and long ones make the acceptors trim.
                self.next_client("40 values");
                if self.chance.percent(60) {
                    self.write_much();
                    self.wait_out(1_200);
                }
            }
            Archiving::CatchUp => {
                self.heal(world);
                self.settle(world);
                self.say("the archiver catches up");
            }
            Archiving::Restore => {
                self.say("the archive is restored");
                self.fork();
            }
            Archiving::Confirm => self.say("the archive was restored exactly"),
        }
    }

    /// A migration would end the archiver, because an archive belongs to one log.
    pub(super) fn is_archiving(&self) -> bool {
        self.episodes.iter().any(|episode| matches!(episode, Episode::Archive(Archiving::Restore)))
    }

    fn draw_archiving(&mut self) {
        let (mut episodes, catch_up) = (Vec::new(), Episode::Archive(Archiving::CatchUp));
        for round in 0..self.chance.between(2, 5) {
            episodes.extend(self.chance.percent(50).then_some(catch_up));
            episodes.extend([Episode::Archive(Archiving::Mishap), Episode::Storm(self.chance.below(4))]);
            if round == 0 && self.cluster.changes_members && !self.cluster.is_forked {
                episodes.extend([Episode::Recovery, Episode::Reshuffle(Reshuffle::Begin)]);
            }
        }
        episodes.extend([Archiving::CatchUp, Archiving::Restore, Archiving::Confirm].map(Episode::Archive));
        self.episodes.extend(episodes.into_iter().rev());
    }
}
