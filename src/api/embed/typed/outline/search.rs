//! Builds values that a type accepts, by giving it whatever it misses.
//!
//! A *demand* is a complaint about a missing field or element. The search follows every new demand, also
//! one that serde discards. So it needs no knowledge of untagged enums or flattened options, and never
//! has to tell which variant has complained.

use super::complaints;
use super::parts::Part;
use crate::embed::typed::json::{self, Form};
use crate::embed::typed::samples::{STRANGER, quoted_names, scalars};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::panic;

/// Limits the time that a start takes.
const TRIALS_MAX: usize = 100_000;
/// Once a part has a value, the search for another variant's value takes at most this many trials.
const FURTHER_TRIALS_MAX: usize = 1000;
/// Shallow values come first, so that a recursive type gets a small one.
const DEPTHS: [usize; 4] = [1, 2, 4, 10];
/// The tracer cannot try these as well, because it must give the result that earlier releases have recorded.
const MORE_STRINGS: [&str; 6] = [
    "https://example.org/",
    "USD",
    "PT1S",
    "2000-01-01T00:00:00+01:00[+01:00]",
    "2000-01-01 00:00:00.0",
    "2000-01-01 00:00:00.0 +00:00:00",
];

/// How often a type misses each field, or the element at each index.
type Demands = BTreeMap<String, usize>;

/// A whole value, and the path to the part of it that is being examined.
#[derive(Clone, Default)]
pub struct Sample {
    whole: Value,
    pub path: Vec<String>,
    /// Other branches of the search follow these demands.
    ignored: Demands,
}

/// What a type has made of a sample.
#[derive(Default)]
pub struct Trial {
    pub complaints: Vec<String>,
    pub written: Option<Part>,
}

/// What has grown from an object or an array.
#[derive(Default)]
pub struct Growth {
    /// Each of these has all that some variant requires.
    pub complete: Vec<Sample>,
    pub dead_ends: Vec<DeadEnd>,
}

/// The search has found no value for the newest member of this sample.
pub struct DeadEnd {
    pub sample: Sample,
    /// Several variants have demanded the member, and there is a value for some of them.
    pub is_partial: bool,
}

pub struct Search {
    decode: fn(&Value) -> Trial,
    round_trip: fn(&Value) -> Option<Vec<u8>>,
    trials: usize,
    limit: usize,
    /// The guess that has last worked for a part, by its name and its answer to [`STRANGER`].
    hints: BTreeMap<(Option<String>, Vec<String>), Value>,
}

/// The values that have been found for a part.
#[derive(Default)]
struct Values {
    samples: Vec<Sample>,
    /// The demands after each value. A value with the same outcome serves the same variants.
    outcomes: BTreeSet<Vec<Option<String>>>,
    /// How many variants have accepted one of the values.
    served: usize,
}

impl Sample {
    pub fn part(&self) -> &Value {
        self.path.iter().fold(&self.whole, |part, step| match step.parse::<usize>() {
            Ok(at) if part.is_array() => &part[at],
            _ => &part[step],
        })
    }

    pub fn with(&self, part: Value) -> Sample {
        let mut sample = self.clone();
        *sample.part_mut() = part;
        sample
    }

    /// Steps into a member or an element, and makes it null.
    pub fn child(&self, name: &str) -> Sample {
        let mut child = self.clone();
        match (child.part_mut(), name.parse::<usize>()) {
            (Value::Array(elements), Ok(at)) if at < elements.len() => elements[at] = Value::Null,
            (Value::Array(elements), _) => elements.push(Value::Null),
            (object, _) => object[name] = Value::Null,
        }
        child.path.push(name.into());
        child
    }

    pub fn parent(mut self) -> Sample {
        self.path.pop();
        self
    }

    pub fn names(&self) -> impl Iterator<Item = &String> {
        self.part().as_object().into_iter().flat_map(|members| members.keys())
    }

    fn part_mut(&mut self) -> &mut Value {
        self.path.iter().fold(&mut self.whole, |part, step| match step.parse::<usize>() {
            Ok(at) if part.is_array() => &mut part[at],
            _ => &mut part[step],
        })
    }
}

impl Trial {
    pub fn part(&self, sample: &Sample) -> Option<&Part> {
        self.written.as_ref()?.at(&sample.path)
    }

    pub fn count(&self, words: &[&str]) -> usize {
        self.complaints.iter().filter(|complaint| words.iter().any(|words| complaint.contains(words))).count()
    }

    /// The variants that the type has expected in place of [`STRANGER`].
    pub fn variants(&self) -> BTreeSet<String> {
        let kind = format!("unknown variant `{STRANGER}`");
        self.complaints.iter().flat_map(|complaint| quoted_names(complaint, &kind)).collect()
    }

    fn outcome(&self) -> Vec<Option<String>> {
        let demand = |complaint: &String| {
            if let Some(rest) = complaint.strip_prefix("missing field `") {
                return Some(rest.split_once('`')?.0.into());
            }
            let (length, expected) = complaint.strip_prefix("invalid length ")?.split_once(',')?;
            (expected.contains("tuple") || expected.contains("an array of length")).then(|| length.into())
        };
        self.complaints.iter().map(demand).collect()
    }

    fn demands(&self) -> Demands {
        let mut demands = Demands::new();
        self.outcome().into_iter().flatten().for_each(|name| *demands.entry(name).or_default() += 1);
        demands
    }

    fn new_demands(&self, sample: &Sample) -> Demands {
        without(self.demands(), &sample.ignored)
    }
}

impl Search {
    pub fn of<T: Serialize + DeserializeOwned>() -> Search {
        Search {
            decode: decode::<T>,
            round_trip: round_trip::<T>,
            trials: 0,
            limit: TRIALS_MAX,
            hints: BTreeMap::new(),
        }
    }

    pub fn is_exhausted(&self) -> bool {
        self.trials >= self.limit
    }

    pub fn offer(&mut self, sample: &Sample) -> Trial {
        if self.is_exhausted() {
            return Trial::default();
        }
        self.trials += 1;
        (self.decode)(&sample.whole)
    }

    /// Decodes the whole sample and encodes it again, which fills in what it omits.
    pub fn round_trip(&self, sample: &Sample) -> Option<Vec<u8>> {
        panic::catch_unwind(|| (self.round_trip)(&sample.whole)).ok()?
    }

    /// Finds any value for the part.
    pub fn find_value(&mut self, sample: &Sample) -> Option<Sample> {
        // Few types take both of these, so the demands of a failure are among the ignored ones.
        let ignored = [Value::Null, json!(0.5)]
            .into_iter()
            .flat_map(|part| self.offer(&sample.with(part)).demands())
            .collect();
        self.fill(&Sample { ignored, ..sample.clone() }, 1, None).samples.pop()
    }

    /// Completes an object or an array in every way that the type suggests.
    pub fn explore(&mut self, sample: &Sample) -> Growth {
        let mut growth = Growth::default();
        self.grow(&Sample { ignored: Demands::new(), ..sample.clone() }, usize::MAX, None, &mut growth);
        growth
    }

    /// Stops at `wanted` results. `depth` limits the nesting of the values that this adds.
    fn grow(&mut self, sample: &Sample, wanted: usize, depth: Option<usize>, growth: &mut Growth) {
        let trial = self.offer(sample);
        let demands = trial.new_demands(sample);
        let own = self.locate(sample, demands.clone());
        let mut enclosing = without(demands, &own);
        if *sample.part() == json!([]) {
            // A tagged enum misses its tag in an array, too, which is no sign that it has taken the array.
            enclosing = without(enclosing.clone(), &self.locate(&sample.with(json!({})), enclosing));
        }
        if trial.part(sample).is_some() || !enclosing.is_empty() {
            growth.complete.push(Sample { ignored: without(trial.demands(), &enclosing), ..sample.clone() });
        }
        for (name, count) in own {
            let (found, mut child) = (growth.complete.len(), sample.child(&name));
            if found >= wanted {
                return;
            }
            child.ignored = without(trial.demands(), &[(name, count)].into());
            let Values { samples, served, .. } = self.fill(&child, count, depth);
            if served < count {
                growth.dead_ends.push(DeadEnd { sample: child.clone().parent(), is_partial: served > 0 });
            }
            for value in samples {
                self.grow(&value.parent(), wanted, depth, growth);
            }
            // The member may be a tag whose first variant is recursive, or needs an unknown format.
            if growth.complete.len() == found {
                for tag in self.other_tags(&child) {
                    if growth.complete.len() == found {
                        self.grow(&tag, wanted, depth, growth);
                    }
                }
            }
        }
    }

    /// Keeps the demands that are about this part. A demand names no place, but it ends once the part has
    /// that child.
    fn locate(&mut self, sample: &Sample, mut demands: Demands) -> Demands {
        demands.retain(|name, count| {
            if let Some(length) = sample.part().as_array().map(Vec::len) {
                let too_long = ["trailing", "in sequence"];
                return *name == length.to_string()
                    && self.offer(&sample.child(name)).count(&too_long)
                        <= self.offer(sample).count(&too_long);
            }
            if sample.part().get(name).is_some() {
                return false;
            }
            // A map fails alike at any name, and a strict struct answers a stranger with the names that it has.
            let [before, after] = [STRANGER, name.as_str()].map(|child| {
                self.offer(&sample.child(child)).count(&[&format!("`{name}`"), &format!("\"{name}\"")])
            });
            *count = before.saturating_sub(after).min(*count);
            *count > 0
        });
        demands
    }

    /// Returns the parent with each variant in this member that makes it demand something else.
    fn other_tags(&mut self, member: &Sample) -> Vec<Sample> {
        let (variants, mut seen) = (self.offer(&member.with(STRANGER.into())).variants(), BTreeSet::new());
        let is_unlike = |object: &Sample| {
            let next = self.offer(object).new_demands(object).pop_first();
            seen.insert(next.map(|(name, _)| (self.offer(&object.child(&name)).complaints, name)))
        };
        variants.into_iter().map(|name| member.with(name.into()).parent()).filter(is_unlike).skip(1).collect()
    }

    /// Finds values for a part that `wanted` variants demand.
    fn fill(&mut self, sample: &Sample, wanted: usize, depth: Option<usize>) -> Values {
        let (limit, mut values) = (self.limit, Values::default());
        let stranger = self.offer(&sample.with(STRANGER.into()));
        let (variants, empty) = (stranger.variants(), sample.with(json!({})));
        // This returns whether to stop. It lowers the limit, so that nested searches end as well.
        let mut keep = |this: &mut Self, value: Sample| {
            let trial = this.offer(&value);
            let is_taken =
                trial.part(&value).is_some() || trial.written.is_some() && trial.complaints.is_empty();
            let served = trial.new_demands(&value).values().sum::<usize>() + usize::from(is_taken);
            if served > 0 && values.outcomes.insert(trial.outcome()) {
                values.served += served;
                values.samples.push(value);
                let further = if values.served < wanted { FURTHER_TRIALS_MAX } else { 0 };
                this.limit = this.limit.min(this.trials + further);
            }
            this.is_exhausted()
        };
        let key = (sample.path.last().cloned(), stranger.complaints.clone());
        let hint = self.hints.get(&key).cloned();
        let mut simple =
            hint.into_iter().chain(variants.iter().map(|name| json!(name))).chain(guesses(&stranger));
        let depths = depth.as_ref().map_or(&DEPTHS[..], std::slice::from_ref);
        let _ = simple.any(|guess| keep(self, sample.with(guess)))
            || depths.iter().filter_map(|depth| depth.checked_sub(1)).any(|depth| {
                [json!({}), json!([])].into_iter().any(|start| {
                    let mut growth = Growth::default();
                    self.grow(&sample.with(start), wanted, Some(depth), &mut growth);
                    growth.complete.into_iter().any(|value| keep(self, value))
                }) || variants.iter().any(|name| {
                    let payloads = self.fill(&empty.child(name), 1, Some(depth)).samples;
                    payloads.into_iter().any(|payload| keep(self, payload.parent()))
                })
            })
            || number_tuples().any(|guess| keep(self, sample.with(guess)));
        self.limit = limit;
        let is_guess = |part: &&Value| part.is_string() || number_tuples().any(|tuple| tuple == **part);
        self.hints.extend(
            values.samples.first().map(Sample::part).filter(is_guess).map(|part| (key, part.clone())),
        );
        values
    }
}

/// The scalars that are worth a trial, after this answer to [`STRANGER`].
pub fn guesses(stranger: &Trial) -> impl Iterator<Item = Value> + use<> {
    let takes_no_string = matches!(&stranger.complaints[..], [only] if only.starts_with("invalid type: string"))
        && stranger.written.is_none();
    let all = scalars().chain([json!(0.5)]).chain(MORE_STRINGS.map(Value::from));
    all.filter(move |guess| !(guess.is_array() || guess.is_string() && takes_no_string))
}

/// Dates and times that are tuples of numbers make no demands, because they have errors of their own.
pub fn number_tuples() -> impl Iterator<Item = Value> {
    (2..10).map(|length| vec![1; length].into())
}

fn without(mut demands: Demands, others: &Demands) -> Demands {
    demands.retain(|name, count| {
        *count = count.saturating_sub(others.get(name).copied().unwrap_or_default());
        *count > 0
    });
    demands
}

fn round_trip<T: Serialize + DeserializeOwned>(value: &Value) -> Option<Vec<u8>> {
    let decoded = serde_json::from_str::<T>(&value.to_string()).ok()?;
    json::encode(&decoded, Form::Exact).or_else(|_| json::encode(&decoded, Form::Extended)).ok()
}

fn decode<T: Serialize + DeserializeOwned>(value: &Value) -> Trial {
    let mut complaints = complaints::discarded::<T>(value);
    // A type's own code may panic on a value that no caller would send.
    let written = panic::catch_unwind(|| Part::of(&serde_json::from_str::<T>(&value.to_string())?)).ok();
    if let Some(Err(error)) = &written {
        complaints.extend(error.to_string().split(" at line ").next().map(String::from));
    }
    Trial { complaints, written: written.and_then(Result::ok) }
}
