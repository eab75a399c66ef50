//! Outlines a type that has parts which the [tracer](super::trace) cannot see into.
//!
//! Serde buffers tagged enums and flattened structs. So this builds whole values that the type accepts, and
//! looks at the names that it writes for them. A part for which it finds no value stays [`Type::Any`].
//!
//! An outline may be incomplete. It tells a caller's replica which names are new, and it tells releases apart.
//! It never refuses a release, and never changes how a decided command is read.

mod complaints;

use super::json::{self, Form, Survey};
use super::samples::{STRANGER, quoted_names, scalars};
use super::schema::{Field, RUST, Record, Schema, Type, UnknownFields};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::panic;

/// Ends the search in a type whose recursion is not recognized.
const DEPTH_MAX: usize = 12;
/// A type that holds itself this many times over counts as recursive.
const NESTINGS: usize = 4;
const UNTAGGED: &str = "data did not match any variant of untagged enum";
/// How the errors begin that serde makes itself.
const OF_SERDE: [&str; 6] =
    ["invalid type", "invalid value", "invalid length", "missing field", "unknown ", UNTAGGED];
const TUPLE_MAX: usize = 32;
/// Limits the time that a start takes.
const TRIALS_MAX: usize = 60_000;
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
pub fn of<T: Serialize + DeserializeOwned>() -> (Schema, BTreeSet<String>) {
    let mut outliner = Outliner {
        round_trip: |text| json::survey(&serde_json::from_str::<T>(text)?, Form::Outline),
        complaints: complaints::of::<T>,
        trials: 0,
        variant_count: 0,
        types: Vec::new(),
        ancestors: Vec::new(),
        gaps: BTreeSet::new(),
    };
    let commands = outliner.outline(&Sample::default());
    (Schema { language: RUST.into(), commands, types: outliner.types, ..Schema::default() }, outliner.gaps)
}

/// A whole value, and a JSON pointer to the part of it that is being examined.
#[derive(Clone, Default)]
struct Sample {
    whole: Value,
    pointer: String,
    /// The part lies within this variant of an untagged enum.
    variant: Option<usize>,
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

    /// Whether an enclosing part is the variant with this name.
    fn is_within(&self, variant: &str) -> bool {
        let enclosing = self.pointer.match_indices('/').map(|(end, _)| &self.pointer[..end]);
        let mut members = enclosing.filter_map(|pointer| self.whole.pointer(pointer)?.as_object()).flatten();
        members.any(|(name, value)| name == variant || value == variant)
    }

    /// Whether a type has written the part, instead of ignoring it.
    fn is_in(&self, survey: &Survey) -> bool {
        json::decode::<Value>(&survey.text).is_ok_and(|written| written.pointer(&self.pointer).is_some())
    }

    fn is_too_deep(&self) -> bool {
        self.pointer.matches('/').count() > DEPTH_MAX
    }
}

struct Outliner {
    round_trip: fn(&str) -> serde_json::Result<Survey>,
    complaints: fn(&Value) -> Vec<String>,
    trials: usize,
    /// That of the untagged enum to which [`Sample::variant`] refers.
    variant_count: usize,
    types: Vec<Type>,
    ancestors: Vec<Ancestor>,
    gaps: BTreeSet<String>,
}

/// A struct or an enum that encloses the part.
#[derive(Clone)]
struct Ancestor {
    /// Those of its members, or else its own.
    names: Vec<String>,
    pointer: String,
    /// Its place in [`Outliner::types`].
    index: usize,
}

impl Outliner {
    /// All of the sample must be valid, except for its part.
    fn outline(&mut self, sample: &Sample) -> Type {
        if sample.is_too_deep() {
            return self.give_up(sample);
        }
        let misfits = [json!(STRANGER), json!(true), json!(0.5)].map(|part| sample.with(part));
        if let Some(untagged) = self.outline_untagged(sample, &misfits, Self::outline_variant) {
            return untagged;
        }
        if self.offer(&misfits[0]).is_ok() {
            return Type::Any;
        }
        let (variants, empty) = (self.variants(sample), sample.with(json!({})));
        if !variants.is_empty() {
            return self.enter(sample, &variants, |this| {
                let variant = |name: &String| (name.clone(), Field::new(this.outline(&empty.member(name))));
                Type::Choice(variants.iter().map(variant).collect())
            });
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
                return Some(self.enter(given, &variants, |this| {
                    let variant = |one: &String| {
                        let fields = this.outline_object(&choose(one));
                        (one.clone(), Field::new(fields.unwrap_or_else(|| this.give_up(&given.member(one)))))
                    };
                    let tag =
                        (name.clone(), Field::new(Type::Choice(variants.iter().map(variant).collect())));
                    Type::Record(Record {
                        fields: [tag].into(),
                        others: UnknownFields::Kept,
                        ..Record::default()
                    })
                }));
            }
        }
        // An untagged enum may be flattened, and then shows only when one of its fields is missing.
        let required = object.part().as_object()?;
        let without =
            |name| object.with(required.clone().into_iter().filter(|(key, _)| key != name).collect());
        let misfits: Vec<_> =
            required.keys().filter(|name| is_open(name)).map(without).chain([object.clone()]).collect();
        let variant = |this: &mut Self, one: &Sample| {
            Some(this.outline_object(one).unwrap_or_else(|| this.give_up(one)))
        };
        if let Some(untagged) = self.outline_untagged(given, &misfits, variant) {
            return Some(untagged);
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
        let names: Vec<_> = fields.into_keys().collect();
        Some(self.enter(given, &names, |this| {
            let field = |name: &String| {
                let content = if is_open(name) { this.outline(&object.member(name)) } else { Type::Any };
                (name.clone(), Field { optional: !required.contains_key(name), ..Field::new(content) })
            };
            Type::Record(Record { fields: names.iter().map(field).collect(), ..Record::default() })
        }))
    }

    /// Returns `None` unless a misfit shows that the part is an untagged enum. Each variant then complains once.
    fn outline_untagged(
        &mut self,
        sample: &Sample,
        misfits: &[Sample],
        outline: impl Fn(&mut Self, &Sample) -> Option<Type>,
    ) -> Option<Type> {
        let (complaints, count) = misfits.iter().find_map(|misfit| {
            let mut complaints = (self.complaints)(&misfit.whole);
            if sample.variant.is_some() && self.decode(misfit).is_err() {
                complaints.pop(); // This one is about the enclosing enum.
            }
            let count = complaints.iter().position(|complaint| complaint.starts_with(UNTAGGED))?;
            Some((complaints, count))
        })?;
        Some(self.enter(sample, &complaints[count..=count], |this| {
            // The complaints of two nested enums cannot be told apart.
            if sample.variant.is_some() || count + 1 < complaints.len() {
                return this.give_up(sample);
            }
            this.variant_count = count;
            let variant = |at| outline(this, &Sample { variant: Some(at), ..sample.clone() });
            Type::Untagged((0..count).filter_map(variant).collect())
        }))
    }

    /// Returns `None` for a scalar.
    fn outline_variant(&mut self, sample: &Sample) -> Option<Type> {
        let mut refuses =
            |part, words| self.offer(&sample.with(part)).is_err_and(|error| error.starts_with(words));
        let is_scalar =
            refuses(json!({}), "invalid type: map") && refuses(json!([]), "invalid type: sequence");
        (!is_scalar).then(|| self.outline(sample))
    }

    fn outline_map(&mut self, empty: &Sample) -> Option<Type> {
        let variants = self.complaint(&empty.member(STRANGER), "unknown variant").into_iter().skip(1);
        let mut keys = variants.chain(guesses().filter_map(|guess| guess.as_str().map(String::from)));
        let entry = keys.find_map(|key| self.complete(&empty.member(&key)))?;
        // A struct without fields accepts the entry, too, but does not write it.
        self.is_written(&entry).then(|| Type::Map([Type::Any, self.outline(&entry)].into()))
    }

    /// Outlines a struct or an enum, unless the part has the type of one that encloses it.
    fn enter(&mut self, sample: &Sample, names: &[String], outline: impl FnOnce(&mut Self) -> Type) -> Type {
        let alike: Vec<_> =
            self.ancestors.iter().filter(|ancestor| ancestor.names == names).cloned().collect();
        if let Some(ancestor) = alike.iter().find(|ancestor| self.repeats(sample, &ancestor.pointer)) {
            return Type::Ref(ancestor.index);
        }
        if alike.len() > 1 || self.ancestors.len() > DEPTH_MAX {
            return self.give_up(sample);
        }
        let index = self.types.len();
        self.types.push(Type::Any);
        self.ancestors.push(Ancestor { names: names.into(), pointer: sample.pointer.clone(), index });
        self.types[index] = outline(self);
        self.ancestors.pop();
        Type::Ref(index)
    }

    /// Whether the way from an enclosing part to this one can be taken again and again.
    fn repeats(&mut self, sample: &Sample, ancestor: &str) -> bool {
        let way = &sample.pointer[ancestor.len()..];
        let Some(innermost) = self.complete(sample).filter(|_| !way.is_empty()) else { return false };
        let layer = innermost.whole.pointer(ancestor).cloned().unwrap_or_default();
        let mut nested = Sample { variant: None, ..innermost }.with(layer.clone());
        for _ in 1..NESTINGS {
            nested = Sample { pointer: nested.pointer.clone() + way, ..nested }.with(layer.clone());
        }
        self.is_written(&nested)
    }

    fn is_written(&mut self, sample: &Sample) -> bool {
        self.offer(sample).is_ok_and(|survey| sample.is_in(&survey))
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
        let (mut variants, empty) = (self.variants(sample), sample.with(json!({})));
        variants.sort_by_key(|name| sample.is_within(name)); // so that a recursion ends
        let simple = variants.iter().map(|name| json!(name)).chain(guesses());
        let mut found = None;
        for guess in simple.filter(|guess| !guess.is_array()).map(|guess| sample.with(guess)) {
            if self.fits(&guess) {
                // Of an untagged enum, only the first variant leaves the count of complaints alone.
                if self.fits(&Sample { variant: guess.variant.or(Some(0)), ..guess.clone() }) {
                    return Some(guess);
                }
                found = found.or(Some(guess));
            }
        }
        if found.is_some() {
            return found;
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

    /// An untagged enum answers as the sample's variant does, or else as its first one.
    fn offer(&mut self, sample: &Sample) -> Result<Survey, String> {
        let result = self.decode(sample);
        let is_untagged = result.as_ref().is_err_and(|error| error.starts_with(UNTAGGED));
        let Some(variant) = sample.variant.or(is_untagged.then_some(0)) else { return result };
        let complaints = (self.complaints)(&sample.whole);
        // Code with `ok_or` makes an error of its own even if it succeeds.
        let surplus = match &result {
            Ok(survey) if complaints.len() > variant && sample.is_in(survey) => complaints.len(),
            Err(_) if sample.variant.is_some() => complaints.len().saturating_sub(self.variant_count + 1),
            _ => 0,
        };
        let is_own = |error: &&String| !OF_SERDE.iter().any(|words| error.starts_with(words));
        let unused = complaints.iter().skip(variant).take(surplus).take_while(is_own).count();
        match complaints.get(variant + unused).filter(|_| self.trials <= TRIALS_MAX) {
            Some(complaint) => Err(complaint.clone()),
            None if complaints.len() < variant && result.is_ok() => Err("an earlier variant takes it".into()),
            None => result,
        }
    }

    fn decode(&mut self, sample: &Sample) -> Result<Survey, String> {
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
