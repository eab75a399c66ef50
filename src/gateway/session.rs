//! A client of the cluster whose values the gateway's learner recognizes by their sequence numbers.

use crate::event::{Decision, Origin};
use crate::feed::{Feed, TICK};
use crate::limits::JOIN_TURN;
use crate::{Problem, lock};
use paxos_broadcast::{Client, Error, FailureKind, Position};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout_at};

/// How long a request waits for room in the client's window before it counts as overload.
const ROOM_WAIT: Duration = Duration::from_secs(1);
/// How often a request checks a client that it waits for.
const POLL: Duration = Duration::from_millis(1);

/// All but the shared session serve one request at a time, and are dropped if that request fails.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum SessionPurpose {
    /// For all posts that have neither a ticket nor a producer.
    Shared,
    Tickets,
    Producer(u16),
    /// It submits nothing, and only ends the earlier session with this id.
    Fence(u16),
}

pub struct Session {
    feed: Arc<Feed>,
    client: Arc<Client>,
    purpose: SessionPurpose,
    pub id: u16,
    pub number: u64,
    /// The sequence number of the next value.
    next: Mutex<u64>,
    /// A task is about to send the values that were offered.
    is_sending: Arc<AtomicBool>,
}

/// The values for which a request waits. The learner forgets them when the request ends.
struct AwaitedValues<'a> {
    feed: &'a Feed,
    origins: Vec<Origin>,
}

impl Session {
    /// Tries until the deadline, because another gateway releases an id once its producer is idle there.
    pub async fn open(
        feed: &Arc<Feed>,
        purpose: SessionPurpose,
        deadline: Instant,
    ) -> Result<Session, Problem> {
        loop {
            match Session::try_open(feed, purpose, deadline).await {
                Err(_) if Instant::now() + 2 * TICK < deadline => sleep(TICK / 2).await,
                opened => return opened,
            }
        }
    }

    pub async fn try_open(
        feed: &Arc<Feed>,
        purpose: SessionPurpose,
        deadline: Instant,
    ) -> Result<Session, Problem> {
        let turn = timeout_at(deadline, feed.joins.acquire()).await;
        let mut turn = turn.map_err(|_| Problem::overloaded("too many producers are starting at once"))?.ok();
        let (config, begun) = (feed.config(), Instant::now());
        // Opening may look up names.
        let open = tokio::task::spawn_blocking(move || match purpose {
            SessionPurpose::Shared => Client::open_auto(&config),
            SessionPurpose::Tickets => Client::open_lean(&config, None),
            SessionPurpose::Producer(id) => Client::open_lean(&config, Some(id)),
            SessionPurpose::Fence(id) => Client::open_fence(&config, id),
        });
        let client = open.await.map_err(Problem::unavailable)??;
        client.set_spin(feed.spin)?;
        loop {
            turn.take_if(|_| begun.elapsed() > JOIN_TURN);
            match client.begin_session(Duration::ZERO) {
                Ok((number, former)) => {
                    let (feed, id) = (Arc::clone(feed), client.id().ok_or(Error::TimedOut)?);
                    let (client, next) = (Arc::new(client), Mutex::new(former));
                    return Ok(Session {
                        feed,
                        client,
                        purpose,
                        id,
                        number,
                        next,
                        is_sending: Arc::default(),
                    });
                }
                Err(Error::TimedOut) if Instant::now() < deadline => sleep(2 * POLL).await,
                Err(_)
                    if client.failure().is_some_and(|failure| failure.kind() == FailureKind::DuplicateId) =>
                {
                    return Err(Problem::unavailable(
                        "another process submits with this id; give each producer its own",
                    ));
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    pub fn is_open(&self) -> bool {
        self.client.id() == Some(self.id)
    }

    pub fn next_sequence(&self) -> u64 {
        *lock(&self.next)
    }

    pub fn reload_keys(&self) {
        let _ = self.client.reload_keys();
    }

    /// Submits values in their order, and waits for their positions.
    pub async fn submit(&self, values: &[Vec<u8>], deadline: Instant) -> Result<Vec<Position>, Problem> {
        timeout_at(deadline, self.feed.life.wait_for_learner()).await.map_err(|_| Error::TimedOut)?;
        let (sender, mut decisions) = mpsc::unbounded_channel();
        let mut awaited = AwaitedValues { feed: &self.feed, origins: Vec::with_capacity(values.len()) };
        let is_shared = self.purpose == SessionPurpose::Shared;
        if is_shared {
            // The runtime first reads all posts that have arrived. They then offer their values in one go, and so
            // share a packet and a sync.
            tokio::task::yield_now().await;
        }
        let refused_at = if is_shared { deadline.min(Instant::now() + ROOM_WAIT) } else { deadline };
        for value in values {
            let mut unsent = Some(&value[..]);
            while let Some(part) = unsent {
                match (self.offer(part, &sender, &mut awaited), awaited.origins.is_empty()) {
                    (Ok(rest), _) => unsent = rest,
                    (Err(Error::TimedOut), true) if Instant::now() >= refused_at => {
                        return Err(Problem::overloaded("too many values wait for the cluster"));
                    }
                    (Err(Error::TimedOut), _) if Instant::now() < deadline => sleep(POLL).await,
                    (Err(error), true) => return Err(error.into()),
                    (Err(_), false) => return Err(self.unknown()),
                }
            }
        }
        drop(sender);
        let mut positions = Vec::with_capacity(values.len());
        for (value, origin) in values.iter().zip(&awaited.origins) {
            let decision = loop {
                match timeout_at(deadline.min(Instant::now() + TICK), decisions.recv()).await {
                    // A learner that has started again may have skipped this value, and tell of a later one.
                    Ok(Some(decision)) if decision.origin == *origin => break decision,
                    Err(_) if Instant::now() < deadline && self.is_open() => {}
                    _ => return Err(self.unknown()),
                }
            };
            positions.push(self.verify(&decision, value)?);
        }
        awaited.origins.clear(); // the learner has removed them
        Ok(positions)
    }

    /// Returns the position of a value, if this decision under its sequence number is about it.
    pub fn verify(&self, decision: &Decision, value: &[u8]) -> Result<Position, Problem> {
        match (self.purpose, decision.has_bytes(value)) {
            (SessionPurpose::Producer(_), true) => Ok(decision.position),
            (SessionPurpose::Producer(_), false) => Err(Problem::sequence_taken(decision.origin)),
            // A drawn id may have passed to a stranger who submits the same bytes.
            (_, true) if decision.session == self.number => Ok(decision.position),
            _ => Err(self.unknown()),
        }
    }

    /// Hands a value, or what is left of it, to the client. Returns the part that did not fit.
    fn offer<'a>(
        &self,
        part: &'a [u8],
        sender: &mpsc::UnboundedSender<Decision>,
        awaited: &mut AwaitedValues<'_>,
    ) -> Result<Option<&'a [u8]>, Error> {
        let mut next = lock(&self.next);
        let origin = (self.id, *next);
        // The learner may deliver the value before the client returns.
        lock(&self.feed.awaited).insert(origin, sender.clone());
        let outcome = match self.purpose {
            SessionPurpose::Shared => {
                self.client.try_offer(part).inspect(|()| self.send_soon()).map(|()| None)
            }
            _ => self.client.try_submit_part(part),
        };
        if outcome == Ok(None) {
            *next += 1;
            awaited.origins.push(origin);
        } else {
            lock(&self.feed.awaited).remove(&origin);
        }
        outcome
    }

    /// Sends the offered values after the tasks that can run now, even if this request ends first.
    fn send_soon(&self) {
        if !self.is_sending.swap(true, Relaxed) {
            let (client, is_sending) = (Arc::clone(&self.client), Arc::clone(&self.is_sending));
            tokio::spawn(async move {
                is_sending.store(false, Relaxed);
                client.send_offered();
            });
        }
    }

    fn unknown(&self) -> Problem {
        let remedy = match self.purpose {
            SessionPurpose::Shared => "without `ticket` or `producer`, a retry may submit them twice",
            _ => "repeat the same request, at any gateway",
        };
        Problem::outcome_unknown(format!("the values may or may not be decided; {remedy}"))
    }
}

impl Drop for AwaitedValues<'_> {
    fn drop(&mut self) {
        if !self.origins.is_empty() {
            let mut awaited = lock(&self.feed.awaited);
            self.origins.iter().for_each(|origin| _ = awaited.remove(origin));
        }
    }
}
