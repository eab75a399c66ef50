//! The disks of the acceptors: between two starts they are here.

use super::World;
use super::volumes::HostVolumes;
use crate::check::Checked;
use crate::check::durable::Shadow;
use crate::disk::Disk;
use crate::failure::{Failure, hold};
use crate::network::Who;
use crate::process::Process;
use crate::script::{DiskFate, DiskTrouble};
use paxos_core::journal::{Journal, LogFault, Owner, verify};
use paxos_core::limits::MS;
use paxos_core::node::DiskJob;
use paxos_core::protocol::safety::memory::Memory;
use paxos_core::protocol::safety::quorum::Acceptors;
use paxos_core::protocol::{MembershipOrigin, Nanos};
use std::collections::{BTreeMap, BTreeSet};
use wire::{ProcessId, Role};

/// All disks. That of the other host of a node has the key [`super::hosts::other_disk`].
pub(crate) struct Storage {
    /// Whether acceptors keep logs on disks.
    pub durable: bool,
    pub segment_len: u64,
    pub has_large_sectors: bool,
    /// The disks of the acceptors that are down, by id.
    disks: BTreeMap<u16, Disk>,
    /// By acceptor: its disk, while it runs without it.
    aside: BTreeMap<u16, Aside>,
    /// By acceptor: when its disk was mounted again.
    mounted: BTreeMap<u16, Nanos>,
    /// Acceptors whose disk holds all that they ever said. One that asks the others whether its
    /// memory counts has lost nothing yet.
    intact: BTreeSet<u16>,
    /// Acceptors whose disk was damaged at some time, each with whether that was after its last start.
    damaged: BTreeMap<u16, bool>,
    /// By acceptor: what its disk holds for good.
    pub shadows: BTreeMap<u16, Shadow>,
    /// Acceptors that have lost a log or its volume, and have been no member since.
    with_past: BTreeSet<u16>,
    pub(super) volumes: BTreeMap<u16, HostVolumes>,
    pub(super) slow: Vec<(Who, Nanos)>,
}

impl Storage {
    /// The acceptors of another cluster have disks of their own.
    pub fn replace(&mut self) {
        *self = Storage { slow: core::mem::take(&mut self.slow), ..self.emptied() };
    }

    /// Empty and quick disks of the same kind.
    pub(super) fn emptied(&self) -> Storage {
        let Storage { durable, segment_len, has_large_sectors, .. } = *self;
        Storage { durable, segment_len, has_large_sectors, ..Storage::default() }
    }

    /// The disk of an acceptor that is down.
    pub fn shelved(&mut self, id: u16) -> Result<&mut Disk, Failure> {
        self.disks
            .get_mut(&id)
            .ok_or_else(|| Failure::Script(format!("acceptor {id} has no disk, or it runs")))
    }

    /// Whether the disk of this acceptor holds all that it ever said.
    pub fn is_intact(&self, id: u16) -> bool {
        self.intact.contains(&id)
    }

    /// The host of this acceptor is gone, with all its disks.
    pub fn forget(&mut self, id: u16) {
        self.disks.remove(&id);
        self.aside.remove(&id);
        self.volumes.remove(&id);
        self.intact.remove(&id);
        self.with_past.remove(&id);
        self.damaged.remove(&id);
        self.shadows.remove(&id);
    }

    /// Only one acceptor keeps a disk, which a tool has rewritten.
    pub fn keep_only(&mut self, id: u16, disk: Disk) {
        let (shadow, damaged) = (self.shadows.remove_entry(&id), self.damaged.remove_entry(&id));
        self.replace();
        self.disks.insert(id, disk);
        self.shadows.extend(shadow);
        self.damaged.extend(damaged);
    }

    /// Returns a copy of the disk of an acceptor that is down, and takes the record of what it holds.
    pub(super) fn take(&mut self, id: u16) -> Result<DetachedDisk, Failure> {
        Ok(DetachedDisk {
            disk: self.shelved(id)?.clone(),
            shadow: self.shadows.remove(&id).unwrap_or_default(),
            damaged: self.damaged.get(&id).copied(),
        })
    }

    /// Gives a host what [`Storage::take`] has returned.
    pub(super) fn give(&mut self, key: u16, DetachedDisk { disk, shadow, damaged }: DetachedDisk) {
        self.disks.insert(key, disk);
        self.shadows.insert(key, shadow);
        self.damaged.extend(damaged.map(|is_fresh| (key, is_fresh)));
    }

    /// The disks of two hosts change places.
    pub fn swap(&mut self, keys: [u16; 2]) {
        fn swap<T>(map: &mut BTreeMap<u16, T>, [one, other]: [u16; 2]) {
            let taken = [(other, map.remove(&one)), (one, map.remove(&other))];
            map.extend(taken.into_iter().filter_map(|(key, value)| Some((key, value?))));
        }
        swap(&mut self.disks, keys);
        swap(&mut self.aside, keys);
        swap(&mut self.volumes, keys);
        swap(&mut self.damaged, keys);
        swap(&mut self.shadows, keys);
        self.intact.retain(|key| !keys.contains(key));
        self.with_past.retain(|key| !keys.contains(key));
    }

    /// Copies the disk of an acceptor that is down.
    pub fn copy(&mut self, from: u16, to: u16) {
        self.disks.extend(self.disks.get(&from).map(|disk| (to, disk.clone())));
        self.shadows.extend(self.shadows.get(&from).map(|shadow| (to, shadow.clone())));
        self.damaged.extend(self.damaged.get(&from).map(|is_fresh| (to, *is_fresh)));
    }
}

/// A disk that moves to another host, with what [`Storage`] knows about it.
pub(super) struct DetachedDisk {
    pub disk: Disk,
    shadow: Shadow,
    damaged: Option<bool>,
}

/// A disk that is not mounted, and what it holds for good.
struct Aside {
    disk: Disk,
    shadow: Shadow,
    /// See [`Storage::intact`].
    intact: bool,
    /// The acceptor became a member without it, so that it lacks something now.
    replaced: bool,
}

impl Default for Storage {
    fn default() -> Storage {
        Storage {
            durable: false,
            segment_len: 1 << 20,
            has_large_sectors: false,
            disks: BTreeMap::new(),
            aside: BTreeMap::new(),
            mounted: BTreeMap::new(),
            intact: BTreeSet::new(),
            damaged: BTreeMap::new(),
            shadows: BTreeMap::new(),
            with_past: BTreeSet::new(),
            volumes: BTreeMap::new(),
            slow: Vec::new(),
        }
    }
}

impl World {
    /// Opens an acceptor's log, as its process does when it starts.
    pub(super) fn open(&mut self, me: ProcessId, key: u16) -> Result<(Journal<Disk>, Memory), Failure> {
        let owner = Owner { cluster: self.cluster, acceptor: me.id };
        let storage = &mut self.storage;
        let mut disk = match storage.disks.remove(&key) {
            Some(disk) => disk,
            None => Disk::new(storage.segment_len),
        };
        disk.has_large_sectors |= storage.has_large_sectors;
        // Whoever starts it has looked after its disk.
        (disk.full, disk.fails_after) = (false, None);
        disk.slow = storage.slow.iter().rev().find(|(who, _)| who.is(me)).map_or(0, |(_, time)| *time);
        let verdict = self.verify_disk(me, key, &mut disk)?;
        let mut memory = Memory::default().with_cache(self.conditions.sizes.cache);
        let (mut journal, report) = match Journal::open(disk, owner, self.chance.draw(), &mut memory) {
            Ok(opened) => opened,
            Err(error) => {
                hold!(false, Memory, "{me} cannot open its own log: {error}");
                unreachable!("the claim above does not hold");
            }
        };
        hold!(
            verdict.is_none_or(|is_lost| is_lost == report.lost()),
            LostData,
            "`log verify` and {me} disagree"
        );
        if report.lost() {
            self.count("log set aside");
        }
        let storage = &mut self.storage;
        let (aside, has_begun) = (storage.aside.get(&key), self.budget.has_begun());
        let volumes = storage.volumes.entry(key).or_default();
        // Until a value is accepted, the operator deletes the marker.
        if has_begun {
            volumes.claim(&mut memory);
        }
        let is_unmounted = has_begun && aside.is_some_and(|aside| !aside.replaced);
        if report.lost() || is_unmounted {
            storage.with_past.insert(key);
        }
        let shadow = storage.shadows.entry(key).or_default();
        shadow.open(journal.epoch);
        journal.medium.take_synced(|synced, bytes| shadow.synced(synced.segment, bytes));
        shadow.recovered(&mut journal.medium);
        journal.medium.take_time(); // a process that starts is not late
        let damaged = storage.damaged.get_mut(&key).map(core::mem::take);
        // Damage costs values, but what was promised and accepted is known, or all counts as lost.
        if damaged.is_none() || !report.lost() && !self.checker.is_suspended() {
            shadow.recalled(me, &memory)?;
        }
        if damaged.is_none() {
            let lost = journal.missing(memory.only_on_disk());
            hold!(lost.is_empty(), Memory, "{me} cannot read from its disk what was decided: {lost:?}");
            let alarm = report.damage.iter().find(|damage| !matches!(damage.what, LogFault::TornTail { .. }));
            hold!(alarm.is_none(), Memory, "{me} reports damage to a healthy disk: {alarm:?}");
        }
        let has_cause = damaged == Some(true);
        hold!(
            has_cause || !report.lost(),
            Memory,
            "{me} has lost its log without a cause: {:?}",
            report.damage
        );
        for finding in &report.damage {
            self.story.tell(self.now, format_args!("    {me}: {finding}"));
        }
        self.count_disk_events(&mut journal.medium);
        Ok((journal, memory))
    }

    /// Runs `paxos log verify` on a disk that was just damaged, and does what the start will advise where
    /// it cannot go on by itself. Returns whether the log is lost.
    fn verify_disk(&mut self, me: ProcessId, key: u16, disk: &mut Disk) -> Result<Option<bool>, Failure> {
        if self.storage.damaged.get(&key) != Some(&true) {
            return Ok(None);
        }
        if disk.has_unreadable_file() {
            // A start need not read old segments, but one that succeeds must have forgotten nothing.
            let (owner, mut memory) = (Owner { cluster: self.cluster, acceptor: me.id }, Memory::default());
            if Journal::open(disk.clone(), owner, 0, &mut memory).is_ok() {
                self.storage.shadows.entry(key).or_default().recalled(me, &memory)?;
            }
            hold!(verify(disk).is_err(), LostData, "`log verify` overlooks a file that {me} cannot read");
            disk.move_unreadable_away();
            self.count("unreadable file moved away");
        }
        let is_lost = verify(disk).is_ok_and(|report| report.lost());
        // The acceptor cannot know that no value was accepted yet, but its operator does.
        if is_lost && !self.budget.has_begun() {
            *disk = disk.replaced();
            self.storage.shadows.remove(&key);
            return Ok(None);
        }
        Ok(Some(is_lost))
    }

    /// Invariant 29: an acceptor that has had a log becomes a member only of one that has a past, too.
    pub(super) fn check_founding(
        &mut self,
        me: ProcessId,
        key: u16,
        how: MembershipOrigin,
        log: u32,
    ) -> Checked {
        let is_empty = self.checker.log(log).is_none_or(|log| log.delivery.applied() == 0);
        let founds = self.storage.with_past.remove(&key) && how == MembershipOrigin::Founded && is_empty;
        hold!(!founds, LostData, "{me} has had a log, and founds an empty one");
        Ok(())
    }

    /// Lets the disk of this acceptor do a job. Returns how long its syncs took.
    pub(super) fn run_job(&mut self, id: u16, job: &mut DiskJob<Disk>) -> Nanos {
        let before = job.medium().written;
        job.run();
        if job.is_write() {
            self.note_write(id, job.medium().written - before);
        }
        self.note_synced(id, job.medium())
    }

    pub(super) fn note_write(&mut self, id: u16, bytes: u64) {
        if let Some(costs) = &mut self.round_costs {
            costs.writes.entry(id).or_default().push(bytes);
        }
    }

    /// Tells the checker what this acceptor's disk has made durable. Returns how long its syncs took.
    pub(super) fn note_synced(&mut self, id: u16, disk: &mut Disk) -> Nanos {
        let shadow = self.storage.shadows.entry(id).or_default();
        disk.take_synced(|synced, bytes| shadow.synced(synced.segment, bytes));
        self.count_disk_events(disk);
        disk.take_time()
    }

    pub(super) fn count_disk_events(&mut self, disk: &mut Disk) {
        disk.take_events().into_iter().for_each(|event| self.count(event));
    }

    /// Takes back the disk of an acceptor that ended.
    pub(super) fn shelve(&mut self, key: u16, mut disk: Disk, power_lost: bool) {
        disk.interrupt_deletion(&mut self.chance);
        disk.forget_failed();
        if power_lost {
            disk.lose_power(&mut self.chance);
        }
        self.storage.disks.insert(key, disk);
    }

    /// What becomes of the disk of an acceptor that does not run.
    pub(super) fn fate(&mut self, me: ProcessId, fate: DiskFate) -> Result<(), Failure> {
        let at = self.acceptor_at(me).expect("who has a disk is one of the acceptors");
        let storage = &mut self.storage;
        let Some(disk) = storage.disks.get_mut(&me.id) else {
            return Err(Failure::Script(format!("{me} has no disk, or it runs")));
        };
        let intact = storage.intact.remove(&me.id);
        self.members.has_lost |= self.members.subject.is_some();
        let volumes = storage.volumes.entry(me.id).or_default();
        match fate {
            DiskFate::Aside if storage.aside.contains_key(&me.id) => {}
            DiskFate::Aside => {
                volumes.mount_empty();
                let disk = core::mem::replace(disk, disk.replaced());
                let shadow = storage.shadows.remove(&me.id).unwrap_or_default();
                storage.aside.insert(me.id, Aside { disk, shadow, intact, replaced: false });
            }
            DiskFate::Back => {
                let Some(Aside { disk: former, shadow, intact, replaced }) = storage.aside.remove(&me.id)
                else {
                    return Ok(()); // it never was away
                };
                *disk = former;
                volumes.mount_former();
                storage.with_past.remove(&me.id);
                storage.mounted.insert(me.id, self.now);
                storage.shadows.insert(me.id, shadow);
                if intact && !replaced {
                    storage.intact.insert(me.id);
                }
                self.budget.set(at, replaced)?;
            }
            DiskFate::Same | DiskFate::Volume(_) => return Ok(()),
            DiskFate::Empty => {
                if self.budget.has_begun() {
                    volumes.delete_directory();
                }
                *disk = disk.replaced();
                storage.shadows.remove(&me.id);
                storage.with_past.remove(&me.id);
                self.budget.set(at, true)?;
            }
            DiskFate::Rotten(_) | DiskFate::Spoiled(..) => {
                // Bits flip in what the disk holds, not in what is still on its way there.
                disk.lose_power(&mut self.chance);
                let shadow = storage.shadows.entry(me.id).or_default();
                disk.take_synced(|synced, bytes| shadow.synced(synced.segment, bytes));
                match fate {
                    DiskFate::Rotten(bits) => disk.rot(bits, &mut self.chance),
                    DiskFate::Spoiled(file, fault) if disk.spoil(file, fault, &mut self.chance) => {}
                    _ => return Err(Failure::Script(format!("{me} has no such file"))),
                }
                storage.damaged.insert(me.id, true);
                self.budget.set(at, true)?; // until it has looked at its disk, and is whole
            }
            DiskFate::Older => {
                let snapshot = self.lone_reverts.snapshots.get(&me.id).map(|snapshot| snapshot.disk.clone());
                *disk = snapshot.ok_or_else(|| Failure::Script(format!("{me} has taken no snapshot")))?;
                storage.damaged.insert(me.id, true);
                // An instance may be chosen twice from now on, so only the checker of reverts applies.
                self.checker.suspend();
                self.budget.exceed();
            }
        }
        self.tell(format_args!("--- the disk of {me}: {fate:?}"));
        Ok(())
    }

    /// The disk of this acceptor no longer holds all that it has said.
    pub(super) fn note_lost_memory(&mut self, me: ProcessId) -> Checked {
        self.storage.intact.remove(&me.id);
        self.members.has_lost |= self.members.subject.is_some();
        self.budget.set(self.acceptor_at(me).expect("only acceptors have volumes"), true)
    }

    /// Whether a disk of this acceptor was ever damaged.
    pub(crate) fn was_damaged(&self, id: u16) -> bool {
        self.storage.damaged.contains_key(&id)
    }

    /// Whether this acceptor's disk is not mounted.
    pub(crate) fn is_disk_away(&self, id: u16) -> bool {
        self.storage.aside.contains_key(&id)
    }

    /// Whether others doubt the memory of this acceptor, or may soon, because it ran without its
    /// disk.
    pub(crate) fn is_in_doubt(&self, id: u16) -> bool {
        let (shadows, mounted) = (&self.storage.shadows, self.storage.mounted.get(&id));
        let doubted = || {
            let (at, own) = (self.acceptors.iter().position(|other| *other == id)?, shadows.get(&id)?);
            Some(self.members.subject.is_none() && shadows.values().any(|other| other.doubts(at, own)))
        };
        self.is_disk_away(id)
            || mounted.is_some_and(|mounted| self.now < mounted + 3_000 * MS)
            || doubted() == Some(true)
    }

    /// Whether this acceptor may start without its disk for a moment, although others are in doubt.
    /// Each of these must have enough witnesses that are in doubt, too.
    pub(crate) fn may_doubt(&self, id: u16) -> bool {
        if self.members.subject.is_some() {
            return self.may_lose(id); // a seal may name the life that it has without its disk
        }
        let shadows = &self.storage.shadows;
        let in_doubt = |id: &u16| self.is_in_doubt(*id);
        let witnesses = Acceptors::new(&self.acceptors).witnesses();
        self.acceptors.iter().enumerate().all(|(at, one)| {
            let vouch = |other: &&u16| {
                let both = shadows.get(other).zip(shadows.get(one));
                (**other == id || in_doubt(other)) && both.is_some_and(|(other, own)| other.vouches(at, own))
            };
            let others = || self.acceptors.iter().filter(|other| *other != one).filter(vouch);
            !self.is_disk_away(*one)
                && !self.budget.is_lost(at)
                && (*one == id || !in_doubt(one) || others().count() >= witnesses)
        })
    }

    /// Notes whether an acceptor is a member, and whether it is `whole`: blind nowhere. Returns
    /// whether it has lost its memory. An unmounted disk is not lost, unless the acceptor became a
    /// member without it.
    pub(super) fn lacks_memory(&mut self, id: u16, is_member: bool, whole: bool) -> bool {
        let storage = &mut self.storage;
        if whole && storage.durable {
            storage.intact.insert(id);
        } else if is_member {
            storage.intact.remove(&id); // it had to join anew, for its memory no longer counted
        }
        let replaced = storage.aside.get_mut(&id).is_none_or(|aside| {
            aside.replaced |= is_member;
            aside.replaced
        });
        !whole && replaced && !storage.intact.contains(&id)
    }

    pub(crate) fn trouble(&mut self, who: Who, trouble: DiskTrouble) {
        if let DiskTrouble::Slow(time) = trouble {
            self.storage.slow.push((who, time));
        }
        if let (Role::Learner, DiskTrouble::Full(full)) = (who.role, trouble) {
            let disks = self.service.disks.iter().filter(|(id, _)| who.id.is_none_or(|named| named == **id));
            return disks.for_each(|(_, disk)| disk.directory.set_full(full));
        }
        for disk in disks_of(&mut self.processes, who) {
            match trouble {
                DiskTrouble::Fails => disk.fails_after = Some(self.chance.below(2)),
                DiskTrouble::Full(full) => disk.full = full,
                DiskTrouble::Slow(time) => disk.slow = time,
            }
        }
        if let (Role::Acceptor, DiskTrouble::Slow(time)) = (who.role, trouble) {
            for start in self.hosts_of(who) {
                self.hasten_job(start, time);
            }
        }
    }

    /// The running writes of this process take no longer than a sync does from now on.
    fn hasten_job(&mut self, start: usize, sync: Nanos) {
        let Some(io) = self.processes[start].as_mut().map(|process| &mut process.io) else { return };
        let before = io.disk_due();
        let job = io.job.iter_mut().map(|job| (job.begun + job.return_time, &mut job.due));
        for (begun, due) in job
            .chain(io.appends.iter_mut().map(|append| (append.begun + append.return_time, &mut append.due)))
        {
            *due = (begun + sync).max(self.now).min(*due);
        }
        if let Some(due) = io.disk_due().filter(|due| Some(*due) < before) {
            self.wake(start, due);
        }
    }

    /// How long a sync of this acceptor takes, now or after its next start.
    pub(super) fn sync_time(&self, acceptor: Who) -> Nanos {
        let concerns = |who: &Who| who.role == Role::Acceptor && (who.id.is_none() || *who == acceptor);
        self.storage.slow.iter().rev().find(|(who, _)| concerns(who)).map_or(0, |(_, time)| *time)
    }

    /// The disks of these acceptors or replicas work from now on.
    pub(crate) fn mend_disks(&mut self, who: Who) {
        self.trouble(who, DiskTrouble::Slow(0));
        self.trouble(who, DiskTrouble::Full(false));
        disks_of(&mut self.processes, who).for_each(|disk| disk.fails_after = None);
    }
}

/// The disks of those of these roles that are acceptors, and run.
fn disks_of(processes: &mut [Option<Box<Process>>], who: Who) -> impl Iterator<Item = &mut Disk> {
    let hosts =
        processes.iter_mut().flatten().filter(move |host| who.role == Role::Acceptor && host.hosts(who));
    hosts.filter_map(|host| host.disk())
}
