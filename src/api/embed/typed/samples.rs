//! Values to offer to an unknown type, and how to read its answers.

use serde_json::{Value, json};

/// No type has a field or a variant with this name.
pub const STRANGER: &str = "\u{1}";
/// Common types that parse a string accept one of these.
const STRINGS: [&str; 11] = [
    "1",
    "a",
    "00000000-0000-0000-0000-000000000001",
    "2000-01-01T00:00:00Z",
    "2000-01-01T00:00:00",
    "2000-01-01",
    "00:00:00",
    "127.0.0.1",
    "127.0.0.1:1",
    "::1",
    "a@example.org",
];

pub fn scalars() -> impl Iterator<Item = Value> {
    [json!(1), json!(0), json!(false), Value::Null, json!([])].into_iter().chain(STRINGS.map(Value::from))
}

/// The names in an error of serde, if it begins with these words.
pub fn quoted_names(error: &str, kind: &str) -> Vec<String> {
    error.strip_prefix(kind).unwrap_or("").split('`').skip(1).step_by(2).map(String::from).collect()
}
