//! `paxos backup --follow`. It does for the core what the command and its service manager do.

mod restores;

use super::World;
use crate::check::Checked;
use crate::failure::{Failure, hold};
use crate::network::Who;
use crate::process::{Process, Program, learner_of};
use crate::service::directory::SimulatedDirectory;
use crate::service::model::State;
use paxos_core::limits::MS;
use paxos_core::node::HostedRole;
use paxos_core::procedures::archive::{
    ArchiveSource, Archiver, ArchiverAction, ArchiverOptions, ArchiverWarning, Flaw, Intervals, Now,
    Retention,
};
use paxos_core::procedures::backup::{TransferEvent, TransferId};
use paxos_core::protocol::{Nanos, Stop};
use paxos_core::replica::store::Directory;
use std::io::{self, Cursor, Read};
use wire::Role;

pub(super) const ARCHIVER_ID: u16 = 63;
pub(super) const ARCHIVER: Who = Who { role: Role::Learner, id: Some(ARCHIVER_ID) };
/// How long the archive of a healthy cluster may take to become current.
const TIME_MAX: Nanos = 120_000 * MS;

/// A sentence that begins with `the archiver` or `the archive`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ArchiveStep {
    /// From now on it also restarts after each crash.
    Start,
    /// It loses its power, and stays down.
    Stop,
    /// It dies at one of its next writes.
    Doom,
    FillDisk,
    /// Its faults end, and the archive must then have all that was acknowledged.
    CatchUp,
    /// A random point takes the place of the cluster, as with `restore`.
    Restore,
    /// The restored order must have exactly the values up to that point.
    Confirm,
}

#[derive(Default)]
pub(super) struct ArchiveHost {
    directory: SimulatedDirectory,
    /// `Some` while it should run.
    options: Option<ArchiverOptions>,
    running: Option<RunningArchiver>,
    is_doomed: bool,
    /// A full backup was announced, so the archive must never be without one again.
    has_full: bool,
    /// After a restore: the state at its point, and the first instance after that.
    restored: Option<(State, u64)>,
}

struct RunningArchiver {
    core: Archiver<SimulatedDirectory, SimulatedDirectory>,
    /// What transfers will bring, and when.
    events: Vec<(Nanos, TransferId, TransferEvent)>,
    needs_pass: bool,
    has_died: bool,
}

impl ArchiveStep {
    pub(crate) fn parse(words: &[&str]) -> Result<ArchiveStep, String> {
        Ok(match words {
            ["starts"] => ArchiveStep::Start,
            ["stops"] => ArchiveStep::Stop,
            ["dies", "while", "it", "writes"] => ArchiveStep::Doom,
            ["has", "a", "full", "disk"] => ArchiveStep::FillDisk,
            ["catches", "up"] => ArchiveStep::CatchUp,
            ["is", "restored"] => ArchiveStep::Restore,
            ["was", "restored", "exactly"] => ArchiveStep::Confirm,
            _ => return Err(format!("{:?} is nothing that an archiver does", words.join(" "))),
        })
    }
}

impl ArchiveSource for SimulatedDirectory {
    type Reader = Cursor<Vec<u8>>;

    fn list(&mut self) -> io::Result<Vec<(String, u64)>> {
        Ok(self.lengths())
    }

    fn read(&mut self, name: &str) -> io::Result<Self::Reader> {
        let mut bytes = Vec::new();
        self.open(name)?.read_to_end(&mut bytes)?;
        Ok(Cursor::new(bytes))
    }
}

impl World {
    pub(crate) fn step_archive(&mut self, step: ArchiveStep) -> Checked {
        if self.service.replicas == 0 {
            return Err(Failure::Script("an archive needs replicas".into()));
        }
        let host = &mut self.backups.archive;
        match step {
            ArchiveStep::Start => self.want_archiver(),
            ArchiveStep::Stop => {
                host.options = None;
                self.crash(ARCHIVER, false)?;
            }
            ArchiveStep::Doom => {
                host.is_doomed = true;
                host.directory.fail_after(Some(self.chance.below(60)));
            }
            ArchiveStep::FillDisk => host.directory.set_full(true),
            ArchiveStep::CatchUp => return self.await_archive(),
            ArchiveStep::Restore => return self.restore_archive(),
            ArchiveStep::Confirm => return self.confirm_restore(),
        }
        self.advance_archiver()
    }

    /// What the command does after a turn of its learner.
    pub(super) fn run_archiver(&mut self, process: &mut Process) {
        let Some(mut archiver) = self.backups.archive.running.take_if(|running| !running.needs_pass) else {
            return;
        };
        let now = self.archiver_time();
        for (_, transfer, event) in archiver.events.extract_if(.., |(at, ..)| *at <= self.now) {
            archiver.core.transferred(now, transfer, event);
        }
        while !archiver.needs_pass {
            let action = archiver.core.poll(now, learner_of(&mut process.node));
            let Some(action) = action.unwrap_or_else(|end| panic!("the archiver ends: {end}")) else { break };
            match action {
                ArchiverAction::Fetch { transfer, peer } => {
                    let events = self.transfer(peer, &mut true);
                    archiver.events.extend(events.into_iter().map(|(at, event)| (at, transfer, event)));
                }
                ArchiverAction::Cancel(over) => archiver.events.retain(|(_, transfer, _)| *transfer != over),
                ArchiverAction::CancelAll => archiver.events.clear(),
                ArchiverAction::Reopen => archiver.needs_pass = true,
                ArchiverAction::Warn(ArchiverWarning::Unwritable(_)) if self.backups.archive.is_doomed => {
                    (archiver.needs_pass, archiver.has_died) = (true, true);
                }
                ArchiverAction::Warn(ArchiverWarning::Flaw(Flaw::Trimmed(gap))) => {
                    self.note("archive gap", gap)
                }
                ArchiverAction::Warn(warning) => self.note("archiver warns", warning),
                ArchiverAction::Announce(file) => {
                    self.backups.archive.has_full = true;
                    self.note("full backup archived", file);
                }
            }
        }
        self.backups.archive.running = Some(archiver);
    }

    /// The learner of the archiver ends by itself.
    pub(super) fn archiver_stopped(&mut self, stop: Stop) -> Checked {
        hold!(matches!(stop, Stop::Trimmed { .. }), TotalOrder, "the archiver ends: {stop:?}");
        let now = self.archiver_time();
        if let Some(archiver) = self.backups.archive.running.as_mut().filter(|running| !running.needs_pass) {
            archiver.core.overtaken(now);
            archiver.needs_pass = true;
        }
        Ok(())
    }

    /// Restarts an archiver that has died, or begins its next pass.
    pub(super) fn advance_archiver(&mut self) -> Checked {
        if let Some(RunningArchiver { needs_pass, has_died, .. }) = self.backups.archive.running {
            if !needs_pass && !self.hosts_of(ARCHIVER).is_empty() {
                return Ok(());
            }
            self.end(ARCHIVER)?;
            if has_died || !needs_pass || self.backups.archive.options.is_none() {
                self.bury_archiver()?;
            }
        }
        let Some(options) = self.backups.archive.options.clone() else { return Ok(()) };
        let host = &mut self.backups.archive;
        let core = host.running.take().map(|running| running.core);
        let mut core =
            core.unwrap_or_else(|| Archiver::new(options, host.directory.clone(), host.directory.clone()));
        let begun = core.begin_pass(self.archiver_time());
        hold!(begun.is_ok(), Procedures, "the archiver cannot resume: {begun:?}");
        let start = self.spawn(ARCHIVER_ID, &[Role::Learner])?;
        self.with_process(start, |world, process| {
            let learner = |setup| HostedRole::Learner(Some(Box::new(core.learner(setup))));
            world.add_role(start, process, (Role::Learner, ARCHIVER_ID), learner).program = Program::Backup;
            Ok(())
        })?;
        self.backups.archive.running =
            Some(RunningArchiver { core, events: Vec::new(), needs_pass: false, has_died: false });
        self.wake(start, self.now);
        Ok(())
    }

    fn bury_archiver(&mut self) -> Checked {
        let host = &mut self.backups.archive;
        (host.running, host.is_doomed) = (None, false);
        host.directory.fail_after(None);
        if host.options.is_none() || self.chance.once_in(2) {
            host.directory.lose_power(&mut self.chance);
        }
        self.count("archiver killed");
        self.verify_archive().map(drop)
    }

    fn want_archiver(&mut self) {
        let (backup, chance) = (self.backup_options(), &mut self.chance);
        self.backups.archive.options.get_or_insert_with(|| ArchiverOptions {
            retention: Retention {
                age: chance.pick(&[2_000, u64::MAX, u64::MAX]),
                bytes: chance.pick(&[300 << 10, u64::MAX, u64::MAX]),
            },
            intervals: Intervals {
                short: chance.pick(&[100, 1_000]) * MS,
                long: chance.pick(&[1_000, 5_000]) * MS,
                full: chance.pick(&[3_000, 10_000, 86_400_000]) * MS,
                upkeep: 1_000 * MS,
                retry: 200 * MS,
                silence: 10_000 * MS + 2 * backup.suspect,
            },
            keeps_all: false,
            backup,
        });
    }

    fn await_archive(&mut self) -> Checked {
        let host = &mut self.backups.archive;
        host.is_doomed = false;
        host.directory.set_full(false);
        host.directory.fail_after(None);
        self.want_archiver();
        // An answer of the leader may be older than the question by the delay of the network.
        let (visible, asked) = (self.service.model.visible, self.archiver_time().wall / MS + 1_000);
        let is_current = |world: &World| {
            let since = asked..=world.archiver_time().wall / MS;
            world
                .backups
                .archive
                .running
                .as_ref()
                .is_some_and(|running| since.contains(&running.core.health().current.0))
        };
        if !self.until(self.now + TIME_MAX, is_current)? {
            return Err(Failure::Unmet {
                expectation: "a current archive".into(),
                text: self.standing().join("\n  "),
            });
        }
        self.check_archive(visible)
    }

    fn archiver_time(&self) -> Now {
        Now { steady: self.now, wall: self.wall_clock(ARCHIVER_ID) }
    }
}
