//! Finds the data that serde has dropped without an error, because no field took it (invariant 23).
//!
//! Where the shape cannot vouch for a field, its name is counted before decoding and after encoding again.
//! That also sees into tagged enums and flattened structs, where `serde_ignored` is blind.

use super::json::{self, EMPTY, Reader, SOME};
use super::shape::trace::is_retired;
use super::shape::{Schema, Type, UnknownFields};
use serde_json::Result;
use std::borrow::Cow;
use std::collections::BTreeMap;

pub struct LossFinder<'a> {
    pub schema: &'a Schema,
    /// See [`super::Service::RETIRED`].
    pub retired: &'a [&'a str],
    /// The release has all fields of the recorded shape, so any other is no part of the active version.
    pub fits_recorded_shape: bool,
}

/// How often each name has data. The name of its struct comes first, if that is known.
type Census<'a> = BTreeMap<(&'static str, Cow<'a, str>), usize>;

impl LossFinder<'_> {
    /// Names a field that has data in the `input`, and lacks it in the `output`.
    pub fn find(
        &self,
        root: &Type,
        input: &[u8],
        output: impl FnOnce() -> Result<Vec<u8>>,
    ) -> Result<Option<String>> {
        let (mut before, mut after) = (Census::new(), Census::new());
        self.count(&mut Reader::new(input), root, &mut before)?;
        before.retain(|_, count| *count > 0);
        if before.is_empty() {
            return Ok(None);
        }
        let output = output()?;
        self.count(&mut Reader::new(&output), root, &mut after)?;
        // A struct that writes a field without taking it has `skip_deserializing`, and drops it on purpose.
        before.retain(|name, _| name.0.is_empty() || !after.contains_key(name));
        // A name with a known struct sorts last, and is the outermost of those that are lost with it.
        let lost = before.iter().rfind(|(name, count)| after.get(*name) < Some(count));
        Ok(lost.map(
            |((owner, name), _)| if owner.is_empty() { name.to_string() } else { format!("{owner}.{name}") },
        ))
    }

    /// Reads a value, and returns whether it holds any data.
    fn count<'t>(&self, reader: &mut Reader<'t>, part: &Type, census: &mut Census<'t>) -> Result<bool> {
        let (part, mut items) = (self.schema.resolve(part), 0);
        match (part, reader.peek()) {
            (_, Some(SOME)) => return reader.skip().map(|_| true),
            (Type::Option(inner), Some(b'[' | b'{')) => return self.count(reader, inner, census),
            (_, Some(b'[')) => reader.each_element(|reader| {
                items += 1;
                self.count(reader, part.element(items - 1), census).map(drop)
            })?,
            (_, Some(b'{')) => reader.each_member(|reader, key| {
                items += 1;
                self.count_member(reader, (part, key), census)
            })?,
            _ => return Ok(!EMPTY.contains(&reader.skip()?)),
        }
        Ok(items > 0)
    }

    fn count_member<'t>(
        &self,
        reader: &mut Reader<'t>,
        (parent, key): (&Type, &'t [u8]),
        census: &mut Census<'t>,
    ) -> Result<()> {
        let (owner, is_described) = match parent {
            Type::Map(parts) => return self.count(reader, &parts[1], census).map(drop),
            Type::Record(record) => (record.name, record.others != UnknownFields::Kept),
            _ => ("", false),
        };
        let name = json::name(key);
        if let Some(field) = parent.fields().and_then(|fields| fields.get(&*name)) {
            self.count(reader, &field.content, census)?;
        } else if is_described && self.fits_recorded_shape || is_retired(self.retired, owner, &name) {
            reader.skip()?;
        } else {
            // Where the struct is known, its field stands for all the names within.
            let within = if owner.is_empty() { &mut *census } else { &mut Census::new() };
            let has_data = self.count(reader, &Type::Any, within)? && !matches!(key[0], b'[' | b'{');
            *census.entry((owner, name)).or_default() += usize::from(has_data);
        }
        Ok(())
    }
}
