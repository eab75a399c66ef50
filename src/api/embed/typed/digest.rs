//! Hashes a state in one pass, without encoding it and without sorting.
//!
//! The hash of a map, a set or a struct is a sum, so the order of the items does not count. An empty value,
//! such as zero or `None`, has the hash 0, and an empty field counts as absent.
//!
//! A digest errs on the side of equality (invariant 33). Serde presents a hash map that is stored as pairs
//! as it does a vector, so order counts only in a sequence that is known to have one.

use super::json::{self, DEPTH_MAX, Form, chain};
use super::schema::{Field, Schema, Type, UnknownFields, hash_types};
use super::type_names::bare;
use super::{additions, retirement};
use paxos_replica::whole_digest;
use serde::ser::{self, Serialize, Serializer};
use serde_json::{Error, Result};
use sha2::{Digest, Sha256};
use std::any::type_name;
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use twox_hash::XxHash3_64;

/// Change this with the algorithm. Releases 0.5 and 0.6 compute the same digest of a plain state.
pub fn scheme(schema: &Schema) -> u64 {
    u64::from_be_bytes(if schema.has_plain_state() { *b"rust-xx1" } else { *b"rust-xx2" })
}

/// Differs between releases whose states may have other fields. `text` is the shape with this schema.
pub fn release_hash(text: &str, schema: &Schema, version: u32) -> u64 {
    let initial = schema.initial.as_deref().unwrap_or_default();
    chain(chain(hash_types(text), json::hash_content(initial.as_bytes())), version.into())
}

/// The hash of the recorded release, if its state has the same hidden types as that of this release. Their
/// digests are then comparable, whatever commands they have.
pub fn recorded_release_hash(text: &str, recorded: &Schema, own: &Schema) -> Option<u64> {
    let (before, now) = (recorded.hidden.as_ref()?, own.hidden.as_ref()?);
    // Only the version and the initial state hint at a new field within a part that has no outline.
    let is_alike = !now.has_state_gaps || (before.version, &recorded.initial) == (now.version, &own.initial);
    (before.state == now.state && is_alike).then(|| release_hash(text, recorded, before.version))
}

/// The names that this release gives to more fields of the state than the recorded one does.
pub fn new_fields(recorded: &Schema, own: &Schema) -> Vec<String> {
    let mut gains = BTreeMap::<String, isize>::new();
    for (schema, step) in [(recorded, -1), (own, 1)] {
        schema.contains(&schema.state, |part| {
            if let Type::Record(record) = part {
                for (name, _) in record.fields.iter().filter(|(_, field)| !field.retired) {
                    *gains.entry(name.clone()).or_default() += step;
                }
            }
            false
        });
    }
    let hidden =
        own.changed_outlines(Some(recorded)).into_iter().flat_map(additions::names).map(String::from);
    let plain = gains.into_iter().filter(|(_, gain)| *gain > 0).map(|(name, _)| name);
    BTreeSet::from_iter(plain.chain(hidden)).into_iter().collect()
}

/// The digest that replicas compare. It leaves out the fields that the schema lacks or has retired.
pub fn of_shape<S: Serialize>(state: &S, schema: &Schema) -> Result<u64> {
    StateHasher::new(schema, Purpose::Compare).hash(&schema.state, state)
}

/// Like [`of_shape`], but it also leaves out the hidden fields with the name of a new or a retired one. A new
/// field may have another default on each host, and a rollback resets a retired one.
pub fn of_recorded_shape<S: Serialize>(state: &S, recorded: &Schema, own: &Schema) -> Result<u64> {
    let ignored_names = &ignored_names(recorded, own);
    StateHasher { ignored_names, ..StateHasher::new(recorded, Purpose::Compare) }.hash(&recorded.state, state)
}

/// Covers what replicas will compare once this release's shape is recorded, and tells the new fields apart.
pub fn of_whole<S: Serialize>(state: &S, own: &Schema, new_fields: &[String]) -> Result<u64> {
    let (ignored_names, watched) = (&ignored_names(own, own), &watch(new_fields));
    let hasher = StateHasher { ignored_names, watched, ..StateHasher::new(own, Purpose::Compare) };
    let hash = hasher.hash(&own.state, state)?;
    Ok(whole_digest(hash, &Vec::from_iter(watched.iter().map(|field| field.sum.get()))))
}

fn ignored_names(recorded: &Schema, own: &Schema) -> Vec<u64> {
    let retired = recorded.hidden.iter().flat_map(|hidden| retirement::names_in(&hidden.state_outline));
    let new = own.changed_outlines(Some(recorded)).into_iter().flat_map(additions::names);
    new.chain(retired).map(|name| of_bytes(name.as_bytes())).collect()
}

fn watch(names: &[String]) -> Vec<WatchedField> {
    names.iter().map(|name| WatchedField { key: of_bytes(name.as_bytes()), sum: Cell::new(0) }).collect()
}

/// Sums the hashes of all fields with one name.
struct WatchedField {
    key: u64,
    sum: Cell<u64>,
}

/// A hash of all fields of any value. Only hashes from the same release can be compared.
pub fn of_value(value: &impl Serialize, encoded: &[u8]) -> Result<u64> {
    // A digest takes an empty field for an absent one, but such a field may tell untagged variants apart.
    Ok(chain(of_shape(value, &Schema::default())?, json::hash_content(encoded)))
}

/// A hash of all data that a snapshot must restore, in any order. A collection need not keep its order.
pub fn of_content(state: &impl Serialize, schema: &Schema) -> Result<u64> {
    StateHasher::new(schema, Purpose::ReadBack).hash(&schema.state, state)
}

/// The digest that replicas compare while no shape is recorded, which is for good if a state machine wraps the
/// service. Their reports name no scheme then, so another algorithm would look like a divergence.
pub fn of_json(state: &impl Serialize) -> Result<u64> {
    let hash = Sha256::digest(json::encode(state, Form::Comparable)?);
    Ok(u64::from_be_bytes(*hash.first_chunk().expect("it has 32 bytes")))
}

#[derive(Clone, Copy, PartialEq)]
enum Purpose {
    Compare,
    ReadBack,
}

#[derive(Clone, Copy)]
struct StateHasher<'a> {
    schema: &'a Schema,
    /// The hashes of the names that do not count where the schema is opaque.
    ignored_names: &'a [u64],
    watched: &'a [WatchedField],
    purpose: Purpose,
    part: &'a Type,
    /// The name of the part's type in this release.
    kind: &'static str,
    /// See [`Schema::has_plain_state`].
    is_plain: bool,
    /// The part lies within a [custom](Schema::is_custom) one.
    is_custom: bool,
    depth: usize,
}

/// An open sequence, map or struct.
struct ItemHasher<'a> {
    parent: StateHasher<'a>,
    variant: Option<&'static str>,
    is_ordered: bool,
    count: usize,
    key: u64,
    hash: u64,
    /// How many of the names that `Deserialize` takes are accounted for, and a hash of the other fields.
    known_names: usize,
    unknown_hash: u64,
}

fn of_bytes(bytes: &[u8]) -> u64 {
    if bytes.is_empty() { 0 } else { XxHash3_64::oneshot(bytes) }
}

impl<'a> StateHasher<'a> {
    fn new(schema: &'a Schema, purpose: Purpose) -> StateHasher<'a> {
        let is_plain = schema.has_plain_state();
        StateHasher {
            schema,
            ignored_names: &[],
            watched: &[],
            purpose,
            part: &Type::Any,
            kind: "",
            is_plain,
            is_custom: false,
            depth: 0,
        }
    }

    fn at(self, part: &'a Type) -> StateHasher<'a> {
        let is_custom = self.is_custom || !self.is_plain && self.schema.is_custom(part);
        StateHasher { part: self.schema.resolve(part), is_custom, ..self }
    }

    fn hash<T: Serialize + ?Sized>(self, part: &'a Type, value: &T) -> Result<u64> {
        value.serialize(StateHasher { kind: type_name::<T>(), ..self.at(part) })
    }

    /// Whether a string or a float may stand for another type here.
    fn may_be_decimal(self) -> bool {
        self.is_custom || !self.is_plain && matches!(self.part, Type::Any)
    }

    /// The recorded shape decides wherever it can, so that all releases agree.
    fn has_known_order(self) -> bool {
        match self.part {
            _ if self.is_custom => false,
            Type::Any if !self.is_plain => json::is_ordered(bare(self.kind.trim_start_matches('&'))),
            _ => true,
        }
    }

    fn hash_part<T: Serialize + ?Sized>(self, part: &'a Type, value: &T) -> Result<u64> {
        if self.depth == DEPTH_MAX {
            return Err(json::too_deep());
        }
        StateHasher { depth: self.depth + 1, ..self }.hash(part, value)
    }

    fn payload(self, variant: &str) -> &'a Type {
        self.part.live_field(variant).map_or(&Type::Any, |field| &field.content)
    }

    fn open(self, variant: Option<&'static str>) -> Result<ItemHasher<'a>> {
        let parent = variant.map_or(self, |variant| self.at(self.payload(variant)));
        let is_ordered = self.purpose == Purpose::Compare && !matches!(parent.part, Type::Set(_));
        Ok(ItemHasher {
            parent,
            variant,
            is_ordered,
            count: 0,
            key: 0,
            hash: 0,
            known_names: 0,
            unknown_hash: 0,
        })
    }
}

impl<'a> ItemHasher<'a> {
    fn element<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        let hash = self.parent.hash_part(self.parent.part.element(self.count), value)?;
        self.add(if self.is_ordered { self.count as u64 } else { 0 }, hash);
        Ok(())
    }

    fn field<T: Serialize + ?Sized>(&mut self, name: &str, value: &T) -> Result<()> {
        let field = match self.parent.purpose {
            Purpose::Compare => self.parent.part.live_field(name),
            Purpose::ReadBack => self.note_field(name),
        };
        let is_unknown = field.is_none()
            && matches!(self.parent.part, Type::Record(record) if record.others != UnknownFields::Kept);
        if is_unknown && self.parent.purpose == Purpose::Compare {
            return Ok(());
        }
        match self.parent.hash_part(field.map_or(&Type::Any, |field| &field.content), value)? {
            0 => {}
            hash if is_unknown => self.unknown_hash = chain(self.unknown_hash, hash),
            hash => self.add_member(of_bytes(name.as_bytes()), hash),
        }
        Ok(())
    }

    fn note_field(&mut self, name: &str) -> Option<&'a Field> {
        self.parent.part.fields()?.get(name).inspect(|field| self.known_names += 1 + field.aliases.len())
    }

    fn skip(&mut self, name: &str) {
        self.note_field(name);
    }

    /// `side` is 0 for a key, and 1 for a value.
    fn entry<T: Serialize + ?Sized>(&self, side: usize, value: &T) -> Result<u64> {
        self.parent
            .hash_part(if let Type::Map(parts) = self.parent.part { &parts[side] } else { &Type::Any }, value)
    }

    fn add_member(&mut self, key: u64, value: u64) {
        if let Some(field) = self.parent.watched.iter().find(|field| field.key == key) {
            field.sum.set(field.sum.get().wrapping_add(chain(key, value)));
        }
        if !(self.parent.ignored_names.contains(&key) && self.parent.part.is_opaque()) {
            self.add(key, value);
        }
    }

    fn add(&mut self, key: u64, value: u64) {
        (self.count, self.hash) = (self.count + 1, self.hash.wrapping_add(chain(key, value)));
    }

    fn close(mut self) -> Result<u64> {
        // A program drops a field on purpose with `skip_deserializing`. But if another field is never written,
        // the two may be one field with two names.
        if self.parent.part.fields().is_some_and(|fields| self.known_names < fields.len()) {
            self.hash = self.hash.wrapping_add(self.unknown_hash);
        }
        Ok(self.variant.map_or(self.hash, |variant| chain(of_bytes(variant.as_bytes()), self.hash)))
    }
}

macro_rules! integers {
    ($($method:ident: $type:ty),*) => {$(
        fn $method(self, value: $type) -> Result<u64> {
            Ok(value as u64)
        }
    )*};
}

impl<'a> Serializer for StateHasher<'a> {
    type Ok = u64;
    type Error = Error;
    type SerializeSeq = ItemHasher<'a>;
    type SerializeTuple = ItemHasher<'a>;
    type SerializeTupleStruct = ItemHasher<'a>;
    type SerializeTupleVariant = ItemHasher<'a>;
    type SerializeMap = ItemHasher<'a>;
    type SerializeStruct = ItemHasher<'a>;
    type SerializeStructVariant = ItemHasher<'a>;

    integers!(serialize_i8: i8, serialize_i16: i16, serialize_i32: i32, serialize_i64: i64, serialize_bool: bool);
    integers!(serialize_u8: u8, serialize_u16: u16, serialize_u32: u32, serialize_u64: u64, serialize_char: char);

    fn serialize_i128(self, value: i128) -> Result<u64> {
        self.serialize_u128(value as u128)
    }

    fn serialize_u128(self, value: u128) -> Result<u64> {
        Ok(value.try_into().unwrap_or_else(|_| of_bytes(&value.to_le_bytes())))
    }

    fn serialize_f32(self, value: f32) -> Result<u64> {
        self.serialize_f64(value.into())
    }

    /// The bits of a computed NaN depend on the processor.
    fn serialize_f64(self, value: f64) -> Result<u64> {
        let value = if value == 0.0 && self.may_be_decimal() { 0.0 } else { value }; // without its sign
        Ok(if value.is_nan() { u64::MAX } else { value.to_bits() })
    }

    fn serialize_str(self, value: &str) -> Result<u64> {
        Ok(of_bytes(if self.may_be_decimal() { json::unsigned_zero(value) } else { value }.as_bytes()))
    }

    fn serialize_bytes(self, value: &[u8]) -> Result<u64> {
        Ok(of_bytes(value))
    }

    fn serialize_none(self) -> Result<u64> {
        Ok(0)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<u64> {
        let inner = if let Type::Option(inner) = self.part { inner } else { &Type::Any };
        Ok(chain(1, self.hash(inner, value)?))
    }

    fn serialize_unit(self) -> Result<u64> {
        Ok(0)
    }

    fn serialize_unit_struct(self, _: &'static str) -> Result<u64> {
        Ok(0)
    }

    fn serialize_unit_variant(self, _: &'static str, _: u32, variant: &'static str) -> Result<u64> {
        self.serialize_str(variant)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &'static str, value: &T) -> Result<u64> {
        self.hash(self.part, value)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        value: &T,
    ) -> Result<u64> {
        Ok(chain(of_bytes(variant.as_bytes()), self.hash_part(self.payload(variant), value)?))
    }

    fn serialize_seq(self, _: Option<usize>) -> Result<ItemHasher<'a>> {
        let items = self.open(None)?;
        Ok(ItemHasher { is_ordered: items.is_ordered && self.has_known_order(), ..items })
    }

    fn serialize_tuple(self, _: usize) -> Result<ItemHasher<'a>> {
        self.open(None)
    }

    fn serialize_tuple_struct(self, _: &'static str, _: usize) -> Result<ItemHasher<'a>> {
        self.open(None)
    }

    fn serialize_tuple_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<ItemHasher<'a>> {
        self.open(Some(variant))
    }

    fn serialize_map(self, _: Option<usize>) -> Result<ItemHasher<'a>> {
        self.open(None)
    }

    fn serialize_struct(self, _: &'static str, _: usize) -> Result<ItemHasher<'a>> {
        self.open(None)
    }

    fn serialize_struct_variant(
        self,
        _: &'static str,
        _: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<ItemHasher<'a>> {
        self.open(Some(variant))
    }

    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, elements: I) -> Result<u64> {
        let mut items = self.serialize_seq(None)?;
        items.is_ordered = items.is_ordered && !json::is_set(type_name::<I>());
        elements.into_iter().try_for_each(|element| items.element(&element))?;
        items.close()
    }
}

impl ser::SerializeMap for ItemHasher<'_> {
    type Ok = u64;
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<()> {
        self.entry(0, key).map(|hash| self.key = hash)
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        self.entry(1, value).map(|hash| self.add_member(self.key, hash))
    }

    fn end(self) -> Result<u64> {
        self.close()
    }
}

json::compounds!(ItemHasher => u64);
