//! `POST /v1/commands` and `POST /v1/queries`: admits a call, measures it, and bounds the memory of its answer.

use crate::batch::is_batch;
use crate::body::{ReceivedBody, refuse_encodings};
use crate::calls::Service;
use crate::feed::TICK;
use crate::life_cycle::{Component, ServingPhase};
use crate::limits::{BODY, FAILOVER, TIMEOUT, VALUE};
use crate::methods::Method;
use crate::routes::Parts;
use crate::{Problem, command_batch};
use axum::body::{Body, HttpBody};
use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::{IntoResponse, Response};
use paxos_broadcast::RequestId;
use std::mem;
use std::sync::Arc;
use tokio::time::Instant;

/// Bytes of the longest `Idempotency-Key`.
const KEY_MAX: usize = 255;

pub async fn command(
    State(parts): State<Arc<Parts>>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Problem> {
    let id = headers.get("idempotency-key").map(|key| request_id(key.as_bytes())).transpose()?;
    if is_batch(&headers) {
        return command_batch::answer(&parts, admit(&parts, &headers, body, BODY).await?, id).await;
    }
    let (service, mut body) = (parts.service(), admit(&parts, &headers, body, VALUE).await?);
    let method = service.commands.find(&body.bytes);
    let call = apply(service, method, mem::take(&mut body.bytes), id);
    // Without a key the client cannot repeat the command elsewhere, so it waits here as long as it may.
    let call = async { if id.is_some() { parts.life.until_cut_off(call).await } else { call.await } };
    Ok(measure(method, call).await)
}

pub async fn query(
    State(parts): State<Arc<Parts>>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Problem> {
    let (service, mut body) = (parts.service(), admit(&parts, &headers, body, VALUE).await?);
    let method = service.queries.find(&body.bytes);
    Ok(measure(method, look(&parts, method, mem::take(&mut body.bytes))).await)
}

/// Cuts the gateway off while its replica is not ready. During a start or an election the replica holds
/// calls back by itself, so those get some time.
pub async fn watch_replica(parts: Arc<Parts>) {
    let Some(service) = &parts.service else { return };
    let mut grace = TIMEOUT;
    loop {
        grace = if service.calls.readiness().is_ok() { FAILOVER } else { grace.saturating_sub(TICK) };
        parts.life.set(
            Component::Replica,
            if grace.is_zero() { ServingPhase::CutOff } else { ServingPhase::Ready },
        );
        tokio::time::sleep(TICK).await;
    }
}

async fn admit(
    parts: &Parts,
    headers: &HeaderMap,
    body: Body,
    limit: usize,
) -> Result<ReceivedBody, Problem> {
    refuse_encodings(headers)?;
    parts.life.admit().await?;
    parts.bodies.read(body, limit).await
}

async fn apply(
    service: &Service,
    method: &Method,
    command: Vec<u8>,
    id: Option<RequestId>,
) -> Result<Response, Problem> {
    let _room = service.replies.reserve(&method.replies).await?;
    let (content_type, reply) = service.calls.command(command, id);
    let reply = reply.await;
    method.replies.observe(reply.as_ref().map_or_else(Problem::length, Vec::len));
    service.answers.respond(content_type, reply).map_err(|problem| {
        Problem::outcome_unknown(format!("the command has run, but its reply was dropped: {problem}"))
    })
}

async fn look(parts: &Parts, method: &Method, query: Vec<u8>) -> Result<Response, Problem> {
    let (service, deadline) = (parts.service(), Instant::now() + TIMEOUT);
    let room = parts.life.until_cut_off(async { Ok(service.replies.reserve(&method.replies).await) });
    let _room = room.await.map_err(Problem::unavailable)??;
    let response = service.calls.query(query, parts, deadline).await?;
    method.replies.observe(response.body().size_hint().lower() as usize);
    Ok(response)
}

async fn measure(method: &Method, call: impl Future<Output = Result<Response, Problem>>) -> Response {
    let timer = method.series.start();
    let response = call.await.into_response();
    timer.stop(response.status());
    response
}

/// The standard puts the key in quotes, and many clients do not. Both name the same request.
fn request_id(key: &[u8]) -> Result<RequestId, Problem> {
    let key = key.strip_prefix(b"\"").and_then(|key| key.strip_suffix(b"\"")).unwrap_or(key);
    if !(1..=KEY_MAX).contains(&key.len()) {
        return Err(Problem::malformed(format!(
            "an Idempotency-Key has 1 to {KEY_MAX} bytes, as a UUID does"
        )));
    }
    Ok(RequestId::from_key(key))
}
