//! Others confirm that an acceptor has forgotten nothing, although a later life of it is known.

use super::{Membership, NewMember, Offer};
use crate::limits::ACCEPTORS_MAX;
use crate::protocol::Nanos;
use crate::protocol::safety::quorum::{Lives, lives};
use wire::{Join, Packet, Witness};
use zerocopy::byteorder::big_endian::U64;

/// What another acceptor confirmed.
#[derive(Clone, Debug, Hash)]
pub(super) struct Confirmation {
    /// The life that it speaks from.
    life: u64,
    /// It is no member, because a later life of its own is known.
    in_doubt: bool,
    /// By acceptor: the latest life that began without memory and that it helped.
    helped: Lives,
}

impl Membership {
    /// The log and the life that this acceptor remembers without a gap.
    pub fn remembered(&self) -> Option<(u32, u64)> {
        if self.is_member() { Some((self.log_id, self.life)) } else { self.memory }
    }

    /// The `at`-th acceptor asks to go on with its memory. Returns what this acceptor confirms, if
    /// it does. Then it has noted the new life down, and will never help a life between the two.
    pub fn witness(&mut self, at: usize, join: &Join) -> Option<Witness> {
        let (log_id, own) = self.remembered()?;
        let (life, remembers) = (join.life.get(), join.remembers.get());
        let whole = self.helped[at] <= remembers;
        if remembers == 0 || !whole || self.lives.over(at, life) {
            return None;
        }
        self.lives.learn(at, life);
        Some(Witness { epoch: self.epoch().into(), ..Witness::new(life, own, log_id) })
    }

    /// The lives that a [`Witness`] tells of.
    pub fn helped_lives(&self) -> heapless::Vec<U64, ACCEPTORS_MAX> {
        self.helped[..self.acceptors.len()].iter().map(|life| U64::new(*life)).collect()
    }

    /// Another acceptor has confirmed something. Returns how this acceptor became a member, if that
    /// was the last confirmation needed.
    pub fn witnessed(
        &mut self,
        now: Nanos,
        packet: &Packet<'_>,
        body: &Witness,
        helped: &[U64],
    ) -> Option<NewMember> {
        let (at, (log_id, _)) = (self.place_of(packet)?, self.memory?);
        if (body.joiner.get(), body.remembered.get(), helped.len())
            != (self.life, log_id, self.acceptors.len())
        {
            return None;
        }
        let in_doubt = packet.header.log.get() == 0;
        if !in_doubt {
            self.offers[at] = Some(Offer { log_id, heard: now });
        }
        let mut known = Lives::new(&self.acceptors);
        known.learn_all(lives(helped));
        self.confirmations[at] = Some(Confirmation { life: body.life.get(), in_doubt, helped: known });
        if self.confirmed() < self.acceptors.witnesses() {
            return None;
        }
        (self.log_id, self.memory) = (log_id, None);
        (self.offers, self.confirmations) = ([None; ACCEPTORS_MAX], [const { None }; ACCEPTORS_MAX]);
        Some(NewMember::Resumed)
    }

    /// How many confirmations count.
    fn confirmed(&self) -> usize {
        let mut counted = self.confirmations.clone();
        // One that does not count supports no other, so the rest must be looked at again.
        while let Some(at) = (0..counted.len()).find(|at| !self.counts(*at, &counted)) {
            counted[at] = None;
        }
        counted.iter().flatten().count()
    }

    /// Whether the `at`-th acceptor's confirmation counts, if it gave one and all of these count.
    fn counts(&self, at: usize, counted: &[Option<Confirmation>]) -> bool {
        let Some(Confirmation { life, in_doubt, .. }) = counted[at] else { return true };
        if !in_doubt {
            // A process that was replaced may still answer from its former life.
            let mut others = self.confirmations.iter().flatten();
            return !self.lives.over(at, life) && !others.any(|other| other.helped.over(at, life));
        }
        // The acceptor needs as many witnesses for its own memory. This acceptor is one of them.
        let others = counted.iter().enumerate().filter(|(other, _)| *other != at);
        let never_helped =
            others.filter(|(_, other)| other.as_ref().is_some_and(|o| o.helped.of(at) <= life));
        never_helped.count() + usize::from(self.helped[at] <= life) >= self.acceptors.witnesses()
    }
}
