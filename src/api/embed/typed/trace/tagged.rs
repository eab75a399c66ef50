//! Traces an internally tagged enum. Serde buffers its content, so only errors and round trips describe it.

use super::{Field, PathStep, Record, STRANGER, Tracer, Type, UnknownFields, bare, embed, extract, scalars};
use crate::embed::typed::type_names::base_name;
use serde_json::{Value, json};
use std::panic;

impl Tracer<'_> {
    /// Returns a record whose only field is the tag, or [`Type::Any`] if the part has no tag.
    pub(super) fn trace_opaque(&mut self, path: &[PathStep]) -> Type {
        self.find_sample(path, scalars());
        let Some(tag) = self.complaint(path, &json!({}), "missing field").pop() else { return Type::Any };
        let names = self.complaint(path, &json!({&tag: STRANGER}), "unknown variant");
        let Some((_, names)) = names.split_first() else { return Type::Any };
        self.find_sample(path, names.iter().map(|name| json!({&tag: name})));
        let owner = (self.observe)(path, None).wanted.map_or("", |wanted| base_name(bare(wanted)));
        let variant = |name: &String| {
            let arguments = self.trace_arguments(path, &tag, name).unwrap_or(Type::Any);
            (name.clone(), self.field(owner, name, arguments))
        };
        let tag = (tag.clone(), self.field(owner, &tag, Type::Choice(names.iter().map(variant).collect())));
        Type::Record(Record { fields: [tag].into(), others: UnknownFields::Kept, ..Record::default() })
    }

    /// Finds the names and defaults of a variant's fields, if it is a command for which there is a sample.
    fn trace_arguments(&self, path: &[PathStep], tag: &str, variant: &str) -> Option<Type> {
        let round_trip = self.round_trip?;
        let sample = self.add_required_fields(path, json!({tag: variant}))?;
        let command = embed(&self.samples, path, sample.clone())?;
        let filled = || {
            let command = panic::catch_unwind(|| round_trip(&command)).ok()??;
            path.iter().try_fold(&command, extract)?.as_object().cloned()
        };
        let (first, second) = (filled()?, filled()?);
        let fields = first.into_iter().filter(|(name, _)| name != tag).map(|(name, value)| {
            let optional = sample.get(&name).is_none();
            // A default that is drawn anew each time is none.
            let default = (optional && second.get(&name) == Some(&value)).then(|| value.to_string());
            let field = Field { optional, default, ..self.field(variant, &name, Type::Any) };
            (name, field)
        });
        Some(Type::Record(Record {
            fields: fields.collect(),
            others: UnknownFields::Kept,
            ..Record::default()
        }))
    }

    /// Guesses a value for each field that serde misses. It gives up on a nested struct with required fields.
    fn add_required_fields(&self, path: &[PathStep], mut sample: Value) -> Option<Value> {
        while let Some(name) = self.complaint(path, &sample, "missing field").pop() {
            if sample.get(&name).is_some() {
                return None;
            }
            sample[&name] = STRANGER.into();
            let variants = self.complaint(path, &sample, "unknown variant").into_iter().map(Value::from);
            variants.chain(scalars()).chain([json!({})]).find(|guess| {
                sample[&name] = guess.clone();
                let verdict = (self.observe)(path, Some(&sample)).verdict;
                verdict.and_then(Result::err).is_none_or(|error| error.starts_with("missing field"))
            })?;
        }
        Some(sample)
    }
}
