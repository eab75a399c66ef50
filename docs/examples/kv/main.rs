//! A key-value service with compare-and-swap, expiry, watches and locks: see `docs/program/kv.md`.
//!
//!     kv                          three nodes on this host, at 127.0.0.1:8001 to 8003
//!     kv ID [CONF [ADDRESS]]      one node; without CONF, one of those three
//!
//! HTTP has neither passwords nor TLS here, so it listens on loopback unless you name an address.

mod http;
mod store;

use paxos::{Config, Node};
use std::error::Error;
use std::process::{self, Command, ExitCode};
use std::sync::Arc;
use std::{env, fs};
use store::Store;

fn main() -> ExitCode {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let result = match &arguments[..] {
        [] => start_three(),
        [id, more @ ..] if more.len() <= 2 => run_node(id, more.first(), more.get(1)),
        _ => Err("usage: kv [ID [CONF [ADDRESS]]]".into()),
    };
    result.inspect_err(|error| eprintln!("kv: {error}")).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

/// Ctrl-C ends all three.
fn start_three() -> Result<(), Box<dyn Error>> {
    let start = |id| Command::new(env::current_exe()?).arg(id).spawn();
    let mut has_failed = false;
    for node in ["1", "2", "3"].map(start) {
        has_failed |= node?.wait()?.code().is_some_and(|code| code != 0);
    }
    if has_failed { Err("a node has failed".into()) } else { Ok(()) }
}

fn run_node(id: &str, conf: Option<&String>, address: Option<&String>) -> Result<(), Box<dyn Error>> {
    simple_logger::init_with_level(log::Level::Warn)?;
    let id: u16 = id.parse().map_err(|_| "usage: kv [ID [CONF [ADDRESS]]], where ID is a number")?;
    let config = match conf {
        Some(path) => Config::load(path)?,
        None => Config::builder().node(1, "127.0.0.1").node(2, "127.0.0.1").node(3, "127.0.0.1").build()?,
    };
    let node = Node::open(&config, id, format!("kv-data/{id}"))?;
    let replica = Arc::new(node.service(Store::default())?);
    fs::write(format!("kv-data/{id}.pid"), process::id().to_string())?;

    let address = address.cloned().unwrap_or_else(|| format!("127.0.0.1:{}", 8000 + u32::from(id)));
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let listener =
            tokio::net::TcpListener::bind(&address).await.map_err(|error| format!("{address}: {error}"))?;
        println!("node {id} listens at http://{address}");
        Ok(axum::serve(listener, http::routes(replica)).await?)
    })
}
