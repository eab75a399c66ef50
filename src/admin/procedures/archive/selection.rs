//! The one rule for what an archive can restore (invariant 31).
//!
//! A restore needs the newest state of each service, and the log from the oldest of those states
//! on. It also takes `keep` bytes of the log before its point, because the nodes had promised them
//! to learners. So it may draw on several full backups. [`Archive::select`] chooses them, and
//! [`Selection::shortfalls`] says where the result is less than the cluster that ran at that point.
//!
//! Restores, replays, `history`, `--verify`, retention and the archiver's metric all decide by
//! these two functions. Each then reads the chosen files, and chooses again if one is damaged.

use super::{Archive, ArchiveFile, ArchiveSource, ArchivedValue, FileKind};
use crate::procedures::backup::contents::StoredService;
use crate::protocol::safety::value_list::Position;
use crate::replica::envelope::{Change, Envelope, ShapeNote};
use alloc::rc::Rc;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::ops::Range;
use wire::ServiceName;

/// What a full backup can contribute to a restore.
pub(super) struct Outline {
    pub file: ArchiveFile,
    pub is_whole: bool,
    /// One past the last piece of the checkpoint with which it begins.
    pub checkpoint_until: u64,
    /// Each state, and the instance up to which a restore with that state needs the log.
    pub states: Vec<(StoredService, u64)>,
}

/// What a restore is to bring back.
#[derive(Clone, Copy)]
pub(super) struct Demand<'a> {
    /// The restore has the instances below this one.
    pub until: u64,
    /// The services that have replicas there.
    pub services: &'a [ServiceName],
    /// It wants this many bytes of the log.
    pub keep: u64,
    /// A search through the history wants the oldest states instead of the newest.
    pub wants_oldest: bool,
}

/// The full backups from which a restore is put together.
pub(super) struct Selection {
    /// The log begins with this one.
    pub base: Rc<Outline>,
    pub states: Vec<(StoredService, ArchiveFile)>,
    /// `Some`: the log is not whole and has only this many bytes, which is less than `keep`.
    short_log: Option<u64>,
}

/// Something that a restored cluster would lack.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shortfall {
    /// The archive has neither a state of this service nor the first commands.
    State(ServiceName),
    /// The service has begun late, or switched its version or its name, at this position, after its newest state.
    Switch(ServiceName, Position),
    /// The log has only this many bytes, so a learner that lags further cannot resume.
    Log(u64),
}

/// Where each service has last begun late, or switched its version or its name.
///
/// A tick counts even if it had no effect. That is rare, and costs one more full backup.
#[derive(Default)]
pub(super) struct Switches(Vec<(ServiceName, Position)>);

impl Outline {
    /// A restore from this backup alone needs all instances below this one.
    pub(super) fn needed_until(&self) -> u64 {
        let states = self.states.iter().filter(|_| !self.is_whole).map(|(_, until)| *until);
        states.fold(self.checkpoint_until, u64::max)
    }
}

impl<S: ArchiveSource> Archive<S> {
    /// Returns `None` if no full backup leads to the point.
    pub(super) fn select(&mut self, demand: Demand<'_>) -> Option<Selection> {
        let Demand { until, services, keep, wants_oldest } = demand;
        let mut fulls = self.fulls_before(until);
        if !wants_oldest {
            fulls.reverse();
        }
        let nearest = Rc::clone(fulls.iter().find(|full| full.needed_until() <= until)?);
        if wants_oldest && nearest.is_whole {
            return Some(Selection { base: nearest, states: Vec::new(), short_log: None });
        }
        let mut states: Vec<(StoredService, ArchiveFile)> = Vec::new();
        for full in &fulls {
            for &(state, _) in full.states.iter().filter(|(_, needed)| *needed <= until) {
                // Older backups may have the states of services that were retired or renamed since.
                let is_wanted = services.contains(&state.name) || full.file == nearest.file;
                if is_wanted && states.iter().all(|(chosen, _)| chosen.name != state.name) {
                    states.push((state, full.file));
                }
            }
        }
        let mut first = states.iter().map(|(_, file)| file.first).fold(nearest.file.first, u64::min);
        if services.iter().any(|service| states.iter().all(|(state, _)| state.name != *service)) {
            let whole = fulls.iter().filter(|full| full.is_whole).map(|full| full.file.first);
            first = whole.fold(first, u64::min);
        }
        fulls.retain(|full| full.file.first <= first);
        fulls.sort_by_key(|full| (Reverse(full.file.first), full.file != nearest.file));
        fulls.dedup_by_key(|full| full.file.first);
        let mut choice = None;
        for base in fulls {
            let bytes = if base.is_whole { keep } else { self.measure(base.file.first..until, keep) };
            choice = Some((base, Some(bytes).filter(|bytes| *bytes < keep)));
            if bytes >= keep {
                break;
            }
        }
        choice.map(|(base, short_log)| Selection { base, states, short_log })
    }

    /// Counts the bytes of these instances, until they are `enough`. It leaves out the files that
    /// hold other instances too, so it may count too few, but never too many.
    pub(super) fn measure(&mut self, instances: Range<u64>, enough: u64) -> u64 {
        let (mut next, mut bytes) = (instances.start, 0);
        let is_inside = |file: &ArchiveFile| {
            file.kind != FileKind::Gap && instances.start <= file.first && file.until <= instances.end
        };
        for file in Vec::from_iter(self.catalog.files.iter().copied().filter(is_inside)) {
            if bytes < enough
                && file.first >= next
                && let Some(length) = self.log_bytes(file)
            {
                (next, bytes) = (file.until, bytes + length);
            }
        }
        bytes
    }

    /// The full backups from whose checkpoints the log reaches this instance, the oldest first.
    fn fulls_before(&mut self, until: u64) -> Vec<Rc<Outline>> {
        let stretch = self.catalog.stretches().into_iter().find(|stretch| until <= stretch.end);
        let mut files = self.catalog.fulls();
        files.retain(|file| stretch.as_ref().is_some_and(|log| (log.start..=until).contains(&file.first)));
        let outlines = files.into_iter().filter_map(|file| self.outline(file));
        outlines.filter(|full| full.checkpoint_until <= until).collect()
    }
}

impl Selection {
    /// The base, and the other backups that give a state.
    pub(super) fn fulls(&self) -> Vec<ArchiveFile> {
        let mut files = Vec::from_iter(self.states.iter().map(|(_, file)| *file).chain([self.base.file]));
        files.sort();
        files.dedup();
        files
    }

    /// `switches` must cover the log from the base to the point. `resumes` tells from which
    /// position of this log a state needs the values.
    pub(super) fn shortfalls(
        &self,
        services: &[ServiceName],
        switches: &Switches,
        resumes: impl Fn(&StoredService) -> Position,
    ) -> Vec<Shortfall> {
        let of_service = |&service: &ServiceName| {
            let from = match self.states.iter().find(|(state, _)| state.name == service) {
                Some((state, _)) => resumes(state),
                None if self.base.is_whole => Position::START,
                None => return Some(Shortfall::State(service)),
            };
            let (_, switch) = switches.0.iter().find(|(name, _)| *name == service)?;
            (switch.offset() >= from.offset()).then_some(Shortfall::Switch(service, *switch))
        };
        services.iter().filter_map(of_service).chain(self.short_log.map(Shortfall::Log)).collect()
    }
}

impl Shortfall {
    pub fn service(self) -> Option<ServiceName> {
        match self {
            Shortfall::State(service) | Shortfall::Switch(service, _) => Some(service),
            Shortfall::Log(_) => None,
        }
    }
}

impl Switches {
    pub(super) fn note(&mut self, &ArchivedValue { origin, bytes, .. }: &ArchivedValue<'_>) {
        let Some(envelope) = Envelope::open(origin.session, origin.sequence, bytes) else { return };
        let change = envelope.context.and_then(|context| context.change);
        if let Some(Change::Upgrade { service, .. } | Change::Begin { service, .. }) = change {
            self.record(service, origin.position);
        }
        // The log lists the service as unnamed until its replicas have saved under the new name.
        if let Some(ShapeNote::TakesName { service, .. }) = envelope.note {
            self.record(service, origin.position);
            self.record(ServiceName::NONE, origin.position);
        }
    }

    /// Adds the switches of a later part of the log.
    pub(super) fn append(&mut self, later: &Switches) {
        later.0.iter().for_each(|&(service, position)| self.record(service, position));
    }

    fn record(&mut self, service: ServiceName, position: Position) {
        self.0.retain(|(name, _)| *name != service);
        self.0.push((service, position));
    }
}
