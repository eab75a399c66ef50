//! Proposals whose batches the node holds already, so that a sibling needs no copy of them.

use crate::protocol::run::PacketRun;
use wire::{BATCH_AT, Ballot, Batch, Body, Header, Kind, Packet, Phase2a, Phase2aFragment, ProcessId, Role};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

/// The part of a proposal that precedes its batch.
#[derive(Clone, Copy, FromBytes, IntoBytes, Immutable, KnownLayout, Unaligned)]
#[repr(C)]
pub(super) struct ProposalHead {
    header: Header,
    body: Phase2a,
}

const _: () = assert!(size_of::<ProposalHead>() == BATCH_AT);

impl ProposalHead {
    /// If these bytes begin with a fragment of a proposal, returns the head of the whole proposal and
    /// the index of the piece. The head has the fragment's sequence number, which is right for piece 0.
    #[inline]
    pub(super) fn of_fragment(bytes: &[u8]) -> Option<(ProposalHead, u8)> {
        let (header, rest) = Header::ref_from_prefix(bytes).ok()?;
        if header.kind != Kind::Phase2aFragment as u8 {
            return None;
        }
        let (Phase2aFragment { whole, piece }, _) = Phase2aFragment::ref_from_prefix(rest).ok()?;
        let length = (BATCH_AT + header.trailer()) as u16 + piece.total.get();
        let header = Header { kind: Kind::Phase2a as u8, length: length.into(), ..*header };
        Some((ProposalHead { header, body: *whole }, piece.index))
    }

    /// Joins each head with its batch, and passes the resulting proposals to `take` in runs. `batch` returns the
    /// batch of a head, which must have been parsed before.
    #[inline]
    pub(super) fn join<'a, 'b: 'a>(
        heads: &'a [ProposalHead],
        batch: impl Fn(&ProposalHead) -> &'b [u8],
        mut take: impl FnMut(&PacketRun<'a>),
    ) {
        let mut run = PacketRun::default();
        for head in heads {
            let (kind, body) = (Kind::Phase2a, Body::Phase2a(&head.body, Batch::again(batch(head))));
            let packet = Packet { header: &head.header, kind, sender: head.sender(), body };
            run.extend(packet, head.as_bytes(), &mut take);
        }
        run.finish(take);
    }

    #[inline]
    pub(super) fn instance(&self) -> u64 {
        self.body.instance.get()
    }

    #[inline]
    pub(super) fn ballot(&self) -> Ballot {
        self.body.ballot(self.sender())
    }

    /// The bytes of its batch.
    #[inline]
    pub(super) fn batch_length(&self) -> usize {
        usize::from(self.header.length.get()) - BATCH_AT - self.header.trailer()
    }

    #[inline]
    fn sender(&self) -> ProcessId {
        ProcessId {
            role: Role::Proposer,
            id: self.header.id.get(),
            incarnation: self.header.incarnation.get(),
        }
    }
}
