//! Time, and what processes do in it.

use super::{Ended, World};
use crate::check::logs::holds;
use crate::failure::{Failure, hold};
use crate::network::Who;
use crate::node::{Actor, Node};
use crate::packets::PacketId;
use crate::queue::{Event, What};
use crate::script::{Crash, Moment};
use crate::stream::Stream;
use core::cell::RefCell;
use core::net::SocketAddr;
use paxos_core::journal::Frame;
use paxos_core::limits::MS;
use paxos_core::protocol::safety::value_list::Position;
use paxos_core::protocol::{Nanos, Notice, Stop};
use std::io::ErrorKind;
use wire::{Kind, MIGRATION, Packet, ProcessId, Range};

/// Who sends.
#[derive(Clone, Copy)]
pub(super) struct Origin {
    pub start: usize,
    pub address: SocketAddr,
    pub place: usize,
    pub me: ProcessId,
}

/// How a turn left its process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum AfterTurn {
    Alive,
    Dead { power: bool },
}

impl World {
    pub(super) fn wake(&mut self, start: usize, at: Nanos) {
        let Some(node) = self.nodes[start].as_mut().filter(|node| !node.leaves) else { return };
        let at = at.max(self.now).max(node.busy_until).max(node.paused_until);
        if node.wake.is_none_or(|wake| at < wake) {
            node.wake = Some(at);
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
                self.advance_migration()?;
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

    /// Looks into every process.
    pub(crate) fn audit(&mut self) -> Result<(), Failure> {
        let checked = self.alive().try_for_each(|node| {
            if let (Actor::Acceptor(acceptor), Some(shadow)) =
                (&node.actor, self.storage.shadows.get(&node.me.id))
                && !self.checker.is_suspended()
            {
                shadow.check_membership(node.me, acceptor.state().membership())?;
            }
            self.checker.audit(node)
        });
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

    fn event(&mut self, event: Event) -> Result<(), Failure> {
        let start = usize::from(event.node);
        match event.what {
            What::Arrive { packet, from, socket } => {
                self.counts.events += 1;
                self.arrive(start, packet, from, socket);
                Ok(())
            }
            What::Turn if self.nodes[start].as_ref().is_some_and(|node| node.wake == Some(event.at)) => {
                self.turn(start)
            }
            What::Turn => Ok(()),
        }
    }

    fn arrive(&mut self, start: usize, packet: PacketId, from: u16, socket: u8) {
        let Some(node) = &mut self.nodes[start] else { return self.packets.release(packet) };
        let bytes = self.packets.bytes(packet);
        if node.arrive(usize::from(socket), from, packet, bytes.len()) {
            let at = node.busy_until;
            return self.wake(start, at);
        }
        self.counts.overflowed += 1;
        let me = node.me;
        if self.story.is_told()
            && let Ok(packet) = Packet::parse(&self.unsealed(packet))
        {
            self.story.tell(self.now, format_args!("    buffer of {me} is full: lost {packet}"));
        }
        self.packets.release(packet);
    }

    fn turn(&mut self, start: usize) -> Result<(), Failure> {
        let Some(mut node) = self.nodes[start].take() else { return Ok(()) };
        node.wake = None;
        let turned = node.turn(self.now, &mut self.packets, &mut self.streams, &mut self.counts.refused);
        let origin = Origin { start, address: node.address, place: node.place, me: node.me };
        for (to, packet) in core::mem::take(&mut node.passed_on) {
            self.pass_on(origin, to, packet);
        }
        // It is in its place again whatever happens, so that a failure can tell how it stands.
        let result = turned.and_then(|()| {
            self.counts.events += 1;
            self.act(start, &mut node)
        });
        let stop = node.driver.out.stopping();
        let next = node.next(&self.streams);
        let at_once = next.is_some_and(|next| next <= node.busy_until);
        self.nodes[start] = Some(node);
        match result? {
            AfterTurn::Dead { power } => self.bury(start, power),
            AfterTurn::Alive => match (stop, next) {
                (Some(stop), _) => self.ends(start, stop),
                (None, Some(next)) => {
                    let late = if self.late > 0 && !at_once { self.chance.below(self.late) } else { 0 };
                    self.wake(start, next + late);
                    Ok(())
                }
                (None, None) => Ok(()),
            },
        }
    }

    /// Does what a node's turn wants done: makes durable what must be, sends, prints.
    fn act(&mut self, start: usize, node: &mut Node) -> Result<AfterTurn, Failure> {
        let me = node.me;
        let mut admitted = None;
        for notice in &node.driver.out.take_notices() {
            match notice {
                Notice::Member { how, .. } => admitted = Some(*how),
                Notice::Campaign { .. } => self.counts.campaigns += 1,
                _ => {}
            }
            if matches!(notice, Notice::Moved { .. } | Notice::Blank) {
                node.bond.leave(me);
            }
            self.tell(format_args!("    {me}: {notice}"));
        }
        let doom = self.doom(node);
        if let Some(Crash { moment, power, .. }) = doom {
            let how = if power { "loses power" } else { "crashes" };
            self.tell(format_args!("--- {me} {how}: {moment:?}"));
        }
        let left = self.persist_and_send(start, node, doom)?;
        if left != AfterTurn::Alive {
            return Ok(left);
        }
        if let Some(how) = admitted {
            let checked = self.checker.admit(node, how);
            self.found(checked)?;
        }
        node.end_turn();
        let output = node.driver.out.output();
        let printed = output.joined(node.actor.send_buffer());
        output.printed(node.actor.send_buffer());
        if let Actor::Learner(learner) = &node.actor
            && !node.prints
            && let Some(log) = self.checker.log(node.driver.out.log_id())
        {
            let oldest = Position { instance: learner.begins(), ..Position::START };
            node.printed = log.delivery.output_before(node.view.from.unwrap_or(oldest));
        }
        if !printed.is_empty() {
            let checked = self.checker.printed(node, &printed);
            self.found(checked)?;

            node.prints = true;
        }
        node.bond.keep(me, node.driver.out.log_id(), holds(node))?;
        let checked = self.checker.turned(node, &self.streams);
        self.found(checked)?;
        self.account(node)?;
        Ok(AfterTurn::Alive)
    }

    /// Ends processes as SIGTERM does.
    pub(crate) fn end(&mut self, who: Who) -> Result<(), Failure> {
        for start in 0..self.nodes.len() {
            if let Some(mut node) = self.nodes[start].take_if(|node| who.is(node.me)) {
                node.driver.out.farewell();
                let sent = self.persist_and_send(start, &mut node, None);
                self.nodes[start] = Some(node);
                sent?;
                self.bury(start, false)?;
            }
        }
        Ok(())
    }

    /// Gives the driver a disk and a network, either of which `doom` may cut short.
    fn persist_and_send(
        &mut self,
        start: usize,
        node: &mut Node,
        doom: Option<Crash>,
    ) -> Result<AfterTurn, Failure> {
        let me = node.me;
        let origin = Origin { start, address: node.address, place: node.place, me };
        let moment = doom.map_or(Moment::Now, |doom| doom.moment);
        let (local, held) = (node.clock.local(self.now), node.actor.send_buffer());
        let (driver, journal) = (&mut node.driver, &mut node.journal);
        let durable = journal.is_some();
        let shadow = durable.then(|| self.storage.shadows.remove(&me.id)).flatten();
        let shadow = RefCell::new(shadow.unwrap_or_default());
        let mut slow = self.slow_turns.iter().rev().find(|(who, _)| who.is(me)).map_or(0, |(_, time)| *time);
        let mut overdrawn = false;
        let persist = |frame: &mut Frame| {
            let journal = journal.as_mut().ok_or(())?;
            match moment {
                Moment::BeforeWriting => return Err(()),
                Moment::BeforeSyncing => journal.medium.dies_before_sync = true,
                _ => {}
            }
            let result = journal.commit(frame);
            let is_full = result.as_ref().is_err_and(|error| error.kind() == ErrorKind::StorageFull);
            overdrawn = is_full && frame.contents().meets(Range::new(0, u64::MAX));
            let disk = &mut journal.medium;
            disk.take_synced(|_, bytes| shadow.borrow_mut().synced(bytes));
            slow += disk.take_time();
            result.map_err(|_| ())
        };
        let mut sent = Ok(());
        let persisted = driver.persist_then_send(local, held, persist, |outgoing| {
            let leave = match moment {
                Moment::Now => usize::MAX,
                Moment::WhileSending => self.chance.below(outgoing.packets() as u64 + 1) as usize,
                _ => 0,
            };
            let packets = outgoing
                .transmits()
                .flat_map(|run| run.bytes.chunks(run.segment).map(move |bytes| (run, bytes)));
            sent = packets.take(leave).try_for_each(|(run, bytes)| {
                let copies = self.conditions.unicast.then_some(run.recipients);
                self.send(
                    origin,
                    (run.to, copies),
                    bytes,
                    (durable.then(|| shadow.borrow()).as_deref(), &node.evidence),
                )
            });
        });
        if durable {
            self.storage.shadows.insert(me.id, shadow.into_inner());
        }
        node.busy_until += slow;
        sent?;
        hold!(!overdrawn, Bounds, "{me} has accepted more than its full disk can take");
        match (persisted, doom) {
            (_, Some(Crash { power, .. })) => Ok(AfterTurn::Dead { power }),
            (Err(()), None) => {
                self.tell(format_args!("--- {me} ends: its disk fails"));
                Ok(AfterTurn::Dead { power: false })
            }
            (Ok(()), None) => Ok(AfterTurn::Alive),
        }
    }

    /// How a process is to crash in this turn, if it is, and the turn is one that does something.
    fn doom(&mut self, node: &mut Node) -> Option<Crash> {
        let at = self.doomed.iter().position(|crash| crash.who.is(node.me))?;
        let sends = !node.driver.out.is_empty();
        let writes = node.driver.out.journal().is_some_and(|frame| frame.wanted());
        let acts = match self.doomed[at].moment {
            Moment::BeforeWriting | Moment::BeforeSyncing if node.journal.is_some() => writes,
            _ => sends,
        };
        acts.then(|| self.doomed.remove(at))
    }

    fn ends(&mut self, start: usize, stop: Stop) -> Result<(), Failure> {
        let Some(node) = &self.nodes[start] else { return Ok(()) };
        let (who, log) = (node.me, node.driver.out.log_id());
        self.tell(format_args!("--- {who} ends: {stop:?}"));
        let of = |stream: &&Stream| stream.client == who.id;
        let own = |stream: &&Stream| stream.incarnation == who.incarnation;
        match stop {
            Stop::Moved => return self.leaves(start),
            Stop::Done => {
                let stream = self.streams.iter().position(|stream| of(&stream) && own(&stream));
                let all = stream
                    .is_some_and(|stream| self.checker.delivered(log, stream) == self.streams[stream].values);
                hold!(all || self.checker.is_suspended(), Acknowledged, "{who} was told that all is decided");
            }
            Stop::Superseded => {
                let session = self.streams.iter().find(|s| of(s) && own(s)).map(|stream| stream.session);
                let later = self.streams.iter().filter(of).any(|s| Some(s.session) > session);
                hold!(later, TotalOrder, "nobody took the place of {who}");
            }
            Stop::Ended if self.checker.log(log).is_some_and(|log| log.delivery.has_expired(who.id)) => {}
            Stop::SameId { .. } => {
                hold!(self.conditions.doubles, TotalOrder, "{who} ends, and it is the only one of its id");
            }
            Stop::OtherLog { .. } => {
                let beyond = self.budget.is_exceeded();
                hold!(beyond, TotalOrder, "{who} ends: {stop:?}, and a majority remembers");
            }
            Stop::Trimmed { next, .. } => {
                let trimmed = self.checker.log(log).map_or(0, |log| log.trimmed(next));
                hold!(
                    2 * trimmed > self.acceptors.len() || self.checker.is_suspended(),
                    Acknowledged,
                    "{who} ends: {stop:?}, but only {trimmed} acceptors have trimmed that"
                );
            }
            _ => {
                hold!(self.checker.is_suspended(), TotalOrder, "{who} ends: {stop:?}");
            }
        }
        self.ended.push(Ended { who, stop });
        self.bury(start, false)?;
        if stop == Stop::Done && who.id == MIGRATION { self.commanded() } else { Ok(()) }
    }
}
