//! `paxos gateway`, and `--http` of a node.

use super::error::CommandError;
use super::load;
use super::roles::SpinArgs;
use crate::interrupt::{self, is_interrupted};
use crate::watch::watcher::Watcher;
use clap::Args;
use paxos_broadcast::Config;
use paxos_broadcast::internal::SharedNode;
use paxos_engine::conf::Conf;
use paxos_engine::poller::Events;
use paxos_engine::reactor::{End, Reactor, ReactorError};
use paxos_engine::supervisor::Supervisor;
use paxos_gateway::{Gateway, ReportRequests, Server, StartError};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use std::net::{SocketAddr, ToSocketAddrs};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

#[derive(Args, Debug)]
pub struct GatewayArgs {
    /// Configuration file of the cluster
    conf: PathBuf,
    /// Address and port to listen on; any other than loopback needs --tokens
    #[arg(long, visible_alias = "listen", value_name = "ADDR", default_value = "127.0.0.1:7080", value_parser = parse_address)]
    http: SocketAddr,
    #[command(flatten)]
    guards: GuardArgs,
    #[command(flatten)]
    spin: SpinArgs,
}

/// Who may use the gateway.
#[derive(Args, Debug)]
pub struct GuardArgs {
    /// Require tokens from this file, whose lines are `read TOKEN` or `write TOKEN`; it is reread when it changes
    ///
    /// Without tokens, the gateway of a cluster with a key serves only root and its own user. With `none` it
    /// serves every user of this host.
    #[arg(long, value_name = "FILE")]
    tokens: Option<PathBuf>,
    /// Serve TLS with this chain of certificates, in PEM format; it is reread when it changes
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    tls_cert: Option<PathBuf>,
    /// The private key for --tls-cert, in PEM format
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    tls_key: Option<PathBuf>,
    /// Without tokens, also accept this name in the Host header, as a proxy sends it; may be repeated
    #[arg(long, value_name = "NAME")]
    allow_host: Vec<String>,
    /// Let the pages of this origin use the gateway, as in `https://app.example`; may be repeated
    #[arg(long, value_name = "ORIGIN")]
    allow_origin: Vec<String>,
}

/// A gateway, and the listener that answers its questions about the cluster.
struct WatchedGateway {
    /// Dropped first, because the draining server would wait for questions that nobody answers.
    requests: ReportRequests,
    server: Server,
    watcher: Watcher,
    must_reload: Arc<AtomicBool>,
}

/// The gateway of a node. Dropping it ends its thread.
pub struct NodeGateway {
    node: SharedNode,
    must_stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

pub fn run(args: &GatewayArgs) -> Result<ExitCode, CommandError> {
    let conf = load(&args.conf)?;
    interrupt::catch(&[SIGINT, SIGTERM])?;
    let mut supervisor = Supervisor::of_environment();
    if supervisor.is_some() {
        catch_hangups(&Arc::default())?; // A reload must not end a gateway that has nothing to reload.
    }
    let mut gateway = WatchedGateway::start(conf, args.http, &args.guards, args.spin.time(), None)?;
    supervisor.iter_mut().for_each(|supervisor| supervisor.ready(0));
    while !is_interrupted() {
        gateway.turn(None)?;
        let now = gateway.watcher.listener.now();
        if let Some(supervisor) = supervisor.as_mut().filter(|supervisor| now >= supervisor.next) {
            supervisor.alive(now, format_args!("listening at {}", gateway.server.url()));
        }
    }
    supervisor.iter_mut().for_each(Supervisor::stopping);
    for signal in [SIGINT, SIGTERM] {
        // A second signal cuts the drain short, as it does for a node.
        let _ = signal_hook::flag::register_conditional_shutdown(signal, 1, Arc::new(true.into()));
    }
    Ok(ExitCode::SUCCESS)
}

/// Prefers IPv4 for a name with several addresses, because clients of `localhost` often try only that.
pub fn parse_address(text: &str) -> Result<SocketAddr, String> {
    let mut found =
        text.to_socket_addrs().map_err(|error| format!("{error}; write HOST:PORT, as in 127.0.0.1:7080"))?;
    found.clone().find(SocketAddr::is_ipv4).or(found.next()).ok_or_else(|| "the host has no address".into())
}

fn catch_hangups(flag: &Arc<AtomicBool>) -> Result<(), String> {
    let caught = signal_hook::flag::register(SIGHUP, Arc::clone(flag));
    caught.map(drop).map_err(|error| format!("cannot catch SIGHUP: {error}"))
}

impl GuardArgs {
    /// Starts the gateway of a node, if it has an address for one.
    pub fn start_beside(
        &self,
        node: u16,
        conf: &Conf,
        address: Option<SocketAddr>,
        spin: Duration,
    ) -> Result<Option<NodeGateway>, CommandError> {
        let Some(address) = address else {
            let is_set = self.tokens.is_some()
                || self.tls_cert.is_some()
                || !self.allow_host.is_empty()
                || !self.allow_origin.is_empty();
            let sentence =
                "--tokens, --tls-cert, --allow-host and --allow-origin belong to a gateway; add --http ADDR";
            return if is_set { Err(CommandError::configuration(sentence.into())) } else { Ok(None) };
        };
        let shared = SharedNode::default();
        let mut gateway = WatchedGateway::start(conf.clone(), address, self, spin, Some(shared.clone()))?;
        let must_stop = Arc::new(AtomicBool::new(false));
        let flag = Arc::clone(&must_stop);
        let thread = thread::Builder::new().name("paxos reports".into()).spawn(move || {
            while !flag.load(Ordering::Relaxed) {
                if let Err(error) = gateway.turn(Some(node)) {
                    return log::error!(target: "paxos", "the gateway has ended, and the node runs without it: {error}");
                }
            }
        });
        let thread = thread.map_err(|error| format!("cannot start a thread: {error}"))?;
        Ok(Some(NodeGateway { node: shared, must_stop, thread: Some(thread) }))
    }
}

impl WatchedGateway {
    fn start(
        conf: Conf,
        address: SocketAddr,
        guards: &GuardArgs,
        spin: Duration,
        node: Option<SharedNode>,
    ) -> Result<WatchedGateway, CommandError> {
        // The usual soft limit of 1,024 descriptors leaves room for few readers. The gateway adapts if this fails.
        let most = getrlimit(Resource::Nofile).maximum;
        let _ = setrlimit(Resource::Nofile, Rlimit { current: most.or(Some(10_240)), maximum: most });
        // Clients and learners come and go, and touch little of their buffers. An allocator that reuses
        // those has to clear them, and then keeps all their pages.
        paxos_engine::heap::large_blocks_from_the_system();
        let must_reload = Arc::default();
        if conf.key_file().is_some() || guards.tokens.is_some() || guards.tls_cert.is_some() {
            catch_hangups(&must_reload)?;
        }
        let (mut gateway, requests) =
            Gateway::new().values(&Config::of(conf.clone())).spin(spin).reports().map_err(explain)?;
        gateway = node.into_iter().fold(gateway, Gateway::beside);
        gateway = guards.allow_host.iter().fold(gateway, Gateway::allow_host);
        gateway = guards.allow_origin.iter().fold(gateway, Gateway::allow_origin);
        gateway = guards.tokens.iter().fold(gateway, Gateway::tokens);
        if let (Some(certificates), Some(key)) = (&guards.tls_cert, &guards.tls_key) {
            gateway = gateway.tls(certificates, key);
        }
        let watcher = Watcher::open(conf)?;
        let server = gateway.start(address).map_err(explain)?;
        log::info!(target: "paxos", "the gateway listens at {}", server.url());
        Ok(WatchedGateway { server, requests, watcher, must_reload })
    }

    fn turn(&mut self, node: Option<u16>) -> Result<(), String> {
        paxos_gateway::answer_reports(&mut self.watcher, &mut self.requests, node)?;
        if self.must_reload.swap(false, Ordering::Relaxed)
            && let Err(error) = self.server.reload()
        {
            log::warn!(target: "paxos", "{error}; the gateway keeps using what it had read before");
        }
        Ok(())
    }
}

impl NodeGateway {
    /// Runs the node until it must end. Returns it, and why it ends.
    pub fn run(&self, node: Reactor) -> Result<(Reactor, Result<End, ReactorError>), CommandError> {
        self.node.share(node);
        let mut events = Events::new();
        let end = loop {
            match self.node.step(&mut events, None).transpose() {
                None => {}
                Some(Ok(End::Signal)) => break self.drain(&mut events),
                Some(end) => break end,
            }
        };
        Ok((self.node.take_back().map_err(|error| format!("the node has stopped: {error}"))?, end))
    }

    /// Keeps the node running after a signal, until the requests in flight are answered. They may need its vote.
    fn drain(&self, events: &mut Events) -> Result<End, ReactorError> {
        self.must_stop.store(true, Ordering::Relaxed);
        self.node.with(Reactor::defer_signal)?;
        while self.thread.as_ref().is_some_and(|thread| !thread.is_finished()) {
            if let Some(end) = self.node.step(events, Some(Duration::from_millis(10)))? {
                return Ok(end);
            }
        }
        Ok(End::Signal)
    }
}

impl Drop for NodeGateway {
    fn drop(&mut self) {
        self.must_stop.store(true, Ordering::Relaxed);
        let _ = self.thread.take().map(JoinHandle::join); // a panic was reported when it happened
    }
}

pub fn explain(error: StartError) -> CommandError {
    match error {
        StartError::Configuration(sentence) => CommandError::configuration(sentence),
        _ => error.to_string().into(),
    }
}
