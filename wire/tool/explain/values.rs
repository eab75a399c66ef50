//! Turns a batch into a short text: its first values, and how many follow.
//!
//! A client cuts its stream into entries at any byte. A value is shown in the entry in which it ends, as a
//! learner delivers it there. So the beginning of an unfinished value is kept for the next entry.

use super::recent::RecentMap;
use crate::facts::EntryId;
use std::fmt::{self, Write};
use wire::{Batch, CHECKPOINT, Control, Entry, MemberList};

/// How many characters of a value are shown.
const VALUE_WIDTH: usize = 40;
/// A further value is shown while the text has fewer bytes than this.
const LIST_WIDTH: usize = 24;
/// How many bytes of an unfinished value are kept: a replica's envelope, and what is shown after it.
const HEAD_MAX: usize = 128 + 4 * VALUE_WIDTH;

/// What one or several entries hold. Values are quoted, and anything else is a phrase in brackets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Contents {
    text: String,
    /// How many values and phrases `text` has, and how many follow them.
    shown: u64,
    more: u64,
    /// If no value ends here: the client whose value goes on. `text` then has its beginning.
    pub piece_of: Option<u16>,
    /// The client of the first entry.
    first_client: Option<u16>,
    pub is_cut: bool,
}

impl Contents {
    /// Those of a packet that the capture has cut.
    pub fn cut() -> Contents {
        Contents { is_cut: true, ..Contents::default() }
    }

    /// Whether these hold only a piece of a value, and `next` goes on with that value.
    pub fn continues_in(&self, next: &Contents) -> bool {
        self.piece_of.is_some() && self.piece_of == next.first_client
    }

    /// Adds the contents of the entries that follow.
    pub fn append(&mut self, next: &Contents) {
        if self.shown == 0 {
            *self = Contents { is_cut: self.is_cut, ..next.clone() };
        } else if next.shown > 0 && self.more == 0 && self.text.len() + next.text.len() < 2 * LIST_WIDTH {
            self.text.extend([" ", &next.text]);
            (self.shown, self.more) = (self.shown + next.shown, next.more);
        } else {
            self.more += next.shown + next.more;
        }
        self.is_cut |= next.is_cut;
    }

    /// The text to which a further value or phrase may be written, if there is room.
    fn next_item(&mut self) -> Option<&mut String> {
        if self.piece_of.take().is_some() {
            self.text.clear();
        }
        if self.text.len() >= LIST_WIDTH {
            return None;
        }
        if self.shown > 0 {
            self.text.push(' ');
        }
        self.shown += 1;
        Some(&mut self.text)
    }

    fn add_phrase(&mut self, phrase: fmt::Arguments) {
        match self.next_item() {
            Some(text) => write!(text, "[{phrase}]").expect("a string takes it"),
            None => self.more += 1,
        }
    }
}

impl fmt::Display for Contents {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.piece_of.is_some() {
            f.write_str("a piece of ")?;
        }
        f.write_str(&self.text)?;
        match (self.is_cut, self.more) {
            (true, _) if self.text.is_empty() => f.write_str("[cut from the capture]"),
            (true, _) => f.write_str(" and more that is cut from the capture"),
            (false, 0) => Ok(()),
            (false, more) => write!(f, " and {more} more"),
        }
    }
}

/// The part of a value that earlier entries hold.
#[derive(Clone, Default)]
struct ValueStart {
    head: Vec<u8>,
    length: usize,
    /// The capture lacks an earlier entry, so the value may begin before `head`.
    is_incomplete: bool,
}

impl ValueStart {
    fn extend(&mut self, bytes: &[u8]) {
        self.head.extend_from_slice(&bytes[..bytes.len().min(HEAD_MAX - self.head.len())]);
        self.length += bytes.len();
    }
}

/// Follows the streams of all clients from entry to entry.
#[derive(Default)]
pub struct ValueReader {
    /// By entry: what precedes it of its first value.
    starts: RecentMap<EntryId, ValueStart>,
}

impl ValueReader {
    pub fn read_batch(&mut self, batch: Batch) -> Contents {
        let mut contents = self.read(batch.entries());
        if batch.is_noop() {
            contents.add_phrase(format_args!("no-op"));
        }
        contents
    }

    pub fn read<'a>(&mut self, entries: impl IntoIterator<Item = Entry<'a>>) -> Contents {
        let mut contents = Contents { text: String::with_capacity(2 * VALUE_WIDTH), ..Contents::default() };
        for entry in entries {
            if entry.incarnation == CHECKPOINT || entry.is_migration() {
                add_own_entry(&mut contents, &entry);
            } else {
                contents.first_client.get_or_insert(entry.client);
                self.add_values(&mut contents, &entry);
            }
        }
        contents
    }

    fn add_values(&mut self, contents: &mut Contents, entry: &Entry) {
        let id = |number| (entry.client, entry.incarnation, number);
        let unknown = ValueStart { is_incomplete: entry.number > 0, ..ValueStart::default() };
        let mut start = self.starts.get_mut(&id(entry.number)).map_or(unknown, |start| start.clone());
        let mut shown = 0;
        for value in entry.values() {
            let Some(text) = contents.next_item() else { break };
            if shown > 0 || start.length == 0 && !start.is_incomplete {
                write_value(text, value, Some(value.len()));
            } else {
                start.extend(value);
                write_started(text, &start, Some(start.length));
            }
            shown += 1;
        }
        contents.more += u64::from(entry.count()).saturating_sub(shown);
        let (whole, rest) = entry.bytes().split_at(entry.whole());
        if !whole.is_empty() {
            start = ValueStart::default();
        }
        start.extend(rest);
        if contents.shown == 0 {
            contents.text.clear();
            contents.piece_of = Some(entry.client);
            write_started(&mut contents.text, &start, None);
        }
        match self.starts.get_mut(&id(entry.number + 1)) {
            Some(known) if known.is_incomplete => *known = start,
            Some(_) => {}
            None => self.starts.insert(id(entry.number + 1), start),
        }
    }
}

/// Describes an entry that the log writes for itself.
fn add_own_entry(contents: &mut Contents, entry: &Entry) {
    let mut add = |phrase: fmt::Arguments| contents.add_phrase(phrase);
    match (Control::of(entry), MemberList::of(entry)) {
        (Some(Control::Raise { level }), _) => add(format_args!("use protocol level {level}")),
        (Some(Control::Saved { replica, .. } | Control::ServiceSaved { replica, .. }), _) => {
            add(format_args!("replica {replica} has saved its state"));
        }
        (Some(Control::Release { .. } | Control::ServiceRelease { .. }), _) => {
            add(format_args!("keep no values for a retired service"));
        }
        (Some(Control::Expire { client, .. }), _) => add(format_args!("end the session of C{client}")),
        (None, Some(list)) => add(format_args!("list of {} members", list.nodes.len())),
        (None, None) if entry.is_migration() => add(format_args!("step of a migration")),
        (None, None) => add(format_args!("piece of a checkpoint")),
    }
}

fn write_started(to: &mut String, start: &ValueStart, length: Option<usize>) {
    if start.is_incomplete {
        to.push('…');
        let is_whole = write_quoted(to, &start.head) && length == Some(start.head.len());
        to.push_str(if is_whole { "" } else { "…" });
    } else {
        write_value(to, &start.head, length);
    }
}

/// Writes a value that begins with `head`. It has no `length` while it goes on in a later entry.
fn write_value(to: &mut String, head: &[u8], length: Option<usize>) {
    let envelope = match envelope(head) {
        Some(Envelope::Command { at }) => at,
        Some(Envelope::Tick) => return to.push_str("[note between replicas]"),
        None => 0,
    };
    if !(write_quoted(to, &head[envelope..]) && length == Some(head.len())) {
        to.push('…');
        if let Some(length) = length {
            write!(to, " ({} bytes)", length - envelope).expect("a string takes it");
        }
    }
}

/// Writes at most [`VALUE_WIDTH`] characters in quotes, and escapes whatever a terminal might act on. Returns
/// whether that was all.
fn write_quoted(to: &mut String, bytes: &[u8]) -> bool {
    // A character has up to 4 bytes, so this ends within one only if there is too much to show.
    let front = &bytes[..bytes.len().min(4 * VALUE_WIDTH + 4)];
    // JSON reads better without a backslash before each of its quotes.
    let quote = if front.iter().take(VALUE_WIDTH).any(|byte| *byte == b'"') { '\'' } else { '"' };
    to.push(quote);
    let mut width = 0;
    let is_whole = front.utf8_chunks().all(|chunk| {
        let mut put = |characters: usize, text: &dyn Fn(&mut String)| {
            width += characters;
            (width <= VALUE_WIDTH).then(|| text(to)).is_some()
        };
        chunk.valid().chars().all(|character| match character {
            ' '..='~' if character != quote && character != '\\' => put(1, &|to| to.push(character)),
            _ => put(character.escape_debug().len(), &|to| to.extend(character.escape_debug())),
        }) && chunk.invalid().iter().all(|byte| put(4, &|to| to.extend(byte.escape_ascii().map(char::from))))
    });
    to.push(quote);
    is_whole
}

/// What a replica has wrapped in a value.
enum Envelope {
    /// A caller's command, which begins at this byte.
    Command { at: usize },
    /// Only the time, or a statement about the service.
    Tick,
}

/// Skips the fields of `replica/envelope.rs` in `paxos-core`, on which this crate does not depend. A test of
/// both crates keeps them in step.
fn envelope(value: &[u8]) -> Option<Envelope> {
    const MAGIC: &[u8] = b"\xffpaxos\n";
    const IS_TICK: u8 = 4;
    const IS_JUDGED: u8 = 192;
    /// The flags and bytes of the time, the request id, the context, the scope and the validation.
    const FIELDS: [(u8, usize); 5] = [(1, 8), (2, 16), (8, 16), (48, 8), (128, 16)];
    let flags = *value.strip_prefix(MAGIC)?.get(16)?;
    if flags & IS_TICK != 0 {
        return Some(Envelope::Tick);
    }
    let fields = FIELDS.iter().filter(|(flag, _)| flags & flag == *flag).map(|(_, bytes)| bytes);
    let mut at = MAGIC.len() + 17 + fields.sum::<usize>();
    if flags & IS_JUDGED == IS_JUDGED {
        // The door's mark has flags of its own, one of which announces a number.
        at += if value.get(at)? & 2 == 0 { 1 } else { 9 };
    }
    (at <= value.len()).then_some(Envelope::Command { at })
}
