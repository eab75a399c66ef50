//! Finds an argument or a field that a caller has sent, and that the command's type skips.
//!
//! Three steps narrow the members down, and nearly every call ends at the first. A member is known if the shape
//! describes it. It is also known if the decoded command writes it again. What remains may still be an alias, or a
//! field that is not serialized, so a trial decides.

use super::defaults::span;
use super::json::{self, Reader};
use super::schema::{Schema, Type};
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ops::Range;
use std::panic::{self, AssertUnwindSafe};
use twox_hash::XxHash3_64;

/// The most names that are tried in one command, because each trial decodes the whole command.
const TRIALS_MAX: usize = 64;
/// A value that no caller sends.
const STRANGE: &[u8] = br#"["\u0000?"]"#;

/// Decodes a command, and encodes it again as JSON. It returns `None` if that fails or changes nothing.
type RoundTrip<'a> = dyn Fn(&[u8]) -> Option<Vec<u8>> + 'a;

/// The command type of a release.
pub struct UnknownFinder<'a> {
    pub schema: &'a Schema,
    /// Each command follows the name of its service in an array.
    pub is_addressed: bool,
    pub round_trip: &'a RoundTrip<'a>,
}

/// A member of an object that the shape does not describe.
struct Member<'t> {
    /// The path of its object.
    parent: Path,
    /// A hash of its name.
    name: u64,
    key: &'t [u8],
    value: &'t [u8],
    /// Stands before the object that has this member.
    object: Reader<'t>,
}

/// The keys and the indexes that lead to a value.
#[derive(Clone, Copy, Default)]
struct Path {
    hash: u64,
    depth: usize,
}

impl UnknownFinder<'_> {
    /// Returns the key of a member that the type skips. `output` is the round trip of the `text`, if the caller has
    /// it. A command that the shape describes costs no allocation, and runs none of the program's code.
    pub fn find<'t>(&self, text: &'t [u8], output: Option<&[u8]>) -> Option<&'t [u8]> {
        let sent = self.list_undescribed(text).filter(|members| !members.is_empty())?;
        let output = output.map(Cow::from).or_else(|| (self.round_trip)(text).map(Cow::from))?;
        let written = self.list_undescribed(&output)?;
        let objects: BTreeSet<_> = written.iter().map(|member| member.parent.hash).collect();
        let by_path: BTreeSet<_> = written.iter().map(|member| (member.parent.hash, member.name)).collect();
        let by_depth: BTreeSet<_> = written.iter().map(|member| (member.parent.depth, member.name)).collect();
        // Below an alias the output has other paths.
        let is_written = |Member { parent, name, .. }: &Member<'_>| match objects.contains(&parent.hash) {
            true => by_path.contains(&(parent.hash, *name)),
            false => by_depth.contains(&(parent.depth, *name)),
        };
        let mut tried = BTreeSet::new();
        sent.into_iter()
            .filter(|member| !is_written(member))
            .filter(|member| tried.insert(member.key))
            .take(TRIALS_MAX)
            .find(|member| self.is_skipped(member, text, &output))
            .map(|member| member.key)
    }

    /// A struct refuses to get a field twice, whatever it does with the value. A flattened enum reads only the
    /// first member with the name of a variant, so a second trial replaces the value. A third shows that trials
    /// mean something here, which they do not within a JSON value that is never serialized.
    fn is_skipped(&self, member: &Member<'_>, text: &[u8], output: &[u8]) -> bool {
        let has_no_effect = |place: Range<usize>, replacement: &[u8]| {
            let trial = [&text[..place.start], replacement, &text[place.end..]].concat();
            let result = panic::catch_unwind(AssertUnwindSafe(|| (self.round_trip)(&trial))).ok().flatten();
            result.is_some_and(|result| json::hash_content(&result) == json::hash_content(output))
        };
        let value = span(text, member.value);
        has_no_effect(value.end..value.end, &[b",", member.key, b":", STRANGE].concat())
            && has_no_effect(value, STRANGE)
            && member.object.clone().skip().is_ok_and(|object| !has_no_effect(span(text, object), STRANGE))
    }

    fn list_undescribed<'t>(&self, text: &'t [u8]) -> Option<Vec<Member<'t>>> {
        let (mut reader, mut members) = (Reader::new(text), Vec::new());
        let mut collect = |reader: &mut Reader<'t>| {
            self.collect(reader, &self.schema.commands, Path::default(), &mut members)
        };
        let read = if self.is_addressed { reader.each_element(collect) } else { collect(&mut reader) };
        read.ok().map(|()| members)
    }

    /// Reads a value of this type.
    fn collect<'t>(
        &self,
        reader: &mut Reader<'t>,
        part: &Type,
        path: Path,
        members: &mut Vec<Member<'t>>,
    ) -> serde_json::Result<()> {
        let Some(opening @ (b'[' | b'{')) = reader.peek() else { return reader.skip().map(drop) };
        let (object, mut index) = (reader.clone(), 0);
        let part = match self.schema.resolve(part) {
            Type::Option(inner) => self.schema.resolve(inner),
            part => part,
        };
        match part {
            Type::List(element) if matches!(**element, Type::Scalar(_)) => reader.skip().map(drop),
            _ if opening == b'[' => reader.each_element(|reader| {
                index += 1;
                self.collect(reader, part.element(index - 1), path.join(index as u64), members)
            }),
            _ => reader.each_member(|reader, key| {
                let name = json::name(key);
                let hash = XxHash3_64::oneshot(name.as_bytes());
                let content = match part {
                    Type::Map(parts) => Some(&parts[1]),
                    _ => part.fields().and_then(|fields| fields.get(&*name)).map(|field| &field.content),
                };
                if content.is_none() {
                    let value = reader.clone().skip()?;
                    members.push(Member { parent: path, name: hash, key, value, object: object.clone() });
                }
                self.collect(reader, content.unwrap_or(&Type::Any), path.join(hash), members)
            }),
        }
    }
}

impl Path {
    fn join(self, step: u64) -> Path {
        Path { hash: json::chain(self.hash, step), depth: self.depth + 1 }
    }
}
