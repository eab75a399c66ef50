//! A replica holds a plain client's command, and all that follows it, until the log has a [`Stamp`] for it.
//!
//! Under a steady stream of such commands the backlog never empties. So unlike a failure, this wait stops neither
//! calls nor saves. The replica [keeps up](Replica::keeps_up), and only counts the backlog as unread.

use super::{Failures, backlog::Backlog};
use crate::protocol::Nanos;
use crate::protocol::learner::Learner;
use crate::protocol::safety::sessions::Session;
use crate::protocol::safety::succession::LogPhase;
use crate::protocol::safety::value_list::{Position, ValueOrigin};
use crate::service::{Machine, Service, Stamp};
use crate::{Action, Replica};

#[derive(Clone, Copy)]
pub(super) struct TimeWait {
    /// The position and the [number](Service::undated_number) of the command.
    position: Position,
    number: u64,
    /// When the replica first saw this wait after it had read the log to its end.
    since: Option<Nanos>,
}

/// What ends a wait. It also serves the following commands, as far as it reaches.
#[derive(Clone, Copy)]
pub(super) enum Release {
    Stamp(Stamp),
    /// A migration has ended this log without a stamp. The command keeps the last time, so that a replica can save
    /// all of that log, and its archive replays alike.
    EndOfLog(u32),
}

impl TimeWait {
    fn is_ended_by(&self, release: Release) -> bool {
        match release {
            Release::Stamp(stamp) => stamp.dates(self.number),
            Release::EndOfLog(log_id) => log_id == self.position.log_id,
        }
    }

    /// Whether this later value ends the wait.
    fn release_by(&self, origin: &ValueOrigin, value: &[u8]) -> Option<Release> {
        if origin.position.log_id != self.position.log_id {
            return Some(Release::EndOfLog(self.position.log_id));
        }
        Stamp::read(origin, value).map(Release::Stamp).filter(|release| self.is_ended_by(*release))
    }
}

impl Failures {
    /// Gives the service the stamp for its next value, if it needs one. Otherwise the value joins the backlog, and this
    /// returns false.
    #[inline(never)]
    pub(super) fn date(
        &mut self,
        origin: &ValueOrigin,
        value: &[u8],
        service: &mut Service<impl Machine>,
    ) -> bool {
        self.release
            .take_if(|release| matches!(release, Release::Stamp(stamp) if stamp.value == origin.into()));
        service.steps.stamp = None;
        let Some(number) = service.undated_number(origin, value) else { return true };
        let wait = TimeWait { position: origin.position, number, since: None };
        let mut later = self.backlog.iter().filter_map(|(origin, value)| wait.release_by(origin, value));
        self.release = self.release.filter(|release| wait.is_ended_by(*release)).or_else(|| later.next());
        drop(later);
        match self.release {
            Some(Release::Stamp(stamp)) => service.steps.stamp = Some(stamp),
            Some(Release::EndOfLog(_)) => {}
            None => {
                self.time_wait = Some(wait);
                self.backlog.push_front(origin, value);
            }
        }
        self.release.is_some()
    }

    /// Looks at a value that joins the backlog.
    pub(super) fn seek_stamp(&mut self, origin: &ValueOrigin, value: &[u8]) {
        self.release = self.release.or_else(|| self.time_wait?.release_by(origin, value));
    }

    /// The position of the command that waits for a stamp.
    #[inline]
    pub(crate) fn undated(&self) -> Option<Position> {
        self.time_wait.map(|wait| wait.position)
    }

    /// Since when the log has lacked that stamp.
    #[inline]
    pub(crate) fn lacks_stamp_since(&self) -> Option<Nanos> {
        self.time_wait?.since.filter(|_| self.release.is_none())
    }

    /// Whether the state lacks values for another reason than that wait.
    #[inline]
    pub(crate) fn is_stalled(&self) -> bool {
        !self.backlog.is_settled() && self.time_wait.is_none() || self.rewound.is_some()
    }

    /// The next instance that the state needs. `None`: it lies in an earlier log than the learner's.
    #[inline]
    pub(crate) fn applied_until(&self, learner: &Learner) -> Option<u64> {
        let Some(position) = self.undated() else { return Some(learner.delivered_until()) };
        (position.log_id == learner.log_id()).then_some(position.instance)
    }

    /// A part of the replica's session that the state holds. The learner has read `latest`.
    #[inline]
    pub(crate) fn applied_session(&self, latest: &Session) -> Session {
        match self.readable_session {
            _ if self.time_wait.is_none() => *latest,
            marked if marked.incarnation == latest.incarnation => marked,
            _ => Session { next: 0, values: latest.former, ..*latest },
        }
    }
}

impl Replica {
    /// Lets reads pass the wait. If the backlog has dropped its values, the replica reads them again with the stamp.
    #[cold]
    pub(super) fn advance_time_wait(&mut self, now: Nanos, learner: &Learner) -> Option<Action> {
        let (is_following, failures) = (self.is_following(), &mut self.failures);
        failures.mark_reads(learner);
        let wait = failures.time_wait.as_mut()?;
        wait.since = wait.since.or(learner.has_read_to_end().then_some(now));
        let log_id = wait.position.log_id;
        let has_ended = learner.log_id() != log_id || matches!(learner.phase(), LogPhase::Ended { .. });
        if is_following && has_ended && learner.position().is_some() {
            failures.release.get_or_insert(Release::EndOfLog(log_id));
        }
        if !(is_following && failures.backlog.is_dropped() && failures.release.is_some()) {
            return None;
        }
        (failures.time_wait, failures.backlog, failures.read_mark) = (None, Backlog::default(), None);
        self.read_again();
        Some(Action::Turn)
    }
}
