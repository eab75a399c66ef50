//! Which differences between a recorded shape and that of a release would lose data.

use super::integers;
use crate::embed::typed::difference::{self, Difference};
use crate::embed::typed::schema::{RUST, Schema, Type};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::ptr;

/// Fails with the first harmful change, and a safe way to make it.
pub fn check(recorded: &Schema, own: &Schema, has_new_version: bool) -> Result<(), String> {
    for (is_command, root, before, now) in
        [(true, "command", &recorded.commands, &own.commands), (false, "state", &recorded.state, &own.state)]
    {
        ChangeFinder { recorded, own, is_command, has_new_version, seen: HashSet::new() }.compare(root, before, now).map_err(
            |change| {
                format!(
                    "this release does not fit the active version of the service: {change}. To discard all data \
                     instead, stop the nodes and delete their directories"
                )
            },
        )?;
    }
    Ok(())
}

/// Names each part of the recorded initial state, and describes how this release has changed it. That
/// harms only a replica that applies the log from its beginning.
pub fn compare_starts(recorded: &Schema, own: &Schema) -> BTreeMap<String, Option<String>> {
    let starts = [recorded, own].map(|schema| serde_json::from_str::<Value>(schema.initial.as_ref()?).ok());
    let [Some(before), Some(now)] = starts else { return BTreeMap::new() };
    // Python keeps the hashes of release 0.6 at the top, for records that have nothing else.
    let values = before.get("$values").zip(now.get("$values")).filter(|_| own.language != RUST);
    let (before, now) = values.map(|(before, now)| (before.clone(), now.clone())).unwrap_or((before, now));
    let own_text = now.to_string();
    let problem = |before: &Value| {
        let Difference { path, before, now } = difference::find(
            recorded,
            &recorded.state,
            [before.to_string().as_bytes(), own_text.as_bytes()],
        )?;
        Some(format!(
            "this release has changed the initial value of `state{path}` from {before} to {now}, so a replay of \
             the log would give another state. Start it while another replica runs, or put the former value back \
             and set the new one in `on_upgrade`"
        ))
    };
    match (recorded.resolve(&recorded.state), before) {
        (Type::Record(_) | Type::Any, Value::Object(fields)) => {
            // The rules for removing a field decide whether the release may lack one.
            let kept = fields.into_iter().filter(|(name, _)| own.language == RUST || now.get(name).is_some());
            kept.map(|(name, value)| (name.clone(), problem(&json!({name: value})))).collect()
        }
        (_, whole) => [(String::new(), problem(&whole))].into(),
    }
}

struct ChangeFinder<'a> {
    recorded: &'a Schema,
    own: &'a Schema,
    is_command: bool,
    /// The release has a later version than the active one.
    has_new_version: bool,
    /// Types may be recursive, so each pair is compared once.
    seen: HashSet<[*const Type; 2]>,
}

impl ChangeFinder<'_> {
    fn compare(&mut self, path: &str, before: &Type, now: &Type) -> Result<(), String> {
        if self.recorded.is_unreadable(before) {
            return Ok(());
        }
        let is_checked =
            |schema: &Schema, part| schema.layers(part).any(|one| matches!(one, Type::Checked(_)));
        let gains_check = self.is_command && is_checked(self.own, now) && !is_checked(self.recorded, before);
        let (before, now) = (self.recorded.resolve(before), self.own.resolve(now));
        if self.seen.insert([before, now].map(ptr::from_ref)) {
            self.compare_forms(path, before, now)?;
        }
        if gains_check && !matches!(before, Type::Any) {
            return Err(format!(
                "`{path}` now has a type that may refuse values of earlier commands. Keep the former type, and \
                 reject such values in a new version of the command{}",
                self.in_language(
                    "",
                    ". If the class has gained a `__post_init__`, put that check into an annotation"
                )
            ));
        }
        Ok(())
    }

    fn compare_forms(&mut self, path: &str, before: &Type, now: &Type) -> Result<(), String> {
        match (before, now) {
            (Type::Any, Type::Any) => Ok(()),
            // Python's annotations are optional, and its snapshots do not depend on them.
            (Type::Any, _) | (_, Type::Any) if !self.is_command && self.own.language != RUST => Ok(()),
            // Python before 3.11 makes an option of `Any` with the default `None`.
            (Type::Any, Type::Option(inner)) | (Type::Option(inner), Type::Any)
                if self.own.language != RUST && matches!(**inner, Type::Any) =>
            {
                Ok(())
            }
            (Type::Scalar(before), Type::Scalar(now))
                if sort_choices(before) == sort_choices(now)
                    || self.recorded.scalar_type(before) == self.own.scalar_type(now) =>
            {
                Ok(())
            }
            (Type::Scalar(before), Type::Scalar(now)) if integers::is_wider([before, now]) => {
                self.has_new_version.ok_or_else(|| {
                    format!(
                        "`{path}` was `{before}` and is now `{now}`. A wider integer needs a new version, and must \
                         keep its former range until that version is active"
                    )
                })
            }
            (Type::Option(before), Type::Option(now)) => self.compare(path, before, now),
            (Type::List(before), Type::List(now)) | (Type::Set(before), Type::Set(now)) => {
                self.compare(&format!("{path}[]"), before, now)
            }
            (Type::Tuple(before), Type::Tuple(now)) if before.len() == now.len() => {
                (0..now.len()).try_for_each(|at| self.compare(&format!("{path}.{at}"), &before[at], &now[at]))
            }
            (Type::Map(before), Type::Map(now)) => {
                self.compare(&format!("{path}.keys()"), &before[0], &now[0])?;
                self.compare(&format!("{path}[]"), &before[1], &now[1])
            }
            (Type::Record(first), Type::Record(second)) if first.class != second.class => Err(format!(
                "`{path}` was {} and is now {}. Snapshots name the class, so keep its stored name",
                describe(before),
                describe(now)
            )),
            (Type::Record(_), Type::Record(_)) | (Type::Choice(_), Type::Choice(_)) => {
                self.compare_fields(path, before, now)
            }
            (Type::Record(_), Type::Any) if self.own.language == RUST && !before.is_opaque() => Err(format!(
                "`{path}` was a record, and serde now hides its fields. Keep the struct, and add new fields \
                 without `#[serde(flatten)]`"
            )),
            _ => Err(format!(
                "`{path}` was {} and is now {}. Keep the former type, add the new one under another name in a new \
                 version, and list the former name in {}",
                describe(before),
                describe(now),
                self.in_language("`RETIRED`", "`service_retired`")
            )),
        }
    }

    fn compare_fields(&mut self, path: &str, before: &Type, now: &Type) -> Result<(), String> {
        let Some((former, present)) = before.fields().zip(now.fields()) else { return Ok(()) };
        let is_record = matches!(now, Type::Record(_));
        for (name, field) in former.iter().filter(|(_, field)| !field.retired) {
            let Some(own) = present.get(name) else {
                return Err(format!(
                    "`{path}.{name}` is removed or renamed. To rename it, keep its stored name{}. To remove it, first \
                     deploy a version that keeps it and lists it in {}",
                    self.in_language(&format!(" with `#[serde(rename = \"{name}\")]`"), ""),
                    self.in_language("`RETIRED`", "`service_retired`")
                ));
            };
            if let Some(alias) = own.aliases.iter().find(|alias| !former.contains_key(*alias)) {
                return Err(format!(
                    "`{path}.{name}` is now also called `{alias}`, which the running release cannot read. Use \
                     `#[serde(rename = \"{name}\")]` instead of an alias"
                ));
            }
            if self.is_command && field.optional && field.default.is_none() && !own.optional {
                return Err(format!(
                    "`{path}.{name}` has lost its default, which earlier commands need. Keep it"
                ));
            }
            let implied = own.implied_option(field).filter(|_| self.own.language != RUST);
            self.compare(&format!("{path}.{name}"), &field.content, implied.unwrap_or(&own.content))?;
        }
        let needs_default =
            |name: &str| is_record && (present[name].retired || before.live_field(name).is_none());
        match present.iter().find(|(name, field)| !field.optional && needs_default(name)) {
            Some((name, _)) => Err(format!(
                "`{path}.{name}` is new or retired, so other releases omit it. Give it {}",
                self.in_language(
                    "`#[serde(default)]`",
                    "a default that every replica can know, and none that a factory draws"
                )
            )),
            None => Ok(()),
        }
    }

    fn in_language<'a>(&self, rust: &'a str, other: &'a str) -> &'a str {
        if self.own.language == RUST { rust } else { other }
    }
}

/// Splits a scalar's name into the sorted values of each choice in it, and the text after that choice. Python
/// lists them in the name of a union, perhaps in the order of a set. Records before 0.7 have only that name.
fn sort_choices(name: &str) -> Vec<(BTreeSet<&str>, &str)> {
    name.split("{choice:{")
        .map(|part| part.split_once(":{type:{scalar:unit}}}").unwrap_or(("", part)))
        .map(|(values, rest)| (values.split(":{type:{scalar:unit}},").collect(), rest))
        .collect()
}

fn describe(part: &Type) -> String {
    match part {
        Type::Any | Type::Checked(_) | Type::Ref(_) => "a value of any form".into(),
        Type::Scalar(name) => format!("`{name}`"),
        Type::Option(_) => "an option".into(),
        Type::List(_) => "a list".into(),
        Type::Set(_) => "a set".into(),
        Type::Tuple(parts) => format!("a tuple of {}", parts.len()),
        Type::Map(_) => "a map".into(),
        Type::Record(record) => record.class.as_ref().map_or("a record".into(), |class| format!("`{class}`")),
        Type::Choice(_) | Type::Untagged(_) => "an enum".into(),
    }
}
