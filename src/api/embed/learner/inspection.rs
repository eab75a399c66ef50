//! What the gateway asks of its learners beside `receive`.

use super::Learner;
use crate::embed::{Error, Failure, Position, Value};
use paxos_core::protocol::Stop;
use std::ops::Range;
use std::task::Waker;
use std::time::{Duration, Instant};

/// How often a search for the end of the log checks that it is still wanted.
const CHECK_PERIOD: Duration = Duration::from_millis(100);

/// What has become of the reads that wait at a learner.
#[derive(Clone, Copy, Debug)]
pub struct ReadProgress {
    /// Every value that was decided before a read below this number is delivered.
    pub confirmed_until: u64,
    /// The voters do not confirm reads at present.
    pub is_stalled: bool,
    /// The next turn should not wait.
    pub needs_turn: bool,
}

#[doc(hidden)] // For the gateway.
impl Learner {
    /// Lets a learner that was opened at `HEAD` catch up. Returns the end of the order, from which it then
    /// delivers.
    ///
    /// # Errors
    /// As [`Learner::find_end`]. [`Error::TimedOut`] also comes once the result is no longer wanted.
    pub fn begin_at_end(
        &mut self,
        timeout: Duration,
        is_wanted: &dyn Fn() -> bool,
    ) -> Result<Position, Error> {
        let subscription = self.subscription.get_mut().map_err(Failure::into_error)?;
        let mut progress = (0, Instant::now());
        while let Some(left) = timeout.checked_sub(progress.1.elapsed()).filter(|_| is_wanted()) {
            subscription.turn(Some(left.min(CHECK_PERIOD)))?;
            subscription.failure().map_or(Ok(()), |failure| Err(failure.into_error()))?;
            let role = subscription.role();
            if let Some(end) = role.begin_at_end() {
                return Ok(end);
            }
            if role.delivered_until() != progress.0 {
                progress = (role.delivered_until(), Instant::now());
            }
        }
        Err(Error::TimedOut)
    }

    /// Takes one turn, unless values wait. It begins when there is work, when the [bell](Learner::bell)
    /// rings, or after `most`.
    ///
    /// # Errors
    /// When the learner has ended.
    pub fn take_turn(&mut self, most: Duration) -> Result<(), Error> {
        let subscription = self.subscription.get_mut().map_err(Failure::into_error)?;
        if subscription.is_empty() { subscription.turn(Some(most)) } else { Ok(()) }
    }

    /// With this another thread ends the wait of [`Learner::take_turn`].
    pub fn bell(&self) -> Waker {
        self.subscription.peek().bell()
    }

    /// The reads with these numbers have begun, and wait until a majority of the voters confirms them.
    pub fn await_reads(&mut self, waiting: Range<u64>) -> Option<ReadProgress> {
        let role = self.subscription.get_mut().ok()?.fetch_role()?;
        let needs_turn = role.await_reads(waiting);
        Some(ReadProgress {
            confirmed_until: role.confirmed_reads(),
            is_stalled: role.needs_read_marks(),
            needs_turn,
        })
    }

    /// [`Learner::receive`], which also returns the checksum of the value's batch.
    ///
    /// # Errors
    /// As [`Learner::receive`].
    #[inline]
    pub fn receive_with_checksum(&mut self, patience: Duration) -> Result<(Value<'_>, Option<u64>), Error> {
        let subscription = self.subscription.get_mut().map_err(Failure::into_error)?;
        if subscription.is_empty() {
            subscription.fill(patience)?;
        }
        Ok(subscription.next_with_checksum().expect("there is one"))
    }

    /// The checksum of the batch at this position, if the learner still holds it.
    pub fn batch_checksum(&mut self, position: Position) -> Option<u64> {
        self.subscription.get_mut().ok()?.fetch_role()?.batch_checksum(position)
    }

    /// Makes a new learner end if the log has a batch with another checksum at this position.
    pub fn continue_after(&mut self, seen: Option<(Position, u64)>) {
        self.subscription
            .get_mut()
            .into_iter()
            .for_each(|subscription| subscription.role().continue_after(seen));
    }

    /// Whether it has ended because the log lacks what it has seen decided.
    pub fn is_set_back(&self) -> bool {
        self.failure().is_some_and(|failure| failure.stop == Some(Stop::SetBack))
    }

    /// Whether [`Learner::receive`] has a value without reading a socket.
    #[inline]
    pub fn has_values(&self) -> bool {
        !self.subscription.peek().is_empty()
    }

    /// Returns whether a leader was heard since the last call, and asks for another sign of life.
    pub fn probe_leader(&mut self) -> bool {
        let role = self.subscription.get_mut().ok().and_then(|subscription| subscription.fetch_role());
        let Some(role) = role.filter(|role| role.told_end().is_some()) else { return false };
        role.ask_for_end();
        true
    }

    /// The instances that it knows to be decided, from the next one that it will deliver.
    pub fn undelivered(&mut self) -> Range<u64> {
        let role = self.subscription.get_mut().ok().and_then(|subscription| subscription.fetch_role());
        role.map_or(0..0, |role| role.delivered_until()..role.delivered_until() + role.lag())
    }

    /// The latest session of a client, and the number of its values in all sessions. Both include what
    /// [`Learner::has_values`] announces.
    pub fn client_progress(&mut self, client: u16) -> Option<(u64, u64)> {
        let session = self.subscription.get_mut().ok()?.fetch_role()?.session(client);
        Some((session.incarnation, session.values))
    }
}
