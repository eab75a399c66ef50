//! Tickets, with which a worker that stores nothing can retry a post.
//!
//! A ticket names the next sequence number in a session of the gateway that issues it. That session either
//! submits the holder's value under this number, or never submits anything again. So any gateway can read
//! the ticket's fate from the log: the session has a value with that number, or a later session of its
//! client id has ended it. While neither is so, the gateway begins such a session, the *fence*.
//!
//! No clock takes part in this. The lifetime of a ticket only frees the issuer's client.

use crate::feed::{Feed, TICK};
use crate::limits::{CLIENT_WAIT, FENCES, TICKET_CLIENT_LINGER, TICKET_LIFETIME, TICKETS};
use crate::retries::find_decisions;
use crate::session::{Session, SessionPurpose};
use crate::submit::Receipt;
use crate::{Problem, lock};
use axum::http::StatusCode;
use std::collections::HashMap;
use std::fmt;
use std::str::FromStr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use twox_hash::XxHash3_64;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct PostTicket {
    client: u16,
    session: u64,
    sequence: u64,
}

pub struct Tickets {
    feed: Arc<Feed>,
    /// One permit for each session that is not idle.
    clients: Arc<Semaphore>,
    fences: Semaphore,
    /// The one that was used last comes last.
    idle: Mutex<Vec<TicketSession>>,
    issued: Mutex<HashMap<PostTicket, (TicketSession, OwnedSemaphorePermit)>>,
    /// How often the keys were reloaded.
    key_generation: AtomicU64,
}

struct TicketSession {
    session: Session,
    /// When it issued its last ticket.
    used: Instant,
    key_generation: u64,
}

impl Tickets {
    pub fn new(feed: Arc<Feed>) -> Tickets {
        let (idle, issued, key_generation) = Default::default();
        let (clients, fences) = (Arc::new(Semaphore::new(TICKETS)), Semaphore::new(FENCES));
        Tickets { feed, clients, fences, idle, issued, key_generation }
    }

    pub async fn issue(&self, deadline: Instant) -> Result<PostTicket, Problem> {
        let Ok(Ok(permit)) = timeout(CLIENT_WAIT, Arc::clone(&self.clients).acquire_owned()).await else {
            return Err(Problem::overloaded(format!("all {TICKETS} tickets of this gateway are in use")));
        };
        let key_generation = self.key_generation.load(Ordering::Relaxed);
        let idle = lock(&self.idle).pop();
        let session =
            match idle.filter(|idle| idle.session.is_open() && idle.key_generation == key_generation) {
                Some(idle) => idle.session,
                None => Session::open(&self.feed, SessionPurpose::Tickets, deadline).await?,
            };
        let ticket =
            PostTicket { client: session.id, session: session.number, sequence: session.next_sequence() };
        lock(&self.issued)
            .insert(ticket, (TicketSession { session, used: Instant::now(), key_generation }, permit));
        Ok(ticket)
    }

    pub async fn submit(
        &self,
        ticket: PostTicket,
        values: &[Vec<u8>],
        deadline: Instant,
    ) -> Result<Receipt, Problem> {
        let [value] = values else {
            return Err(Problem::malformed(
                "a ticket is for one value; give `producer` and `sequence` for many",
            ));
        };
        let issued = lock(&self.issued).remove(&ticket);
        let duplicates = usize::from(issued.is_none());
        if let Some((own, _permit)) = issued
            && let Ok(positions) = own.session.submit(values, deadline).await
        {
            lock(&self.idle).push(own);
            return Ok(Receipt { positions, duplicates });
        }
        let unknown = || {
            Problem::outcome_unknown(
                "the value may or may not be decided; repeat the same request, at any gateway",
            )
        };
        let is_used = timeout_at(deadline, self.settle(ticket, deadline)).await;
        if !is_used.ok().and_then(Result::ok).ok_or_else(unknown)? {
            return Err(expired());
        }
        let found =
            find_decisions(&self.feed, ticket.client, ticket.sequence..ticket.sequence + 1, deadline).await;
        match found.map_err(|_| unknown())?.ok_or_else(Problem::unverifiable)?[0] {
            decision if decision.session != ticket.session => Err(expired()),
            decision if decision.has_bytes(value) => {
                Ok(Receipt { positions: vec![decision.position], duplicates })
            }
            _ => Err(Problem::new(
                StatusCode::CONFLICT,
                "ticket-reused",
                "this ticket came with another value before; get a new one for each value",
            )),
        }
    }

    /// Ends the sessions whose tickets went unused, and those that nobody has needed for long.
    pub fn release_idle(&self) {
        lock(&self.issued).retain(|_, (own, _)| own.used.elapsed() < TICKET_LIFETIME);
        lock(&self.idle).retain(|own| own.used.elapsed() < TICKET_CLIENT_LINGER);
    }

    /// Later tickets get new clients, which read the key file.
    pub fn reload_keys(&self) {
        self.key_generation.fetch_add(1, Ordering::Relaxed);
        lock(&self.idle).clear();
    }

    /// Waits until the ticket's fate is final. Returns whether any session has used its sequence number.
    async fn settle(&self, ticket: PostTicket, deadline: Instant) -> Result<bool, Problem> {
        let mut is_fenced = false;
        loop {
            let record = self.feed.ask_about(ticket.client).await?;
            if record.values > ticket.sequence || record.latest_session > ticket.session {
                return Ok(record.values > ticket.sequence);
            }
            if !is_fenced {
                // The leader refuses the fence while the issuer's client still answers.
                let _permit = self.fences.acquire().await;
                is_fenced = Session::try_open(&self.feed, SessionPurpose::Fence(ticket.client), deadline)
                    .await
                    .is_ok();
            }
            sleep(TICK / 2).await;
        }
    }
}

fn expired() -> Problem {
    let detail = "the ticket has expired unused, so the value is not in the order; get a new ticket, and use it \
                  at once at the same gateway";
    Problem::new(StatusCode::GONE, "ticket-expired", detail)
}

/// The checksum keeps a damaged ticket from naming somebody else's value.
impl fmt::Display for PostTicket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let fields = format!("{:x}-{:x}-{:x}", self.client, self.session, self.sequence);
        write!(f, "{fields}-{:08x}", XxHash3_64::oneshot(fields.as_bytes()) as u32)
    }
}

impl FromStr for PostTicket {
    type Err = Problem;

    fn from_str(text: &str) -> Result<PostTicket, Problem> {
        let mut fields = text.split('-').map_while(|field| u64::from_str_radix(field, 16).ok());
        let mut parse = || {
            Some(PostTicket {
                client: fields.next()?.try_into().ok()?,
                session: fields.next()?,
                sequence: fields.next()?,
            })
        };
        parse().filter(|ticket| ticket.to_string() == text).ok_or_else(|| {
            Problem::malformed("no gateway has issued this ticket; `POST /v1/tickets` returns one")
        })
    }
}
