//! Finds where two encoded values differ, so that a refusal can name the path and both values.

use super::json::{self, Reader};
use super::schema::{Schema, Type};
use std::collections::{BTreeMap, VecDeque};

/// A message quotes this many characters of a value.
const QUOTED_MAX: usize = 48;

pub struct Difference {
    /// Such as `.orders[2].fee`.
    pub path: String,
    pub before: String,
    pub now: String,
}

/// Ignores the fields that `before` or the schema lacks, and any order that the schema does not vouch for.
pub fn find(schema: &Schema, root: &Type, values: [&[u8]; 2]) -> Option<Difference> {
    DifferenceFinder { schema, is_custom: false, suspect: None }.compare(root, values)
}

/// For values that are known to differ in a field with this name, where any difference counts.
pub fn find_in_field(name: &str, values: [&[u8]; 2]) -> Option<Difference> {
    DifferenceFinder { schema: &Schema::default(), is_custom: false, suspect: Some(name) }
        .compare(&Type::Any, values)
}

pub fn quote(value: &[u8]) -> String {
    let text = String::from_utf8_lossy(value);
    match text.char_indices().nth(QUOTED_MAX) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.into(),
    }
}

impl Difference {
    fn of([before, now]: [&[u8]; 2]) -> Difference {
        Difference { path: String::new(), before: quote(before), now: quote(now) }
    }

    fn below(self, step: String) -> Difference {
        Difference { path: step + &self.path, ..self }
    }
}

#[derive(Clone, Copy)]
struct DifferenceFinder<'a> {
    schema: &'a Schema,
    /// See [`Schema::is_custom`].
    is_custom: bool,
    suspect: Option<&'a str>,
}

impl DifferenceFinder<'_> {
    fn compare(mut self, part: &Type, values @ [before, now]: [&[u8]; 2]) -> Option<Difference> {
        self.is_custom |= self.schema.is_custom(part);
        match (self.schema.resolve(part), before.first(), now.first()) {
            _ if before == now => None,
            (Type::Option(inner), ..) if !matches!(self.schema.resolve(inner), Type::Option(_)) => {
                self.compare(inner, values)
            }
            (part, Some(b'['), Some(b'[')) => self.compare_arrays(part, values),
            (part, Some(b'{'), Some(b'{')) => self.compare_objects(part, values),
            (_, Some(b'"'), Some(b'"')) => {
                let [before, now] = values.map(json::name);
                (json::unsigned_zero(&before) != json::unsigned_zero(&now)).then(|| Difference::of(values))
            }
            _ => Some(Difference::of(values)),
        }
    }

    fn compare_arrays(self, part: &Type, values: [&[u8]; 2]) -> Option<Difference> {
        let [before, now] = values.map(|text| Reader::new(text).elements().unwrap_or_default());
        if before.len() != now.len() {
            return Some(Difference::of(values));
        }
        let compare = |at: usize, other: usize| {
            Some(self.compare(part.element(at), [before[at], now[other]])?.below(format!("[{at}]")))
        };
        let in_place = (0..now.len()).find_map(|at| compare(at, at))?;
        if matches!(part, Type::Tuple(_)) || matches!(part, Type::List(_)) && !self.is_custom {
            return Some(in_place);
        }
        // In this order, the search for a partner usually ends at the first candidate.
        let [places, mut partners] = [&before, &now].map(|elements| {
            let mut places = Vec::from_iter(0..elements.len());
            places.sort_by_cached_key(|at| json::hash_content(elements[*at]));
            VecDeque::from(places)
        });
        let single = places.into_iter().find(|at| {
            let partner = partners.iter().position(|other| compare(*at, *other).is_none());
            partner.and_then(|partner| partners.remove(partner)).is_none()
        })?;
        let likeness =
            |other: &usize| before[single].iter().zip(now[*other]).take_while(|(a, b)| a == b).count();
        compare(single, partners.into_iter().max_by_key(likeness)?)
    }

    fn compare_objects(self, part: &Type, values: [&[u8]; 2]) -> Option<Difference> {
        let [before, now] = values.map(|text| {
            let members = Reader::new(text).members().unwrap_or_default();
            BTreeMap::from_iter(members.into_iter().map(|(key, value)| (json::name(key), value)))
        });
        let changed = before.iter().find_map(|(name, value)| {
            let values = [*value, now.get(name).copied().unwrap_or(b"null")];
            let content = match part {
                Type::Map(parts) => return Some(self.compare(&parts[1], values)?.below(format!("[{name}]"))),
                _ if part.is_opaque() || part.fields().is_none() => &Type::Any,
                _ => &part.live_field(name)?.content,
            };
            let is_suspect = self.suspect == Some(name) && values[0] != values[1];
            let found = self.compare(content, values).or_else(|| is_suspect.then(|| Difference::of(values)));
            Some(found?.below(format!(".{name}")))
        });
        let is_map = matches!(part, Type::Map(_));
        changed.or_else(|| (is_map && before.len() != now.len()).then(|| Difference::of(values)))
    }
}
