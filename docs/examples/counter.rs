//! A counter that has the same value everywhere: `cargo run --example counter [ID paxos.conf]`.

use paxos::{Config, Context, FailureKind, Node, Service};
use serde::{Deserialize, Serialize};
use signal_hook::{consts::SIGTERM, iterator::Signals};
use std::{sync::Arc, thread, time::Duration};

#[derive(Clone, Default, Serialize, Deserialize)]
struct Counter {
    value: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Command {
    Count,
}

impl Service for Counter {
    type Command = Command;
    type Reply = u64;

    fn apply(&mut self, command: Command, _: &mut Context<Self>) -> u64 {
        match command {
            Command::Count => self.value += 1,
        }
        self.value
    }
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut signals = Signals::new([SIGTERM])?;
    let arguments: Vec<String> = std::env::args().collect();
    let node = match &arguments[1..] {
        [] => Node::open(&Config::single_node(), 1, "counter-data")?,
        [id, conf] => Node::open(&Config::load(conf)?, id.parse()?, format!("data-{id}"))?,
        _ => return Err("usage: counter [ID paxos.conf]".into()),
    };
    let counter = Arc::new(node.service(Counter::default())?);
    let closing = Arc::clone(&counter); // Closing saves the state, and ends a call that waits.
    thread::spawn(move || signals.forever().next().map(|_| closing.close()));
    loop {
        match counter.execute(&Command::Count, Duration::MAX) {
            Ok(value) => println!("{value}"),
            Err(error) => eprintln!("{error}"),
        }
        match counter.wait_failure(Duration::from_secs(1)) {
            Ok(end) if end.kind() == FailureKind::Closed => return Ok(counter.close()?),
            Ok(failure) => return Err(failure.into()),
            Err(_) => continue,
        }
    }
}
