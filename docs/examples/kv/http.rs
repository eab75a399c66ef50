//! The HTTP interface. Every node answers every request.

use crate::store::{Command, Store, WriteOptions};
use axum::Router;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use paxos::{CallError, Error, Replica, Typed};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// After this long without the cluster, a client should try another node.
const TIMEOUT: Duration = Duration::from_secs(2);
/// How long a watch waits for a change.
const WATCH: Duration = Duration::from_secs(30);

type Kv = State<Arc<Replica<Typed<Store>>>>;
type Answer = Result<Response, Problem>;

struct Problem(StatusCode, String);

#[derive(Deserialize)]
struct LockQuery {
    owner: String,
    ttl_ms: u64,
}

#[derive(Deserialize)]
struct UnlockQuery {
    token: u64,
}

#[derive(Deserialize)]
struct WatchQuery {
    #[serde(default)]
    prefix: String,
    /// Without it, the watch begins now.
    after: Option<u64>,
}

pub fn routes(replica: Arc<Replica<Typed<Store>>>) -> Router {
    Router::new()
        .route("/keys/{*key}", get(get_key).put(put_key).delete(delete_key))
        .route("/locks/{*name}", post(lock).delete(unlock))
        .route("/watch", get(watch))
        .route("/health", get(health))
        .with_state(replica)
}

async fn get_key(kv: Kv, Path(key): Path<String>) -> Answer {
    match read(&kv, move |store| store.get(&key)).await? {
        Some(entry) => Ok(respond(StatusCode::OK, &entry)),
        None => Err(Problem(StatusCode::NOT_FOUND, "there is no such key".into())),
    }
}

async fn put_key(
    kv: Kv,
    Path(key): Path<String>,
    query: Query<WriteOptions>,
    headers: HeaderMap,
    value: String,
) -> Answer {
    call(&kv, &headers, Command::Write { key, value: Some(value), options: query.0 }).await
}

async fn delete_key(
    kv: Kv,
    Path(key): Path<String>,
    query: Query<WriteOptions>,
    headers: HeaderMap,
) -> Answer {
    call(&kv, &headers, Command::Write { key, value: None, options: query.0 }).await
}

async fn lock(
    kv: Kv,
    Path(name): Path<String>,
    Query(query): Query<LockQuery>,
    headers: HeaderMap,
) -> Answer {
    call(&kv, &headers, Command::Lock { name, owner: query.owner, ttl_ms: query.ttl_ms }).await
}

async fn unlock(kv: Kv, Path(name): Path<String>, query: Query<UnlockQuery>, headers: HeaderMap) -> Answer {
    call(&kv, &headers, Command::Unlock { name, token: query.token }).await
}

/// Waits for changes, and returns them with the revision after which to ask next, at any node.
async fn watch(kv: Kv, Query(WatchQuery { prefix, after }): Query<WatchQuery>) -> Answer {
    let now = read(&kv, Store::revision).await?;
    let (after, wanted) = (after.unwrap_or(now), prefix.clone());
    let has_news = move |store: &Typed<Store>| {
        store.changes(&wanted, after).is_none_or(|changes| !changes.is_empty()).then_some(())
    };
    let _ = timeout(WATCH, kv.wait_until_async(has_news)).await; // the next read reports any failure
    let (changes, revision) =
        read(&kv, move |store| (store.changes(&prefix, after), store.revision())).await?;
    let changes =
        changes.ok_or(Problem(StatusCode::GONE, "that is too long ago; read the keys again".into()))?;
    Ok(respond(StatusCode::OK, &json!({ "changes": changes, "revision": after.max(revision) })))
}

async fn health(kv: Kv) -> Response {
    let status = kv.status();
    let code = if status.is_ready { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    respond(code, &json!({ "ready": status.is_ready, "leader": status.leader, "lag": status.lag }))
}

/// With the header `Request-Id`, a client may repeat a request at any node until it gets an answer.
async fn call(kv: &Kv, headers: &HeaderMap, command: Command) -> Answer {
    let pending = match headers.get("request-id").map(|id| id.to_str().unwrap_or_default().parse()) {
        Some(Ok(id)) => kv.execute_once_async(id, &command),
        Some(Err(error)) => return Err(Problem(StatusCode::BAD_REQUEST, error.to_string())),
        None => kv.execute_async(&command),
    };
    let reply = timeout(TIMEOUT, pending).await.map_err(unavailable)?.map_err(|error| match error {
        CallError::Refused(Error::Rejected(reason)) => Problem(StatusCode::CONFLICT, reason),
        CallError::Refused(_) => Problem(StatusCode::UNPROCESSABLE_ENTITY, error.to_string()),
        CallError::NotSubmitted(Error::TooLong) => Problem(StatusCode::PAYLOAD_TOO_LARGE, error.to_string()),
        _ => unavailable(error),
    })?;
    Ok(respond(StatusCode::OK, &reply))
}

/// Sees every write that any node has answered.
async fn read<T: Send + 'static>(
    kv: &Kv,
    look: impl FnOnce(&Store) -> T + Send + 'static,
) -> Result<T, Problem> {
    timeout(TIMEOUT, kv.read_async(|store| look(store))).await.map_err(unavailable)?.map_err(unavailable)
}

fn unavailable(error: impl ToString) -> Problem {
    Problem(StatusCode::SERVICE_UNAVAILABLE, error.to_string())
}

fn respond(code: StatusCode, body: &impl Serialize) -> Response {
    let text = serde_json::to_string(body).expect("all keys are strings") + "\n";
    (code, [(header::CONTENT_TYPE, "application/json")], text).into_response()
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        respond(self.0, &json!({ "error": self.1 }))
    }
}
