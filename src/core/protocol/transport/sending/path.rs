//! What a role may ask its [`Sender`] about the path. No role sees the congestion controller itself.

use super::Sender;
use crate::protocol::{Nanos, Outbox};
use wire::{Extensions, PathRate};

impl Sender {
    /// What the path carries, for the status.
    pub(crate) fn report(&self) -> Extensions {
        let path_rate = Some(PathRate { bytes_per_second: self.path.rate().into() });
        Extensions { path_rate, ..Extensions::default() }
    }

    /// Tells the driver how the path stands, so that it can choose relays.
    #[inline]
    pub(crate) fn publish(&self, out: &mut Outbox) {
        out.publish_path(self.round_trip(), self.is_limited(), self.is_policed());
    }

    /// Whether the window takes another packet. The pace may [still delay](Sender::is_clear) it.
    #[inline]
    pub(crate) fn has_room(&self) -> bool {
        self.path.has_room()
    }

    /// Whether the path sets the pace, and not the role.
    #[inline]
    pub(crate) fn is_limited(&self) -> bool {
        self.path.is_limiting()
    }

    /// Whether a policer drops what exceeds a rate.
    #[inline]
    pub(crate) fn is_policed(&self) -> bool {
        self.path.is_policed()
    }

    /// Whether each packet crosses the link so often that a repeat must go only to the few who confirm it.
    #[inline]
    pub(crate) fn has_many_copies(&self) -> bool {
        self.path.has_many_copies()
    }

    /// How many bytes arrive in this time at the present pace.
    #[inline]
    pub(crate) fn carries(&self, time: Nanos) -> u64 {
        self.path.carries(time)
    }

    /// The bytes that count as so many packets. They are fewer with many copies.
    #[inline]
    pub(crate) fn bytes_of(&self, packets: u64) -> u64 {
        packets * self.path.unit()
    }

    /// The part of the [round trip](Sender::round_trip) that the network takes.
    #[inline]
    pub(crate) fn network_round_trip(&self) -> Nanos {
        self.path.round_trip()
    }

    /// How long an answer takes behind a queue or a policer, and otherwise 0.
    #[inline]
    pub(crate) fn answer_delay(&self) -> Nanos {
        self.path.answer_delay()
    }

    /// How long it takes until everything in flight is answered.
    pub(crate) fn drain_time(&self) -> Nanos {
        self.round_trip().max(self.path.flight_time())
    }

    /// Whether an item may still arrive although later ones have, because the path reorders.
    #[inline]
    pub(crate) fn may_arrive_late(&self, now: Nanos, item: u64) -> bool {
        now < self.path.may_arrive_until(self.sending(item).at)
    }
}
