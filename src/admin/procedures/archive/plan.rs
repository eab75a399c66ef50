//! Finds a point in an archive, and the full backups from which to get there.

use super::selection::{Demand, Switches};
use super::walk::Base;
use super::{
    Archive, ArchiveError, ArchiveFile, ArchiveSource, FileSource, Moment, Point, Shortfall, Timestamp, Walk,
};
use crate::procedures::backup::contents::StoredService;
use crate::procedures::backup::file::StateReader;
use crate::procedures::restore::verify;
use crate::protocol::safety::lineage::Place;
use crate::protocol::safety::sessions::Sessions;
use crate::protocol::safety::value_list::Position;
use crate::pure_std::io;
use alloc::vec::Vec;
use wire::ServiceName;

/// A time is refused unless the archiver was up to date at most this many milliseconds before it.
const UNOBSERVED_MAX: u64 = 5_000;

/// Which state a plan begins with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Departure {
    /// The newest one before its end.
    Newest,
    /// The oldest one in the span of its end.
    Oldest,
    /// The newest one before this point.
    At(Point),
}

/// The way to a point. Every byte that it needs has been checked.
pub struct Plan {
    pub(super) base: Base,
    /// The states to begin with, each with the position from which it needs the values.
    pub states: Vec<(StoredService, Position)>,
    /// The file of each state.
    state_files: Vec<(StoredService, ArchiveFile)>,
    /// The values from here on come after the point of [`Departure::At`].
    pub start: Position,
    /// The values from here on are left out.
    pub stop: Position,
    /// The last value before that.
    pub last: Option<Moment>,
    /// What it lacks of the cluster as that ran at the point.
    pub shortfalls: Vec<Shortfall>,
}

/// A point, as a place in the log. It lies as late as it can, right before the next value.
struct Cut {
    stop: Position,
    last: Option<Moment>,
    services: Vec<ServiceName>,
    /// The nodes kept this many bytes of the log there.
    keep: u64,
    /// The search has read the log from this instance on.
    read_from: u64,
    /// Those that it has met before the point.
    switches: Switches,
}

/// Why a search from one full backup has found no cut.
enum Miss {
    Earlier,
    Later,
    Refused(ArchiveError),
}

impl Plan {
    /// Whether its log has the order from the first value, so that a service needs no state.
    pub fn is_whole(&self) -> bool {
        self.base.contents.is_whole
    }

    /// One past the last instance that it needs.
    pub fn until(&self) -> u64 {
        self.stop.instance + u64::from(self.stop.index > 0)
    }
}

impl<S: ArchiveSource> Archive<S> {
    pub fn plan(&mut self, departure: Departure, point: Point) -> Result<Plan, ArchiveError> {
        self.until_stable(|archive| archive.try_plan(departure, point))
    }

    /// Begins a walk at the first instance of a plan.
    pub fn walk(&self, plan: &Plan) -> Walk<S::Reader> {
        self.walk_from_base(&plan.base)
    }

    /// Reads one of the states of a plan.
    pub fn state(&mut self, plan: &Plan, state: &StoredService) -> io::Result<StateReader<S::Reader>> {
        let (_, file) =
            plan.state_files.iter().find(|(other, _)| other == state).ok_or(io::ErrorKind::NotFound)?;
        Ok(FileSource(&mut self.source, *file).reader()?.into_state(state.stream))
    }

    /// The error for a point that no span has.
    pub fn outside(&mut self, point: Point) -> ArchiveError {
        let spans = self.spans();
        self.check_access().err().unwrap_or_else(|| ArchiveError::Outside {
            point,
            spans,
            flaws: self.flaws(),
        })
    }

    /// Refuses a position of another log.
    pub fn check_log(&self, point: Point) -> Result<(), ArchiveError> {
        match point {
            Point::After(position) | Point::Before(position)
                if ![0, self.log_id].contains(&position.log_id) =>
            {
                Err(ArchiveError::OtherLog { position, log_id: self.log_id })
            }
            _ => Ok(()),
        }
    }

    /// The bytes that the nodes keep of a log in this state.
    pub(super) fn keep_with(&self, log: &Sessions) -> u64 {
        if self.keeps_only_copy && log.only_copy_from() < log.saved.newest() { u64::MAX } else { self.keep }
    }

    fn try_plan(&mut self, departure: Departure, point: Point) -> Result<Plan, ArchiveError> {
        let end = self.locate(point)?;
        let start = if let Departure::At(start) = departure { Some(self.locate(start)?) } else { None };
        let first = start.as_ref().unwrap_or(&end);
        let (until, wants_oldest) = (first.stop.instance, departure == Departure::Oldest);
        let demand = Demand { until, services: &first.services, keep: first.keep, wants_oldest };
        let selection = self.select(demand).ok_or_else(|| self.outside(point))?;
        let base = self.base(selection.base.file).ok_or_else(|| self.outside(point))?;
        if first.stop > end.stop || self.catalog.reach(base.file.first) < end.stop.instance {
            return Err(ArchiveError::Disconnected);
        }
        // Damage in the log that the search has not read must show now, while another plan is possible.
        let (mut walk, mut switches) = (self.walk_from_base(&base), Switches::default());
        while walk.next_instance() < end.read_from && self.advance(&mut walk) {
            walk.values().for_each(|value| switches.note(&value));
        }
        switches.append(&end.switches);
        let mut states = Vec::new();
        for full in selection.fulls() {
            let backup = self.try_file(full, |source| verify(source)).ok_or_else(|| self.outside(point))?;
            for (state, _) in selection.states.iter().filter(|(_, file)| *file == full) {
                if let Place::Here(from) = backup.log.place(state.position, self.log_id, u64::MAX) {
                    states.push((*state, from));
                }
            }
        }
        let resumes = |state: &StoredService| {
            states.iter().find(|(other, _)| other == state).map_or(Position::START, |(_, from)| *from)
        };
        Ok(Plan {
            shortfalls: selection.shortfalls(&end.services, &switches, resumes),
            states,
            state_files: selection.states,
            start: start.map_or(Position::START, |start| start.stop),
            stop: end.stop,
            last: end.last,
            base,
        })
    }

    fn locate(&mut self, point: Point) -> Result<Cut, ArchiveError> {
        self.check_log(point)?;
        for full in self.catalog.fulls().into_iter().rev() {
            match self.base(full).map(|base| self.search(&base, point)) {
                Some(Ok(cut)) => return Ok(cut),
                None | Some(Err(Miss::Earlier)) => {}
                Some(Err(Miss::Later)) => break,
                Some(Err(Miss::Refused(error))) => return Err(error),
            }
        }
        Err(self.outside(point))
    }

    fn search(&mut self, base: &Base, point: Point) -> Result<Cut, Miss> {
        let mut walk = self.walk_from_base(base);
        let (mut last, mut next) = (walk.last_value(), None);
        let mut switches = Switches::default();
        // All values up to the last one were decided by then.
        let mut decided_by = base.file.time;
        while next.is_none() && self.advance(&mut walk) {
            for value in walk.values() {
                let moment = value.moment();
                if point.excludes(moment) {
                    next = Some(moment);
                    break;
                }
                switches.note(&value);
                // The walk may read a value of this backup from a later file.
                let is_in_base = moment.position.instance < base.file.until;
                let stored_at = if is_in_base { base.file.time } else { walk.file_time() };
                (last, decided_by) = (Some(moment), moment.time.unwrap_or(stored_at));
            }
        }
        let end = Position::new(self.log_id, walk.next_instance(), 0);
        let stop = next.map_or(end, |next| next.position);
        if stop.instance < base.outline.needed_until() || last.is_some_and(|last| point.excludes(last)) {
            return Err(Miss::Earlier);
        }
        // A value before the first instance of the backup has no digest, so only its offset can be compared.
        let is_at = |moment: Option<Moment>, position: Position| {
            moment.is_some_and(|Moment { position: found, .. }| {
                let digests = [found.digest, position.digest];
                found.offset() == position.offset() && (digests.contains(&0) || digests[0] == digests[1])
            })
        };
        let nearest = Vec::from_iter(last.into_iter().chain(next));
        let current = walk.batches.sighting.map(|sighting| Timestamp(sighting.current));
        match point {
            Point::End if stop.instance >= self.end => {}
            Point::After(position) if is_at(last, position) => {}
            Point::Before(position) if is_at(next, position) => {}
            Point::After(position) | Point::Before(position)
                if next.is_some() || last.is_some_and(|last| last.position.offset() == position.offset()) =>
            {
                return Err(Miss::Refused(ArchiveError::NoValue { position, nearest }));
            }
            Point::Time(time) if time < decided_by => return Err(Miss::Earlier),
            Point::Time(time) if next.is_some() || time <= walk.file_time() => {
                if current.is_some_and(|current| time.since(current) > UNOBSERVED_MAX) {
                    let unobserved = Miss::Refused(ArchiveError::Unobserved { time, nearest });
                    return Err(if next.is_some() { unobserved } else { Miss::Later });
                }
            }
            _ => return Err(Miss::Later),
        }
        Ok(Cut {
            stop,
            last,
            services: walk.sessions().saved.services().collect(),
            keep: self.keep_with(walk.sessions()),
            read_from: base.file.first,
            switches,
        })
    }
}

impl Point {
    /// Whether a value is known to come after this point.
    pub fn excludes(self, value: Moment) -> bool {
        match self {
            Point::End => false,
            Point::After(position) => value.position.offset() > position.offset(),
            Point::Before(position) => value.position.offset() >= position.offset(),
            Point::Time(time) => value.time > Some(time),
        }
    }
}
