//! Restarts of an acceptor from a copy of its disk, while the acceptor itself runs on.
//!
//! A cluster survives only a few damaged disks, and takes long to recover from each. A copy can be
//! damaged at any moment, so a run tries recovery many times more often.

use super::World;
use crate::check::{Checked, CheckedLog};
use crate::disk::Disk;
use crate::failure::hold;
use crate::network::Who;
use paxos_core::journal::{Frame, Journal, LogFault, Owner};
use paxos_core::limits::READ_INSTANCES;
use paxos_core::protocol::acceptor::Acceptor;
use paxos_core::protocol::safety::memory::Memory;
use wire::{ProcessId, Range, Role};

impl World {
    /// Flips this many bits in a copy of each disk, and checks what an acceptor recovers from it.
    pub(crate) fn rehearse(&mut self, who: Who, bits: u64) -> Checked {
        for start in self.hosts_of(who) {
            if !self.checker.is_suspended() {
                let checked = self.rehearse_one(start, bits);
                self.found(checked)?;
            }
        }
        Ok(())
    }

    fn rehearse_one(&mut self, start: usize, bits: u64) -> Checked {
        let Some(process) = &mut self.processes[start] else { return Ok(()) };
        let is_ahead = process.is_acceptor_ahead();
        let Some(mut disk) = process.disk().filter(|_| !is_ahead).cloned() else { return Ok(()) };
        let Some(role) = process.role(Role::Acceptor) else { return Ok(()) };
        // Its stamp would make the next start distrust an old copy too.
        let is_spoiled = self.lone_reverts.has_spoiled_life(role.me.id, role.actor);
        let Some(original) = role.member().filter(|one| !one.has_outdated_life() && !is_spoiled) else {
            return Ok(());
        };
        let (me, address, log_id, blind_until) =
            (role.me, role.address, original.log_id(), original.blind_until());
        disk.full = false;
        disk.forget_failed();
        disk.lose_power(&mut self.chance);
        if bits > 0 {
            disk.rot(bits, &mut self.chance);
        } else if disk.reuses_segments() {
            disk = self.tear_a_write(me, disk.clone()).unwrap_or(disk);
        }
        self.count_disk_events(&mut disk);
        let is_damaged = bits > 0 || self.was_damaged(me.id);
        let setup = self.setup(me, address);
        let (Some(log), Some(shadow)) = (self.checker.log(log_id), self.storage.shadows.get(&me.id)) else {
            return Ok(());
        };

        // Recovery writes to the disk, so the second start finds something else than the first.
        for _ in 0..1 + u64::from(bits > 0) {
            let mut memory = Memory::default().with_cache(setup.sizes.cache);
            let opened = Journal::open(
                disk,
                Owner { cluster: self.cluster, acceptor: me.id },
                self.chance.draw(),
                &mut memory,
            );
            let Ok((mut journal, report)) = opened else {
                hold!(false, Memory, "{me} could not open its log after a restart");
                return Ok(());
            };
            if report.lost() {
                hold!(is_damaged, Memory, "{me} would lose its log without a cause: {:?}", report.damage);
                hold!(
                    memory.life() == 0 && memory.remains().until == 0,
                    Memory,
                    "{me} would trust a part of a lost log"
                );
                return Ok(());
            }
            let alarm = report.damage.iter().find(|damage| !matches!(damage.what, LogFault::TornTail { .. }));
            hold!(
                is_damaged || alarm.is_none(),
                Memory,
                "{me} would report damage to a healthy disk: {alarm:?}"
            );
            shadow.recalled(me, &memory)?;
            check_old_batches(me, log, &mut journal, memory.only_on_disk(), is_damaged)?;
            let twin = Acceptor::remembering(setup.clone(), memory);
            shadow.check_membership(me, twin.state().membership())?;
            log.check_complete(me, &twin, 0)?;
            log.audit(me, &twin)?;
            let (blind, same_log) = (twin.blind_until(), twin.log_id() == log_id);
            hold!(
                same_log && (blind == blind_until || is_damaged),
                Memory,
                "{me} is blind below {blind_until}, and would be blind below {blind} after a restart"
            );
            disk = journal.into_medium();
            disk.lose_power(&mut self.chance);
        }
        Ok(())
    }

    /// Appends frames that say nothing until the power fails. Few crashes hit a long frame or a new
    /// header by themselves. `None`: the log does not open whole.
    fn tear_a_write(&mut self, me: ProcessId, disk: Disk) -> Option<Disk> {
        let owner = Owner { cluster: self.cluster, acceptor: me.id };
        let opened = Journal::open(disk, owner, 0, &mut Memory::default());
        let (mut journal, _) = opened.ok().filter(|(_, report)| !report.lost())?;
        let mut frame = Frame::with_capacity(0);
        (0..self.chance.between(12, 120)).for_each(|_| frame.decided(0));
        let whole = self.chance.below(4);
        for written in 0..=whole {
            journal.medium.dies_before_sync = written == whole;
            let _ = journal.commit(&mut frame.clone()); // the last one fails
        }
        let mut disk = journal.into_medium();
        disk.lose_power(&mut self.chance);
        Some(disk)
    }
}

/// A disk returns the chosen batch of each old instance. Only a damaged one may return nothing.
fn check_old_batches(
    me: ProcessId,
    log: &CheckedLog,
    journal: &mut Journal<Disk>,
    old: Range,
    is_damaged: bool,
) -> Checked {
    for first in (old.first..old.until).step_by(READ_INSTANCES as usize) {
        let until = old.until.min(first + READ_INSTANCES);
        let batches = journal.read(Range::new(first, until));
        for instance in first..until {
            let read = batches.get(instance).map(|(_, batch)| batch);
            let is_right = read == log.batches.chosen(instance) || read.is_none() && is_damaged;
            hold!(is_right, Memory, "{me} would not read from its disk what instance {instance} chose");
        }
    }
    Ok(())
}
