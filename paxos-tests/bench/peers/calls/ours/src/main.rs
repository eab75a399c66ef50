//! This library, used through its public API as a service would.

mod service;

use anyhow::{Context, Result, bail};
use member::{FEATURES, Load, Machine, Reply, Report, Request, Setup, Shape, Status};
use paxos::{Config, Node, Replica, Snapshot, StateMachine, Value};
use std::collections::VecDeque;
use std::time::Duration;
use std::{env, io};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const TIMEOUT: Duration = Duration::from_secs(20);

struct Service(Machine);

impl StateMachine for Service {
    fn apply(&mut self, command: &Value<'_>, reply: &mut Vec<u8>) {
        reply.extend_from_slice(self.0.apply(command.bytes).map(u64::to_le_bytes).as_flattened());
    }

    fn snapshot(&self) -> Option<Snapshot> {
        let Machine { count, digest } = self.0;
        Some(Box::new(move |to| to.write_all([count, digest].map(u64::to_le_bytes).as_flattened())))
    }

    fn restore(&mut self, from: &mut dyn io::Read) -> io::Result<()> {
        let mut bytes = [0; 16];
        from.read_exact(&mut bytes)?;
        let [count, digest] = decode(&bytes).map_err(io::Error::other)?;
        self.0 = Machine { count, digest };
        Ok(())
    }

    fn is_nonblocking(&self) -> bool {
        !FEATURES.may_block
    }
}

fn decode(bytes: &[u8]) -> Result<Reply> {
    let ([first, second], []) = bytes.as_chunks() else { bail!("a reply has {} bytes", bytes.len()) };
    Ok([*first, *second].map(u64::from_le_bytes))
}

/// Prints warnings, which tell why a measurement fails or is slow.
struct Warnings;

impl log::Log for Warnings {
    fn enabled(&self, _: &log::Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &log::Record<'_>) {
        eprintln!("{}", record.args());
    }

    fn flush(&self) {}
}

fn main() -> Result<()> {
    log::set_logger(&Warnings).ok().context("a logger is set already")?;
    log::set_max_level(log::LevelFilter::Warn);
    let Setup { id, directory, spin, .. } = Setup::from_argument()?;
    let config = Config::load(directory.join("paxos.conf"))?;
    let node = Node::open(&config, id, directory.join(format!("data-{id}")))?;
    if let Some(time) = spin {
        node.set_spin(time)?;
    }
    if FEATURES.is_typed {
        return if FEATURES.may_block { service::run::<false>(&node) } else { service::run::<true>(&node) };
    }
    let replica = node.replica(Service(Machine::default()))?;
    while let Some(request) = member::next_request()? {
        match request {
            Request::Status => {
                let machine = replica.read_local(|service| service.0)?;
                member::answer(Status { leads: node.is_leader(), machine })?;
            }
            Request::Call(shape) => member::answer(call(&replica, shape)?)?,
            Request::DelaySyncs(delay) => member::answer(member::disk::set_delay(delay))?,
            request => bail!("{request:?} is only for the typed service"),
        }
    }
    Ok(())
}

/// This thread waits for the oldest call. With `PAXOS_ALWAYS_ASYNC` a task on tokio does.
fn call(replica: &Replica<Service>, shape: Shape) -> Result<Report> {
    let runtime = tokio::runtime::Builder::new_current_thread().build()?;
    let blocks = env::var_os("PAXOS_ALWAYS_ASYNC").is_none();
    let (mut load, mut calls) = (Load::new(shape), VecDeque::new());
    runtime.block_on(async {
        loop {
            while let Some(command) = load.start() {
                calls.push_back(replica.call_async(command));
            }
            let Some(oldest) = calls.pop_front() else { return anyhow::Ok(()) };
            load.complete(decode(&if blocks { oldest.wait(TIMEOUT) } else { oldest.await }?)?)?;
        }
    })?;
    load.report().context("calls are left")
}
