//! A counter that has the same value everywhere: `cargo run --example counter [ID paxos.conf]`.

use paxos::{Config, Node, Snapshot, StateMachine, Value};
use std::io;
use std::time::Duration;

struct Counter(u64);

impl StateMachine for Counter {
    fn apply(&mut self, command: &Value<'_>, reply: &mut Vec<u8>) {
        self.0 += u64::from(command.bytes == b"count");
        reply.extend_from_slice(self.0.to_string().as_bytes());
    }

    fn snapshot(&self) -> Option<Snapshot> {
        let count = self.0;
        Some(Box::new(move |to| write!(to, "{count}")))
    }

    fn restore(&mut self, from: &mut dyn io::Read) -> io::Result<()> {
        self.0 = io::read_to_string(from)?.parse().map_err(io::Error::other)?;
        Ok(())
    }
}

fn main() -> Result<(), paxos::Error> {
    let arguments: Vec<String> = std::env::args().collect();
    let node = match &arguments[1..] {
        [] => Node::open(&Config::single_node(), 1, "counter-data")?,
        [id, conf] => Node::open(&Config::load(conf)?, id.parse().expect("an id"), format!("data-{id}"))?,
        _ => panic!("usage: counter [ID paxos.conf]"),
    };
    let counter = node.replica(Counter(0))?;
    loop {
        let reply = counter.call(b"count", Duration::MAX)?;
        println!("{}", String::from_utf8_lossy(&reply));
        std::thread::sleep(Duration::from_secs(1));
    }
}
