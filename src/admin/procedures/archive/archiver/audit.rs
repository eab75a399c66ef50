//! Reads back what a restore would need now, and judges it by the [rule](super::super::selection).
//!
//! The audit trails the segments that the archiver writes. It sees only the files, as a restore
//! does. So the metric rests on checked bytes, also after a restart.

use crate::procedures::archive::checklist::Checklist;
use crate::procedures::archive::selection::{Demand, Selection, Switches};
use crate::procedures::archive::{Archive, ArchiveFile, ArchiveSource, Shortfall, Walk};
use crate::procedures::backup::contents::StoredService;
use crate::protocol::safety::checkpoint::{CheckpointFinder, Piece};
use crate::protocol::safety::lineage::{Extent, Place, place};
use crate::pure_std::io::Read;
use alloc::vec::Vec;
use wire::ServiceName;

/// What a restore would bring back, as far as the log goes on after the newest full backup.
pub(super) struct Verdict {
    pub until: u64,
    pub services: Vec<ServiceName>,
    /// The nodes keep this many bytes of the log.
    pub keep: u64,
    pub selection: Selection,
    pub shortfalls: Vec<Shortfall>,
    /// The instance of the latest complete checkpoint, or 0.
    pub checkpoint: u64,
}

pub(super) struct Audit<R> {
    reading: Option<Reading<R>>,
    /// It may lack the latest segments.
    pub verdict: Option<Verdict>,
    /// No file has come or gone since the verdict, or since the audit found that nothing restores.
    pub is_settled: bool,
}

struct Reading<R> {
    walk: Walk<R>,
    /// The log is checked from this instance up to the walk.
    from: u64,
    switches: Switches,
    finder: CheckpointFinder,
    checkpoint: u64,
    /// The full backups that the last selection draws on. They are checked once the list is done.
    fulls: Vec<ArchiveFile>,
    checklist: Checklist<R>,
}

impl Verdict {
    /// Whether a service seems to have a state only under its former name. A state machine that is not
    /// typed takes a name without a tick. Its release can start from that state, but `--state NAME=DIR` cannot.
    pub(super) fn has_former_name(&self) -> bool {
        let has_state = |name: ServiceName| self.selection.states.iter().any(|(state, _)| state.name == name);
        has_state(ServiceName::NONE)
            && !self.services.contains(&ServiceName::NONE)
            && !self.services.iter().all(|service| has_state(*service))
    }
}

impl<R: Read> Audit<R> {
    pub(super) fn new() -> Audit<R> {
        Audit { reading: None, verdict: None, is_settled: false }
    }

    /// Whether the verdict would have to be found anew without this file.
    pub(super) fn rests_on(&self, file: ArchiveFile) -> bool {
        self.reading.as_ref().is_none_or(|reading| file.until >= reading.from)
    }

    /// Reads about `budget` bytes. With `log_only` the services do not count.
    pub(super) fn advance<S: ArchiveSource<Reader = R>>(
        &mut self,
        archive: &mut Archive<S>,
        log_only: bool,
        budget: u64,
    ) {
        if self.is_settled {
            return;
        }
        let until = archive.catalog.fulls().last().map_or(0, |newest| archive.catalog.reach(newest.first));
        let demand = Demand { until, services: &[], keep: archive.keep, wants_oldest: false };
        if self.reading.is_none() {
            self.reading = archive.select(demand).and_then(|selection| Reading::new(archive, &selection));
            (self.verdict, self.is_settled) = (None, self.reading.is_none());
        }
        let Some(reading) = &mut self.reading else { return };
        if !reading.follow(archive, until, budget) {
            self.reading = None; // a later full backup lies beyond a hole
            return;
        }
        reading.checklist.advance(archive, budget);
        if reading.walk.next_instance() < until || !reading.checklist.is_done() {
            return;
        }
        let services = Vec::from_iter(reading.walk.sessions().saved.services().filter(|_| !log_only));
        let keep = archive.keep_with(reading.walk.sessions());
        match archive.select(Demand { services: &services, keep, ..demand }) {
            None => (self.verdict, self.is_settled) = (None, true),
            Some(selection) if selection.base.file.first < reading.from => {
                self.reading = Reading::new(archive, &selection);
            }
            Some(selection) if reading.adopt(&selection) => {
                let (shortfalls, checkpoint) =
                    (reading.shortfalls(&selection, &services), reading.checkpoint.max(reading.from));
                self.verdict = Some(Verdict { until, services, keep, selection, shortfalls, checkpoint });
                self.is_settled = true;
            }
            Some(_) => {}
        }
    }
}

impl<R: Read> Reading<R> {
    fn new<S: ArchiveSource<Reader = R>>(
        archive: &mut Archive<S>,
        selection: &Selection,
    ) -> Option<Reading<R>> {
        Some(Reading {
            walk: archive.walk_from(selection.base.file)?,
            from: selection.base.file.first,
            switches: Switches::default(),
            finder: CheckpointFinder::default(),
            checkpoint: 0,
            fulls: selection.fulls(),
            checklist: Checklist::new(selection.fulls()),
        })
    }

    /// Returns false if the log does not lead to `until`.
    fn follow<S: ArchiveSource<Reader = R>>(
        &mut self,
        archive: &mut Archive<S>,
        until: u64,
        budget: u64,
    ) -> bool {
        let mut bytes = 0;
        while self.walk.next_instance() < until && bytes < budget {
            let instance = self.walk.next_instance();
            if !archive.advance(&mut self.walk) {
                return false;
            }
            self.walk.values().for_each(|value| self.switches.note(&value));
            let batch = self.walk.batches.bytes();
            let found = Piece::of(batch).and_then(|piece| self.finder.piece(instance, &piece));
            self.checkpoint = self.checkpoint.max(found.map_or(0, |place| place.at));
            bytes += batch.len() as u64 + 1;
        }
        self.walk.next_instance() <= until
    }

    /// Returns whether the full backups of this selection are checked. Otherwise it begins to check them.
    fn adopt(&mut self, selection: &Selection) -> bool {
        let checked = core::mem::replace(&mut self.fulls, selection.fulls());
        let unchecked = self.fulls.iter().copied().filter(|full| !checked.contains(full));
        (self.checklist, self.from) = (Checklist::new(unchecked.collect()), selection.base.file.first);
        self.checklist.is_done()
    }

    fn shortfalls(&self, selection: &Selection, services: &[ServiceName]) -> Vec<Shortfall> {
        let extent = Extent::unbounded(selection.base.file.log_id);
        let resumes = |state: &StoredService| match place(state.position.next(), self.walk.sessions(), extent)
        {
            Place::Here(from) => from,
            _ => state.position.next(),
        };
        selection.shortfalls(services, &self.switches, resumes)
    }
}
