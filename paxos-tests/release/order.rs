//! Orders 1,000 values. `run.sh` makes this the `main.rs` of crates that depend on the library.

use paxos::{Config, Node, Position};
use std::time::Duration;

fn main() -> Result<(), paxos::Error> {
    let node = Node::open(&Config::single_node(), 1, "data")?;
    let (client, mut learner) = (node.client()?, node.learner(Position::START)?);
    for number in 0..1000_u32 {
        _ = client.submit(&number.to_be_bytes())?;
    }
    for number in 0..1000_u32 {
        assert_eq!(learner.receive(Duration::from_secs(30))?.bytes, number.to_be_bytes());
    }
    assert!(wire::VERSION > 0);
    Ok(())
}
