//! Explains why a capture cannot be read, and what to do about it.

use super::LinkType;
use crate::text::printable;
use std::fmt;
use std::io;

/// How many bytes of a file are read to recognise its format.
pub const FIRST_BYTES: usize = 64;
/// How many of them an error message shows.
const SHOWN: usize = 8;

/// Why a capture, or the rest of it, cannot be read.
#[derive(Debug)]
pub enum CaptureError {
    /// Reading failed, or there is no data yet: see [`CaptureError::is_pending`].
    Io(io::Error),
    /// The file has no bytes. A capture has a header even without packets.
    Empty,
    /// The first bytes of a file that is no capture.
    NotACapture(heapless::Vec<u8, FIRST_BYTES>),
    /// The capture has frames of link types that we cannot read.
    Link {
        /// The link type of the first such frame.
        link: LinkType,
        /// How many such frames were skipped; 0 for a pcap file, whose frames all have one type.
        frames: u64,
    },
    /// The file ends within a record.
    Cut {
        /// Where it ends, bytes from its beginning.
        at: u64,
        /// Where the record begins, bytes from the beginning of the file.
        record_at: u64,
        /// How many bytes of the record are missing, at least.
        missing: usize,
    },
    /// A record is invalid. Nothing behind it was read.
    Damaged {
        /// Where the record begins, bytes from the beginning of the file.
        at: u64,
        /// What the record is instead of a valid one, for the end of a sentence.
        what: String,
    },
}

impl CaptureError {
    /// Whether the error only means that there is no data yet.
    pub fn is_pending(&self) -> bool {
        matches!(self, CaptureError::Io(error) if error.kind() == io::ErrorKind::WouldBlock)
    }

    pub(super) fn not_a_capture(first: &[u8]) -> CaptureError {
        CaptureError::NotACapture(first.iter().copied().take(FIRST_BYTES).collect())
    }
}

impl fmt::Display for CaptureError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CaptureError::Io(error) => write!(f, "cannot read: {error}"),
            CaptureError::Empty => f.write_str("empty; a capture has a header even when it holds no packets"),
            CaptureError::NotACapture(first) => {
                let shown = &first[..first.len().min(SHOWN)];
                write!(f, "not a capture: it begins with")?;
                shown.iter().try_for_each(|byte| write!(f, " {byte:02x}"))?;
                write!(
                    f,
                    " (\"{}\"). Accepted are pcap and pcapng, as tcpdump -w and tshark -w write them",
                    printable(shown.iter().map(|byte| char::from(*byte)))
                )?;
                hint(first).map_or(Ok(()), |hint| write!(f, ". {hint}"))
            }
            CaptureError::Link { link, frames } => {
                write!(f, "cannot read frames of link type {link}")?;
                if *frames > 0 {
                    write!(f, ", passed over {frames} of them")?;
                }
                f.write_str(". Supported are")?;
                for (index, link) in LinkType::supported().enumerate() {
                    write!(f, "{} {link}", if index == 0 { "" } else { "," })?;
                }
                Ok(())
            }
            CaptureError::Cut { at, record_at, missing } => {
                write!(f, "cut at byte {at}, in the middle of a record that begins at byte {record_at}: ")?;
                write!(f, "at least {missing} more bytes were to come")
            }
            CaptureError::Damaged { at, what } => {
                write!(f, "damaged: the record that begins at byte {at} is {what}; ")?;
                f.write_str("nothing from there on was read")
            }
        }
    }
}

impl std::error::Error for CaptureError {}

/// A guess at what the file is, and how to turn it into a capture.
fn hint(first: &[u8]) -> Option<String> {
    let compressed: [(&[u8], &str); 5] = [
        (b"\x1F\x8B", "gzip"),
        (b"\x28\xB5\x2F\xFD", "zstd"),
        (b"\xFD7zXZ", "xz"),
        (b"BZh", "bzip2"),
        (b"\x04\x22\x4D\x18", "lz4"),
    ];
    if let Some((_, tool)) = compressed.iter().find(|(magic, _)| first.starts_with(magic)) {
        return Some(format!("This one is compressed: {tool} -dc FILE | wire dump -"));
    }
    if first.starts_with(b"PK\x03\x04") {
        return Some("This one is a zip archive: unzip -p FILE | wire dump -".into());
    }
    if super::datagram::begins_as_ours(first) {
        return Some("This one begins like a packet of ours, without the capture around it".into());
    }
    if is_text(first) {
        return Some("This one is text: tcpdump and tshark print text unless they are given -w FILE".into());
    }
    Some("Many other formats can be converted: editcap -F pcapng FILE NEW_FILE".into())
}

/// Whether a text begins with these bytes. The last character may be incomplete.
fn is_text(first: &[u8]) -> bool {
    let whole = match std::str::from_utf8(first) {
        Ok(text) => text,
        Err(error) if error.error_len().is_none() => {
            std::str::from_utf8(&first[..error.valid_up_to()]).unwrap_or_default()
        }
        Err(_) => return false,
    };
    !whole.is_empty() && whole.chars().all(|character| !character.is_control() || character.is_whitespace())
}
