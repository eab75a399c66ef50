//! The header of a segment.

use super::frame::FrameHeader;
use super::{NUMBER_MAX, Owner, SECTOR, Stamp, format2};
use zerocopy::byteorder::big_endian::{U16, U32, U64};
use zerocopy::{FromBytes, FromZeros, Immutable, IntoBytes, KnownLayout, Unaligned};

/// The first bytes of a segment, in every version of the format.
pub(super) const SEGMENT_MAGIC: [u8; 4] = *b"PXSG";
/// The version of the format. The magic, the version and the check have the same offsets in all
/// versions, so that recovery can tell another version from damage.
pub const FORMAT: u32 = 8;
/// The same layout, in a log with [`Features`](super::medium::Features).
pub const FORMAT_EXTENDED: u32 = 9;
/// The same layout, in a log that has stored a batch of protocol level 3.
pub const FORMAT_LEVEL_3: u32 = 10;
/// The same for level 4, but the sectors of new segments have a [`Stamp`].
pub const FORMAT_LEVEL_4: u32 = 11;
/// The same for level 5.
pub const FORMAT_LEVEL_5: u32 = 12;
/// The same for level 6.
pub const FORMAT_LEVEL_6: u32 = 13;
/// The same for level 7, with the marks of peers and frames that overlap. It is the newest format.
pub const FORMAT_LEVEL_7: u32 = 14;
/// A flag of a header: an earlier segment had a batch of protocol level 2. Format 2 used the bit below.
pub(super) const LEVEL_2: u16 = 2;
/// No segment has more bytes.
pub(super) const LENGTH_MAX: u64 = 1 << 30;

/// Returns the format of the segment that begins with `bytes`, if its header is whole.
pub fn format_of(bytes: &[u8]) -> Option<u32> {
    SegmentHeader::whole(bytes).map(|header| header.version.get())
}

/// A header that says nothing but a format. A release that does not know it refuses the log.
pub fn format_marker(format: u32) -> [u8; SECTOR] {
    let header = SegmentHeader { magic: SEGMENT_MAGIC, ..SegmentHeader::new_zeroed() };
    zerocopy::transmute!(header.in_format(format))
}

/// Returns whether this program can read a segment of this format.
pub fn is_readable(format: u32) -> bool {
    format == format2::FORMAT || (FORMAT..=FORMAT_LEVEL_7).contains(&format)
}

/// The first sector of a segment. It is durable before the first frame of the segment is written.
/// All frames of earlier segments are durable before that. So a header proves that they were there.
#[derive(Clone, Copy, Debug, FromBytes, IntoBytes, Immutable, KnownLayout, Unaligned)]
#[repr(C)]
pub struct SegmentHeader {
    pub magic: [u8; 4],
    pub version: U32,
    pub cluster: U32,
    pub acceptor: U16,
    /// See [`LEVEL_2`].
    pub flags: U16,
    /// The use of the directory that the segment belongs to.
    pub epoch: U64,
    /// The number of the segment. A copy under another number does not pass for that one.
    pub number: U64,
    /// The length of the segment in bytes. It shows whether the end is missing.
    pub length: U64,
    /// The number of its first frame.
    pub first: U64,
    /// The check that seeds those of the first frame. 0 in the first segment.
    pub chain: U64,
    /// The length of the [summary](super::summary) that follows, in bytes. Frames begin behind it.
    pub summary: U64,
    /// What the sectors of its frames end with.
    pub stamp: Stamp,
    /// The stamp of the file's previous use. [`Stamp::NONE`]: the file was all zeros.
    pub stale: Stamp,
    pub unused: [u8; SEGMENT_UNUSED],
    /// The check of all other bytes.
    pub check: U64,
}

const SEGMENT_UNUSED: usize = SECTOR - 88;
const _: () = assert!(size_of::<SegmentHeader>() == SECTOR);

/// The segment is whole, and has this other version of the format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OtherVersion(pub u32);

/// Whose log it is, if these bytes begin with the whole header of segment `number`.
pub fn owner_of(bytes: &[u8], number: u64) -> Option<Owner> {
    SegmentHeader::read(bytes, number).ok()?.map(|header| header.owner())
}

impl SegmentHeader {
    /// The header of segment `number`, `length` bytes long, whose first frame is `first` and goes
    /// on `chain`. Between them stands a summary of `summary` bytes.
    pub fn new(
        owner: Owner,
        epoch: u64,
        (number, length): (u64, u64),
        (first, chain): (u64, u64),
        summary: u64,
    ) -> SegmentHeader {
        let mut header = SegmentHeader {
            magic: SEGMENT_MAGIC,
            version: FORMAT.into(),
            cluster: owner.cluster.into(),
            acceptor: owner.acceptor.into(),
            flags: 0.into(),
            epoch: epoch.into(),
            number: number.into(),
            length: length.into(),
            first: first.into(),
            chain: chain.into(),
            summary: summary.into(),
            stamp: Stamp::NONE,
            stale: Stamp::NONE,
            unused: [0; SEGMENT_UNUSED],
            check: 0.into(),
        };
        header.check = header.expected().into();
        header
    }

    /// The same header with another version.
    pub fn in_format(mut self, format: u32) -> SegmentHeader {
        self.version = format.into();
        self.check = self.expected().into();
        self
    }

    fn expected(&self) -> u64 {
        wire::checksum(0, &self.as_bytes()[..SECTOR - size_of::<U64>()])
    }

    /// The header at the front of `bytes`, of any segment and format, if it passes its check.
    pub(super) fn whole(bytes: &[u8]) -> Option<SegmentHeader> {
        let (header, _) = SegmentHeader::read_from_prefix(bytes).ok()?;
        (header.magic == SEGMENT_MAGIC && header.check.get() == header.expected()).then_some(header)
    }

    /// Reads the header of segment `number` from the front of `bytes`. `None`: there is no whole
    /// one.
    ///
    /// # Errors
    /// When the header is whole and has another version.
    pub fn read(bytes: &[u8], number: u64) -> Result<Option<SegmentHeader>, OtherVersion> {
        let Ok((header, _)) = SegmentHeader::read_from_prefix(bytes) else { return Ok(None) };
        match format_of(bytes) {
            Some(format) if !is_readable(format) => Err(OtherVersion(format)),
            Some(_) if header.number.get() == number && header.is_plausible() => Ok(Some(header)),
            _ => Ok(None),
        }
    }

    fn is_plausible(&self) -> bool {
        let least = self.summary.get().saturating_add(SECTOR as u64);
        (least..=LENGTH_MAX).contains(&self.length.get())
            && least.is_multiple_of(SECTOR as u64)
            && self.first.get() < NUMBER_MAX
            && self.stamp.fits(self.number.get())
    }

    /// Where the first frame begins, in bytes.
    pub fn frames_at(&self) -> usize {
        SECTOR + self.summary.get() as usize
    }

    /// The summary at its place in these bytes of the segment. `None`: it is not whole, or there is
    /// none.
    pub fn summary<'a>(&self, bytes: &'a [u8]) -> Option<&'a [u8]> {
        let bytes = bytes.get(SECTOR..self.frames_at())?;
        let header = FrameHeader::find(bytes, self.epoch.get()).filter(|frame| frame.stamp == self.stamp)?;
        let condition = header.records(bytes, |_, _| ()).ok()?;
        let whole = header.number.get() == 0 && condition.bodies == 0 && condition.padded;
        whole.then_some(bytes)
    }

    pub fn owner(&self) -> Owner {
        Owner { cluster: self.cluster.get(), acceptor: self.acceptor.get() }
    }
}
