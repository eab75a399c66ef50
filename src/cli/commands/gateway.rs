//! `paxos gateway`, and `--http` of a node.

use super::error::CommandError;
use super::load;
use crate::interrupt::{self, is_interrupted};
use crate::watch::reports;
use crate::watch::watcher::Watcher;
use clap::Args;
use paxos_broadcast::Config;
use paxos_engine::conf::Conf;
use paxos_gateway::{Gateway, ReportRequests, Server, StartError};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};

#[derive(Args, Debug)]
pub struct GatewayArgs {
    /// Configuration file of the cluster
    conf: PathBuf,
    /// Address and port to listen on; any other than loopback needs --tokens
    #[arg(long, visible_alias = "listen", value_name = "ADDR", default_value = "127.0.0.1:7080")]
    http: SocketAddr,
    #[command(flatten)]
    guards: GuardArgs,
}

/// Who may use the gateway.
#[derive(Args, Debug)]
pub struct GuardArgs {
    /// Require tokens from this file, whose lines are `read TOKEN` or `write TOKEN`; SIGHUP rereads it
    #[arg(long, value_name = "FILE")]
    tokens: Option<PathBuf>,
    /// Serve TLS with this chain of certificates, in PEM format
    #[arg(long, value_name = "FILE", requires = "tls_key")]
    tls_cert: Option<PathBuf>,
    /// The private key for --tls-cert, in PEM format
    #[arg(long, value_name = "FILE", requires = "tls_cert")]
    tls_key: Option<PathBuf>,
    /// Without tokens, also accept this name in the Host header, as a proxy sends it; may be repeated
    #[arg(long, value_name = "NAME", conflicts_with = "tokens")]
    allow_host: Vec<String>,
}

/// A gateway, and the listener that answers its questions about the cluster.
struct WatchedGateway {
    server: Server,
    requests: ReportRequests,
    watcher: Watcher,
    must_reload: Arc<AtomicBool>,
}

/// The gateway of a node. Dropping it ends its thread.
pub struct NodeGateway {
    must_stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

pub fn run(args: &GatewayArgs) -> Result<ExitCode, CommandError> {
    let conf = load(&args.conf)?;
    interrupt::catch(&[SIGINT, SIGTERM])?;
    WatchedGateway::start(conf, args.http, &args.guards)?.serve(None, is_interrupted)?;
    Ok(ExitCode::SUCCESS)
}

impl GuardArgs {
    /// Starts the gateway of a node, if it has an address for one.
    pub fn start_beside(
        &self,
        node: u16,
        conf: &Conf,
        address: Option<SocketAddr>,
    ) -> Result<Option<NodeGateway>, CommandError> {
        let Some(address) = address else {
            let is_set = self.tokens.is_some() || self.tls_cert.is_some() || !self.allow_host.is_empty();
            let sentence = "--tokens, --tls-cert and --allow-host belong to a gateway; add --http ADDR";
            return if is_set { Err(CommandError::configuration(sentence.into())) } else { Ok(None) };
        };
        let gateway = WatchedGateway::start(conf.clone(), address, self)?;
        let must_stop = Arc::new(AtomicBool::new(false));
        let flag = Arc::clone(&must_stop);
        let thread = thread::Builder::new().name("paxos reports".into()).spawn(move || {
            if let Err(error) = gateway.serve(Some(node), || flag.load(Ordering::Relaxed)) {
                log::error!(target: "paxos", "the gateway has ended, and the node runs without it: {error}");
            }
        });
        let thread = thread.map_err(|error| format!("cannot start a thread: {error}"))?;
        Ok(Some(NodeGateway { must_stop, thread: Some(thread) }))
    }
}

impl WatchedGateway {
    fn start(conf: Conf, address: SocketAddr, guards: &GuardArgs) -> Result<WatchedGateway, CommandError> {
        // The usual soft limit of 1,024 descriptors leaves room for few readers. The gateway adapts if this fails.
        let most = getrlimit(Resource::Nofile).maximum;
        let _ = setrlimit(Resource::Nofile, Rlimit { current: most.or(Some(10_240)), maximum: most });
        let must_reload = Arc::default();
        if conf.key_file().is_some() || guards.tokens.is_some() {
            signal_hook::flag::register(SIGHUP, Arc::clone(&must_reload))
                .map_err(|error| format!("cannot catch SIGHUP: {error}"))?;
        }
        let (mut gateway, requests) =
            Gateway::new().values(&Config::of(conf.clone())).reports().map_err(explain)?;
        gateway = guards.allow_host.iter().fold(gateway, Gateway::allow_host);
        gateway = guards.tokens.iter().fold(gateway, Gateway::tokens);
        if let (Some(certificates), Some(key)) = (&guards.tls_cert, &guards.tls_key) {
            gateway = gateway.tls(certificates, key);
        }
        let watcher = Watcher::open(conf)?;
        let server = gateway.start(address).map_err(explain)?;
        log::info!(target: "paxos", "the gateway listens at {}", server.url());
        Ok(WatchedGateway { server, requests, watcher, must_reload })
    }

    fn serve(mut self, node: Option<u16>, must_stop: impl Fn() -> bool) -> Result<(), String> {
        while !must_stop() {
            reports::answer(&mut self.watcher, &mut self.requests, node)?;
            if self.must_reload.swap(false, Ordering::Relaxed)
                && let Err(error) = self.server.reload()
            {
                log::warn!(target: "paxos", "{error}; the previous tokens stay in use");
            }
        }
        Ok(())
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
