//! Finds the data that serde has dropped without an error, because no field took it (invariant 23).
//!
//! Where the shape cannot vouch for a field, its name is counted before decoding and after encoding again.
//! That also sees into tagged enums and flattened structs, where `serde_ignored` is blind. A field that
//! its writer has [flagged](super::defaults) holds no data.

use super::defaults::is_flagged;
use super::difference::quote;
use super::json::{self, EMPTY, Reader, SOME};
use super::shape::trace::is_retired;
use super::shape::{Schema, Type, UnknownFields};
use serde_json::Result;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

pub struct LossFinder<'a> {
    pub schema: &'a Schema,
    /// See [`super::Service::RETIRED`].
    pub retired: &'a [&'a str],
    /// The release has all fields of the recorded shape, so any other is no part of the active version.
    pub fits_recorded_shape: bool,
    /// The writer has read the input back, so a list that gets shorter has another type now.
    pub is_verified: bool,
}

#[derive(Default)]
struct Census<'a> {
    /// How often each name has data. The name of its struct comes first, if that is known.
    counts: BTreeMap<(&'static str, Cow<'a, str>), usize>,
    /// How many lists each hidden name has, and how many elements those have.
    lists: BTreeMap<Cow<'a, str>, (usize, usize)>,
    /// An empty object counts in the output, where it may be a struct that has dropped only defaults.
    is_output: bool,
}

/// A field whose data a release drops.
pub struct Loss {
    /// As [`super::Service::RETIRED`] lists it, if its struct is known.
    pub name: String,
    /// Where the field is, such as `.orders[2].fee`.
    pub path: String,
    pub value: String,
    /// What is left of a list that has lost elements.
    pub rest: Option<String>,
}

/// The names with data in this text that the schema does not describe.
pub fn hidden_names<'t>(schema: &Schema, root: &Type, text: &'t [u8]) -> Result<BTreeSet<Cow<'t, str>>> {
    let (finder, mut census) = (
        LossFinder { schema, retired: &[], fits_recorded_shape: true, is_verified: false },
        Census::default(),
    );
    finder.count(&mut Reader::new(text), root, &mut census)?;
    Ok(census.counts.into_iter().filter(|(_, count)| *count > 0).map(|((_, name), _)| name).collect())
}

/// Finds a field with this name that the output lacks, or has with fewer elements.
fn locate(name: &str, input: &[u8], output: &[u8]) -> Option<Loss> {
    let length = |list| Reader::new(list).elements().map_or(0, |elements| elements.len());
    let within = |step: String, input, output| {
        locate(name, input, output).map(|loss| Loss { path: step + &loss.path, ..loss })
    };
    if let Ok(elements) = Reader::new(input).elements() {
        let kept = Reader::new(output).elements().unwrap_or_default();
        let kept = |at: usize| kept.get(at).copied().unwrap_or_default();
        return (0..elements.len()).find_map(|at| within(format!("[{at}]"), elements[at], kept(at)));
    }
    let kept = Reader::new(output).members().unwrap_or_default();
    let kept: BTreeMap<_, _> = kept.into_iter().map(|(key, value)| (json::name(key), value)).collect();
    Reader::new(input).members().ok()?.into_iter().find_map(|(key, value)| {
        let member = json::name(key);
        match kept.get(&member) {
            None if is_flagged(key) || EMPTY.contains(&value) => None,
            kept if member == name && kept.is_none_or(|kept| length(kept) < length(value)) => Some(Loss {
                name: name.into(),
                path: format!(".{name}"),
                value: quote(value),
                rest: kept.copied().map(quote),
            }),
            kept => within(format!(".{member}"), value, kept.copied().unwrap_or_default()),
        }
    })
}

impl LossFinder<'_> {
    /// Finds a field that has data in the `input`, and lacks it in the `output`.
    pub fn find(
        &self,
        root: &Type,
        input: &[u8],
        output: impl FnOnce() -> Result<Vec<u8>>,
    ) -> Result<Option<Loss>> {
        let (mut before, mut after) = (Census::default(), Census { is_output: true, ..Census::default() });
        self.count(&mut Reader::new(input), root, &mut before)?;
        let Census { counts: mut before, lists, .. } = before;
        before.retain(|_, count| *count > 0);
        if before.is_empty() {
            return Ok(None);
        }
        let output = output()?;
        self.count(&mut Reader::new(&output), root, &mut after)?;
        // A struct that writes a field without taking it has `skip_deserializing`, and drops it on purpose.
        before.retain(|name, _| name.0.is_empty() || !after.counts.contains_key(name));
        // A name with a known struct sorts last, and is the outermost of those that are lost with it.
        let lost = before.iter().rfind(|(name, count)| after.counts.get(*name) < Some(count));
        let Some(((owner, name), _)) = lost else {
            let mut shorter = lists.iter().filter(|(name, had)| {
                after.lists.get(*name).is_some_and(|has| has.0 == had.0 && has.1 < had.1)
            });
            return Ok(shorter.find_map(|(name, _)| locate(name, input, &output)));
        };
        let (path, value) = locate(name, input, &output)
            .map_or_else(|| (format!("..{name}"), "not empty".into()), |loss| (loss.path, loss.value));
        let name = if owner.is_empty() { name.to_string() } else { format!("{owner}.{name}") };
        Ok(Some(Loss { name, path, value, rest: None }))
    }

    /// Reads a value, and returns how many items of data it holds.
    fn count<'t>(&self, reader: &mut Reader<'t>, part: &Type, census: &mut Census<'t>) -> Result<usize> {
        let (part, mut items) = (self.schema.resolve(part), 0);
        match (part, reader.peek()) {
            (_, Some(SOME)) => return reader.skip().map(|_| 1),
            (Type::Option(inner), Some(b'[' | b'{')) => return self.count(reader, inner, census),
            (_, Some(b'[')) => reader.each_element(|reader| {
                items += 1;
                self.count(reader, part.element(items - 1), census).map(drop)
            })?,
            (_, Some(b'{')) => {
                items += usize::from(census.is_output);
                reader.each_member(|reader, key| {
                    items += 1;
                    self.count_member(reader, (part, key), census)
                })?
            }
            _ => return Ok(usize::from(!EMPTY.contains(&reader.skip()?))),
        }
        Ok(items)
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
        } else if is_flagged(key)
            || is_described && self.fits_recorded_shape
            || is_retired(self.retired, owner, &name)
        {
            reader.skip()?;
        } else {
            // Where the struct is known, its field stands for all the names within.
            let within = if owner.is_empty() { &mut *census } else { &mut Census::default() };
            let (is_list, items) = (reader.peek() == Some(b'['), self.count(reader, &Type::Any, within)?);
            if is_list && self.is_verified {
                let (lists, elements) = within.lists.entry(name.clone()).or_default();
                (*lists, *elements) = (*lists + 1, *elements + items);
            }
            let has_data = items > 0 && !matches!(key[0], b'[' | b'{');
            *census.counts.entry((owner, name)).or_default() += usize::from(has_data);
        }
        Ok(())
    }
}
