//! The client's progress on stderr: a line that is redrawn on a terminal, and a message when
//! nothing is decided for a while.

use crate::logger::complain;
use indicatif::{ProgressBar, ProgressStyle};
use paxos_core::protocol::Nanos;
use paxos_core::protocol::client::{AcceptorsHeard, Client};
use paxos_engine::conf::Group;
use paxos_engine::text::counted;
use std::io::{self, IsTerminal};

/// Time between two updates of the line.
pub const PERIOD: Nanos = 200_000_000;
/// Time without a decision before the user hears of it, and between the first two such messages. Then it doubles,
/// up to the other one.
const STALL: Nanos = 3_000_000_000;
const STALL_MAX: Nanos = 60_000_000_000;

pub struct Display {
    /// Where the proposers are, for people.
    proposers: String,
    bar: ProgressBar,
    /// When the line was last drawn, and the number of values decided then.
    drawn: (Nanos, u64),
    /// Values per second, smoothed.
    rate: f64,
    /// When an entry was last decided or nothing was waiting, and how far the session was then.
    moved: (Nanos, u64),
    complained: Nanos,
    patience: Nanos,
}

impl Display {
    pub fn new(proposers: &Group) -> Display {
        // The line would overwrite the values that the user is typing.
        let bar = if io::stdin().is_terminal() { ProgressBar::hidden() } else { ProgressBar::new_spinner() };
        if let Ok(style) = ProgressStyle::with_template("{spinner} {msg}") {
            bar.set_style(style);
        }
        let members = || proposers.members().iter().map(|member| format!("{}:{}", member.host, member.port));
        let proposers = proposers
            .multicast()
            .map_or_else(|| members().collect::<Vec<_>>().join(", "), |group| group.to_string());
        Display { proposers, bar, drawn: (0, 0), rate: 0.0, moved: (0, 0), complained: 0, patience: STALL }
    }

    pub fn clear(&self) {
        self.bar.finish_and_clear();
    }

    /// Prints a message above the line.
    pub fn say(&self, message: &str) {
        self.bar.suspend(|| complain(message));
    }

    /// Shows how the client is doing, as often as a person wants to know. `undecided`: values that
    /// wait.
    pub fn update(&mut self, now: Nanos, client: &Client, undecided: u64) {
        self.draw(now, client);
        self.complain(now, client, undecided);
    }

    fn draw(&mut self, now: Nanos, client: &Client) {
        if self.bar.is_hidden() || now < self.drawn.0 + PERIOD {
            return;
        }
        let progress = client.progress();
        let seconds = (now - self.drawn.0) as f64 / 1e9;
        self.rate = (self.rate + (progress.decided - self.drawn.1) as f64 / seconds) / 2.0;
        self.drawn = (now, progress.decided);
        let in_flight = progress.offered - progress.decided;
        self.bar.set_message(format!(
            "{:.0} values/s, {} decided, {in_flight} in flight",
            self.rate, progress.decided
        ));
        self.bar.tick();
    }

    fn complain(&mut self, now: Nanos, client: &Client, undecided: u64) {
        let decided = client.decided_until();
        if decided != self.moved.1 || undecided == 0 {
            (self.moved, self.patience) = ((now, decided), STALL);
        }
        if now < self.moved.0 + STALL || now < self.complained + self.patience {
            return;
        }
        if self.complained > self.moved.0 {
            self.patience = (2 * self.patience).min(STALL_MAX);
        }
        self.complained = now;
        let reason = match client.heard() {
            _ if client.awaits_save() => "the log is at its limit until a replica saves its state".into(),
            (_, Some((at, acceptors))) if now < at + STALL => missing_acceptors(client.voters(), acceptors),
            (Some(ballot), _) => format!("nothing heard from the leader, proposer {}", ballot.proposer()),
            (None, _) => format!("no proposer answers at {}", self.proposers),
        };
        self.say(&format!("waiting for {} to be decided: {reason}", counted(undecided, "value", "values")));
    }
}

/// Why nothing is decided, as far as a proposer hears the acceptors.
fn missing_acceptors(voters: &[u16], of: AcceptorsHeard) -> String {
    let among = |bits: u16| {
        let ids = voters.iter().enumerate().filter(|(at, _)| bits & 1 << at != 0);
        ids.map(|(_, id)| id.to_string()).collect::<Vec<_>>()
    };
    let (missing, blank) = (among(!of.heard), among(of.blank));
    let majority = voters.len() / 2 + 1;
    let silent = format!("nothing from {}", missing.join(", "));
    let forgetful = format!("no log yet at {}", blank.join(", "));
    let may_be_new = !blank.is_empty() && !missing.is_empty() && blank.len() + missing.len() == voters.len();
    let start = if may_be_new { ". If the cluster is new, start all its acceptors" } else { "" };
    if voters.len() - missing.len() < majority {
        return format!("the leader hears no majority of the acceptors: {silent}{start}");
    }
    if voters.len() - missing.len() - blank.len() < majority {
        let reason = if missing.is_empty() { forgetful } else { format!("{forgetful}, {silent}") };
        let remedy = if blank.len() >= majority {
            ". If a majority has lost its disks, only `paxos recover` helps"
        } else {
            ""
        };
        return format!("no majority of the acceptors can vote: {reason}{start}{remedy}");
    }
    match missing.len() {
        0 => "the leader has lately heard every acceptor; it is busy or cannot reach them, their disks are \
              full, or some have just stopped. `paxos status` says which"
            .into(),
        _ => format!("the leader hears nothing from acceptor {}", missing.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_that_may_be_new_is_first_told_to_start_the_missing_acceptors() {
        let reason = |heard, blank| missing_acceptors(&[1, 2, 3], AcceptorsHeard { heard, blank });
        assert_eq!(
            reason(0b011, 0b011),
            "no majority of the acceptors can vote: no log yet at 1, 2, nothing from 3. If the cluster is new, \
             start all its acceptors. If a majority has lost its disks, only `paxos recover` helps"
        );
        assert!(
            reason(0b010, 0b010)
                .ends_with("nothing from 1, 3. If the cluster is new, start all its acceptors")
        );
        assert!(!reason(0b111, 0b011).contains("new"), "acceptor 3 has a log");
    }
}
