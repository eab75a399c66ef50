//! `paxos backup --follow`. It does for the core what the command and its service manager do.

mod claims;
mod restores;

use super::World;
use super::backup::Transfers;
use super::evolution::Evolution;
use crate::check::Checked;
use crate::failure::{Failure, hold};
use crate::network::Who;
use crate::process::{Process, Program, learner_of};
use crate::service::directory::SimulatedDirectory;
use crate::service::model::State;
use claims::Claims;
use paxos_admin::procedures::archive::{
    ArchiveFile, ArchiveSource, Archiver, ArchiverAction, ArchiverOptions, ArchiverWarning, Flaw, Intervals,
    Now, Retention, Timestamp,
};
use paxos_core::limits::MS;
use paxos_core::node::HostedRole;
use paxos_core::protocol::{Nanos, Stop};
use paxos_replica::store::Directory;
use std::cell::Cell;
use std::io::{self, Cursor, Read};
use wire::Role;

pub(super) const ARCHIVER_ID: u16 = 63;
pub(super) const ARCHIVER: Who = Who { role: Role::Learner, id: Some(ARCHIVER_ID) };
/// How long the archive of a healthy cluster may take to become current.
const TIME_MAX: Nanos = 120_000 * MS;
/// How long the archiver reads its files between two turns.
const STEP: Nanos = 5 * MS;

/// A sentence that begins with `the archiver` or `the archive`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ArchiveStep {
    /// From now on it also restarts after each crash.
    Start,
    /// The same with this `--keep-for`, and as many seconds between full backups. It seldom rereads.
    Keep(u64),
    /// It loses its power, and stays down.
    Stop,
    /// It dies at one of its next writes.
    Doom,
    FillDisk,
    /// One of its files goes bad.
    Damage,
    /// The same for its newest full backup.
    DamageNewest,
    /// The unnamed service takes a name. Its replicas stay down until they are revived.
    Name,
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
    /// The files that the running archiver has reported as damaged.
    reported: Vec<ArchiveFile>,
    claims: Claims,
    /// After a restore: the state at its point, and the first instance after that.
    restored: Option<(State, u64)>,
}

struct RunningArchiver {
    core: Archiver<SimulatedDirectory, SimulatedDirectory>,
    transfers: Transfers,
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
            ["is", "damaged"] => ArchiveStep::Damage,
            ["has", "a", "bad", "newest", "backup"] => ArchiveStep::DamageNewest,
            ["sees", "the", "service", "take", "a", "name"] => ArchiveStep::Name,
            ["keeps", seconds, "seconds"] => {
                ArchiveStep::Keep(seconds.parse().map_err(|_| format!("{seconds:?} is no number"))?)
            }
            ["catches", "up"] => ArchiveStep::CatchUp,
            ["is", "restored"] => ArchiveStep::Restore,
            ["was", "restored", "exactly"] => ArchiveStep::Confirm,
            _ => return Err(format!("{:?} is nothing that an archiver does", words.join(" "))),
        })
    }
}

impl ArchiveHost {
    /// The limits that the directory remembers.
    fn stored_limits(&self) -> Option<Retention> {
        let mut text = String::new();
        self.directory.clone().open(Retention::FILE).ok()?.read_to_string(&mut text).ok()?;
        Some(Retention::parse(&text).expect("a power cut leaves the old file or the new one"))
    }

    /// The limit of the size has taken the log below this instance.
    fn log_from(&self) -> u64 {
        self.running.as_ref().map_or(u64::MAX, |running| running.core.options.retention.log_from)
    }
}

impl Evolution {
    pub(crate) fn may_take_name(&self) -> bool {
        !self.names[0].is_named() && self.newest == 1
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
            ArchiveStep::Keep(seconds) => {
                self.want_archiver();
                let options = self.backups.archive.options.as_mut().expect("it is wanted");
                options.retention = Retention { age: seconds * 1000, ..Retention::DEFAULT };
                (options.intervals.full, options.intervals.reread) = (seconds * 1000 * MS, TIME_MAX / 2);
            }
            ArchiveStep::Damage | ArchiveStep::DamageNewest => {
                self.damage_archive(step == ArchiveStep::DamageNewest)?
            }
            ArchiveStep::Name => self.name_service()?,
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
        let (now, mut has_deleted) = (self.archiver_time(), false);
        for (_, transfer, event) in self.due_events(&mut archiver.transfers, &mut true) {
            archiver.core.transferred(now, transfer, event);
        }
        while !archiver.needs_pass {
            let action = archiver.core.poll(now, learner_of(&mut process.node));
            let Some(action) = action.unwrap_or_else(|end| panic!("the archiver ends: {end}")) else { break };
            match action {
                ArchiverAction::Fetch { transfer, peer } => {
                    self.request_state(&mut archiver.transfers, (transfer, peer), &mut true)
                }
                ArchiverAction::Cancel(over) => archiver.transfers.cancel(over),
                ArchiverAction::CancelAll => archiver.transfers = Transfers::default(),
                ArchiverAction::Reopen => archiver.needs_pass = true,
                ArchiverAction::Warn(ArchiverWarning::Unwritable(_)) if self.backups.archive.is_doomed => {
                    (archiver.needs_pass, archiver.has_died) = (true, true);
                }
                ArchiverAction::Warn(ArchiverWarning::Flaw(Flaw::Trimmed(gap))) => {
                    self.note("archive gap", gap)
                }
                ArchiverAction::Warn(ArchiverWarning::Flaw(Flaw::Damaged { file: Some(file), .. })) => {
                    let host = &mut self.backups.archive;
                    assert!(host.claims.has_damage, "the archiver takes {file} for damaged");
                    host.claims.hidden.retain(|hidden| *hidden != file);
                    host.reported.push(file);
                    self.note("archive damage found", file);
                }
                ArchiverAction::Warn(warning) => self.note("archiver warns", warning),
                ArchiverAction::Deleted(file, cause) => {
                    self.backups.archive.claims.hidden.retain(|hidden| *hidden != file);
                    has_deleted = true;
                    self.note("archive file deleted", (file, cause));
                }
                ArchiverAction::Announce(file) => {
                    self.backups.archive.has_full = true;
                    self.note("full backup archived", file);
                }
            }
        }
        self.note_claim(archiver.core.current(), has_deleted);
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
        self.check_claims()?;
        if let Some(RunningArchiver { needs_pass, has_died, ref core, .. }) = self.backups.archive.running {
            if let (false, Some(&start)) = (needs_pass, self.hosts_of(ARCHIVER).first()) {
                if core.is_busy() {
                    self.wake(start, self.now + STEP);
                }
                return Ok(());
            }
            self.end(ARCHIVER)?;
            if has_died || !needs_pass || self.backups.archive.options.is_none() {
                self.bury_archiver()?;
            }
        }
        let Some(mut options) = self.backups.archive.options.clone() else { return Ok(()) };
        let host = &mut self.backups.archive;
        let Retention { age, bytes, .. } = options.retention;
        options.retention = host.stored_limits().unwrap_or(options.retention).with(Some(age), Some(bytes));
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
        self.backups.archive.running = Some(RunningArchiver {
            core,
            transfers: Transfers::default(),
            needs_pass: false,
            has_died: false,
        });
        self.wake(start, self.now);
        Ok(())
    }

    fn bury_archiver(&mut self) -> Checked {
        let host = &mut self.backups.archive;
        (host.running, host.is_doomed) = (None, false);
        // The next run must find all damage before it calls the archive current.
        (host.claims.hidden, host.reported) = (Vec::new(), Vec::new());
        host.directory.fail_after(None);
        if host.options.is_none() || self.chance.once_in(2) {
            host.directory.lose_power(&mut self.chance);
        }
        self.count("archiver killed");
        self.verify_archive().map(drop)
    }

    fn want_archiver(&mut self) {
        let (backup, keep, chance) = (self.backup_options(), self.conditions.sizes.keep, &mut self.chance);
        self.backups.archive.options.get_or_insert_with(|| ArchiverOptions {
            retention: Retention {
                age: chance.pick(&[2_000, 2_000, u64::MAX]),
                bytes: chance.pick(&[300 << 10, u64::MAX, u64::MAX]),
                log_from: 0,
            },
            intervals: Intervals {
                short: chance.pick(&[100, 1_000]) * MS,
                long: chance.pick(&[1_000, 5_000]) * MS,
                full: chance.pick(&[3_000, 10_000, 86_400_000]) * MS,
                upkeep: 1_000 * MS,
                reread: 5_000 * MS,
                retry: 200 * MS,
                silence: 10_000 * MS + 2 * backup.suspect,
            },
            keep,
            keeps_only_copy: self.conditions.sizes.keeps_only_copy,
            step_bytes: chance.pick(&[32 << 10, 256 << 10]),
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
        let claimed = Cell::new(Timestamp(u64::MAX));
        let is_current = |world: &World| {
            let since = asked..=world.archiver_time().wall / MS;
            let ArchiveHost { running, claims, .. } = &world.backups.archive;
            let current = running.as_ref().map_or(Timestamp(0), |running| running.core.current());
            // Only a new claim speaks of the files as they are now.
            claimed.replace(current) < current && claims.hidden.is_empty() && since.contains(&current.0)
        };
        if !self.until(self.now + TIME_MAX, is_current)? {
            return Err(Failure::Unmet {
                expectation: "a current archive".into(),
                text: self.standing().join("\n  "),
            });
        }
        self.backups.archive.claims.is_renaming = false;
        self.check_current(self.backups.archive.directory.copy())?;
        self.check_archive(visible)
    }

    fn archiver_time(&self) -> Now {
        Now { steady: self.now, wall: self.wall_clock(ARCHIVER_ID) }
    }
}
