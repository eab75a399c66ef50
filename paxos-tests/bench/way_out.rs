//! What event files cost, and what batches gain: `cargo bench -p paxos-tests --bench way_out [-- --against ADDRESS]`.
//!
//! Three durable nodes run in this process. Rounds alternate, and each line gives their medians. The single requests
//! go to ADDRESS if there is one, where another release can serve [`Counter`].

use paxos::{Config, Context, EventId, EventStart, Node, Replica, Service, Typed};
use paxos_gateway::Calls;
use paxos_remote::Remote;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::io::{ErrorKind, Read};
use std::net::SocketAddr;
use std::path::Path;
use std::time::{Duration, Instant};
use std::{fs, hint};
use tokio::net::TcpStream;
use tokio::task::JoinSet;

const TIMEOUT: Duration = Duration::from_secs(60);
const CALLERS: u64 = 256;
const FILES: u64 = 1 << 30;

/// Emits one short event for each command.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Counter<const FILE_BYTES: u64>(u64);

impl<const FILE_BYTES: u64> Service for Counter<FILE_BYTES> {
    type Command = u64;
    type Reply = u64;
    const HAS_EVENTS: bool = true;
    const EVENT_FILE_BYTES: u64 = FILE_BYTES;

    fn apply(&mut self, amount: u64, context: &mut Context<Self>) -> u64 {
        self.0 += amount;
        context.emit("count", &self.0);
        self.0
    }
}

fn main() {
    let measures = std::env::args().any(|argument| argument == "--bench");
    let (rounds, calls) = if measures { (7, 1_000_000) } else { (1, 2 * CALLERS) };
    let figures = Vec::from_iter((0..rounds).map(|_| {
        let plain = with_cluster::<0, _>(|replica, _| call(&replica, calls));
        with_cluster::<FILES, _>(|replica, folder| {
            let rate = call(&replica, calls);
            [rate, rate / plain, read_events(&replica, calls), read_files(folder)]
        })
    }));
    println!("calls with event files: {} a second", summary(&figures, |round| round[0], 0));
    println!("  divided by those without: {}", summary(&figures, |round| round[1], 3));
    println!("reading {calls} events: {} ms", summary(&figures, |round| 1e3 * round[2], 1));
    println!("  divided by reading their files: {}", summary(&figures, |round| round[2] / round[3], 2));

    let other = std::env::args().skip_while(|argument| argument != "--against").nth(1);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let figures = with_cluster::<FILES, _>(|replica, _| {
        let server = Calls::json(replica).serve(SocketAddr::from(([127, 0, 0, 1], 0))).unwrap();
        let (remote, each) = (Remote::<Counter<FILES>>::open([server.url()]).unwrap(), calls / CALLERS);
        let address = other.map_or(server.address(), |address| address.parse().unwrap());
        Vec::from_iter((0..rounds).map(|_| {
            let batched = runtime.block_on(in_tasks(each.div_ceil(16), |each| execute(remote.clone(), each)));
            [batched, runtime.block_on(in_tasks(each.div_ceil(128), |each| post(address, each)))]
        }))
    });
    println!("{CALLERS} tasks with `Remote`: {} calls a second", summary(&figures, |round| round[0], 0));
    println!("  with a request for each call: {}", summary(&figures, |round| round[1], 0));
    println!("  ratio: {}", summary(&figures, |round| round[0] / round[1], 1));
}

fn summary<R>(rounds: &[R], figure: impl Fn(&R) -> f64, digits: usize) -> String {
    let mut all = Vec::from_iter(rounds.iter().map(figure));
    all.sort_by(f64::total_cmp);
    format!("{:.digits$} ({:.digits$}..{:.digits$})", all[all.len() / 2], all[0], all[all.len() - 1])
}

/// Passes on the replica of the leader, and the folder of its events.
fn with_cluster<const BYTES: u64, T>(run: impl FnOnce(Replica<Typed<Counter<BYTES>>>, &Path) -> T) -> T {
    let directory = tempfile::tempdir().unwrap();
    let config = (1..=3)
        .fold(Config::builder(), |config, id| config.node(id, &format!("127.0.0.1:{}", 19_000 + 2 * id)));
    let config = config.set("clients", "unicast").set("learners", "unicast").build().unwrap();
    let nodes = [1, 2, 3].map(|id| Node::open(&config, id, directory.path().join(id.to_string())).unwrap());
    let [first, _second, _third] = nodes.each_ref().map(|node| node.service(Counter::default()).unwrap());
    first.execute(&0, TIMEOUT).unwrap();
    run(first, &directory.path().join("1/replica/events"))
}

/// Returns the calls per second.
fn call<const BYTES: u64>(replica: &Replica<Typed<Counter<BYTES>>>, calls: u64) -> f64 {
    let (mut flight, begun) = (VecDeque::new(), Instant::now());
    for _ in 0..calls {
        flight.push_back(replica.execute_async(&1));
        if flight.len() as u64 == 4 * CALLERS {
            flight.pop_front().unwrap().wait(TIMEOUT).unwrap();
        }
    }
    assert_eq!(flight.into_iter().map(|call| call.wait(TIMEOUT).unwrap()).max(), Some(calls));
    calls as f64 / begun.elapsed().as_secs_f64()
}

/// Returns the seconds.
fn read_events(replica: &Replica<Typed<Counter<FILES>>>, count: u64) -> f64 {
    let (mut events, begun) =
        (replica.events("", EventStart::After(EventId::START), TIMEOUT).unwrap(), Instant::now());
    (0..count).for_each(|_| _ = hint::black_box(events.receive(TIMEOUT).unwrap().json().len()));
    assert_eq!(events.receive(TIMEOUT).unwrap().value(), Ok(count));
    begun.elapsed().as_secs_f64()
}

/// Returns the seconds that `cat` would take.
fn read_files(folder: &Path) -> f64 {
    let (mut buffer, begun) = (vec![0; 128 << 10], Instant::now());
    for entry in fs::read_dir(folder).into_iter().flatten() {
        let mut file = fs::File::open(entry.unwrap().path()).unwrap();
        while file.read(&mut buffer).unwrap() > 0 {}
    }
    begun.elapsed().as_secs_f64()
}

/// Lets each task make this many calls, and returns the calls per second.
async fn in_tasks<F: Future<Output = ()> + Send + 'static>(each: u64, task: impl Fn(u64) -> F) -> f64 {
    let begun = Instant::now();
    JoinSet::from_iter((0..CALLERS).map(|_| task(each))).join_all().await;
    (each * CALLERS) as f64 / begun.elapsed().as_secs_f64()
}

async fn execute(remote: Remote<Counter<FILES>>, calls: u64) {
    for _ in 0..calls {
        remote.execute(&1).await.unwrap().unwrap();
    }
}

/// The cheapest client, with one connection. A request and its response each fit one packet.
async fn post(address: SocketAddr, calls: u64) {
    let (stream, mut response) = (TcpStream::connect(address).await.unwrap(), [0; 1024]);
    for _ in 0..calls {
        let head =
            format!("Host: localhost\r\nIdempotency-Key: {}\r\nContent-Length: 1", paxos::request_id());
        stream.writable().await.unwrap();
        stream.try_write(format!("POST /v1/commands HTTP/1.1\r\n{head}\r\n\r\n1").as_bytes()).unwrap();
        while stream.try_read(&mut response).is_err_and(|error| error.kind() == ErrorKind::WouldBlock) {
            stream.readable().await.unwrap();
        }
        assert!(response.starts_with(b"HTTP/1.1 200"), "{}", response.escape_ascii());
    }
}
