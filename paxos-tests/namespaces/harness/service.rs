//! The service under test: a few registers, numbered sequences, and a digest of all commands.
//!
//! Each replica answers lines on a Unix socket: `call COMMAND`, `read` and `read_local`. With `fail` or
//! `hang` a later `apply` does that.

use crate::cluster::Cluster;
use crate::process::{TIMEOUT, wait_for};
use crate::workload::numbers;
use paxos::{Config, Error, Node, Replica, Snapshot, StateMachine, Value};
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::net::{UnixListener, UnixStream};
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, RwLock};

pub const KEYS: usize = 4;

static FAILS: AtomicBool = AtomicBool::new(false);

#[track_caller]
pub fn number<T: std::str::FromStr>(word: &str) -> T {
    word.parse().unwrap_or_else(|_| panic!("{word:?} is not a number"))
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct State {
    pub values: [u64; KEYS],
    /// How many numbers of each sequence are applied.
    pub sequences: BTreeMap<u64, u64>,
    commands: u64,
    digest: u64,
}

impl State {
    /// `KEY VALUE` sets a register, and returns the previous value. `next SEQUENCE NUMBER` continues a
    /// sequence, and returns its own place in the order. Padding may follow either.
    pub fn execute(&mut self, command: &str) -> u64 {
        let numbered = command.strip_prefix("next ");
        let mut words = numbered.unwrap_or(command).splitn(3, ' ');
        let (key, value): (u64, u64) = (number(words.next().unwrap()), number(words.next().unwrap()));
        let mut hasher = DefaultHasher::new();
        (self.digest, key, value, command.len()).hash(&mut hasher);
        (self.commands, self.digest) = (self.commands + 1, hasher.finish());
        if numbered.is_none() {
            return std::mem::replace(&mut self.values[key as usize], value);
        }
        let next = self.sequences.entry(key).or_default();
        assert_eq!(value, *next, "a number of sequence {key} is lost or repeated");
        *next += 1;
        self.commands
    }

    fn encode(&self) -> String {
        serde_json::to_string(&(self.values, &self.sequences, self.commands, self.digest)).unwrap()
    }

    fn decode(text: &str) -> io::Result<State> {
        let (values, sequences, commands, digest) = serde_json::from_str(text)?;
        Ok(State { values, sequences, commands, digest })
    }
}

impl StateMachine for State {
    fn apply(&mut self, command: &Value<'_>, reply: &mut Vec<u8>) {
        if FAILS.load(SeqCst) {
            std::panic::resume_unwind(Box::new("it was told to fail")); // which bypasses the panic hook
        }
        write!(reply, "{}", self.execute(str::from_utf8(command.bytes).unwrap())).unwrap();
    }

    fn snapshot(&self) -> Option<Snapshot> {
        let text = self.encode();
        Some(Box::new(move |to: &mut dyn Write| to.write_all(text.as_bytes())))
    }

    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()> {
        *self = State::decode(&io::read_to_string(from)?)?;
        Ok(())
    }

    /// In a node, half of all runs apply on the reactor's thread.
    fn is_nonblocking(&self) -> bool {
        std::process::id().is_multiple_of(2)
    }
}

fn socket(id: u16) -> String {
    format!("replica{id}.socket")
}

#[derive(clap::Args)]
pub struct Server {
    #[arg(value_parser = ["replica", "node"])]
    kind: String,
    id: u16,
    conf: String,
    directory: String,
    /// Take CONF as the seed to join
    #[arg(long)]
    join: bool,
    /// Make the load of the workload `numbers`, as the start with this number
    #[arg(long)]
    numbers: Option<u32>,
    /// Make the load of the workload `calls`, as the start with this number
    #[arg(long)]
    calls: Option<u32>,
}

impl Server {
    /// Runs a replica until stdin ends, and then closes it.
    pub fn run(self) -> bool {
        simple_logger::init_with_level(log::Level::Info).unwrap();
        let config = match self.join {
            true => Config::join(&self.conf, self.id, &self.directory, Some("paxos.key".as_ref()), TIMEOUT),
            false => Config::load(&self.conf),
        };
        let (id, config) = (self.id, config.unwrap());
        let has_journal = self.kind == "node" && !config.to_string().contains("data none");
        numbers::DELAYS_WRITES.store(has_journal && self.calls.is_some(), SeqCst);
        let node = (self.kind == "node").then(|| Node::open(&config, id, &self.directory).unwrap());
        let replica = match &node {
            Some(node) => node.replica(State::default()),
            None => Replica::open(&config, id, &self.directory, State::default()),
        };
        let replica = Arc::new(RwLock::new(Some(replica.unwrap())));
        let loaded = replica.clone();
        std::thread::spawn(move || {
            for replica in loaded.read().unwrap().iter() {
                self.numbers.inspect(|start| numbers::submit_numbers(replica, id, *start));
                self.calls.inspect(|start| numbers::make_calls(replica, id, *start));
            }
        });
        listen(id, replica.clone());
        io::copy(&mut io::stdin(), &mut io::sink()).unwrap();
        replica.write().unwrap().take().expect("it is open").close().unwrap();
        assert_eq!(node.and_then(|node| node.failure()), None);
        true
    }
}

fn listen(id: u16, replica: Arc<RwLock<Option<Replica<State>>>>) {
    let _ = std::fs::remove_file(socket(id)); // The first run finds none.
    let listener = UnixListener::bind(socket(id)).unwrap();
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let (stream, replica) = (stream.unwrap(), replica.clone());
            std::thread::spawn(move || {
                BufReader::new(&stream).lines().try_for_each(|request| {
                    let reply = answer(replica.read().unwrap().as_ref().expect("it is open"), &request?);
                    (&stream).write_all((reply + "\n").as_bytes())
                })
            });
        }
    });
}

/// Waits until the three replicas have equal states. A late command may come between two reads.
pub fn agreed_state(cluster: &mut Cluster) -> State {
    wait_for("the replicas to have equal states", || {
        cluster.watch();
        let [first, others @ ..] = [1, 2, 3].map(|id| Connection::open(id)?.read());
        others.iter().all(|state| *state == first).then_some(first)?
    })
}

/// An empty answer means that the request timed out, or that the node was removed.
fn answer(replica: &Replica<State>, request: &str) -> String {
    let result = match request {
        "read" => replica.read(TIMEOUT, State::encode),
        "read_local" => replica.read_local(State::encode),
        "fail" => {
            FAILS.store(true, SeqCst);
            Ok(request.into())
        }
        // A read keeps the state. An `apply` that hangs in the reactor would stop the whole node instead.
        "hang" => replica.read_local(|_| {
            loop {
                std::thread::park()
            }
        }),
        call => {
            let command = call.strip_prefix("call ").expect("a known request");
            replica.call(command.as_bytes(), TIMEOUT).map(|reply| String::from_utf8(reply).unwrap())
        }
    };
    match result {
        Ok(reply) => reply,
        Err(Error::TimedOut | Error::Configuration(_)) => String::new(),
        Err(error) => panic!("the replica has failed: {error}"),
    }
}

/// A connection to a replica. Its requests return `None` if their outcome is unknown.
pub struct Connection(BufReader<UnixStream>);

impl Connection {
    pub fn open(id: u16) -> Option<Connection> {
        let stream = UnixStream::connect(socket(id)).ok()?;
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        Some(Connection(BufReader::new(stream)))
    }

    pub fn call(&mut self, command: &str) -> Option<u64> {
        self.ask(&format!("call {command}\n")).map(|reply| number(&reply))
    }

    pub fn read(&mut self) -> Option<State> {
        self.ask("read\n").map(|reply| State::decode(&reply).unwrap())
    }

    pub fn read_local(&mut self) -> Option<State> {
        self.ask("read_local\n").map(|reply| State::decode(&reply).unwrap())
    }

    /// `how` is `fail` or `hang`.
    pub fn sabotage(&mut self, how: &str) -> Option<()> {
        self.0.get_mut().write_all(format!("{how}\n").as_bytes()).ok()
    }

    fn ask(&mut self, request: &str) -> Option<String> {
        self.0.get_mut().write_all(request.as_bytes()).ok()?;
        let mut reply = String::new();
        self.0.read_line(&mut reply).ok()?;
        (reply.pop() == Some('\n') && !reply.is_empty()).then_some(reply)
    }
}
