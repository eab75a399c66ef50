//! `POST /v1/values` submits values. `/v1/tickets` and `/v1/producers` prepare a post that can be retried.

use crate::batch::{is_batch, parse_lines};
use crate::body::{BodyBudget, refuse_encodings};
use crate::feed::Feed;
use crate::limits::{BODY, PRODUCER_LINGER, TIMEOUT, VALUE, VALUE_OVERHEAD};
use crate::producers::Producers;
use crate::session::{Session, SessionPurpose};
use crate::tickets::{PostTicket, Tickets};
use crate::{Problem, json, query};
use axum::body::{Body, Bytes};
use axum::extract::rejection::PathRejection;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, Uri};
use axum::response::Response;
use paxos_broadcast::{Error, Position};
use serde::Deserialize;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::time::{Instant, timeout_at};

/// The last client id belongs to `paxos migrate`.
const PRODUCER_ID_MAX: u16 = u16::MAX - 1;

pub struct Submitters {
    feed: Arc<Feed>,
    bodies: BodyBudget,
    shared: tokio::sync::Mutex<Option<Arc<Session>>>,
    tickets: Tickets,
    producers: Producers,
    /// The successful requests, and the microseconds that they took together.
    pub answered: AtomicU64,
    pub waited_us: AtomicU64,
}

/// Where the values of a post stand in the order.
pub struct Receipt {
    pub positions: Vec<Position>,
    /// How many of them an earlier request has submitted.
    pub duplicates: usize,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SubmitQuery {
    ticket: Option<String>,
    producer: Option<u16>,
    sequence: Option<u64>,
    #[serde(rename = "_")]
    _cache_buster: Option<String>,
}

/// How a retry of a post is recognized.
enum PostIdentity {
    None,
    Ticket(PostTicket),
    Producer { id: u16, sequence: u64 },
}

pub async fn submit(
    State(submitters): State<Arc<Submitters>>,
    uri: Uri,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Problem> {
    let Submitters { feed, bodies, tickets, producers, .. } = &*submitters;
    let (identity, is_batch) = (PostIdentity::of(&uri, &headers)?, is_batch(&headers));
    refuse_encodings(&headers)?;
    feed.life.admit().await?;
    let mut body = bodies.read(body, if is_batch { BODY } else { VALUE }).await?;
    let values = match std::mem::take(&mut body.bytes) {
        lines if is_batch => parse_lines(&lines)?,
        value => vec![value],
    };
    bodies.charge(&mut body, values.len().saturating_sub(1) * VALUE_OVERHEAD)?;
    let begun = Instant::now();
    let deadline = begun + TIMEOUT;
    // The boxes keep the large futures of the rarer cases out of every request.
    let Receipt { positions, duplicates } = match identity {
        PostIdentity::None => submitters.submit(&values, deadline).await,
        PostIdentity::Ticket(ticket) => {
            feed.life.until_cut_off(Box::pin(tickets.submit(ticket, &values, deadline))).await
        }
        PostIdentity::Producer { id, sequence } => {
            feed.life.until_cut_off(Box::pin(producers.submit(id, sequence, &values, deadline))).await
        }
    }?;
    submitters.answered.fetch_add(1, Ordering::Relaxed);
    submitters.waited_us.fetch_add(begun.elapsed().as_micros() as u64, Ordering::Relaxed);
    let positions: Vec<_> = positions.iter().map(Position::to_string).collect();
    // The answer counts against the budget until the client has taken it.
    body.bytes =
        format!("{}\n", serde_json::json!({ "positions": positions, "duplicates": duplicates })).into();
    Ok(json(Bytes::from_owner(body)))
}

pub async fn issue_ticket(
    State(submitters): State<Arc<Submitters>>,
    body: Body,
) -> Result<Response, Problem> {
    let Submitters { feed, bodies, tickets, .. } = &*submitters;
    bodies.skip(body).await;
    feed.life.admit().await?;
    let ticket = feed.life.while_serving(tickets.issue(Instant::now() + TIMEOUT)).await?;
    Ok(json(format!("{{\"ticket\":\"{ticket}\"}}\n")))
}

pub async fn resume_producer(
    State(submitters): State<Arc<Submitters>>,
    id: Result<Path<u16>, PathRejection>,
    body: Body,
) -> Result<Response, Problem> {
    let Submitters { feed, bodies, producers, .. } = &*submitters;
    bodies.skip(body).await;
    let Ok(Path(id @ 0..=PRODUCER_ID_MAX)) = id else {
        return Err(Problem::malformed("a producer's id is a number from 0 to 65534"));
    };
    feed.life.admit().await?;
    let sequence = feed.life.while_serving(producers.next_sequence(id, Instant::now() + TIMEOUT)).await?;
    Ok(json(format!("{{\"sequence\":{sequence}}}\n")))
}

impl PostIdentity {
    fn of(uri: &Uri, headers: &HeaderMap) -> Result<PostIdentity, Problem> {
        let SubmitQuery { ticket, producer, sequence, .. } = query(uri)?;
        match (ticket, producer, sequence) {
            _ if headers.contains_key("idempotency-key") => Err(Problem::malformed(
                "only commands take an Idempotency-Key; for a value give a `ticket` from `POST /v1/tickets`",
            )),
            (None, None, None) => Ok(PostIdentity::None),
            (Some(ticket), None, None) => ticket.parse().map(PostIdentity::Ticket),
            (None, Some(id @ 0..=PRODUCER_ID_MAX), Some(sequence)) => {
                Ok(PostIdentity::Producer { id, sequence })
            }
            _ => Err(Problem::malformed(
                "give `ticket`, or both `producer`, from 0 to 65534, and `sequence`, or none of them",
            )),
        }
    }
}

impl Submitters {
    pub fn new(feed: Arc<Feed>, bodies: BodyBudget) -> Submitters {
        let (shared, answered, waited_us) = Default::default();
        let (tickets, producers) = (Tickets::new(Arc::clone(&feed)), Producers::new(Arc::clone(&feed)));
        Submitters { feed, bodies, shared, tickets, producers, answered, waited_us }
    }

    /// Ends idle clients, until the runtime ends.
    pub async fn release_idle(self: Arc<Self>) {
        loop {
            tokio::time::sleep(PRODUCER_LINGER / 2).await;
            self.producers.release_idle();
            self.tickets.release_idle();
        }
    }

    /// Has the clients read the key file again. The learner reports a wrong one.
    pub async fn reload_keys(self: Arc<Self>) {
        self.tickets.reload_keys();
        self.shared.lock().await.iter().for_each(|session| session.reload_keys());
        self.producers.reload_keys().await;
    }

    /// This waits until the deadline even if the gateway is cut off, because its client cannot retry.
    async fn submit(&self, values: &[Vec<u8>], deadline: Instant) -> Result<Receipt, Problem> {
        let session = {
            let mut shared = timeout_at(deadline, self.shared.lock()).await.map_err(|_| Error::TimedOut)?;
            match shared.as_ref().filter(|session| session.is_open()) {
                Some(session) => Arc::clone(session),
                None => {
                    let open = Box::pin(Session::open(&self.feed, SessionPurpose::Shared, deadline));
                    Arc::clone(shared.insert(Arc::new(open.await?)))
                }
            }
        };
        Ok(Receipt { positions: session.submit(values, deadline).await?, duplicates: 0 })
    }
}
