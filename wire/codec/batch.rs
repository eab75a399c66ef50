//! Batches: what one instance decides.
//!
//! A batch is a sequence of entries, each a numbered piece of one session's stream. An empty batch
//! is a no-op. A session is one start of a client. Its stream is its values, with a newline behind
//! each. The client cuts the stream into entries, at any byte. So a value may straddle two entries,
//! and an entry may carry many values.
//!
//! A value may have any bytes. If it may have newlines, its entries list where values end. So lines
//! cost no more than their bytes, and either kind can be printed as it lies in the packet.

use crate::control::{self, CONTROL, Control};
use crate::layout::record;
use crate::{MemberList, converted, level};
use core::fmt;
use zerocopy::FromBytes;
use zerocopy::byteorder::big_endian::{U16, U64};

/// The session of an entry that no client submitted. It is a piece of a checkpoint: what the log
/// amounts to up to some instance, written by the leader. Its number counts the pieces.
pub const CHECKPOINT: u64 = 0;

/// The id that `paxos migrate` has among the clients. Its values are commands for the log, and learners
/// do not print them.
pub const MIGRATION: u16 = u16::MAX;

/// What an entry costs beside its bytes.
pub const ENTRY_OVERHEAD: usize = size_of::<EntryHeader>();

record! {
    /// What stands before each entry's bytes in a batch.
    pub struct EntryHeader: 20 bytes {
        /// The id of the client.
        pub client: U16,
        /// Bytes that follow.
        pub length: U16,
        /// Values that end here, in the low 14 bits. If the highest bit is not set, a newline stands at
        /// each end, and nowhere else. If it is set, values can have newlines, and the last 2 bytes for
        /// each value are the list of their ends. From 0xff00 on it marks a control entry, whose type is
        /// the low byte. Otherwise bit 14 says that 8 bytes with a digest of the client's input come last.
        pub ends: U16,
        /// The number of the client's session, see `Submit`. 0: the entry is a piece of a checkpoint,
        /// which the leader wrote.
        pub incarnation: U64 as Hex,
        /// Counts the entries of the session, from 0; 48 bits.
        pub number: [u8; 6] as Number,
    }
}

const _: () = assert!(ENTRY_OVERHEAD == 20);

/// The bit of [`EntryHeader::ends`] that tells that the ends are listed.
pub const LISTED: u16 = 1 << 15;
/// The bit of [`EntryHeader::ends`] that announces an [input digest](Entry::input_digest), from level 2 on.
pub const DIGESTED: u16 = 1 << 14;
// However short they are, no packet has more values.
const _: () = assert!(crate::PACKET_MAX < DIGESTED as usize);

impl EntryHeader {
    /// Of an entry in which no value ends.
    ///
    /// # Panics
    /// When `length` is more than 65,535, or `number` takes more than 48 bits.
    #[inline]
    pub fn new(client: u16, incarnation: u64, number: u64, length: usize) -> EntryHeader {
        assert!(number < 1 << 48);
        let length = u16::try_from(length).expect("an entry is no longer than a packet");
        EntryHeader {
            client: client.into(),
            length: length.into(),
            ends: 0.into(),
            incarnation: incarnation.into(),
            number: crate::header::sequence_field(number),
        }
    }

    /// # Panics
    /// As [`EntryHeader::new`].
    #[inline]
    pub fn of(entry: &Entry<'_>) -> EntryHeader {
        let new = EntryHeader::new(entry.client, entry.incarnation, entry.number, entry.piece.len());
        EntryHeader { ends: entry.ends.into(), ..new }
    }

    /// Decodes the 48 bits of the field `number`.
    #[inline]
    pub fn number(&self) -> u64 {
        crate::header::sequence(self.number)
    }
}

/// One entry of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry<'a> {
    /// The id of the client that submitted it.
    pub client: u16,
    /// The number of its session. A later session of the client has a larger one.
    pub incarnation: u64,
    /// Its place in the session, from 0. Learners deliver the entries of a session in this order.
    pub number: u64,
    /// How it tells where values end: see [`EntryHeader::ends`].
    pub ends: u16,
    /// A piece of the session's stream, and the list of ends, if there is one.
    pub piece: &'a [u8],
}

impl<'a> Entry<'a> {
    /// The piece of the session's stream, and where values end in it, if that is listed. `None`: each
    /// newline ends a value.
    #[inline(always)] // a call would need the entry in memory
    fn parts(&self) -> (&'a [u8], Option<&'a [U16]>) {
        if self.ends & LISTED == 0 {
            return (self.split_digest().0, None);
        }
        if self.ends >= CONTROL {
            return (&[], Some(&[]));
        }
        let listed = <[U16]>::ref_from_suffix_with_elems(self.split_digest().0, self.count().into());
        let (bytes, ends) = listed.expect("entries are checked when they are parsed");
        (bytes, Some(ends))
    }

    /// The client's running hash of its input, if the entry carries one. `--resume` compares it.
    #[inline]
    pub fn input_digest(&self) -> Option<u64> {
        self.split_digest().1
    }

    #[inline]
    fn split_digest(&self) -> (&'a [u8], Option<u64>) {
        // In the unlisted entries of this client the bit is `converted::CONVERTED`.
        let has_digest = self.ends & DIGESTED != 0
            && self.ends < CONTROL
            && (self.client != MIGRATION || self.ends & LISTED != 0);
        match self.piece.split_last_chunk() {
            Some((piece, digest)) if has_digest => (piece, Some(u64::from_be_bytes(*digest))),
            _ => (self.piece, None),
        }
    }

    /// How many values end in this entry, as its client says.
    #[inline]
    pub fn count(&self) -> u16 {
        if self.ends >= CONTROL { 0 } else { self.ends & !(LISTED | DIGESTED) }
    }

    /// The piece of the session's stream.
    #[inline]
    pub fn bytes(&self) -> &'a [u8] {
        self.parts().0
    }

    /// How many of the bytes belong to values that end in this entry, with the newlines behind them.
    /// The rest begins a value, or goes on with one.
    #[inline]
    pub fn whole(&self) -> usize {
        match self.parts() {
            (bytes, None) => memchr::memrchr(b'\n', bytes).map_or(0, |last| last + 1),
            (_, Some(ends)) => ends.last().map_or(0, |last| last.get().into()),
        }
    }

    /// The values that end in this entry, without the newlines behind them. The first one may have
    /// begun in an earlier entry.
    #[inline]
    pub fn values(&self) -> Values<'a> {
        let (rest, ends) = self.parts();
        Values { rest, ends: ends.map(<[U16]>::iter), at: 0 }
    }

    /// Whether there is a piece of a stream, or a list. The list must be in order and name newlines.
    #[inline]
    pub(crate) fn is_well_formed(&self) -> bool {
        if self.ends >= CONTROL {
            return false;
        }
        let (piece, _) = self.split_digest();
        if self.ends & LISTED == 0 {
            return !piece.is_empty();
        }
        let Ok((bytes, ends)) = <[U16]>::ref_from_suffix_with_elems(piece, self.count().into()) else {
            return false;
        };
        let mut before = 0;
        ends.iter().all(|end| {
            let end = usize::from(end.get());
            core::mem::replace(&mut before, end) < end && bytes.get(end - 1) == Some(&b'\n')
        })
    }
}

/// The values that end in an entry.
#[derive(Clone, Debug)]
pub struct Values<'a> {
    rest: &'a [u8],
    /// The listed ends that are left.
    ends: Option<core::slice::Iter<'a, U16>>,
    /// Where the rest begins in the entry.
    at: usize,
}

impl<'a> Values<'a> {
    /// The bytes of the entry from the next value on.
    #[inline]
    pub fn rest(&self) -> &'a [u8] {
        self.rest
    }
}

impl<'a> Iterator for Values<'a> {
    type Item = &'a [u8];

    #[inline(always)]
    fn next(&mut self) -> Option<&'a [u8]> {
        let length = match &mut self.ends {
            None => memchr::memchr(b'\n', self.rest)?,
            Some(ends) => usize::from(ends.next()?.get()) - 1 - self.at,
        };
        let (value, rest) = self.rest.split_at(length);
        (self.rest, self.at) = (&rest[1..], self.at + length + 1);
        Some(value)
    }
}

/// The checked bytes of a batch: a whole number of well-formed entries.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Batch<'a>(&'a [u8]);

impl<'a> Batch<'a> {
    /// The batch that decides nothing.
    pub const NOOP: Batch<'static> = Batch(&[]);

    /// `None` when the bytes are not a whole number of entries.
    #[inline]
    pub fn parse(bytes: &'a [u8]) -> Option<Batch<'a>> {
        let mut entries = Entries(bytes);
        if Batch(bytes).level() > level::stored::BASE {
            entries.next().filter(|entry| control::is_well_formed(entry) || MemberList::is_entry(entry))?;
        }
        while !entries.0.is_empty() {
            entries.next().filter(Entry::is_well_formed)?;
        }
        Some(Batch(bytes))
    }

    /// Takes bytes that [`Batch::parse`] has accepted before. With others the entries may panic.
    #[inline]
    pub fn again(bytes: &'a [u8]) -> Batch<'a> {
        debug_assert!(Batch::parse(bytes).is_some());
        Batch(bytes)
    }

    /// The protocol level that a program needs to read it.
    #[inline]
    pub fn level(self) -> u8 {
        match EntryHeader::ref_from_prefix(self.0) {
            Ok((first, fields)) if first.ends.get() >= CONTROL => control::level_of(first.ends.get(), fields),
            _ => level::stored::BASE,
        }
    }

    /// The control entry with which it begins, if it has one.
    pub fn control(self) -> Option<Control> {
        Control::of(&self.entries().next()?)
    }

    /// The member list with which it begins, if it has one.
    pub fn members(self) -> Option<MemberList> {
        MemberList::of(&self.entries().next()?)
    }

    /// In the order in which learners deliver them.
    #[inline]
    pub fn entries(self) -> Entries<'a> {
        Entries(self.0)
    }

    /// The bytes as 2a and value packets carry them, with the header of each entry.
    #[inline]
    pub fn as_bytes(self) -> &'a [u8] {
        self.0
    }

    /// Whether it has no entries. A new leader proposes such a batch where nothing was accepted.
    #[inline]
    pub fn is_noop(self) -> bool {
        self.0.is_empty()
    }
}

/// `C1#0 64 B, C2#5 12 B`, `checkpoint #0 230 B`, or `no-op`.
impl fmt::Display for Batch<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_noop() {
            return f.write_str("no-op");
        }
        for (at, entry) in self.entries().enumerate() {
            let comma = if at == 0 { "" } else { ", " };
            if let Some(control) = Control::of(&entry) {
                write!(f, "{comma}{control}")?;
                continue;
            }
            if let Some(list) = MemberList::of(&entry) {
                write!(f, "{comma}{list}")?;
                continue;
            }
            match entry.incarnation {
                CHECKPOINT => write!(f, "{comma}checkpoint #{} {} B", entry.number, entry.piece.len())?,
                _ if entry.is_migration() => {
                    write!(f, "{comma}migration #{} {} B", entry.number, entry.piece.len())?;
                }
                _ => write!(f, "{comma}C{}#{} {} B", entry.client, entry.number, entry.piece.len())?,
            }
        }
        Ok(())
    }
}

impl fmt::Debug for Batch<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "[{self}]")
    }
}

/// The entries of a batch, in order.
#[derive(Clone)]
pub struct Entries<'a>(&'a [u8]);

impl Entries<'_> {
    /// Whether none is left.
    #[inline]
    pub fn is_done(&self) -> bool {
        self.0.is_empty()
    }
}

impl<'a> Iterator for Entries<'a> {
    type Item = Entry<'a>;

    #[inline]
    fn next(&mut self) -> Option<Entry<'a>> {
        if self.is_done() {
            return None;
        }
        // The batch was checked as a whole when it was parsed, so both steps succeed until the end.
        let usual = EntryHeader::ref_from_prefix(self.0)
            .ok()
            .and_then(|(header, after)| Some((header, after.split_at_checked(header.length.get().into())?)));
        let Some((header, (piece, rest))) = usual else { return converted::take_entry(&mut self.0) };
        self.0 = rest;
        let (client, incarnation, ends) = (header.client.get(), header.incarnation.get(), header.ends.get());
        Some(Entry { client, incarnation, number: header.number(), ends, piece })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zerocopy::IntoBytes;

    fn batch(entries: &[(u16, u64, u64, &[u8])]) -> Vec<u8> {
        let mut bytes = Vec::new();
        for &(client, incarnation, number, piece) in entries {
            bytes.extend_from_slice(EntryHeader::new(client, incarnation, number, piece.len()).as_bytes());
            bytes.extend_from_slice(piece);
        }
        bytes
    }

    #[test]
    fn entries_come_back_in_order() {
        let bytes = batch(&[(1, 7, 0, b"a\n"), (65534, u64::MAX, (1 << 48) - 1, b"bc\nd")]);
        let batch = Batch::parse(&bytes).unwrap();
        let entries: Vec<_> = batch.entries().collect();
        assert_eq!(entries[0], Entry { client: 1, incarnation: 7, number: 0, ends: 0, piece: b"a\n" });
        assert_eq!(entries[1].number, (1 << 48) - 1);
        assert_eq!((entries[1].bytes(), entries[1].whole()), (&b"bc\nd"[..], 3));
        assert_eq!(entries.len(), 2);
        assert_eq!(batch.to_string(), "C1#0 2 B, C65534#281474976710655 4 B");
    }

    #[test]
    fn an_empty_batch_is_a_noop() {
        assert!(Batch::parse(&[]).unwrap().is_noop());
        assert_eq!(Batch::NOOP.to_string(), "no-op");
        assert_eq!(Batch::NOOP.entries().count(), 0);
    }

    #[test]
    fn cut_or_empty_entries_are_refused() {
        let bytes = batch(&[(1, 7, 0, b"hello\n"), (2, 8, 1, b"x")]);
        for cut in 1..bytes.len() {
            let whole_first = cut == ENTRY_OVERHEAD + 6;
            assert_eq!(Batch::parse(&bytes[..cut]).is_some(), whole_first, "cut at {cut}");
        }
        let mut empty = batch(&[(1, 7, 0, b"x")]);
        empty[3] = 0;
        assert_eq!(Batch::parse(&empty), None);
    }

    fn values<'a>(entry: &Entry<'a>) -> Vec<&'a [u8]> {
        entry.values().collect()
    }

    #[test]
    fn values_end_at_newlines_or_where_it_is_listed() {
        let entry = Entry { client: 1, incarnation: 7, number: 0, ends: 0, piece: b"one\n\ntwo\nth" };
        assert_eq!((values(&entry), entry.whole()), (vec![&b"one"[..], b"", b"two"], 9));
        let piece = b"a\nb\n\n\0\x04\0\x05";
        let entry = Entry { ends: LISTED | 2, piece, ..entry };
        assert!(entry.is_well_formed());
        assert_eq!((values(&entry), entry.whole(), entry.bytes()), (vec![&b"a\nb"[..], b""], 5, &piece[..5]));
        for piece in [&b"a\nb"[..], b""] {
            let none = Entry { ends: LISTED, piece, ..entry };
            assert!(none.is_well_formed() && values(&none).is_empty() && none.whole() == 0);
        }
    }

    #[test]
    fn a_list_that_cannot_be_right_is_refused() {
        let entry = Entry { client: 1, incarnation: 7, number: 0, ends: LISTED | 1, piece: b"a\nb\n\0\x04" };
        assert!(entry.is_well_formed());
        let wrong: [(u16, &[u8]); 7] = [
            (1, b"a\nb\n\0\x03"), // no newline there
            (1, b"a\nb\n\0\x05"), // beyond the piece
            (1, b"a\nb\n\0\0"),
            (2, b"a\nb\n\0\x04\0\x02"), // not in order
            (2, b"a\nb\n\0\x02\0\x02"),
            (3, b"\0\x02"),
            (1, b"\0\x01"), // a list of nothing
        ];
        for (ends, piece) in wrong {
            let entry = Entry { ends: LISTED | ends, piece, ..entry };
            assert!(!entry.is_well_formed(), "{ends} {piece:?}");
        }
    }
}
