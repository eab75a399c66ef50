//! Deterministic JSON that loses nothing.
//!
//! `serde_json` writes a hash map in the order of its process's seed, and silently turns NaN and
//! `Some(None)` into `null`. Either would set replicas apart. This writer sorts the former and refuses the
//! latter. It leaves scalars and the reading of JSON to `serde_json`.
//!
//! Snapshots may need the [extended form](Form::Extended). CBOR and MessagePack would not do, because they
//! also lose `Some(None)`.

mod fields;
mod reader;

pub use fields::{Survey, survey};
pub use reader::{Reader, chain, hash_content, hash_unordered, name};

use super::type_names::{bare, base_name};
use fields::FieldLog;
use serde::de::DeserializeOwned;
use serde::ser::{self, Error as _, Serialize, Serializer};
use serde_json::{Error, Result};
use std::any::type_name;
use twox_hash::XxHash3_64;

/// Reading recurses, so a deeper value might overflow the stack of every replica that restores it.
pub const DEPTH_MAX: usize = 400;
/// These values count as no data, unless their writer [says otherwise](super::defaults).
pub const EMPTY: [&[u8]; 7] = [b"null", b"false", b"0", b"0.0", b"\"\"", b"[]", b"{}"];
/// A snapshot leaves a longer collection unsorted, because sorting copies its text.
const SORTED_MAX: usize = 1 << 16;
/// Begins the name of a struct in which `serde_json` passes text that is JSON already.
pub const RAW: &str = "$serde_json::private::";

/// The prefixes of the extended form.
pub const SOME: u8 = b'?';
const BYTES: u8 = b'#';
const FLOAT_32: u8 = b'F';
const FLOAT_64: u8 = b'D';

#[derive(Clone, Copy, PartialEq)]
pub enum Form {
    /// Only hash maps and hash sets are sorted, because other collections may remember their order.
    Exact,
    /// For digests. All maps and structs are sorted, and [empty](EMPTY) fields are left out. What JSON
    /// cannot hold has the extended form.
    Comparable,
    /// For snapshots. It is exact, except that long collections are not sorted.
    Stored,
    /// For a snapshot that JSON cannot hold. A key is any value, `?null` is `Some(None)`, `#[1,2]` are bytes,
    /// and a float that is not finite has `F` or `D` before its bits.
    Extended,
}

impl Form {
    fn is_json(self) -> bool {
        matches!(self, Form::Exact | Form::Stored)
    }

    fn sorts<Collection>(self, items: &impl Iterator) -> bool {
        is_hashed::<Collection>()
            && (matches!(self, Form::Exact | Form::Comparable) || items.size_hint().0 <= SORTED_MAX)
            || self == Form::Exact && maps_hashed::<Collection>()
    }
}

#[inline]
pub fn encode<T: Serialize + ?Sized>(value: &T, form: Form) -> Result<Vec<u8>> {
    let mut bytes = Vec::with_capacity(128);
    write(&mut bytes, value, form).map(|()| bytes)
}

/// Encodes a value that must come back as it is. So it refuses a NaN, which serde would write as `null`.
pub fn encode_exact<T: Serialize + ?Sized>(value: &T) -> Result<Vec<u8>> {
    encode(value, Form::Exact)
}

#[inline]
pub fn write<T: Serialize + ?Sized>(out: &mut Vec<u8>, value: &T, form: Form) -> Result<()> {
    value.serialize(Writer { out, form, depth: 0, log: None, is_hash_set: is_hash_set::<T> })
}

/// Reads what [`write()`] has written, which may be deeper than `serde_json` allows for a stranger's bytes.
#[inline]
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    let mut reader = serde_json::Deserializer::from_slice(bytes);
    reader.disable_recursion_limit();
    let value = T::deserialize(&mut reader)?;
    reader.end().map(|()| value)
}

pub fn too_deep() -> Error {
    Error::custom(format_args!("a value is nested more than {DEPTH_MAX} levels deep"))
}

/// Whether the order of this collection's elements is no part of its value.
pub fn is_set(name: &str) -> bool {
    let name = base_name(name);
    ["HashSet", "BTreeSet", "OrdSet", "BinaryHeap"].iter().any(|kind| name.ends_with(kind))
        && name != "LinkedHashSet"
}

/// Whether the order of this collection's elements is known to be a part of its value.
pub fn is_ordered(name: &str) -> bool {
    const KINDS: [&str; 8] =
        ["Vec", "VecDeque", "LinkedList", "Vector", "GenericVector", "SmallVec", "ArrayVec", "TinyVec"];
    name.starts_with('[') || name == type_name::<serde_json::Value>() || KINDS.contains(&base_name(name))
}

/// Removes the sign from a decimal zero. A type may write that sign, and ignore it when it reads or compares.
pub fn unsigned_zero(text: &str) -> &str {
    let is_zero = |rest: &&str| rest.starts_with('0') && rest.bytes().all(|byte| matches!(byte, b'0' | b'.'));
    text.strip_prefix('-').filter(is_zero).unwrap_or(text)
}

struct Writer<'a> {
    out: &'a mut Vec<u8>,
    form: Form,
    depth: u32,
    log: Option<&'a FieldLog>,
    /// [`is_hash_set`] for the value that is being written.
    is_hash_set: fn() -> bool,
}

/// An open array or object. A comma follows each item, and `close` removes the last one.
struct Items<'a> {
    writer: Writer<'a>,
    /// Where each item begins, if they must be sorted.
    starts: Option<Vec<usize>>,
    /// Empty for a struct in which `serde_json` passes text that is JSON already.
    closing: &'static [u8],
    /// See [`FieldLog`].
    identity: u64,
}

impl<'a> Writer<'a> {
    #[inline]
    fn nested<T: ?Sized>(&mut self) -> Result<Writer<'_>> {
        if self.depth as usize == DEPTH_MAX {
            return Err(too_deep());
        }
        Ok(Writer {
            out: self.out,
            form: self.form,
            depth: self.depth + 1,
            log: self.log,
            is_hash_set: is_hash_set::<T>,
        })
    }

    #[inline]
    fn open(self, opening: u8, closing: &'static [u8], is_sorted: bool) -> Result<Items<'a>> {
        self.out.push(opening);
        // Sorting would move the fields that the log points to.
        let starts = (is_sorted && self.log.is_none()).then(Vec::new);
        Ok(Items { writer: self, starts, closing, identity: 0 })
    }

    #[inline]
    fn key(&mut self, name: &str) -> Result<()> {
        write_text(self.out, name)?;
        self.out.push(b':');
        Ok(())
    }

    #[inline]
    fn variant(mut self, name: &str) -> Result<Writer<'a>> {
        self.out.push(b'{');
        self.key(name).map(|()| self)
    }

    fn float(self, number: impl Serialize + Copy + Into<f64>, prefix: u8, bits: u64) -> Result<()> {
        if number.into().is_finite() {
            return serde_json::to_writer(self.out, &number);
        }
        if self.form.is_json() {
            return Err(Error::custom("JSON has neither NaN nor infinity"));
        }
        self.out.push(prefix);
        // The bits of a computed NaN depend on the processor.
        let is_vague = self.form == Form::Comparable && number.into().is_nan();
        serde_json::to_writer(self.out, &if is_vague { 0 } else { bits })
    }
}

impl Items<'_> {
    #[inline]
    fn named(mut self, name: &str) -> Self {
        if self.writer.log.is_some() {
            self.identity = XxHash3_64::oneshot(name.as_bytes());
        }
        self
    }

    fn skip(&mut self, _: &str) {}

    /// Tells the log of the field that was written last. Its key and its value begin at these offsets.
    #[inline]
    fn note<T: ?Sized>(&mut self, key: usize, value: usize) {
        if let Some(log) = self.writer.log {
            log.note(&mut self.identity, self.writer.out, key..value - 1, type_name::<T>());
        }
    }

    #[inline]
    fn begin(&mut self) -> usize {
        let start = self.writer.out.len();
        self.starts.iter_mut().for_each(|starts| starts.push(start));
        start
    }

    #[inline]
    fn value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        value.serialize(self.writer.nested::<T>()?)?;
        self.writer.out.push(b',');
        Ok(())
    }

    #[inline]
    fn element<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        self.begin();
        self.value(value)
    }

    #[inline]
    fn field<T: Serialize + ?Sized>(&mut self, name: &str, value: &T) -> Result<()> {
        if self.closing.is_empty() {
            let text: String = serde_json::from_slice(&serde_json::to_vec(value)?)?;
            self.writer.out.extend_from_slice(text.as_bytes());
            return Ok(());
        }
        let start = self.begin();
        self.writer.key(name)?;
        let content = self.writer.out.len();
        self.value(value).map_err(|error| Error::custom(format_args!("{name}: {error}")))?;
        self.note::<T>(start, content);
        let out = &mut *self.writer.out;
        if let Some(starts) = &mut self.starts
            && EMPTY.contains(&&out[content..out.len() - 1])
        {
            out.truncate(start);
            starts.pop();
        }
        Ok(())
    }

    #[inline]
    fn close(self) -> Result<()> {
        let out = self.writer.out;
        if let Some(starts) = self.starts.filter(|starts| starts.len() > 1) {
            sort(out, &starts);
        }
        out.pop_if(|last| *last == b',');
        out.extend_from_slice(self.closing);
        Ok(())
    }
}

/// Writes a string as `serde_json` does, which looks at one byte at a time.
#[inline]
fn write_text(out: &mut Vec<u8>, text: &str) -> Result<()> {
    if needs_escapes(text) {
        return serde_json::to_writer(out, text);
    }
    out.reserve(text.len() + 16); // The closing brackets should not make a long text move.
    out.push(b'"');
    out.extend_from_slice(text.as_bytes());
    out.push(b'"');
    Ok(())
}

/// It has no branch, so that the compiler uses vector instructions.
#[inline]
fn needs_escapes(text: &str) -> bool {
    let is_special = |byte: u8| u8::from(byte < 0x20) | u8::from(byte == b'"') | u8::from(byte == b'\\');
    text.as_bytes().iter().fold(0, |any, byte| any | is_special(*byte)) != 0
}

/// Sorts the items at the end of `out` by their bytes.
fn sort(out: &mut Vec<u8>, starts: &[usize]) {
    let (first, end) = (starts[0], out.len());
    let unsorted = out.split_off(first);
    let ends = starts[1..].iter().chain([&end]);
    let mut items: Vec<_> =
        starts.iter().zip(ends).map(|(start, end)| &unsorted[start - first..end - first]).collect();
    items.sort_unstable();
    items.into_iter().for_each(|item| out.extend_from_slice(item));
}

/// Serde presents a hash set as it does a vector, so only the name of its type tells them apart.
pub fn is_hashed<Collection>() -> bool {
    let path = type_name::<Collection>().split('<').next().unwrap_or_default();
    path.ends_with("HashMap") && !path.ends_with("LinkedHashMap")
        || path.ends_with("HashSet") && !path.ends_with("LinkedHashSet")
}

/// Whether an iterator converts the items of a hash map or a hash set, as in `serde_with`.
#[inline]
pub fn maps_hashed<Items>() -> bool {
    type_name::<Items>().starts_with("core::iter::adapters::map::Map<std::collections::hash::")
}

/// Whether a value that writes its elements one by one is a hash set, as those of `im` and `imbl` are.
pub fn is_hash_set<T: ?Sized>() -> bool {
    matches!(base_name(bare(type_name::<T>().trim_start_matches('&'))), "HashSet" | "GenericHashSet")
}

macro_rules! scalars {
    ($($method:ident: $type:ty),*) => {$(
        #[inline]
        fn $method(self, value: $type) -> Result<()> {
            serde_json::Serializer::new(self.out).$method(value)
        }
    )*};
}

impl<'a> Serializer for Writer<'a> {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Items<'a>;
    type SerializeTuple = Items<'a>;
    type SerializeTupleStruct = Items<'a>;
    type SerializeTupleVariant = Items<'a>;
    type SerializeMap = Items<'a>;
    type SerializeStruct = Items<'a>;
    type SerializeStructVariant = Items<'a>;

    scalars!(serialize_i8: i8, serialize_i16: i16, serialize_i32: i32, serialize_i64: i64, serialize_i128: i128);
    scalars!(serialize_u8: u8, serialize_u16: u16, serialize_u32: u32, serialize_u64: u64, serialize_u128: u128);
    scalars!(serialize_bool: bool, serialize_char: char);

    #[inline]
    fn serialize_str(self, text: &str) -> Result<()> {
        write_text(self.out, text)
    }

    fn serialize_bytes(self, bytes: &[u8]) -> Result<()> {
        self.out.extend((self.form == Form::Extended).then_some(BYTES));
        serde_json::to_writer(self.out, bytes)
    }

    fn serialize_f32(self, number: f32) -> Result<()> {
        self.float(number, FLOAT_32, number.to_bits().into())
    }

    fn serialize_f64(self, number: f64) -> Result<()> {
        self.float(number, FLOAT_64, number.to_bits())
    }

    #[inline]
    fn serialize_unit(self) -> Result<()> {
        self.out.extend_from_slice(b"null");
        Ok(())
    }

    #[inline]
    fn serialize_none(self) -> Result<()> {
        self.serialize_unit()
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<()> {
        let Writer { out, form, depth, log, .. } = self;
        let start = out.len();
        value.serialize(Writer { out, form, depth, log, is_hash_set: is_hash_set::<T> })?;
        match &out[start..] {
            b"null" if form.is_json() => {
                return Err(Error::custom("JSON cannot tell `Some` of a null from `None`; use an enum"));
            }
            b"null" | [SOME, ..] => out.insert(start, SOME),
            _ => {}
        }
        Ok(())
    }

    fn serialize_unit_struct(self, _: &'static str) -> Result<()> {
        self.serialize_unit()
    }

    #[inline]
    fn serialize_unit_variant(self, _: &'static str, _: u32, variant: &'static str) -> Result<()> {
        self.serialize_str(variant)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &'static str, value: &T) -> Result<()> {
        value.serialize(Writer { is_hash_set: is_hash_set::<T>, ..self })
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        value: &T,
    ) -> Result<()> {
        let mut items = Items { writer: self.variant(variant)?, starts: None, closing: b"}", identity: 0 };
        items.value(value).and_then(|()| items.close())
    }

    #[inline]
    fn serialize_seq(self, _: Option<usize>) -> Result<Items<'a>> {
        let is_sorted = self.form == Form::Exact && (self.is_hash_set)();
        self.open(b'[', b"]", is_sorted)
    }

    #[inline]
    fn serialize_tuple(self, _: usize) -> Result<Items<'a>> {
        self.open(b'[', b"]", false)
    }

    #[inline]
    fn serialize_tuple_struct(self, _: &'static str, _: usize) -> Result<Items<'a>> {
        self.open(b'[', b"]", false)
    }

    #[inline]
    fn serialize_tuple_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<Items<'a>> {
        self.variant(variant)?.open(b'[', b"]}", false)
    }

    #[inline]
    fn serialize_map(self, _: Option<usize>) -> Result<Items<'a>> {
        let is_sorted = self.form == Form::Comparable;
        self.open(b'{', b"}", is_sorted)
    }

    #[inline]
    fn serialize_struct(self, name: &'static str, _: usize) -> Result<Items<'a>> {
        if name.starts_with(RAW) {
            return Ok(Items { writer: self, starts: None, closing: b"", identity: 0 });
        }
        Ok(self.serialize_map(None)?.named(name))
    }

    #[inline]
    fn serialize_struct_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<Items<'a>> {
        let is_sorted = self.form == Form::Comparable;
        Ok(self.variant(variant)?.open(b'{', b"}}", is_sorted)?.named(variant))
    }

    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, elements: I) -> Result<()> {
        let mut elements = elements.into_iter();
        let is_sorted = self.form.sorts::<I>(&elements);
        let mut items = self.open(b'[', b"]", is_sorted)?;
        elements.try_for_each(|element| items.element(&element))?;
        items.close()
    }

    fn collect_map<K: Serialize, V: Serialize, I: IntoIterator<Item = (K, V)>>(
        self,
        entries: I,
    ) -> Result<()> {
        let mut entries = entries.into_iter();
        let is_sorted = self.form == Form::Comparable || self.form.sorts::<I>(&entries);
        let mut items = self.open(b'{', b"}", is_sorted)?;
        entries.try_for_each(|(key, value)| ser::SerializeMap::serialize_entry(&mut items, &key, &value))?;
        items.close()
    }
}

impl ser::SerializeMap for Items<'_> {
    type Ok = ();
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<()> {
        let start = self.begin();
        key.serialize(self.writer.nested::<T>()?)?;
        let out = &mut *self.writer.out;
        match out[start] {
            b'"' => {}
            _ if self.writer.form == Form::Extended => {}
            b'[' | b'{' | b'n' if self.writer.form.is_json() => {
                return Err(Error::custom(
                    "the key of a map must be a string, a number or an enum without fields",
                ));
            }
            _ => {
                out.insert(start, b'"');
                out.push(b'"');
            }
        }
        out.push(b':');
        Ok(())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        self.value(value)
    }

    fn serialize_entry<K: Serialize + ?Sized, V: Serialize + ?Sized>(
        &mut self,
        key: &K,
        value: &V,
    ) -> Result<()> {
        let start = self.writer.out.len();
        self.serialize_key(key)?;
        let content = self.writer.out.len();
        self.value(value)?;
        // Serde writes a flattened struct as a map. No real map has keys of an unsized type.
        if type_name::<K>() == "str" {
            self.note::<V>(start, content);
        }
        Ok(())
    }

    fn end(self) -> Result<()> {
        self.close()
    }
}

/// Implements serde's traits for sequences and structs by the methods `element`, `field` and `close`.
macro_rules! compounds {
    ($items:ident => $ok:ty) => {
        $crate::embed::typed::json::compounds!(
            $items => $ok;
            SerializeSeq::serialize_element() => element,
            SerializeTuple::serialize_element() => element,
            SerializeTupleStruct::serialize_field() => element,
            SerializeTupleVariant::serialize_field() => element,
            SerializeStruct::serialize_field(name) => field,
            SerializeStructVariant::serialize_field(name) => field
        );
    };
    ($items:ident => $ok:ty; $($trait:ident::$method:ident($($name:ident)?) => $write:ident),*) => {$(
        impl ser::$trait for $items<'_> {
            type Ok = $ok;
            type Error = Error;

            #[inline]
            fn $method<T: Serialize + ?Sized>(&mut self, $($name: &'static str,)? value: &T) -> Result<()> {
                self.$write($($name,)? value)
            }

            $(fn skip_field(&mut self, $name: &'static str) -> Result<()> {
                self.skip($name);
                Ok(())
            })?

            #[inline]
            fn end(self) -> Result<$ok> {
                self.close()
            }
        }
    )*};
}
pub(super) use compounds;

compounds!(Items => ());

#[cfg(test)]
mod tests {
    use super::*;
    use serde::{Deserialize, Serialize};
    use std::collections::{BTreeMap, HashMap, HashSet};

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    enum Shape {
        Unit,
        Newtype(Option<i128>),
        Tuple(f64, f32, char),
        Struct { name: String, parts: Vec<Shape>, flags: BTreeMap<bool, ()> },
    }

    fn text<T: Serialize>(value: &T, form: Form) -> String {
        encode(value, form).map_or_else(|error| error.to_string(), |bytes| String::from_utf8(bytes).unwrap())
    }

    #[test]
    fn a_string_has_the_bytes_that_serde_json_writes() {
        for (letter, before) in ('\0'..='\u{100}').flat_map(|letter| [(letter, 0), (letter, 99)]) {
            let text = format!("{}{letter}{}", "a".repeat(before), "z".repeat(99 - before));
            assert_eq!(encode(&text, Form::Exact).unwrap(), serde_json::to_vec(&text).unwrap());
        }
    }

    #[test]
    fn ordered_values_are_written_as_by_serde_json_and_come_back() {
        let parts = vec![
            Shape::Unit,
            Shape::Newtype(None),
            Shape::Newtype(Some(i128::MIN)),
            Shape::Tuple(0.1, 0.3, ','),
        ];
        let empty = Shape::Struct { name: ",".into(), parts: Vec::new(), flags: BTreeMap::new() };
        let shapes = (Shape::Struct { name: "\"é\n".into(), parts, flags: [(true, ())].into() }, empty);
        assert_eq!(text(&shapes, Form::Exact), serde_json::to_string(&shapes).unwrap());
        assert_eq!(decode::<(Shape, Shape)>(&encode(&shapes, Form::Exact).unwrap()).unwrap(), shapes);
        let floats: Vec<f64> = (1..2000).map(|number| 1.0 / f64::from(number)).collect();
        assert_eq!(decode::<Vec<f64>>(&encode(&floats, Form::Exact).unwrap()).unwrap(), floats);
    }

    #[test]
    fn hash_maps_and_hash_sets_are_sorted_and_vectors_are_not() {
        let map: HashMap<u8, HashSet<u8>> = (0..3).map(|key| (key, (0..6).collect())).collect();
        let lists = vec![vec![map], Vec::new()];
        let expected = r#"[[{"0":[0,1,2,3,4,5],"1":[0,1,2,3,4,5],"2":[0,1,2,3,4,5]}],[]]"#;
        assert_eq!([Form::Exact, Form::Comparable].map(|form| text(&lists, form)), [expected; 2]);
        assert_eq!(text(&[2, 1].map(|number| HashSet::from([number])).to_vec(), Form::Exact), "[[2],[1]]");
    }

    #[test]
    fn a_digest_ignores_empty_fields_but_no_entry_of_a_map() {
        #[derive(Serialize)]
        struct State {
            total: u64,
            added: Vec<u8>,
            accounts: BTreeMap<char, u64>,
        }
        let state = State { total: 1, added: Vec::new(), accounts: [('a', 0)].into() };
        assert_eq!(text(&state, Form::Comparable), r#"{"accounts":{"a":0},"total":1}"#);
    }

    #[test]
    fn what_json_would_lose_is_refused_with_its_field() {
        let parts = vec![Shape::Tuple(f64::NAN, 0.0, 'x')];
        let shape = Shape::Struct { name: String::new(), parts, flags: BTreeMap::new() };
        assert_eq!(text(&shape, Form::Exact), "parts: JSON has neither NaN nor infinity");
        assert!(text(&Some(None::<u8>), Form::Exact).contains("cannot tell"));
        assert!(text(&BTreeMap::from([((1, 2), 3)]), Form::Exact).contains("key of a map"));
    }

    #[test]
    fn the_deepest_value_that_is_written_can_be_read() {
        let nest =
            |depth| (0..depth).fold(serde_json::json!(1), |inner, _| serde_json::Value::Array(vec![inner]));
        let deepest = nest(DEPTH_MAX);
        assert!(decode::<serde_json::Value>(&encode(&deepest, Form::Exact).unwrap()).unwrap() == deepest);
        assert!(text(&nest(DEPTH_MAX + 1), Form::Exact).contains("levels deep"));
    }
}
