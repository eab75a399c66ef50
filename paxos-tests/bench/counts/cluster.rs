//! The nodes, and the same load as in `bench/peers/calls`: a closed loop with one future for each call.

use crate::lockstep;
use paxos_broadcast::{Config, Node, Replica, StateMachine, Value};
use std::collections::VecDeque;
use std::error::Error;
use std::path::Path;
use std::str::FromStr;
use std::time::Duration;
use std::{fs, thread};

const TIMEOUT: Duration = Duration::from_secs(20);
const IDS: [u16; 3] = [1, 2, 3];
const SETTINGS: [&str; 9] = [
    "clients 239.0.0.1 5000",
    "proposers 239.0.0.1 5001",
    "acceptors 239.0.0.1 5002",
    "learners 239.0.0.1 5003",
    "cluster counts",
    "heartbeat 100ms",
    "suspect 500ms",
    "keep 64MiB",
    "data none",
];

pub struct Cluster {
    members: Vec<(Node, Replica<Counter>)>,
    /// An index of `members`.
    leader: usize,
}

#[derive(Clone, Copy)]
pub struct Shape {
    in_flight: usize,
    /// Bytes of a command, 8 or more.
    size: usize,
}

/// Replies with the number that the command begins with, and with the count of all commands.
struct Counter(u64);

impl StateMachine for Counter {
    fn apply(&mut self, command: &Value<'_>, reply: &mut Vec<u8>) {
        self.0 += 1;
        reply.extend_from_slice(&command.bytes[..8]);
        reply.extend_from_slice(&self.0.to_le_bytes());
    }

    fn is_nonblocking(&self) -> bool {
        true
    }
}

impl Cluster {
    /// `lines` replace the settings that begin with the same word.
    pub fn start(directory: &Path, lines: &[String]) -> Result<Cluster, Box<dyn Error>> {
        let is_set = |line: &str| lines.iter().any(|set| set.split(' ').next() == line.split(' ').next());
        let settings = SETTINGS.into_iter().filter(|line| !is_set(line));
        let text: Vec<_> = settings.chain(lines.iter().map(String::as_str)).collect();
        fs::write(directory.join("paxos.conf"), text.join("\n"))?;
        let config = Config::load(directory.join("paxos.conf"))?;
        let mut members = Vec::new();
        for id in IDS {
            lockstep::work_for(id);
            let node = Node::open(&config, id, directory.join(format!("data-{id}")))?;
            let replica = node.replica(Counter(0))?;
            members.push((node, replica));
        }
        members[0].1.call(&[0; 8], TIMEOUT)?;
        thread::sleep(Duration::from_secs(1)); // a new cluster raises its level and introduces its members
        let leader = members.iter().position(|(node, _)| node.is_leader()).ok_or("no node leads")?;
        lockstep::work_for(IDS[leader]);
        Ok(Cluster { members, leader })
    }

    pub fn leader(&self) -> u16 {
        IDS[self.leader]
    }

    pub fn follower(&self) -> u16 {
        IDS[(self.leader + 1) % IDS.len()]
    }

    /// Calls at the leader, and returns how often.
    pub fn call(&self, Shape { in_flight, size }: Shape) -> Result<usize, Box<dyn Error>> {
        let (replica, total) = (&self.members[self.leader].1, in_flight * (8192 / in_flight).clamp(4, 200));
        // A multiplicative hash gives every byte its share, newlines included.
        let mut command: Vec<_> =
            (0..size as u32).map(|at| (at.wrapping_mul(0x9e37_79b9) >> 24) as u8).collect();
        let mut pending = VecDeque::with_capacity(in_flight);
        let mut started = 0;
        for number in 0..total {
            while started < total.min(number + in_flight) {
                command[..8].copy_from_slice(&started.to_le_bytes());
                pending.push_back(replica.call_async(&command));
                started += 1;
            }
            let reply = pending.pop_front().expect("it was started").wait(TIMEOUT)?;
            assert_eq!(reply[..8], number.to_le_bytes(), "each call gets its own reply");
        }
        Ok(total)
    }
}

impl FromStr for Shape {
    type Err = String;

    fn from_str(text: &str) -> Result<Shape, String> {
        let numbers =
            text.split_once('x').and_then(|(calls, size)| calls.parse().ok().zip(size.parse().ok()));
        match numbers {
            Some((in_flight @ 1.., size @ 8..)) => Ok(Shape { in_flight, size }),
            _ => Err(format!("{text} is no shape; 256x64 means 256 calls of 64 bytes in flight")),
        }
    }
}
