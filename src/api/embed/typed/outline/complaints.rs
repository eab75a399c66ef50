//! Overhears the errors that serde discards while it tries an untagged variant or a flattened option.
//!
//! A type makes each error through the deserializer's own error type, also when it reads a buffered value.

use serde::de::value::{MapAccessDeserializer, MapDeserializer, SeqDeserializer};
use serde::de::{self, DeserializeOwned, Deserializer, IntoDeserializer, Visitor};
use serde_json::Value;
use std::cell::RefCell;
use std::{fmt, panic};

thread_local! {
    /// Serde gives the constructor of an error no context.
    static HEARD: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// The errors that a type makes while it reads a value, except for the one that it returns.
pub fn discarded<T: DeserializeOwned>(value: &Value) -> Vec<String> {
    // A type's own code may panic on a value that no caller would send.
    let result = panic::catch_unwind(|| T::deserialize(Input::Value(value)).map(drop));
    let mut heard = HEARD.take();
    heard.pop_if(|_| matches!(result, Ok(Err(_))));
    heard
}

#[derive(Debug)]
struct Complaint;

impl de::Error for Complaint {
    fn custom<T: fmt::Display>(message: T) -> Complaint {
        let message = message.to_string();
        HEARD.with_borrow_mut(|heard| heard.push(message));
        Complaint
    }
}

impl fmt::Display for Complaint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the value does not fit")
    }
}

impl std::error::Error for Complaint {}

#[derive(Clone, Copy)]
enum Input<'a> {
    Value(&'a Value),
    Key(&'a str),
}

fn entry<'a>((key, value): (&'a String, &'a Value)) -> (Input<'a>, Input<'a>) {
    (Input::Key(key), Input::Value(value))
}

impl<'de> IntoDeserializer<'de, Complaint> for Input<'de> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

/// JSON writes an integer as a string if it is a key.
macro_rules! integers {
    ($($method:ident)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Complaint> {
            match self {
                Input::Key(key) => visitor.visit_u64(key.parse().map_err(de::Error::custom)?),
                Input::Value(_) => self.deserialize_any(visitor),
            }
        }
    )*};
}

impl<'de> Deserializer<'de> for Input<'de> {
    type Error = Complaint;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Complaint> {
        match self {
            Input::Key(key) => visitor.visit_borrowed_str(key),
            Input::Value(Value::Null) => visitor.visit_unit(),
            Input::Value(Value::Bool(value)) => visitor.visit_bool(*value),
            Input::Value(Value::Number(number)) => match (number.as_u64(), number.as_i64()) {
                (Some(integer), _) => visitor.visit_u64(integer),
                (_, Some(integer)) => visitor.visit_i64(integer),
                _ => visitor.visit_f64(number.as_f64().unwrap_or_default()),
            },
            Input::Value(Value::String(text)) => visitor.visit_borrowed_str(text),
            Input::Value(Value::Array(all)) => {
                SeqDeserializer::new(all.iter().map(Input::Value)).deserialize_any(visitor)
            }
            Input::Value(Value::Object(all)) => {
                MapDeserializer::new(all.iter().map(entry)).deserialize_any(visitor)
            }
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Complaint> {
        if let Input::Value(Value::Null) = self { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Complaint> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        _: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Complaint> {
        match self {
            Input::Key(name) => visitor.visit_enum(name.into_deserializer()),
            Input::Value(Value::String(name)) => visitor.visit_enum(name.as_str().into_deserializer()),
            Input::Value(Value::Object(all)) => {
                visitor.visit_enum(MapAccessDeserializer::new(MapDeserializer::new(all.iter().map(entry))))
            }
            Input::Value(_) => self.deserialize_any(visitor),
        }
    }

    integers!(deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128);
    integers!(deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128);

    serde::forward_to_deserialize_any! {
        bool f32 f64 char str string bytes byte_buf unit unit_struct seq tuple tuple_struct map struct identifier
        ignored_any
    }
}
