//! Uses what the Rust library has gained in release 0.4.0. Never adapt it to a change.
//!
//! It runs its own nodes, so it needs a network of its own, and a directory with only the key file `keys`.
#![allow(deprecated)]

use paxos::gateway::{Calls, Gateway, Problem, Report, ReportRequests, Server, StartError};
use paxos::testing::{Simulation, Step};
use paxos::{
    CallError, Client, Config, Context, Error, FailureKind, Learner, LearnerOptions, Member, MemberList,
    Members, Node, PendingCalls, PendingReply, Position, Rejection, Replica, Replies, RequestId, Service,
    StateMachine, Typed, Value,
};
use serde::{Deserialize, Serialize};
use std::fmt::Debug;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, TcpStream};
use std::ops::RangeInclusive;
use std::os::fd::AsFd;
use std::sync::Arc;
use std::task::{Poll, Waker};
use std::thread;
use std::time::{Duration, Instant};

type Outcome<T = ()> = Result<T, Box<dyn std::error::Error>>;

const LONG: Duration = Duration::from_secs(120);
const DAY: Duration = Duration::from_secs(24 * 3600);
const ANY_PORT: SocketAddr = SocketAddr::V4(SocketAddrV4::new(Ipv4Addr::LOCALHOST, 0));
const TOKEN: &str = "a-token-for-this-test";

/// Has only the required items. Its state is no struct, and threads cannot share it.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Sum(std::cell::Cell<u64>);

impl Service for Sum {
    type Command = u64;
    type Reply = u64;

    fn apply(&mut self, amount: u64, _: &mut Context<'_, Self>) -> Result<u64, Rejection> {
        *self.0.get_mut() += amount;
        Ok(self.0.get())
    }
}

/// Has all items.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Account {
    balance: f64,
    fired: Vec<String>,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Command {
    Add(f64),
    Share { among: f64 },
    Timers,
}

impl Service for Account {
    type Command = Command;
    type Reply = f64;

    const NAME: Option<&'static str> = Some("account");
    const VERSIONS: RangeInclusive<u32> = 1..=2;
    const HAS_TIMERS: bool = true;
    const IS_NONBLOCKING: bool = true;
    const HAS_DIGEST: bool = false;

    fn apply(&mut self, command: Command, context: &mut Context<Self>) -> Result<f64, Rejection> {
        let (Some(_), _): (Option<Position>, Duration) = (context.position(), context.now()) else {
            return Err(String::from("a command has a position").into());
        };
        match command {
            Command::Add(amount) if amount < 0.0 => return Err("negative".into()),
            Command::Add(amount) => self.balance += amount * f64::from(context.version()),
            Command::Share { among } => return Ok(self.balance / among),
            Command::Timers => {
                context.set_timer("soon", Duration::from_millis(20));
                context.set_timer("late", DAY);
                context.set_timer("never", Duration::ZERO);
                assert!(context.cancel_timer("never") && context.remaining("never").is_none());
            }
        }
        Ok(self.balance)
    }

    fn on_timer(&mut self, key: &str, context: &mut Context<'_, Self>) {
        assert_eq!(context.position(), None);
        self.fired.push(key.into());
    }

    fn on_upgrade(&mut self, version: u32, context: &mut Context<'_, Self>) {
        assert_eq!((context.version(), version), (1, 2));
        self.balance *= 100.0;
    }
}

#[derive(Clone, Default)]
struct Database {
    count: u64,
    version: u32,
    position: Option<Position>,
    records: Vec<u8>,
}

impl StateMachine for Database {
    fn apply(&mut self, _: &Value<'_>, reply: &mut Vec<u8>) {
        self.count += 1;
        reply.extend(format!("{} at {}", self.count, self.version).bytes());
    }

    fn position(&self) -> Option<Position> {
        self.position
    }

    fn store_record(&mut self, position: Position, record: &[u8], replaces: bool) {
        if replaces {
            self.records.clear();
        }
        self.records.extend(record);
        self.position = Some(position);
    }

    fn load_records(&mut self) -> Option<Vec<u8>> {
        Some(self.records.clone())
    }

    fn service_name(&self) -> Option<&str> {
        Some("database")
    }

    fn service_versions(&self) -> RangeInclusive<u32> {
        1..=2
    }

    fn set_service_version(&mut self, version: u32) {
        self.version = version;
    }

    fn on_upgrade(&mut self, version: u32) {
        self.count += 10 * u64::from(version);
    }
}

fn until(mut holds: impl FnMut() -> bool) {
    let deadline = Instant::now() + LONG;
    while !holds() {
        assert!(Instant::now() < deadline, "waited in vain");
        thread::sleep(Duration::from_millis(10));
    }
}

fn block_on<T>(future: impl Future<Output = T> + Send) -> T {
    let (mut future, mut result) = (Box::pin(future), Poll::Pending);
    until(|| {
        result = future.as_mut().poll(&mut std::task::Context::from_waker(Waker::noop()));
        result.is_ready()
    });
    let Poll::Ready(output) = result else { unreachable!() };
    output
}

fn cluster(name: &str, port: u16) -> Outcome<(Config, Node)> {
    let builder = Config::builder().cluster(name).node(1, &format!("127.0.0.1:{port}"));
    let config = builder.learner_port(port + 50).key("keys").set("suspect", "2s").build()?;
    let node = Node::open(&config, 1, name)?;
    Ok((config, node))
}

/// Returns the status and the body, as in `200 text`.
fn http(address: SocketAddr, request: &str, body: &str) -> String {
    let (mut stream, mut response) = (TcpStream::connect(address).unwrap(), String::new());
    let headers =
        format!("Host: localhost\r\nAuthorization: Bearer {TOKEN}\r\nContent-Length: {}", body.len());
    stream.write_all(format!("{request} HTTP/1.0\r\n{headers}\r\n\r\n{body}").as_bytes()).unwrap();
    stream.read_to_string(&mut response).unwrap();
    format!("{} {}", &response[9..12], response.split_once("\r\n\r\n").unwrap().1.trim_end())
}

fn traits() {
    use paxos::embed as e;
    fn shared<T: Send + Sync + Unpin + Debug>() {}
    fn data<T: Clone + Eq + Send + Sync + Debug>() {}
    fn default<T: Default>() {}
    fn error<T: std::error::Error + Send + Sync + 'static>() {}
    fn service<S: e::Service>() {}

    shared::<(e::Members, e::Replies, e::PendingCalls, e::PendingReply<Sum>, e::LearnerOptions)>();
    shared::<(e::Typed<Account>, e::Context<'_, Account>, Replica<Typed<Sum>>, Step<'_, Account>)>();
    shared::<(Calls<Database>, Gateway, Server, ReportRequests)>();
    data::<(e::Member, e::MemberList, e::Rejection, Report)>();
    default::<(LearnerOptions, Gateway)>();
    error::<Problem>();
    error::<StartError>();
    service::<Sum>();
    let _: fn(Server) -> ! = Server::wait;
}

fn a_typed_service() -> Outcome {
    let (_, node) = cluster("typed", 7100)?;
    let replica: Replica<Typed<Account>> = node.service(Account::default())?;
    node.wait_leadership(true, LONG)?;
    block_on(node.wait_leadership_async(true))?;
    replica.wait_ready(LONG)?;
    block_on(replica.wait_ready_async())?;

    let (one, id) = (Command::Add(1.0), RequestId::from_key(b"abc"));
    assert_eq!(id, RequestId { client: 0xba78_16bf_8f01_cfea, sequence: 0x4141_40de_5dae_2223 });
    assert_eq!(replica.execute_once(id, &one, LONG)?, 1.0);
    assert_eq!(block_on(replica.execute_once_async(id, &one))?, 1.0);
    replica.execute_async(&one).detach();
    let pending: PendingReply<Account> = replica.execute_async(&one);
    assert_eq!(pending.wait(LONG)?, 3.0);

    let error = |command| replica.execute(&command, LONG).unwrap_err();
    assert_eq!(error(Command::Add(-1.0)), CallError::Refused(Error::Rejected("negative".into())));
    assert!(matches!(error(Command::Add(f64::NAN)), CallError::NotSubmitted(Error::Malformed(_))));
    assert!(matches!(
        error(Command::Share { among: 0.0 }),
        CallError::AppliedWithoutReply(Error::Malformed(_))
    ));

    let replies: Replies = replica.call_many([r#"["account",{"add":1}]"#, r#"["account",{"add":-1}]"#], LONG);
    assert!(replies.len() == 2 && !replies.is_empty() && replies.get(2).is_none());
    let replies = replies.iter().collect::<Result<Vec<&[u8]>, CallError>>()?;
    assert_eq!(replies, [&br#"{"ok":4.0}"#[..], br#"{"rejected":"negative"}"#]);
    let pending: PendingCalls = replica.call_many_async([br#"["account","nonsense"]"#]);
    assert!(pending.wait(LONG).get(0).unwrap()?.starts_with(br#"{"malformed":"#));
    let replies = block_on(replica.call_many_async(vec![br#"["account",{"share":{"among":0}}]"#.to_vec()]));
    assert!(replies.get(0).unwrap()?.starts_with(br#"{"unencodable":"#));

    replica.execute(&Command::Timers, LONG)?;
    assert_eq!(replica.wait_until(LONG, |account| account.fired.first().cloned())?, "soon");
    assert!(
        block_on(replica.wait_until_async(|account| account.cluster_timers().remaining(b"late")))? > DAY / 2
    );
    replica.upgrade(2, LONG)?;
    assert_eq!(replica.execute(&one, LONG)?, 402.0);
    until(|| replica.status().version == 2_u32);
    let status = replica.status();
    assert_eq!((status.failure, status.transfer_error), (None::<String>, None::<String>));
    assert!(!status.is_stuck && status.queued == 0_usize && status.clock_offset < DAY);
    assert_eq!(replica.wait_failure(Duration::ZERO), Err(Error::TimedOut));
    assert_eq!(node.wait_failure(Duration::ZERO), Err(Error::TimedOut));

    let calls = Calls::json(replica).queries(|account, factor: f64| Ok(account.balance * factor));
    let server: Server = calls.serve(ANY_PORT)?;
    assert_eq!(server.url(), format!("http://{}", server.address()));
    assert_eq!(http(server.address(), "POST /v1/commands", r#"{"add":1}"#), "200 404.0");
    assert_eq!(http(server.address(), "POST /v1/queries", "0.5"), "200 202.0");
    Ok(())
}

fn a_database_behind_a_gateway() -> Outcome {
    let (config, node) = cluster("database", 7200)?;
    let (replica, id) = (node.replica(Database::default())?, RequestId::from_key(b"key"));
    assert_eq!(replica.call_once(id, b"add", LONG)?, b"1 at 1");
    replica.upgrade(2, LONG)?;
    let stored = replica.read(LONG, Database::clone)?;
    drop(replica);
    let replica = Arc::new(node.replica(stored)?);
    assert_eq!(replica.call_once(id, b"add", LONG)?, b"1 at 1");

    let calls = Calls::<Database>::bytes(replica).byte_queries(|database, query| match query {
        b"400" => Err(Problem::malformed("why")),
        b"404" => Err(Problem::not_found("why")),
        b"410" => Err(CallError::Refused(Error::TooOld).into()),
        b"422" => Err(Problem::rejected("why")),
        b"429" => Err(Error::Overloaded.into()),
        b"500" => Err(Problem::internal("why")),
        b"503" => Err(Problem::unavailable("why")),
        b"504" => Err(Problem::outcome_unknown("why")),
        _ => Ok(database.count.to_string().into()),
    });
    std::fs::write("tokens", format!("read {TOKEN}\nwrite {TOKEN}\n"))?;
    let server = Gateway::new().values(&config).calls(calls).tokens("tokens").start(ANY_PORT)?;
    let ask = |request, body| http(server.address(), request, body);
    until(|| ask("GET /v1/ready", "").starts_with("200"));
    assert_eq!(ask("POST /v1/commands", "add"), "200 22 at 2");
    assert!(ask("POST /v1/values", "add").contains("positions"));
    assert_eq!(ask("POST /v1/queries", "count"), "200 23");
    for (status, code) in [
        ("400", "malformed"),
        ("404", "not-found"),
        ("410", "key-too-old"),
        ("422", "rejected"),
        ("429", "overloaded"),
        ("500", "service-failed"),
        ("503", "unavailable"),
        ("504", "outcome-unknown"),
    ] {
        let answer = ask("POST /v1/queries", status);
        assert!(answer.starts_with(status) && answer.contains(&format!("\"{code}\"")), "{answer}");
    }
    std::fs::write("tokens", format!("read {TOKEN}\n"))?;
    server.reload()?;
    assert!(ask("POST /v1/commands", "").starts_with("403"));
    assert!(matches!(Gateway::new().start(server.address()), Err(StartError::System(_))));
    assert!(matches!(Gateway::new().tls("none", "none").start(ANY_PORT), Err(StartError::Configuration(_))));
    Ok(())
}

fn reports() -> Outcome {
    let (gateway, requests) = Gateway::new().allow_host("proxy").reports()?;
    for (server, mut requests) in [(gateway.start(ANY_PORT)?, requests), Gateway::start_exporter(ANY_PORT)?] {
        let (address, _) = (server.address(), requests.as_fd());
        let asker = thread::spawn(move || http(address, "GET /metrics", ""));
        until(|| {
            requests.answer(|report| match report {
                Report::Metrics => Ok("up 1\n".into()),
                Report::Status | Report::Members | Report::Readiness => Err("unknown".into()),
            });
            asker.is_finished()
        });
        assert!(asker.join().unwrap().starts_with("200 up 1"));
    }
    Ok(())
}

fn free_ids_and_passive_learners() -> Outcome {
    let (config, _node) = cluster("guests", 7300)?;
    let client = Client::open_auto(&config)?;
    client.wait(client.submit(b"first")?, LONG)?;
    let end: Position = Learner::find_end(&config, LONG)?;
    client.wait(client.submit(b"second")?, LONG)?;
    let mut late = Learner::open_with(&config, LearnerOptions::new().id(5).from(end))?;
    assert_eq!(late.receive(LONG)?.bytes, b"second");
    assert!(late.position() >= Some(end));
    for options in [LearnerOptions::default(), LearnerOptions::new().oldest().passive(true)] {
        let (mut learner, mut line) = (Learner::open_with(&config, options)?, Vec::new());
        learner.demand_whole_order();
        let value = learner.receive(LONG)?;
        assert_eq!(Some(value.client), client.id());
        value.write_json(&mut line);
        assert!(String::from_utf8(line)?.contains(r#""value":"first""#));
    }
    Ok(())
}

fn members() -> Outcome {
    let (config, first) = cluster("members", 7400)?;
    let (members, old): (Members, _) = (first.members(), first.service(Sum::default())?);
    assert_eq!(old.execute(&2, LONG)?, 2);
    assert!(matches!(members.remove(1, LONG), Err(Error::Unsupported(_))));
    assert!(matches!(members.replace(1, "no host", LONG), Err(Error::Configuration(_))));
    let MemberList { nodes, id, seed, .. } = members.add("127.0.0.1:7402", LONG)?;
    assert!(matches!(&nodes[1], Member { id: 2, votes: false, address, .. } if address == "127.0.0.1:7402"));
    assert!(id == Some(2) && members.config().to_string().contains("2=127.0.0.1:7402"));
    let second = Node::open(&Config::join(&seed, 2, "joined", Some("keys".as_ref()), LONG)?, 2, "joined")?;
    let new = second.replica(Typed::new(Sum::default()))?;
    assert_eq!(new.execute(&3, LONG)?, 5);
    new.save(LONG)?;
    until(|| Members::new(&config).list(LONG).is_ok_and(|list| list.nodes[1].votes));
    assert_eq!(members.lead(2, LONG)?.leader, Some(2));
    until(|| members.remove(1, LONG).is_ok());
    assert_eq!(block_on(first.wait_failure_async()).kind(), FailureKind::Configuration);
    assert_eq!(block_on(old.wait_failure_async()), old.wait_failure(LONG)?);
    Ok(())
}

fn simulations() {
    let simulation = || Simulation::of_service(Sum::default, |random| random.below(9)).seeds(1..=1);
    let adds = |step: &Step<'_, Sum>| {
        let Some((amount, reply)) = step.call() else { return step.command.is_none() };
        let sum = step.before.0.get() + amount;
        reply == Ok(sum) && step.after.0.get() == sum && step.reply.starts_with(br#"{"ok":"#)
    };
    simulation().step_invariant("it adds", adds).previous_version(|| Typed::new(Sum::default())).run();
    let found = simulation().invariant("it stays small", |sum: &Sum| sum.0.get() < 9).try_run().unwrap_err();
    assert!(found.finding().contains("it stays small"));
}

fn main() -> Outcome {
    traits();
    a_typed_service()?;
    a_database_behind_a_gateway()?;
    reports()?;
    free_ids_and_passive_learners()?;
    members()?;
    simulations();
    println!("ok: Rust");
    Ok(())
}
