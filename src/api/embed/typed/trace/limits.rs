//! Measures which integers, and which lengths of a string, a validating type accepts.
//!
//! A replica cannot decode a value that its own type refuses. So the shape records these limits, and
//! a release that widens one refuses the new values until its shape is the active one. The search
//! assumes that the accepted values form one range. If they do not, that only affects which calls
//! are refused during a deploy, and never how a decided command is read.

use super::{PathStep, Tracer, Type, extended};
use crate::embed::typed::schema::Limits;
use serde_json::Value;

/// Limits beyond this count as none, because one that follows the clock would differ between runs.
const INTEGER_MAX: i64 = 1_000_000_000;
const LENGTH_MAX: i64 = 1 << 16;
/// A type must accept one of these, from which the search begins.
const STARTS: [i64; 16] = [1, 0, 2, 3, 5, 8, 12, 20, 32, 50, 100, 200, 500, 1000, 2000, 10_000];

/// The scalar within the options and lists of a field.
#[derive(Default)]
struct Leaf {
    is_string: bool,
    lists: usize,
    is_checked: bool,
}

impl Tracer<'_> {
    pub(super) fn find_limits(&mut self) {
        let mut found = Vec::new();
        for (&index, path) in &self.paths {
            for (name, field) in self.types[index].fields().into_iter().flatten() {
                let leaf = self.leaf(&field.content);
                let leaf = leaf.filter(|leaf| leaf.is_checked || self.checked.contains(&index));
                let limits = leaf.and_then(|leaf| self.measure(path, name, &leaf));
                found.extend(limits.map(|limits| (index, name.clone(), limits)));
            }
        }
        for (index, name, limits) in found {
            if let Type::Record(super::Record { fields, .. }) | Type::Choice(fields) = &mut self.types[index]
            {
                fields.entry(name).and_modify(|field| field.limits = Some(limits));
            }
        }
    }

    fn leaf<'a>(&'a self, mut part: &'a Type) -> Option<Leaf> {
        let mut leaf = Leaf::default();
        for _ in 0..super::DEPTH_MAX {
            leaf.is_checked |= matches!(part, Type::Checked(_));
            leaf.lists += usize::from(matches!(part, Type::List(_) | Type::Set(_)));
            part = match part {
                Type::Checked(inner) | Type::Option(inner) | Type::List(inner) | Type::Set(inner) => inner,
                Type::Ref(index) => &self.types[*index],
                Type::Scalar(name) if name == "String" => return Some(Leaf { is_string: true, ..leaf }),
                Type::Scalar(name) if name != "unit" && name.starts_with(['i', 'u']) => return Some(leaf),
                _ => return None,
            };
        }
        None
    }

    fn measure(&self, path: &[PathStep], name: &str, leaf: &Leaf) -> Option<Limits> {
        let step = self.steps.get(&(path.to_vec(), name.into()))?;
        let is_accepted =
            |path: &[PathStep], value| (self.observe)(path, Some(&value)).verdict == Some(Ok(()));
        let accepts = |number: i64| {
            let scalar = if leaf.is_string { "a".repeat(number as usize).into() } else { number.into() };
            let value = (0..leaf.lists).fold(scalar, |inner, _| Value::Array(vec![inner]));
            match (step, self.samples.get(path)) {
                // A struct may check its fields itself.
                (PathStep::Field(_), Some(Value::Object(sample))) if sample.contains_key(name) => {
                    let mut sample = sample.clone();
                    sample.insert(name.into(), value);
                    is_accepted(path, sample.into())
                }
                _ => is_accepted(&extended(path, step.clone()), value),
            }
        };
        let start = STARTS.into_iter().find(|start| accepts(*start))?;
        let ends = if leaf.is_string { [0, LENGTH_MAX] } else { [-INTEGER_MAX, INTEGER_MAX] };
        let [least, most] = ends.map(|end| (!accepts(end)).then(|| last_accepted(start, end, accepts)));
        (least.is_some() || most.is_some()).then_some(Limits { least, most })
    }
}

fn last_accepted(mut accepted: i64, mut refused: i64, accepts: impl Fn(i64) -> bool) -> i64 {
    while accepted.abs_diff(refused) > 1 {
        let middle = accepted.midpoint(refused);
        *(if accepts(middle) { &mut accepted } else { &mut refused }) = middle;
    }
    accepted
}
