//! Lists the parts that a value writes, with their types. JSON shows neither the variant of an untagged
//! enum, nor whether a member is a field or the entry of a map.

use crate::embed::typed::json::{self, Form};
use serde::ser::{self, Serialize, Serializer};
use serde_json::{Error, Result};
use std::any::type_name;
use std::collections::BTreeMap;

#[derive(Default)]
pub struct Part {
    /// Serde does not tell the type of a field that it skips.
    pub type_name: Option<&'static str>,
    /// The name that serde gives to a struct or a variant. It is empty if the struct has a flattened field.
    pub struct_name: &'static str,
    is_field: bool,
    /// An element has its index for a name.
    children: BTreeMap<String, Part>,
}

/// The fields of a struct, each with its [type](Part::type_name).
pub type FieldTypes = BTreeMap<String, Option<&'static str>>;

impl Part {
    pub fn of<T: Serialize + ?Sized>(value: &T) -> Result<Part> {
        let mut part = Part { type_name: Some(type_name::<T>()), ..Part::default() };
        value.serialize(Lister { part: &mut part, key: String::new() }).map(|()| part)
    }

    pub fn at(&self, path: &[String]) -> Option<&Part> {
        path.iter().try_fold(self, |part, step| part.children.get(step))
    }

    pub fn fields(&self) -> FieldTypes {
        let fields = self.children.iter().filter(|(_, child)| child.is_field);
        fields.map(|(name, child)| (name.clone(), child.type_name)).collect()
    }

    pub fn has_fields(&self, fields: &FieldTypes) -> bool {
        fields.iter().all(|(name, wanted)| {
            let is_alike =
                |child: &Part| child.type_name.zip(*wanted).is_none_or(|(has, wanted)| has == wanted);
            self.children.get(name).is_some_and(is_alike)
        })
    }
}

struct Lister<'a> {
    part: &'a mut Part,
    /// The key whose value comes next.
    key: String,
}

impl Lister<'_> {
    fn add(&mut self, name: String, child: Part) {
        self.part.children.insert(name, child);
    }

    fn element<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        Part::of(value).map(|child| self.add(self.part.children.len().to_string(), child))
    }

    fn field<T: Serialize + ?Sized>(&mut self, name: &str, value: &T) -> Result<()> {
        Part::of(value).map(|child| self.add(name.into(), Part { is_field: true, ..child }))
    }

    fn skip(&mut self, name: &str) {
        self.add(name.into(), Part { is_field: true, ..Part::default() });
    }

    fn close(self) -> Result<()> {
        Ok(())
    }
}

macro_rules! leaves {
    ($($method:ident($($type:ty),*))*) => {$(
        fn $method(self, $(_: $type),*) -> Result<()> {
            Ok(())
        }
    )*};
}

macro_rules! collections {
    ($($method:ident($($type:ty),*))*) => {$(
        fn $method(self, $(_: $type),*) -> Result<Self> {
            Ok(self)
        }
    )*};
}

impl Serializer for Lister<'_> {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    leaves! {
        serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64) serialize_i128(i128)
        serialize_u8(u8) serialize_u16(u16) serialize_u32(u32) serialize_u64(u64) serialize_u128(u128)
        serialize_f32(f32) serialize_f64(f64) serialize_bool(bool) serialize_char(char) serialize_str(&str)
        serialize_bytes(&[u8]) serialize_none() serialize_unit() serialize_unit_struct(&str)
        serialize_unit_variant(&str, u32, &str)
    }

    collections! {
        serialize_seq(Option<usize>) serialize_tuple(usize) serialize_tuple_struct(&str, usize)
        serialize_map(Option<usize>)
    }

    fn serialize_struct(self, name: &'static str, _: usize) -> Result<Self> {
        self.part.struct_name = name;
        Ok(self)
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<()> {
        value.serialize(self)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: &str, value: &T) -> Result<()> {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        mut self,
        _: &str,
        _: u32,
        variant: &str,
        value: &T,
    ) -> Result<()> {
        Part::of(value).map(|payload| self.add(variant.into(), payload))
    }

    fn serialize_tuple_variant(self, _: &str, _: u32, variant: &str, _: usize) -> Result<Self> {
        Ok(Lister { part: self.part.children.entry(variant.into()).or_default(), ..self })
    }

    fn serialize_struct_variant(self, _: &str, _: u32, variant: &'static str, length: usize) -> Result<Self> {
        self.serialize_tuple_variant("", 0, variant, length)?.serialize_struct(variant, length)
    }
}

impl ser::SerializeMap for Lister<'_> {
    type Ok = ();
    type Error = Error;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Result<()> {
        json::encode(key, Form::Exact).map(|key| self.key = json::name(&key).into())
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<()> {
        Part::of(value).map(|child| self.add(self.key.clone(), child))
    }

    fn serialize_entry<K: Serialize + ?Sized, V: Serialize + ?Sized>(
        &mut self,
        key: &K,
        value: &V,
    ) -> Result<()> {
        self.serialize_key(key)?;
        // Serde writes a flattened struct as a map. No real map has keys of an unsized type.
        if type_name::<K>() == "str" {
            self.field(&self.key.clone(), value)
        } else {
            self.serialize_value(value)
        }
    }

    fn end(self) -> Result<()> {
        self.close()
    }
}

json::compounds!(Lister => ());
