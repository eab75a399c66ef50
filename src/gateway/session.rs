//! A client of the cluster whose values the gateway's learner recognizes by their sequence numbers.

use crate::feed::{Feed, TICK};
use crate::recent::{Origin, digest};
use crate::{Problem, lock};
use axum::http::StatusCode;
use paxos_broadcast::{Client, Error, Failure, FailureKind, Position};
use std::borrow::Cow;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout_at};

/// How long a request waits for room in the client's window before it counts as overload.
const ROOM_WAIT: Duration = Duration::from_secs(1);

pub struct Session {
    feed: Arc<Feed>,
    client: Client,
    id: u16,
    is_producer: bool,
    /// The sequence number of the next value.
    next: Mutex<u64>,
}

/// The values for which a request waits. The learner forgets them when the request ends.
struct AwaitedValues<'a>(&'a Feed, Vec<Origin>);

impl Session {
    /// Opens the client of a producer, or one with a free id.
    pub async fn open(
        feed: &Arc<Feed>,
        producer: Option<u16>,
        deadline: Instant,
    ) -> Result<Session, Problem> {
        let feed = Arc::clone(feed);
        let open = tokio::task::spawn_blocking(move || Session::open_blocking(feed, producer, deadline));
        open.await.map_err(Problem::unavailable)?
    }

    fn open_blocking(feed: Arc<Feed>, producer: Option<u16>, deadline: Instant) -> Result<Session, Problem> {
        let has_time = || Instant::now() < deadline && !feed.must_stop.load(Ordering::Relaxed);
        loop {
            let config = feed.config();
            let client =
                producer.map_or_else(|| Client::open_auto(&config), |id| Client::open(&config, id))?;
            let mut former = client.resume_after(TICK);
            while former == Err(Error::TimedOut) && has_time() {
                former = client.resume_after(TICK);
            }
            match (former, client.id(), client.failure()) {
                (Ok(former), Some(id), None) => {
                    return Ok(Session {
                        feed,
                        client,
                        id,
                        is_producer: producer.is_some(),
                        next: Mutex::new(former),
                    });
                }
                (Err(error), _, None) => return Err(error.into()),
                // Another gateway releases the id once the producer is idle there.
                _ if has_time() => std::thread::sleep(TICK / 2),
                (.., Some(failure)) if failure.kind() == FailureKind::DuplicateId => {
                    return Err(Problem::unavailable(
                        "another process submits with this id; give each producer its own",
                    ));
                }
                (.., failure) => return Err(failure.map_or(Error::TimedOut, Failure::into_error).into()),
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

    /// The positions of retried values, as far as they are among the recent ones.
    pub fn find_decided(
        &self,
        first: u64,
        values: &[Cow<'_, [u8]>],
    ) -> Result<Vec<Option<Position>>, Problem> {
        let mut positions = vec![None; values.len()];
        if values.is_empty() {
            return Ok(positions);
        }
        for event in lock(&self.feed.recent).of_client(self.id, first) {
            let index = usize::try_from(event.origin.1 - first).unwrap_or(usize::MAX);
            match values.get(index) {
                Some(value) if digest(value) != event.digest => return Err(self.taken(event.origin.1)),
                Some(_) => positions[index] = Some(event.position),
                None => {}
            }
        }
        Ok(positions)
    }

    /// Submits values in their order, and waits for their positions.
    pub async fn submit(
        &self,
        values: &[Cow<'_, [u8]>],
        deadline: Instant,
    ) -> Result<Vec<Position>, Problem> {
        let unknown = || {
            let remedy = match self.is_producer {
                true => "repeat the request with the same sequence number, at any gateway",
                false => "a retry may submit them twice, unless they have `producer` and `sequence`",
            };
            Problem::outcome_unknown(format!("the values may or may not be decided; {remedy}"))
        };
        let (sender, mut decisions) = mpsc::unbounded_channel();
        let mut awaited = AwaitedValues(&self.feed, Vec::with_capacity(values.len()));
        let refused_at = deadline.min(Instant::now() + ROOM_WAIT);
        for value in values {
            loop {
                let outcome = {
                    let mut next = lock(&self.next);
                    let origin = (self.id, *next);
                    // The learner may deliver the value before `try_submit` returns.
                    lock(&self.feed.awaited).insert(origin, sender.clone());
                    let outcome = self.client.try_submit(value);
                    if outcome.is_ok() {
                        *next += 1;
                        awaited.1.push(origin);
                    } else {
                        lock(&self.feed.awaited).remove(&origin);
                    }
                    outcome
                };
                match (outcome, awaited.1.is_empty()) {
                    (Ok(_), _) => break,
                    (Err(Error::TimedOut), true) if Instant::now() >= refused_at => {
                        return Err(Problem::overloaded("too many values wait for the cluster"));
                    }
                    (Err(Error::TimedOut), _) if Instant::now() < deadline => {
                        tokio::time::sleep(Duration::from_millis(1)).await;
                    }
                    (Err(error), true) => return Err(error.into()),
                    (Err(_), false) => return Err(unknown()),
                }
            }
        }
        drop(sender);
        let mut positions = Vec::with_capacity(values.len());
        for (value, (_, sequence)) in values.iter().zip(&awaited.1) {
            let (position, decided) = loop {
                match timeout_at(deadline.min(Instant::now() + TICK), decisions.recv()).await {
                    // A learner that has started again may have skipped this value, and tell of a later one.
                    Ok(Some(((_, told), position, decided))) if told == *sequence => {
                        break (position, decided);
                    }
                    Err(_) if Instant::now() < deadline && self.is_open() => {}
                    _ => return Err(unknown()),
                }
            };
            if decided != digest(value) {
                return Err(if self.is_producer { self.taken(*sequence) } else { unknown() });
            }
            positions.push(position);
        }
        awaited.1.clear(); // the learner has removed them
        Ok(positions)
    }

    fn taken(&self, sequence: u64) -> Problem {
        let detail = format!(
            "producer {} has another value with the sequence number {sequence}; give each producer an id of its own",
            self.id
        );
        Problem::new(StatusCode::CONFLICT, "sequence-taken", detail)
    }
}

impl Drop for AwaitedValues<'_> {
    fn drop(&mut self) {
        if !self.1.is_empty() {
            let mut awaited = lock(&self.0.awaited);
            self.1.iter().for_each(|origin| _ = awaited.remove(origin));
        }
    }
}
