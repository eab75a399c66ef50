//! A record holds one thing that an acceptor must not forget.

use super::LogPosition;
use super::index::IndexBlock;
use core::fmt;
use core::net::SocketAddr;
use wire::address::{AddressField, address_field, address_of};
use wire::{Ballot, BallotField, Batch, LIST_MAX, LIVES_MAX, Life, MemberList};
use zerocopy::byteorder::big_endian::{U16, U32, U64};
use zerocopy::{FromBytes, FromZeros, Immutable, IntoBytes, KnownLayout, Unaligned};

/// Stands before the body of each record.
#[derive(Clone, Copy, Debug, FromBytes, IntoBytes, Immutable, KnownLayout, Unaligned)]
#[repr(C)]
pub struct RecordHeader {
    /// The check of the rest of the header, seeded with the check before it.
    pub check: U64,
    /// The check of the body, seeded with the epoch.
    pub body_check: U64,
    /// The number of a [`RecordKind`].
    pub kind: u8,
    /// See [`DECIDED`].
    pub flags: u8,
    /// The length of the body in bytes.
    pub length: U16,
    pub reserved: U32,
    pub instance: U64,
    pub ballot: BallotField,
}

/// The length of a [`RecordHeader`] in bytes.
pub const RECORD_LEN: usize = 48;
const _: () = assert!(size_of::<RecordHeader>() == RECORD_LEN);

/// A flag of [`RecordHeader::flags`]: the acceptor knows that the batch is decided.
pub const DECIDED: u8 = 1;
/// A flag of [`RecordHeader::flags`]: see [`LogCheckpoint::trims`].
pub const TRIMS: u8 = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum RecordKind {
    Promised = 1,
    Accepted = 2,
    Decided = 3,
    Membership = 4,
    Trimmed = 5,
    Checkpoint = 6,
    Settled = 7,
    Index = 8,
    Peer = 9,
    /// Only as the first record of a frame. See [`FrameHeader::durable_until`](super::FrameHeader::durable_until).
    Overlap = 10,
}

impl RecordKind {
    const ALL: [RecordKind; 10] = [
        RecordKind::Promised,
        RecordKind::Accepted,
        RecordKind::Decided,
        RecordKind::Membership,
        RecordKind::Trimmed,
        RecordKind::Checkpoint,
        RecordKind::Settled,
        RecordKind::Index,
        RecordKind::Peer,
        RecordKind::Overlap,
    ];

    pub fn from_log(number: u8) -> Option<RecordKind> {
        RecordKind::ALL.into_iter().find(|kind| *kind as u8 == number)
    }
}

/// Which log an acceptor belongs to, and the lives that it knows. See
/// [`crate::protocol::safety::membership`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct LogMembership {
    /// Names the memory that the acceptor speaks from. 0: none yet.
    pub life: u64,
    /// The log that the acceptor is a member of. 0: none yet, it is blank.
    pub log: u32,
    /// The acceptor does not know what it accepted below this instance.
    pub blind_until: u64,
    /// The log that the acceptor must found with the values recovered into this one. 0: none.
    pub founds: u32,
    /// The latest known life of each acceptor, in the order of their ids. Its own is `life`.
    pub lives: heapless::Vec<u64, LIVES_MAX>,
    /// For each acceptor the latest life that began without memory and that this one helped. 0:
    /// none.
    pub helped: heapless::Vec<u64, LIVES_MAX>,
    /// The member list, whose voters the lives belong to. `None`: the cluster has its founders.
    pub members: Option<MemberList>,
}

/// The most that another voter has announced. See [`crate::protocol::safety::marks`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct PeerMark {
    pub id: u16,
    pub log: u32,
    /// The incarnation that has announced it.
    pub start: u64,
    /// Where that start ran. With multicast the port is 0, because each start has another one.
    pub site: SocketAddr,
    pub life: u64,
    pub promised: Ballot,
    /// One past the highest instance that the voter may have accepted.
    pub top: u64,
}

/// The body of a record with a [`PeerMark`], whose promise and top are in the header.
#[derive(Clone, Copy, Debug, FromBytes, IntoBytes, Immutable, KnownLayout, Unaligned)]
#[repr(C)]
pub(super) struct PeerBody {
    start: U64,
    life: U64,
    log: U32,
    id: U16,
    port: U16,
    address: AddressField,
}

impl PeerMark {
    /// Bytes of the body of its record.
    pub const BODY_LEN: usize = size_of::<PeerBody>();

    pub(super) fn body(&self) -> PeerBody {
        PeerBody {
            start: self.start.into(),
            life: self.life.into(),
            log: self.log.into(),
            id: self.id.into(),
            port: self.site.port().into(),
            address: address_field(self.site.ip()),
        }
    }
}

/// A checkpoint that the log holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct LogCheckpoint {
    /// It is of the log below this instance.
    pub at: u64,
    /// The first instance with a piece of it.
    pub first: u64,
    /// One past the last instance with a piece of it.
    pub until: u64,
    /// Bytes of the log before it was complete. 0 if the acceptor may not trim to it.
    pub volume: u64,
    /// Whether the acceptor may trim its log to it.
    pub trims: bool,
}

/// The body of a record with a [`LogCheckpoint`].
#[derive(Clone, Copy, Debug, FromBytes, IntoBytes, Immutable, KnownLayout, Unaligned)]
#[repr(C)]
pub(super) struct CheckpointBody {
    first: U64,
    until: U64,
    volume: U64,
}

/// The body of a record with a place in the log.
#[derive(Clone, Copy, Debug, FromBytes, IntoBytes, Immutable, KnownLayout, Unaligned)]
#[repr(C)]
pub(super) struct PlaceBody {
    pub segment: U64,
    pub offset: U64,
}

impl LogCheckpoint {
    /// Makes the body of a record, which has `at` in its header.
    pub(super) fn body(&self) -> CheckpointBody {
        CheckpointBody { first: self.first.into(), until: self.until.into(), volume: self.volume.into() }
    }
}

/// The body of a record with a [`LogMembership`]. The lives follow, then as many helped lives, and
/// from format 10 on the member list.
#[derive(Clone, Copy, Debug, FromBytes, IntoBytes, Immutable, KnownLayout, Unaligned)]
#[repr(C)]
pub(super) struct MembershipBody {
    life: U64,
    blind_until: U64,
    log: U32,
    founds: U32,
    lives: U16,
    reserved: [u8; 6],
}

/// A record that passed its checks.
#[allow(clippy::large_enum_variant)] // one at a time is looked at, and none is kept
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogRecord<'a> {
    /// The acceptor will accept nothing below this ballot.
    Promised { ballot: Ballot },
    /// The acceptor accepted this batch in this ballot, and so promised the ballot too. `decided`:
    /// it knows that the instance decided this batch.
    Accepted { instance: u64, ballot: Ballot, decided: bool, batch: Batch<'a> },
    /// A [`LogRecord::Accepted`] with a damaged body.
    Damaged { instance: u64, ballot: Ballot, decided: bool },
    /// The acceptor has every instance below this one, and knows that they are decided.
    Decided { until: u64 },
    /// The acceptor's log and the known lives have changed.
    Membership(LogMembership),
    /// Another voter has come this far.
    Peer(PeerMark),
    /// The acceptor forgets every instance below `until`, all of them decided. Segments with lower
    /// numbers than `segment` may be gone.
    Trimmed { until: u64, segment: u64 },
    /// The log holds a checkpoint, and all of it is decided.
    Checkpoint(LogCheckpoint),
    /// The log before `place` has only instances below `until`, all of them decided. Only the summary
    /// of a segment says that, see [`super::summary`].
    Settled { until: u64, place: LogPosition },
    /// What a segment holds. Only the summary of the next one says that.
    Index { segment: u64, blocks: &'a [IndexBlock] },
}

impl LogRecord<'_> {
    /// Whether this is an accepted batch that cannot be read.
    pub(super) fn is_damaged(&self) -> bool {
        matches!(self, LogRecord::Damaged { .. })
    }
}

impl LogMembership {
    /// Writes the body of a record.
    pub(super) fn body(
        &self,
    ) -> heapless::Vec<u8, { size_of::<MembershipBody>() + LIVES_MAX * 16 + LIST_MAX }> {
        assert_eq!(self.lives.len(), self.helped.len(), "of each acceptor one of each");
        let fixed = MembershipBody {
            life: self.life.into(),
            blind_until: self.blind_until.into(),
            log: self.log.into(),
            founds: self.founds.into(),
            lives: (self.lives.len() as u16).into(),
            reserved: [0; 6],
        };
        let mut body = heapless::Vec::from_iter(fixed.as_bytes().iter().copied());
        for life in self.lives.iter().chain(&self.helped) {
            body.extend(life.to_be_bytes());
        }
        body.extend(self.members.iter().flat_map(|list| list.to_bytes().expect("it was read from bytes")));
        body
    }

    fn parse(body: &[u8]) -> Option<LogMembership> {
        let (fixed, lives) = MembershipBody::ref_from_prefix(body).ok()?;
        let count = usize::from(fixed.lives.get());
        let (lives, list) = <[U64]>::ref_from_prefix_with_elems(lives, 2 * count).ok()?;
        if count > LIVES_MAX {
            return None;
        }
        let (lives, helped) = lives.split_at(count);
        Some(LogMembership {
            life: fixed.life.get(),
            log: fixed.log.get(),
            blind_until: fixed.blind_until.get(),
            founds: fixed.founds.get(),
            lives: lives.iter().map(|life| life.get()).collect(),
            helped: helped.iter().map(|life| life.get()).collect(),
            members: if list.is_empty() { None } else { Some(MemberList::parse(list)?) },
        })
    }
}

impl RecordHeader {
    /// The header of a record that only takes space, without its checks. It says that everything
    /// below instance 0 is decided, which every release can read.
    pub(super) fn filler() -> RecordHeader {
        RecordHeader { kind: RecordKind::Decided as u8, ..RecordHeader::new_zeroed() }
    }

    /// Whether the record belongs to its frame, and says nothing of the acceptor.
    pub(super) fn is_overlap(&self) -> bool {
        self.kind == RecordKind::Overlap as u8
    }

    /// Computes the check of this header from the check before it.
    pub(super) fn expected(&self, chain: u64) -> u64 {
        wire::checksum(chain, &self.as_bytes()[size_of::<U64>()..])
    }
}

/// The length in a frame, in bytes, of a record whose body has `body` bytes.
pub(super) const fn padded(body: usize) -> usize {
    RECORD_LEN + body.next_multiple_of(8)
}

/// The most bytes of a promise, a watermark, a trim, a membership and this many checkpoints in a frame.
pub const fn bookkeeping_max(checkpoints: usize) -> usize {
    let membership = size_of::<MembershipBody>() + 2 * LIVES_MAX * size_of::<U64>() + LIST_MAX;
    2 * padded(0)
        + padded(size_of::<U64>())
        + padded(membership)
        + checkpoints * padded(size_of::<CheckpointBody>())
}

/// A record whose header is whole, and what follows it.
pub(super) struct RawRecord<'a> {
    pub header: &'a RecordHeader,
    pub body: &'a [u8],
    /// Whether the body matches its check.
    pub whole: bool,
    /// Whether the bytes between the body and the next record are zeros, as they should be.
    pub padded: bool,
    pub rest: &'a [u8],
}

/// Checks the record at the front of `bytes`. Returns `None` when its header is damaged.
pub(super) fn split(bytes: &[u8], epoch: u64, chain: u64) -> Option<RawRecord<'_>> {
    let (header, rest) = RecordHeader::ref_from_prefix(bytes).ok()?;
    if header.check.get() != header.expected(chain) {
        return None;
    }
    let length = usize::from(header.length.get());
    let (body, rest) = rest.split_at_checked(length)?;
    let (padding, rest) = rest.split_at_checked(padded(length) - RECORD_LEN - length)?;
    let whole = header.body_check.get() == wire::checksum(epoch, body);
    let padded = padding.iter().all(|byte| *byte == 0);
    Some(RawRecord { header, body, whole, padded, rest })
}

/// Reads a record. Returns `None` when it makes no sense, or when a body is damaged that no other
/// acceptor has.
pub(super) fn parse<'a>(raw: &RawRecord<'a>) -> Option<LogRecord<'a>> {
    let RawRecord { header, body, whole, .. } = *raw;
    let (instance, ballot) = (header.instance.get(), header.ballot.get());
    instance.checked_add(1)?;
    let decided = header.flags & DECIDED != 0;
    let record = match RecordKind::from_log(header.kind)? {
        RecordKind::Promised | RecordKind::Decided if !body.is_empty() => return None,
        RecordKind::Overlap => return None,
        RecordKind::Promised => LogRecord::Promised { ballot },
        RecordKind::Accepted => match Batch::parse(body).filter(|_| whole) {
            Some(batch) => LogRecord::Accepted { instance, ballot, decided, batch },
            None => LogRecord::Damaged { instance, ballot, decided },
        },
        RecordKind::Decided => LogRecord::Decided { until: instance },
        RecordKind::Membership => LogRecord::Membership(LogMembership::parse(body).filter(|_| whole)?),
        RecordKind::Trimmed => {
            let segment = U64::read_from_bytes(body).ok().filter(|_| whole)?;
            LogRecord::Trimmed { until: instance, segment: segment.get() }
        }
        RecordKind::Checkpoint => {
            let body = CheckpointBody::read_from_bytes(body).ok().filter(|_| whole)?;
            let (first, until, volume) = (body.first.get(), body.until.get(), body.volume.get());
            let trims = header.flags & TRIMS != 0;
            LogRecord::Checkpoint(LogCheckpoint { at: instance, first, until, volume, trims })
        }
        RecordKind::Settled => {
            let body = PlaceBody::read_from_bytes(body).ok().filter(|_| whole)?;
            let place = LogPosition { segment: body.segment.get(), offset: body.offset.get() };
            LogRecord::Settled { until: instance, place }
        }
        RecordKind::Peer => {
            let PeerBody { start, life, log, id, port, address } =
                PeerBody::read_from_bytes(body).ok().filter(|_| whole)?;
            LogRecord::Peer(PeerMark {
                id: id.get(),
                log: log.get(),
                start: start.get(),
                site: SocketAddr::new(address_of(address), port.get()),
                life: life.get(),
                promised: ballot,
                top: instance,
            })
        }
        RecordKind::Index => {
            let blocks = <[IndexBlock]>::ref_from_bytes(body).ok().filter(|_| whole)?;
            LogRecord::Index { segment: instance, blocks }
        }
    };
    Some(record)
}

/// One line, in the same words as for packets.
impl fmt::Display for LogRecord<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let known = |decided: &bool| if *decided { " (decided)" } else { "" };
        match self {
            LogRecord::Promised { ballot } => write!(f, "promised {ballot}"),
            LogRecord::Accepted { instance, ballot, decided, batch } => {
                write!(f, "accepted i{instance} of {ballot}: {batch}{}", known(decided))
            }
            LogRecord::Damaged { instance, ballot, decided } => {
                write!(f, "accepted i{instance} of {ballot}: DAMAGED{}", known(decided))
            }
            LogRecord::Peer(PeerMark { id, life, promised, top, .. }) => {
                write!(f, "heard A{id} life {} promised {promised} top {top}", Life(*life))
            }
            LogRecord::Decided { until } => write!(f, "decided<{until}"),
            LogRecord::Trimmed { until, segment } => write!(f, "trimmed<{until} segments<{segment}"),
            LogRecord::Checkpoint(LogCheckpoint { at, first, until, .. }) => {
                write!(f, "checkpoint #{at} in i{first}..{until}")
            }
            LogRecord::Settled { until, place } => write!(f, "settled<{until} before {place}"),
            LogRecord::Index { segment, blocks } => {
                write!(f, "index of segment {segment}: {} blocks", blocks.len())
            }
            LogRecord::Membership(standing) => {
                let LogMembership { life, log, blind_until, .. } = standing;
                write!(f, "life {} log {log:08x} blind<{blind_until} of ", Life(*life))?;
                for (at, life) in standing.lives.iter().enumerate() {
                    write!(f, "{}{}", if at == 0 { "" } else { "," }, Life(*life))?;
                }
                if standing.founds != 0 {
                    write!(f, " founds {:08x}", standing.founds)?;
                }
                standing.members.iter().try_for_each(|list| write!(f, " {list}"))
            }
        }
    }
}
