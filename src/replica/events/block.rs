//! The unit in which event files are read.

use super::{EventId, EventRecord};
use alloc::boxed::Box;
use alloc::vec::Vec;
use twox_hash::XxHash3_64;
use zerocopy::big_endian::{U32, U64};
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

/// The entries follow, and then the keys and values of all events.
#[derive(FromBytes, IntoBytes, Immutable, KnownLayout, Unaligned)]
#[repr(C)]
struct Header {
    /// Covers the rest of the block. Its seed is the block's offset in the file.
    checksum: U64,
    events: U32,
    text_bytes: U64,
}

#[derive(Clone, Copy, FromBytes, IntoBytes, Immutable, KnownLayout, Unaligned)]
#[repr(C)]
struct Entry {
    instance: U64,
    index: U32,
    number: U32,
    tag: U32,
    key_bytes: U32,
    value_bytes: U32,
}

/// Consecutive events that were read from a file. They share one allocation, which makes reading quick.
pub struct Block {
    text: Box<str>,
    /// Each with the offsets of its key, its value and its end.
    events: Box<[(EventId, [usize; 3])]>,
}

/// How many bytes an event takes in a block.
pub(super) fn stored_bytes(event: &EventRecord) -> usize {
    size_of::<Entry>() + event.content.key.len() + event.content.json.len()
}

/// Appends a block to the contents of a file.
pub(super) fn write(file: &mut Vec<u8>, events: &[&EventRecord]) {
    let start = file.len();
    file.resize(start + size_of::<Header>(), 0);
    for EventRecord { id, content } in events {
        let entry = Entry {
            instance: id.instance.into(),
            index: id.index.into(),
            number: id.number.into(),
            tag: id.tag.into(),
            key_bytes: (content.key.len() as u32).into(),
            value_bytes: (content.json.len() as u32).into(),
        };
        file.extend_from_slice(entry.as_bytes());
    }
    let text_start = file.len();
    for EventRecord { content, .. } in events {
        file.extend_from_slice(content.key.as_bytes());
        file.extend_from_slice(content.json.as_bytes());
    }
    let (count, text_bytes) = (events.len() as u32, (file.len() - text_start) as u64);
    let header = Header { checksum: U64::ZERO, events: count.into(), text_bytes: text_bytes.into() };
    header.write_to_prefix(&mut file[start..]).expect("the file has room for it");
    let (checksum, rest) = file[start..].split_at_mut(size_of::<U64>());
    checksum.copy_from_slice(&XxHash3_64::oneshot_with_seed(start as u64, rest).to_be_bytes());
}

impl Block {
    /// The bytes of a block beside its events.
    pub(super) const OVERHEAD: usize = size_of::<Header>();

    /// The length that the block with this beginning claims to have.
    pub(super) fn length(beginning: &[u8]) -> Option<u64> {
        let (header, _) = Header::ref_from_prefix(beginning).ok()?;
        let entries = u64::from(header.events.get()) * size_of::<Entry>() as u64;
        header.text_bytes.get().checked_add(entries + Block::OVERHEAD as u64)
    }

    /// `None`: these bytes are not an intact block from this offset of a file.
    pub(super) fn parse(bytes: &[u8], offset: u64) -> Option<Block> {
        let (header, rest) = Header::ref_from_prefix(bytes).ok()?;
        if header.checksum != XxHash3_64::oneshot_with_seed(offset, &bytes[size_of::<U64>()..]) {
            return None;
        }
        let (entries, text) =
            <[Entry]>::ref_from_prefix_with_elems(rest, header.events.get() as usize).ok()?;
        let (text, mut end) = (str::from_utf8(text).ok()?, 0);
        let locate = |&Entry { instance, index, number, tag, key_bytes, value_bytes }: &Entry| {
            let id = EventId {
                instance: instance.get(),
                index: index.get(),
                number: number.get(),
                tag: tag.get(),
            };
            let (key, value) = (end, end + key_bytes.get() as usize);
            end = value + value_bytes.get() as usize;
            (id, [key, value, end])
        };
        let events: Box<[_]> = entries.iter().map(locate).collect();
        (end == text.len() && !events.is_empty()).then(|| Block { text: text.into(), events })
    }

    #[inline]
    pub(super) fn len(&self) -> usize {
        self.events.len()
    }

    #[inline]
    pub(super) fn id(&self, index: usize) -> EventId {
        self.events[index].0
    }

    #[inline]
    pub(super) fn key(&self, index: usize) -> &str {
        let [key, value, _] = self.events[index].1;
        &self.text[key..value]
    }

    #[inline]
    pub(super) fn json(&self, index: usize) -> &str {
        let [_, value, end] = self.events[index].1;
        &self.text[value..end]
    }
}
