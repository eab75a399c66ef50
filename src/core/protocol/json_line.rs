//! The line that a learner prints for each value with `--format json`.
//!
//! This uses no `write!`, which would take longer than all else that a learner does.

use super::safety::value_list::ValueOrigin;
use alloc::vec::Vec;
use core::fmt::NumBuffer;

/// Where a line of JSON has the id of the log.
pub const JSON_LOG_ID: core::ops::Range<usize> = r#"{"position":""#.len()..r#"{"position":"5f3c09aa"#.len();

/// Text is searched for escapes in blocks of this many bytes, each of which takes a few vector instructions.
const BLOCK: usize = 32;

/// Prints one line of JSON. A value that is not UTF-8 comes as `"bytes"`, in hexadecimal, instead
/// of `"value"`.
pub fn print(output: &mut Vec<u8>, origin: &ValueOrigin, value: &[u8]) {
    let &ValueOrigin { position, client, session, sequence } = origin;
    output.extend_from_slice(br#"{"position":""#);
    print_hex(output, &position.log_id.to_be_bytes());
    output.push(b'.');
    print_decimal(output, position.instance);
    output.push(b'.');
    print_decimal(output, position.index.into());
    if position.digest != 0 {
        output.push(b'.');
        print_hex(output, &position.digest.to_be_bytes());
    }
    output.extend_from_slice(br#"","client":"#);
    print_decimal(output, client.into());
    output.extend_from_slice(br#","session":""#);
    print_hex(output, &session.to_be_bytes());
    output.extend_from_slice(br#"","sequence":"#);
    print_decimal(output, sequence);
    if core::str::from_utf8(value).is_ok() {
        output.extend_from_slice(br#","value":""#);
        print_escaped(output, value);
    } else {
        output.extend_from_slice(br#","bytes":""#);
        print_hex(output, value);
    }
    // Last, so that scripts which count fields find the others where they were.
    output.extend_from_slice(br#"","instance":"#);
    print_decimal(output, position.instance);
    output.extend_from_slice(b"}\n");
}

fn print_escaped(output: &mut Vec<u8>, text: &[u8]) {
    // The bytes of longer characters are all above 0x7f, and need no escape.
    let needs_escape = |byte: u8| (byte < b' ') | (byte == b'"') | (byte == b'\\') | (byte == 0x7f);
    for block in text.chunks(BLOCK) {
        // Unlike `any` and `matches!`, this has no branch for each byte.
        if block.iter().fold(0, |found, byte| found | u8::from(needs_escape(*byte))) == 0 {
            output.extend_from_slice(block);
            continue;
        }
        for &byte in block {
            match byte {
                _ if !needs_escape(byte) => output.push(byte),
                b'"' | b'\\' => output.extend_from_slice(&[b'\\', byte]),
                b'\t' => output.extend_from_slice(b"\\t"),
                b'\r' => output.extend_from_slice(b"\\r"),
                _ => {
                    output.extend_from_slice(b"\\u");
                    print_hex(output, &[0, byte]);
                }
            }
        }
    }
}

#[inline]
fn print_hex(output: &mut Vec<u8>, bytes: &[u8]) {
    // Unlike a table, arithmetic lets the compiler convert many bytes at once.
    let digit = |half: u8| half + if half < 10 { b'0' } else { b'a' - 10 };
    let start = output.len();
    output.resize(start + 2 * bytes.len(), 0);
    for (digits, byte) in output[start..].as_chunks_mut().0.iter_mut().zip(bytes) {
        *digits = [digit(byte >> 4), digit(byte & 15)];
    }
}

#[inline]
fn print_decimal(output: &mut Vec<u8>, number: u64) {
    output.extend_from_slice(number.format_into(&mut NumBuffer::new()).as_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::safety::value_list::Position;

    #[test]
    fn numbers_look_as_they_do_everywhere_else() {
        for number in (0..20).flat_map(|power| [10_u64.pow(power) - 1, 10_u64.pow(power)]).chain([u64::MAX]) {
            let position =
                Position { log_id: number as u32, instance: number, index: number as u32, digest: number };
            let (client, mut line) = (number as u16, Vec::new());
            print(&mut line, &ValueOrigin { position, client, session: number, sequence: number }, b"\xff\n");
            let origin = format!(r#""position":"{position}","client":{client},"session":"{number:016x}""#);
            let expected = format!(r#"{{{origin},"sequence":{number},"bytes":"ff0a","instance":{number}}}"#);
            assert_eq!(line, [expected.as_bytes(), b"\n"].concat());
        }
    }

    #[test]
    fn a_character_is_escaped_wherever_it_stands() {
        let escapes = [
            ("\"", "\\\""),
            ("\\", "\\\\"),
            ("\t", "\\t"),
            ("\r", "\\r"),
            ("\n", "\\u000a"),
            ("\x1f", "\\u001f"),
            ("\x7f", "\\u007f"),
            (" é~", " é~"),
        ];
        for (plain, escaped) in escapes {
            for at in 0..=2 * BLOCK {
                let (before, after, mut text) = ("a".repeat(at), "b".repeat(2 * BLOCK - at), Vec::new());
                print_escaped(&mut text, format!("{before}{plain}{after}").as_bytes());
                assert_eq!(text, format!("{before}{escaped}{after}").as_bytes());
            }
        }
    }
}
