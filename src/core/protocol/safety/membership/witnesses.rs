//! Others confirm that an acceptor has forgotten nothing, although a later life of it is known.

use super::{Blank, CommonState, Member, Membership, Offer, State};
use crate::limits::ACCEPTORS_MAX;
use crate::protocol::Nanos;
use crate::protocol::safety::quorum::{Lives, lives};
use wire::{Body, Join, Packet, Witness};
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
        match &self.state {
            State::Blank(blank) => blank.memory,
            State::Member(member) => Some((member.log_id, self.life())),
        }
    }

    /// The `at`-th acceptor asks to go on with its memory. Returns what this acceptor confirms, if
    /// it does. Then it has noted the new life down, and will never help a life between the two.
    pub fn witness(&mut self, at: usize, join: &Join) -> Option<Witness> {
        let (log_id, own) = self.remembered()?;
        let (life, remembers) = (join.life.get(), join.remembers.get());
        let whole = self.common.peers[at].helped <= remembers;
        if remembers == 0 || !whole || self.common.lives.over(at, life) {
            return None;
        }
        self.common.lives.learn(at, life);
        Some(Witness { epoch: self.epoch().into(), ..Witness::new(life, own, log_id) })
    }

    /// The lives that a [`Witness`] tells of.
    pub fn helped_lives(&self) -> heapless::Vec<U64, ACCEPTORS_MAX> {
        self.common.helped().map(U64::new).collect()
    }
}

impl Blank {
    /// Another acceptor has confirmed something. Returns the member that this acceptor is again, if that
    /// was the last confirmation needed.
    pub(super) fn on_witness(
        &mut self,
        common: &CommonState,
        now: Nanos,
        packet: &Packet<'_>,
    ) -> Option<Member> {
        let Body::Witness(body, helped) = packet.body else { return None };
        let (at, (log_id, _)) = (common.place_of(packet)?, self.memory?);
        if (body.joiner.get(), body.remembered.get(), helped.len())
            != (common.life, log_id, common.acceptors.len())
        {
            return None;
        }
        let in_doubt = packet.header.log.get() == 0;
        if !in_doubt {
            self.offers[at] = Some(Offer { log_id, heard: now });
        }
        let mut known = Lives::new(&common.acceptors);
        known.learn_all(lives(helped));
        self.confirmations[at] = Some(Confirmation { life: body.life.get(), in_doubt, helped: known });
        (self.confirmed(common) >= common.acceptors.witnesses()).then(|| Member::new(log_id))
    }

    /// How many confirmations count.
    fn confirmed(&self, common: &CommonState) -> usize {
        let mut counted = self.confirmations.clone();
        // One that does not count supports no other, so the rest must be looked at again.
        while let Some(at) = (0..counted.len()).find(|at| !self.counts(common, *at, &counted)) {
            counted[at] = None;
        }
        counted.iter().flatten().count()
    }

    /// Whether the `at`-th acceptor's confirmation counts, if it gave one and all of these count.
    fn counts(&self, common: &CommonState, at: usize, counted: &[Option<Confirmation>]) -> bool {
        let Some(Confirmation { life, in_doubt, .. }) = counted[at] else { return true };
        if !in_doubt {
            // A process that was replaced may still answer from its former life.
            let mut others = self.confirmations.iter().flatten();
            return !common.lives.over(at, life) && !others.any(|other| other.helped.over(at, life));
        }
        // The acceptor needs as many witnesses for its own memory. This acceptor is one of them.
        let others = counted.iter().enumerate().filter(|(other, _)| *other != at);
        let never_helped =
            others.filter(|(_, other)| other.as_ref().is_some_and(|o| o.helped.of(at) <= life));
        never_helped.count() + usize::from(common.peers[at].helped <= life) >= common.acceptors.witnesses()
    }
}
