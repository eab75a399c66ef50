//! Sends requests to one gateway after the other.

use crate::problem::Problem;
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HeaderValue};
use hyper::{Method, Response, StatusCode};
use hyper_rustls::HttpsConnector;
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use paxos_broadcast::{Error, EventId};
use std::collections::BTreeSet;
use std::error::Error as _;
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;
use tokio::time::{Instant, sleep_until, timeout_at};

pub const CONNECT: Duration = Duration::from_secs(2);
/// Proxies close idle connections, and a request on such a one has no clear outcome.
pub const IDLE: Duration = Duration::from_secs(4);
/// A gateway answers within 10 s.
const ATTEMPT: Duration = Duration::from_secs(12);
/// The pause after a round in which all gateways have failed doubles between these bounds.
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_millis(500);

pub struct Gateways {
    pub client: Client<HttpsConnector<HttpConnector>, Full<Bytes>>,
    pub urls: Vec<String>,
    pub read: Option<HeaderValue>,
    pub write: Option<HeaderValue>,
    pub timeout: Duration,
    /// The index of the gateway that new requests try first.
    pub current: AtomicUsize,
}

pub enum Request {
    /// With one command in each line.
    Commands(Bytes),
    Query(Bytes),
    /// With the query of the URL.
    Events(String),
}

/// Why one try has no usable response.
pub enum Miss {
    /// Another try may succeed. `is_in_doubt`: this one may have taken effect.
    Transient { reason: String, is_in_doubt: bool },
    /// This gateway will never serve the request, but another one may.
    Unfit(Error),
    /// Every gateway would refuse it.
    Refused(Error),
}

/// The tries of one request.
pub struct Failover<'a> {
    gateways: &'a Gateways,
    gateway: usize,
    failures: usize,
    unfit: BTreeSet<usize>,
    /// What an unfit gateway has said, or else why the last try has failed.
    pub cause: Error,
}

impl Gateways {
    pub fn failover(&self) -> Failover<'_> {
        let cause =
            Error::Unavailable("the timeout has passed while the call waited behind earlier ones".into());
        Failover {
            gateways: self,
            gateway: self.current.load(Relaxed),
            failures: 0,
            unfit: BTreeSet::new(),
            cause,
        }
    }

    /// Sends a query until a gateway answers. Returns the `Paxos-After` header, and the body.
    pub async fn fetch(&self, request: &Request) -> Result<(Option<EventId>, Bytes), Error> {
        let (mut failover, deadline) = (self.failover(), Instant::now() + self.timeout);
        loop {
            match failover.exchange(request, deadline).await {
                Ok(response) => return Ok(response),
                Err(miss) => failover.move_on_until(miss, deadline).await?,
            }
        }
    }

    /// The same for a stream. It returns the index of the gateway too.
    pub async fn open(&self, request: &Request) -> Result<(usize, Option<EventId>, Incoming), Error> {
        let (mut failover, deadline) = (self.failover(), Instant::now() + self.timeout);
        loop {
            match within(deadline, failover.send(request)).await {
                Ok((after, body)) => return Ok((failover.gateway, after, body)),
                Err(miss) => failover.move_on_until(miss, deadline).await?,
            }
        }
    }

    /// Has the next request begin with another gateway than this one.
    pub fn leave(&self, gateway: usize) -> usize {
        let next = (gateway + 1) % self.urls.len();
        let _ = self.current.compare_exchange(gateway, next, Relaxed, Relaxed);
        next
    }
}

impl Failover<'_> {
    /// Like [`Failover::move_on`], but it also fails at the deadline.
    async fn move_on_until(&mut self, miss: Miss, deadline: Instant) -> Result<(), Error> {
        self.move_on(miss, deadline).await?;
        (Instant::now() < deadline).ok_or_else(|| self.cause.clone())
    }

    /// Turns to the next gateway, after a pause if all have failed. Fails if no gateway will serve the request.
    pub async fn move_on(&mut self, miss: Miss, deadline: Instant) -> Result<(), Error> {
        let (url, count) = (&self.gateways.urls[self.gateway], self.gateways.urls.len());
        match miss {
            Miss::Refused(error) => return Err(error),
            Miss::Unfit(error) => (_, self.cause) = (self.unfit.insert(self.gateway), error),
            Miss::Transient { reason, .. } if self.unfit.is_empty() => {
                self.cause = Error::Unavailable(format!("no gateway has answered in time; {url}: {reason}"))
            }
            Miss::Transient { .. } => {}
        }
        if self.unfit.len() == count {
            return Err(self.cause.clone());
        }
        (self.gateway, self.failures) = (self.gateways.leave(self.gateway), self.failures + 1);
        if self.failures.is_multiple_of(count) {
            let pause = (PAUSE_MIN * (1 << (self.failures / count - 1).min(8))).min(PAUSE_MAX);
            // The jitter keeps the clients of a gateway from returning together.
            let share = 0.5 + (RandomState::new().hash_one(()) % 512) as f64 / 1024.0;
            sleep_until(deadline.min(Instant::now() + pause.mul_f64(share))).await;
        }
        Ok(())
    }

    /// Sends the request once, and reads the whole response.
    pub async fn exchange(
        &self,
        request: &Request,
        deadline: Instant,
    ) -> Result<(Option<EventId>, Bytes), Miss> {
        within(deadline, async {
            let (after, body) = self.send(request).await?;
            Ok((after, body.collect().await.map_err(|error| broken(&error))?.to_bytes()))
        })
        .await
    }

    /// Reads only the head of a successful response.
    async fn send(&self, request: &Request) -> Result<(Option<EventId>, Incoming), Miss> {
        let (gateways, url) = (self.gateways, &self.gateways.urls[self.gateway]);
        let (path, token, content) = match request {
            Request::Commands(lines) => {
                ("commands".into(), &gateways.write, Some(("application/x-ndjson", lines)))
            }
            Request::Query(json) => ("queries".into(), &gateways.read, Some(("application/json", json))),
            Request::Events(query) => (format!("events?{query}"), &gateways.read, None),
        };
        let mut head = hyper::Request::builder().uri(format!("{url}/v1/{path}"));
        if let Some(token) = token {
            head = head.header(AUTHORIZATION, token);
        }
        let request = match content {
            Some((kind, body)) => {
                head.method(Method::POST).header(CONTENT_TYPE, kind).body(body.clone().into())
            }
            None => head.body(Full::default()),
        };
        let request = request
            .map_err(|error| Miss::Refused(Error::Malformed(format!("the request is invalid: {error}"))))?;
        let response = gateways.client.request(request).await.map_err(|error| failed(url, &error))?;
        if response.status() != StatusCode::OK {
            return Err(refusal(url, response).await);
        }
        let after = response.headers().get("paxos-after").and_then(|id| id.to_str().ok()?.parse().ok());
        Ok((after, response.into_body()))
    }
}

async fn within<T>(deadline: Instant, attempt: impl Future<Output = Result<T, Miss>>) -> Result<T, Miss> {
    let silent = |_| Err(Miss::Transient { reason: "it does not answer".into(), is_in_doubt: true });
    timeout_at(deadline.min(Instant::now() + ATTEMPT), attempt).await.unwrap_or_else(silent)
}

async fn refusal(url: &str, response: Response<Incoming>) -> Miss {
    let status = response.status();
    let body = response.into_body().collect().await.map(|body| body.to_bytes()).unwrap_or_default();
    let of_proxy =
        |_| Problem { status: status.as_u16(), code: None, detail: status.to_string(), rejection: None };
    let problem: Problem = serde_json::from_slice(&body).unwrap_or_else(of_proxy);
    if problem.is_transient() {
        return Miss::Transient { is_in_doubt: problem.leaves_doubt(), reason: problem.detail };
    }
    match problem.into_error() {
        Error::EventsLost => Miss::Unfit(Error::EventsLost),
        Error::Configuration(sentence) => {
            let error = |remedy| Error::Configuration(format!("{url}: {sentence}{remedy}"));
            match status {
                StatusCode::NOT_FOUND => Miss::Unfit(error("")),
                StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => {
                    Miss::Refused(error("; check `read_token` and `write_token` of `RemoteOptions`"))
                }
                _ => Miss::Refused(error("")),
            }
        }
        error => Miss::Refused(error),
    }
}

fn failed(url: &str, error: &hyper_util::client::legacy::Error) -> Miss {
    let misfit = |sentence: String| Miss::Unfit(Error::Configuration(format!("{url}: {sentence}")));
    let cause = innermost(error);
    if error.source().and_then(|source| source.downcast_ref()).is_some_and(hyper::Error::is_parse) {
        misfit("the response is not HTTP; if the gateway speaks TLS, begin its URL with https://".into())
    } else if let Some(rustls::Error::InvalidMessage(_)) = cause.downcast_ref() {
        misfit("this gateway speaks no TLS; begin its URL with http://".into())
    } else if let Some(rustls::Error::InvalidCertificate(_)) = cause.downcast_ref() {
        misfit(format!(
            "{cause}; `RemoteOptions::trust` names the authority that has signed the certificate, and the gateway's \
             own certificate must have `CA:FALSE`"
        ))
    } else {
        Miss::Transient { reason: cause.to_string(), is_in_doubt: !error.is_connect() }
    }
}

fn broken(error: &hyper::Error) -> Miss {
    Miss::Transient { reason: innermost(error).to_string(), is_in_doubt: true }
}

/// The source of an [`io::Error`] skips the error that it wraps, so this looks at that one itself.
fn innermost<'a>(error: &'a (dyn std::error::Error + 'static)) -> &'a (dyn std::error::Error + 'static) {
    let wrapped = error.downcast_ref().and_then(io::Error::get_ref).map(|inner| inner as _);
    wrapped.or(error.source()).map_or(error, innermost)
}
