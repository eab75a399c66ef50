//! Entries that release 0.1.0 stored, in the form that they have after the conversion of a log.
//!
//! Their header had 18 bytes, and an [`EntryHeader`](crate::EntryHeader) has 20. A full batch would
//! not fit a packet any more, and splitting it would renumber all instances. So a converted entry
//! keeps its length: it has the usual header, but with an entry number of 32 bits.
//!
//! The highest bit of `length` marks this form. No packet is that long, so the usual parser fails
//! first and pays nothing for it, and release 0.2.0 refuses such a batch.

use crate::layout::record;
use crate::{Entry, LISTED, MIGRATION};
use zerocopy::byteorder::big_endian::{U16, U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

/// The bit of [`Entry::ends`] that converted entries of the client [`MIGRATION`] have. For other
/// clients the same bit is [`DIGESTED`](crate::DIGESTED).
pub const CONVERTED: u16 = 1 << 14;
/// What a converted entry costs beside its bytes.
pub const OVERHEAD: usize = size_of::<ShortHeader>();
/// The bit of [`ShortHeader::length`] that tells it from the usual header.
#[doc(hidden)]
pub const SHORT: u16 = 1 << 15;

const _: () = assert!(crate::PACKET_MAX < CONVERTED as usize && size_of::<OriginalHeader>() == OVERHEAD);

/// The header of an entry in release 0.1.0.
#[derive(FromBytes, Immutable, KnownLayout, Unaligned)]
#[repr(C)]
struct OriginalHeader {
    client: U16,
    length: U16,
    incarnation: U64,
    number: [u8; 6],
}

record! {
    /// The header of a converted entry.
    pub struct ShortHeader: 18 bytes {
        /// The id of the client.
        pub client: U16,
        /// Bytes that follow, in the low 15 bits. The highest bit is set.
        pub length: U16,
        /// Newlines among them, in the low 14 bits. See [`CONVERTED`] for the next one.
        pub ends: U16,
        /// The number of the client's session.
        pub incarnation: U64 as Hex,
        /// Counts the entries of the session, from 0.
        pub number: U32,
    }
}

/// Converts a batch of release 0.1.0 in place. Returns `None` if it is malformed.
///
/// The result depends on nothing but the batch, so acceptors that convert on their own agree.
pub fn convert(mut batch: &mut [u8]) -> Option<()> {
    while !batch.is_empty() {
        let (original, rest) = OriginalHeader::read_from_prefix(batch).ok()?;
        let length = Some(original.length.get()).filter(|length| (1..CONVERTED).contains(length))?;
        let piece = rest.get(..length.into())?;
        // A log had at most 64 GiB, which is less than 2^32 entries. So an entry with a higher
        // number followed a gap in its session, and still does.
        let number = u32::try_from(crate::header::sequence(original.number)).unwrap_or(u32::MAX);
        let header = ShortHeader {
            client: original.client,
            length: (SHORT | length).into(),
            ends: ends(original.client.get(), piece).into(),
            incarnation: original.incarnation.get().max(1).into(), // session 0 is the leader's now
            number: number.into(),
        };
        batch[..OVERHEAD].copy_from_slice(header.as_bytes());
        batch = &mut batch[OVERHEAD + usize::from(length)..];
    }
    Some(())
}

/// [`Entry::ends`] for a piece of this client's stream.
#[doc(hidden)]
pub fn ends(client: u16, piece: &[u8]) -> u16 {
    marks(client) | memchr::memchr_iter(b'\n', piece).count() as u16
}

/// The two highest bits of [`Entry::ends`].
fn marks(client: u16) -> u16 {
    if client == MIGRATION { CONVERTED } else { 0 }
}

/// Returns whether these bytes of a batch begin with a converted entry.
#[inline]
pub fn is_converted(batch: &[u8]) -> bool {
    ShortHeader::ref_from_prefix(batch).is_ok_and(|(header, _)| header.length.get() & SHORT != 0)
}

/// Takes the converted entry at the front of `batch`, if there is one.
pub fn take_entry<'a>(batch: &mut &'a [u8]) -> Option<Entry<'a>> {
    let (header, after) = ShortHeader::ref_from_prefix(batch).ok()?;
    let (piece, rest) = after.split_at_checked(header.length.get().checked_sub(SHORT)?.into())?;
    let (client, incarnation, ends) = (header.client.get(), header.incarnation.get(), header.ends.get());
    if incarnation == 0 || ends & (LISTED | CONVERTED) != marks(client) {
        return None;
    }
    *batch = rest;
    Some(Entry { client, incarnation, number: header.number.get().into(), ends, piece })
}

impl Entry<'_> {
    /// Returns whether this is part of a command for the log. In release 0.1.0, [`MIGRATION`] was
    /// the id of an ordinary client.
    #[inline]
    pub fn is_migration(&self) -> bool {
        self.client == MIGRATION && self.ends & (LISTED | CONVERTED) != CONVERTED
    }
}
