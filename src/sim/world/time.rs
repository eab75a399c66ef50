//! Lets time pass: events in their order, and habits between them.

use super::World;
use crate::check::Checked;
use crate::failure::Failure;
use crate::packets::PacketId;
use crate::process::{Actor, SocketId};
use crate::queue::{Event, What};
use paxos_core::limits::MS;
use paxos_core::protocol::Nanos;
use wire::{Kind, Packet, Role};

impl World {
    pub(super) fn wake(&mut self, start: usize, at: Nanos) {
        let Some(process) = self.processes[start].as_mut() else { return };
        let at = at.max(self.now).max(process.busy_until).max(process.paused_until);
        if process.wake.is_none_or(|wake| at < wake) {
            process.wake = Some(at);
            self.queue.push(at, start, What::Turn);
        }
    }

    /// Lets time pass until then, or until `enough`. Returns whether it was enough.
    pub(crate) fn until(
        &mut self,
        end: Nanos,
        mut enough: impl FnMut(&World) -> bool,
    ) -> Result<bool, Failure> {
        let mut checked = self.now;
        loop {
            // Looking whether it is enough costs more than most events.
            if self.now >= checked {
                checked = self.now + MS;
                self.advance_archiver()?;
                self.advance_backup()?;
                self.advance_migration()?;
                self.advance_member_change()?;
                self.advance_hosts()?;
                if enough(self) {
                    return Ok(true);
                }
            }
            let habit = self.next_habit().filter(|at| *at <= end);
            if let Some(event) = self.queue.pop(habit.unwrap_or(end)) {
                self.now = event.at;
                self.event(event)?;
            } else if let Some(at) = habit {
                self.now = at;
                self.indulge(at)?;
            } else {
                break;
            }
        }
        self.now = end;
        Ok(enough(self))
    }

    /// Looks into every role, except an acceptor that is ahead of its disk.
    pub(crate) fn audit(&mut self) -> Checked {
        let mut checked = self.network.weather.links.check();
        for process in self.processes.iter_mut().flatten().filter(|process| !process.io.host.is_copy) {
            let is_ahead = process.is_acceptor_ahead();
            for role in process.roles().filter(|role| role.me.role != Role::Acceptor || !is_ahead) {
                if let (Actor::Acceptor(acceptor), Some(shadow)) =
                    (role.actor, self.storage.shadows.get(&process.io.host.disk(role.me.id)))
                    && !self.checker.is_suspended()
                {
                    checked = checked.and(shadow.check_membership(role.me, acceptor.state().membership()));
                }
                if !self.lone_reverts.has_spoiled_life(role.me.id, role.actor) {
                    checked = checked.and(self.checker.audit(role));
                }
            }
        }
        self.found(checked)
    }

    /// Lets this much time pass, or less if more than [`World::wait_limit`] happens in it.
    pub(crate) fn wait(&mut self, time: Nanos) -> Result<(), Failure> {
        let limit = self.counts.events.saturating_add(self.wait_limit);
        self.until(self.now + time, |world| world.counts.events >= limit).map(|_| ())
    }

    /// Lets time pass until a packet of this kind was sent, or so long.
    pub(crate) fn wait_for(&mut self, kind: Kind, time: Nanos) -> Result<(), Failure> {
        let end = self.now + time;
        let limit = self.counts.events.saturating_add(self.wait_limit);
        self.awaited = Some(kind);
        while self.awaited.is_some() && self.now < end && self.counts.events < limit {
            let next = self.queue.next().unwrap_or(end).min(end).max(self.now);
            self.until(next, |_| false)?;
        }
        Ok(())
    }

    /// The time of day at the host with this id.
    pub(super) fn wall_clock(&self, id: u16) -> Nanos {
        let error = self.wrong_clocks.get(&id).copied().unwrap_or(0) + self.service.evolution.clock_error;
        self.true_time().saturating_add_signed(error)
    }

    /// Nanoseconds since 1970.
    pub(super) fn true_time(&self) -> Nanos {
        self.epoch + self.now
    }

    fn event(&mut self, event: Event) -> Checked {
        let start = usize::from(event.process);
        if self.runs_in_other_cluster(start) {
            return self.in_other_cluster(|world| world.event(event));
        }
        match event.what {
            What::Arrive { packet, from, socket } => {
                self.counts.events += 1;
                self.arrive(start, socket, from, packet);
                Ok(())
            }
            What::Turn if self.processes[start].as_ref().is_some_and(|due| due.wake == Some(event.at)) => {
                self.turn(start)
            }
            What::Turn => Ok(()),
        }
    }

    fn arrive(&mut self, start: usize, socket: SocketId, from: u16, packet: PacketId) {
        let Some(process) = &mut self.processes[start] else { return self.packets.release(packet) };
        let Some(me) = process.io.role(socket.owner).filter(|state| !state.leaves).map(|state| state.me)
        else {
            return self.packets.release(packet);
        };
        self.counts.arrivals += 1;
        if process.arrive(socket, (from, packet), self.packets.bytes(packet).len()) {
            if let Some(listener) = self.trace.as_mut().and_then(|trace| trace.arrivals.as_mut()) {
                listener(self.now.max(process.paused_until), me, self.packets.bytes(packet));
            }
            return self.wake(start, self.now);
        }
        self.counts.overflowed += 1;
        if self.story.is_told()
            && let Ok(packet) = Packet::parse(&self.unsealed(packet))
        {
            self.story.tell(self.now, format_args!("    buffer of {me} is full: lost {packet}"));
        }
        self.packets.release(packet);
    }
}
