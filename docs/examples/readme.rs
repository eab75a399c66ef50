//! The example of the README.

use paxos::{Config, Context, Node, Service};
use serde::{Deserialize, Serialize};
use std::time::Duration;

#[derive(Clone, Serialize, Deserialize)]
struct Counter(u64);

impl Service for Counter {
    type Command = u64;
    type Reply = u64;

    fn apply(&mut self, amount: u64, _: &mut Context<Self>) -> u64 {
        self.0 = self.0.saturating_add(amount);
        self.0
    }
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let counter = Node::open(&Config::single_node(), 1, "counter-demo")?.service(Counter(0))?;
    println!("{}", counter.execute(&1, Duration::from_secs(30))?);
    Ok(())
}
