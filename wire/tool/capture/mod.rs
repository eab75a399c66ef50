//! Reads the datagrams of a cluster from a capture file, in one pass and constant memory.
//!
//! ```text
//! RecordReader ─► pcap | pcapng ─► Record ─► link ─► datagram ─► CapturedDatagram, or counted in SkippedFrames
//! buffer          file format      frame     type    IP, UDP, magic
//! ```
//!
//! A damaged file cannot cause a panic. Every length in it is checked before use, so memory stays
//! within [`RECORD_MAX`] and `pcapng::INTERFACES_MAX`.
//!
//! We do not use the crate pcap-parser. It hides I/O errors and the position of a cut, and holds
//! skipped blocks in memory. It misreads time resolutions in powers of two, time offsets in big
//! endian, and simple packets cut by a snap length.

mod datagram;
mod error;
mod gaps;
mod input;
mod link;
mod pcap;
mod pcapng;
#[cfg(test)]
pub(crate) mod samples;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod trace_tests;

pub use super::version5::TranslatedBodies;
pub use datagram::{CapturedDatagram, Cause, Note, Truncated};
pub use error::CaptureError;
pub use gaps::CaptureGaps;
pub(crate) use gaps::omits_packets;
pub use link::LinkType;
pub use wire::pcapng::Direction;

use datagram::Sorted;
use input::RecordReader;
use std::io::Read;

/// Bytes of the longest record. libpcap and Wireshark write at most 256 KiB for the link types we
/// read, so a longer record means that the file is damaged.
pub const RECORD_MAX: usize = 1 << 20;

/// An iterator over the datagrams of a capture that begin with our magic, in the order of the file.
///
/// It ends after the first error, unless the error only means that there is no data yet
/// ([`CaptureError::is_pending`]). Frames of unsupported link types are reported at the end,
/// because the other interfaces of a capture can still be read.
pub struct Capture<R> {
    input: RecordReader<R>,
    /// `None` until the first bytes are read.
    format: Option<FileFormat>,
    skipped: SkippedFrames,
    /// Frames read so far.
    frames: u64,
    unreadable: Option<CaptureError>,
    ended: bool,
}

/// How many frames of a capture contain no complete datagram of ours.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SkippedFrames {
    /// Frames without a datagram of ours: other protocols, IPv6, other programs.
    pub foreign: u64,
    /// IPv4 fragments of UDP datagrams: our first fragments, and all later ones, which do not show
    /// whose they are.
    pub fragments: u64,
    /// Frames that the capture cut: our datagrams, and frames cut too early to show whose they are.
    pub truncated: u64,
}

impl std::ops::Add for SkippedFrames {
    type Output = SkippedFrames;

    fn add(self, other: SkippedFrames) -> SkippedFrames {
        SkippedFrames {
            foreign: self.foreign + other.foreign,
            fragments: self.fragments + other.fragments,
            truncated: self.truncated + other.truncated,
        }
    }
}

impl<R: Read> Capture<R> {
    /// Reads nothing yet. `input` needs no buffer of its own.
    pub fn new(input: R) -> Capture<R> {
        let (input, skipped) = (RecordReader::new(input), SkippedFrames::default());
        Capture { input, format: None, skipped, frames: 0, unreadable: None, ended: false }
    }

    /// The input, for a caller that must know whether the file was replaced.
    pub(crate) fn reader(&mut self) -> &mut R {
        self.input.reader()
    }

    /// The frames skipped so far.
    pub fn skipped(&self) -> SkippedFrames {
        self.skipped
    }

    /// The gaps that the file has recorded so far. The pcap format cannot record any.
    pub fn gaps(&self) -> CaptureGaps {
        match &self.format {
            Some(FileFormat::PcapNg(pcapng)) => pcapng.gaps,
            _ => CaptureGaps::default(),
        }
    }

    /// The next datagram. It takes over the allocation of `spare`.
    pub fn next_with(&mut self, spare: &mut Vec<u8>) -> Option<Result<CapturedDatagram, CaptureError>> {
        if self.ended {
            return None;
        }
        let next = self.next_datagram(spare).transpose();
        match &next {
            Some(Ok(_)) => {}
            Some(Err(error)) if error.is_pending() => self.input.rewind(),
            _ => self.ended = true,
        }
        next
    }

    fn next_datagram(&mut self, spare: &mut Vec<u8>) -> Result<Option<CapturedDatagram>, CaptureError> {
        let format = match &mut self.format {
            Some(format) => format,
            none => none.insert(FileFormat::recognise(&mut self.input)?),
        };
        loop {
            let record = match format {
                FileFormat::Pcap(pcap) => pcap.next(&mut self.input)?,
                FileFormat::PcapNg(pcapng) => pcapng.next(&mut self.input)?,
            };
            let Some(record) = record else {
                return self.unreadable.take().map_or(Ok(None), Err);
            };
            self.frames += 1;
            if !record.link.is_supported() {
                let seen = self.unreadable.get_or_insert(CaptureError::Link { link: record.link, frames: 0 });
                if let CaptureError::Link { frames, .. } = seen {
                    *frames += 1;
                }
                continue;
            }
            match Sorted::from(&record, spare) {
                Sorted::Ours(mut datagram) => {
                    datagram.frame = self.frames;
                    match datagram.truncated.map(|truncated| truncated.cause) {
                        Some(Cause::Capture) => self.skipped.truncated += 1,
                        Some(Cause::Fragmentation) => self.skipped.fragments += 1,
                        None => {}
                    }
                    return Ok(Some(datagram));
                }
                Sorted::Foreign => self.skipped.foreign += 1,
                Sorted::Fragment => self.skipped.fragments += 1,
                Sorted::Cut => self.skipped.truncated += 1,
            }
        }
    }
}

impl<R: Read> Iterator for Capture<R> {
    type Item = Result<CapturedDatagram, CaptureError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.next_with(&mut Vec::new())
    }
}

enum FileFormat {
    Pcap(pcap::Pcap),
    PcapNg(pcapng::PcapNg),
}

impl FileFormat {
    fn recognise(input: &mut RecordReader<impl Read>) -> Result<FileFormat, CaptureError> {
        let first = input.peek(error::FIRST_BYTES)?;
        if first.is_empty() {
            Err(CaptureError::Empty)
        } else if first.starts_with(&wire::pcapng::SECTION.to_be_bytes()) {
            Ok(FileFormat::PcapNg(pcapng::PcapNg::default()))
        } else if pcap::Flavour::recognise(first).is_some() {
            pcap::Pcap::open(input).map(FileFormat::Pcap)
        } else {
            Err(CaptureError::not_a_capture(first))
        }
    }
}

/// The error text for a record longer than [`RECORD_MAX`].
fn too_long(kind: &str, length: usize) -> String {
    format!("{kind} of {length} bytes, more than the {RECORD_MAX} of any real one")
}

/// A captured frame.
struct Record<'a> {
    /// Since 1970, ns.
    time_ns: i64,
    link: LinkType,
    bytes: &'a [u8],
    /// How many bytes the capture cut off the end.
    missing: usize,
    note: Note,
}

/// The byte order of the numbers in a file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum ByteOrder {
    #[default]
    Little,
    Big,
}

impl ByteOrder {
    /// The number at offset `at`.
    ///
    /// # Panics
    /// If `bytes` is too short. The same holds for `u32` and `i64`.
    fn u16(self, bytes: &[u8], at: usize) -> u16 {
        u16::from_le_bytes(self.little(bytes, at))
    }

    fn u32(self, bytes: &[u8], at: usize) -> u32 {
        u32::from_le_bytes(self.little(bytes, at))
    }

    fn i64(self, bytes: &[u8], at: usize) -> i64 {
        i64::from_le_bytes(self.little(bytes, at))
    }

    /// The field at offset `at`, with its lowest byte first. The same reordering turns it back.
    fn little<const N: usize>(self, bytes: &[u8], at: usize) -> [u8; N] {
        let mut field = [0; N];
        field.copy_from_slice(&bytes[at..at + N]);
        if self == ByteOrder::Big {
            field.reverse();
        }
        field
    }
}
