//! A deserializer that leads a type along a path, and notes what the type asks for at its end.
//!
//! It supplies only the keys on that path and then fails, so it needs no valid value of any other field.

use serde::de::value::{SeqDeserializer, StrDeserializer};
use serde::de::{self, DeserializeOwned, DeserializeSeed, Deserializer, Error as _, Visitor};
use serde_json::{Error, Result, Value};
use std::any::type_name;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::marker::PhantomData;
use std::panic::{self, AssertUnwindSafe};

/// Leads from a type to one of its parts.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum PathStep {
    Field(&'static str),
    Variant(&'static str),
    /// The element after these.
    Element(Vec<Value>),
    Key,
    /// The value of this key.
    Entry(Value),
    /// The content of an option or a newtype.
    Inner,
}

/// The method of `Deserializer` that a type has called.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub enum Request {
    #[default]
    Any,
    Identifier,
    Scalar(&'static str),
    UnitVariant,
    Option,
    Newtype,
    Sequence,
    Tuple(usize),
    Map,
    Struct(&'static str, &'static [&'static str]),
    Enum(&'static str, &'static [&'static str]),
}

/// What happened at the end of a path.
#[derive(Default)]
pub struct Observation {
    pub request: Request,
    /// The type that was wanted there, where serde tells it.
    pub wanted: Option<&'static str>,
    /// The type of the visitor, and the type that it makes.
    pub visitor: &'static str,
    pub made: &'static str,
    pub made_size: usize,
    /// Identifies the last field or variant of the path. Its aliases have the same number.
    pub member: u64,
    /// What the type said to the offered value.
    pub verdict: Option<std::result::Result<(), String>>,
}

pub fn observe<T: DeserializeOwned>(path: &[PathStep], offer: Option<&Value>) -> Observation {
    let mut seen = Observation::default();
    // A type's own code may panic on a value that no caller would send.
    let _ = panic::catch_unwind(AssertUnwindSafe(|| {
        Prober { path, offer, seen: &mut seen }.seed(PhantomData::<T>)
    }));
    seen
}

struct Prober<'a> {
    path: &'a [PathStep],
    offer: Option<&'a Value>,
    seen: &'a mut Observation,
}

fn stop<T>() -> Result<T> {
    Err(Error::custom("the probe has ended"))
}

impl Prober<'_> {
    fn descend(&mut self) -> Prober<'_> {
        Prober { path: &self.path[1..], offer: self.offer, seen: self.seen }
    }

    fn seed<'de, S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value> {
        match (self.path, self.offer) {
            ([], Some(value)) => return self.judge(seed.deserialize(value.clone())),
            ([], None) => self.seen.wanted = Some(type_name::<S::Value>()),
            _ => {}
        }
        seed.deserialize(self)
    }

    fn judge<T>(self, result: Result<T>) -> Result<T> {
        self.seen.verdict = Some(result.map(drop).map_err(|error| error.to_string()));
        stop()
    }

    fn member<'de, S: DeserializeSeed<'de>>(&mut self, name: &str, seed: S) -> Result<S::Value> {
        let member = seed.deserialize(StrDeserializer::<Error>::new(name))?;
        // Derived code turns the name into a variant of a private enum.
        let mut hasher = DefaultHasher::new();
        match type_name::<S::Value>().ends_with("__Field") {
            true => std::mem::discriminant(&member).hash(&mut hasher),
            false => name.hash(&mut hasher),
        }
        self.seen.member = hasher.finish();
        Ok(member)
    }

    fn visit<'de, V: Visitor<'de>>(mut self, request: Request, visitor: V) -> Result<V::Value> {
        match (self.path, self.offer, request) {
            ([], None, _) => {
                (self.seen.request, self.seen.visitor, self.seen.made) =
                    (request, type_name::<V>(), type_name::<V::Value>());
                self.seen.made_size = size_of::<V::Value>();
                stop()
            }
            // Only the payload of a variant gets here. It has no seed.
            ([], Some(value), _) => self.judge(value.clone().deserialize_any(visitor)),
            ([PathStep::Inner], Some(value), Request::Option) => {
                self.judge(visitor.visit_some(value.clone()))
            }
            ([PathStep::Inner], Some(value), _) => self.judge(visitor.visit_newtype_struct(value.clone())),
            ([PathStep::Inner, ..], _, Request::Option) => visitor.visit_some(self.descend()),
            ([PathStep::Inner, ..], ..) => visitor.visit_newtype_struct(self.descend()),
            ([PathStep::Element(before), ..], ..) => {
                let before = SeqDeserializer::new(before.clone().into_iter());
                visitor.visit_seq(Elements { before, prober: self })
            }
            ([PathStep::Variant(_), ..], ..) => visitor.visit_enum(self),
            _ => visitor.visit_map(self),
        }
    }
}

macro_rules! requests {
    ($($method:ident($($name:tt: $type:ty),*) => $request:expr;)*) => {$(
        fn $method<V: Visitor<'de>>(self, $($name: $type,)* visitor: V) -> Result<V::Value> {
            self.visit($request, visitor)
        }
    )*};
}

impl<'de> Deserializer<'de> for Prober<'_> {
    type Error = Error;

    requests! {
        deserialize_any() => Request::Any;
        deserialize_ignored_any() => Request::Any;
        deserialize_identifier() => Request::Identifier;
        deserialize_bool() => Request::Scalar("bool");
        deserialize_i8() => Request::Scalar("i8");
        deserialize_i16() => Request::Scalar("i16");
        deserialize_i32() => Request::Scalar("i32");
        deserialize_i64() => Request::Scalar("i64");
        deserialize_i128() => Request::Scalar("i128");
        deserialize_u8() => Request::Scalar("u8");
        deserialize_u16() => Request::Scalar("u16");
        deserialize_u32() => Request::Scalar("u32");
        deserialize_u64() => Request::Scalar("u64");
        deserialize_u128() => Request::Scalar("u128");
        deserialize_f32() => Request::Scalar("f32");
        deserialize_f64() => Request::Scalar("f64");
        deserialize_char() => Request::Scalar("char");
        deserialize_str() => Request::Scalar("String");
        deserialize_string() => Request::Scalar("String");
        deserialize_bytes() => Request::Scalar("bytes");
        deserialize_byte_buf() => Request::Scalar("bytes");
        deserialize_unit() => Request::Scalar("()");
        deserialize_unit_struct(_: &'static str) => Request::Scalar("()");
        deserialize_option() => Request::Option;
        deserialize_newtype_struct(_: &'static str) => Request::Newtype;
        deserialize_seq() => Request::Sequence;
        deserialize_tuple(length: usize) => Request::Tuple(length);
        deserialize_tuple_struct(_: &'static str, length: usize) => Request::Tuple(length);
        deserialize_map() => Request::Map;
        deserialize_struct(name: &'static str, fields: &'static [&'static str]) => Request::Struct(name, fields);
        deserialize_enum(name: &'static str, variants: &'static [&'static str]) => Request::Enum(name, variants);
    }
}

struct Elements<'a> {
    before: SeqDeserializer<std::vec::IntoIter<Value>, Error>,
    prober: Prober<'a>,
}

impl<'de> de::SeqAccess<'de> for Elements<'_> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>> {
        match self.before.size_hint() {
            Some(1..) => self.before.next_element_seed(seed),
            // An element may swallow the error, and the sequence must end all the same.
            _ => self.prober.descend().seed(seed).and_then(|_| stop()),
        }
    }
}

impl<'de> de::MapAccess<'de> for Prober<'_> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>> {
        match &self.path[0] {
            PathStep::Field(name) => self.member(name, seed).map(Some),
            PathStep::Entry(key) => seed.deserialize(key.clone()).map(Some),
            _ => self.descend().seed(seed).and_then(|_| stop()),
        }
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value> {
        self.descend().seed(seed).and_then(|_| stop())
    }
}

impl<'de> de::EnumAccess<'de> for Prober<'_> {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(mut self, seed: S) -> Result<(S::Value, Self)> {
        let [PathStep::Variant(name), path @ ..] = self.path else { return stop() };
        Ok((self.member(name, seed)?, Prober { path, ..self }))
    }
}

impl<'de> de::VariantAccess<'de> for Prober<'_> {
    type Error = Error;

    fn unit_variant(self) -> Result<()> {
        self.seen.request = Request::UnitVariant;
        self.judge(Ok(()))
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value> {
        self.seed(seed)
    }

    fn tuple_variant<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value> {
        self.visit(Request::Tuple(length), visitor)
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value> {
        self.visit(Request::Struct("", fields), visitor)
    }
}
