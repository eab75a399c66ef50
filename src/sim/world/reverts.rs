//! Disks that go back to snapshots, and the operator who looks after their cluster (invariants 34
//! and 40).

use super::World;
use super::lone_reverts::Snapshot;
use crate::check::Checked;
use crate::check::reverts::{DecidedLog, Dissenters};
use crate::disk::Disk;
use crate::failure::{Failure, hold};
use crate::network::Who;
use crate::process::{Actor, LearnerView, RoleView};
use crate::script::DiskFate;
use paxos_core::journal::Owner;
use paxos_core::protocol::acceptor::Acceptor;
use paxos_core::protocol::safety::output::LineOutput;
use paxos_core::protocol::safety::value_list::Position;
use paxos_core::protocol::{Nanos, Stop};
use std::collections::{BTreeMap, BTreeSet};
use wire::{Packet, Role};

#[derive(Default)]
pub(super) struct Reverts {
    dissenters: Dissenters,
    /// What the disks held before the first of them went back.
    former: Option<DecidedLog>,
    /// By learner: its output has that log below this instance.
    seen_until: BTreeMap<u16, u64>,
    /// By learner: what it stores with its output.
    bookmarks: BTreeMap<u16, (Position, Option<u64>)>,
    learners_resume: bool,
    /// The acceptors that have learned from a peer that their disks went back.
    pub objected: BTreeSet<u16>,
}

impl Reverts {
    pub fn note_output(&mut self, learner: u16, output: &LineOutput) {
        self.bookmarks.extend(output.position.map(|position| (learner, (position, output.checksum))));
    }

    /// Lets a learner that starts now resume, if learners do that. Returns its stored checksum.
    pub fn resume(&mut self, learner: u16, view: &mut LearnerView) -> Option<(Position, u64)> {
        let seen_until = self.seen_until.remove(&learner);
        let (position, checksum) = self.bookmarks.get(&learner).copied().filter(|_| self.learners_resume)?;
        view.from = Some(position);
        // Nobody can check a bare position.
        let seen_until = seen_until.filter(|_| position.digest != 0 || checksum.is_some());
        self.seen_until.extend(seen_until.map(|until| (learner, until.min(position.instance + 1))));
        Some((position, checksum?))
    }

    /// Whether a replica may end for this reason, because disks went back.
    pub fn explains(&self, stop: Stop) -> bool {
        self.former.is_some()
            && matches!(stop, Stop::SetBack | Stop::Conflict { .. } | Stop::Misplaced { .. })
    }
}

impl World {
    pub(crate) fn let_learners_resume(&mut self) {
        self.reverts.learners_resume = true;
    }

    /// Remembers the log, and how much of it each learner has seen, before the first disk goes
    /// back.
    pub(super) fn note_what_was_seen(&mut self) -> Checked {
        if self.reverts.former.is_some() {
            return Ok(());
        }
        let mut former = DecidedLog::default();
        for id in self.acceptors.clone() {
            former.merge(self.decided_log(id)?);
        }
        // A position from before a migration says nothing about this log.
        let log_id = self.checker.current().id;
        self.reverts.bookmarks.retain(|_, (position, _)| position.log_id == log_id);
        let stored = self.reverts.bookmarks.iter().map(|(id, (position, _))| (*id, position.instance + 1));
        let running = self.alive().filter_map(|role| match role.actor {
            Actor::Learner(learner) => Some((role.me.id, learner.delivered_until())),
            _ => None,
        });
        (self.reverts.seen_until, self.reverts.former) = (stored.chain(running).collect(), Some(former));
        Ok(())
    }

    /// Waits until each client and learner has ended, or is level with the acceptors.
    ///
    /// # Errors
    /// When one still waits at `end`, or a learner has gone on behind values that the log has lost.
    pub(crate) fn await_followers(&mut self, end: Nanos) -> Checked {
        self.until(end, |world| world.stranded().is_none())?;
        if let Some(role) = self.stranded().filter(|_| !self.awaits_recovery()) {
            hold!(false, SeenLog, "{} neither follows the log nor ends", role.me);
        }
        let Some(former) = self.reverts.former.clone() else { return Ok(()) };
        let mut log = DecidedLog::default();
        for id in self.acceptors.clone() {
            let held = self.decided_log(id)?;
            if !held.is_whole() {
                return Ok(()); // A learner may have found nothing left to compare.
            }
            log.merge(held);
        }
        let seen_until = &self.reverts.seen_until;
        let mut learners = self.alive().map(|role| role.me).filter(|me| me.role == Role::Learner);
        learners.try_for_each(|me| {
            log.check_continues(&former, me, seen_until.get(&me.id).map_or(0, |until| *until))
        })
    }

    /// Whether several disks have gone back, and so many acceptors know it that the others cannot help them to
    /// rejoin. The cluster then rightly waits for its operator.
    pub(crate) fn awaits_recovery(&self) -> bool {
        let whole = self.whole_acceptors();
        self.reverts.former.is_some()
            && 2 * whole.len() <= self.acceptors.len()
            && self.reverts.objected.iter().any(|id| !whole.contains(id))
    }

    fn stranded(&self) -> Option<RoleView<'_>> {
        let end = self.alive().filter_map(|role| Some(role.member()?.complete_until())).max()?;
        self.alive().find(|role| match role.actor {
            Actor::Client(client) => client.progress().decided < client.progress().offered,
            Actor::Learner(learner) => {
                let starts_beyond = role
                    .view
                    .from
                    .is_some_and(|from| from.log_id == learner.log_id() && from.instance >= end);
                learner.delivered_until() != end || starts_beyond
            }
            _ => false,
        })
    }

    /// A snapshot of a running machine has what a power cut would leave.
    pub(crate) fn take_snapshot(&mut self, id: u16) -> Checked {
        let mut disk = self.copy_disk(id)?;
        disk.forget_failed();
        disk.lose_power(&mut self.chance);
        let mut shadow = self.storage.shadows.get(&id).cloned().unwrap_or_default();
        disk.clone().take_synced(|synced, bytes| shadow.synced(synced.segment, bytes));
        let volumes = self.storage.volumes.get(&id).cloned().unwrap_or_default();
        self.lone_reverts.snapshots.insert(id, Snapshot { disk, shadow, volumes });
        Ok(())
    }

    /// Tells the checker if this acceptor has just started beside a majority with another order.
    pub(super) fn note_revert(&mut self, id: u16) -> Checked {
        self.count("disk reverted");
        let (own, mut differences) = (self.decided_log(id)?, Vec::new());
        for peer in self.serving_acceptors() {
            differences.extend(self.decided_log(peer)?.difference(&own));
        }
        if 2 * differences.len() > self.acceptors.len() {
            self.count("started with another order");
            let started =
                self.alive().map(|role| role.me).find(|me| (me.role, me.id) == (Role::Acceptor, id));
            self.reverts.dissenters.0.extend(started.zip(differences.into_iter().min()));
        }
        Ok(())
    }

    pub(super) fn check_dissent(&self, packet: &Packet<'_>) -> Checked {
        self.reverts.dissenters.check(packet, || self.trimmed_until())
    }

    /// How far any acceptor has trimmed. A difference below that may have been beyond all comparison.
    fn trimmed_until(&self) -> u64 {
        self.alive().filter_map(|role| Some(role.member()?.store().kept_from())).max().unwrap_or(0)
    }

    /// Restarts the servers that end, until all acceptors serve equally long logs. Returns whether that
    /// was in time.
    ///
    /// # Errors
    /// When those logs differ.
    pub(crate) fn await_one_order(&mut self, end: Nanos) -> Result<bool, Failure> {
        let begun = self.now;
        loop {
            self.until(self.now + self.conditions.suspect, |_| false)?;
            if self.is_level() {
                break;
            } else if self.now >= end {
                return Ok(self.awaits_recovery());
            }
            self.restart_ended_servers()?;
            if self.now > begun.midpoint(end) {
                self.settle_dispute()?;
            }
        }
        let mut logs: Vec<(u16, DecidedLog)> = Vec::new();
        for id in self.acceptors.clone() {
            let log = self.decided_log(id)?;
            for (other, earlier) in &logs {
                let at = log.difference(earlier).filter(|at| *at >= self.trimmed_until());
                hold!(at.is_none(), PeersOrder, "acceptors {other} and {id} serve two batches for {at:?}");
            }
            logs.push((id, log));
        }
        Ok(true)
    }

    fn is_level(&self) -> bool {
        let ends = Vec::from_iter(self.alive().filter_map(|role| Some(role.member()?.complete_until())));
        self.serving_acceptors().len() == self.acceptors.len()
            && ends.iter().all(|end| *end == ends[0])
            && self.leaders().next().is_some()
    }

    /// A host sets a contradicted log aside. After a conflict the operator does that.
    fn restart_ended_servers(&mut self) -> Checked {
        for id in self.acceptors.clone() {
            if self.is_running(Role::Acceptor, Some(id)) {
                continue;
            }
            let who = Who { role: Role::Acceptor, id: Some(id) };
            let last = self.ended.iter().rfind(|ended| who.is(ended.who)).map(|ended| ended.stop);
            let event = match last {
                Some(Stop::Contradicted { .. }) => Some("contradicted log set aside"),
                Some(Stop::Conflict { .. }) => Some("conflicting log moved away"),
                _ => None,
            };
            event.into_iter().for_each(|event| self.count(event));
            self.restart(Role::Acceptor, id, event.map_or(DiskFate::Same, |_| DiskFate::Empty))?;
        }
        if self.is_running(Role::Proposer, None) {
            Ok(())
        } else {
            self.restart(Role::Proposer, 1, DiskFate::Same)
        }
    }

    /// Trimmed logs may share too little for a majority to contradict one. Then the operator empties it.
    fn settle_dispute(&mut self) -> Checked {
        let (serving, mut is_trimmed) = (self.serving_acceptors(), false);
        for id in self.acceptors.clone() {
            is_trimmed |= !self.decided_log(id)?.is_whole();
        }
        let disputed = self.acceptors.iter().copied().find(|id| !serving.contains(id));
        let Some(id) =
            disputed.filter(|_| is_trimmed && 2 * self.whole_acceptors().len() > self.acceptors.len())
        else {
            return Ok(());
        };
        self.count("disputed log moved away");
        self.crash(Who { role: Role::Acceptor, id: Some(id) }, false)?;
        self.restart(Role::Acceptor, id, DiskFate::Empty)
    }

    /// Those that serve their log, and lack nothing that they have lost. Only these make a majority.
    fn whole_acceptors(&self) -> Vec<u16> {
        let is_whole = |one: &Acceptor| one.serves_log() && one.complete_until() >= one.blind_until();
        let whole = self.alive().filter(|role| matches!(role.actor, Actor::Acceptor(one) if is_whole(one)));
        whole.map(|role| role.me.id).collect()
    }

    fn serving_acceptors(&self) -> Vec<u16> {
        let serving =
            self.alive().filter(|role| matches!(role.actor, Actor::Acceptor(one) if one.serves_log()));
        serving.map(|role| role.me.id).collect()
    }

    fn decided_log(&mut self, id: u16) -> Result<DecidedLog, Failure> {
        Ok(DecidedLog::read(self.copy_disk(id)?, Owner { cluster: self.cluster, acceptor: id }))
    }

    fn copy_disk(&mut self, id: u16) -> Result<Disk, Failure> {
        let start = self.hosts_of(Who { role: Role::Acceptor, id: Some(id) }).pop();
        let running = start.and_then(|start| self.processes[start].as_mut()?.disk().cloned());
        running.map_or_else(|| self.storage.shelved(id).cloned(), Ok)
    }
}
