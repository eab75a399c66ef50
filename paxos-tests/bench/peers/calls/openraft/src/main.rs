//! openraft over TCP, as fast as we could make it.
//!
//! All tasks share one thread with the load, unless `TOKIO_WORKER_THREADS` asks for more. Calls enter
//! in batches, replication is pipelined, and a journal thread commits groups of entries. A follower
//! forwards its calls to the leader, and gets the replies from there.

mod log;
mod machine;
mod network;

use anyhow::{Context, Result, bail};
use bytes::Bytes;
use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt, Stream, StreamExt, TryStreamExt};
use machine::Store;
use member::{Load, Reply, Report, Request, Setup, Shape, Status};
use network::{Network, Purpose};
use openraft::async_runtime::WatchReceiver;
use openraft::{Config, EmptyNode, SnapshotPolicy};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::{env, fmt, iter, process, thread};
use tokio::net::TcpListener;
use tokio::runtime::Builder;
use tokio::sync::mpsc;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Command(Bytes);

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

openraft::declare_raft_types!(pub Types: D = Command, R = Reply, NodeId = u16, Node = EmptyNode);

type Raft = openraft::Raft<Types, Store>;

fn main() -> Result<()> {
    let setup = Setup::from_argument()?;
    let (requests, received) = mpsc::unbounded_channel();
    thread::spawn(move || {
        while let Ok(Some(request)) = member::next_request() {
            let _ = requests.send(request);
        }
        process::exit(0);
    });
    let has_workers = env::var_os("TOKIO_WORKER_THREADS").is_some();
    let mut builder = if has_workers { Builder::new_multi_thread() } else { Builder::new_current_thread() };
    let runtime = builder.enable_all().build()?;
    runtime.block_on(runtime.spawn(serve(setup, received)))?
}

fn config() -> Result<Config> {
    let config = Config {
        heartbeat_interval: 500,
        election_timeout_min: 2000,
        election_timeout_max: 3000,
        // These two as in openraft's own benchmark.
        max_payload_entries: 1024,
        purge_batch_size: 1024,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(16_384),
        // Enough that a follower seldom needs a snapshot.
        max_in_snapshot_log_to_keep: 16_384,
        broadcast_submitted_on_append: Some(env::var_os("OPENRAFT_BROADCAST_ON_APPEND").is_some()),
        ..Config::default()
    };
    Ok(config.validate()?)
}

async fn serve(setup: Setup, mut requests: mpsc::UnboundedReceiver<Request>) -> Result<()> {
    let listener = TcpListener::bind(setup.address_of(setup.id)).await?;
    let (log, store) = (log::Log::new(setup.log_file()?), Store::default());
    let raft = Raft::new(setup.id, Arc::new(config()?), Network(setup.clone()), log, store.clone()).await?;
    tokio::spawn(network::accept(listener, raft.clone()));
    if setup.id == 1 {
        raft.initialize(BTreeSet::from_iter(setup.ids())).await?;
    }
    while let Some(request) = requests.recv().await {
        match request {
            Request::Status => {
                // A new leader refuses writes until a quorum has answered it.
                let leads = raft.is_leader() && raft.metrics().borrow_watched().last_quorum_acked.is_some();
                member::answer(Status { leads, machine: store.machine() })?;
            }
            Request::Call(shape) => member::answer(call(&setup, &raft, shape).await?)?,
            _ => bail!("{request:?} is not for openraft"),
        }
    }
    Ok(())
}

async fn call(setup: &Setup, raft: &Raft, shape: Shape) -> Result<Report> {
    let (batches, mut queued) = mpsc::unbounded_channel::<Vec<Command>>();
    let queued = stream::poll_fn(move |context| queued.poll_recv(context));
    let leader = raft.metrics().borrow_watched().current_leader.context("nobody leads")?;
    let mut replies: BoxStream<'_, Result<Reply>> = if leader == setup.id {
        write(raft.clone(), queued).boxed()
    } else {
        network::exchange(setup.address_of(leader), Purpose::Write, queued).await?.err_into().boxed()
    };
    let mut load = Load::new(shape);
    loop {
        let next = || load.start().map(|command| Command(Bytes::copy_from_slice(command)));
        let batch: Vec<Command> = iter::from_fn(next).collect();
        if !batch.is_empty() {
            batches.send(batch)?;
        }
        load.complete(replies.next().await.context("the leader has ended")??)?;
        // Without tokio's budget, which would cut the next batch at 128.
        while let Some(Some(reply)) = tokio::task::unconstrained(replies.next()).now_or_never() {
            load.complete(reply?)?;
        }
        if let Some(report) = load.report() {
            return Ok(report);
        }
    }
}

/// Submits each batch as it comes, and yields the replies in order.
fn write(
    raft: Raft,
    mut batches: impl Stream<Item = Vec<Command>> + Send + Unpin + 'static,
) -> impl Stream<Item = Result<Reply>> {
    let (submitted, mut pending) = mpsc::unbounded_channel();
    tokio::spawn(async move {
        while let Some(batch) = batches.next().await {
            let _ = submitted.send(raft.client_write_many(batch, Default::default()).await);
        }
    });
    let results = stream::poll_fn(move |context| pending.poll_recv(context)).try_flatten();
    results.map(|result| Ok(result??.response))
}
