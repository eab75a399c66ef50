//! Turns a batch into a short text: its first values, and how many follow.
//!
//! A client cuts its stream into entries at any byte. A value is shown in the entry in which it ends, as a
//! learner delivers it there. So the beginning of an unfinished value is kept for the next entry.

use super::Detail;
use super::recent::RecentMap;
use crate::facts::EntryId;
use std::fmt::{self, Write};
use wire::{Batch, CHECKPOINT, Control, Entry, MemberList};

/// How many characters of a value are shown.
const VALUE_WIDTH: usize = 40;
/// A further value is shown while the text has fewer bytes than this.
const LIST_WIDTH: usize = 24;
/// The most bytes that a replica puts before a command.
pub const ENVELOPE_MAX: usize = 128;
/// How many bytes of an unfinished value are kept: a replica's envelope, and what is shown after it.
const HEAD_MAX: usize = ENVELOPE_MAX + 4 * VALUE_WIDTH;

/// What one or several entries hold. Values are quoted, and anything else is a phrase in brackets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Contents {
    text: String,
    /// How many values and phrases `text` has, and how many follow them.
    shown: u64,
    more: u64,
    /// No value ends here, and `text` has the beginning of the one that goes on.
    is_piece: bool,
    /// It has a part of a client's stream, and not only entries of the log itself.
    pub has_stream: bool,
    /// A client is in the middle of a stream: the last value goes on, or there are too many to show. The next
    /// entries may share the line, because a line for each would only fill the screen.
    pub is_open: bool,
    /// The entries only raise the protocol level or are empty, so they teach nothing.
    pub is_bookkeeping: bool,
    pub is_cut: bool,
    lists_all: bool,
}

impl Contents {
    /// Those of a packet that the capture has cut. Only long packets are cut.
    pub fn cut() -> Contents {
        Contents { is_cut: true, is_open: true, has_stream: true, ..Contents::default() }
    }

    /// Whether further entries can be appended without hiding a value that must be shown.
    pub fn has_room(&self) -> bool {
        !self.lists_all || self.shown == 0
    }

    /// Whether it prints as anything. The views that only count read no values.
    pub fn has_text(&self) -> bool {
        self.is_cut || !self.text.is_empty()
    }

    /// Adds the contents of the entries that follow.
    pub fn append(&mut self, next: &Contents) {
        if self.shown == 0 {
            *self = Contents { is_cut: self.is_cut, ..next.clone() };
        } else if next.shown > 0 && self.more == 0 && self.text.len() < LIST_WIDTH {
            self.text.extend([" ", &next.text]);
            (self.shown, self.more) = (self.shown + next.shown, next.more);
        } else {
            self.more += next.shown + next.more;
        }
        (self.is_open, self.is_cut) = (next.is_open, self.is_cut || next.is_cut);
    }

    /// The text to which a further value or phrase may be written, if there is room.
    fn next_item(&mut self) -> Option<&mut String> {
        if std::mem::take(&mut self.is_piece) {
            self.text.clear();
        }
        if self.text.len() >= LIST_WIDTH && !self.lists_all {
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
        if self.is_piece {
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
#[derive(Default)]
struct ValueStart {
    head: Vec<u8>,
    length: usize,
    /// The capture lacks an earlier entry, so the value may begin before `head`.
    is_incomplete: bool,
}

impl ValueStart {
    fn followed_by(&self, bytes: &[u8]) -> ValueStart {
        let head = [&self.head, &bytes[..bytes.len().min(HEAD_MAX - self.head.len())]].concat();
        ValueStart { head, length: self.length + bytes.len(), ..*self }
    }
}

/// Follows the streams of all clients from entry to entry.
pub struct ValueReader {
    detail: Detail,
    /// By entry: what precedes it of its first value.
    starts: RecentMap<EntryId, ValueStart>,
}

impl ValueReader {
    pub fn new(detail: Detail) -> ValueReader {
        ValueReader { detail, starts: RecentMap::default() }
    }

    pub fn read_batch(&mut self, batch: Batch) -> Contents {
        let mut contents = self.read(batch.entries());
        if batch.is_noop() {
            contents.add_phrase(format_args!("no-op"));
        }
        contents
    }

    pub fn read<'a>(&mut self, entries: impl IntoIterator<Item = Entry<'a>>) -> Contents {
        if self.detail < Detail::Steps {
            return Contents::default();
        }
        let mut contents = Contents {
            text: String::with_capacity(2 * VALUE_WIDTH),
            lists_all: self.detail == Detail::AllValues,
            ..Contents::default()
        };
        let (mut level, mut has_entries) = (None, false);
        for entry in entries {
            has_entries = true;
            if entry.incarnation != CHECKPOINT && !entry.is_migration() {
                self.add_values(&mut contents, &entry);
            } else if let Some(Control::Raise { level: raised }) = Control::of(&entry) {
                level = Some(raised);
            } else {
                add_own_entry(&mut contents, &entry);
            }
        }
        contents.is_bookkeeping = has_entries && contents.text.is_empty();
        match level {
            _ if !contents.is_bookkeeping => {}
            Some(level) => contents.add_phrase(format_args!("use protocol level {level}")),
            None => contents.add_phrase(format_args!("empty entry")),
        }
        contents
    }

    fn add_values(&mut self, contents: &mut Contents, entry: &Entry) {
        let id = |number| (entry.client, entry.incarnation, number);
        let unknown = ValueStart { is_incomplete: entry.number > 0, ..ValueStart::default() };
        let start = self.starts.get_mut(&id(entry.number)).map_or(&unknown, |start| start);
        let mut shown = 0;
        for value in entry.values() {
            let Some(text) = contents.next_item() else { break };
            if shown > 0 || start.length == 0 && !start.is_incomplete {
                write_value(text, value, Some(value.len()));
            } else {
                write_started(text, &start.followed_by(value), Some(start.length + value.len()));
            }
            shown += 1;
        }
        contents.more += u64::from(entry.count()).saturating_sub(shown);
        let (whole, rest) = entry.bytes().split_at(entry.whole());
        let start =
            if whole.is_empty() { start.followed_by(rest) } else { ValueStart::default().followed_by(rest) };
        if contents.shown == 0 && !rest.is_empty() {
            contents.text.clear();
            contents.is_piece = true;
            write_started(&mut contents.text, &start, None);
        }
        contents.has_stream = true;
        contents.is_open = contents.has_room() && (!rest.is_empty() || contents.more > 0);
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
        (Some(Control::Saved { replica, .. } | Control::ServiceSaved { replica, .. }), _) => {
            add(format_args!("replica {replica} has saved its state"));
        }
        (Some(Control::Release { .. } | Control::ServiceRelease { .. }), _) => {
            add(format_args!("keep no values for a retired service"));
        }
        (Some(Control::Expire { client, .. }), _) => add(format_args!("end the session of C{client}")),
        (None, Some(list)) => add(format_args!("list of {} members", list.nodes.len())),
        (None, None) if entry.is_migration() => add(format_args!("step of a migration")),
        _ => add(format_args!("piece of a checkpoint")),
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
    let Some(value) = without_envelope(head) else { return to.push_str("[note between replicas]") };
    let envelope = head.len() - value.len();
    if !(write_quoted(to, value) && length == Some(head.len())) {
        to.push('…');
        if let Some(length) = length {
            write!(to, " ({} bytes)", length - envelope).expect("a string takes it");
        }
    }
}

/// A text of the user's, as a line would show that value.
pub fn quoted(value: &[u8]) -> String {
    let mut text = String::new();
    write_value(&mut text, value, Some(value.len()));
    text
}

/// A value as the user has given it. `None` for a note between replicas.
pub fn without_envelope(value: &[u8]) -> Option<&[u8]> {
    match envelope(value) {
        Some(Envelope::Command { at }) => Some(&value[at..]),
        Some(Envelope::Tick) => None,
        None => Some(value),
    }
}

/// Writes at most [`VALUE_WIDTH`] characters in quotes, and escapes whatever a terminal might act on. Returns
/// whether that was all.
fn write_quoted(to: &mut String, bytes: &[u8]) -> bool {
    let first = &bytes[..bytes.len().min(VALUE_WIDTH)];
    // JSON reads better without a backslash before each of its quotes.
    let quote = if first.contains(&b'"') { '\'' } else { '"' };
    let is_plain =
        |character: char| matches!(character, ' '..='~') && character != quote && character != '\\';
    to.push(quote);
    let is_whole = match str::from_utf8(first) {
        Ok(text) if first.iter().all(|byte| is_plain(char::from(*byte))) => {
            to.push_str(text);
            first.len() == bytes.len()
        }
        _ => write_escaped(to, bytes, is_plain),
    };
    to.push(quote);
    is_whole
}

fn write_escaped(to: &mut String, bytes: &[u8], is_plain: impl Fn(char) -> bool) -> bool {
    let mut width = 0;
    let mut put = |text: &mut dyn ExactSizeIterator<Item = char>| {
        width += text.len();
        (width <= VALUE_WIDTH).then(|| to.extend(text)).is_some()
    };
    // A character has up to 4 bytes, so this ends within one only if there is too much to show.
    bytes[..bytes.len().min(4 * VALUE_WIDTH + 4)].utf8_chunks().all(|chunk| {
        chunk.valid().chars().all(|character| match is_plain(character) {
            true => put(&mut std::iter::once(character)),
            false => put(&mut character.escape_debug()),
        }) && chunk.invalid().iter().all(|byte| put(&mut std::ascii::escape_default(*byte).map(char::from)))
    })
}

/// What a replica has wrapped in a value.
enum Envelope {
    /// A caller's command, which begins at this byte.
    Command { at: usize },
    /// Only the time, or a statement about the service.
    Tick,
}

/// Skips the fields of `envelope.rs` in `paxos-replica`, on which this crate does not depend. A test of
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
