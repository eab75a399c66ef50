//! How much of each packet is printed below its line.

use super::walk::{FieldValue, PacketPart, walk};
use crate::outline::Outline;
use std::fmt::{self, Write};
use wire::Kind;

/// How deep `wire dump` looks into a packet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Depth {
    /// Only its line.
    #[default]
    Line,
    /// Below it a line for the header, one for the body and one for each record.
    Fields,
    /// Below it a line for each field, with its bytes.
    Bytes,
}

/// Bytes per line of [`Depth::Bytes`].
const ROW: usize = 16;
/// Characters of an entry's text that [`Depth::Fields`] shows.
const TEXT_MAX: usize = 60;

impl Depth {
    /// Prints the lines below the line of a packet. The packet may be malformed.
    pub fn print(self, to: &mut impl Write, packet: &[u8]) -> fmt::Result {
        if self == Depth::Line {
            return Ok(());
        }
        // The packets of a bundle get lines of their own.
        let is_bundle = Outline::of(packet).is_some_and(|outline| outline.kind == Kind::Bundle);
        walk(packet).iter().try_for_each(|part| match self {
            Depth::Fields if is_bundle && part.title == "bytes" => Ok(()),
            Depth::Fields => line(to, part),
            _ => rows(to, part),
        })
    }
}

/// `    header  version 8, kind 2a, …`
fn line(to: &mut impl Write, part: &PacketPart) -> fmt::Result {
    write!(to, "    {:<9}", part.title)?;
    let pieces = part.pieces.iter().filter(|piece| !piece.constant);
    for (at, FieldValue { name, value, .. }) in pieces.enumerate() {
        let comma = if at == 0 { "" } else { "," };
        // Values are ASCII, so they can be cut anywhere.
        match value.get(..TEXT_MAX).filter(|_| value.len() > TEXT_MAX) {
            Some(start) => write!(to, "{comma} {name} {start}...")?,
            None => write!(to, "{comma} {name} {value}")?,
        }
    }
    writeln!(to)
}

/// The title, then `    0028  00 00 …  instance 7` for each field.
fn rows(to: &mut impl Write, part: &PacketPart) -> fmt::Result {
    writeln!(to, "    {}", part.title)?;
    for FieldValue { name, value, at, bytes, raw, .. } in &part.pieces {
        for (row, chunk) in bytes.chunks(ROW).enumerate() {
            let hex: Vec<String> = chunk.iter().map(|byte| format!("{byte:02x}")).collect();
            let (at, hex, width) = (at + row * ROW, hex.join(" "), ROW * 3 - 1);
            match (row, raw) {
                (0, true) => writeln!(to, "    {at:04x}  {hex:<width$}  {name} \"{}\"", chunk.escape_ascii()),
                (0, false) => writeln!(to, "    {at:04x}  {hex:<width$}  {name} {value}"),
                (_, true) => {
                    let name = name.len();
                    writeln!(to, "    {at:04x}  {hex:<width$}  {:name$} \"{}\"", "", chunk.escape_ascii())
                }
                (_, false) => writeln!(to, "    {at:04x}  {hex}"),
            }?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::capture::samples::{example, examples};

    fn printed(depth: Depth, packet: &[u8]) -> String {
        let mut output = String::new();
        depth.print(&mut output, packet).expect("a string takes it");
        output
    }

    #[test]
    fn fields_are_a_line_for_each_part_of_the_packet() {
        let lines = printed(Depth::Fields, &example(Kind::Phase2a));
        let mut lines = lines.lines();
        let header = lines.next().expect("a header");
        assert!(header.starts_with(&format!(
            "    header    version {}, kind 2a, length 113, role proposer, flags none, id 1,",
            wire::VERSION
        )));
        assert_eq!(lines.next(), Some("    2a        instance 7, decided_until 5, round 3"));
        let entry = r#"    entry 0   client 1, length 6, ends 0, incarnation 000000000000004d, number 0, bytes "hello\n""#;
        assert_eq!(lines.next(), Some(entry));
        assert_eq!(lines.count(), 1);
    }

    #[test]
    fn bytes_stand_beside_the_field_that_they_belong_to() {
        let lines = printed(Depth::Bytes, &example(Kind::Phase2a));
        let body = &lines[lines.find("    2a").expect("a body")..];
        let expected = r#"    2a
    0028  00 00 00 00 00 00 00 07                          instance 7
    0030  00 00 00 00 00 00 00 05                          decided_until 5
    0038  00 00 00 00 00 03                                round 3
    003e  00 00                                            reserved 0
    entry 0
    0040  00 01                                            client 1
    0042  00 06                                            length 6
    0044  00 00                                            ends 0
    0046  00 00 00 00 00 00 00 4d                          incarnation 000000000000004d
    004e  00 00 00 00 00 00                                number 0
    0054  68 65 6c 6c 6f 0a                                bytes "hello\n"
"#;
        assert!(body.starts_with(expected), "{body}");
    }

    #[test]
    fn every_byte_of_a_cut_packet_is_shown_and_no_control_character_is_printed() {
        for mut packet in examples() {
            packet.truncate(packet.len() - 3);
            let lines = printed(Depth::Bytes, &packet);
            assert!(lines.chars().all(|letter| letter == '\n' || !letter.is_control()), "{lines}");
            let hex = |line: &str| line.get(10..).map(|rest| rest[..rest.len().min(47)].to_string());
            let rows = lines.lines().filter(|line| line.get(8..10) == Some("  "));
            let bytes = rows.filter_map(hex).map(|hex| hex.split_whitespace().count());
            assert_eq!(bytes.sum::<usize>(), packet.len(), "{lines}");
        }
    }

    #[test]
    fn long_text_is_cut_among_the_fields_and_whole_among_the_bytes() {
        let mut packet = example(Kind::Submit);
        packet.resize(packet.len() + 100, b'x');
        assert!(printed(Depth::Fields, &packet).ends_with("xxx...\n"));
        let bytes = printed(Depth::Bytes, &packet);
        assert_eq!(bytes.matches('x').count(), 100);
        assert!(
            bytes.contains("bytes \"value\\nxxxxxxxxxx\"\n")
                && bytes.contains("      \"xxxxxxxxxxxxxxxx\"\n")
        );
    }
}
