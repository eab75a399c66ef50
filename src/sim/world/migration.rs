//! `paxos migrate`: the order goes on in a cluster with new acceptors and proposers.
//!
//! This plays the part of that command, while everything else goes wrong as before. The real
//! [`Procedure`] decides the steps in the new cluster, and each has new processes, as if it was killed.
//! Clients and learners that run go over by themselves.

use super::World;
use super::lives::Farewell;
use crate::budget::Budget;
use crate::check::Checked;
use crate::failure::hold;
use crate::network::Who;
use crate::process::{Process, READ_ORDER, learner_of};
use crate::script::{Input, One};
use crate::stream::Shape;
use paxos_core::procedures::migrate::{Action, Migration as Procedure, MigrationOptions};
use paxos_core::protocol::Nanos;
use paxos_core::protocol::learner::Lack;
use paxos_core::protocol::safety::log_state::LogState;
use paxos_core::protocol::safety::migration::{MigrationLog, MigrationStep};
use paxos_core::protocol::safety::succession::Command;
use paxos_core::protocol::safety::value_list::Position;
use wire::{Control, MIGRATION, Role};

/// How long the old cluster waits for those who have not gone over yet.
const PATIENCE: Nanos = 5_000_000_000;
/// Packets of the new cluster may be shorter or longer.
const LENGTHS: [usize; 3] = [1252, 1472, 1900];
const READER: Who = Who { role: Role::Learner, id: Some(MIGRATION) };

/// How far a migration is.
pub(crate) enum Migration {
    /// The old log is to end.
    Ending,
    /// It has ended, at this time.
    Ended { since: Nanos, old: Box<EndedLog> },
    /// The new cluster runs. The command reads its log, or waits until a step is decided.
    Continuing { old: Box<EndedLog>, step: Option<MigrationStep>, is_reserved: bool },
}

/// What the new log takes over.
pub(crate) struct EndedLog {
    log_id: u32,
    origin: Position,
    state: LogState,
}

impl World {
    /// Begins a migration, unless one is on its way.
    pub(crate) fn migrate(&mut self) -> Checked {
        if self.migration.is_none() && !self.acceptors.is_empty() {
            self.migration = Some(Migration::Ending);
            self.start(Role::Learner, MIGRATION, None)?;
            self.command(Command::End { successor: "the new cluster" }.to_value())?;
        }
        Ok(())
    }

    /// Puts off the start of a client or a replica until the migration is done, if the new log is not
    /// reserved yet. A log that clients have used cannot be reserved. Returns whether it must wait.
    pub(super) fn postpone(&mut self, one: One, input: Option<Input>) -> bool {
        let must_wait = matches!(self.migration, Some(Migration::Continuing { is_reserved: false, .. }));
        if must_wait {
            self.newcomers.retain(|(other, _)| *other != one);
            self.newcomers.push((one, input));
        }
        must_wait
    }

    /// Submits a command, as a client of its own.
    fn command(&mut self, value: Vec<u8>) -> Checked {
        let mut feed = self.open_stream(MIGRATION, Input { values: 1, shape: Shape::Odd, per_second: None });
        let stream = &mut self.streams[feed.stream];
        (stream.offered, stream.start) = (1, 0);
        (feed.length, feed.pending) = (value.len() + 1, value);
        self.start(Role::Client, MIGRATION, Some(feed))
    }

    /// A role stops because the order goes on in another cluster. It waits until that one runs.
    pub(super) fn leaves(&mut self, start: usize, role: Role) -> Checked {
        let Some(process) = &mut self.processes[start] else { return Ok(()) };
        process.io.state(role).leaves = true;
        if process.hosts(READER) {
            let learner = learner_of(&mut process.node);
            let (log_id, (origin, state)) = (learner.log_id(), learner.take_state());
            let old = Box::new(EndedLog { log_id, origin, state });
            self.migration = Some(Migration::Ended { since: self.now, old });
            return self.bury(start, false);
        }
        Ok(())
    }

    /// A command is decided.
    pub(super) fn commanded(&mut self) -> Checked {
        let Some(Migration::Continuing { step, is_reserved, .. }) = &mut self.migration else {
            return Ok(());
        };
        *is_reserved = true;
        if step.take() == Some(MigrationStep::Reserve) {
            (0..self.processes.len()).try_for_each(|start| self.go_over(start))?;
        }
        self.start(Role::Learner, MIGRATION, None)
    }

    pub(super) fn advance_migration(&mut self) -> Checked {
        match &self.migration {
            Some(Migration::Ended { since, .. }) => {
                let is_guest = |role| matches!(role, Role::Client | Role::Learner);
                let stays = |process: &Process| {
                    let mut guests = READ_ORDER.into_iter().filter(|role| is_guest(*role));
                    guests.any(|role| process.io.role(role).is_some_and(|state| !state.leaves))
                };
                let is_time =
                    self.now >= since + PATIENCE || !self.running().any(|(_, process)| stays(process));
                if is_time && self.is_old_log_saved() { self.replace_cluster() } else { Ok(()) }
            }
            Some(Migration::Continuing { step: None, .. }) => self.take_step(),
            _ => Ok(()),
        }
    }

    /// Stops the old cluster, and starts the new one.
    fn replace_cluster(&mut self) -> Checked {
        let Some(Migration::Ended { old, .. }) = self.migration.take() else { return Ok(()) };
        let exceeded = self.budget.is_exceeded();
        let budget = Budget::new(self.acceptors.len(), self.budget.promised);
        self.budget.promised = false; // the old acceptors end
        self.tell(format_args!("--- the new cluster starts"));
        (0..self.processes.len()).try_for_each(|start| self.keep_leavers(start))?;
        self.cluster += 1;
        self.storage.replace();
        self.hand_out_files();
        self.budget = budget;
        self.checker.leave();
        if exceeded {
            self.budget.exceed();
        }
        self.conditions.packet_length = self.chance.pick(&LENGTHS);
        self.migration = Some(Migration::Continuing { old, step: None, is_reserved: false });
        let acceptors = self.acceptors.iter().map(|id| (Role::Acceptor, *id));
        let is_proposer = |(role, id): &(Role, u16)| *role == Role::Proposer && !self.has_left(*id);
        let proposers = self.places.iter().copied().filter(is_proposer);
        for (role, id) in acceptors.chain(proposers).collect::<Vec<_>>() {
            if !self.is_running(role, Some(id)) {
                self.start(role, id, None)?;
            }
        }
        self.start(Role::Learner, MIGRATION, None)
    }

    /// Ends all roles of a process that have not reached the end of the old log. A replica needs both of its own.
    fn keep_leavers(&mut self, start: usize) -> Checked {
        let Some(process) = &self.processes[start] else { return Ok(()) };
        let leaves = |role| process.io.role(role).is_some_and(|state| state.leaves);
        let (learner, client) = (leaves(Role::Learner), leaves(Role::Client));
        if !(learner || client) || process.replica.is_some() && learner != client {
            return self.bury(start, false);
        }
        self.with_process(start, |world, process| {
            for role in READ_ORDER {
                if process.io.role(role).is_some_and(|state| !state.leaves) {
                    world.remove_role(start, process, role, Farewell::Lost);
                }
            }
            (process.io.job, process.wake) = (None, None);
            (process.is_node, process.is_in_transit) = (false, true);
            Ok(())
        })
    }

    /// Raises the new log to the level of the old one, reads it to its end, and submits the next command.
    fn take_step(&mut self) -> Checked {
        let Some(&start) = self.hosts_of(READER).first() else {
            return self.start(Role::Learner, MIGRATION, None);
        };
        let (Some(Migration::Continuing { old, step, .. }), Some(reader)) =
            (&mut self.migration, &mut self.processes[start])
        else {
            return Ok(());
        };
        let learner = learner_of(&mut reader.node);
        let from = MigrationLog { log_id: old.log_id, state: &old.state.sessions, continues: false };
        let to = MigrationLog { log_id: learner.log_id(), state: learner.sessions(), continues: false };
        if learner.lacks() != Lack::Nothing {
            return Ok(());
        }
        let mut procedure = Procedure::new(MigrationOptions {
            successor: String::new(),
            is_new_cluster: Box::new(|_| true),
            accepts_loss: false,
            invites: false,
            suspect: 0,
        });
        let next = procedure.poll(self.now, Some(from), Some(to));
        let command = match next {
            Ok(Some(Action::Raise(level))) => {
                learner.request(Control::Raise { level });
                return Ok(());
            }
            Ok(Some(Action::Reserve)) => {
                *step = Some(MigrationStep::Reserve);
                Some(Command::Reserve.to_value())
            }
            Ok(Some(Action::Begin)) => {
                *step = Some(MigrationStep::Begin);
                let mut state = Vec::new();
                old.state.copy_to(&mut state);
                Some(Command::Begin { origin: old.origin, state: &state }.to_value())
            }
            _ => None,
        };
        self.bury(start, false)?;
        if let Some(command) = command {
            return self.command(command);
        }
        hold!(
            matches!(next, Ok(Some(Action::Finish { .. }))),
            TotalOrder,
            "the migration ends with {next:?}"
        );
        self.migration = None;
        self.count("migrated");
        for ((role, id), input) in core::mem::take(&mut self.newcomers) {
            match input {
                _ if self.is_running(role, Some(id)) => {}
                Some(input) => self.submit(id, input)?,
                None => self.start(role, id, None)?,
            }
        }
        Ok(())
    }

    /// The roles that have left the old cluster go on in the new one, beside their node if it runs.
    fn go_over(&mut self, former: usize) -> Checked {
        let Some(mut old) = self.processes[former].take_if(|process| process.is_in_transit) else {
            return Ok(());
        };
        let first = old.roles().next().map(|role| role.me).expect("a process in transit has a role");
        let node = self.node_with(first.id).filter(|(_, node)| {
            node.clock == old.clock
                && READ_ORDER.iter().all(|role| !node.node.has(*role) || !old.node.has(*role))
        });
        let start = match node {
            Some((start, _)) => start,
            None => self.spawn(first.id, &[first.role])?,
        };
        self.with_process(start, |world, process| {
            process.clock = old.clock;
            process.replica = old.replica.take().or(process.replica.take());
            for role in READ_ORDER {
                let Some((mut hosted, former)) = world.remove_role(former, &mut old, role, Farewell::Lost)
                else {
                    continue;
                };
                let state = world.add_role(start, process, (role, first.id), |setup| {
                    hosted.process_mut().expect("no program takes its learner out").go_over(setup);
                    hosted
                });
                if let Some(feed) = &former.feed {
                    world.streams[feed.stream].incarnation = state.me.incarnation;
                }
                (state.program, state.view, state.feed) = (former.program, former.view, former.feed);
                state.view.from = None;
            }
            Ok(())
        })?;
        self.wake(start, self.now);
        Ok(())
    }
}
