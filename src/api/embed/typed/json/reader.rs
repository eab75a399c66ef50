//! Reads the [extended form](super::Form::Extended), and takes JSON apart without decoding it.

use super::{BYTES, DEPTH_MAX, FLOAT_32, FLOAT_64, SOME};
use serde::de::{self, DeserializeSeed, Deserializer, Error as _, Visitor};
use serde_json::de::SliceRead;
use serde_json::{Error, Result};
use std::borrow::Cow;
use twox_hash::XxHash3_64;

/// Finds the structure of a text, and leaves its scalars to `serde_json`.
#[derive(Clone)]
pub struct Reader<'a> {
    rest: &'a [u8],
    /// How many arrays and objects are being taken apart.
    depth: usize,
}

/// The content of a string, or else the text of the value.
pub fn name(text: &[u8]) -> Cow<'_, str> {
    let escaped = |_| serde_json::from_slice::<String>(text).map(Cow::from);
    serde_json::from_slice::<&str>(text)
        .map(Cow::from)
        .or_else(escaped)
        .unwrap_or_else(|_| String::from_utf8_lossy(text))
}

/// A hash that ignores white space and the order of an object's members. Snapshots store such hashes.
pub fn hash_unordered(text: &[u8]) -> u64 {
    hash_text(text, chain)
}

/// A hash that also ignores the order of an array's elements.
pub fn hash_content(text: &[u8]) -> u64 {
    hash_text(text, |sum, element| sum.wrapping_add(chain(0, element)))
}

/// `append` combines the hash of an array with that of its next element.
fn hash_text(text: &[u8], append: impl Fn(u64, u64) -> u64 + Copy) -> u64 {
    let mut reader = Reader::new(text);
    reader.hash(append).ok().filter(|_| reader.peek().is_none()).unwrap_or_else(|| XxHash3_64::oneshot(text))
}

/// Encoders differ in which characters of a string they escape.
fn hash_scalar(text: &[u8]) -> u64 {
    let decoded = text.contains(&b'\\').then(|| serde_json::from_slice::<String>(text).ok()).flatten();
    XxHash3_64::oneshot(
        decoded.and_then(|string| serde_json::to_vec(&string).ok()).as_deref().unwrap_or(text),
    )
}

/// Combines two hashes in this order.
pub fn chain(first: u64, second: u64) -> u64 {
    XxHash3_64::oneshot(&(u128::from(first) << 64 | u128::from(second)).to_le_bytes())
}

impl<'a> Reader<'a> {
    pub fn new(text: &'a [u8]) -> Reader<'a> {
        Reader { rest: text, depth: 0 }
    }

    pub fn peek(&mut self) -> Option<u8> {
        self.rest = self.rest.trim_ascii_start();
        self.rest.first().copied()
    }

    pub fn take(&mut self, byte: u8) -> bool {
        self.peek() == Some(byte) && self.rest.split_off_first().is_some()
    }

    /// Returns the text of the next value.
    pub fn skip(&mut self) -> Result<&'a [u8]> {
        self.skip_to_delimiter().map(<[u8]>::trim_ascii_end)
    }

    fn skip_to_delimiter(&mut self) -> Result<&'a [u8]> {
        self.peek();
        let (mut at, mut depth, mut is_quoted) = (0, 0_usize, false);
        while let Some(byte) = self.rest.get(at) {
            match byte {
                b'"' => is_quoted = !is_quoted,
                b'\\' => at += 1,
                _ if is_quoted => {}
                b',' | b':' | b']' | b'}' if depth == 0 => break,
                b'[' | b'{' => depth += 1,
                b']' | b'}' => depth -= 1,
                _ => {}
            }
            at += 1;
        }
        let text = self.rest.split_off(..at).filter(|text| !text.is_empty());
        text.ok_or_else(|| Error::custom("a value is missing"))
    }

    /// Reads an array. `each` must read one element.
    pub fn each_element(&mut self, each: impl FnMut(&mut Self) -> Result<()>) -> Result<()> {
        self.each_item(*b"[]", each)
    }

    /// Reads an object. `each` gets the text of a key up to its colon, and must read its value.
    pub fn each_member(&mut self, mut each: impl FnMut(&mut Self, &'a [u8]) -> Result<()>) -> Result<()> {
        self.each_item(*b"{}", |reader| {
            let key = reader.skip_to_delimiter()?;
            reader.expect(b':')?;
            each(reader, key)
        })
    }

    pub fn elements(&mut self) -> Result<Vec<&'a [u8]>> {
        let mut elements = Vec::new();
        self.each_element(|reader| reader.skip().map(|element| elements.push(element)))?;
        Ok(elements)
    }

    pub fn members(&mut self) -> Result<Vec<(&'a [u8], &'a [u8])>> {
        let mut members = Vec::new();
        self.each_member(|reader, key| reader.skip().map(|value| members.push((key, value))))?;
        Ok(members)
    }

    fn each_item(
        &mut self,
        [opening, closing]: [u8; 2],
        mut each: impl FnMut(&mut Self) -> Result<()>,
    ) -> Result<()> {
        // The writer counts a variant and its payload as one level.
        if self.depth > 2 * DEPTH_MAX + 1 {
            return Err(super::too_deep());
        }
        self.expect(opening)?;
        self.depth += 1;
        while self.has_item() {
            each(self)?;
        }
        self.depth -= 1;
        self.expect(closing)
    }

    fn hash(&mut self, append: impl Fn(u64, u64) -> u64 + Copy) -> Result<u64> {
        let first = self.peek();
        let mut hash = first.map_or(0, u64::from);
        match first {
            Some(b'[') => {
                self.each_element(|reader| reader.hash(append).map(|element| hash = append(hash, element)))?
            }
            Some(b'{') => self.each_member(|reader, key| {
                let key = hash_scalar(key.trim_ascii_end());
                reader.hash(append).map(|value| hash = hash.wrapping_add(chain(key, value)))
            })?,
            _ => hash = hash_scalar(self.skip()?),
        }
        Ok(hash)
    }

    fn expect(&mut self, byte: u8) -> Result<()> {
        if self.take(byte) {
            Ok(())
        } else {
            Err(Error::custom(format_args!("expected `{}`", char::from(byte))))
        }
    }

    fn has_item(&mut self) -> bool {
        self.take(b',') || !matches!(self.peek(), None | Some(b']' | b'}'))
    }

    /// Hands the next value to `serde_json`.
    fn plain(&mut self) -> Result<serde_json::Deserializer<SliceRead<'a>>> {
        self.skip().map(serde_json::Deserializer::from_slice)
    }

    fn closed<T>(&mut self, closing: u8, read: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let value = read(self)?;
        self.expect(closing).map(|()| value)
    }
}

impl<'de> Deserializer<'de> for &mut Reader<'de> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        let Some(first @ (b'[' | b'{' | SOME | BYTES | FLOAT_32 | FLOAT_64)) = self.peek() else {
            return self.plain()?.deserialize_any(visitor);
        };
        self.take(first);
        match first {
            b'[' => self.closed(b']', |reader| visitor.visit_seq(reader)),
            b'{' => self.closed(b'}', |reader| visitor.visit_map(reader)),
            SOME => visitor.visit_some(self),
            BYTES => visitor.visit_byte_buf(serde_json::from_slice(self.skip()?)?),
            FLOAT_32 => visitor.visit_f32(f32::from_bits(serde_json::from_slice(self.skip()?)?)),
            _ => visitor.visit_f64(f64::from_bits(serde_json::from_slice(self.skip()?)?)),
        }
    }

    fn deserialize_f32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        match self.peek() {
            Some(FLOAT_32) => self.deserialize_any(visitor),
            _ => self.plain()?.deserialize_f32(visitor),
        }
    }

    fn deserialize_i128<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.plain()?.deserialize_i128(visitor)
    }

    fn deserialize_u128<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        self.plain()?.deserialize_u128(visitor)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value> {
        if !self.take(SOME) && self.peek() == Some(b'n') {
            return self.plain()?.deserialize_option(visitor);
        }
        visitor.visit_some(self)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, name: &'static str, visitor: V) -> Result<V::Value> {
        match name.starts_with(super::RAW) {
            true => self.plain()?.deserialize_newtype_struct(name, visitor),
            false => visitor.visit_newtype_struct(self),
        }
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value> {
        match self.take(b'{') {
            true => {
                self.closed(b'}', |reader| visitor.visit_enum(de::value::MapAccessDeserializer::new(reader)))
            }
            false => self.plain()?.deserialize_enum(name, variants, visitor),
        }
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f64 char str string bytes byte_buf unit unit_struct seq tuple
        tuple_struct map struct identifier ignored_any
    }
}

impl<'de> de::SeqAccess<'de> for Reader<'de> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>> {
        self.has_item().then(|| seed.deserialize(self)).transpose()
    }
}

impl<'de> de::MapAccess<'de> for Reader<'de> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>> {
        de::SeqAccess::next_element_seed(self, seed)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value> {
        self.expect(b':')?;
        seed.deserialize(self)
    }
}
