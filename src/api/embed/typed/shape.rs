//! The shape of a typed service: its commands, their arguments, and the fields of its state.
//!
//! The log records the active version's shape as JSON, so these types are a stored format. Python derives
//! a shape from annotations, and [`trace`] derives one from `Deserialize`.

mod changes;
mod rules;
pub mod trace;

pub(crate) use rules::adopt;

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Not;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;

/// A shape travels in one value of the order.
const TEXT_MAX: usize = 512 << 10;
const RUST: &str = "rust";

type Validator = Box<dyn Fn(&[u8]) -> Result<(), String> + Send + Sync>;

/// The shape of the running release, with its decoder of commands.
pub struct Shape {
    text: String,
    pub(super) schema: Schema,
    validate: Validator,
}

/// What the log has recorded for the active version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Recorded<'a> {
    /// There is no record, so peers may run release 0.4.
    Nothing,
    /// The version has no shape in this language.
    Unknown,
    /// The text of a shape with which the running release is compatible.
    Shape(&'a str),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Schema {
    language: String,
    pub commands: Type,
    pub state: Type,
    /// What [`Type::Ref`] refers to.
    #[serde(default)]
    types: Vec<Type>,
    /// The JSON of the state before the first command, if it is short. Python records that in its own way.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    initial: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Type {
    /// It is not described, as with an untagged enum.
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
}

pub type Fields = BTreeMap<String, Field>;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Record {
    pub fields: Fields,
    #[serde(default)]
    pub others: UnknownFields,
    /// The name under which snapshots store the type, if they do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    class: Option<String>,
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
    optional: bool,
    /// The JSON of the value that it has when it is omitted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    default: Option<String>,
    /// The release decodes it only for the sake of earlier shapes.
    #[serde(default, skip_serializing_if = "Not::not")]
    retired: bool,
    /// Other names of the same field. Each has an entry of its own, too.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub aliases: Vec<String>,
}

impl Shape {
    /// `validate` tells whether the release can decode a command.
    ///
    /// # Errors
    /// When the text is no shape, or is too long.
    pub fn parse(
        json: &str,
        validate: impl Fn(&[u8]) -> Result<(), String> + Send + Sync + 'static,
    ) -> Result<Arc<Shape>, String> {
        if json.len() > TEXT_MAX {
            return Err(format!("the description of the service's types exceeds {TEXT_MAX} bytes"));
        }
        Ok(Arc::new(Shape { text: json.into(), schema: Schema::parse(json)?, validate: Box::new(validate) }))
    }

    pub(crate) fn text(&self) -> &str {
        &self.text
    }

    pub(crate) fn validate(&self, command: &[u8]) -> Result<(), String> {
        (self.validate)(command)
    }

    /// Whether the shape alone decides which commands the release can decode.
    pub(crate) fn is_exact(&self) -> bool {
        !self
            .schema
            .contains(&self.schema.commands, |part| part.is_opaque() || matches!(part, Type::Checked(_)))
    }
}

// A validator keeps no state, and `Typed` has always had these traits.
impl UnwindSafe for Shape {}
impl RefUnwindSafe for Shape {}

impl fmt::Debug for Shape {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Shape").finish_non_exhaustive()
    }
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

    /// Whether a value of this type may have fields that the schema does not describe.
    pub fn has_opaque_part(&self, root: &Type) -> bool {
        self.contains(root, Type::is_opaque)
    }

    pub fn contains(&self, root: &Type, holds: impl Fn(&Type) -> bool) -> bool {
        let (mut open, mut seen) = (vec![root], BTreeSet::new());
        while let Some(part) = open.pop() {
            match part {
                _ if holds(part) => return true,
                Type::Any | Type::Scalar(_) => {}
                Type::Checked(inner) | Type::Option(inner) | Type::List(inner) | Type::Set(inner) => {
                    open.push(inner)
                }
                Type::Tuple(parts) => open.extend(parts),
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
    fn layers<'a>(&'a self, part: &'a Type) -> impl Iterator<Item = &'a Type> {
        let inner = |part: &&'a Type| match *part {
            Type::Checked(inner) => Some(&**inner),
            Type::Ref(index) => self.types.get(*index),
            _ => None,
        };
        std::iter::successors(Some(part), inner).take(64)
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

    fn is_opaque(&self) -> bool {
        matches!(self, Type::Any | Type::Record(Record { others: UnknownFields::Kept, .. }))
    }
}
