//! Which fields the entries of [`super::Service::RETIRED`] mean.
//!
//! An entry means the field of the type that it names. But serde tells neither the name of a flattened struct
//! nor that of an untagged variant. So an entry that fits no known type means that field of all those.
//! A release that has deleted a listed field cannot tell where it was, and drops it from any hidden type.
//!
//! # Fields that serde hides
//!
//! Serde hides some fields from the shape: those in enums with `tag` or `untagged`, in structs with
//! `flatten`, and in maps whose keys your own code validates. Add such a field in a new version, with any
//! fixed default. If you remove or rename one, the replica refuses the first snapshot or command whose data
//! it would drop. Zero, `false` and other empty values count as data, unless they are the field's default
//! in the active version. A release is refused if it gives a struct its first flattened field, so add the
//! new fields directly.
//!
//! Retire a hidden field like any other, and take it off the list when you delete it. A listed field that
//! the code lacks is dropped at once, even before an upgrade. Not every call with
//! a retired hidden argument is refused, so `apply` must ignore it from the upgrade on. While a field is
//! new or retired, replicas compare no hidden field of its name.
//!
//! A canary's snapshot leaves out the new hidden fields that have their defaults, so the former release can
//! load it. That release refuses a new field with another value, such as one from the clock. Beside a
//! flattened map it takes the field for an entry, and diverges. To roll such a canary back, empty its
//! replica's directory, and start the former release while only peers of that release run.
//!
//! **Keep the type of a hidden field.** A release is refused if it cannot read a snapshot, shortens a list
//! in it, or turns a time with an offset into UTC. Any other change of a stored value may be a mere
//! spelling, so the replica logs a warning with both values. Conversions in commands go unnoticed.
//!
//! In a few places the caller's replica cannot tell that a hidden argument is new. **Leave these arguments
//! at their defaults until the upgrade:**
//!
//! - within an enum with `other`, or a flattened enum that has neither `tag` nor `untagged`;
//! - within `untagged` variants that overlap, such as `{id}` before `{id, note}`;
//! - beside a required value, or below a key, with a format of your own, such as `"EUR/USD"`;
//! - in a flattened struct, if the argument has `skip_serializing_if`.
//!
//! Otherwise the replicas of the former release stop at that command. They lose nothing, and resume with
//! the new release. A rehearsal finds such a command.
//!
//! In the same places, a canary's snapshot keeps its new fields. A release that lacks a field there may
//! also drop an empty value that is not the default.
//!
//! These limits cover all hidden fields while the recorded shape comes from release 0.5 or 0.6 of the
//! library. To renew that record, first deploy your unchanged program with the current library.
//!
//! A Rust state may have hidden fields, or a type such as `Decimal` that reads several forms. A canary that
//! changes the types of such a state is compared only with replicas of its own release. The same holds for
//! a Python service that overrides `snapshot` or `restore`, if its shape or its versions change.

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
