//! One turn of one process, as the reactor takes it, and what the checker makes of it.

use super::World;
use super::carry::Origin;
use super::environment::Surroundings;
use crate::address;
use crate::check::Checked;
use crate::check::logs::holds;
use crate::failure::hold;
use crate::process::{Actor, PendingJob, Process, Program, READ_ORDER, RoleState};
use crate::script::Moment;
use paxos_core::limits::PACKET_COST;
use paxos_core::node::Datagram;
use paxos_core::protocol::Nanos;
use paxos_core::protocol::safety::value_list::Position;
use std::io::ErrorKind;
use wire::{ProcessId, Role};

/// How long a turn keeps its process busy, and how much longer with each packet, nanoseconds.
const TURN: Nanos = 2_000;
const PER_PACKET: Nanos = 500;
/// How often a turn goes back and forth between several roles and the application at most.
const EXCHANGES: usize = 4;

impl World {
    pub(super) fn turn(&mut self, start: usize) -> Checked {
        self.counts.events += 1;
        self.with_process(start, |world, process| world.take_turn(start, process))?;
        if let Some(process) = &self.processes[start]
            && (process.io.doom.is_some() || process.io.is_muted)
        {
            return self.bury(start, process.io.doom.is_some_and(|(_, crash)| crash.power));
        }
        self.review_stops(start)?;
        let Some(process) = &self.processes[start] else { return Ok(()) };
        if let Some(next) = process.next_turn() {
            let is_timer = self.late > 0 && next > process.busy_until && process.io.disk_due().is_none();
            let late = if is_timer { self.chance.below(self.late) } else { 0 };
            self.wake(start, next + late);
        }
        Ok(())
    }

    /// Lends out a process that runs. It is in its place again whatever happens, so that a failure
    /// can tell how it stands.
    pub(super) fn with_process(
        &mut self,
        start: usize,
        act: impl FnOnce(&mut World, &mut Process) -> Checked,
    ) -> Checked {
        let Some(mut process) = self.processes[start].take() else { return Ok(()) };
        let result = act(self, &mut process);
        let verdict = core::mem::replace(&mut process.io.verdict, Ok(()));
        self.processes[start] = Some(process);
        verdict.and(result)
    }

    fn take_turn(&mut self, start: usize, process: &mut Process) -> Checked {
        let local = process.clock.local(self.now);
        let slow = self.slow_turns.iter().rev().find(|(who, _)| process.hosts(*who));
        process.busy_until = self.now + TURN + slow.map_or(0, |(_, time)| *time);
        process.wake = None;
        self.follow_members(process);
        if core::mem::take(&mut process.has_new_drops) {
            process.node.set_buffers(process.buffers);
        }
        if let Some(driver) = process.node.driver_mut(Role::Acceptor) {
            driver.host_mut().epoch = self.wall_clock(driver.me().id) - local;
        }
        self.allow_long_entries(process);
        self.advance_job(start, process)?;
        for owner in READ_ORDER {
            self.read(start, process, owner)?;
        }
        self.run_programs(start, process)?;
        let mut roles = READ_ORDER.into_iter().filter(|role| process.node.has(*role));
        let only = roles.next().filter(|_| roles.next().is_none());
        for _ in 0..if only.is_some() { 1 } else { EXCHANGES } {
            let env = &mut Surroundings { world: self, start, io: &mut process.io };
            let has_run = match only {
                Some(role) => process.node.step(local, role, env),
                None => process.node.run(local, env),
            };
            self.advance_job(start, process)?;
            if !has_run || process.io.doom.is_some() || process.io.is_muted {
                break;
            }
            self.check_roles(process)?;
            self.run_programs(start, process)?;
        }
        Ok(())
    }

    /// Tells a client without a leader beside it what a node would. So its long entries meet the network's faults,
    /// as those of a node do only after a change of the leader.
    fn allow_long_entries(&self, process: &mut Process) {
        if let Some(client) = process.node.client_mut().filter(|_| self.conditions.has_long_entries) {
            let mut proposers = self.processes.iter().flatten().filter_map(|other| other.node.proposer());
            client.allow_long_entries(
                proposers.find_map(|proposer| proposer.welcomes_long_entries(Nanos::MAX)),
            );
        }
    }

    /// Reads the sockets of a role: no more than the reactor reads in one turn.
    fn read(&mut self, start: usize, process: &mut Process, owner: Role) -> Checked {
        let Some(groups) = process.io.role(owner).map(|state| state.groups) else { return Ok(()) };
        let local = process.clock.local(self.now);
        // Receivers share the original, and decrypt in place.
        let (mut bytes, mut segment, mut damaged) = (core::mem::take(&mut self.scratch), 0, 0);
        bytes.clear();
        for index in 0..=groups.len() {
            let state = process.io.state(owner);
            let origin = Origin::of(start, state);
            let mut inbox = core::mem::take(&mut state.sockets[index].inbox);
            let mut arrivals = inbox.drain(..inbox.len().min(process.read_max)).peekable();
            while let Some((sender, id)) = arrivals.next() {
                let (from, packet) = (address::numbered(sender.into()), self.packets.bytes(id));
                let length = packet.len();
                process.busy_until += PER_PACKET;
                process.io.state(owner).sockets[index].used -= length as u64 + PACKET_COST;
                if let Some(driver) = process.node.driver(owner)
                    && self.packets.may_be_passed_on(id)
                {
                    let forwarded = driver.roster().forwarded(local, from, packet, length);
                    let recipients: Vec<_> = forwarded.flat_map(|run| run.addresses()).collect();
                    recipients.into_iter().for_each(|to| self.pass_on(origin, to, id));
                }
                // An older release cannot parse what lies above its level.
                if self.packets.level(id) <= *process.levels.end() {
                    bytes.extend_from_slice(self.packets.bytes(id));
                    segment = segment.max(length);
                    damaged += usize::from(self.packets.damaged(id));
                }
                self.packets.release(id);
                // Like the kernel, it joins packets of one sender while they are equally long.
                let joins = |(next, id): &(_, _)| {
                    *next == sender && (1..=segment).contains(&self.packets.bytes(*id).len())
                };
                if start.is_multiple_of(2)
                    && length == segment
                    && bytes.len() < 63 * segment
                    && arrivals.peek().is_some_and(joins)
                {
                    continue;
                }
                let (mut authentic, packets) = (0, bytes.len().div_ceil(segment.max(1)));
                if packets > 2 {
                    self.count("run received");
                }
                let socket = (owner, groups.get(index).copied());
                let env = &mut Surroundings { world: self, start, io: &mut process.io };
                let datagram = Datagram { from: &from, bytes: &mut bytes, segment };
                if packets > 0 {
                    process.node.receive(local, socket, datagram, env, |_, _, refusal| {
                        authentic += usize::from(refusal.is_none())
                    });
                }
                hold!(
                    authentic <= packets.saturating_sub(damaged),
                    Bytes,
                    "{} takes a damaged packet",
                    origin.me
                );
                (segment, damaged) = (0, 0);
                bytes.clear();
            }
            drop(arrivals);
            process.io.state(owner).sockets[index].inbox = inbox;
        }
        self.scratch = bytes;
        Ok(())
    }

    /// Lets the journal thread work until now. A crash of the acceptor decides at once how far it gets.
    fn advance_job(&mut self, start: usize, process: &mut Process) -> Checked {
        let Some(&RoleState { me, .. }) = process.io.role(Role::Acceptor) else {
            return Ok(());
        };
        self.advance_appends(start, process, me)?;
        while !process.io.is_muted
            && let Some(pending) = &mut process.io.job
        {
            let moment = process.io.doom.map(|(_, crash)| crash.moment).filter(|_| pending.job.is_write());
            if moment == Some(Moment::BeforeWriting) {
                process.io.is_muted = true;
                break;
            }
            let now = if moment.is_some() { Nanos::MAX } else { self.now };
            if pending.due <= now && !core::mem::replace(&mut pending.has_run, true) {
                pending.due += pending.return_time;
                pending.job.medium().dies_before_sync = moment == Some(Moment::BeforeSyncing);
                let took = self.run_job(process.io.host.disk(me.id), &mut pending.job);
                pending.due += took.saturating_sub(pending.job.medium().slow); // A new segment takes several syncs.
            }
            let Some(PendingJob { job, .. }) = process.io.job.take_if(|pending| pending.due <= now) else {
                break;
            };
            let env = &mut Surroundings { world: self, start, io: &mut process.io };
            let has_batches = job.has_batches();
            let done = process.node.job_done(process.clock.local(env.world.now), job, env);
            let is_overdrawn =
                has_batches && done.as_ref().is_err_and(|error| error.kind() == ErrorKind::StorageFull);
            hold!(!is_overdrawn, Bounds, "{me} has accepted more than its full disk can take");
            self.end_write(process, me, done)?;
        }
        Ok(())
    }

    /// Goes on after a node has taken back a job or an append, unless that has failed or the node is about to crash.
    pub(super) fn end_write(
        &mut self,
        process: &mut Process,
        me: ProcessId,
        done: std::io::Result<()>,
    ) -> Checked {
        match done {
            Ok(()) if process.io.doom.is_none() => return self.check_roles(process),
            Ok(()) => {}
            Err(error) => self.tell(format_args!("--- {me} ends: {error}")),
        }
        process.io.is_muted = true;
        Ok(())
    }

    /// Shows the checker each role whose turn is over. That of an acceptor ends with its write.
    fn check_roles(&mut self, process: &mut Process) -> Checked {
        process.io.verdict.clone()?;
        self.note_submissions(process);
        self.check_membership(process)?;
        for role in READ_ORDER {
            let is_writing = role == Role::Acceptor && process.is_acceptor_ahead();
            if process.io.role(role).is_some_and(|state| state.is_unchecked)
                && !is_writing
                && !process.io.host.is_copy
            {
                let checked = self.check_role(process, role);
                self.found(checked)?;
                if let Some(acceptor) =
                    process.role(role).filter(|_| role == Role::Acceptor && !process.io.host.is_other)
                {
                    if process.node.is_log_confirmed() {
                        self.storage.volumes.entry(acceptor.me.id).and_modify(|volumes| volumes.record());
                    }
                    self.account(acceptor)?;
                    self.check_trimming(acceptor)?;
                }
            }
        }
        Ok(())
    }

    /// Takes note of a member as soon as its disk names it. It may vote from then on, and a busy one may die before its
    /// writes ever pause.
    fn check_membership(&mut self, process: &mut Process) -> Checked {
        if !process.role(Role::Acceptor).is_some_and(|role| role.driver.out.is_membership_durable()) {
            return Ok(());
        }
        if !process.io.host.is_copy {
            let checked = self.check_admission(process);
            self.found(checked)?;
        }
        let is_founder = !self.budget.has_begun() && !process.io.host.is_other;
        let busy_founder = process.role(Role::Acceptor).filter(|_| is_founder && process.is_acceptor_ahead());
        busy_founder.map_or(Ok(()), |acceptor| self.account_memory(acceptor))
    }

    fn check_admission(&mut self, process: &mut Process) -> Checked {
        let Some(acceptor) = process.role(Role::Acceptor) else { return Ok(()) };
        let Some(how) = acceptor.admitted else { return Ok(()) };
        let disk = process.io.host.disk(acceptor.me.id);
        self.check_founding(acceptor.me, disk, how, acceptor.driver.out.log_id())?;
        self.checker.admit(acceptor, how)?;
        let state = process.io.state(Role::Acceptor);
        (state.admitted, state.is_unaudited) = (None, true);
        Ok(())
    }

    fn check_role(&mut self, process: &mut Process, role: Role) -> Checked {
        let drops = process.node.inbox_drops(role);
        let state = process.io.state(role);
        state.is_unchecked = false;
        self.counts.overflowed += u64::from(drops - core::mem::replace(&mut state.inbox_drops, drops));
        if core::mem::take(&mut state.is_unaudited) {
            let acceptor = process.role(role).filter(|one| {
                one.member().is_some() && !self.lone_reverts.has_spoiled_life(one.me.id, one.actor)
            });
            acceptor.map_or(Ok(()), |acceptor| self.checker.audit(acceptor))?;
        }
        let on_disk = process.node.journal().map(|journal| journal.volume());
        let out = &process.node.driver(role).expect("it has acted").out;
        let (actor, state) = (Actor::of(&process.node, role).expect("it has acted"), process.io.state(role));
        let volume = match actor {
            Actor::Acceptor(acceptor) if !out.is_durable() => Some(acceptor.store().volume()),
            _ => on_disk,
        };
        state.bond.keep(state.me, out.log_id(), holds(actor))?;
        if let Actor::Acceptor(acceptor) = actor
            && out.is_durable()
        {
            crate::check::bounds::memory(state.me, acceptor)?;
        }
        if core::mem::take(&mut state.has_met_objection) {
            self.check_objection(state.me)?;
        }
        if self.lone_reverts.has_spoiled_life(state.me.id, actor) {
            return Ok(());
        }
        self.checker.turned(state, (actor, out.log_id()), volume, &self.streams)?;
        if role == Role::Learner && state.program == Program::Plain {
            self.check_output(process)?;
        }
        Ok(())
    }

    /// Compares what a plain learner has printed with what was chosen.
    pub(super) fn check_output(&mut self, process: &mut Process) -> Checked {
        let Some(Actor::Learner(learner)) = Actor::of(&process.node, Role::Learner) else { return Ok(()) };
        let state = process.io.state(Role::Learner);
        if !state.prints
            && let Some(log) = self.checker.log(learner.log_id())
        {
            let oldest = Position { instance: learner.begins(), ..Position::START };
            let from = state.view.from.map_or(oldest, |from| Position { log_id: 0, ..from });
            state.printed = log.delivery.output_before(from);
        }
        if state.output.is_empty() {
            return Ok(());
        }
        state.prints = true;
        let output = core::mem::take(&mut state.output);
        self.checker.printed(state, learner.log_id(), &output)
    }
}
