//! Fragments: the pieces of a 2a, a value or a submit that is longer than `mtu` allows.
//!
//! Each is a packet of its own, with its own tag or seal. It repeats the fixed body of the whole packet, so
//! fragments of several sendings can complete each other: see [`crate::Reassembly`].

use super::{Body, FixedBody, Kind, Phase2a, Repair, Submit, demand, fixed};
use crate::layout::{body, record};
use crate::{BATCH_AT, Ballot, HEADER_LEN, Layout, PACKET_MAX, Packet, Refusal, TRAILER_LEN};
use core::fmt;
use zerocopy::IntoBytes;
use zerocopy::byteorder::big_endian::{U16, U64};

/// Bytes of the longest tail that fragments carry. The whole packet is then as long as any may be.
pub const SPAN_MAX: usize = PACKET_MAX - BATCH_AT - TRAILER_LEN;
/// The most fragments of one packet. The longest one takes 8 with the smallest `mtu`.
pub const FRAGMENTS_MAX: usize = 8;

const _: () = {
    let smallest = Layout { packet: crate::PACKET_MIN, cluster: 0, trailer: TRAILER_LEN };
    assert!(SPAN_MAX <= FRAGMENTS_MAX * smallest.room_behind(size_of::<Phase2aFragment>()));
};

record! {
    /// Which piece of the whole packet's tail a fragment carries.
    pub struct Piece: 14 bytes {
        /// XXH3-64 of the whole tail. 0: the fragment fits only those that were sent with it.
        pub checksum: U64 as Hex,
        /// Bytes of the whole tail.
        pub total: U16,
        /// Bytes of each piece but the last.
        pub stride: U16,
        /// Counts the pieces from 0. The whole packet has the sequence number of piece 0, and each further
        /// piece has the next one.
        pub index: u8,
        /// Zero.
        pub reserved: u8 as Zero,
    }
}

body! {
    KindInfo {
        name: "2a-fragment",
        senders: &[Role::Proposer],
        group: Some(Role::Acceptor),
        flags: flags::ASK | flags::WAITING,
        names_log: true,
        topic: Topic::Proposal,
    }
    /// From level 3 on, a piece of a 2a whose batch spans several packets.
    pub struct Phase2aFragment: 38 bytes, then PIECE {
        /// The fixed body of the whole packet.
        pub whole: Phase2a,
        /// What follows.
        pub piece: Piece,
    }
}

body! {
    KindInfo {
        name: "value-fragment",
        senders: &[Role::Proposer, Role::Acceptor],
        group: Some(Role::Learner),
        flags: flags::DECIDED,
        names_log: true,
        topic: Topic::Repair,
    }
    /// From level 3 on, a piece of a value whose batch spans several packets.
    pub struct RepairFragment: 38 bytes, then PIECE {
        /// The fixed body of the whole packet.
        pub whole: Repair,
        /// What follows.
        pub piece: Piece,
    }
}

body! {
    KindInfo {
        name: "submit-fragment",
        senders: &[Role::Client],
        group: Some(Role::Proposer),
        flags: 0,
        names_log: false,
        topic: Topic::Submission,
    }
    /// From level 3 on, a piece of a submit whose entry spans several packets.
    pub struct SubmitFragment: 30 bytes, then PIECE {
        /// The fixed body of the whole packet.
        pub whole: Submit,
        /// What follows.
        pub piece: Piece,
    }
}

/// The fixed body of a kind whose tail may span several packets.
pub trait Spanning: FixedBody {
    /// The fixed body of its fragments.
    type Fragment: FixedBody;

    /// That of the fragment with this piece.
    fn fragment(&self, piece: Piece) -> Self::Fragment;
}

macro_rules! spanning {
    ($($whole:ident in $fragment:ident),+) => {$(
        impl Spanning for $whole {
            type Fragment = $fragment;

            #[inline]
            fn fragment(&self, piece: Piece) -> $fragment {
                $fragment { whole: *self, piece }
            }
        }

        impl $fragment {
            /// The whole packet's own rules are checked once it is complete.
            #[inline]
            pub(crate) fn parse(bytes: &[u8]) -> Result<(&$fragment, &[u8]), Refusal> {
                let (body, bytes) = fixed::<$fragment>(bytes, Self::INFO.name)?;
                demand(body.piece.fits(bytes.len()), "a fragment that is no piece of its packet")?;
                Ok((body, bytes))
            }

            pub(crate) fn print(&self, f: &mut fmt::Formatter, packet: &Packet, _: &[u8]) -> fmt::Result {
                packet.fragment().map_or(Ok(()), |fragment| write!(f, " {fragment}"))
            }
        }
    )+};
}

spanning!(Phase2a in Phase2aFragment, Repair in RepairFragment, Submit in SubmitFragment);

impl Piece {
    /// Cuts a tail into pieces of `stride` bytes.
    ///
    /// # Panics
    /// When there is no such piece, or the tail is longer than [`SPAN_MAX`].
    #[inline]
    pub fn cut(tail: &[u8], stride: usize, index: usize, checksum: u64) -> (Piece, &[u8]) {
        assert!(tail.len() <= SPAN_MAX);
        let (total, rest) = ((tail.len() as u16).into(), &tail[index * stride..]);
        let (checksum, bytes) = (checksum.into(), &rest[..stride.min(rest.len())]);
        (Piece { checksum, total, stride: (stride as u16).into(), index: index as u8, reserved: 0 }, bytes)
    }

    /// Where it begins in the whole tail.
    #[inline]
    pub fn offset(&self) -> usize {
        usize::from(self.index) * usize::from(self.stride.get())
    }

    /// How many pieces the whole tail has.
    #[inline]
    pub fn count(&self) -> usize {
        self.total.get().div_ceil(self.stride.get().max(1)).into()
    }

    /// Whether it describes a piece of this length.
    #[inline]
    fn fits(&self, length: usize) -> bool {
        let (total, stride) = (usize::from(self.total.get()), usize::from(self.stride.get()));
        self.reserved == 0
            && total <= SPAN_MAX.min(FRAGMENTS_MAX * stride)
            && self.offset() < total
            && length == stride.min(total - self.offset())
    }
}

/// A fragment of any kind.
#[derive(Clone, Copy, Debug)]
pub struct Fragment<'a> {
    /// The fixed body of the whole packet.
    pub whole: &'a [u8],
    /// What the tail is.
    pub subject: TailName,
    /// Which piece of it `bytes` is.
    pub piece: &'a Piece,
    /// A piece of the tail.
    pub bytes: &'a [u8],
}

/// Within one log, the protocol allows only one tail for each name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the fields are those of the packets")]
pub enum TailName {
    Batch { ballot: Ballot, instance: u64 },
    Entry { client: u16, session: u64, number: u64 },
}

impl<'a> Packet<'a> {
    /// What it carries, if it is a fragment.
    #[inline]
    pub fn fragment(&self) -> Option<Fragment<'a>> {
        let batch = |ballot, instance: U64| TailName::Batch { ballot, instance: instance.get() };
        let (whole, subject, piece, bytes) = match self.body {
            Body::Phase2aFragment(Phase2aFragment { whole, piece }, bytes) => {
                (whole.as_bytes(), batch(whole.ballot(self.sender), whole.instance), piece, bytes)
            }
            Body::RepairFragment(RepairFragment { whole, piece }, bytes) => {
                (whole.as_bytes(), batch(whole.ballot.get(), whole.instance), piece, bytes)
            }
            Body::SubmitFragment(SubmitFragment { whole, piece }, bytes) => {
                let (client, session, number) = (self.sender.id, whole.session.get(), whole.number());
                (whole.as_bytes(), TailName::Entry { client, session, number }, piece, bytes)
            }
            _ => return None,
        };
        Some(Fragment { whole, subject, piece, bytes })
    }
}

impl Fragment<'_> {
    /// Where the tail begins in the whole packet.
    #[inline]
    pub(crate) fn tail_at(&self) -> usize {
        HEADER_LEN + self.whole.len()
    }
}

impl fmt::Display for Fragment<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.subject {
            TailName::Batch { ballot, instance } => write!(f, "{ballot} i{instance}")?,
            TailName::Entry { number, .. } => write!(f, "#{number}")?,
        }
        let Piece { index, total, .. } = self.piece;
        write!(f, " piece {} of {}, {total} B in all", index + 1, self.piece.count())
    }
}

impl Kind {
    /// For the kind of a fragment, that of the whole packet. Any other kind is its own.
    #[inline]
    #[must_use]
    pub const fn whole(self) -> Kind {
        match self {
            Kind::Phase2aFragment => Kind::Phase2a,
            Kind::RepairFragment => Kind::Repair,
            Kind::SubmitFragment => Kind::Submit,
            kind => kind,
        }
    }

    /// Whether packets of this kind are pieces of another packet.
    #[inline]
    pub const fn is_fragment(self) -> bool {
        matches!(self, Kind::Phase2aFragment | Kind::RepairFragment | Kind::SubmitFragment)
    }
}
