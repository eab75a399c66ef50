//! `POST /v1/commands` and `POST /v1/queries`: calls to the replica in this process.

use crate::limits::{TIMEOUT, VALUE};
use crate::routes::Parts;
use crate::{Gateway, Problem, Server, StartError};
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, header};
use axum::response::{IntoResponse, Response};
use paxos_broadcast::ProgramCode;
use paxos_broadcast::{
    Config, Error, EventId, EventStart, Events, Rejection, Replica, RequestId, StateMachine, Typed,
};
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};
use std::net::SocketAddr;
use std::panic::{self, AssertUnwindSafe};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, future};
use tokio::time::timeout;

const JSON: &str = "application/json";
const BYTES: &str = "application/octet-stream";
/// Bytes of the longest `Idempotency-Key`.
const KEY_MAX: usize = 255;

type Answer = Result<Vec<u8>, Problem>;
type Pending<'a, T> = Pin<Box<dyn Future<Output = Result<T, Problem>> + Send + 'a>>;
/// The answer to a query comes with the last event that it includes, if the service has events.
type PendingAnswer = Pending<'static, (Vec<u8>, Option<EventId>)>;
/// Makes a command of a request's body, or the response's body of a reply.
type Conversion = fn(Vec<u8>) -> Answer;
/// Gets a command and its reply, and returns the reply without what must not leave the process.
type Redaction = Arc<dyn Fn(&[u8], Vec<u8>) -> Answer + Send + Sync>;
type Look<M> = Arc<dyn Fn(&M, &[u8]) -> Answer + Send + Sync>;

/// How requests become commands and queries of a replica.
#[must_use]
pub struct Calls<M> {
    replica: Arc<Replica<M>>,
    content_type: &'static str,
    to_command: Conversion,
    /// The name to which the commands of a typed service are addressed.
    addressee: Option<String>,
    to_body: Conversion,
    redact: Option<Redaction>,
    queries: Option<(&'static str, Look<M>)>,
}

/// The same without the type of the state machine.
pub struct Service(Box<dyn AnyCalls>);

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Refusal {
    Malformed(String),
    Unencodable(String),
}

trait AnyCalls: Send + Sync {
    fn config(&self) -> &Config;
    fn command(&self, body: Vec<u8>, id: Option<RequestId>) -> (&'static str, PendingAnswer);
    fn query(&self, body: Vec<u8>) -> (&'static str, PendingAnswer);
    fn events<'a>(&'a self, prefix: &'a str, start: EventStart) -> Pending<'a, Events>;
    fn readiness(&self) -> Result<(), Problem>;
}

impl<S: paxos_broadcast::Service> Calls<Typed<S>> {
    /// A request's body is the command as JSON, and so is the reply. A rejection gets the status 422.
    pub fn json(replica: impl Into<Arc<Replica<Typed<S>>>>) -> Calls<Typed<S>> {
        Calls {
            content_type: JSON,
            to_command: check::<S::Command>,
            addressee: S::NAME.map(String::from),
            to_body: open_reply,
            ..Calls::bytes(replica)
        }
    }
}

impl<M: StateMachine> Calls<M> {
    /// Like [`Calls::json`], for a typed service in another language. `answer` replies as its commands do.
    #[doc(hidden)]
    pub fn foreign_json(
        replica: Arc<Replica<M>>,
        service_name: Option<String>,
        answer: impl Fn(&M, &[u8]) -> Answer + Send + Sync + 'static,
    ) -> Calls<M> {
        let look: Look<M> = Arc::new(move |state, query| open_reply(answer(state, query)?));
        Calls {
            replica,
            content_type: JSON,
            to_command: check::<IgnoredAny>,
            addressee: service_name,
            to_body: open_reply,
            redact: None,
            queries: Some((JSON, look)),
        }
    }

    /// A caller in the process gets a whole reply, and `redact` removes the fields that HTTP must not show.
    #[doc(hidden)]
    pub fn redacted(self, redact: impl Fn(&[u8], Vec<u8>) -> Answer + Send + Sync + 'static) -> Calls<M> {
        Calls { redact: Some(Arc::new(redact)), ..self }
    }

    /// A request's body is the command, and the reply is the response's body.
    pub fn bytes(replica: impl Into<Arc<Replica<M>>>) -> Calls<M> {
        Calls {
            replica: replica.into(),
            content_type: BYTES,
            to_command: Ok,
            addressee: None,
            to_body: Ok,
            redact: None,
            queries: None,
        }
    }

    /// Answers JSON queries. `answer` sees every command that any replica had answered before the request.
    pub fn queries<Q, R>(
        self,
        answer: impl Fn(&M, Q) -> Result<R, Problem> + Send + Sync + 'static,
    ) -> Calls<M>
    where
        Q: DeserializeOwned,
        R: Serialize,
    {
        let look = move |state: &M, body: &[u8]| {
            let query = serde_json::from_slice(body).map_err(|error| undecodable("query", &error))?;
            let mut reply = serde_json::to_vec(&answer(state, query)?).map_err(Problem::internal)?;
            reply.push(b'\n');
            Ok(reply)
        };
        Calls { queries: Some((JSON, Arc::new(look))), ..self }
    }

    /// Like [`Calls::queries`], for plain bytes.
    pub fn byte_queries(self, answer: impl Fn(&M, &[u8]) -> Answer + Send + Sync + 'static) -> Calls<M> {
        Calls { queries: Some((BYTES, Arc::new(answer))), ..self }
    }

    /// Serves on an address of loopback. [`Gateway`] has tokens and TLS for other ones.
    ///
    /// # Errors
    /// As [`Gateway::start`].
    pub fn serve(self, address: SocketAddr) -> Result<Server, StartError> {
        Gateway::new().calls(self).start(address)
    }

    pub(crate) fn into_service(self) -> Service {
        Service(Box::new(self))
    }
}

impl<M: StateMachine> AnyCalls for Calls<M> {
    fn config(&self) -> &Config {
        self.replica.config()
    }

    fn command(&self, body: Vec<u8>, id: Option<RequestId>) -> (&'static str, PendingAnswer) {
        let command = (self.to_command)(body).map(|command| address(self.addressee.as_deref(), command));
        let redaction = self.redact.clone().and_then(|redact| Some((redact, command.as_ref().ok()?.clone())));
        let call = command.map(|command| match id {
            Some(id) => self.replica.call_once_async(id, &command),
            None => self.replica.call_async(&command),
        });
        let to_body = self.to_body;
        let answer = async move {
            let mut call = call?;
            // Withdrawing the call tells whether it has left this process.
            let reply = timeout(TIMEOUT, &mut call).await.unwrap_or_else(|_| call.wait(Duration::ZERO))?;
            let reply = match redaction {
                Some((redact, command)) => {
                    let _code = ProgramCode::enter();
                    redact(&command, reply)?
                }
                None => reply,
            };
            Ok((to_body(reply)?, None))
        };
        (self.content_type, Box::pin(answer))
    }

    fn query(&self, body: Vec<u8>) -> (&'static str, PendingAnswer) {
        let Some((content_type, look)) = self.queries.clone() else {
            return (BYTES, Box::pin(future::ready(Err(Problem::not_found("this service has no queries")))));
        };
        let read = self.replica.read_with_event_id_async(move |state| {
            let answer = panic::catch_unwind(AssertUnwindSafe(|| look(state, &body)));
            let failed = |_| Err(Problem::internal("the query has failed; the service's log says why"));
            let has_events = state.as_typed_machine().is_some_and(|typed| typed.event_bytes_kept().is_some());
            (answer.unwrap_or_else(failed), has_events)
        });
        let answer = async {
            let ((answer, has_events), id) = timeout(TIMEOUT, read).await.unwrap_or(Err(Error::TimedOut))?;
            Ok((answer?, has_events.then_some(id)))
        };
        (content_type, Box::pin(answer))
    }

    fn events<'a>(&'a self, prefix: &'a str, start: EventStart) -> Pending<'a, Events> {
        let events = timeout(TIMEOUT, self.replica.events_async(prefix, start));
        Box::pin(async { Ok(events.await.unwrap_or(Err(Error::TimedOut))?) })
    }

    fn readiness(&self) -> Result<(), Problem> {
        match self.replica.failure() {
            Some(_) => Err(Problem::unavailable("the replica has ended; `paxos status` says why")),
            None if self.replica.status().is_ready => Ok(()),
            None => Err(Problem::unavailable("the replica is not ready; `paxos status` says why")),
        }
    }
}

impl<M> fmt::Debug for Calls<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Calls").finish_non_exhaustive()
    }
}

impl Service {
    pub fn config(&self) -> &Config {
        self.0.config()
    }

    pub async fn events(&self, prefix: &str, start: EventStart) -> Result<Events, Problem> {
        self.0.events(prefix, start).await
    }

    pub fn readiness(&self) -> Result<(), Problem> {
        self.0.readiness()
    }
}

/// Keeps what is no command out of the log. The bytes stay as they are, so that a retry has the same ones.
fn check<C: DeserializeOwned>(body: Vec<u8>) -> Answer {
    serde_json::from_slice::<C>(&body).map_err(|error| undecodable("command", &error))?;
    Ok(body)
}

/// The name of a service needs no escapes.
fn address(service_name: Option<&str>, command: Vec<u8>) -> Vec<u8> {
    match service_name {
        Some(name) => [format!("[\"{name}\",").as_bytes(), &command, b"]"].concat(),
        None => command,
    }
}

/// Takes the reply of a typed service out of its envelope.
fn open_reply(reply: Vec<u8>) -> Answer {
    if let Some(content) = reply.strip_prefix(br#"{"ok":"#).and_then(|rest| rest.strip_suffix(b"}")) {
        return Ok([content, b"\n"].concat());
    }
    if let Some(rejection) = Rejection::from_reply(&reply) {
        return Err(rejection.into());
    }
    Err(match serde_json::from_slice(&reply) {
        Ok(Refusal::Malformed(reason)) => Problem::malformed(reason),
        Ok(Refusal::Unencodable(reason)) => {
            Problem::internal(format!("the service has run, but JSON cannot hold its reply: {reason}"))
        }
        Err(_) => Problem::internal("the service has run, but its reply is not that of a typed service"),
    })
}

fn undecodable(what: &str, error: &serde_json::Error) -> Problem {
    Problem::malformed(format!("the body is not a valid {what} of this service: {error}"))
}

pub async fn command(
    State(parts): State<Arc<Parts>>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Problem> {
    let id = headers.get("idempotency-key").map(|key| request_id(key.as_bytes())).transpose()?;
    respond(&parts, body, |calls, body| calls.command(body, id)).await
}

pub async fn query(State(parts): State<Arc<Parts>>, body: Body) -> Result<Response, Problem> {
    respond(&parts, body, |calls, body| calls.query(body)).await
}

async fn respond(
    parts: &Parts,
    body: Body,
    call: impl FnOnce(&dyn AnyCalls, Vec<u8>) -> (&'static str, PendingAnswer),
) -> Result<Response, Problem> {
    let mut body = parts.bodies.read(body, VALUE).await?;
    let Service(calls) = parts.service.as_ref().expect("only a gateway with a service has this route");
    let (content_type, answer) = call(&**calls, std::mem::take(&mut body.bytes));
    let (answer, last_event) = answer.await?;
    let after = last_event.map(|id| [("paxos-after", id.to_string())]);
    Ok(([(header::CONTENT_TYPE, content_type)], after, answer).into_response())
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
