//! A client for the gateways of a [`Service`], for programs that have no replica.
//!
//! A [`Remote`] fails over between the gateways, and retries so that each command takes effect once. It needs neither
//! the cluster's key nor an id. It has a thread of its own, so its futures work in any async runtime, and
//! [`Pending::wait`] blocks without one.
//!
//! ```no_run
//! # use {paxos_broadcast as paxos, paxos_remote::RemoteOptions};
//! # #[derive(Clone, serde::Serialize, serde::Deserialize)]
//! # struct Seats;
//! # impl paxos::Service for Seats {
//! #     type Command = u32;
//! #     type Reply = ();
//! #     fn apply(&mut self, _: u32, _: &mut paxos::Context<Self>) {}
//! # }
//! # async fn buy(token: &str) -> Result<(), Box<dyn std::error::Error>> {
//! let gateways = ["http://db1:7080", "http://db2:7080", "http://db3:7080"];
//! let seats = RemoteOptions::new(gateways).read_token(token).write_token(token).open::<Seats>()?;
//! let mut sales = seats.events("sold", paxos::EventStart::Now).await?;
//! if let Err(rejection) = seats.execute(&12).await? {
//!     println!("the seat is not ours: {rejection}");
//! }
//! println!("the next sale is that of seat {}", sales.receive_async().await?.value::<u32>()?);
//! # Ok(()) }
//! ```
#![warn(missing_docs)]

mod commands;
mod events;
mod gateways;
mod options;
mod problem;

pub use events::RemoteEvents;
pub use options::RemoteOptions;

use commands::CommandQueue;
use gateways::{Gateways, Request};
use paxos_broadcast::internal::{decode_json, encode_json, spawn_thread};
use paxos_broadcast::{CallError, Error, EventId, EventStart, Rejection, RequestId, Service, request_id};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::{Arc, mpsc};
use std::task::{Context, Poll};
use std::{fmt, io};
use tokio::runtime::{self, Handle};
use tokio::task::JoinHandle;

/// What becomes of a command: its reply, the service's rejection, or the reason why there is neither.
pub type Outcome<R> = Result<Result<R, Rejection>, CallError>;

/// Calls a service through its gateways. Clones share the connections and the order of the commands.
///
/// Commands are applied in the order in which they were started, however their futures are polled. Those that
/// start while a request is in flight share the next one. A forked child must open its own client. The client
/// connects straight to the gateways, and ignores `HTTP_PROXY` and `HTTPS_PROXY`.
pub struct Remote<S> {
    shared: Arc<Shared>,
    service: PhantomData<fn() -> S>,
}

/// The client's thread ends when this is dropped.
struct Shared {
    runtime: Handle,
    gateways: Arc<Gateways>,
    commands: CommandQueue,
}

/// A call in flight, and a future for its result. It ends by the [timeout](RemoteOptions::timeout) of its client.
///
/// Dropping it withdraws a command that is still queued, and ends the retries.
#[must_use = "dropping it withdraws a command that is still queued, and ends the retries"]
pub struct Pending<T>(Pin<Box<dyn Future<Output = T> + Send>>);

impl<S: Service> Remote<S> {
    /// Opens a client for gateways that need no tokens. [`RemoteOptions`] has the other settings.
    ///
    /// # Errors
    /// As [`RemoteOptions::open`].
    pub fn open(urls: impl IntoIterator<Item: AsRef<str>>) -> Result<Remote<S>, Error> {
        RemoteOptions::new(urls).open()
    }

    fn start(gateways: Gateways) -> Result<Remote<S>, Error> {
        let gateways = Arc::new(gateways);
        let ((commands, send_all), (report, started)) =
            (CommandQueue::new(Arc::clone(&gateways)), mpsc::channel());
        // The caller may be within another runtime, where this one could be neither run nor dropped.
        let run = move || match runtime::Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => {
                let _ = report.send(Ok(runtime.handle().clone()));
                runtime.block_on(send_all);
            }
            Err(error) => drop(report.send(Err(error))),
        };
        let runtime =
            spawn_thread("paxos remote", run).and_then(|_| started.recv().map_err(io::Error::other)?);
        let runtime = runtime.map_err(|error| Error::Ended(format!("the client cannot start: {error}")))?;
        Ok(Remote { shared: Arc::new(Shared { runtime, gateways, commands }), service: PhantomData })
    }

    /// Applies a command once, and returns its reply or its rejection.
    ///
    /// # Errors
    /// The [`CallError`] says whether the command may have taken effect. Its cause is [`Error::Unavailable`] after the
    /// timeout, and [`Error::Configuration`] for a wrong token, URL or certificate. The other causes are those of
    /// [`Replica::execute`](paxos_broadcast::Replica::execute). The ticket of an unknown outcome is of no use here, so
    /// use [`Remote::execute_once`] if you want to try again.
    pub fn execute(&self, command: &S::Command) -> Pending<Outcome<S::Reply>> {
        self.execute_once(request_id(), command)
    }

    /// Like [`Remote::execute`], with a request id of your own. Every try with this id returns the first reply, for
    /// [a minute or more](paxos_broadcast::Replica::call_once).
    pub fn execute_once(&self, id: RequestId, command: &S::Command) -> Pending<Outcome<S::Reply>> {
        let (answer, shared) = (self.shared.commands.push(id, command), Arc::clone(&self.shared));
        Pending(Box::pin(async move {
            let _shared = shared;
            decode(answer.await)
        }))
    }

    /// Applies several commands in this order, and returns the outcome of each. It is no transaction, so other
    /// commands may come in between, and a rejection stops none of the later ones.
    pub fn execute_many<'a>(
        &self,
        commands: impl IntoIterator<Item = &'a S::Command>,
    ) -> Pending<Vec<Outcome<S::Reply>>> {
        let answers = Vec::from_iter(
            commands.into_iter().map(|command| self.shared.commands.push(request_id(), command)),
        );
        let shared = Arc::clone(&self.shared);
        Pending(Box::pin(async move {
            let (_shared, mut replies) = (shared, Vec::with_capacity(answers.len()));
            for answer in answers {
                replies.push(answer.await);
            }
            replies.into_iter().map(decode).collect()
        }))
    }

    /// Runs a query of the gateway. It sees every command that any replica had answered before.
    ///
    /// # Errors
    /// [`Error::Rejected`] or [`Error::Failed`] when the service's function refuses or fails, and [`Error::Malformed`]
    /// when the query or its result has another type. Otherwise as [`Remote::execute`].
    pub fn query<R: DeserializeOwned + 'static>(&self, query: &impl Serialize) -> Pending<Result<R, Error>> {
        let answer = self.query_with_event_id(query);
        Pending(Box::pin(async { Ok(answer.await?.0) }))
    }

    /// Like [`Remote::query`], but also returns the id of the last event that the result includes. That is
    /// [`EventId::START`] for a service without events.
    ///
    /// # Errors
    /// As [`Remote::query`].
    pub fn query_with_event_id<R: DeserializeOwned + 'static>(
        &self,
        query: &impl Serialize,
    ) -> Pending<Result<(R, EventId), Error>> {
        let body = encode_json(query)
            .map_err(|error| Error::Malformed(format!("the query cannot be encoded: {error}")));
        let gateways = Arc::clone(&self.shared.gateways);
        let answer =
            self.shared.spawn(async move { gateways.fetch(&Request::Query(body?.into())).await }).join();
        Pending(Box::pin(async {
            let (after, body) = answer.await?;
            let malformed =
                |error| Error::Malformed(format!("the result of the query cannot be decoded: {error}"));
            Ok((decode_json(&body).map_err(malformed)?, after.unwrap_or_default()))
        }))
    }

    /// Follows the events whose keys begin with `prefix`. It has subscribed when the future is ready.
    ///
    /// # Errors
    /// As [`RemoteEvents::receive`].
    pub fn events(&self, prefix: &str, start: EventStart) -> Pending<Result<RemoteEvents, Error>> {
        Pending(Box::pin(RemoteEvents::open(Arc::clone(&self.shared), prefix.into(), start)))
    }
}

impl Shared {
    fn spawn<T: Send + 'static>(self: &Arc<Self>, work: impl Future<Output = T> + Send + 'static) -> Task<T> {
        Task { handle: self.runtime.spawn(work), _shared: Arc::clone(self) }
    }
}

/// Keeps the client's thread alive, and ends a task there when it is dropped.
struct Task<T> {
    handle: JoinHandle<T>,
    _shared: Arc<Shared>,
}

impl<T> Task<T> {
    async fn join(mut self) -> T {
        (&mut self.handle).await.expect("the client's thread runs while this task holds it")
    }
}

impl<T> Drop for Task<T> {
    fn drop(&mut self) {
        self.handle.abort();
    }
}

fn decode<R: DeserializeOwned>(outcome: Outcome<bytes::Bytes>) -> Outcome<R> {
    let lost = |error| {
        CallError::AppliedWithoutReply(Error::Malformed(format!("the reply cannot be decoded: {error}")))
    };
    match outcome? {
        Ok(json) => decode_json(&json).map(Ok).map_err(lost),
        Err(rejection) => Ok(Err(rejection)),
    }
}

impl<T> Pending<T> {
    /// Blocks until the call has ended.
    pub fn wait(self) -> T {
        pollster::block_on(self)
    }
}

impl<T> Future for Pending<T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<T> {
        self.0.as_mut().poll(context)
    }
}

impl<S> Clone for Remote<S> {
    fn clone(&self) -> Remote<S> {
        Remote { shared: Arc::clone(&self.shared), service: PhantomData }
    }
}

impl<S> fmt::Debug for Remote<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Remote").finish_non_exhaustive()
    }
}

impl<T> fmt::Debug for Pending<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pending").finish_non_exhaustive()
    }
}
