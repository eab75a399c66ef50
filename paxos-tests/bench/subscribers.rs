//! What subscribers cost calls: `cargo bench -p paxos-tests --bench typed -- subscribers`.
//!
//! Each deposit emits an event. The subscribers are at the caller's replica.

use super::{Bank, Command, TIMEOUT, median, rate, with_replica};
use paxos::{Context, Error, EventStart, Service, Typed};
use serde::{Deserialize, Serialize};
use std::task::{self, Waker};

#[derive(Clone, Default, Serialize, Deserialize)]
struct Announcer(Bank);

#[derive(Clone, Copy, Debug, PartialEq)]
enum Audience {
    Nobody,
    /// 1,000 subscribers wait, each for its own prefix that no key has.
    Waiting,
    /// 1,000 subscribers want every event, and take none.
    Stalled,
}

impl Service for Announcer {
    type Command = Command;
    type Reply = u64;
    const IS_NONBLOCKING: bool = true;
    const HAS_EVENTS: bool = true;

    fn apply(&mut self, command: Command, context: &mut Context<Self>) -> u64 {
        let (Command::Deposit { account, amount } | Command::Document { account, amount, .. }) = command;
        context.emit(&account, &amount);
        self.0.deposit(account, amount)
    }
}

pub fn run(rounds: usize, calls: u64) {
    let audiences = [Audience::Nobody, Audience::Waiting, Audience::Stalled];
    for (width, calls) in [(1, calls), (256, 50 * calls)] {
        let rounds: Vec<_> =
            (0..rounds).map(|_| audiences.map(|audience| measure(audience, width, calls))).collect();
        for (at, audience) in audiences.iter().enumerate() {
            println!(
                "{width} in flight, {audience:?}: {:.0} calls/s, ratio {:.2}, {:.0} MiB resident",
                median(rounds.iter().map(|round| round[at].0)),
                median(rounds.iter().map(|round| round[at].0 / round[0].0)),
                median(rounds.iter().map(|round| round[at].1)),
            );
        }
    }
}

/// Returns the calls per second, and the memory of the process after them.
fn measure(audience: Audience, width: usize, calls: u64) -> (f64, f64) {
    with_replica(
        || Typed::new(Announcer::default()),
        |bank| {
            let subscribe = |number| {
                // These are as long as the keys, so that no search is skipped.
                let prefix =
                    if audience == Audience::Waiting { format!("accoun{number}") } else { String::new() };
                let mut events = bank.events(&prefix, EventStart::Now, TIMEOUT).unwrap();
                assert!(events.poll_receive(&mut task::Context::from_waker(Waker::noop())).is_pending());
                events
            };
            let count = if audience == Audience::Nobody { 0 } else { 1000 };
            let subscribers: Vec<_> = (0..count).map(subscribe).collect();
            let start = |account| bank.execute_async(&Command::Deposit { account, amount: 1 });
            let figures = (rate(width, calls, start, |call| call.wait(TIMEOUT).unwrap()), resident_mib());
            for mut events in subscribers {
                let has_news = matches!(events.try_receive(), Ok(Some(_)) | Err(Error::EventsLost));
                assert_eq!(has_news, audience == Audience::Stalled);
            }
            figures
        },
    )
}

fn resident_mib() -> f64 {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let kib = status.split_whitespace().skip_while(|word| *word != "VmRSS:").nth(1).unwrap();
    kib.parse::<f64>().unwrap() / 1024.0
}
