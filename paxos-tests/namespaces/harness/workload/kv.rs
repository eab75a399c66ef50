//! HTTP clients use the keys and the locks of the key-value example.
//!
//! They repeat each request at other nodes until it is answered. With request ids the history must be
//! linearizable. Without them it must not be, which shows that the test can expose a double write.

use super::{is_stopped, stop};
use crate::check::history::{self, assert_verdict};
use crate::check::progress::Stream;
use crate::cluster::{Cluster, Host};
use crate::network::Namespace;
use crate::process::{TIMEOUT, wait_for};
use crate::sandbox::say;
use fastrand::Rng;
use paxos::RequestId;
use porcupine_rs::{CheckResult, Model, Operation};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io::{self, Write};
use std::net::TcpStream;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::{Duration, Instant};

const KEYS: usize = 3;
const LEASE: Duration = Duration::from_millis(900);
/// How early a timer may fire, as `docs/program/services.md` states.
const BOUND: Duration = Duration::from_millis(500);

/// By token: when the lock was asked for, and when it was granted.
type Grants = Mutex<BTreeMap<u64, (Instant, Instant)>>;

/// The example keeps its data in its working directory.
pub fn command(host: &Host) -> Command {
    let mut command = host.command(&format!("kv {} ../../../paxos.conf", host.roles.id()));
    std::fs::create_dir_all(host.data()).unwrap();
    command.current_dir(host.data());
    command
}

pub fn run(cluster: &mut Cluster, faults: impl FnOnce(&mut Cluster)) {
    let (mut random, grants) = (Rng::with_seed(cluster.options.seed), &Grants::default());
    let await_grants = |cluster: &mut Cluster, more| {
        let goal = grants.lock().unwrap().len() + more;
        cluster.wait("the lock to be granted", TIMEOUT, |_| grants.lock().unwrap().len() >= goal);
    };
    let (safe, careless) = thread::scope(|scope| {
        let mut client = |has_ids| Client::new(cluster, has_ids, random.fork());
        let safe = [true; 6].map(&mut client).map(|client| scope.spawn(|| client.use_keys()));
        let [careless] = [false].map(&mut client).map(|client| scope.spawn(|| client.use_keys()));
        [true; 2].map(client).into_iter().for_each(|client| drop(scope.spawn(|| client.take_locks(grants))));
        await_grants(cluster, 1);
        faults(cluster);
        await_grants(cluster, 2);
        stop();
        (safe.map(|thread| thread.join().unwrap()).concat(), careless.join().unwrap())
    });
    assert_verdict(&safe, CheckResult::Ok);
    assert_verdict(&careless, CheckResult::Illegal);
    say(&format!("{} operations are linearizable, and not without request ids", safe.len()));
    let grants = Vec::from_iter(grants.lock().unwrap().values().copied());
    let shortest = grants.windows(2).map(|pair| pair[1].1.duration_since(pair[0].0)).min().unwrap();
    assert!(shortest >= LEASE - BOUND, "a lease of {LEASE:?} has ended after {shortest:?}");
    say(&format!("the shortest of {} leases of {LEASE:?} lasted {shortest:.0?}", grants.len() - 1));
}

struct Client {
    has_ids: bool,
    id: RequestId,
    random: Rng,
    /// It enters a node's namespace to connect, so it also reaches a node that is cut off.
    namespaces: &'static [Namespace],
    stream: Arc<Stream>,
}

impl Client {
    fn new(cluster: &mut Cluster, has_ids: bool, mut random: Rng) -> Client {
        let (id, stream) =
            (RequestId { client: random.u64(..), sequence: 0 }, Stream::add(cluster, Vec::new()));
        Client { has_ids, id, random, namespaces: cluster.network.namespaces, stream }
    }

    fn use_keys(mut self) -> Vec<Operation<Key>> {
        let (mut history, mut revisions) = (Vec::new(), [0; KEYS]);
        while !is_stopped() {
            thread::sleep(Duration::from_millis(self.random.u64(..20)));
            let (key, call_time) = (self.random.usize(..KEYS), history::tick());
            let name = format!("{}{key}", if self.has_ids { "safe" } else { "careless" });
            let access = if self.has_ids && self.random.u8(..3) == 0 {
                let entry = self.request("queries", &json!({ "get": name }));
                revisions[key] = entry["revision"].as_u64().unwrap_or(0);
                let value = entry["value"].as_str().map_or(0, |value| value.parse().unwrap());
                Access::Get { value, revision: revisions[key] }
            } else {
                let expected = (!self.has_ids || self.random.bool()).then_some(revisions[key]);
                let write = json!({ "key": name, "value": call_time.to_string(), "if_revision": expected });
                let revision = self.request("commands", &json!({ "write": write }))["revision"].as_u64();
                revisions[key] = revision.unwrap_or(revisions[key]);
                Access::Put { value: call_time, expected, revision }
            };
            history.push(history::operation(call_time, (key, access), true));
        }
        history
    }

    /// Each try has a new owner, so only expiry frees the lock.
    fn take_locks(mut self, grants: &Grants) {
        while !is_stopped() {
            thread::sleep(Duration::from_millis(self.random.u64(..40)));
            let lock = json!({ "name": "lock", "owner": history::tick().to_string(), "ttl_ms": LEASE.as_millis() as u64 });
            let asked = Instant::now();
            if let Some(token) = self.request("commands", &json!({ "lock": lock }))["token"].as_u64() {
                let earlier = grants.lock().unwrap().insert(token, (asked, Instant::now()));
                assert!(earlier.is_none(), "two owners got the token {token}");
            }
        }
    }

    /// Returns the body of the first answer that is final.
    fn request(&mut self, path: &str, body: &Value) -> Value {
        let body = body.to_string();
        self.id.sequence += 1;
        let id = if self.has_ids { format!("Idempotency-Key: {}\r\n", self.id) } else { String::new() };
        let request = format!(
            "POST /v1/{path} HTTP/1.0\r\nHost: localhost\r\n{id}Content-Length: {}\r\n\r\n{body}",
            body.len()
        );
        // Some answers are lost on their way. A client without ids loses the first to each request.
        let mut is_lost = !self.has_ids || self.random.u8(..8) == 0;
        let answer = wait_for("an answer", || {
            let response = self.send(&request).ok()?;
            let (head, body) = response.split_once("\r\n\r\n")?;
            let status = head.split(' ').nth(1)?;
            let is_final = status == "200" || body.contains(r#""code":"rejected""#);
            assert!(is_final || ["429", "503", "504"].contains(&status), "{request} gets {response}");
            serde_json::from_str(body).ok().filter(|_| is_final && !std::mem::take(&mut is_lost))
        });
        self.stream.advance();
        answer
    }

    fn send(&mut self, request: &str) -> io::Result<String> {
        let at = self.random.usize(..self.namespaces.len());
        let mut stream =
            self.namespaces[at].within(|| TcpStream::connect(("127.0.0.1", 8001 + at as u16)))?;
        stream.set_read_timeout(Some(Duration::from_millis(250)))?;
        stream.write_all(request.as_bytes())?;
        io::read_to_string(stream)
    }
}

/// A missing key has the value 0 and the revision 0. A `Put` without a `revision` found that the key
/// did not have the `expected` one.
#[derive(Clone, Copy, Debug)]
enum Access {
    Get { value: i64, revision: u64 },
    Put { value: i64, expected: Option<u64>, revision: Option<u64> },
}

/// The sequential specification of one key.
#[derive(Clone, Debug)]
struct Key;

impl Model for Key {
    type State = (i64, u64);
    type Op = (usize, Access);
    type Metadata = ();

    fn partition_operations(history: &[Operation<Self>]) -> Vec<Vec<Operation<Self>>> {
        history::by_key(history, |(key, _)| *key)
    }

    fn init() -> (i64, u64) {
        (0, 0)
    }

    fn step(&state: &(i64, u64), &(_, access): &(usize, Access)) -> (bool, (i64, u64)) {
        let matches = |expected: Option<u64>| expected.is_none_or(|expected| expected == state.1);
        match access {
            Access::Get { value, revision } => ((value, revision) == state, state),
            Access::Put { value, expected, revision: Some(new) } => {
                (matches(expected) && new > state.1, (value, new))
            }
            Access::Put { expected, .. } => (!matches(expected), state),
        }
    }
}
