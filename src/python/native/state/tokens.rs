//! The tokens of JSON, written exactly as Python's `json` writes them, because digests hash them.
//!
//! serde_json cannot read a snapshot: it recurses, and its strings hold no lone surrogates.

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use pyo3::types::{PyBool, PyBytes, PyFloat, PyInt, PyString};

pub fn write_integer(value: i64, to: &mut Vec<u8>) {
    serde_json::to_writer(to, &value).expect("a vector takes any bytes");
}

/// serde_json finds the same digits as `repr`, but lays out very small and large numbers differently.
pub fn write_float(value: f64, to: &mut Vec<u8>) {
    if value == 0.0 || (1e-4..1e16).contains(&value.abs()) {
        return serde_json::to_writer(to, &value).expect("a vector takes any bytes");
    }
    let text = serde_json::Value::from(value.abs()).to_string();
    let (mantissa, exponent) = text.split_once('e').unwrap_or((&text, "0"));
    let (point, padded) = (mantissa.find('.').unwrap_or(mantissa.len()), mantissa.replace('.', ""));
    let digits = padded.trim_start_matches('0');
    let shift = point as i32 - 1 - (padded.len() - digits.len()) as i32;
    let exponent = exponent.parse::<i32>().expect("serde_json has written it") + shift;
    let (first, rest) = digits.trim_end_matches('0').split_at(1);
    let (sign, point) = (if value < 0.0 { "-" } else { "" }, if rest.is_empty() { "" } else { "." });
    to.extend_from_slice(format!("{sign}{first}{point}{rest}e{exponent:+03}").as_bytes());
}

/// Surrogates stay unescaped, as `json.loads` allows. Escaped, two of them could merge into one character.
pub fn write_text(mut text: &[u8], to: &mut Vec<u8>) {
    to.push(b'"');
    while let Some(at) = text.iter().position(|byte| matches!(byte, 0..0x20 | b'"' | b'\\')) {
        to.extend_from_slice(&text[..at]);
        match ESCAPES.iter().find(|(byte, _)| *byte == text[at]) {
            Some(&(_, letter)) => to.extend_from_slice(&[b'\\', letter]),
            None => to.extend_from_slice(format!("\\u{:04x}", text[at]).as_bytes()),
        }
        text = &text[at + 1..];
    }
    to.extend_from_slice(text);
    to.push(b'"');
}

const ESCAPES: [(u8, u8); 7] =
    [(b'"', b'"'), (b'\\', b'\\'), (b'\n', b'n'), (b'\r', b'r'), (b'\t', b't'), (8, b'b'), (12, b'f')];

/// Reads tokens from a Python function that returns the next bytes, and none at the end.
pub struct Tokens<'py> {
    read: Bound<'py, PyAny>,
    /// `json.loads`, for strings with escapes and other rare tokens.
    loads: Bound<'py, PyAny>,
    buffer: Vec<u8>,
    at: usize,
    /// How many bytes came before the buffer.
    offset: usize,
}

impl<'py> Tokens<'py> {
    pub fn new(read: Bound<'py, PyAny>, loads: Bound<'py, PyAny>) -> Tokens<'py> {
        Tokens { read, loads, buffer: Vec::new(), at: 0, offset: 0 }
    }

    /// Skips white space, and returns the first byte of the next token.
    pub fn peek(&mut self) -> PyResult<Option<u8>> {
        loop {
            match self.byte(0)? {
                Some(b' ' | b'\n' | b'\r' | b'\t') => self.at += 1,
                byte => return Ok(byte),
            }
        }
    }

    /// Takes this punctuation if it comes next.
    pub fn accept(&mut self, mark: u8) -> PyResult<bool> {
        let is_next = self.peek()? == Some(mark);
        self.at += usize::from(is_next);
        Ok(is_next)
    }

    pub fn expect(&mut self, marks: &[u8]) -> PyResult<()> {
        marks.iter().try_for_each(|mark| if self.accept(*mark)? { Ok(()) } else { Err(self.damage()) })
    }

    pub fn is_at_tag(&mut self) -> PyResult<bool> {
        Ok(self.peek()? == Some(b'"') && self.byte(1)? == Some(b'$'))
    }

    /// Takes a string, a number or a word, as it is written.
    pub fn raw(&mut self) -> PyResult<&[u8]> {
        let length = self.take()?;
        Ok(&self.buffer[self.at - length..self.at])
    }

    pub fn scalar(&mut self) -> PyResult<Bound<'py, PyAny>> {
        let (py, length) = (self.read.py(), self.take()?);
        let token = &self.buffer[self.at - length..self.at];
        let text = || str::from_utf8(token).unwrap_or_default();
        let common = match token {
            [b'"', content @ .., _] if content.contains(&b'\\') => None,
            [b'"', content @ .., _] => PyString::from_bytes(py, content).ok().map(Bound::into_any),
            b"null" => Some(py.None().into_bound(py)),
            b"true" | b"false" => Some(PyBool::new(py, token == b"true").to_owned().into_any()),
            _ if token.contains(&b'.') => text().parse().ok().map(|value| PyFloat::new(py, value).into_any()),
            _ => text().parse::<i64>().ok().map(|value| PyInt::new(py, value).into_any()),
        };
        common.map_or_else(|| self.loads.call1((PyBytes::new(py, token),)), Ok)
    }

    #[cold]
    pub fn damage(&self) -> PyErr {
        let at = self.offset + self.at;
        PyValueError::new_err(format!("the snapshot is not that of a typed service, from byte {at} on"))
    }

    /// Moves past a token, and returns its length.
    fn take(&mut self) -> PyResult<usize> {
        let is_string = self.peek()? == Some(b'"');
        let mut length = usize::from(is_string);
        loop {
            match (self.byte(length)?, is_string) {
                (None, _) => return Err(self.damage()),
                (Some(b'"'), true) => break length += 1,
                (Some(b'\\'), true) => length += 2,
                (Some(_), true) => length += 1,
                (Some(byte), false) if byte.is_ascii_alphanumeric() || b"+-.".contains(&byte) => length += 1,
                (Some(_), false) => break,
            }
        }
        self.at += length;
        if length == 0 { Err(self.damage()) } else { Ok(length) }
    }

    #[inline]
    fn byte(&mut self, ahead: usize) -> PyResult<Option<u8>> {
        while self.at + ahead >= self.buffer.len() {
            if !self.refill()? {
                return Ok(None);
            }
        }
        Ok(Some(self.buffer[self.at + ahead]))
    }

    #[cold]
    fn refill(&mut self) -> PyResult<bool> {
        let piece = self.read.call0()?.cast_into::<PyBytes>()?;
        self.buffer.drain(..self.at);
        (self.offset, self.at) = (self.offset + self.at, 0);
        self.buffer.extend_from_slice(piece.as_bytes());
        Ok(!piece.as_bytes().is_empty())
    }
}
