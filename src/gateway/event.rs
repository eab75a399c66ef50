//! A decided value, and its text for readers.

use paxos_broadcast::{Codec, Error, Learner, Position, Value};
use std::io::Write;
use std::num::NonZeroU64;
use std::time::Duration;
use twox_hash::XxHash3_64;

/// Bytes of an event's text around its value, with numbers of a usual length.
const FRAME: usize = 210;
/// Bytes that one byte of a binary command may take in a JSON line. The worst is the key `\"-32\":`.
const BINARY_GROWTH: usize = 8;
/// JSON allows these characters in a string, but Python's `splitlines` ends a line at them.
const LINE_BREAKS: [(&str, &str); 3] =
    [("\u{85}", "\\u0085"), ("\u{2028}", "\\u2028"), ("\u{2029}", "\\u2029")];

/// How a response lists values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    Events,
    Lines,
}

/// A client's id, and the value's sequence number among that client's values.
pub type Origin = (u16, u64);

/// Whose value was decided where.
#[derive(Clone, Copy, Debug)]
pub struct Decision {
    pub position: Position,
    pub origin: Origin,
    pub session: u64,
    pub digest: u64,
}

/// The first reader formats a value. Formatting all of them would be slower than the cluster decides them.
pub struct Event {
    pub decision: Decision,
    checksum: Option<NonZeroU64>,
    size: u32,
    /// The value's bytes, and later a server-sent event whose data is the JSON line.
    content: Box<[u8]>,
    /// Where the JSON line begins. It is 0 until the value is formatted.
    line_start: u32,
}

// Each further byte would leave room for fewer recent values.
const _: () = assert!(size_of::<Event>() <= 88);

impl Decision {
    pub fn of(value: &Value<'_>) -> Decision {
        let &Value { position, client, session, sequence, bytes } = value;
        Decision { position, origin: (client, sequence), session, digest: XxHash3_64::oneshot(bytes) }
    }

    pub fn has_bytes(&self, bytes: &[u8]) -> bool {
        self.digest == XxHash3_64::oneshot(bytes)
    }
}

impl Event {
    /// Takes the next value of a learner.
    pub fn receive(learner: &mut Learner, patience: Duration) -> Result<Event, Error> {
        learner.receive_with_checksum(patience).map(|(value, checksum)| Event::of(&value, checksum))
    }

    pub fn of(value: &Value<'_>, checksum: Option<u64>) -> Event {
        let command = hidden_command(value).map_or(0, |command| match Codec::of(command) {
            Codec::Json => str::from_utf8(command).map_or(0, |_| json_length(command)),
            _ => BINARY_GROWTH * command.len(),
        });
        let size = (size_of::<Event>() + FRAME + json_length(value.bytes) + command) as u32; // a few MiB at most
        let checksum = checksum.and_then(NonZeroU64::new);
        Event { decision: Decision::of(value), checksum, size, content: value.bytes.into(), line_start: 0 }
    }

    /// That of its batch, by which a reader of level 6 notices another history.
    pub fn checksum(&self) -> Option<u64> {
        self.checksum.map(NonZeroU64::get)
    }

    /// The memory that it takes once it is formatted, so that readers never push values out of the cache.
    pub fn size(&self) -> usize {
        self.size as usize
    }

    pub fn text(&mut self, format: Format) -> &[u8] {
        if self.line_start == 0 {
            self.format();
        }
        match format {
            Format::Events => &self.content,
            Format::Lines => &self.content[self.line_start as usize..self.content.len() - 1],
        }
    }

    fn format(&mut self) {
        let Decision { position, origin: (client, sequence), session, .. } = self.decision;
        let value = Value { position, client, session, sequence, bytes: &self.content };
        let mut text = Vec::with_capacity(self.size());
        self.line_start = Format::Events.write(&value, &mut text) as u32;
        self.content = text.into();
    }
}

impl Format {
    /// Replaces `text` with that of a value. Returns where its JSON line begins.
    pub fn write(self, value: &Value<'_>, text: &mut Vec<u8>) -> usize {
        text.clear();
        if self == Format::Events {
            write!(text, "id: {}\ndata: ", value.position).expect("a vector takes everything");
        }
        let line_start = text.len();
        value.write_json(text);
        if let Some(json) = hidden_command(value).map(Codec::json_of)
            && let Ok(command) = str::from_utf8(&json)
        {
            text.truncate(text.len() - "}\n".len());
            text.extend_from_slice(br#","command":"#);
            serde_json::to_writer(&mut *text, command).expect("a vector takes everything");
            text.extend_from_slice(b"}\n");
        }
        if self == Format::Events {
            text.push(b'\n');
        }
        *text = escape_line_breaks(std::mem::take(text));
        line_start
    }

    /// What keeps a quiet connection open, and means nothing to its reader.
    pub fn keep_alive(self) -> Vec<u8> {
        if self == Format::Events { b":\n\n".into() } else { b"\n".into() }
    }
}

pub fn escape_line_breaks(json: Vec<u8>) -> Vec<u8> {
    // Each of the line breaks begins with one of these bytes.
    if memchr::memchr2(0xc2, 0xe2, &json).is_none() {
        return json;
    }
    let text = String::from_utf8(json).expect("JSON is UTF-8");
    LINE_BREAKS.iter().fold(text, |text, (plain, escaped)| text.replace(plain, escaped)).into()
}

/// The command, if an envelope or a binary codec keeps readers from seeing it in the value.
fn hidden_command<'a>(value: &Value<'a>) -> Option<&'a [u8]> {
    value.command().filter(|command| command.len() < value.bytes.len() || Codec::of(command) != Codec::Json)
}

/// An upper bound for the length of these bytes in a JSON line.
fn json_length(bytes: &[u8]) -> usize {
    let length = |byte: &u8| match byte {
        b'"' | b'\\' => 2,
        ..b' ' | 0x7f | 0xc2 | 0xe2 => 6, // The last two begin the line breaks.
        _ => 1,
    };
    if str::from_utf8(bytes).is_ok() { bytes.iter().map(length).sum() } else { 2 * bytes.len() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_in_an_envelope_is_shown_beside_its_bytes() {
        let bytes = [&b"\xffpaxos\n"[..], &[0; 17], br#"{"buy":1}"#].concat();
        // A copy under another sequence number is no envelope.
        for (sequence, command) in [(0, Some(r#"{"buy":1}"#)), (1, None)] {
            let mut event = Event::of(
                &Value { position: Position::START, client: 1, session: 0, sequence, bytes: &bytes },
                None,
            );
            let line: serde_json::Value = serde_json::from_slice(event.text(Format::Lines)).unwrap();
            assert_eq!((line["command"].as_str(), &line["bytes"]), (command, &hex::encode(&bytes).into()));
        }
    }

    #[test]
    fn an_old_value_has_the_same_text_as_a_recent_one() {
        let mut text = b"of the value before".to_vec();
        for bytes in [&b"plain"[..], "\u{2028}é".as_bytes(), b"\xc1M\x81\xa3put\xc4\x02\x01\xff"] {
            let value = Value { position: Position::new(7, 1, 2), client: 1, session: 0, sequence: 0, bytes };
            for format in [Format::Events, Format::Lines] {
                format.write(&value, &mut text);
                assert_eq!(text, Event::of(&value, None).text(format));
            }
        }
    }

    #[test]
    fn a_binary_command_is_shown_as_json() {
        let bytes = b"\xc1M\x81\xa3put\xc4\x02\x01\xff";
        let mut event =
            Event::of(&Value { position: Position::START, client: 1, session: 0, sequence: 0, bytes }, None);
        let line: serde_json::Value = serde_json::from_slice(event.text(Format::Lines)).unwrap();
        assert_eq!(line["command"], r#"{"put":[1,255]}"#);
    }

    #[test]
    fn a_line_has_one_line_break_and_fits_the_size_that_was_reserved() {
        for piece in ["a", "\"", "\0", "Å", "\u{85}", "\u{2028}", "\\\u{2029}"] {
            let text = piece.repeat(1000);
            let mut event = Event::of(
                &Value {
                    position: Position::START,
                    client: 1,
                    session: 1,
                    sequence: 0,
                    bytes: text.as_bytes(),
                },
                None,
            );
            let line = String::from_utf8(event.text(Format::Lines).into()).unwrap();
            assert_eq!(line.matches(['\n', '\u{85}', '\u{2028}', '\u{2029}']).count(), 1);
            assert_eq!(serde_json::from_str::<serde_json::Value>(&line).unwrap()["value"], text);
            assert!(event.text(Format::Events).len() < event.size(), "{piece:?}");
        }
    }
}
