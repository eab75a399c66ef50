//! Applies the gateway's life cycle to the commands and queries of a service.

use crate::Problem;
use crate::body::refuse_encodings;
use crate::feed::TICK;
use crate::life_cycle::{Component, LifeCycle, ServingPhase};
use crate::limits::{FAILOVER, TIMEOUT};
use crate::routes::Parts;
use axum::extract::{Request, State};
use axum::middleware::Next;
use axum::response::Response;
use std::sync::Arc;

/// The middleware of both routes.
pub async fn admit_call(
    State(life): State<LifeCycle>,
    request: Request,
    next: Next,
) -> Result<Response, Problem> {
    refuse_encodings(request.headers())?;
    life.admit().await?;
    let (is_query, has_key) =
        (request.uri().path() == "/v1/queries", request.headers().contains_key("idempotency-key"));
    let call = async { Ok(next.run(request).await) };
    match (is_query, has_key) {
        (true, _) => life.until_cut_off(call).await.map_err(Problem::unavailable),
        (false, true) => life.until_cut_off(call).await,
        (false, false) => call.await,
    }
}

/// Cuts the gateway off while its replica is not ready. During a start or an election the replica holds
/// calls back by itself, so those get some time.
pub async fn watch_replica(parts: Arc<Parts>) {
    let Some(service) = &parts.service else { return };
    let mut grace = TIMEOUT;
    loop {
        grace = if service.readiness().is_ok() { FAILOVER } else { grace.saturating_sub(TICK) };
        parts.life.set(
            Component::Replica,
            if grace.is_zero() { ServingPhase::CutOff } else { ServingPhase::Ready },
        );
        tokio::time::sleep(TICK).await;
    }
}
