//! Reads the bodies of requests within a budget of time and memory.

use crate::limits::{BODIES, BUFFER, TIMEOUT};
use crate::{Problem, header_items};
use axum::body::{Body, Bytes, HttpBody};
use axum::http::{HeaderMap, StatusCode};
use futures_util::StreamExt;
use hyper::body::{Frame, Incoming, SizeHint};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::{Context, Poll, ready};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// One permit for each byte.
#[derive(Clone)]
pub struct BodyBudget(Arc<Semaphore>);

/// The bytes count against the budget until this is dropped.
pub struct ReceivedBody {
    pub bytes: Vec<u8>,
    permits: Vec<OwnedSemaphorePermit>,
}

/// The body of a request, which tells its connection whether a route has read it to the end.
pub struct WatchedBody {
    body: Incoming,
    is_unread: Arc<AtomicBool>,
}

impl Default for BodyBudget {
    fn default() -> BodyBudget {
        BodyBudget(Arc::new(Semaphore::new(BODIES)))
    }
}

impl BodyBudget {
    /// Reads a body of at most `limit` bytes.
    pub async fn read(&self, body: Body, limit: usize) -> Result<ReceivedBody, Problem> {
        let too_large = || Problem::too_large(format!("the body has more than {} MiB", limit >> 20));
        if body.size_hint().lower() > limit as u64 {
            return Err(too_large());
        }
        let read = async {
            let mut pieces = body.into_data_stream();
            let mut received = ReceivedBody { bytes: Vec::new(), permits: Vec::new() };
            while let Some(piece) = pieces.next().await {
                let piece =
                    piece.map_err(|error| Problem::malformed(format!("cannot read the body: {error}")))?;
                let length = received.bytes.len() + piece.len();
                if length > limit {
                    return Err(too_large());
                }
                self.make_room(&mut received, length, limit)?;
                received.bytes.extend_from_slice(&piece);
            }
            Ok(received)
        };
        tokio::time::timeout(TIMEOUT, read).await.unwrap_or_else(|_| {
            let detail = format!("the body did not arrive within {} s", TIMEOUT.as_secs());
            Err(Problem::new(StatusCode::REQUEST_TIMEOUT, "too-slow", detail))
        })
    }

    /// Reads a short body that means nothing, such as `{}`, so that the connection can stay open.
    pub async fn skip(&self, body: Body) {
        let _ = self.read(body, BUFFER).await;
    }

    /// Charges for memory as it is allocated, so that an announced length alone holds nothing.
    fn make_room(&self, body: &mut ReceivedBody, length: usize, limit: usize) -> Result<(), Problem> {
        let held = body.bytes.capacity();
        if length <= held {
            return Ok(());
        }
        let wanted = length.next_power_of_two().min(limit);
        self.charge(body, wanted.saturating_sub(held.max(BUFFER)))?;
        body.bytes.reserve_exact(wanted - body.bytes.len());
        Ok(())
    }

    /// Counts further bytes against the budget, for as long as this body lives.
    pub fn charge(&self, body: &mut ReceivedBody, bytes: usize) -> Result<(), Problem> {
        if bytes > 0 {
            let permit = Arc::clone(&self.0).try_acquire_many_owned(bytes as u32);
            body.permits
                .push(permit.map_err(|_| Problem::overloaded("too many large requests are in progress"))?);
        }
        Ok(())
    }
}

impl AsRef<[u8]> for ReceivedBody {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl WatchedBody {
    pub fn new(body: Incoming, is_unread: Arc<AtomicBool>) -> WatchedBody {
        is_unread.store(!body.is_end_stream(), Relaxed);
        WatchedBody { body, is_unread }
    }
}

impl HttpBody for WatchedBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<hyper::Result<Frame<Bytes>>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        self.is_unread.store(frame.is_some(), Relaxed);
        Poll::Ready(frame)
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// The gateway decodes nothing, and would store a compressed body as it came.
pub fn refuse_encodings(headers: &HeaderMap) -> Result<(), Problem> {
    let mut codings =
        header_items(headers, "content-encoding").chain(header_items(headers, "transfer-encoding"));
    // Some clients name their charset here, which changes no byte.
    match codings.find(|coding| !["", "identity", "chunked", "utf-8", "utf8"].contains(&coding.as_str())) {
        Some(coding) => Err(Problem::new(
            StatusCode::UNSUPPORTED_MEDIA_TYPE,
            "unsupported-encoding",
            format!("the gateway cannot decode {coding:?}; send the body uncompressed"),
        )),
        None => Ok(()),
    }
}
