//! Notes where the writer puts the fields of structs. In the text they look like the entries of a map.

use super::{Form, Writer, chain};
use crate::embed::typed::type_names::is_tag;
use serde::Serialize;
use serde_json::Result;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;
use twox_hash::XxHash3_64;

/// Types have fewer fields than this, but a program's own `Serialize` may pass data off as names.
const FIELDS_MAX: usize = 4096;

/// An encoded value whose collections are not sorted, and the fields of its types.
pub struct Survey {
    pub text: Vec<u8>,
    pub fields: Vec<FieldUse>,
}

/// The first occurrence of a field in a text.
pub struct FieldUse {
    pub key: Range<usize>,
    pub value: Range<usize>,
    /// All other occurrences have the same value.
    pub is_constant: bool,
    /// Serde has added the field to name a variant.
    pub is_tag: bool,
}

/// Serde does not name a flattened struct or a tagged variant. So a field is identified by a hash of what
/// precedes it: the struct's name, the earlier fields, and the values of tags.
#[derive(Default)]
pub(super) struct FieldLog(RefCell<BTreeMap<u64, FieldUse>>);

pub fn survey<T: Serialize + ?Sized>(value: &T, form: Form) -> Result<Survey> {
    let (mut text, log) = (Vec::new(), FieldLog::default());
    value.serialize(Writer { out: &mut text, form, depth: 0, log: Some(&log), is_hash_set: || false })?;
    Ok(Survey { text, fields: log.0.into_inner().into_values().collect() })
}

impl FieldLog {
    /// Notes the field with which `text` ends, and advances `identity`. `kind` is the name of its type.
    #[cold]
    pub(super) fn note(&self, identity: &mut u64, text: &[u8], key: Range<usize>, kind: &str) {
        let value = key.end + 1..text.len() - 1;
        let is_tag = is_tag(kind);
        let label = &text[key.start..if is_tag { value.end } else { key.end }];
        *identity = chain(*identity, XxHash3_64::oneshot(label));
        let mut fields = self.0.borrow_mut();
        if let Some(first) = fields.get_mut(identity) {
            first.is_constant &= text[first.value.clone()] == text[value];
        } else if fields.len() < FIELDS_MAX {
            fields.insert(*identity, FieldUse { key, value, is_constant: true, is_tag });
        }
    }
}
