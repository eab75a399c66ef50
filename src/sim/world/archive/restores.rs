//! Invariant 16 for archives: each point of a span restores, and gives exactly the model's state there.

use crate::check::Checked;
use crate::failure::{Failure, hold};
use crate::service::directory::SimulatedDirectory;
use crate::service::subject::Image;
use crate::world::World;
use paxos_admin::procedures::archive::{
    Archive, ArchiveError, ArchiveSource, Departure, Flaw, Moment, Plan, Point, Shortfall, Span,
};
use paxos_admin::procedures::backup::contents::unpack_head;
use paxos_replica::store::Directory;
use std::io::{self, Cursor};
use std::ops::RangeInclusive;
use wire::ServiceName;

/// How often a restore draws a point, until it has one with the states of all services.
const DRAWS_MAX: usize = 64;

type SimulatedArchive = Archive<SimulatedDirectory>;

/// What came of running a service on a backup.
pub(super) struct ReplayOutcome {
    count: usize,
    /// The versions that the release had to apply.
    pub versions: RangeInclusive<u32>,
}

struct SingleBackup<'a>(&'a [u8]);

impl<'a> ArchiveSource for SingleBackup<'a> {
    type Reader = Cursor<&'a [u8]>;

    fn list(&mut self) -> io::Result<Vec<(String, u64)>> {
        Ok(Vec::new())
    }

    fn read(&mut self, _: &str) -> io::Result<Self::Reader> {
        Ok(Cursor::new(self.0))
    }

    fn is_single_backup(&self) -> bool {
        true
    }
}

impl World {
    /// No fault of an archiver damages a file, or leaves the archive without a full backup.
    pub(super) fn verify_archive(&mut self) -> Result<Option<SimulatedArchive>, Failure> {
        let host = &self.backups.archive;
        let mut archive = verified(host.directory.copy());
        let flaws = archive.as_ref().map(Archive::flaws).unwrap_or_default();
        let is_excused = host.claims.has_damage;
        hold!(
            is_excused || !flaws.iter().any(Flaw::is_damage),
            Procedures,
            "the archive is damaged: {flaws:?}"
        );
        archive.take_if(|archive| archive.spans().is_empty());
        hold!(
            archive.is_some() || !host.has_full || is_excused,
            Procedures,
            "the archive has lost its last full backup"
        );
        Ok(archive)
    }

    /// The archive claims to have this many commands. A copy with one bad file must keep its word, too.
    pub(super) fn check_archive(&mut self, visible: usize) -> Checked {
        let mut archive = self.verify_archive()?.expect("a current archive has a full backup");
        let end = archive.spans().pop().and_then(|span| span.last);
        let count = self.count_with(end);
        hold!(count >= visible, Acknowledged, "the archive has {count} of {visible} acknowledged commands");
        if self.backups.archive.claims.is_renamed {
            return Ok(());
        }
        self.extract_random_point(&mut archive)?;

        let (mut copy, file) =
            (self.backups.archive.directory.copy(), self.chance.pick(&archive.catalog().files));
        let is_damaged = file.bytes > 0 && self.chance.once_in(2);
        match is_damaged {
            true => copy.damage(&file.to_string(), &mut self.chance),
            false => copy.remove(&file.to_string()).expect("it is there"),
        }
        let Some(mut copy) = verified(copy) else { return Ok(()) };
        let is_named = copy.flaws().iter().any(|flaw| flaw.to_string().contains(&file.to_string()));
        hold!(is_named || !is_damaged, Procedures, "nothing names the damage in {file}");
        self.extract_random_point(&mut copy).map(drop)
    }

    pub(super) fn restore_archive(&mut self) -> Checked {
        let (mut archive, mut extracted) = (self.verify_archive()?, None);
        for _ in 0..DRAWS_MAX {
            if let (Some(archive), None) = (&mut archive, &extracted) {
                extracted = self.extract_random_point(archive)?;
            }
        }
        let Some((plan, bytes)) = extracted else {
            return Err(Failure::Script("the archive has no value".into()));
        };
        let state = self.service.model.state_after(self.count_with(plan.last));
        self.count(if plan.stop.index > 0 { "restored within an instance" } else { "restored to a point" });
        self.store_backup(bytes, 0)?;
        self.restore()?;
        self.backups.archive.restored = Some((state, plan.until()));
        Ok(())
    }

    pub(super) fn confirm_restore(&mut self) -> Checked {
        let Some((state, until)) = self.backups.archive.restored.take() else {
            return Err(Failure::Script("no archive was restored".into()));
        };
        let count = self.service.model.count_before(self.cluster, until);
        hold!(
            count == state.count,
            Procedures,
            "the restore has kept {count} values instead of {}",
            state.count
        );
        self.service.model.check(&state);
        Ok(())
    }

    /// Returns `None` if no span has a value that the model knows, or the point lacks a state.
    fn extract_random_point(
        &mut self,
        archive: &mut SimulatedArchive,
    ) -> Result<Option<(Plan, Vec<u8>)>, Failure> {
        let known = self.service.model.len();
        let counts = |span: Span| (self.count_with(span.first), self.count_with(span.last).min(known));
        let spans = Vec::from_iter(
            archive
                .spans()
                .into_iter()
                .filter(|span| span.last.is_some())
                .map(counts)
                .filter(|(first, last)| first <= last),
        );
        if spans.is_empty() {
            return Ok(None);
        }
        let (first, last) = self.chance.pick(&spans);
        let any = self.chance.between(first as u64, last as u64 + 1) as usize;
        let count = self.chance.pick(&[first, last, any, any, any, any]);
        let is_before = count < last && self.chance.once_in(2);
        let mut position =
            self.service.model.state_after(count + usize::from(is_before)).last.expect("it has values");
        position.log_id = archive.log_id();
        let point = if is_before { Point::Before(position) } else { Point::After(position) };
        archive.keep = self.conditions.sizes.keep;
        let plan = promised(archive.plan(Departure::Newest, point));
        let bytes = promised(archive.extract(&plan, Vec::new()));
        self.note("point extracted", point);
        for replicas in self.services() {
            // An old backup that was taken while a service was down may outlive the state before it.
            if plan.shortfalls.contains(&Shortfall::State(self.release_of(replicas[0], 1).name)) {
                self.count("point without a state");
                return Ok(None);
            }
            let replayed = self.replay_backup(&bytes, replicas[0]).count;
            hold!(replayed == count, Procedures, "{point} has {replayed} values instead of {count}");
        }
        Ok(Some((plan, bytes)))
    }

    /// Runs the service of this replica on a backup. The model compares each value, state, timer and reply.
    pub(super) fn replay_backup(&mut self, bytes: &[u8], id: u16) -> ReplayOutcome {
        const WHO: &str = "a replay of the archive";
        let mut backup = promised(Archive::open(SingleBackup(bytes)));
        let plan = promised(backup.plan(Departure::Newest, Point::End));
        let (release, time) = (self.release_of(id, self.service.evolution.newest), self.earliest_time());
        let named = |name| plan.states.iter().find(|(state, _)| state.name == name);
        let is_renamed = self.backups.archive.claims.is_renamed && release.service == 0;
        let stored = named(release.name).or(named(ServiceName::NONE).filter(|_| is_renamed));
        assert!(stored.is_some() || plan.is_whole(), "the archive cannot start replica {id}");
        let image = stored.map_or_else(Image::default, |(stored, _)| {
            let mut bytes = backup.state(&plan, stored).expect("it verifies");
            let head = unpack_head(stored, &mut bytes).expect("it verifies");
            Image::read(&head.bookkeeping, &mut bytes).expect("it verifies")
        });
        let model = &mut self.service.model;
        let mut live = model.start(release, &image, false, WHO).expect("it has the newest code");
        let (mut state, mut walk, lowest) = (image.state, backup.walk(&plan), live.0.version());
        while backup.advance(&mut walk) {
            for value in
                walk.values().filter(|value| stored.is_none_or(|(_, from)| value.origin.position >= *from))
            {
                model.apply(&mut state, (self.cluster, &value.origin), value.bytes, (&mut self.chance, time));
                model.reapply(&mut live, state.count - 1, WHO);
            }
        }
        ReplayOutcome { count: state.count, versions: lowest..=live.0.version() }
    }

    /// How many values the order has up to this one.
    pub(super) fn count_with(&self, last: Option<Moment>) -> usize {
        let (instance, values) =
            last.map_or((0, 0), |last| (last.position.instance, last.position.index + 1));
        self.service.model.count_before(self.cluster, instance) + values as usize
    }
}

pub(super) fn verified(directory: SimulatedDirectory) -> Option<SimulatedArchive> {
    let mut archive = match Archive::open(directory) {
        Err(ArchiveError::Empty) => return None,
        opened => promised(opened),
    };
    archive.verify();
    Some(archive)
}

#[track_caller]
pub(super) fn promised<T>(result: Result<T, ArchiveError>) -> T {
    match result {
        Ok(value) => value,
        Err(error) => panic!("an archive that verifies does not restore: {error}"),
    }
}
