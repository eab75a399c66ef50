//! Which fields the entries of [`super::Service::RETIRED`] mean.
//!
//! An entry means the field of the type that it names. But serde tells neither the name of a flattened struct
//! nor that of an untagged variant. So an entry that fits no known type means that field of all those.
//! A release that has deleted a listed field cannot tell where it was, and drops it from any hidden type.

use super::additions;
use super::schema::{Record, Schema, Type};
use std::collections::BTreeSet;

/// An empty `owner` is unknown, and matches any.
pub fn is_listed(retired: &[&str], owner: &str, name: &str) -> bool {
    let mut listed = retired.iter().filter_map(|entry| entry.split_once('.'));
    listed.any(|entry| entry.1 == name && (owner.is_empty() || entry.0 == owner))
}

/// Marks the retired fields in the outlines of a schema, and returns [`Schema::retired_names`].
pub fn mark(retired: &[&'static str], schema: &Schema, outlines: Vec<&mut Schema>) -> BTreeSet<&'static str> {
    let is_known = |schema: &Schema, (owner, name): (&str, &str)| {
        let has_field = |part: &Type| match part {
            Type::Record(record) => is_named(record, owner) && record.fields.contains_key(name),
            _ => false,
        };
        schema.contains(&schema.commands, has_field) || schema.contains(&schema.state, has_field)
    };
    let (known, others): (Vec<_>, Vec<_>) =
        retired.iter().filter_map(|entry| entry.split_once('.')).partition(|&entry| {
            is_known(schema, entry) || outlines.iter().any(|outline| is_known(outline, entry))
        });
    let names = BTreeSet::from_iter(others.into_iter().map(|(_, name)| name));
    for record in outlines.into_iter().flat_map(records) {
        let own = known.iter().filter(|(owner, _)| is_named(record, owner)).map(|(_, name)| name);
        for name in Vec::from_iter(own.chain(names.iter().filter(|_| record.name.is_empty()))) {
            if let Some(field) = record.fields.get_mut(*name) {
                field.retired = true;
            }
        }
    }
    names
}

/// Whether the commands, or whatever an outline describes, have a retired part.
pub fn is_used_in(schema: &Schema) -> bool {
    let lists_one = |part: &Type| part.fields().is_some_and(|fields| fields.values().any(|one| one.retired));
    schema.contains(&schema.commands, lists_one)
}

pub fn names_in(outline: &Schema) -> impl Iterator<Item = &str> {
    additions::all_fields(outline).filter(|(_, field)| field.retired).map(|(name, _)| name)
}

/// Leaves out the hidden fields that the active version has retired and this release has deleted, if there are any.
pub fn without_deleted(text: &[u8], [recorded, own]: [&Schema; 2]) -> Option<Vec<u8>> {
    let mut deleted = is_used_in(recorded).then(|| additions::find(text, [own, recorded]))?;
    deleted.retain(|member| member.field.is_some_and(|field| field.retired));
    (!deleted.is_empty()).then(|| additions::without(text, &deleted))
}

/// A tagged variant is named by its tag, which is a choice of one.
fn is_named(record: &Record, owner: &str) -> bool {
    let is_tag = |content: &Type| matches!(content, Type::Choice(variants) if variants.keys().eq([owner]));
    record.name == owner || record.fields.values().any(|field| is_tag(&field.content))
}

fn records(outline: &mut Schema) -> impl Iterator<Item = &mut Record> {
    let forms = outline.types.iter_mut().flat_map(|part| match part {
        Type::Untagged(forms) => &mut forms[..],
        _ => &mut [],
    });
    forms.filter_map(|form| if let Type::Record(record) = form { Some(record) } else { None })
}
