//! A frame holds the records of one write.

use super::aligned::Aligned;
use super::index::{Contents, IndexBlock};
use super::medium::Features;
use super::record::{
    DECIDED, LogCheckpoint, LogMembership, LogRecord, PeerMark, PlaceBody, RECORD_LEN, RawRecord,
    RecordHeader, RecordKind, TRIMS, padded, parse, split,
};
use super::stamp::PAYLOAD;
use super::summary::Summary;
use super::{LogPosition, NUMBER_MAX, SECTOR, Stamp};
use wire::{Ballot, Batch};
use zerocopy::byteorder::big_endian::{U32, U64};
use zerocopy::{FromBytes, FromZeros, Immutable, IntoBytes, KnownLayout, Unaligned};

/// The first bytes of a frame.
pub const FRAME_MAGIC: [u8; 4] = *b"PXFR";
/// Fills the last sector of a frame. It is not zero, because a last sector with few bytes must not
/// look as if it had never been written.
const PADDING: u8 = 0xA5;
/// The length of a [`FrameHeader`] in bytes.
pub const FRAME_LEN: usize = 64;

/// Stands before the records of a frame. Its check needs no other frame, so recovery finds frames
/// after damage.
#[derive(Clone, Copy, Debug, FromBytes, IntoBytes, Immutable, KnownLayout, Unaligned)]
#[repr(C)]
pub struct FrameHeader {
    pub magic: [u8; 4],
    /// The length of the frame in bytes, with this header and the padding. A multiple of
    /// [`SECTOR`].
    pub length: U32,
    /// The use of the directory that the frame belongs to.
    pub epoch: U64,
    /// Counts the frames of an epoch, from 1.
    pub number: U64,
    /// The check of the last record of the frame before, or of its header if it has none. 0 for the
    /// first.
    pub chain: U64,
    /// The length of the records in bytes.
    pub used: U32,
    /// The number of records.
    pub records: U32,
    /// The number of sectors after the first that are zeros but for at most one byte, before the
    /// checks are filled in.
    pub blank: U32,
    /// How many of the records, at the end, only fill the last physical sector.
    pub fillers: U32,
    /// What each of its sectors ends with. A frame with stamps has no blank sectors and no fillers.
    pub stamp: Stamp,
    /// The check of the rest of the header, seeded with the epoch.
    pub check: U64,
}

const _: () = assert!(size_of::<FrameHeader>() == FRAME_LEN);

/// The condition of a frame whose headers are all whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Condition {
    /// The check of the last record, or of the header if there is no record.
    pub chain: u64,
    /// The number of records with a damaged body.
    pub bodies: u32,
    /// Whether all padding and all stamps are as they were written.
    pub padded: bool,
}

/// Collects the records for one frame.
#[derive(Clone, Debug)]
pub struct Frame {
    /// Space for the header, then the records. Their checks are still missing.
    bytes: Aligned,
    records: u32,
    fillers: u32,
    /// The stamp of its segment and its length there, if it gets stamps.
    stamped: Option<(Stamp, usize)>,
    features: Features,
    wanted: bool,
    contents: Contents,
    /// What the records say apart from batches.
    summary: Summary,
    /// The place of a [`LogRecord::Trimmed`]'s body, and its instance.
    trimmed: Option<(usize, u64)>,
}

/// The bytes that a frame holds before it must grow. Two sockets bring less in one turn.
const CAPACITY: usize = 4 << 20;

impl Default for Frame {
    fn default() -> Frame {
        Frame::with_capacity(CAPACITY)
    }
}

impl Frame {
    /// Makes an empty frame that holds `capacity` bytes before it must grow.
    pub fn with_capacity(capacity: usize) -> Frame {
        let mut bytes = Aligned::with_capacity(capacity);
        bytes.resize(FRAME_LEN, 0);
        Frame {
            bytes,
            records: 0,
            fillers: 0,
            stamped: None,
            features: Features::default(),
            wanted: false,
            contents: Contents::default(),
            summary: Summary::default(),
            trimmed: None,
        }
    }

    /// Returns whether the frame must be written: it has records, or [`Frame::mark`] was called.
    pub fn wanted(&self) -> bool {
        self.wanted
    }

    /// The number of records.
    pub fn records(&self) -> u32 {
        self.records
    }

    /// The length that the frame takes in a segment without stamps, in bytes.
    pub fn length(&self) -> usize {
        self.bytes.len().next_multiple_of(SECTOR)
    }

    /// The length that the frame takes in a segment with this stamp, in bytes.
    pub(super) fn length_with(&self, stamp: Stamp) -> usize {
        self.bytes.len().div_ceil(stamp.payload()) * SECTOR
    }

    /// Returns whether the frame fits into `room` bytes with one more record, whose body has `body`
    /// bytes.
    pub fn fits(&self, body: usize, room: u64) -> bool {
        (self.bytes.len() + padded(body)).next_multiple_of(SECTOR) as u64 <= room
    }

    /// Asks for a frame even without records. It proves that the one before was durable.
    pub fn mark(&mut self) {
        self.wanted = true;
    }

    pub fn promised(&mut self, ballot: Ballot) {
        self.summary.take(&LogRecord::Promised { ballot });
        self.push(RecordKind::Promised, 0, 0, ballot, &[]);
    }

    pub fn accepted(&mut self, instance: u64, ballot: Ballot, decided: bool, batch: Batch<'_>) {
        self.features = self.features.with(Features::of(batch));
        self.vote(instance, ballot, decided, batch.as_bytes());
    }

    /// Copies a [`LogRecord::Damaged`] from another log.
    pub(super) fn damaged(&mut self, instance: u64, ballot: Ballot, decided: bool) {
        self.vote(instance, ballot, decided, b"damaged"); // too short for a batch
    }

    fn vote(&mut self, instance: u64, ballot: Ballot, decided: bool, batch: &[u8]) {
        self.contents.add(instance, decided);
        self.summary.take(&LogRecord::Promised { ballot });
        let flags = if decided { DECIDED } else { 0 };
        self.push(RecordKind::Accepted, flags, instance, ballot, batch);
    }

    pub fn decided(&mut self, until: u64) {
        self.summary.take(&LogRecord::Decided { until });
        self.push(RecordKind::Decided, 0, until, Ballot::ZERO, &[]);
    }

    pub fn standing(&mut self, standing: &LogMembership) {
        self.summary.take(&LogRecord::Membership(standing.clone()));
        if let Some(list) = &standing.members {
            self.features.level = self.features.level.max(list.level());
        }
        self.push(RecordKind::Membership, 0, 0, Ballot::ZERO, &standing.body());
    }

    /// Another voter has come this far. Only a log of level 7 may say so.
    pub fn peer(&mut self, mark: &PeerMark) {
        self.summary.take(&LogRecord::Peer(*mark));
        self.features.level = self.features.level.max(wire::level::HISTORY);
        self.push(RecordKind::Peer, 0, mark.top, mark.promised, mark.body().as_bytes());
    }

    /// The acceptor forgets every instance below, all of them decided. The same frame must hold all
    /// else that the acceptor must not forget, because earlier frames may go.
    pub fn trimmed(&mut self, until: u64) {
        self.push(RecordKind::Trimmed, 0, until, Ballot::ZERO, &[0; size_of::<U64>()]);
        self.trimmed = Some((self.bytes.len() - size_of::<U64>(), until));
    }

    /// The log holds a checkpoint, and all of it is decided.
    pub fn checkpoint(&mut self, checkpoint: &LogCheckpoint) {
        self.summary.take(&LogRecord::Checkpoint(*checkpoint));
        let flags = if checkpoint.trims { TRIMS } else { 0 };
        self.push(RecordKind::Checkpoint, flags, checkpoint.at, Ballot::ZERO, checkpoint.body().as_bytes());
    }

    /// The log before `place` has only instances below `until`, all of them decided.
    pub(super) fn settled(&mut self, until: u64, place: LogPosition) {
        let body = PlaceBody { segment: place.segment.into(), offset: place.offset.into() };
        self.push(RecordKind::Settled, 0, until, Ballot::ZERO, body.as_bytes());
    }

    /// What a segment holds.
    pub(super) fn index(&mut self, segment: u64, blocks: &[IndexBlock]) {
        self.push(RecordKind::Index, 0, segment, Ballot::ZERO, blocks.as_bytes());
    }

    /// Says that only the frames below this number are durable. The record goes into the first sector, so that it
    /// survives whenever the header does.
    pub(super) fn note_overlap(&mut self, durable_until: u64) {
        assert!(self.trimmed.is_none(), "the place of a trim's body must not move");
        self.push(RecordKind::Overlap, 0, durable_until, Ballot::ZERO, &[]);
        self.bytes[FRAME_LEN..].rotate_right(RECORD_LEN);
    }

    /// The bytes that [`Frame::finish`] has returned.
    pub(super) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Extends the frame to `length` bytes, a multiple of [`SECTOR`], of a segment with this stamp. No
    /// record may follow.
    pub(super) fn fill(&mut self, length: u64, stamp: Stamp) {
        if stamp.is_some() {
            assert!(self.length_with(stamp) as u64 <= length, "the stamps must not push out a record");
            self.stamped = Some((stamp, length as usize));
            return;
        }
        // Without stamps, a reader accepts less than one sector of plain padding, so this adds records.
        let is_short = (self.length() as u64) < length;
        while is_short && (self.bytes.len() + RECORD_LEN) as u64 <= length {
            self.bytes.extend_from_slice(RecordHeader::filler().as_bytes());
            self.fillers += 1;
        }
    }

    /// What a program must know to read its batches.
    pub(super) fn features(&self) -> Features {
        self.features
    }

    /// Which instances it accepts.
    pub fn contents(&self) -> &Contents {
        &self.contents
    }

    /// Whether it has a record of the membership.
    #[inline]
    pub fn has_membership(&self) -> bool {
        self.summary.membership.is_some()
    }

    /// What its records say apart from batches.
    pub(super) fn summary(&self) -> &Summary {
        &self.summary
    }

    /// The instance below which it trims the log, if it does.
    pub(super) fn trims(&self) -> Option<u64> {
        self.trimmed.map(|(_, until)| until)
    }

    /// Notes which segments are needed from now on: this one and later ones.
    pub(super) fn needs(&mut self, segment: u64) {
        if let Some((at, until)) = self.trimmed {
            self.bytes[at..][..size_of::<U64>()].copy_from_slice(&segment.to_be_bytes());
            self.summary.take(&LogRecord::Trimmed { until, segment });
        }
    }

    fn push(&mut self, kind: RecordKind, flags: u8, instance: u64, ballot: Ballot, body: &[u8]) {
        let length = u16::try_from(body.len()).expect("a body is no longer than a packet");
        let header = RecordHeader {
            check: 0.into(),
            body_check: 0.into(),
            kind: kind as u8,
            flags,
            length: length.into(),
            reserved: 0.into(),
            instance: instance.into(),
            ballot: ballot.into(),
        };
        let end = self.bytes.len() + padded(body.len());
        self.bytes.extend_from_slice(header.as_bytes());
        self.bytes.extend_from_slice(body);
        self.bytes.resize(end, 0);
        self.records += 1;
        self.wanted = true;
    }

    /// Removes all records.
    #[inline]
    pub fn clear(&mut self) {
        self.bytes.truncate(FRAME_LEN);
        (self.records, self.wanted, self.trimmed) = (0, false, None);
        (self.fillers, self.stamped, self.features) = (0, None, Features::default());
        self.contents = Contents::default();
        self.summary.clear();
    }

    /// Fills in all checks. Returns the bytes to write, and the check that seeds those of the next
    /// frame.
    pub fn finish(&mut self, epoch: u64, number: u64, chain: u64) -> (&[u8], u64) {
        let used = self.bytes.len() - FRAME_LEN;
        let (stamp, length) = self.stamped.unwrap_or((Stamp::NONE, self.length()));
        self.bytes.resize(length, PADDING);
        let blank = self.bytes[SECTOR..].chunks(SECTOR).filter(|sector| !holds(2, sector));
        let blank = if stamp.is_some() { 0 } else { blank.count() as u32 };
        let mut header = FrameHeader {
            magic: FRAME_MAGIC,
            length: (self.bytes.len() as u32).into(),
            epoch: epoch.into(),
            number: number.into(),
            chain: chain.into(),
            used: (used as u32).into(),
            records: (self.records + self.fillers).into(),
            blank: blank.into(),
            fillers: self.fillers.into(),
            stamp,
            check: 0.into(),
        };
        header.check = header.expected(epoch).into();
        self.bytes[..FRAME_LEN].copy_from_slice(header.as_bytes());
        let mut chain = header.check.get();
        let mut rest = &mut self.bytes[FRAME_LEN..FRAME_LEN + used];
        while !rest.is_empty() {
            let (record, after) = RecordHeader::mut_from_prefix(rest).expect("records were pushed whole");
            let length = usize::from(record.length.get());
            record.body_check = wire::checksum(epoch, &after[..length]).into();
            chain = record.expected(chain);
            record.check = chain.into();
            rest = &mut rest[padded(length)..];
        }
        if stamp.is_some() {
            stamp.insert(&mut self.bytes);
        }
        (&self.bytes, chain)
    }
}

impl FrameHeader {
    fn expected(&self, epoch: u64) -> u64 {
        wire::checksum(epoch, &self.as_bytes()[..FRAME_LEN - size_of::<U64>()])
    }

    /// Returns the header at the front of `bytes`, if a frame of this epoch begins there.
    pub fn begins(bytes: &[u8], epoch: u64) -> Option<&FrameHeader> {
        let (header, _) = FrameHeader::ref_from_prefix(bytes).ok()?;
        let right = header.magic == FRAME_MAGIC
            && header.epoch.get() == epoch
            && header.number.get() < NUMBER_MAX
            && header.check.get() == header.expected(epoch);
        right.then_some(header)
    }

    /// The same, if the frame ends within `bytes`.
    pub fn find(bytes: &[u8], epoch: u64) -> Option<&FrameHeader> {
        FrameHeader::begins(bytes, epoch).filter(|header| header.ends_within(bytes.len()))
    }

    /// Returns whether the frame's length suits its records, and is at most `room` bytes.
    pub(super) fn ends_within(&self, room: usize) -> bool {
        let length = self.length.get() as usize;
        let least = (FRAME_LEN + self.used.get() as usize).div_ceil(self.stamp.payload()) * SECTOR;
        let most = if self.stamp.is_some() { room } else { room.min(least) };
        (least..=most).contains(&length) && length.is_multiple_of(SECTOR)
    }

    /// The frames below this number were durable when the write of this one began. `sector` is its first one.
    ///
    /// Those are all earlier frames, unless the first record names fewer. If that record is damaged, this claims
    /// too much, so that damage never passes for a power cut.
    pub fn durable_until(&self, sector: &[u8]) -> u64 {
        let first = split(&sector[FRAME_LEN..], self.epoch.get(), self.check.get());
        first.filter(|raw| raw.header.is_overlap()).map_or(self.number, |raw| raw.header.instance).get()
    }

    /// Returns whether the frame at the front of `bytes` was written only in part. The space must
    /// have been zeros before. In a torn frame more sectors are zeros than one damaged byte can
    /// explain.
    pub fn torn(&self, bytes: &[u8]) -> bool {
        let sectors = bytes[..self.length.get() as usize].chunks(SECTOR);
        sectors.filter(|sector| !holds(1, sector)).count() > self.blank.get() as usize
    }

    /// Hands out the records of the frame at the front of `bytes`, each with its offset.
    ///
    /// # Errors
    /// The offset of the first record whose header is damaged. Those before it were handed out.
    pub fn records(
        &self,
        bytes: &[u8],
        mut each: impl FnMut(usize, LogRecord<'_>),
    ) -> Result<Condition, usize> {
        self.walk(bytes, |at, raw| {
            let record = parse(raw)?;
            let damaged = record.is_damaged();
            each(at, record);
            Some(damaged)
        })
    }

    /// Like [`FrameHeader::records`], but `read` decodes each record. It returns whether the record
    /// is a damaged batch, or `None` if the record is lost.
    pub(super) fn walk(
        &self,
        bytes: &[u8],
        mut read: impl FnMut(usize, &RawRecord<'_>) -> Option<bool>,
    ) -> Result<Condition, usize> {
        let sectors = &bytes[..self.length.get() as usize];
        if !self.stamp.is_some() {
            return self.walk_plain(sectors, || self.torn(sectors), read);
        }
        let on_disk = |at: usize| at / PAYLOAD * SECTOR + at % PAYLOAD;
        let (plain, intact) = self.stamp.remove(sectors);
        let condition =
            self.walk_plain(&plain, || false, |at, raw| read(on_disk(at), raw)).map_err(on_disk)?;
        // A frame must have all its sectors, even those with only padding. Otherwise a stale one
        // would outlast the next use of the file.
        if !intact && condition.bodies == 0 && self.torn(sectors) {
            return Err(on_disk(FRAME_LEN + self.used.get() as usize));
        }
        Ok(Condition { padded: condition.padded && intact, ..condition })
    }

    /// Like [`FrameHeader::walk`], for exactly the bytes of a frame without its stamps.
    fn walk_plain(
        &self,
        bytes: &[u8],
        is_torn: impl FnOnce() -> bool,
        mut read: impl FnMut(usize, &RawRecord<'_>) -> Option<bool>,
    ) -> Result<Condition, usize> {
        let epoch = self.epoch.get();
        let end = FRAME_LEN + self.used.get() as usize;
        let (mut rest, padding) = (&bytes[FRAME_LEN..end], &bytes[end..]);
        let mut condition = Condition { chain: self.check.get(), bodies: 0, padded: true };
        for _ in self.fillers.get()..self.records.get() {
            let at = end - rest.len();
            let raw = split(rest, epoch, condition.chain).ok_or(at)?;
            if at > FRAME_LEN || !raw.header.is_overlap() {
                condition.bodies += u32::from(read(at, &raw).ok_or(at)?);
            }
            condition.padded &= raw.padded;
            (condition.chain, rest) = (raw.header.check.get(), raw.rest);
        }
        // Damage to fillers loses nothing, but a frame that lacks some was never durable.
        let filled = check_fillers(rest, epoch, &mut condition.chain);
        if rest.len() != self.fillers.get() as usize * RECORD_LEN || !filled && is_torn() {
            return Err(end - rest.len());
        }
        condition.padded &= filled && consists_of(PADDING, padding);
        Ok(condition)
    }
}

/// Advances `chain` over the fillers that `bytes` should hold. Returns whether it does hold them.
fn check_fillers(bytes: &[u8], epoch: u64, chain: &mut u64) -> bool {
    let mut filler = RecordHeader { body_check: wire::checksum(epoch, &[]).into(), ..RecordHeader::filler() };
    let mut whole = true;
    for found in bytes.chunks(RECORD_LEN) {
        *chain = filler.expected(*chain);
        filler.check = (*chain).into();
        whole &= found == filler.as_bytes();
    }
    whole
}

/// Returns whether the journal began to write a frame in this sector, which was zeros before. A
/// frame begins with at least three bytes that are not zero, even if one of them is damaged. Fewer
/// are damage to zeros.
pub fn begun(sector: &[u8]) -> bool {
    holds(3, sector)
}

/// Returns whether at least `count` bytes are not zero.
fn holds(count: usize, bytes: &[u8]) -> bool {
    !consists_of(0, bytes) && bytes.iter().filter(|byte| **byte != 0).nth(count - 1).is_some()
}

/// Returns whether all bytes are this one. It compares whole sectors, which is faster than single bytes.
pub fn consists_of(byte: u8, bytes: &[u8]) -> bool {
    let sector = [byte; SECTOR];
    bytes.chunks(SECTOR).all(|chunk| chunk == &sector[..chunk.len()])
}

/// An empty header to read into.
impl Default for FrameHeader {
    fn default() -> FrameHeader {
        FrameHeader::new_zeroed()
    }
}
