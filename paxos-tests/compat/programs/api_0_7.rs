//! Uses what the Rust library has gained in release 0.7.0. Never adapt it to a change.
//!
//! It runs the only node of `paxos.conf`.
#![allow(deprecated)]

use paxos::{Config, Node, Position, StateMachine, Value};
use std::io;
use std::sync::Mutex;
use std::time::Duration;

const LONG: Duration = Duration::from_secs(120);

#[derive(Clone, Copy, PartialEq)]
struct Rows {
    count: u8,
    last: Option<Position>,
}

/// What outlives a replica.
static DISK: Mutex<Rows> = Mutex::new(Rows { count: 0, last: None });

fn committed() -> Rows {
    *DISK.lock().expect("no thread panics with it")
}

/// Counts its commands.
struct Database {
    transaction: Rows,
    is_full: bool,
}

impl StateMachine for Database {
    fn apply(&mut self, command: &Value<'_>, reply: &mut Vec<u8>) {
        self.transaction = Rows { count: self.transaction.count + 1, last: Some(command.position) };
        reply.push(self.transaction.count);
    }

    fn position(&self) -> Option<Position> {
        self.transaction.last
    }

    fn on_batch_end(&mut self) -> io::Result<()> {
        if self.is_full && self.transaction != committed() {
            return Err(io::Error::other("the disk is full"));
        }
        *DISK.lock().expect("no thread panics with it") = self.transaction;
        Ok(())
    }
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let node = Node::open(&Config::load("paxos.conf")?, 1, "data-1")?;
    for (is_full, reply, count) in [(false, Some(vec![1]), 1), (true, None, 1), (false, Some(vec![3]), 3)] {
        let replica = node.replica(Database { transaction: committed(), is_full })?;
        assert_eq!((replica.call(b"add", LONG).ok(), committed().count), (reply, count));
    }
    println!("ok: Rust");
    Ok(())
}
