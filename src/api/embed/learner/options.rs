//! How a learner starts.

use paxos_core::protocol::safety::value_list::Position;

/// The choices of [`Learner::open_with`](crate::Learner::open_with). By default a learner takes a free
/// id, starts with the first value, and is not passive.
///
/// ```no_run
/// # use paxos_broadcast as paxos;
/// let config = paxos::Config::load("paxos.conf")?;
/// let learner = paxos::Learner::open_with(&config, paxos::LearnerOptions::new().oldest().passive(true))?;
/// # Ok::<(), paxos::Error>(())
/// ```
#[derive(Clone, Copy, Debug)]
#[must_use]
pub struct LearnerOptions {
    /// `None`: a free one.
    pub(super) id: Option<u16>,
    /// `None`: the oldest value that is kept.
    pub(super) from: Option<Position>,
    pub(super) is_passive: bool,
}

impl LearnerOptions {
    /// The defaults.
    pub fn new() -> LearnerOptions {
        LearnerOptions { id: None, from: Some(Position::START), is_passive: false }
    }

    /// Uses this id instead of a free one.
    pub fn id(self, id: u16) -> LearnerOptions {
        LearnerOptions { id: Some(id), ..self }
    }

    /// Gets all values from this position on.
    pub fn from(self, position: Position) -> LearnerOptions {
        LearnerOptions { from: Some(position), ..self }
    }

    /// Gets all values that the acceptors still keep.
    pub fn oldest(self) -> LearnerOptions {
        LearnerOptions { from: None, ..self }
    }

    /// The cluster never waits for a passive learner, and keeps no more than `keep` for it. After a pause
    /// it catches up at its own pace, or ends if the acceptors have trimmed what it needs.
    pub fn passive(self, is_passive: bool) -> LearnerOptions {
        LearnerOptions { is_passive, ..self }
    }
}

impl Default for LearnerOptions {
    fn default() -> LearnerOptions {
        LearnerOptions::new()
    }
}
