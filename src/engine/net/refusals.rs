//! Logs refused packets: now and then the last one of each reason, never every packet.

use crate::stats::Stats;
use paxos_core::protocol::Nanos;
use std::net::SocketAddr;
use wire::{Refusal, VERSION};

/// How often refused packets of each reason are logged.
const INTERVAL: Nanos = 10_000_000_000;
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
                    "refused {new} packet{s} of another version of the wire, {version}; this program speaks {VERSION}; the \
                     last one came from {from}. Is an upgrade under way? Programs of different versions do not hear each \
                     other: start the same one everywhere"
                ),
                _ => {
                    log::warn!(target: "paxos", "refused {new} packet{s}; the last one, from {from}: {refusal}")
                }
            }
            (*last, *logged) = (None, (now + INTERVAL, refused));
        }
    }
}
