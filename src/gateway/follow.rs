//! `GET /v1/values`: follows the order as server-sent events or JSON lines.

use crate::access::ReadPermit;
use crate::feed::Feed;
use crate::history::{self, Piece, broken_value};
use crate::limits::{HISTORY_LEARNERS, KEEP_ALIVE, TIMEOUT};
use crate::recent::{Cursor, Format, Place};
use crate::server::{ReaderFlag, connections_max};
use crate::{Problem, lock, query};
use axum::Extension;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, Uri, header};
use axum::response::{IntoResponse, Response};
use futures_util::{StreamExt, stream};
use paxos_broadcast::Position;
use serde::Deserialize;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio::time::{Instant, timeout_at};

/// Tells `EventSource` to reconnect after half a second.
const RETRY: &str = "retry: 500\n\n";

pub struct Readers {
    feed: Arc<Feed>,
    places: Arc<Semaphore>,
    most: usize,
    learners: Arc<Semaphore>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct FollowQuery {
    after: Option<String>,
    from: Option<Start>,
    last: Option<u32>,
    limit: Option<u64>,
    /// The guard reads it.
    #[serde(rename = "access_token")]
    _token: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Start {
    Start,
    Oldest,
}

struct Reader {
    readers: Arc<Readers>,
    cursor: Cursor,
    /// A learner has confirmed that the cursor lies in this order.
    is_confirmed: bool,
    changes: watch::Receiver<bool>,
    history: Option<mpsc::Receiver<Piece>>,
    flag: ReaderFlag,
    _place: OwnedSemaphorePermit,
}

impl Readers {
    pub fn new(feed: Arc<Feed>) -> Readers {
        let most = connections_max() / 4 * 3;
        Readers {
            feed,
            places: Arc::new(Semaphore::new(most)),
            most,
            learners: Arc::new(Semaphore::new(HISTORY_LEARNERS)),
        }
    }

    pub fn is_live(&self) -> bool {
        *self.feed.is_live.borrow()
    }

    pub fn count(&self) -> usize {
        self.most - self.places.available_permits()
    }
}

pub async fn follow(
    State(readers): State<Arc<Readers>>,
    Extension(flag): Extension<ReaderFlag>,
    Extension(permit): Extension<ReadPermit>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let accept = headers.get(header::ACCEPT).and_then(|accept| accept.to_str().ok());
    let (format, content_type) = match accept.is_some_and(|accept| accept.contains("text/event-stream")) {
        true => (Format::Events, "text/event-stream"),
        false => (Format::Lines, "application/x-ndjson"),
    };
    // The last one keeps nginx from collecting the values.
    let head = [("content-type", content_type), ("cache-control", "no-store"), ("x-accel-buffering", "no")];
    let (reader, first) = match Reader::open(readers, flag, format, &uri, &headers).await {
        // `EventSource` gives up for good after any other status.
        Err(problem) if format == Format::Events && problem.is_transient() => {
            return Ok((head, RETRY.to_owned() + &problem_event(&problem)).into_response());
        }
        opened => opened?,
    };
    let rest = stream::unfold(Some((reader, permit)), |open| async move {
        let (mut reader, permit) = open.filter(|(reader, _)| reader.cursor.left > 0)?;
        let is_between_values = reader.cursor.is_between_values();
        Some(match reader.next_chunk().await.and_then(|chunk| permit.check().map(|()| chunk)) {
            Ok(chunk) => (Ok(chunk), Some((reader, permit))),
            Err(problem) if reader.cursor.format == Format::Events && is_between_values => {
                (Ok(problem_event(&problem).into_bytes()), None)
            }
            // This breaks the connection, so that nobody takes the response for a whole one.
            Err(problem) => (Err(problem), None),
        })
    });
    Ok((head, Body::from_stream(stream::iter([Ok(first)]).chain(rest))).into_response())
}

fn problem_event(problem: &Problem) -> String {
    format!("event: problem\ndata: {}\n\n", problem.to_json())
}

fn position(text: &str) -> Result<Position, Problem> {
    text.parse().map_err(|error| Problem::malformed(format!("{text:?} is not a position: {error}")))
}

impl Reader {
    /// Also returns the first chunk. So a position that the cluster refuses gets its own status code.
    async fn open(
        readers: Arc<Readers>,
        flag: ReaderFlag,
        format: Format,
        uri: &Uri,
        headers: &HeaderMap,
    ) -> Result<(Reader, Vec<u8>), Problem> {
        let FollowQuery { after, from, last, limit, .. } = query(uri)?;
        if [after.is_some(), from.is_some(), last.is_some()].into_iter().filter(|is_given| *is_given).count()
            > 1
        {
            return Err(Problem::malformed("give only one of `after`, `from` and `last`"));
        }
        let resumed = headers.get("last-event-id").map(|id| String::from_utf8_lossy(id.as_bytes()));
        let after = after.as_deref().map(position).transpose()?;
        let after = resumed.as_deref().filter(|id| !id.is_empty()).map(position).transpose()?.or(after);
        let Ok(place) = Arc::clone(&readers.places).try_acquire_owned() else {
            return Err(Problem::overloaded(format!("this gateway serves {} readers already", readers.most)));
        };
        let feed = &readers.feed;
        feed.wait_until_live().await?;
        let from = match (after, from, last) {
            (Some(after), ..) => Some(after.next()),
            (_, Some(Start::Oldest), _) => None,
            (.., Some(last)) => {
                Some(lock(&feed.recent).before_last(last as usize).ok_or(paxos_broadcast::Error::TimedOut)?)
            }
            _ => Some(Position::START),
        };
        let cursor = Cursor::new(from, limit.unwrap_or(u64::MAX), format);
        let changes = feed.is_live.subscribe();
        flag.set(true);
        let mut reader =
            Reader { readers, cursor, is_confirmed: false, changes, history: None, flag, _place: place };
        let mut first = if format == Format::Events { RETRY.into() } else { Vec::new() };
        let deadline = Instant::now() + TIMEOUT / 4;
        while reader.cursor.left > 0 && !reader.is_confirmed {
            first.extend(reader.step().await?);
            if !reader.is_confirmed
                && reader.history.is_none()
                && timeout_at(deadline, reader.changes.changed()).await.is_err()
            {
                return Err(Problem::unavailable(
                    "this gateway has not seen that position yet; try again, or another one",
                ));
            }
        }
        Ok((reader, first))
    }

    async fn next_chunk(&mut self) -> Result<Vec<u8>, Problem> {
        let quiet_until = Instant::now() + KEEP_ALIVE;
        loop {
            let had_history = self.history.is_some();
            let chunk = self.step().await?;
            if !chunk.is_empty() {
                return Ok(chunk);
            }
            let is_idle = !had_history && self.history.is_none();
            if is_idle
                && timeout_at(quiet_until, self.changes.changed()).await.is_err()
                && self.cursor.is_between_values()
            {
                return Ok(if self.cursor.format == Format::Events { b":\n\n".into() } else { b"\n".into() });
            }
        }
    }

    /// Takes what is there now, from the recent values or else from a learner.
    async fn step(&mut self) -> Result<Vec<u8>, Problem> {
        if self.history.is_none() {
            self.changes.mark_unchanged();
            let feed = &self.readers.feed;
            {
                let recent = lock(&feed.recent);
                match recent.find(&self.cursor) {
                    Place::At(number) => {
                        self.is_confirmed = true;
                        return recent.read(number, &mut self.cursor).ok_or_else(broken_value);
                    }
                    Place::Ahead => return Ok(Vec::new()),
                    Place::Elsewhere => {}
                }
            }
            feed.wait_until_live().await?;
            self.history = Some(history::start(feed, &self.readers.learners, self.cursor).await?);
        }
        let Some(piece) = self.history.as_mut().expect("it was just started").recv().await else {
            self.history = None;
            return Ok(Vec::new());
        };
        let chunk;
        (chunk, self.cursor) = piece?;
        self.is_confirmed = true;
        Ok(chunk)
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        self.flag.set(false);
    }
}
