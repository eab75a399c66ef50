//! Ends, crashes and pauses processes, and judges those that stop by themselves.

use super::environment::Surroundings;
use super::{Ended, World};
use crate::address;
use crate::check::Checked;
use crate::failure::hold;
use crate::network::Who;
use crate::process::{Actor, PendingJob, Process, Program, READ_ORDER, RoleState, RoleView};
use crate::stream::Stream;
use paxos_core::node::HostedRole;

use paxos_core::protocol::{Nanos, Stop};
use wire::{MIGRATION, ProcessId, Role};

/// Whether a role that ends is heard saying so.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Farewell {
    Sent,
    Lost,
}

impl World {
    /// The processes that host these roles.
    pub(super) fn hosts_of(&self, who: Who) -> Vec<usize> {
        self.running().filter(|(_, process)| process.hosts(who)).map(|(start, _)| start).collect()
    }

    /// Crashes roles. With `power` their processes also lose what they have not synced. `paxos migrate`
    /// runs on.
    pub(crate) fn crash(&mut self, who: Who, power: bool) -> Checked {
        for start in self.hosts_of(who) {
            let role = self.processes[start].as_ref().and_then(|process| process.role(who.role));
            if role.is_some_and(|role| role.me.id != MIGRATION) {
                self.kill(start, who.role, power)?;
            }
        }
        Ok(())
    }

    /// Ends each process whose write has failed, so that the next sentence of a script can revive it.
    pub(crate) fn end_failed_writers(&mut self) -> Checked {
        let failed: Vec<usize> = self
            .running()
            .filter(|(_, process)| process.io.has_failed_write())
            .map(|(start, _)| start)
            .collect();
        failed.into_iter().try_for_each(|start| self.bury(start, false))
    }

    /// Ends a role without a word. Only a guest leaves its process running.
    fn kill(&mut self, start: usize, role: Role, power: bool) -> Checked {
        if !self.is_guest(start, role) {
            return self.bury(start, power);
        }
        self.with_process(start, |world, process| {
            world.remove_role(start, process, role, Farewell::Lost);
            Ok(())
        })?;
        self.wake(start, self.now);
        Ok(())
    }

    fn is_guest(&self, start: usize, role: Role) -> bool {
        self.processes[start]
            .as_ref()
            .is_some_and(|host| host.role(role).is_some_and(|role| host.is_guest(role)))
    }

    /// Ends roles as SIGTERM does. A replica closes, which takes time.
    pub(crate) fn end(&mut self, who: Who) -> Checked {
        for start in self.hosts_of(who) {
            if who.role == Role::Learner && self.close_replica(start) {
                continue;
            }
            let is_guest = self.is_guest(start, who.role);
            self.with_process(start, |world, process| {
                if is_guest {
                    world.remove_role(start, process, who.role, Farewell::Sent);
                    return Ok(());
                }
                world.may_have_begun(process.role(Role::Acceptor));
                let env = &mut Surroundings { world, start, io: &mut process.io };
                for role in READ_ORDER.into_iter().rev() {
                    process.node.remove(process.clock.local(env.world.now), role, env);
                }
                Ok(())
            })?;
            if is_guest { self.wake(start, self.now) } else { self.bury(start, false)? }
        }
        Ok(())
    }

    /// Takes a role out of a process that runs on. Its siblings hear the farewell in any case.
    pub(super) fn remove_role(
        &mut self,
        start: usize,
        process: &mut Process,
        role: Role,
        farewell: Farewell,
    ) -> Option<(HostedRole, Box<RoleState>)> {
        let was_muted = process.io.is_muted;
        process.io.is_muted |= farewell == Farewell::Lost;
        let env = &mut Surroundings { world: self, start, io: &mut process.io };
        let removed = process.node.remove(process.clock.local(env.world.now), role, env);
        process.io.is_muted = was_muted;
        for listeners in &mut self.listeners {
            listeners.retain(|(listener, socket)| (*listener, socket.owner) != (start, role));
        }
        removed.zip(process.io.close(role, &mut self.packets))
    }

    /// Keeps what remains of a process when it ends.
    pub(super) fn bury(&mut self, start: usize, power: bool) -> Checked {
        for listeners in &mut self.listeners {
            listeners.retain(|(listener, _)| *listener != start);
        }
        let Some(mut process) = self.processes[start].take() else { return Ok(()) };
        // It may have died in the turn in which it accepted something for the first time, and told
        // somebody.
        self.may_have_begun(process.role(Role::Acceptor));
        let [acceptor, ..] = READ_ORDER.map(|role| process.io.close(role, &mut self.packets));
        if let Some(replica) = process.replica {
            self.crash_replica(*replica, power);
        }
        let Some(me) = acceptor.map(|acceptor| acceptor.me) else { return Ok(()) };
        if let Some(journal) = process.node.journal() {
            self.interrupt_appends(process.io.appends, &mut journal.medium);
        }
        let journal = match process.io.job {
            Some(mut pending) => {
                // A process that died within its turn may have begun the job after its death.
                if !process.io.is_muted {
                    self.interrupt(process.io.host.disk(me.id), &mut pending);
                }
                Some(pending.job.into_journal())
            }
            None => process.node.into_journal(),
        };
        match journal {
            // What it remembers, it will remember.
            Some(journal) => self.shelve(process.io.host.disk(me.id), journal.into_medium(), power),
            None => self.budget.set(self.acceptor_at(me).expect("it was started as one"), true)?,
        }
        Ok(())
    }

    /// Decides how far the journal thread of a dying process has come.
    fn interrupt(&mut self, id: u16, pending: &mut PendingJob) {
        if !pending.job.is_write() {
            return;
        }
        if pending.has_run {
            self.count("write unanswered");
        } else if self.chance.once_in(2) {
            self.count("write lost");
        } else {
            self.count("write torn");
            pending.job.medium().dies_before_sync = true;
            self.run_job(id, &mut pending.job);
        }
    }

    /// Notes whether something was accepted.
    fn may_have_begun(&mut self, role: Option<RoleView<'_>>) {
        if let Some(Actor::Acceptor(acceptor)) = role.map(|role| role.actor)
            && acceptor.store().top() > 0
        {
            self.budget.begin();
        }
    }

    /// Notes whether an acceptor has accepted something, and whether it still has its memory.
    pub(super) fn account(&mut self, role: RoleView<'_>) -> Checked {
        self.may_have_begun(self.acceptor_at(role.me).and(Some(role)));
        self.account_memory(role)
    }

    pub(super) fn account_memory(&mut self, role: RoleView<'_>) -> Checked {
        let (Actor::Acceptor(acceptor), Some(at)) = (role.actor, self.acceptor_at(role.me)) else {
            return Ok(());
        };
        if acceptor.has_outdated_life() || self.lone_reverts.has_spoiled_life(role.me.id, role.actor) {
            return self.note_lost_memory(role.me);
        }
        if let Some(volumes) = self.storage.volumes.get_mut(&role.me.id) {
            volumes.upgraded_at_s = acceptor.upgraded_at_s();
        }
        // Who founded another log while nothing had been chosen anywhere has yet to join this one.
        let (own, current) = (acceptor.log_id(), self.checker.current().id);
        let elsewhere = current != 0 && own != current && !self.checker.is_suspended();
        let whole = acceptor.is_member() && acceptor.blind_until() == 0 && !elsewhere;
        // A voter that lags when an epoch begins is blind to the earlier instances, but has forgotten nothing.
        let only_lags = acceptor.blind_until() > 0
            && !elsewhere
            && self.storage.is_intact(role.me.id)
            && role.driver.out.members().is_some_and(|list| list.begins == acceptor.blind_until());
        let lost = !only_lags && self.lacks_memory(role.me.id, acceptor.is_member(), whole);
        self.budget.set(at, lost)
    }

    /// Acts on the roles that have stopped in the last turn of a process.
    pub(super) fn review_stops(&mut self, start: usize) -> Checked {
        self.review_replica(start)?;
        for name in READ_ORDER {
            let Some(role) = self.processes[start].as_ref().and_then(|process| process.role(name)) else {
                continue;
            };
            // The application has not seen the last values yet.
            let Some(stop) =
                role.driver.out.stopping().filter(|_| !role.leaves && role.consumes_at.is_none())
            else {
                continue;
            };
            let (who, program, log) = (role.me, role.program, role.driver.out.log_id());
            if (program, name) == (Program::Replica, Role::Learner) && stop != Stop::Moved {
                continue; // the replica decides what follows
            }
            let hosted =
                self.processes[start].as_ref().and_then(|process| process.node.role(name)?.process());
            if matches!(stop, Stop::SameId { .. }) && hosted.is_some_and(|role| role.may_change_id()) {
                self.change_id(start, name)?;
                continue;
            }
            self.tell(format_args!("--- {who} ends: {stop:?}"));
            match program {
                _ if stop == Stop::Moved => {
                    self.leaves(start, name)?;
                    continue;
                }
                Program::Plain if self.may_give_way(start, stop) => {}
                Program::Plain => self.judge_stop((start, who), log, stop)?,
                Program::Replica if self.reverts.explains(stop) => {}
                Program::Replica => {
                    hold!(false, Acknowledged, "the client of replica {} ends: {stop:?}", who.id)
                }
                Program::Operator => {} // it starts again
                Program::Consumer => {
                    (self.service.consumer_stop, self.service.trimmed_at_stop) =
                        (Some(stop), self.count_trimmed());
                }
                Program::Backup => self.copier_stopped(who.id, stop)?,
            }
            self.ended.push(Ended { who, stop });
            self.kill(start, name, false)?;
        }
        Ok(())
    }

    /// Checks that a role had reason to stop.
    fn judge_stop(&mut self, (start, who): (usize, ProcessId), log: u32, stop: Stop) -> Checked {
        let of = |stream: &&Stream| stream.client == who.id;
        let own = self.streams.iter().position(|stream| of(&stream) && stream.incarnation == who.incarnation);
        match stop {
            Stop::Done => {
                let all = own.is_some_and(|own| self.checker.delivered(log, own) == self.streams[own].values);
                hold!(all || self.checker.is_suspended(), Acknowledged, "{who} was told that all is decided");
                let stream = own.map(|own| &self.streams[own]).filter(|_| who.id != MIGRATION);
                self.service.model.promised.extend(stream.map(|stream| (stream.session, stream.values)));
            }
            Stop::Superseded => {
                let session = own.map(|own| self.streams[own].session);
                let later = self.streams.iter().filter(of).any(|s| Some(s.session) > session);
                hold!(later, TotalOrder, "nobody took the place of {who}");
            }
            Stop::Ended if self.checker.log(log).is_some_and(|log| log.delivery.has_expired(who.id)) => {}
            Stop::Removed => self.judge_removal(start, who)?,
            Stop::Twin { .. } if self.conditions.doubles => {}
            Stop::Twin { .. } | Stop::StaleCopy { .. } | Stop::Recovered { .. } => {
                hold!(self.checker.is_suspended(), OneOrder, "{who} ends: {stop:?}, and it has the seat");
            }
            Stop::SameId { .. } => {
                hold!(self.conditions.doubles, TotalOrder, "{who} ends, and it is the only one of its id");
            }
            Stop::Full { limit } => {
                let guests = self.places.iter().filter(|(role, _)| role.is_guest()).count();
                hold!(
                    guests > limit.into(),
                    Bounds,
                    "{who} is refused, and there were only {guests} clients and learners"
                );
            }
            Stop::OtherLog { .. } => {
                let beyond = self.budget.is_exceeded();
                hold!(beyond, TotalOrder, "{who} ends: {stop:?}, and a majority remembers");
            }
            Stop::OutdatedServer { role, id } => {
                let is_old = |process: &Process| *process.levels.end() < wire::level::LOWEST;
                let server = Who { role, id: Some(id) };
                let runs = self.running().any(|(_, process)| process.hosts(server) && is_old(process));
                hold!(runs, TotalOrder, "{who} ends: {stop:?}, and no such server runs");
            }
            Stop::SetBack => {
                hold!(self.checker.is_suspended(), SeenLog, "{who} ends, and the log has lost nothing");
                self.count(if who.role == Role::Client { "client set back" } else { "learner set back" });
            }
            Stop::Trimmed { next, .. } => {
                let trimmed = self.checker.log(log).map_or(0, |log| log.trimmed(next));
                hold!(
                    2 * trimmed > self.acceptors.len() - usize::from(self.members.subject.is_some())
                        || self.checker.is_suspended(),
                    Acknowledged,
                    "{who} ends: {stop:?}, but only {trimmed} acceptors have trimmed that"
                );
            }
            _ => {
                hold!(self.checker.is_suspended(), TotalOrder, "{who} ends: {stop:?}");
            }
        }
        Ok(())
    }

    /// Gives roles another address. What is sent to the former one reaches nobody. Listed ones keep
    /// theirs.
    pub(crate) fn relocate(&mut self, who: Who) -> Checked {
        for start in self.hosts_of(who) {
            self.with_process(start, |world, process| {
                let state = process.io.state(who.role);
                if !(world.conditions.unicast && address::listed(who.role, state.me.id).is_some()) {
                    state.address = world.new_address(None, start);
                    process.node.set_address(who.role, state.address);
                }
                Ok(())
            })?;
            self.wake(start, self.now);
        }
        Ok(())
    }

    /// Pauses the processes of these roles. A time of 0 ends their pause.
    pub(crate) fn pause(&mut self, who: Who, time: Nanos) {
        for start in self.hosts_of(who) {
            if let Some(process) = &mut self.processes[start] {
                (process.paused_until, process.wake) = (self.now + time, None);
            }
            self.wake(start, self.now);
        }
    }

    /// Has learners act, as a tool or a replica would make them.
    pub(crate) fn instruct(&mut self, who: Who, act: impl Fn(&mut Process)) {
        for start in self.hosts_of(who).into_iter().filter(|_| who.role == Role::Learner) {
            if let Some(process) = &mut self.processes[start] {
                act(process);
                process.node.request_turn(Role::Learner);
            }
            self.wake(start, self.now);
        }
    }
}
