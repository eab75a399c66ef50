//! The service under test: a few registers, and a digest of all commands.
//!
//! Each replica answers lines on a Unix socket: `call COMMAND`, `read` and `read_local`.

use crate::number;
use crate::process::TIMEOUT;
use paxos::{Config, Error, Node, Replica, Snapshot, StateMachine, Value};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::net::{UnixListener, UnixStream};
use std::sync::{Arc, RwLock};

pub const KEYS: usize = 4;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Registers {
    pub values: [u64; KEYS],
    commands: u64,
    digest: u64,
}

impl Registers {
    /// A command is `KEY VALUE [PADDING]`. It sets a register, and returns the previous value.
    pub fn swap(&mut self, command: &str) -> u64 {
        let mut words = command.splitn(3, ' ');
        let (key, value): (usize, u64) = (number(words.next().unwrap()), number(words.next().unwrap()));
        let mut hasher = DefaultHasher::new();
        (self.digest, key, value, command.len()).hash(&mut hasher);
        (self.commands, self.digest) = (self.commands + 1, hasher.finish());
        std::mem::replace(&mut self.values[key], value)
    }

    fn encode(&self) -> String {
        serde_json::to_string(&(self.values, self.commands, self.digest)).unwrap()
    }

    fn decode(text: &str) -> io::Result<Registers> {
        let (values, commands, digest) = serde_json::from_str(text)?;
        Ok(Registers { values, commands, digest })
    }
}

impl StateMachine for Registers {
    fn apply(&mut self, command: &Value<'_>, reply: &mut Vec<u8>) {
        write!(reply, "{}", self.swap(str::from_utf8(command.bytes).unwrap())).unwrap();
    }

    fn snapshot(&self) -> Option<Snapshot> {
        let text = self.encode();
        Some(Box::new(move |to: &mut dyn Write| to.write_all(text.as_bytes())))
    }

    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()> {
        *self = Registers::decode(&io::read_to_string(from)?)?;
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

/// Runs a replica until stdin ends, and then closes it.
pub fn serve(id: u16, conf: &str, directory: &str) {
    simple_logger::init_with_level(log::Level::Info).unwrap();
    listen(id, Replica::open(&Config::load(conf).unwrap(), id, directory, Registers::default()).unwrap());
}

/// The same inside a node.
pub fn serve_in_node(id: u16, conf: &str, directory: &str) {
    simple_logger::init_with_level(log::Level::Info).unwrap();
    let node = Node::open(&Config::load(conf).unwrap(), id, directory).unwrap();
    listen(id, node.replica(Registers::default()).unwrap());
    assert_eq!(node.failure(), None);
}

fn listen(id: u16, replica: Replica<Registers>) {
    let replica = Arc::new(RwLock::new(Some(replica)));
    let _ = std::fs::remove_file(socket(id)); // The first run finds none.
    let listener = UnixListener::bind(socket(id)).unwrap();
    let shared = replica.clone();
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let (stream, replica) = (stream.unwrap(), shared.clone());
            std::thread::spawn(move || {
                BufReader::new(&stream).lines().try_for_each(|request| {
                    let reply = answer(replica.read().unwrap().as_ref().expect("it is open"), &request?);
                    (&stream).write_all((reply + "\n").as_bytes())
                })
            });
        }
    });
    io::copy(&mut io::stdin(), &mut io::sink()).unwrap();
    replica.write().unwrap().take().expect("it is open").close().unwrap();
}

/// An empty answer means that the request timed out.
fn answer(replica: &Replica<Registers>, request: &str) -> String {
    let result = match request {
        "read" => replica.read(TIMEOUT, Registers::encode),
        "read_local" => replica.read_local(Registers::encode),
        call => {
            let command = call.strip_prefix("call ").expect("a known request");
            replica.call(command.as_bytes(), TIMEOUT).map(|reply| String::from_utf8(reply).unwrap())
        }
    };
    match result {
        Ok(reply) => reply,
        Err(Error::TimedOut) => String::new(),
        Err(error) => {
            eprintln!("the replica has failed: {error}");
            std::process::exit(1)
        }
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

    pub fn read(&mut self) -> Option<Registers> {
        self.ask("read\n").map(|reply| Registers::decode(&reply).unwrap())
    }

    pub fn read_local(&mut self) -> Option<Registers> {
        self.ask("read_local\n").map(|reply| Registers::decode(&reply).unwrap())
    }

    fn ask(&mut self, request: &str) -> Option<String> {
        self.0.get_mut().write_all(request.as_bytes()).ok()?;
        let mut reply = String::new();
        self.0.read_line(&mut reply).ok()?;
        (reply.pop() == Some('\n') && !reply.is_empty()).then_some(reply)
    }
}
