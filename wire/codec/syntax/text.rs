//! Turns the files that people edit into text: configurations, keys, tokens and certificates.

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE};
use std::path::Path;
use std::{fs, io};
use zeroize::Zeroizing;

/// Reads a whole file, and [decodes](decode) it.
pub fn read(path: &Path) -> io::Result<Zeroizing<String>> {
    Ok(decode(&Zeroizing::new(fs::read(path)?)))
}

/// Decodes UTF-8, or the encoding that a byte order mark names. The text may hold secrets.
///
/// Its lines end with LF. It has no byte order mark, not even where two files were joined. An
/// undecodable byte becomes [`char::REPLACEMENT_CHARACTER`], which parsers allow only in comments.
pub fn decode(bytes: &[u8]) -> Zeroizing<String> {
    let decoded = Zeroizing::new(UTF_8.decode(bytes).0.into_owned());
    let replace = |text: Zeroizing<String>, (from, to)| Zeroizing::new(text.replace(from, to));
    [("\u{feff}", ""), ("\r\n", "\n"), ("\r", "\n")].into_iter().fold(decoded, replace)
}

/// Encodes text that will be appended to a file with these bytes.
pub fn encode_like(file: &[u8], text: &str) -> Zeroizing<Vec<u8>> {
    let unit_bytes = match Encoding::for_bom(file) {
        Some((encoding, _)) if encoding == UTF_16LE => u16::to_le_bytes,
        Some((encoding, _)) if encoding == UTF_16BE => u16::to_be_bytes,
        _ => return Zeroizing::new(text.into()),
    };
    let mut bytes = Zeroizing::new(Vec::with_capacity(2 * text.len()));
    bytes.extend(text.encode_utf16().flat_map(unit_bytes));
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_editor_gives_the_same_text() {
        for mark in [&b""[..], b"\xef\xbb\xbf", b"\xff\xfe", b"\xfe\xff"] {
            for text in ["é 1\n\nb\n", "é 1\r\n\r\nb\r\n", "é 1\r\rb\r", "é 1\r\n\n\u{feff}b\r"] {
                assert_eq!(*decode(&[mark, &encode_like(mark, text)].concat()), "é 1\n\nb\n");
            }
        }
        assert_eq!(*decode(b"\xff\xfea\0\r\0\n\0"), "a\n");
        assert_eq!(*decode(b"\xfe\xff\0a\0\n"), "a\n");
        assert_eq!(*decode(b"caf\xe9\nb"), "caf\u{fffd}\nb");
    }
}
