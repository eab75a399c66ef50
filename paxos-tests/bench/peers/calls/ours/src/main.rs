//! This library, used through its public API as a service would.

mod service;

use anyhow::{Context, Result, bail};
use member::{FEATURES, Job, Load, Machine, Reply, Report, Request, Setup, Shape, Status};
use paxos::{Client, Config, Learner, Node, Position, Replica, Snapshot, StateMachine, Value};
use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use std::{env, io, process, thread};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const TIMEOUT: Duration = Duration::from_secs(20);
const BATCH: usize = 1024;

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
    let Setup { id, job, directory, spin, .. } = Setup::from_argument()?;
    let config = Config::load(directory.join("paxos.conf"))?;
    let is_node = matches!(job, Job::Replica | Job::BatchingReplica | Job::StreamingNode);
    let node = is_node.then(|| Node::open(&config, id, directory.join(format!("data-{id}")))).transpose()?;
    if let (Some(node), Some(time)) = (&node, spin) {
        node.set_spin(time)?;
    }
    if let Some(node) = node.as_ref().filter(|_| FEATURES.is_typed) {
        return if FEATURES.may_block { service::run::<false>(node) } else { service::run::<true>(node) };
    }
    let (mut replica, mut client) = (None, None);
    let learned = Arc::new(Mutex::new(Machine::default()));
    match (job, &node) {
        (Job::Replica | Job::BatchingReplica, Some(node)) => {
            replica = Some(Arc::new(node.replica(Service(Machine::default()))?))
        }
        (_, Some(node)) => {
            client = Some(node.client()?);
            learn(node.learner(Position::START)?, Arc::clone(&learned));
        }
        (Job::Client, None) => client = Some(Client::open(&config, id)?),
        (_, None) => learn(Learner::open(&config, id, Position::START)?, Arc::clone(&learned)),
    }
    while let Some(request) = member::next_request()? {
        match request {
            Request::Status => {
                let machine = match &replica {
                    Some(replica) => replica.read_local(|service| service.0)?,
                    None => *learned.lock().expect("no holder panics"),
                };
                member::answer(Status { leads: node.as_ref().is_some_and(Node::is_leader), machine })?;
            }
            Request::Call(shape) => {
                let call = if matches!(job, Job::BatchingReplica) { call_many } else { call };
                member::answer(call(replica.as_ref().context("no replica")?, shape)?)?;
            }
            Request::Drive(style, shape) => {
                let backend = Box::leak(Box::new(service::Bytes(replica.clone().context("no replica")?)));
                member::answer(member::callers::drive(backend, style, shape)?)?;
            }
            Request::Read(_) => bail!("only the typed service measures reads"),
            Request::Stream { size, time } => {
                member::answer(stream(client.as_ref().context("no client")?, size, time)?)?;
            }
            Request::DelaySyncs(delay) => member::answer(member::disk::set_delay(delay))?,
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

/// The same loop, which starts up to [`BATCH`] calls at once.
fn call_many(replica: &Replica<Service>, shape: Shape) -> Result<Report> {
    let (mut load, mut batches, mut commands) = (Load::new(shape), VecDeque::new(), Vec::new());
    loop {
        commands.clear();
        while let Some(command) = load.start() {
            commands.extend_from_slice(command);
        }
        for batch in commands.chunks(BATCH * shape.size) {
            batches.push_back(replica.call_many_async(batch.chunks(shape.size)));
        }
        let Some(oldest) = batches.pop_front() else { return load.report().context("calls are left") };
        oldest.wait(TIMEOUT).iter().try_for_each(|reply| load.complete(decode(reply?)?))?;
    }
}

fn stream(client: &Client, size: usize, time: Duration) -> Result<u64> {
    let (begun, mut value) = (Instant::now(), vec![b'v'; size]);
    let mut count: u64 = 0;
    loop {
        value[..8].copy_from_slice(&count.to_le_bytes());
        let ticket = client.submit(&value)?;
        count += 1;
        if count.is_multiple_of(256) && begun.elapsed() >= time {
            client.wait(ticket, TIMEOUT)?;
            return Ok(count);
        }
    }
}

/// Applies all values in another thread, and publishes the state at each pause.
fn learn(mut learner: Learner, published: Arc<Mutex<Machine>>) {
    thread::spawn(move || {
        let (mut machine, mut timeout) = (Machine::default(), Duration::MAX);
        loop {
            match learner.receive(timeout) {
                Ok(value) => {
                    machine.apply(value.bytes);
                    timeout = Duration::from_millis(2);
                }
                Err(paxos::Error::TimedOut) => {
                    *published.lock().expect("no holder panics") = machine;
                    timeout = Duration::MAX;
                }
                Err(error) => {
                    eprintln!("{error}");
                    process::exit(1);
                }
            }
        }
    });
}
