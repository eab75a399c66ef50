//! Keeps traffic away from hosts that may be switched off.
//!
//! Linux queues packets for an address that does not answer ARP, for three seconds, and charges
//! them to the sending socket. Two such queues fill its buffer, and then nothing reaches the living
//! hosts either. So silent members get only a trickle. Under load the roster also probes its quiet
//! listeners, and drops a dead one before the kernel can have forgotten its link address.

use super::{Roster, of_role};
use crate::limits::{CROWD, MS, PACKET_COST};
use crate::protocol::token_bucket::TokenBucket;
use crate::protocol::{Nanos, Outbox, To};
use wire::{Role, traits};

/// A silent member gets a byte of a group's traffic in this time, which is 4 kB/s as the kernel
/// counts them, and bursts of 12 kB.
const BYTE_TIME: Nanos = MS / 4;
const BURST: Nanos = 12_000 * BYTE_TIME;
const PROBE_INTERVAL: Nanos = 100 * MS;
/// A listener of a busy group is probed after this silence, and dropped when it has left the probes
/// unanswered for [`DEAD`].
const QUIET: Nanos = 500 * MS;
const DEAD: Nanos = 2_000 * MS;
const PROBES_MIN: u32 = 8;
/// How many quiet guests are probed at once. In a crowd each may be silent for longer, so that all get a turn.
const GUEST_PROBES: u64 = 64;
/// How often silent members are greeted in place of the traffic that they do not get.
const GREETING_INTERVAL: Nanos = 500 * MS;

/// How much of one group's traffic its silent members get.
#[derive(Clone, Copy, Default)]
pub(super) struct Trickle {
    bucket: TokenBucket,
    /// This turn's packets do not go to silent members.
    pub is_shut: bool,
    probe_at: Nanos,
    greet_at: Nanos,
}

/// The probes that a listener has not answered.
#[derive(Clone, Copy, Default)]
pub(super) struct Probes {
    first: Nanos,
    count: u32,
}

impl Roster {
    /// Decides which of the packets in the outbox also go to silent members.
    pub(super) fn ration(&mut self, now: Nanos, out: &mut Outbox) {
        for (group, (packets, bytes)) in out.group_traffic().into_iter().enumerate() {
            let trickle = &mut self.trickles[group];
            let cost = (bytes + packets * PACKET_COST) * BYTE_TIME;
            trickle.is_shut = !trickle.bucket.try_spend(now, cost, BURST);
            if trickle.is_shut && now >= trickle.probe_at {
                trickle.probe_at = now + PROBE_INTERVAL;
                self.probe(now, group, out);
            }
        }
    }

    fn probe(&mut self, now: Nanos, group: usize, out: &mut Outbox) {
        let silent = self.lists[group][0].silent();
        if now >= self.trickles[group].greet_at {
            self.trickles[group].greet_at = now + GREETING_INTERVAL;
            for address in silent {
                out.send(To::Peer(*address), &out.greeting(), &[]);
            }
        }
        let (before, is_unicast) = (self.heard.len(), self.multicast[group].is_none());
        // Quiet guests get little while the cluster is idle, and clients in a crowd never get much.
        let is_spared = now >= self.beats.active + QUIET
            || Role::GROUPS[group] == Role::Client && of_role(&self.heard, Role::Client).len() > CROWD;
        let mut budget = if is_spared { 0 } else { GUEST_PROBES };
        let guest_silence = QUIET.max(2 * before as u64 * PROBE_INTERVAL / GUEST_PROBES);
        self.heard.retain_mut(|known| {
            if !is_unicast
                || now < known.at + QUIET
                || !super::listens(known.sender.role, Role::GROUPS[group])
            {
                return true;
            }
            if known.is(traits::QUIET) {
                if budget == 0 || now < known.at + guest_silence {
                    return true;
                }
                budget -= 1;
            }
            if known.probes.first <= known.at {
                known.probes = Probes { first: now, count: 0 };
            }
            known.probes.count += 1;
            super::probe(known.sender.role, known.sender.id, known.address, out);
            known.probes.count <= PROBES_MIN || now < known.probes.first + DEAD
        });
        if self.heard.len() < before {
            self.list();
        }
    }
}
