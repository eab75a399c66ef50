//! Runs a query in the replica's thread, and decides whether its caller may try another replica.
//!
//! A query that runs for long stalls its replica. After a 503 its caller would stall the next one too, so a
//! query gets that status only if it has not begun, and then it never begins.

use crate::life_cycle::LifeCycle;
use crate::limits::TIMEOUT;
use crate::{Problem, lock};
use paxos_broadcast::Error;
use std::mem;
use std::pin::pin;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// A query that begins just before its request's deadline still gets this long.
const LEAST_TIME: Duration = Duration::from_secs(1);

/// A query as its request sees it. Dropping it withdraws a query that has not begun.
pub struct PendingQuery(Arc<Mutex<QueryPhase>>);

/// The same query as the replica's thread sees it.
pub struct QueuedQuery(Weak<Mutex<QueryPhase>>);

enum QueryPhase {
    Waiting(Vec<u8>),
    Begun(Instant),
    Withdrawn,
}

impl PendingQuery {
    pub fn new(body: Vec<u8>) -> (PendingQuery, QueuedQuery) {
        let phase = Arc::new(Mutex::new(QueryPhase::Waiting(body)));
        let queued = QueuedQuery(Arc::downgrade(&phase));
        (PendingQuery(phase), queued)
    }

    /// Waits for the read that runs the query. Once that has begun, it needs no cluster.
    pub async fn finish<T>(
        self,
        life: &LifeCycle,
        deadline: Instant,
        read: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Problem> {
        let mut read = pin!(read);
        let refusal = match life.until_cut_off(async { Ok(timeout_at(deadline, &mut read).await) }).await {
            Ok(Ok(result)) => return Ok(result?),
            Ok(Err(_)) => Error::TimedOut.into(),
            Err(problem) => Problem::unavailable(problem),
        };
        let QueryPhase::Begun(begun) = mem::replace(&mut *lock(&self.0), QueryPhase::Withdrawn) else {
            return Err(refusal);
        };
        let result = timeout_at(deadline.max(begun + LEAST_TIME), read).await.map_err(|_| {
            Problem::internal(format!(
                "the query still runs after {} s, and its replica does nothing else meanwhile; ask for less at once",
                TIMEOUT.as_secs()
            ))
        })?;
        Ok(result?)
    }
}

impl QueuedQuery {
    /// Returns the body of the request, unless nobody waits for the answer any more.
    pub fn begin(self) -> Option<Vec<u8>> {
        let phase = self.0.upgrade()?;
        match mem::replace(&mut *lock(&phase), QueryPhase::Begun(Instant::now())) {
            QueryPhase::Waiting(body) => Some(body),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::life_cycle::{Component, ServingPhase};
    use axum::http::StatusCode;
    use std::future::pending;

    /// Finishes a query at a gateway that is cut off.
    fn finish(query: PendingQuery, read: impl Future<Output = Result<u8, Error>>) -> Result<u8, StatusCode> {
        let life = LifeCycle::default();
        life.set(Component::Replica, ServingPhase::CutOff);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        runtime.block_on(query.finish(&life, Instant::now(), read)).map_err(|problem| problem.status)
    }

    #[test]
    fn a_query_that_was_refused_or_abandoned_never_begins() {
        let (query, queued) = PendingQuery::new(b"report".into());
        assert_eq!(finish(query, pending()), Err(StatusCode::SERVICE_UNAVAILABLE));
        assert_eq!(queued.begin(), None);
        let (query, queued) = PendingQuery::new(b"report".into());
        drop(query);
        assert_eq!(queued.begin(), None);
    }

    #[test]
    fn a_query_that_has_begun_gets_its_result_or_a_final_error() {
        let (query, queued) = PendingQuery::new(b"report".into());
        assert_eq!(queued.begin().unwrap(), b"report");
        assert_eq!(finish(query, async { Ok(7) }), Ok(7));
        let overdue = PendingQuery(Arc::new(Mutex::new(QueryPhase::Begun(Instant::now() - LEAST_TIME))));
        assert_eq!(finish(overdue, pending()), Err(StatusCode::INTERNAL_SERVER_ERROR));
    }
}
