//! Producers, which have a client id of their own and number their values.

use crate::feed::Feed;
use crate::limits::{CLIENT_WAIT, PRODUCER_LINGER, PRODUCERS};
use crate::retries::find_decisions;
use crate::session::{Session, SessionPurpose};
use crate::submit::Receipt;
use crate::{Problem, lock};
use paxos_broadcast::Position;
use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use tokio::sync::{OwnedMutexGuard, OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout, timeout_at};

pub struct Producers {
    feed: Arc<Feed>,
    /// A request locks the slot of its producer.
    slots: Mutex<HashMap<u16, Arc<tokio::sync::Mutex<ProducerSlot>>>>,
    clients: Arc<Semaphore>,
}

/// A session that waits for its producer's next request, and since when.
type ProducerSlot = Option<(ProducerSession, Instant)>;

struct ProducerSession {
    session: Session,
    _permit: OwnedSemaphorePermit,
}

impl Producers {
    pub fn new(feed: Arc<Feed>) -> Producers {
        Producers { feed, slots: Mutex::default(), clients: Arc::new(Semaphore::new(PRODUCERS)) }
    }

    /// Begins a new session, so that no value that was submitted earlier can still change the answer.
    pub async fn next_sequence(&self, id: u16, deadline: Instant) -> Result<u64, Problem> {
        let mut slot = self.lock_slot(id, deadline).await?;
        *slot = None;
        let open = self.open(id, deadline).await?;
        let next = open.session.next_sequence();
        *slot = self.keep(open);
        Ok(next)
    }

    pub async fn submit(
        &self,
        id: u16,
        sequence: u64,
        values: &[Vec<u8>],
        deadline: Instant,
    ) -> Result<Receipt, Problem> {
        let mut slot = self.lock_slot(id, deadline).await?;
        // After a failure or a lost connection the session is dropped, because only a new one can tell what is
        // decided. So is one with another count: a different gateway may have taken the id unnoticed.
        let mut kept = slot.take().map(|(open, _)| open);
        kept.take_if(|open| !open.session.is_open() || open.session.next_sequence() != sequence);
        let (mut doubt, mut earlier) = (None, None);
        loop {
            let open = match kept.take() {
                Some(open) => open,
                None => self.open(id, deadline).await.map_err(|problem| doubt.take().unwrap_or(problem))?,
            };
            let decided = self.verify_duplicates(&open.session, sequence, values, deadline).await;
            let mut positions = decided.map_err(|problem| doubt.take().unwrap_or(problem))?;
            // After a doubtful attempt, this request itself may have submitted what is decided by now.
            let duplicates = *earlier.get_or_insert(positions.len());
            match open.session.submit(&values[positions.len()..], deadline).await {
                Ok(new) => positions.extend(new),
                Err(problem) if !open.session.is_open() && Instant::now() < deadline => {
                    doubt = doubt.or(Some(problem).filter(Problem::is_outcome_unknown));
                    continue;
                }
                Err(problem) => return Err(doubt.unwrap_or(problem)),
            }
            *slot = self.keep(open);
            return Ok(Receipt { positions, duplicates });
        }
    }

    /// Releases the ids of idle producers.
    pub fn release_idle(&self) {
        let is_fresh = |(_, used): &(ProducerSession, Instant)| used.elapsed() < PRODUCER_LINGER;
        lock(&self.slots).retain(|_, slot| {
            Arc::strong_count(slot) > 1
                || slot.try_lock().is_ok_and(|open| open.as_ref().is_some_and(is_fresh))
        });
    }

    pub async fn reload_keys(&self) {
        let slots: Vec<_> = lock(&self.slots).values().cloned().collect();
        for slot in slots {
            slot.lock().await.iter().for_each(|(open, _)| open.session.reload_keys());
        }
    }

    /// The positions of those values whose numbers are used already. The log must have the same bytes there.
    async fn verify_duplicates(
        &self,
        session: &Session,
        first: u64,
        values: &[Vec<u8>],
        deadline: Instant,
    ) -> Result<Vec<Position>, Problem> {
        let next = session.next_sequence();
        let count = next.checked_sub(first).ok_or_else(|| Problem::gap(next))?.min(values.len() as u64);
        if count == 0 {
            return Ok(Vec::new());
        }
        let found = find_decisions(&self.feed, session.id, first..first + count, deadline).await?;
        let found = found.ok_or_else(|| Problem::unverifiable().expecting(next))?;
        let verify = |(decision, value): (_, &Vec<u8>)| session.verify(decision, value);
        found
            .iter()
            .zip(values)
            .map(verify)
            .collect::<Result<_, _>>()
            .map_err(|problem| problem.expecting(next))
    }

    async fn lock_slot(&self, id: u16, deadline: Instant) -> Result<OwnedMutexGuard<ProducerSlot>, Problem> {
        let slot = Arc::clone(lock(&self.slots).entry(id).or_default());
        let locked = timeout_at(deadline, slot.lock_owned()).await;
        locked.map_err(|_| Problem::unavailable("an earlier request of this producer is still in progress"))
    }

    async fn open(&self, id: u16, deadline: Instant) -> Result<ProducerSession, Problem> {
        let Ok(Ok(_permit)) = timeout(CLIENT_WAIT, Arc::clone(&self.clients).acquire_owned()).await else {
            return Err(Problem::overloaded(format!("this gateway serves {PRODUCERS} producers already")));
        };
        Ok(ProducerSession {
            session: Session::open(&self.feed, SessionPurpose::Producer(id), deadline).await?,
            _permit,
        })
    }

    /// More producers than clients take turns.
    fn keep(&self, open: ProducerSession) -> ProducerSlot {
        let is_contended = self.clients.available_permits() == 0 && lock(&self.slots).len() > PRODUCERS;
        (!is_contended).then(|| (open, Instant::now()))
    }
}
