//! Outlines a type that has parts which the [tracer](super::trace) cannot see into.
//!
//! Serde buffers tagged enums and flattened structs. So this builds whole values that the type accepts, and
//! looks at the names that it writes for them. A part for which it finds no value stays [`Type::Any`].
//!
//! An outline may be incomplete. It tells a caller's replica which names are new, and it tells releases apart.
//! It never refuses a release, and never changes how a decided command is read.

use super::trace::{STRANGER, quoted_names, scalars};
use super::{Field, Fields, Record, Type, UnknownFields};
use crate::embed::typed::json::{self, Form, Survey};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::panic;

/// The JSON of a deeper outline might exceed the nesting limit of `serde_json`.
const DEPTH_MAX: usize = 12;
const TUPLE_MAX: usize = 32;
/// Limits the time that a start takes.
const TRIALS_MAX: usize = 50_000;
/// The tracer cannot try these as well, because it must give the result that earlier releases have recorded.
const MORE_STRINGS: [&str; 6] = [
    "https://example.org/",
    "USD",
    "PT1S",
    "2000-01-01T00:00:00+01:00[+01:00]",
    "2000-01-01 00:00:00.0",
    "2000-01-01 00:00:00.0 +00:00:00",
];

/// Also returns a JSON pointer to each part that may have fields which the outline lacks.
pub fn of<T: Serialize + DeserializeOwned>() -> (Type, BTreeSet<String>) {
    let round_trip = |text: &str| json::survey(&serde_json::from_str::<T>(text)?, Form::Outline);
    let mut outliner = Outliner { round_trip, trials: 0, ancestors: Vec::new(), gaps: BTreeSet::new() };
    (outliner.outline(&Sample::default()), outliner.gaps)
}

/// A whole value, and a JSON pointer to the part of it that is being examined.
#[derive(Clone, Default)]
struct Sample {
    whole: Value,
    pointer: String,
}

impl Sample {
    fn part(&self) -> &Value {
        self.whole.pointer(&self.pointer).expect("each step has added its part")
    }

    fn with(&self, part: Value) -> Sample {
        let mut sample = self.clone();
        *sample.whole.pointer_mut(&self.pointer).expect("each step has added its part") = part;
        sample
    }

    /// Steps into a member of an object, and makes it null.
    fn member(&self, name: &str) -> Sample {
        let mut object = self.part().clone();
        object[name] = Value::Null;
        self.with(object).step(&name.replace('~', "~0").replace('/', "~1"))
    }

    fn step(self, step: &str) -> Sample {
        Sample { pointer: format!("{}/{step}", self.pointer), ..self }
    }

    fn is_too_deep(&self) -> bool {
        self.pointer.matches('/').count() > DEPTH_MAX
    }
}

struct Outliner {
    round_trip: fn(&str) -> serde_json::Result<Survey>,
    trials: usize,
    /// The names of the members of each enclosing part. A recursive type is followed once.
    ancestors: Vec<Vec<String>>,
    gaps: BTreeSet<String>,
}

impl Outliner {
    /// All of the sample must be valid, except for its part.
    fn outline(&mut self, sample: &Sample) -> Type {
        let Err(error) = self.offer(&sample.with(STRANGER.into())) else { return Type::Any };
        if sample.is_too_deep() || error.contains("untagged enum") {
            return self.give_up(sample);
        }
        let (variants, empty) = (self.variants(sample), sample.with(json!({})));
        if !variants.is_empty() {
            let variants = self.outline_each(variants, |this, name| this.outline(&empty.member(name)));
            return variants.map_or(Type::Any, Type::Choice);
        }
        if self.fits(&empty) {
            return self.outline_object(&empty).unwrap_or_else(|| self.give_up(sample));
        }
        let Some(array) = self.complete_array(sample) else { return Type::Any };
        match array.part().as_array().map_or(0, Vec::len) {
            0 => Type::List(self.outline(&sample.with(json!([null])).step("0")).into()),
            length => Type::Tuple(
                (0..length).map(|at| self.outline(&array.clone().step(&at.to_string()))).collect(),
            ),
        }
    }

    fn give_up(&mut self, sample: &Sample) -> Type {
        self.gaps.insert(sample.pointer.clone());
        Type::Any
    }

    /// The part of `given` holds the tags that are chosen already.
    fn outline_object(&mut self, given: &Sample) -> Option<Type> {
        let object = self.complete_object(given);
        let is_open = |name: &String| given.part().get(name).is_none();
        for name in object.part().as_object()?.keys().filter(|name| is_open(name)) {
            let variants = self.variants(&object.member(name));
            let choose = |variant: &str| Sample {
                pointer: given.pointer.clone(),
                ..given.member(name).with(variant.into())
            };
            let fields = variants.iter().find_map(|variant| {
                let object = self.complete_object(&choose(variant));
                self.written_fields(&object)
            });
            if fields.is_some_and(|fields| fields.get(name) == Some(&true)) {
                let variants = self.outline_each(variants, |this, one| {
                    this.outline_object(&choose(one)).unwrap_or_else(|| this.give_up(&given.member(one)))
                })?;
                let fields = [(name.clone(), Field::new(Type::Choice(variants)))].into();
                return Some(Type::Record(Record {
                    fields,
                    others: UnknownFields::Kept,
                    ..Record::default()
                }));
            }
        }
        let fields = self.written_fields(&object)?;
        // An enum with `#[serde(other)]` lists no variants, and these are the fields of just one.
        if fields.iter().any(|(name, is_tag)| *is_tag && is_open(name)) {
            return None;
        }
        if fields.is_empty()
            && let Some(map) = self.outline_map(&object)
        {
            return Some(map);
        }
        let names = fields.into_keys().filter(is_open).collect();
        let fields = self.outline_each(names, |this, name| this.outline(&object.member(name)))?;
        Some(Type::Record(Record { fields, ..Record::default() }))
    }

    fn outline_map(&mut self, empty: &Sample) -> Option<Type> {
        let variants = self.complaint(&empty.member(STRANGER), "unknown variant").into_iter().skip(1);
        let mut keys = variants.chain(guesses().filter_map(|guess| guess.as_str().map(String::from)));
        let entry = keys.find_map(|key| self.complete(&empty.member(&key)))?;
        // A struct without fields accepts the entry, too, but does not write it.
        json::decode::<Value>(&self.offer(&entry).ok()?.text).ok()?.pointer(&entry.pointer)?;
        Some(Type::Map([Type::Any, self.outline(&entry)].into()))
    }

    fn outline_each(
        &mut self,
        names: Vec<String>,
        outline: impl Fn(&mut Self, &str) -> Type,
    ) -> Option<Fields> {
        if self.ancestors.iter().filter(|ancestor| **ancestor == names).count() > 1
            || self.ancestors.len() > DEPTH_MAX
        {
            return None;
        }
        self.ancestors.push(names.clone());
        let fields = names.iter().map(|name| (name.clone(), Field::new(outline(self, name)))).collect();
        self.ancestors.pop();
        Some(fields)
    }

    /// The fields that the type writes for the part, and whether each is a tag.
    fn written_fields(&mut self, sample: &Sample) -> Option<BTreeMap<String, bool>> {
        let Survey { text, fields } = self.offer(sample).ok()?;
        let written = json::decode::<Value>(&text).ok()?;
        let field = |name: &String| {
            let uses = fields.iter().filter(|field| json::name(&text[field.key.clone()]) == **name);
            Some((name.clone(), uses.map(|field| field.is_tag).max()?))
        };
        Some(written.pointer(&sample.pointer)?.as_object()?.keys().filter_map(field).collect())
    }

    /// Finds a value for the part.
    fn complete(&mut self, sample: &Sample) -> Option<Sample> {
        if sample.is_too_deep() || self.trials >= TRIALS_MAX {
            return None;
        }
        let (variants, empty) = (self.variants(sample), sample.with(json!({})));
        let names = variants.iter().map(|name| json!(name));
        let mut simple =
            names.chain(guesses()).filter(|guess| !guess.is_array()).map(|guess| sample.with(guess));
        if let Some(found) = simple.find(|guess| self.fits(guess)) {
            return Some(found);
        }
        let mut unvisited =
            variants.iter().filter(|name| !sample.pointer.split('/').any(|step| step == *name));
        if let Some(payload) = unvisited.find_map(|name| self.complete(&empty.member(name))) {
            return Some(Sample { pointer: empty.pointer, ..payload });
        }
        if self.fits(&empty) {
            return Some(self.complete_object(&empty));
        }
        // Dates and times that are tuples of numbers have errors of their own.
        let mut numbers = (2..10).map(|length| sample.with(vec![1; length].into()));
        self.complete_array(sample).or_else(|| numbers.find(|array| self.fits(array)))
    }

    /// Adds the fields that serde misses, as far as there are values for them.
    fn complete_object(&mut self, given: &Sample) -> Sample {
        let mut object = given.clone();
        // Once the object is whole, the error is about an enclosing one. An extra member does no harm.
        while let Some(name) = self.complaint(&object, "missing field").pop()
            && object.part().get(&name).is_none()
            && let Some(member) = self.complete(&object.member(&name))
        {
            object.whole = member.whole;
        }
        object
    }

    /// Finds the shortest array that the part accepts.
    fn complete_array(&mut self, sample: &Sample) -> Option<Sample> {
        let mut array = sample.with(json!([]));
        for length in 0..=TUPLE_MAX {
            let is_short = |error: String| error.starts_with(&format!("invalid length {length},"));
            if !self.offer(&array).is_err_and(is_short) {
                break;
            }
            let longer = array.part().as_array()?.iter().cloned().chain([Value::Null]).collect();
            let Some(element) = self.complete(&array.with(longer).step(&length.to_string())) else { break };
            array.whole = element.whole;
        }
        self.fits(&array).then_some(array)
    }

    /// Serde complains about a wrong value before it misses a field or an element.
    fn fits(&mut self, sample: &Sample) -> bool {
        self.offer(sample).err().is_none_or(|error| {
            let is_about_tuple = error.contains("tuple") || error.contains("an array of length");
            error.starts_with("missing field") || error.starts_with("invalid length") && is_about_tuple
        })
    }

    fn variants(&mut self, sample: &Sample) -> Vec<String> {
        self.complaint(&sample.with(STRANGER.into()), "unknown variant").into_iter().skip(1).collect()
    }

    fn complaint(&mut self, sample: &Sample, kind: &str) -> Vec<String> {
        quoted_names(&self.offer(sample).err().unwrap_or_default(), kind)
    }

    fn offer(&mut self, sample: &Sample) -> Result<Survey, String> {
        self.trials += 1;
        let round_trip = Some(self.round_trip).filter(|_| self.trials <= TRIALS_MAX).ok_or("")?;
        // A type's own code may panic on a value that no caller would send.
        let result = panic::catch_unwind(|| round_trip(&sample.whole.to_string())).map_err(|_| "")?;
        result.map_err(|error| error.to_string())
    }
}

fn guesses() -> impl Iterator<Item = Value> {
    scalars().chain(MORE_STRINGS.map(Value::from))
}
