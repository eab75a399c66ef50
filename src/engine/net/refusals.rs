//! Logs refused packets: now and then the last one of each reason, never every packet.

use crate::logging as log;
use crate::stats::Stats;
use paxos_core::protocol::Nanos;
use std::net::SocketAddr;
use wire::{Refusal, VERSION};

/// How often refused packets of each reason are logged.
const INTERVAL: Nanos = 10_000_000_000;
/// A busy host leaves its first presence questions unanswered. This many take about five seconds.
const QUESTIONS_TO_WARN: u32 = 32;

/// Refused packets that are not logged yet.
#[derive(Default)]
pub struct Refusals {
    last: [Option<(Refusal, SocketAddr)>; Refusal::COUNT],
    /// Whether some refusal is not logged yet.
    new: bool,
    /// For each reason: the earliest time of the next line, and how many packets the lines so far
    /// covered.
    logged: [(Nanos, u64); Refusal::COUNT],
}

impl Refusals {
    /// Notes that a packet from this address was refused.
    pub fn note(&mut self, refusal: Refusal, from: SocketAddr) {
        self.last[refusal.index()] = Some((refusal, from));
        self.new = true;
    }

    /// Logs what is new and due. `stats` counts all refusals.
    pub fn log(&mut self, now: Nanos, stats: &Stats) {
        if !self.new {
            return;
        }
        self.new = false;
        for (last, (logged, refused)) in self.last.iter_mut().zip(self.logged.iter_mut().zip(stats.refused)) {
            let Some((refusal, from)) = *last else { continue };
            if now < logged.0 {
                self.new = true;
                continue;
            }
            let new = refused - logged.1;
            let s = if new == 1 { "" } else { "s" };
            match refusal {
                Refusal::Version(version) => log::warn!(
                    target: "paxos",
                    "refused {new} packet{s} with packet format version {version}, the last from {from}; \
                     this program uses version {VERSION}. Different versions cannot communicate, so run \
                     the same release on all hosts"
                ),
                _ => {
                    let level = level(refusal);
                    log::log!(target: "paxos", level, "refused {new} packet{s}; the last one, from {from}: {refusal}");
                }
            }
            (*last, *logged) = (None, (now + INTERVAL, refused));
        }
    }
}

fn level(refusal: Refusal) -> log::Level {
    match refusal {
        Refusal::Unanswered { questions } if questions < QUESTIONS_TO_WARN => log::Level::Info,
        _ => log::Level::Warn,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sender_that_answers_late_is_worth_a_warning_only_after_seconds() {
        let levels = [4, QUESTIONS_TO_WARN].map(|questions| level(Refusal::Unanswered { questions }));
        assert_eq!(levels, [log::Level::Info, log::Level::Warn]);
        assert_eq!(level(Refusal::Foreign), log::Level::Warn);
    }
}
