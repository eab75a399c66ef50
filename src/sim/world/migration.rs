//! `paxos migrate`: the order goes on in a cluster with new acceptors and proposers.
//!
//! This plays the part of that command, while everything else goes wrong as before. Clients and learners
//! that run go over by themselves.

use super::World;
use crate::budget::Budget;
use crate::failure::Failure;
use crate::node::{Actor, Node};
use crate::stream::{Feed, Shape, Stream};
use paxos_core::protocol::Nanos;
use paxos_core::protocol::safety::succession::Command;
use wire::{Control, MIGRATION, Role};

/// How long the old cluster waits for those who have not gone over yet.
const PATIENCE: Nanos = 5_000_000_000;
/// Packets of the new cluster may be shorter or longer.
const LENGTHS: [usize; 3] = [1252, 1472, 1900];

/// How far a migration is.
#[derive(Clone, Debug)]
pub(crate) enum Migration {
    /// The old log is to end.
    Ending,
    /// It has ended, at this time. The new one will begin with this value.
    Ended { since: Nanos, begin: Vec<u8>, level: u8 },
    /// The new cluster runs. Its log is to be raised to this level, and then reserved.
    Reserving { begin: Vec<u8>, raise_to: Option<u8> },
    /// It is to begin.
    Beginning,
}

impl World {
    /// Begins a migration, unless one is on its way.
    pub(crate) fn migrate(&mut self) -> Result<(), Failure> {
        if self.migration.is_none() && !self.acceptors.is_empty() {
            self.migration = Some(Migration::Ending);
            self.start(Role::Learner, MIGRATION, None)?;
            self.command(Command::End { successor: "the new cluster" }.to_value())?;
        }
        Ok(())
    }

    /// Submits a command, as a client of its own.
    fn command(&mut self, value: Vec<u8>) -> Result<(), Failure> {
        let incarnation = self.incarnation();
        self.streams.push(Stream {
            client: MIGRATION,
            incarnation,
            session: incarnation,
            beside: false,
            start: 0,
            values: 1,
            shape: Shape::Odd,
            offered: 1,
        });
        let feed = Feed {
            length: value.len() + 1,
            pending: value,
            ..Feed::new(self.streams.len() - 1, None, self.now)
        };
        self.start(Role::Client, MIGRATION, Some(feed))
    }

    /// A process ends because the order goes on in another cluster. It waits until that one runs.
    pub(super) fn leaves(&mut self, start: usize) -> Result<(), Failure> {
        let Some(node) = &mut self.nodes[start] else { return Ok(()) };
        node.leaves = true;
        if node.me.id == MIGRATION
            && let Actor::Learner(learner) = &mut node.actor
        {
            let (origin, state) = learner.take_state();
            let mut bytes = Vec::new();
            state.copy_to(&mut bytes);
            let begin = Command::Begin { origin, state: &bytes }.to_value();
            self.migration = Some(Migration::Ended { since: self.now, begin, level: state.sessions.level });
            return self.bury(start, false);
        }
        Ok(())
    }

    /// A command is decided.
    pub(super) fn commanded(&mut self) -> Result<(), Failure> {
        match self.migration.take() {
            Some(Migration::Reserving { begin, .. }) => {
                for start in 0..self.nodes.len() {
                    self.go_over(start);
                }
                self.command(begin)?;
                self.migration = Some(Migration::Beginning);
            }
            Some(Migration::Beginning) => {
                for (client, input) in core::mem::take(&mut self.newcomers) {
                    if !self.is_running(Role::Client, Some(client)) {
                        self.submit(client, input)?;
                    }
                }
            }
            other => self.migration = other,
        }
        Ok(())
    }

    /// Starts the new cluster when everybody has left the old one, or had time to.
    pub(super) fn advance_migration(&mut self) -> Result<(), Failure> {
        let Some(Migration::Ended { since, begin, level }) = &self.migration else {
            return self.raise_and_reserve();
        };
        let stays = |role| self.alive().any(|node| node.me.role == role && !node.leaves);
        if (stays(Role::Client) || stays(Role::Learner)) && self.now < since + PATIENCE {
            return Ok(());
        }
        let (begin, raise_to) = (begin.clone(), Some(*level));
        let exceeded = self.budget.is_exceeded();
        let budget = Budget::new(self.acceptors.len(), self.budget.promised);
        self.budget.promised = false; // the old acceptors end
        self.tell(format_args!("--- the new cluster starts"));
        for start in 0..self.nodes.len() {
            if self.nodes[start].as_ref().is_some_and(|node| !node.leaves) {
                self.bury(start, false)?;
            }
        }
        self.cluster += 1;
        self.storage.replace();
        self.budget = budget;
        self.checker.leave();
        if exceeded {
            self.budget.exceed();
        }
        self.conditions.packet_length = self.chance.pick(&LENGTHS);
        self.migration = Some(Migration::Reserving { begin, raise_to });
        for id in self.acceptors.clone() {
            self.start(Role::Acceptor, id, None)?;
        }
        let proposers = self.places.iter().filter(|(role, _)| *role == Role::Proposer);
        for id in proposers.map(|(_, id)| *id).collect::<Vec<_>>() {
            self.start(Role::Proposer, id, None)?;
        }
        self.start(Role::Learner, MIGRATION, None)
    }

    /// Asks for the level of the old log, and reserves the new one once it has that level.
    fn raise_and_reserve(&mut self) -> Result<(), Failure> {
        let Some(Migration::Reserving { raise_to, .. }) = &mut self.migration else { return Ok(()) };
        let Some(level) = *raise_to else { return Ok(()) };
        let tool = self.nodes.iter_mut().enumerate().find_map(|(start, node)| match node.as_deref_mut() {
            Some(Node { me, actor: Actor::Learner(learner), .. }) if me.id == MIGRATION => {
                Some((start, learner))
            }
            _ => None,
        });
        let Some((start, learner)) = tool else { return self.start(Role::Learner, MIGRATION, None) };
        if learner.sessions().level < level {
            learner.request(Control::Raise { level });
            return Ok(());
        }
        *raise_to = None;
        self.bury(start, false)?;
        self.command(Command::Reserve.to_value())
    }

    /// A process that has left the old cluster goes on in the new one.
    fn go_over(&mut self, start: usize) {
        if self.nodes[start].as_ref().is_none_or(|node| !node.leaves) {
            return;
        }
        let (role, id) = self.nodes[start].as_ref().map(|node| (node.me.role, node.me.id)).expect("it runs");
        let setup = self.setup(role, id, start);
        let roster = self.roster(setup.me);
        let Some(node) = &mut self.nodes[start] else { return };
        if let Some(feed) = &node.feed {
            self.streams[feed.stream].incarnation = setup.me.incarnation;
        }
        node.go_over(setup, roster, self.now, &mut self.packets);
        self.wake(start, self.now);
    }
}
