//! A program that run_survivors.sh kills again and again: `survivor ID CONF DIRECTORY [digest]`.
//!
//! It has a replica and submits numbers of its own, going on where its earlier starts stopped. The state
//! knows which number of each program comes next, and stops if another one does. With `digest` it only
//! prints what the state amounts to.

use paxos::{Config, Replica, Snapshot, StateMachine, Value};
use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::time::Duration;

/// Bytes of a value: its number, and filling.
const VALUE: usize = 1000;
/// Values that are submitted at once, and the time to the next ones.
const BURST: usize = 50;
const PAUSE: Duration = Duration::from_millis(10);
/// For so many of them the program waits for the reply.
const CALLS: usize = 3;

/// By program: how many of its numbers were applied. And a digest of all in their order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Survey {
    next: BTreeMap<u16, u64>,
    digest: u64,
}

impl StateMachine for Survey {
    fn apply(&mut self, command: &Value<'_>, _reply: &mut Vec<u8>) {
        let number = u64::from_be_bytes(command.bytes[..8].try_into().expect("a number comes first"));
        let next = self.next.entry(command.client).or_default();
        if number != *next {
            eprintln!("VIOLATION: {number} of {} where {next} should come", command.client);
            std::process::exit(3);
        }
        *next += 1;
        self.digest = (self.digest ^ number ^ u64::from(command.client) << 48).wrapping_mul(0x0100_0000_01b3);
    }

    fn is_nonblocking(&self) -> bool {
        true
    }

    fn snapshot(&self) -> Option<Snapshot> {
        let mut text = format!("{}\n", self.digest);
        self.next.iter().for_each(|(client, next)| text += &format!("{client} {next}\n"));
        Some(Box::new(move |to: &mut dyn Write| to.write_all(text.as_bytes())))
    }

    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()> {
        let text = io::read_to_string(from)?;
        let (digest, rest) = text.split_once('\n').ok_or(io::ErrorKind::InvalidData)?;
        self.digest = digest.parse().map_err(io::Error::other)?;
        let pair = |line: &str| {
            let (client, next) = line.split_once(' ')?;
            Some((client.parse().ok()?, next.parse().ok()?))
        };
        self.next = rest.lines().filter_map(pair).collect();
        Ok(())
    }
}

fn main() -> Result<(), paxos::Error> {
    let arguments: Vec<String> = std::env::args().collect();
    let [_, id, conf, directory, rest @ ..] = &arguments[..] else {
        panic!("usage: survivor ID CONF DIRECTORY [digest]")
    };
    let id = id.parse().expect("the id is a number");
    let replica = Replica::open(&Config::load(conf)?, id, directory, Survey::default())?;
    if !rest.is_empty() {
        let survey = replica.read(Duration::from_secs(60), Survey::clone)?;
        println!("{:016x} {} {:?}", survey.digest, survey.next.values().sum::<u64>(), survey.next);
        return Ok(());
    }
    let client = replica.client();
    let mut number = client.resume_after(Duration::MAX)?;
    let mut value = [b'v'; VALUE];
    loop {
        for at in 0..BURST {
            value[..8].copy_from_slice(&number.to_be_bytes());
            if at < CALLS {
                replica.call(&value, Duration::MAX)?;
            } else {
                client.submit(&value)?;
            }
            number += 1;
        }
        std::thread::sleep(PAUSE);
        replica.read_local(|_| ())?; // or it has ended
    }
}
