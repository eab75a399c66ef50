//! Phase 2: the leader proposes, acceptors vote [Lamport01 §2.2].

use super::Life;
use super::Room;
use super::phase1::print_lives;
use super::{demand, fixed, lives, records};
use crate::header::{sequence, sequence_field};
use crate::layout::body;
use crate::ranges::{INSTANCES, ascend, print};
use crate::{Ballot, BallotField, Batch, Packet, ProcessId, Range, RangeRecord, Refusal};
use core::fmt;
use zerocopy::byteorder::big_endian::{U16, U64};

body! {
    KindInfo {
        name: "2a",
        senders: &[Role::Proposer],
        group: Some(Role::Acceptor),
        flags: flags::ASK | flags::WAITING,
        names_log: true,
        topic: Topic::Proposal,
    }
    /// Leader → acceptors, learners and proposers: it proposes the batch that follows. This is the
    /// only packet that carries a payload to all of them [RingPaxos §3].
    ///
    /// Only the owner of a ballot may propose in it. So the ballot is (round, sender id, sender
    /// incarnation), and the packet holds no more of it than the round.
    ///
    /// From level 3 on, the flag `ask` requests a vote at once, and to the leader alone.
    /// From level 6 on, the flag `waiting` says that another proposal follows at once, so that one
    /// write can take both.
    pub struct Phase2a: 24 bytes, then ENTRIES {
        /// The instance that the batch is proposed for.
        pub instance: U64,
        /// The leader's watermark: every instance below is decided.
        pub decided_until: U64,
        /// 48 bits.
        pub round: [u8; 6] as Round,
        /// Zero.
        pub reserved: U16 as Zero,
    }
}

body! {
    KindInfo {
        name: "2b",
        senders: &[Role::Acceptor],
        group: Some(Role::Learner),
        flags: flags::FENCE,
        names_log: true,
        topic: Topic::Vote,
    }
    /// Acceptor → learners and proposers: its votes, as ranges of instances. They are all that it
    /// accepted in its ballot and does not know to be decided, so a later 2b makes up for a lost
    /// one. While much is in progress and nothing is missing, it goes to the leader alone; the
    /// leader's next proposals tell the others what is decided.
    ///
    /// Before the ranges stand the lives of all acceptors that the sender knows of, as in
    /// [`crate::Phase1b`]. A vote does not count if another voter knows that its life is over.
    pub struct Phase2b: 64 bytes, then COUNTED_LIVES, RANGES {
        /// The ballot promised, in which all of the ranges were accepted.
        pub ballot: BallotField,
        /// The watermark that the acceptor heard in that ballot: every instance below is decided.
        pub decided_until: U64,
        /// The acceptor holds every instance below, and knows it decided.
        pub complete_until: U64,
        /// How far the acceptor has read, and what room it has.
        pub room: Room,
        /// The memory that the sender votes from.
        pub life: U64 as Hex,
        /// How many lives follow.
        pub lives: U16 as TailCount,
        /// One past the sequence number of the latest packet from the leader of that ballot, 48
        /// bits; 0 if there was none. What the leader sent earlier and the ranges lack was lost
        /// (RFC 9002 §6.1.1).
        pub heard_until: [u8; 6] as Number,
    }
}

impl Phase2a {
    /// # Panics
    /// When `round` is over [`Ballot::ROUND_MAX`].
    #[inline]
    pub fn new(instance: u64, decided_until: u64, round: u64) -> Phase2a {
        assert!(round <= Ballot::ROUND_MAX);
        Phase2a {
            instance: instance.into(),
            decided_until: decided_until.into(),
            round: sequence_field(round),
            reserved: 0.into(),
        }
    }

    /// The ballot of the proposal. `sender` is the sender of the packet, which owns the ballot.
    #[inline]
    pub fn ballot(&self, sender: ProcessId) -> Ballot {
        Ballot::new(sequence(self.round), sender.id, sender.incarnation)
    }

    #[inline]
    pub(crate) fn parse(bytes: &[u8]) -> Result<(&Phase2a, Batch<'_>), Refusal> {
        let (body, tail) = fixed::<Phase2a>(bytes, "2a")?;
        let batch = Batch::parse(tail).ok_or(Refusal::Body("2a"))?;
        demand(body.reserved.get() == 0, "reserved bits of a 2a")?;
        demand(body.round != [0; 6], "phase 2 in round 0")?;
        demand(body.instance.get() < INSTANCES, "the end of all instances")?;
        Ok((body, batch))
    }

    pub(crate) fn print(&self, f: &mut fmt::Formatter, packet: &Packet, batch: Batch) -> fmt::Result {
        write!(
            f,
            " {} i{} decided<{}: {batch}",
            self.ballot(packet.sender),
            self.instance,
            self.decided_until
        )
    }
}

impl Phase2b {
    /// Decodes the 48 bits of the field `heard_until`.
    #[inline]
    pub fn heard_until(&self) -> u64 {
        sequence(self.heard_until)
    }

    #[allow(clippy::type_complexity)] // the three parts of the packet
    #[inline]
    pub(crate) fn parse(bytes: &[u8]) -> Result<(&Phase2b, &[U64], &[RangeRecord]), Refusal> {
        let (body, tail) = fixed::<Phase2b>(bytes, "2b")?;
        let (lives, tail) = lives(tail, body.lives.get(), "2b")?;
        let ranges = records::<RangeRecord>(tail, "2b")?;
        demand(ascend(ranges), "ranges that do not ascend")?;
        demand(ranges.is_empty() || !body.ballot.get().is_zero(), "votes without a ballot")?;
        Ok((body, lives, ranges))
    }

    pub(crate) fn print(
        &self,
        f: &mut fmt::Formatter,
        _: &Packet,
        lives: &[U64],
        ranges: &[RangeRecord],
    ) -> fmt::Result {
        write!(f, " {} ", self.ballot.get())?;
        print(f, ranges)?;
        write!(f, " decided<{} complete<{}", self.decided_until, self.complete_until)?;
        write!(f, " heard<{} {}", self.heard_until(), self.room)?;
        write!(f, " life {}", Life(self.life.get()))?;
        print_lives(f, lives)
    }
}

impl RangeRecord {
    /// The ranges of a tail. They ascend if [`crate::Packet::parse`] accepted the packet.
    pub fn all(records: &[RangeRecord]) -> impl Iterator<Item = Range> + '_ {
        records.iter().map(RangeRecord::range)
    }
}
