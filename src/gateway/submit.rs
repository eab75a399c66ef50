//! `POST /v1/values`: submits values, and answers with their positions.

use crate::body::BodyBudget;
use crate::feed::Feed;
use crate::limits::{BATCH, BODY, PRODUCER_LINGER, PRODUCERS, TIMEOUT, VALUE};
use crate::session::Session;
use crate::{Problem, json, lock, query};
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, Uri, header};
use axum::response::Response;
use paxos_broadcast::Position;
use serde::Deserialize;
use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use tokio::time::{Instant, timeout_at};

/// A place for a session that requests share.
type Slot<T> = Arc<tokio::sync::Mutex<Option<T>>>;

pub struct Submitters {
    feed: Arc<Feed>,
    bodies: BodyBudget,
    /// The gateway's own client, for requests that name no producer.
    own: Slot<Arc<Session>>,
    /// Each with the time of its last request.
    producers: Mutex<HashMap<u16, Slot<(Session, Instant)>>>,
    /// The successful requests, and the microseconds that they took together.
    pub answered: AtomicU64,
    pub waited_us: AtomicU64,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SubmitQuery {
    producer: Option<u16>,
    sequence: Option<u64>,
}

/// One line of a body with many values. Other fields are ignored, so what a reader got can be sent.
#[derive(Deserialize)]
struct ValueLine {
    value: Option<String>,
    bytes: Option<String>,
}

pub async fn submit(
    State(submitters): State<Arc<Submitters>>,
    uri: Uri,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Problem> {
    let numbered = match query(&uri)? {
        SubmitQuery { producer: None, sequence: None } => None,
        SubmitQuery { producer: Some(producer), sequence: Some(sequence) } if producer < u16::MAX => {
            Some((producer, sequence))
        }
        _ => {
            return Err(Problem::malformed(
                "give both `producer`, from 0 to 65534, and `sequence`, or neither",
            ));
        }
    };
    if headers.contains_key("idempotency-key") {
        return Err(Problem::malformed(
            "only commands take an Idempotency-Key; for values give `producer` and `sequence`",
        ));
    }
    let content_type =
        headers.get(header::CONTENT_TYPE).and_then(|text| text.to_str().ok()?.split(';').next());
    let is_many = content_type.is_some_and(|name| {
        ["application/x-ndjson", "application/jsonl"]
            .iter()
            .any(|known| known.eq_ignore_ascii_case(name.trim()))
    });
    let body = submitters.bodies.read(body, if is_many { BODY } else { VALUE }).await?;
    let values = if is_many { parse_lines(&body.bytes)? } else { vec![Cow::Borrowed(&body.bytes[..])] };
    let begun = Instant::now();
    submitters.feed.wait_until_live().await?;
    let (positions, duplicates) = match numbered {
        Some((producer, sequence)) => {
            submitters.submit_as(producer, sequence, &values, begun + TIMEOUT).await?
        }
        None => (submitters.submit(&values, begun + TIMEOUT).await?.into_iter().map(Some).collect(), 0),
    };
    submitters.answered.fetch_add(1, Ordering::Relaxed);
    submitters.waited_us.fetch_add(begun.elapsed().as_micros() as u64, Ordering::Relaxed);
    let positions: Vec<_> =
        positions.iter().map(|position| position.map(|position| position.to_string())).collect();
    Ok(json(format!("{}\n", serde_json::json!({ "positions": positions, "duplicates": duplicates }))))
}

fn parse_lines(body: &[u8]) -> Result<Vec<Cow<'_, [u8]>>, Problem> {
    let body = body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body);
    let mut values = Vec::new();
    for (line, number) in
        body.split(|byte| *byte == b'\n').zip(1..).filter(|(line, _)| !line.trim_ascii().is_empty())
    {
        let refuse = |reason: &dyn std::fmt::Display| {
            Problem::malformed(format!(
                r#"line {number} must be {{"value":"TEXT"}} or {{"bytes":"HEX"}}: {reason}"#
            ))
        };
        let value = match serde_json::from_slice(line).map_err(|error| refuse(&error))? {
            ValueLine { value: Some(text), bytes: None } => text.into_bytes(),
            ValueLine { value: None, bytes: Some(digits) } => {
                hex::decode(digits).map_err(|error| refuse(&error))?
            }
            _ => return Err(refuse(&"it has neither field, or both")),
        };
        if value.len() > VALUE || values.len() == BATCH {
            return Err(Problem::too_large(format!(
                "line {number}: send at most {BATCH} values of at most 1 MiB"
            )));
        }
        values.push(Cow::Owned(value));
    }
    Ok(values)
}

impl Submitters {
    pub fn new(feed: Arc<Feed>, bodies: BodyBudget) -> Submitters {
        let (answered, waited_us) = Default::default();
        Submitters { feed, bodies, own: Slot::default(), producers: Mutex::default(), answered, waited_us }
    }

    /// Releases the ids of idle producers, until the runtime ends.
    pub async fn release_idle(self: Arc<Self>) {
        loop {
            tokio::time::sleep(PRODUCER_LINGER / 2).await;
            lock(&self.producers).retain(|_, slot| {
                let is_fresh = |(_, used): &(Session, Instant)| used.elapsed() < PRODUCER_LINGER;
                Arc::strong_count(slot) > 1
                    || slot.try_lock().is_ok_and(|open| open.as_ref().is_some_and(is_fresh))
            });
        }
    }

    /// Has the clients read the key file again. The learner reports a wrong one.
    pub async fn reload_keys(self: Arc<Self>) {
        self.own.lock().await.iter().for_each(|session| session.reload_keys());
        let producers: Vec<_> = lock(&self.producers).values().cloned().collect();
        for slot in producers {
            slot.lock().await.iter().for_each(|(session, _)| session.reload_keys());
        }
    }

    async fn submit(&self, values: &[Cow<'_, [u8]>], deadline: Instant) -> Result<Vec<Position>, Problem> {
        let session = {
            let mut own =
                timeout_at(deadline, self.own.lock()).await.map_err(|_| paxos_broadcast::Error::TimedOut)?;
            match own.as_ref().filter(|session| session.is_open()) {
                Some(session) => Arc::clone(session),
                None => Arc::clone(own.insert(Arc::new(Session::open(&self.feed, None, deadline).await?))),
            }
        };
        session.submit(values, deadline).await
    }

    /// Also returns how many of the values were decided before.
    async fn submit_as(
        &self,
        producer: u16,
        sequence: u64,
        values: &[Cow<'_, [u8]>],
        deadline: Instant,
    ) -> Result<(Vec<Option<Position>>, usize), Problem> {
        let slot = {
            let mut producers = lock(&self.producers);
            if producers.len() >= PRODUCERS && !producers.contains_key(&producer) {
                return Err(Problem::overloaded(format!(
                    "this gateway serves {PRODUCERS} producers already"
                )));
            }
            Arc::clone(producers.entry(producer).or_default())
        };
        let Ok(mut slot) = timeout_at(deadline, slot.lock()).await else {
            return Err(Problem::unavailable("an earlier request of this producer is still in progress"));
        };
        // After a failure or a lost connection the session is dropped, because only a new one can tell what is
        // decided. So is one with another count: a different gateway may have taken the id unnoticed.
        let mut kept = slot.take().map(|(session, _)| session);
        kept.take_if(|session| !session.is_open() || session.next_sequence() != sequence);
        let mut doubt = None;
        loop {
            let session = match kept.take() {
                Some(session) => session,
                None => Session::open(&self.feed, Some(producer), deadline)
                    .await
                    .map_err(|problem| doubt.take().unwrap_or(problem))?,
            };
            let next = session.next_sequence();
            let Some(duplicates) = next.checked_sub(sequence) else { return Err(Problem::gap(next)) };
            let (decided, new) = values.split_at(duplicates.min(values.len() as u64) as usize);
            let mut positions = session.find_decided(sequence, decided)?;
            match session.submit(new, deadline).await {
                Ok(new) => positions.extend(new.into_iter().map(Some)),
                Err(problem) if !session.is_open() && Instant::now() < deadline => {
                    doubt = doubt.or(Some(problem).filter(Problem::is_outcome_unknown));
                    continue;
                }
                Err(problem) => return Err(doubt.unwrap_or(problem)),
            }
            *slot = Some((session, Instant::now()));
            return Ok((positions, decided.len()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_hold_text_or_any_bytes() {
        let body = "\u{feff}{\"value\":\"a\\nb\"}\r\n\n{\"bytes\":\"00fF\",\"position\":\"1.2.3\"}\n{\"value\":\"\"}";
        assert_eq!(parse_lines(body.as_bytes()).unwrap(), [&b"a\nb"[..], &[0, 255], &[]]);
    }

    #[test]
    fn one_wrong_line_refuses_the_whole_body() {
        for line in ["text", "{}", r#"{"value":1}"#, r#"{"bytes":"0"}"#, r#"{"value":"a","bytes":"00"}"#] {
            let problem = parse_lines(format!("{{\"value\":\"a\"}}\n{line}\n").as_bytes()).unwrap_err();
            assert!(problem.to_string().starts_with("line 2 must be"), "{problem}");
        }
        let many = "{\"value\":\"\"}\n".repeat(BATCH + 1);
        assert_eq!(parse_lines(many.as_bytes()).unwrap_err().to_json()["status"], 413);
    }
}
