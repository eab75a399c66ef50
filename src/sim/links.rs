//! Links with a rate and a queue, and the check that nobody floods one (invariant 35).

use super::check::Checked;
use super::failure::hold;
use super::network::Who;
use paxos_core::limits::MS;
use paxos_core::protocol::Nanos;
use std::collections::BTreeMap;
use wire::{Kind, ProcessId};

/// Bytes of the Ethernet, IP and UDP headers.
const HEADERS: u64 = 42;
/// A link is flooded if values are offered at this percentage of its rate, in so many periods in a row.
const FLOOD_PERCENT: u64 = 150;
const FLOOD_PERIODS: u32 = 3;
const PERIOD: Nanos = 1_000 * MS;
/// The invariant holds from this rate on. On a narrower link, a cluster only has to stay safe and to recover.
const SUPPORTED_MBIT_PER_S: u64 = 10;

/// What a link carries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LinkShape {
    pub mbit_per_s: u64,
    /// Bytes that may wait in front of it.
    pub queue: u64,
    /// Nothing waits. The link lets a burst of `queue` bytes pass, and drops what exceeds its rate.
    pub is_policed: bool,
}

/// A packet that is offered to a link.
#[derive(Clone, Copy)]
pub struct Offer {
    pub now: Nanos,
    pub kind: Kind,
    pub length: usize,
    /// Other receivers of the same multicast set its pace.
    pub is_shared: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Direction {
    From,
    To,
}

#[derive(Clone, Debug, Default)]
struct Link {
    /// When it has sent all that is queued.
    drained: Nanos,
    /// The number of the present period, and how long the link would take for the values offered in it.
    offered: (u64, Nanos),
    flooded_periods: u32,
}

/// The links of all processes. Each has one for either direction.
#[derive(Clone, Debug, Default)]
pub struct Links {
    /// What each process can send. `None`: there is no limit.
    pub uplinks: Option<LinkShape>,
    /// What some processes can receive. The last word counts.
    pub downlinks: Vec<(Who, LinkShape)>,
    links: BTreeMap<(usize, Direction), Link>,
    /// The first link that was flooded, and at which percentage of its rate.
    flood: Option<(Direction, ProcessId, u64)>,
    /// What every packet takes on its way, beside its time in queues.
    pub latency: Nanos,
}

impl Links {
    /// Queues a packet at the link from this start. Returns how long it takes, or `None` if the queue is full.
    pub fn send(&mut self, (start, sender): (usize, ProcessId), offer: Offer) -> Option<Nanos> {
        self.uplinks.map_or(Some(0), |shape| self.enqueue((start, Direction::From), sender, shape, offer))
    }

    /// The same for the link to a process. `hosts` tells which roles it has.
    pub fn receive(
        &mut self,
        (start, receiver): (usize, ProcessId),
        hosts: impl Fn(Who) -> bool,
        offer: Offer,
    ) -> Option<Nanos> {
        let Some(&(_, shape)) = self.downlinks.iter().rfind(|(who, _)| hosts(*who)) else { return Some(0) };
        self.enqueue((start, Direction::To), receiver, shape, offer)
    }

    fn enqueue(
        &mut self,
        key: (usize, Direction),
        owner: ProcessId,
        shape: LinkShape,
        offer: Offer,
    ) -> Option<Nanos> {
        let time = |bytes: u64| (bytes * 8_000).checked_div(shape.mbit_per_s).unwrap_or(0);
        let (link, own_time) = (self.links.entry(key).or_default(), time(offer.length as u64 + HEADERS));
        let period = offer.now / PERIOD;
        if link.offered.0 < period {
            let percent = link.offered.1 * 100 / ((period - link.offered.0) * PERIOD);
            link.flooded_periods = if percent > FLOOD_PERCENT { link.flooded_periods + 1 } else { 0 };
            if link.flooded_periods == FLOOD_PERIODS && shape.mbit_per_s >= SUPPORTED_MBIT_PER_S {
                self.flood.get_or_insert((key.1, owner, percent));
            }
            link.offered = (period, 0);
        }
        if !offer.is_shared && matches!(offer.kind.whole(), Kind::Submit | Kind::Phase2a | Kind::Repair) {
            link.offered.1 += own_time;
        }
        let wait = link.drained.saturating_sub(offer.now) + own_time;
        (wait <= time(shape.queue)).then(|| {
            link.drained = offer.now + wait;
            if shape.is_policed { 0 } else { wait }
        })
    }

    /// # Errors
    /// When a link has been flooded.
    pub fn check(&self) -> Checked {
        if let Some((direction, owner, percent)) = self.flood {
            let direction = if direction == Direction::From { "from" } else { "to" };
            hold!(
                false,
                Load,
                "the link {direction} {owner} keeps being offered values at {percent} % of its rate"
            );
        }
        Ok(())
    }
}
