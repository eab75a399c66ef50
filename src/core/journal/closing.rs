//! The closing mark of a segment says that the log continues in the next one.
//!
//! Without it, a newest segment that is missing or zeroed would look like a spare, and the acceptor
//! would vote as if it remembered everything. The journal writes the mark after the next header is
//! durable, and before any frame there. So a marked segment is never the last one, and no packet
//! depends on what follows an unmarked one.
//!
//! The mark takes the last physical sector of the file, behind the length that the header names.
//! Older releases stop reading at that length, so the mark needs no new format.

use super::SECTOR;
use super::frame::consists_of;
use super::medium::SegmentSource;
use super::segment::SegmentHeader;
use crate::pure_std::io;

const MAGIC: [u8; 4] = *b"PXCL";

/// What a segment says about the next one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Closing {
    /// The next segment has no frame.
    Open,
    /// The next segment has had a header.
    Closed,
    /// The sector of the mark holds something else.
    Damaged,
    /// The file has no sector for a mark, as in segments that release 0.5.0 or an older one began.
    Unsupported,
}

impl Closing {
    /// Reads the mark of the segment with this header, whose file has `file_length` bytes.
    pub(super) fn read(
        source: &mut impl SegmentSource,
        header: &SegmentHeader,
        file_length: u64,
    ) -> io::Result<Closing> {
        let (segment, offset, mut sector) = (header.number.get(), header.length.get(), [0; SECTOR]);
        if file_length < offset + SECTOR as u64 {
            return Ok(Closing::Unsupported);
        }
        source.read_at(segment, offset, &mut sector)?;
        if sector == closing_mark(header.epoch.get(), segment) {
            return Ok(Closing::Closed);
        }
        if header.stale.is_some() {
            header.stale.hide(&mut sector);
        }
        Ok(if consists_of(0, &sector) { Closing::Open } else { Closing::Damaged })
    }
}

/// The sector that closes this segment.
pub(super) fn closing_mark(epoch: u64, segment: u64) -> [u8; SECTOR] {
    let fields = [&MAGIC[..], &epoch.to_be_bytes(), &segment.to_be_bytes()].concat();
    let mut sector = [0; SECTOR];
    sector[..fields.len()].copy_from_slice(&fields);
    sector[SECTOR - size_of::<u64>()..].copy_from_slice(&wire::checksum(epoch, &fields).to_be_bytes());
    sector
}
