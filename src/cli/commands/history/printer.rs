//! The lines of `paxos history`. They gather in one buffer, so that a value costs no allocation and no write.

use super::HistoryFormat;
use paxos_admin::procedures::archive::{ArchivedValue, Timestamp};
use paxos_broadcast::Codec;
use paxos_core::protocol::json_line;
use paxos_core::protocol::safety::value_list::Position;
use paxos_replica::envelope::{Envelope, ShapeNote};
use std::io::{self, Write};

/// The lines are written once they have this many bytes, which fill a pipe.
const BUFFER: usize = 64 << 10;

pub struct Printer<W> {
    out: W,
    format: HistoryFormat,
    lines: Vec<u8>,
    /// The time of the last value, and its text. The values of a batch share it.
    time: (Option<Timestamp>, String),
}

impl<W: Write> Printer<W> {
    pub fn new(format: HistoryFormat, out: W) -> Printer<W> {
        Printer { out, format, lines: Vec::with_capacity(2 * BUFFER), time: (None, "-".into()) }
    }

    /// `first_try`: the earlier value with its request id. `void`: the command that it declares void.
    pub fn print(
        &mut self,
        value: &ArchivedValue<'_>,
        first_try: Option<Position>,
        void: Option<Position>,
    ) -> io::Result<()> {
        if value.time != self.time.0 {
            self.time = (value.time, value.time.map_or("-".into(), |time| time.to_string()));
        }
        match self.format {
            HistoryFormat::Value => {
                self.lines.extend_from_slice(value.bytes);
                self.lines.push(b'\n');
            }
            HistoryFormat::Json => self.print_json(value)?,
            HistoryFormat::Commands => {
                if let Some(void) = void {
                    let (at, time) = (value.origin.position, &self.time.1);
                    writeln!(
                        self.lines,
                        "{at} {time} (the command at {void} has failed, and has no effect)"
                    )?;
                }
                self.print_command(value, first_try)?;
            }
        }
        if self.lines.len() >= BUFFER { self.flush() } else { Ok(()) }
    }

    pub fn flush(&mut self) -> io::Result<()> {
        self.out.write_all(&self.lines)?;
        self.lines.clear();
        self.out.flush()
    }

    fn print_json(&mut self, &ArchivedValue { origin, time, bytes }: &ArchivedValue<'_>) -> io::Result<()> {
        let lines = &mut self.lines;
        json_line::print(lines, &origin, bytes);
        lines.truncate(lines.len() - "}\n".len());
        if let Some(id) =
            Envelope::open(origin.session, origin.sequence, bytes).and_then(|envelope| envelope.id)
        {
            write!(lines, r#","request_id":"{id}""#)?;
        }
        let end = if time.is_some() {
            [r#","time":""#, &self.time.1, "\"}\n"]
        } else {
            [r#","time":"#, "null", "}\n"]
        };
        end.into_iter().for_each(|text| lines.extend_from_slice(text.as_bytes()));
        Ok(())
    }

    fn print_command(
        &mut self,
        &ArchivedValue { origin, bytes, .. }: &ArchivedValue<'_>,
        first_try: Option<Position>,
    ) -> io::Result<()> {
        let command = match Envelope::open(origin.session, origin.sequence, bytes) {
            Some(Envelope { tick: Some(_), .. }) => return Ok(()),
            // It holds the reply to a call that the caller's replica has refused.
            Some(Envelope { note: Some(ShapeNote::Validated(validation)), .. })
                if validation.door.is_some_and(|mark| mark.is_refusal) =>
            {
                return Ok(());
            }
            envelope => envelope.map_or(bytes, |envelope| envelope.command),
        };
        write!(self.lines, "{} {} ", origin.position, self.time.1)?;
        if let Some(first) = first_try {
            write!(self.lines, "(same request id as {first}) ")?;
        }
        print_escaped(&mut self.lines, &Codec::json_of(command))?;
        self.lines.push(b'\n');
        Ok(())
    }
}

/// Appends the bytes as a part of one line that is safe to show on a terminal.
fn print_escaped(line: &mut Vec<u8>, bytes: &[u8]) -> io::Result<()> {
    // Unlike `all`, this has no branch for each byte.
    if bytes.iter().fold(true, |is_plain, byte| is_plain & matches!(byte, b' '..=b'~')) {
        return line.write_all(bytes);
    }
    for chunk in bytes.utf8_chunks() {
        let mut rest = chunk.valid();
        while let Some((at, control)) = rest.char_indices().find(|(_, character)| character.is_control()) {
            write!(line, "{}{}", &rest[..at], control.escape_default())?;
            rest = &rest[at + control.len_utf8()..];
        }
        line.extend_from_slice(rest.as_bytes());
        line.extend(chunk.invalid().escape_ascii());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use paxos_core::protocol::safety::value_list::ValueOrigin;

    fn value(time: Option<u64>, bytes: &[u8]) -> ArchivedValue<'_> {
        let origin = ValueOrigin { position: Position::new(7, 1, 0), client: 1, session: 1, sequence: 0 };
        ArchivedValue { origin, time: time.map(Timestamp), bytes }
    }

    #[test]
    fn each_line_has_its_own_time_and_cannot_control_a_terminal() {
        let mut printer = Printer::new(HistoryFormat::Commands, Vec::new());
        let values = [
            (None, &b"a\\ ~"[..]),
            (Some(1), b"\x7f\n\xc2\x85\xc3\xa9\xffz"),
            (Some(2), b""),
            (None, b"\x1b"),
        ];
        values.into_iter().for_each(|(time, bytes)| printer.print(&value(time, bytes), None, None).unwrap());
        printer.flush().unwrap();
        let expected = [
            r"- a\ ~",
            r"1970-01-01T00:00:00.001Z \u{7f}\n\u{85}é\xffz",
            "1970-01-01T00:00:00.002Z ",
            r"- \u{1b}",
        ];
        assert_eq!(printer.out, expected.map(|rest| format!("00000007.1.0 {rest}\n")).concat().as_bytes());
    }

    #[test]
    fn json_leaves_in_large_writes_of_whole_lines() {
        let (mut printer, mut count) = (Printer::new(HistoryFormat::Json, Vec::new()), 0);
        while printer.out.is_empty() {
            printer.print(&value((count % 2 == 0).then_some(0), b"\"a"), None, None).unwrap();
            count += 1;
        }
        assert!((BUFFER..2 * BUFFER).contains(&printer.out.len()) && printer.lines.is_empty());
        let lines = str::from_utf8(&printer.out).unwrap().lines();
        let lines: Vec<serde_json::Value> = lines.map(|line| serde_json::from_str(line).unwrap()).collect();
        assert!(lines.len() == count && lines.iter().all(|line| line["value"] == "\"a"));
        assert!(lines[0]["time"] == "1970-01-01T00:00:00.000Z" && lines[1]["time"].is_null());
    }
}
