//! Describes the commands of a typed service, their arguments, and the fields of its state.
//!
//! The log records the active version's schema as JSON, so these types are a stored format.

use super::json;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sha2::{Digest, Sha256};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Not;

/// A shape travels in one value of the order.
pub const TEXT_MAX: usize = 512 << 10;
pub const RUST: &str = "rust";

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Schema {
    pub language: String,
    pub commands: Type,
    pub state: Type,
    /// What [`Type::Ref`] refers to.
    #[serde(default)]
    pub types: Vec<Type>,
    /// The JSON of the state before the first command, if it is short. Python gives a hash of each attribute.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub initial: Option<String>,
    /// The door has work that the types do not show, because release 0.5 described them without it.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub door: bool,
    /// Those of `types` that serde presents as lists, and that are not known to have an order.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub unordered: BTreeSet<usize>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hidden: Option<HiddenParts>,
    /// Python describes a union as a scalar whose name holds defaults. This maps a hash of that name to a
    /// hash of the types alone.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub unions: BTreeMap<String, String>,
    /// The running release may [drop](super::retirement) these fields from any hidden type.
    #[serde(skip)]
    pub retired_names: BTreeSet<&'static str>,
}

/// What tells releases apart whose types have opaque parts. Releases before 0.7 ignore it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct HiddenParts {
    /// The highest version, with which even the parts that have no outline may change.
    pub version: u32,
    /// The [outline](super::outline) of the commands.
    pub commands: Box<Schema>,
    /// A hash of the types in the state's outline, which may itself be too long for the record.
    pub state: u64,
    #[serde(default)]
    pub state_outline: Box<Schema>,
    /// In the running release, a part of the state may have fields that the outline lacks.
    #[serde(skip)]
    pub has_state_gaps: bool,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Type {
    /// It is not described, as with an untagged enum.
    #[default]
    Any,
    Scalar(String),
    /// The program's own code may refuse a value of this form.
    Checked(Box<Type>),
    Option(Box<Type>),
    List(Box<Type>),
    Set(Box<Type>),
    Tuple(Vec<Type>),
    Map(Box<[Type; 2]>),
    Record(Record),
    /// `"name"`, or `{"name": payload}`.
    Choice(Fields),
    Ref(usize),
    /// The forms that a value may have. Only an [outline](super::outline) has this.
    Untagged(Vec<Type>),
}

pub type Fields = BTreeMap<String, Field>;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Record {
    pub fields: Fields,
    #[serde(default)]
    pub others: UnknownFields,
    /// The name under which snapshots store the type, if they do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub class: Option<String>,
    /// The name of the struct or the variant in the running release.
    #[serde(skip)]
    pub name: &'static str,
}

/// What a decoder does with a field that a [`Record`] lacks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum UnknownFields {
    Refused,
    #[default]
    Ignored,
    /// The record describes only some of the fields.
    Kept,
}

/// A field of a record, or a variant of a choice.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Field {
    #[serde(rename = "type")]
    pub content: Type,
    #[serde(default, skip_serializing_if = "Not::not")]
    pub optional: bool,
    /// The JSON of the value that it has when it is omitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default: Option<String>,
    /// The release decodes it only for the sake of earlier shapes.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub retired: bool,
    /// Other names of the same field. Each has an entry of its own, too.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub aliases: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limits: Option<Limits>,
    /// In the running release this is the `content` of an enum, so the tag decides whether it is required.
    #[serde(skip)]
    pub depends_on_tag: bool,
}

/// The integers, or the lengths of a string, that a field of a Rust command accepts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limits {
    pub least: Option<i64>,
    pub most: Option<i64>,
}

/// Hashes the text of a shape without its defaults and its initial state. Those may differ between processes
/// that run the same code, so only types decide whether shapes are equal (invariant 33).
pub fn hash_types(text: &str) -> u64 {
    fn remove_values(part: &mut Value, schema: &Schema) {
        match part {
            Value::Object(members) => {
                // A program's field with such a name has an object here.
                members.retain(|name, value| {
                    !(value.is_string() && ["default", "initial", "text"].contains(&&**name))
                });
                if let Some(Value::String(name)) = members.get_mut("scalar") {
                    *name = schema.scalar_type(name).into();
                }
                members.values_mut().for_each(|member| remove_values(member, schema));
            }
            Value::Array(elements) => elements.iter_mut().for_each(|element| remove_values(element, schema)),
            _ => {}
        }
    }
    let mut shape = serde_json::from_str(text).unwrap_or_else(|_| Value::from(text));
    remove_values(&mut shape, &Schema::parse(text).unwrap_or_default());
    if let Some(members) = shape.as_object_mut() {
        // Both follow from the values of defaults.
        members.retain(|name, _| name != "door" && name != "unions");
    }
    json::hash_unordered(shape.to_string().as_bytes())
}

impl Schema {
    pub fn parse(json: &str) -> Result<Schema, String> {
        serde_json::from_str(json).map_err(|error| format!("the shape of the service is unreadable: {error}"))
    }

    /// Looks through references and checks.
    pub fn resolve<'a>(&'a self, part: &'a Type) -> &'a Type {
        let last = self.layers(part).last();
        last.filter(|last| !matches!(last, Type::Ref(_) | Type::Checked(_))).unwrap_or(&Type::Any)
    }

    /// What is left of a scalar's name without the defaults in it.
    pub fn scalar_type<'a>(&'a self, name: &'a str) -> &'a str {
        let hash = u64::from_be_bytes(*Sha256::digest(name).first_chunk().expect("it has 32 bytes"));
        self.unions.get(&format!("{hash:016x}")).map_or(name, String::as_str)
    }

    /// Whether Python has recorded a class whose annotations it could not read, and so has refused
    /// all its values.
    pub fn is_unreadable(&self, part: &Type) -> bool {
        self.language != RUST && matches!((part, self.resolve(part)), (Type::Ref(_), Type::Any))
    }

    /// Whether a value of this type may have fields that the schema does not describe.
    pub fn has_opaque_part(&self, root: &Type) -> bool {
        self.contains(root, Type::is_opaque)
    }

    /// Whether the program's own code, or an unknown collection, writes this part. A list within it may then
    /// stand for a hash map.
    pub fn is_custom(&self, part: &Type) -> bool {
        self.layers(part).any(|layer| match layer {
            Type::Ref(index) => self.unordered.contains(index),
            _ => matches!(layer, Type::Checked(_)),
        })
    }

    /// The recorded outline of the state and this release's, if they differ.
    pub fn changed_outlines<'a>(&'a self, recorded: Option<&'a Schema>) -> Option<[&'a Schema; 2]> {
        let (before, now) = (recorded?.hidden.as_ref()?, self.hidden.as_ref()?);
        (before.state != now.state).then_some([&before.state_outline, &now.state_outline])
    }

    /// Whether the state has neither opaque nor custom parts.
    pub fn has_plain_state(&self) -> bool {
        !self.contains(&self.state, |part| part.is_opaque() || self.is_custom(part))
    }

    pub fn contains(&self, root: &Type, mut holds: impl FnMut(&Type) -> bool) -> bool {
        let (mut open, mut seen) = (vec![root], BTreeSet::new());
        while let Some(part) = open.pop() {
            match part {
                _ if holds(part) => return true,
                Type::Any | Type::Scalar(_) => {}
                Type::Checked(inner) | Type::Option(inner) | Type::List(inner) | Type::Set(inner) => {
                    open.push(inner)
                }
                Type::Tuple(parts) | Type::Untagged(parts) => open.extend(parts),
                Type::Map(parts) => open.extend(parts.iter()),
                Type::Record(Record { fields, .. }) | Type::Choice(fields) => {
                    open.extend(fields.values().map(|field| &field.content));
                }
                Type::Ref(index) => open.extend(self.types.get(*index).filter(|_| seen.insert(*index))),
            }
        }
        false
    }

    /// The references and checks around a type, and then the type. The bound ends a cycle of references.
    pub fn layers<'a>(&'a self, part: &'a Type) -> impl Iterator<Item = &'a Type> {
        let inner = |part: &&'a Type| match *part {
            Type::Checked(inner) => Some(&**inner),
            Type::Ref(index) => self.types.get(*index),
            _ => None,
        };
        std::iter::successors(Some(part), inner).take(64)
    }
}

impl Limits {
    pub fn contain(self, number: i64) -> bool {
        (self.least.unwrap_or(i64::MIN)..=self.most.unwrap_or(i64::MAX)).contains(&number)
    }

    /// Whether only `own` accepts a value, or an element of it.
    fn exclude(self, value: &Value, own: Limits) -> bool {
        let is_new = |number: i64| !self.contain(number) && own.contain(number);
        match value {
            Value::Number(number) => {
                number.as_i64().or(number.as_u64().map(|_| i64::MAX)).is_some_and(is_new)
            }
            // A type may count bytes or characters.
            Value::String(text) => is_new(text.len() as i64) || is_new(text.chars().count() as i64),
            Value::Array(elements) => elements.iter().any(|element| self.exclude(element, own)),
            _ => false,
        }
    }
}

impl Field {
    pub fn new(content: Type) -> Field {
        Field {
            content,
            optional: false,
            default: None,
            retired: false,
            aliases: Vec::new(),
            limits: None,
            depends_on_tag: false,
        }
    }

    pub fn is_default(&self, value: &[u8]) -> bool {
        self.default
            .as_ref()
            .is_some_and(|default| json::hash_unordered(default.as_bytes()) == json::hash_unordered(value))
    }

    /// Whether the release has widened the recorded limits, and the value needs that.
    pub fn exceeds(&self, recorded: &Field, value: &[u8]) -> bool {
        let Some(limits) = recorded.limits.filter(|_| recorded.limits != self.limits) else { return false };
        serde_json::from_slice(value)
            .is_ok_and(|value| limits.exclude(&value, self.limits.unwrap_or_default()))
    }

    /// The type within the option, if that exists only because the default is `None`. Release 0.5
    /// recorded such an argument without the option on Python 3.11 and later.
    pub fn implied_option(&self, recorded: &Field) -> Option<&Type> {
        let Type::Option(inner) = &self.content else { return None };
        let is_implied = self.default.as_deref() == Some("null")
            && recorded.optional
            && recorded.default.is_none()
            && !matches!(recorded.content, Type::Option(_));
        is_implied.then_some(inner)
    }
}

impl Type {
    /// The type of the element of an array at this index.
    pub fn element(&self, index: usize) -> &Type {
        match self {
            Type::List(element) | Type::Set(element) => element,
            Type::Tuple(parts) => parts.get(index).unwrap_or(&Type::Any),
            _ => &Type::Any,
        }
    }

    pub fn fields(&self) -> Option<&Fields> {
        match self {
            Type::Record(Record { fields, .. }) | Type::Choice(fields) => Some(fields),
            _ => None,
        }
    }

    /// A field or a variant, unless it is retired.
    pub fn live_field(&self, name: &str) -> Option<&Field> {
        self.fields()?.get(name).filter(|field| !field.retired)
    }

    pub fn is_opaque(&self) -> bool {
        matches!(self, Type::Any | Type::Record(Record { others: UnknownFields::Kept, .. }))
    }
}
