//! HTTP for a cluster: submit values, follow the order, and call a replicated service.
//!
//! The gateway uses only the public library, runs on threads of its own, and stores nothing. So any
//! number of them can serve one cluster, and a client may switch between them at any time.
//! `docs/program/gateway.md` describes the requests.
//!
//! ```no_run
//! # use {paxos_broadcast as paxos, paxos_gateway as gateway};
//! # struct Store;
//! # impl paxos::StateMachine for Store { fn apply(&mut self, _: &paxos::Value<'_>, _: &mut Vec<u8>) {} }
//! let node = paxos::Node::open(&paxos::Config::single_node(), 1, "data-1")?;
//! let server = gateway::Calls::bytes(node.replica(Store)?).serve("127.0.0.1:7080".parse()?)?;
//! server.wait();
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
#![warn(missing_docs)]

mod access;
mod body;
mod calls;
mod feed;
mod follow;
mod history;
mod limits;
mod problem;
mod recent;
mod reports;
mod routes;
mod server;
mod session;
mod submit;

pub use calls::Calls;
pub use problem::Problem;
pub use reports::{Report, ReportRequests};

use access::Access;
use axum::Router;
use axum::extract::Query;
use axum::http::{Uri, header};
use axum::response::{IntoResponse, Response};
use body::BodyBudget;
use calls::Service;
use feed::Feed;
use follow::Readers;
use paxos_broadcast::{Config, StateMachine};
use reports::Reporter;
use routes::Parts;
use serde::de::DeserializeOwned;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::{fmt, io};
use submit::Submitters;
use tokio::runtime::{self, Handle};
use tokio::sync::oneshot;

/// What a server offers, and to whom.
#[derive(Default)]
#[must_use]
pub struct Gateway {
    config: Option<Config>,
    service: Option<Service>,
    reporter: Option<Reporter>,
    tokens: Option<PathBuf>,
    tls: Option<(PathBuf, PathBuf)>,
    hosts: Vec<String>,
}

/// Why a gateway cannot start. The sentence names the remedy.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StartError {
    /// A file or a setting is wrong.
    #[error("{0}")]
    Configuration(String),
    /// The operating system refuses the address, a thread or a socket.
    #[error("{0}")]
    System(String),
}

/// A gateway that runs. Dropping it closes all connections, and waits for its threads.
pub struct Server {
    address: SocketAddr,
    is_encrypted: bool,
    runtime: Handle,
    access: Option<Arc<Access>>,
    order: Option<(Arc<Feed>, Arc<Submitters>)>,
    stop: Option<oneshot::Sender<()>>,
    threads: Vec<JoinHandle<()>>,
}

impl Gateway {
    /// A gateway that offers nothing yet.
    pub fn new() -> Gateway {
        Gateway::default()
    }

    /// Offers `/v1/values` for this cluster.
    pub fn values(self, config: &Config) -> Gateway {
        Gateway { config: Some(config.clone()), ..self }
    }

    /// Offers `/v1/commands` and `/v1/queries` for a replica.
    pub fn calls<M: StateMachine>(self, calls: Calls<M>) -> Gateway {
        Gateway { service: Some(calls.into_service()), ..self }
    }

    /// Offers the status, the members, the metrics and the page. The caller must answer the requests.
    ///
    /// # Errors
    /// When the system refuses a socket.
    pub fn reports(self) -> Result<(Gateway, ReportRequests), StartError> {
        let (reporter, requests) = reports::channel().map_err(refused)?;
        Ok((Gateway { reporter: Some(reporter), ..self }, requests))
    }

    /// Demands tokens. Each line of the file is `read TOKEN` or `write TOKEN`.
    pub fn tokens(self, file: impl Into<PathBuf>) -> Gateway {
        Gateway { tokens: Some(file.into()), ..self }
    }

    /// Serves TLS, with a chain of certificates and a private key in PEM files.
    pub fn tls(self, certificates: impl Into<PathBuf>, key: impl Into<PathBuf>) -> Gateway {
        Gateway { tls: Some((certificates.into(), key.into())), ..self }
    }

    /// Without tokens, accepts this name in `Host` besides those of loopback. A proxy may need that.
    pub fn allow_host(mut self, name: impl Into<String>) -> Gateway {
        self.hosts.push(name.into());
        self
    }

    /// Begins to serve.
    ///
    /// # Errors
    /// When the address is not one of loopback and there are no tokens, a file is wrong, or the system refuses.
    pub fn start(self, address: SocketAddr) -> Result<Server, StartError> {
        let access = Arc::new(match self.tokens {
            Some(file) => Access::with_tokens(file)?,
            None if address.ip().is_loopback() => Access::Local { hosts: self.hosts },
            None => {
                return Err(StartError::Configuration(format!(
                    "everybody who reaches {address} could read and write; name a file of tokens, or listen on 127.0.0.1"
                )));
            }
        });
        let (feed, bodies) = (self.config.map(|config| Arc::new(Feed::new(config))), BodyBudget::default());
        let submitters = feed.clone().map(|feed| Arc::new(Submitters::new(feed, bodies.clone())));
        let readers = feed.clone().map(|feed| Arc::new(Readers::new(feed)));
        let parts = Parts {
            order: submitters.clone().zip(readers),
            service: self.service,
            reporter: self.reporter,
            bodies,
        };
        let mut server = Server::start(address, self.tls, routes::all(parts, &access))?;
        server.access = Some(access);
        server.order = feed.zip(submitters);
        if let Some((feed, submitters)) = server.order.clone() {
            server.runtime.spawn(submitters.release_idle());
            server.threads.push(spawn("paxos feed", move || feed.run())?);
        }
        Ok(server)
    }

    /// Serves only `/metrics`, to everybody who reaches the address. The metrics hold no values.
    ///
    /// # Errors
    /// When the system refuses.
    pub fn start_exporter(address: SocketAddr) -> Result<(Server, ReportRequests), StartError> {
        let (reporter, requests) = reports::channel().map_err(refused)?;
        Ok((Server::start(address, None, routes::of_exporter(reporter))?, requests))
    }
}

impl Server {
    fn start(
        address: SocketAddr,
        tls: Option<(PathBuf, PathBuf)>,
        routes: Router,
    ) -> Result<Server, StartError> {
        let tls = tls.map(|(certificates, key)| server::load_tls(&certificates, &key)).transpose()?;
        let is_encrypted = tls.is_some();
        let (stop, stopped) = oneshot::channel();
        let (report, started) = std::sync::mpsc::channel();
        // The caller may be within another runtime, where this one could be neither run nor dropped.
        let thread = spawn("paxos http", move || {
            let runtime = match runtime::Builder::new_current_thread().enable_all().build() {
                Ok(runtime) => runtime,
                Err(error) => return drop(report.send(Err(refused(error)))),
            };
            runtime.block_on(async {
                let listen = || {
                    let listener = server::bind(address)?;
                    let address = listener.local_addr().map_err(refused)?;
                    tokio::spawn(server::accept(listener, tls, routes));
                    Ok((address, Handle::current()))
                };
                let _ = report.send(listen());
                let _ = stopped.await;
            });
        })?;
        let (address, runtime) = started.recv().expect("the thread reports how it has started")?;
        Ok(Server {
            address,
            is_encrypted,
            runtime,
            access: None,
            order: None,
            stop: Some(stop),
            threads: vec![thread],
        })
    }

    /// Where it listens. With the port 0 the system has chosen one.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Such as `http://127.0.0.1:7080`.
    pub fn url(&self) -> String {
        format!("{}://{}", if self.is_encrypted { "https" } else { "http" }, self.address)
    }

    /// Reads the tokens and the cluster's key file again.
    ///
    /// # Errors
    /// When the file of tokens is wrong. The former tokens stay in use.
    pub fn reload(&self) -> Result<(), StartError> {
        if let Some((feed, submitters)) = &self.order {
            feed.must_reload.store(true, Ordering::Relaxed);
            self.runtime.spawn(Arc::clone(submitters).reload_keys());
        }
        self.access.as_ref().map_or(Ok(()), |access| access.reload())
    }

    /// Serves until the process ends.
    pub fn wait(self) -> ! {
        loop {
            thread::park();
        }
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.order.iter().for_each(|(feed, _)| feed.must_stop.store(true, Ordering::Relaxed));
        self.stop = None;
        for thread in self.threads.drain(..) {
            let _ = thread.join(); // a panic was reported when it happened
        }
    }
}

impl fmt::Debug for Gateway {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Gateway").finish_non_exhaustive()
    }
}

impl fmt::Debug for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Server").field("address", &self.address).finish_non_exhaustive()
    }
}

fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> Result<JoinHandle<()>, StartError> {
    thread::Builder::new().name(name.into()).spawn(work).map_err(refused)
}

fn refused(error: io::Error) -> StartError {
    StartError::System(format!("the gateway cannot start: {error}"))
}

/// Locks data that no panic leaves half changed.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn query<T: DeserializeOwned>(uri: &Uri) -> Result<T, Problem> {
    Query::try_from_uri(uri).map(|query| query.0).map_err(|error| Problem::malformed(error.body_text()))
}

fn json(text: String) -> Response {
    ([(header::CONTENT_TYPE, "application/json")], text).into_response()
}
