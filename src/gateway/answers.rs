//! Bounds the memory of responses whose length the service or the cluster decides.

use crate::Problem;
use crate::limits::{BUFFER, REPLIES, TIMEOUT};
use axum::body::Bytes;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore, SemaphorePermit};
use tokio::time::timeout;

/// The bytes of the responses that clients have not read yet. The first [`BUFFER`] bytes of each are free.
#[derive(Clone)]
pub struct AnswerBudget {
    free: Arc<Semaphore>,
    size: usize,
}

struct ChargedBytes {
    bytes: Vec<u8>,
    _permit: OwnedSemaphorePermit,
}

/// Limits the calls in flight by the replies that they will probably get.
///
/// A replica keeps the replies of a whole batch before the gateway sees the first one. In a burst of calls with long
/// replies, an [`AnswerBudget`] alone would come too late for commands, and refuse the queries of quick clients.
pub struct ReplyWindow {
    free: Semaphore,
    /// Only the first call in this queue asks for room, so the others profit from a newer estimate.
    queue: Mutex<()>,
}

/// The length of a method's recent replies. It rises at once, and falls by an eighth with each reply.
pub struct ReplyEstimate(AtomicUsize);

impl AnswerBudget {
    pub fn new(size: usize) -> AnswerBudget {
        AnswerBudget { free: Arc::new(Semaphore::new(size)), size }
    }

    /// Makes a response that counts against the budget until its last byte is sent. Fails without room for it.
    pub fn respond(
        &self,
        content_type: &'static str,
        answer: Result<Vec<u8>, Problem>,
    ) -> Result<Response, Problem> {
        Ok(match answer {
            Ok(bytes) => ([(header::CONTENT_TYPE, content_type)], self.charge(bytes)?).into_response(),
            Err(problem) => problem.respond(self.charge(problem.to_line().into())?),
        })
    }

    /// An answer takes at most half of the budget, so that none is too long to be sent.
    fn charge(&self, mut bytes: Vec<u8>) -> Result<Bytes, Problem> {
        if bytes.capacity() <= BUFFER {
            return Ok(bytes.into());
        }
        bytes.shrink_to_fit();
        let count = bytes.len().saturating_sub(BUFFER).min(self.size / 2);
        let permit = Arc::clone(&self.free).try_acquire_many_owned(count as u32);
        let _permit =
            permit.map_err(|_| Problem::overloaded("too many long answers wait for their clients"))?;
        Ok(Bytes::from_owner(ChargedBytes { bytes, _permit }))
    }
}

impl AsRef<[u8]> for ChargedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Default for ReplyWindow {
    fn default() -> ReplyWindow {
        ReplyWindow { free: Semaphore::new(REPLIES), queue: Mutex::default() }
    }
}

impl ReplyWindow {
    /// Waits for room for one more reply. A method with short replies needs none.
    pub async fn reserve(&self, estimate: &ReplyEstimate) -> Result<Option<SemaphorePermit<'_>>, Problem> {
        self.reserve_bytes(|| estimate.length()).await
    }

    /// The same for all replies of one request, which will probably have this length.
    pub async fn reserve_bytes(
        &self,
        length: impl Fn() -> usize,
    ) -> Result<Option<SemaphorePermit<'_>>, Problem> {
        let charge = || length().saturating_sub(BUFFER).min(REPLIES) as u32;
        if charge() == 0 {
            return Ok(None);
        }
        let wait = async {
            let _turn = self.queue.lock().await;
            self.free.acquire_many(charge()).await.ok()
        };
        let permit = timeout(TIMEOUT, wait).await;
        permit.map_err(|_| Problem::overloaded("too many earlier calls wait for their replies"))
    }
}

/// Until a method has had replies, only a few of its calls are in flight at once.
impl Default for ReplyEstimate {
    fn default() -> ReplyEstimate {
        ReplyEstimate(AtomicUsize::new(REPLIES / 16))
    }
}

impl ReplyEstimate {
    pub fn observe(&self, length: usize) {
        self.0.store(length.max(self.0.load(Relaxed) / 8 * 7), Relaxed);
    }

    pub fn length(&self) -> usize {
        self.0.load(Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::StatusCode;
    use futures_util::FutureExt;

    #[test]
    fn long_answers_and_rejections_share_the_budget_until_they_are_dropped() {
        let budget = AnswerBudget::new(4 * BUFFER);
        let respond = |length| budget.respond("text/plain", Ok(vec![0; length]));
        let longer_than_the_budget = respond(100 * BUFFER).unwrap();
        let rejection = budget.respond("text/plain", Err(Problem::rejected("x".repeat(2 * BUFFER)))).unwrap();
        assert_eq!(rejection.status(), StatusCode::UNPROCESSABLE_ENTITY);
        assert_eq!(respond(2 * BUFFER).unwrap_err().status, StatusCode::TOO_MANY_REQUESTS);
        assert!(respond(BUFFER).is_ok());
        drop(longer_than_the_budget);
        assert!(respond(2 * BUFFER).is_ok());
    }

    #[test]
    fn only_calls_with_long_replies_wait_for_each_other() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        let _context = runtime.enter();
        let (window, [long, short]) = (ReplyWindow::default(), <[ReplyEstimate; 2]>::default());
        long.observe(2 * REPLIES);
        (0..50).for_each(|_| short.observe(100));
        let first = window.reserve(&long).now_or_never().unwrap().unwrap();
        let mut second = Box::pin(window.reserve(&long));
        assert!((&mut second).now_or_never().is_none());
        assert!(window.reserve(&short).now_or_never().unwrap().is_ok());
        drop(first);
        assert!(second.now_or_never().unwrap().is_ok());
    }
}
