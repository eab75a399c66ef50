//! Reads a log from its first record to its end.
//!
//! What does it mean when no whole frame stands where the next one should begin?
//!
//! - The log continues in the next segment, if the header of that segment says so.
//! - The frame is damaged, if something proves that it was durable once. A later frame proves that
//!   unless their writes [overlapped](super::overlap), and a later segment that was used always does.
//!   The frame itself can prove it, too: none of its sectors is still zeros, as all sectors were at
//!   first in a [`SegmentView`].
//! - The rest of the log is lost, if the segment has its [closing mark](super::closing).
//! - Otherwise the log ends here.

use alloc::vec::Vec;

use super::closing::Closing;
use super::frame::{Condition, FrameHeader, begun};
use super::index::{Contents, LogIndex};
use super::medium::{Features, SegmentSource};
use super::report::{Damage, LogFault, LogPosition, Loss, OpenError, ScanReport};
use super::segment::{LEVEL_2, OtherVersion, SegmentHeader};
use super::view::SegmentView;
use super::{LogRecord, Owner, SECTOR, Stamp, format2};
use crate::pure_std::io;
use alloc::collections::BTreeMap;
use core::ops::Range;

/// The end of a log, where the next frame goes.
#[derive(Clone, Debug)]
pub struct LogEnd {
    pub place: LogPosition,
    /// The length of the segment in bytes.
    pub length: u64,
    /// Its file has a sector for a closing mark.
    pub is_closable: bool,
    pub stamp: Stamp,
    pub epoch: u64,
    /// The number of the next frame.
    pub number: u64,
    /// The check that seeds those of the next frame.
    pub chain: u64,
    /// The bytes after the end, from the first to the last that is not zero.
    pub remains: Range<u64>,
    /// A frame has a damaged body, and only the sector at this offset after the end tells it from a torn one.
    pub proof: Option<u64>,
    /// The header of the last segment, if that has no frame and its summary is not whole.
    pub unfinished: Option<SegmentHeader>,
    /// Of the segments that were read.
    pub index: LogIndex,
}

/// Reads a log, and calls `each` for every record in order. Returns a report and the end of the
/// log. The end is `None` when the log is new, or when its end cannot be read.
///
/// The scan continues after lost records, for people who look at a log. A caller that *acts* on the
/// records must check [`ScanReport::lost`] first.
///
/// # Errors
/// When the source or `each` fails, or when the log has another version or another owner than
/// `expected`. `None` accepts any owner.
pub fn scan(
    source: &mut impl SegmentSource,
    expected: Option<Owner>,
    each: &mut dyn FnMut(LogPosition, LogRecord<'_>) -> io::Result<()>,
) -> Result<(ScanReport, Option<LogEnd>), OpenError> {
    scan_from(source, expected, LogPosition::default(), each)
}

/// Like [`scan`], from this place on, where a frame begins. The log before it may be gone.
/// Unless that is the very beginning, it only samples segments that are known to be spares.
pub(super) fn scan_from(
    source: &mut impl SegmentSource,
    expected: Option<Owner>,
    from: LogPosition,
    each: &mut dyn FnMut(LogPosition, LogRecord<'_>) -> io::Result<()>,
) -> Result<(ScanReport, Option<LogEnd>), OpenError> {
    let mut numbers = source.segments()?;
    numbers.retain(|number| *number >= from.segment);
    let mut scan = Scan {
        source,
        numbers,
        expected,
        report: ScanReport::default(),
        damaged: BTreeMap::new(),
        begins: None,
        from,
        needed: from.segment,
        index: LogIndex::new(0),
        each,
    };
    let end = scan.run()?;
    // Only a record in the log itself can tell that segments before its beginning were not needed.
    if let Some(place) = scan.begins
        && place.segment > scan.needed
    {
        scan.find(place, LogFault::Lost(Loss::Missing));
    }
    Ok((scan.report, end))
}

/// The position where the next frame should begin.
struct Cursor {
    segment: SegmentView,
    closing: Closing,
    at: usize,
    /// The number of that frame.
    number: u64,
    chain: u64,
    /// The offset of the sector that proves the latest frame with a damaged body in this segment.
    proof: Option<usize>,
    /// Whether the summary of the segment stands right before, and is not whole.
    follows_broken_summary: bool,
}

/// The bytes at the position where a frame should begin.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Candidate {
    Frame(Condition, usize),
    /// A frame in which the header of a record is damaged, at this offset.
    Record(usize),
    Nothing,
}

/// Something of the log that stands after a position where no whole frame does.
struct Continuation {
    /// `None`: it is in the same segment.
    segment: Option<SegmentView>,
    /// Where the next frame begins, and the number and the chain that it has.
    at: usize,
    number: u64,
    chain: u64,
}

/// What shows that the frame at the cursor was durable once.
#[derive(Clone, Copy)]
enum Proof {
    /// The frame at this offset of the same segment began afterwards.
    Frame(usize),
    LaterSegment,
}

struct Scan<'a, S> {
    source: &'a mut S,
    numbers: Vec<u64>,
    expected: Option<Owner>,
    report: ScanReport,
    /// By instance: the places of its damaged bodies in `report.damage`.
    damaged: BTreeMap<u64, Vec<usize>>,
    /// Where the log begins, if that is not its first frame.
    begins: Option<LogPosition>,
    from: LogPosition,
    /// Segments below may be gone.
    needed: u64,
    index: LogIndex,
    each: &'a mut dyn FnMut(LogPosition, LogRecord<'_>) -> io::Result<()>,
}

impl<S: SegmentSource> Scan<'_, S> {
    fn run(&mut self) -> Result<Option<LogEnd>, OpenError> {
        let Some(mut cursor) = self.first()? else { return Ok(None) };
        loop {
            let (look, is_written) = self.look(&mut cursor)?;
            if let Candidate::Frame(condition, length) = look
                && condition.bodies == 0
            {
                self.deliver(&mut cursor, condition, length)?;
                continue;
            }
            let mut next = self.next(&mut cursor)?;
            if let Some(next) = next.take_if(|next| next.follows(&cursor)) {
                self.unused(&mut cursor.segment, cursor.at)?;
                cursor = self.go_on(cursor, next)?;
                continue;
            }
            let proof = self.find_proof(&mut cursor, next.as_ref())?;
            if proof.is_none() && !is_written {
                if self.lacks_successor(&cursor)? {
                    let place = LogPosition { segment: cursor.segment.number + 1, offset: 0 };
                    self.find(place, LogFault::Lost(Loss::End));
                    return Ok(None);
                }
                return self.end(cursor).map(Some);
            }
            // A running acceptor may have written both since the first look.
            cursor.segment.discard_buffer();
            if self.look(&mut cursor)?.0 != look {
                continue;
            }
            if let Candidate::Frame(condition, length) = look {
                self.deliver(&mut cursor, condition, length)?;
                let sector = if let Some(Proof::Frame(at)) = proof { at } else { cursor.at };
                cursor.proof = cursor.proof.max(Some(sector));
                continue;
            }
            self.lose(&cursor, look, next.as_ref().and_then(|next| next.segment.as_ref()));
            let Some(next) = next else { return Ok(None) };
            cursor = self.go_on(cursor, next)?;
        }
    }

    /// Finds the beginning of the log. `None`: there is none.
    fn first(&mut self) -> Result<Option<Cursor>, OpenError> {
        let mut unreadable = None;
        let mut before = Vec::new();
        for number in self.numbers.clone() {
            let mut segment = self.load(number)?;
            let Some(header) = segment.header else {
                if !segment.remains(self.source, 0)?.is_empty() {
                    unreadable.get_or_insert(LogPosition { segment: number, offset: 0 });
                }
                before.push(number);
                continue;
            };
            let place = LogPosition { segment: number, offset: 0 };
            if !before.is_empty() {
                let place = unreadable.unwrap_or(LogPosition { segment: before[0], offset: 0 });
                self.find(place, LogFault::Lost(Loss::SegmentHeader));
            } else if header.first.get() != 1 {
                self.begins = Some(place);
            }
            self.report.owner = Some(header.owner());
            self.report.epoch = header.epoch.get();
            let closing = self.enter(&segment)?;
            let (mut at, mut number, mut chain) =
                (header.frames_at(), header.first.get(), header.chain.get());
            let from = self.from.offset as usize;
            if from > at
                && let Some(frame) =
                    FrameHeader::begins(segment.bytes(self.source, from, SECTOR)?, self.report.epoch)
            {
                (at, number, chain) = (from, frame.number.get(), frame.chain.get());
            }
            let follows_broken_summary = self.follows_broken_summary(&mut segment, at)?;
            return Ok(Some(Cursor {
                segment,
                closing,
                at,
                number,
                chain,
                proof: None,
                follows_broken_summary,
            }));
        }
        if let Some(place) = unreadable {
            self.find(place, LogFault::Lost(Loss::SegmentHeader));
        } else if !self.is_unused()? {
            let segment = self.numbers.first().copied().unwrap_or(1);
            self.find(LogPosition { segment, offset: 0 }, LogFault::Lost(Loss::End));
        }
        Ok(None)
    }

    /// Whether a directory without any header is as its first start finds or leaves it. A file gets
    /// its name only when it has its length, and the second one is made after the first header.
    fn is_unused(&mut self) -> io::Result<bool> {
        let is_first_start = match self.numbers[..] {
            [] => true,
            [1] => self.source.length(1)? > 0,
            _ => false,
        };
        Ok(is_first_start && !self.source.has_held_log())
    }

    /// Whether the log went on behind a segment that nothing readable follows.
    fn lacks_successor(&mut self, cursor: &Cursor) -> io::Result<bool> {
        let number = cursor.segment.number;
        Ok(match (cursor.closing, self.after(number).first()) {
            (Closing::Closed, _) => true,
            (Closing::Open, _) | (_, None) => false,
            (_, Some(&next)) => next > number + 1 || self.source.length(next)? == 0,
        })
    }

    /// Loads a segment behind the cursor. Returns whether it may be the next one of the log.
    fn load_later(&mut self, cursor: &Cursor, number: u64) -> Result<(SegmentView, bool), OpenError> {
        let mut segment = self.load(number)?;
        let may_follow = cursor.closing != Closing::Open && number == cursor.segment.number + 1;
        if self.from != LogPosition::default() && !may_follow {
            segment.skip_if_unused(self.source)?;
        }
        Ok((segment, may_follow))
    }

    fn load(&mut self, number: u64) -> Result<SegmentView, OpenError> {
        let length = self.source.length(number)?;
        let mut segment = SegmentView::open(self.source, number, length)?;
        let header = SegmentHeader::read(&segment.front, number)
            .map_err(|OtherVersion(found)| OpenError::Version { found })?;
        if let (Some(header), Some(expected)) = (&header, self.expected)
            && header.owner() != expected
        {
            return Err(OpenError::Foreign { found: header.owner(), expected });
        }
        // A spare can only follow the log. Without a log it shows that one was lost.
        if self.report.segments > 0 {
            segment.find_previous_use(self.source, self.report.epoch, self.needed.max(self.numbers[0]))?;
        }
        Ok(segment)
    }

    fn go_on(&mut self, cursor: Cursor, next: Continuation) -> io::Result<Cursor> {
        let Continuation { segment, at, number, chain } = next;
        let Some(mut segment) = segment else {
            return Ok(Cursor { at, number, chain, follows_broken_summary: false, ..cursor });
        };
        let closing = self.enter(&segment)?;
        let follows_broken_summary = self.follows_broken_summary(&mut segment, at)?;
        Ok(Cursor { segment, closing, at, number, chain, proof: None, follows_broken_summary })
    }

    fn follows_broken_summary(&mut self, segment: &mut SegmentView, at: usize) -> io::Result<bool> {
        match segment.header.filter(|header| at == header.frames_at() && at > SECTOR) {
            Some(header) => Ok(header.summary(segment.bytes(self.source, 0, at)?).is_none()),
            None => Ok(false),
        }
    }

    /// Returns what stands at the cursor, and whether its own sectors show that it was written whole.
    fn look(&mut self, cursor: &mut Cursor) -> io::Result<(Candidate, bool)> {
        let found = cursor.segment.frame(self.source, cursor.at, self.report.epoch)?;
        let is_next =
            |header: &FrameHeader| (header.number.get(), header.chain.get()) == (cursor.number, cursor.chain);
        let Some((header, bytes)) = found.filter(|(header, _)| is_next(header)) else {
            return Ok((Candidate::Nothing, begun(cursor.segment.bytes(self.source, cursor.at, SECTOR)?)));
        };
        Ok(match records(self.report.format, &header, bytes, |_, _| ()) {
            Ok(condition) => {
                (Candidate::Frame(condition, bytes.len()), condition.bodies == 0 || !header.torn(bytes))
            }
            Err(at) => (Candidate::Record(at), !header.torn(bytes)),
        })
    }

    /// Begins to read a segment. Its mark is read first, because a running acceptor writes it last.
    fn enter(&mut self, segment: &SegmentView) -> io::Result<Closing> {
        if self.report.segments == 0 {
            self.index = LogIndex::new(segment.length as u64);
        }
        self.index.begin(segment.number);
        self.report.segments += 1;
        self.report.level_2 |= segment.header.is_some_and(|header| header.flags.get() & LEVEL_2 != 0);
        self.report.format = segment.header.map_or(self.report.format, |header| header.version.get());
        self.report.level = self.report.level.max(Features::level_of(self.report.format));
        let Some(header) = &segment.header else { return Ok(Closing::Unsupported) };
        let end = LogPosition { segment: segment.number, offset: segment.length as u64 };
        if header.length.get() > end.offset {
            self.find(end, LogFault::Lost(Loss::Shorter { length: header.length.get() }));
        }
        let closing = Closing::read(self.source, header, segment.file_length)?;
        if closing == Closing::Damaged {
            self.find(end, LogFault::Unused { bytes: SECTOR as u64 });
        }
        Ok(closing)
    }

    /// Hands out the records of a frame, and moves past it.
    fn deliver(&mut self, cursor: &mut Cursor, condition: Condition, length: usize) -> io::Result<()> {
        let place = cursor.place();
        let bytes = cursor.segment.bytes(self.source, cursor.at, length)?; // still in the buffer
        let header = FrameHeader::find(bytes, self.report.epoch).expect("it was looked at before");
        // If the records end with zeros, they are whole even though the last sector was never written.
        if !condition.padded && !header.torn(bytes) {
            self.find(place, LogFault::Padding);
        }
        // The summary was durable before the first frame.
        if core::mem::take(&mut cursor.follows_broken_summary) {
            self.find(LogPosition { offset: SECTOR as u64, ..place }, LogFault::Summary);
        }
        let mut contents = Contents::default();
        let mut taken = Ok(());
        let result = records(self.report.format, header, bytes, |at, record| {
            if taken.is_err() {
                return;
            }
            let place = LogPosition { offset: place.offset + at as u64, ..place };
            self.report.records += 1;
            self.note(place, &record);
            if let LogRecord::Accepted { batch, .. } = record {
                let features = Features::of(batch);
                self.report.level_2 |= features.level_2;
                self.report.level = self.report.level.max(features.level);
            }
            contents.note(&record);
            taken = (self.each)(place, record);
        });
        taken?;
        assert_eq!(result, Ok(condition), "the same bytes say the same twice");
        self.index.add(place, length as u64, &contents);
        self.report.frames += 1;
        self.report.bytes += length as u64;
        cursor.at += length;
        cursor.number += 1;
        cursor.chain = condition.chain;
        Ok(())
    }

    /// Notes damaged bodies, and the later records that repair them.
    fn note(&mut self, place: LogPosition, record: &LogRecord<'_>) {
        match *record {
            LogRecord::Damaged { instance, ballot, decided } => {
                self.damaged.entry(instance).or_default().push(self.report.damage.len());
                self.find(place, LogFault::Body { instance, ballot, decided, repaired: false });
            }
            LogRecord::Trimmed { segment, .. } => self.needed = self.needed.max(segment),
            LogRecord::Accepted { instance, .. } if !self.damaged.is_empty() => {
                for index in self.damaged.remove(&instance).into_iter().flatten() {
                    if let LogFault::Body { repaired, .. } = &mut self.report.damage[index].what {
                        *repaired = true;
                    }
                }
            }
            _ => {}
        }
    }

    /// Finds the first part of the log after `cursor`, where no whole frame stands.
    fn next(&mut self, cursor: &mut Cursor) -> Result<Option<Continuation>, OpenError> {
        if let Some(next) = self.frame_behind(&mut cursor.segment, cursor.at + SECTOR, cursor.number + 1)? {
            return Ok(Some(next));
        }
        self.later_segment(cursor)
    }

    /// Looks for a proof of the frame at the cursor, from `next` on.
    fn find_proof(
        &mut self,
        cursor: &mut Cursor,
        next: Option<&Continuation>,
    ) -> Result<Option<Proof>, OpenError> {
        let Some(&Continuation { segment: None, at: from, .. }) = next else {
            return Ok(next.map(|_| Proof::LaterSegment));
        };
        let (epoch, number) = (self.report.epoch, cursor.number);
        let frame = cursor.segment.find(self.source, from, |at, sector| {
            (FrameHeader::begins(sector, epoch)?.durable_until(sector) > number).then_some(Proof::Frame(at))
        })?;
        if frame.is_some() {
            return Ok(frame);
        }
        Ok(self.later_segment(cursor)?.map(|_| Proof::LaterSegment))
    }

    /// Finds the first segment after that of `cursor` that was used.
    fn later_segment(&mut self, cursor: &Cursor) -> Result<Option<Continuation>, OpenError> {
        let epoch = self.report.epoch;
        for number in self.after(cursor.segment.number) {
            let (mut segment, may_follow) = self.load_later(cursor, number)?;
            match segment.header {
                Some(header) if header.epoch.get() != epoch => {
                    let place = LogPosition { segment: number, offset: 0 };
                    self.find(place, LogFault::Lost(Loss::OtherEpoch));
                }
                Some(header) if header.first.get() >= cursor.number => {
                    let (number, chain) = (header.first.get(), header.chain.get());
                    let at = header.frames_at();
                    return Ok(Some(Continuation { segment: Some(segment), at, number, chain }));
                }
                // The header is damaged, or the segment was not used yet. A header is durable
                // before the first frame, so anything behind it proves damage, even if no frame is
                // whole. In a segment that is known to be a spare, such damage costs nothing.
                _ => {
                    let mut next = self.frame_behind(&mut segment, SECTOR, cursor.number)?;
                    let is_spare = !may_follow && segment.header.is_none();
                    if next.is_none() && !is_spare && self.was_used(&mut segment)? {
                        next = Some(Continuation {
                            segment: None,
                            at: segment.length,
                            number: cursor.number,
                            chain: 0,
                        });
                    }
                    if let Some(next) = next {
                        segment.header = None;
                        return Ok(Some(Continuation { segment: Some(segment), ..next }));
                    }
                }
            }
        }
        Ok(None)
    }

    /// Finds the first frame from `from` on whose number is at least `number`.
    fn frame_behind(
        &mut self,
        segment: &mut SegmentView,
        from: usize,
        number: u64,
    ) -> io::Result<Option<Continuation>> {
        let (epoch, length) = (self.report.epoch, segment.length);
        segment.find(self.source, from, |at, sector| {
            let header =
                FrameHeader::begins(sector, epoch).filter(|header| header.ends_within(length - at))?;
            let (found, chain) = (header.number.get(), header.chain.get());
            (found >= number).then_some(Continuation { segment: None, at, number: found, chain })
        })
    }

    /// Returns whether the journal wrote anything behind the header. A spare that still has its old
    /// header may also have old damage, so there only the new stamp counts.
    fn was_used(&mut self, segment: &mut SegmentView) -> io::Result<bool> {
        let stamp = segment.has_stale_header.then(|| segment.stale.next(segment.number));
        let is_used = |sector: &[u8]| stamp.map_or_else(|| begun(sector), |stamp| stamp.is_on(sector));
        Ok(segment.find(self.source, SECTOR, |_, sector| is_used(sector).then_some(()))?.is_some())
    }

    fn after(&self, segment: u64) -> Vec<u64> {
        self.numbers.iter().copied().filter(|number| *number > segment).collect()
    }

    /// Reports what is lost between `cursor` and the next segment that can be read, if it reaches so
    /// far.
    fn lose(&mut self, cursor: &Cursor, look: Candidate, next: Option<&SegmentView>) {
        let next = next.unwrap_or(&cursor.segment);
        let (here, there) = (cursor.segment.number, next.number);
        let beginning = LogPosition { segment: there, offset: 0 };
        let (place, loss) = match look {
            Candidate::Record(at) => {
                let offset = (cursor.at + at) as u64;
                (LogPosition { offset, ..cursor.place() }, Loss::Record)
            }
            _ if there > here + 1 && !self.numbers.contains(&(here + 1)) => (beginning, Loss::Missing),
            _ if there > here && next.header.is_none() => (beginning, Loss::SegmentHeader),
            _ => (cursor.place(), Loss::Frame { number: cursor.number }),
        };
        self.find(place, LogFault::Lost(loss));
    }

    fn end(&mut self, mut cursor: Cursor) -> Result<LogEnd, OpenError> {
        let remains = cursor.segment.remains(self.source, cursor.at)?;
        if !remains.is_empty() {
            let bytes = remains.end - cursor.at as u64;
            self.find(cursor.place(), LogFault::TornTail { bytes });
        }
        for number in self.after(cursor.segment.number) {
            let (mut segment, _) = self.load_later(&cursor, number)?;
            self.unused(&mut segment, 0)?;
        }
        Ok(LogEnd {
            place: cursor.place(),
            length: cursor.segment.length as u64,
            is_closable: cursor.closing != Closing::Unsupported,
            stamp: cursor.segment.header.map_or(Stamp::NONE, |header| header.stamp),
            epoch: self.report.epoch,
            number: cursor.number,
            chain: cursor.chain,
            remains,
            proof: cursor.proof.filter(|proof| *proof >= cursor.at).map(|proof| proof as u64),
            unfinished: cursor.segment.header.filter(|_| cursor.follows_broken_summary),
            index: core::mem::replace(&mut self.index, LogIndex::new(0)),
        })
    }

    /// Reports bytes from `at` on that are not zero, as they should be.
    fn unused(&mut self, segment: &mut SegmentView, at: usize) -> io::Result<()> {
        let remains = segment.remains(self.source, at)?;
        if !remains.is_empty() {
            let place = LogPosition { segment: segment.number, offset: remains.start };
            self.find(place, LogFault::Unused { bytes: remains.end - remains.start });
        }
        Ok(())
    }

    fn find(&mut self, place: LogPosition, what: LogFault) {
        let damage = Damage { place, what };
        // The scan passes the same place once for each damaged body before it.
        if matches!(damage.what, LogFault::Lost(_)) && self.report.damage.contains(&damage) {
            return;
        }
        self.report.damage.push(damage);
    }
}

/// [`FrameHeader::records`], in a segment of this format.
fn records(
    format: u32,
    header: &FrameHeader,
    bytes: &[u8],
    each: impl FnMut(usize, LogRecord<'_>),
) -> Result<Condition, usize> {
    if format == format2::FORMAT {
        format2::records(header, bytes, each)
    } else {
        header.records(bytes, each)
    }
}

impl Continuation {
    /// Whether this is the next segment, and nothing is missing in between.
    fn follows(&self, cursor: &Cursor) -> bool {
        let next =
            |segment: &SegmentView| segment.header.is_some() && segment.number == cursor.segment.number + 1;
        self.segment.as_ref().is_some_and(next) && (self.number, self.chain) == (cursor.number, cursor.chain)
    }
}

impl Cursor {
    fn place(&self) -> LogPosition {
        LogPosition { segment: self.segment.number, offset: self.at as u64 }
    }
}
