mod files;
mod lines;
mod random;
mod unicast;
mod valid;
mod values;

use super::*;
use std::net::{Ipv4Addr, SocketAddr};

const FOUR: &str = "clients   239.0.0.1 5000\nproposers 239.0.0.1 6000\n\
                    acceptors 239.0.0.1 7000\nlearners  239.0.0.1 8000\n";

/// The four lines and then `more`, which starts in line 5.
fn conf(more: &str) -> Conf {
    match Conf::parse(&format!("{FOUR}{more}"), "paxos.conf") {
        Ok(conf) => conf,
        Err(problems) => panic!("{problems}"),
    }
}

/// What is said about the whole of `text`.
fn says(text: &str) -> String {
    match Conf::parse(text, "paxos.conf") {
        Ok(conf) => panic!("taken for good:\n{conf}"),
        Err(problems) => problems.to_string(),
    }
}

/// Asserts what is said about `line`, written as line 5 behind the four; `expected` starts at the
/// column.
#[track_caller]
fn refused(line: &str, expected: &str) {
    assert_eq!(says(&format!("{FOUR}{line}")), format!("paxos.conf:5:{expected}"));
}

/// Asserts what is said about the line `acceptors 239.0.0.1 7000` when it is `line` instead.
#[track_caller]
fn acceptors_refused(line: &str, expected: &str) {
    let text = FOUR.replace("acceptors 239.0.0.1 7000", line);
    assert_eq!(says(&text), format!("paxos.conf:3:{expected}"));
}
