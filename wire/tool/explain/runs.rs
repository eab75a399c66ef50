//! The steps that share a line. Under loss they come out of order, and some never come.

use super::step::{Evidence, Numbers, SentPacket, Step};
use super::values::Contents;
use std::fmt;
use std::rc::Rc;
use wire::Range;

/// How many runs a line holds.
const RUNS_MAX: usize = 512;

/// Steps of one sort. There is at least one, their ranges ascend, and a gap separates each from the next.
#[derive(PartialEq, Eq)]
pub struct Runs(Vec<Step>);

impl Runs {
    pub fn of(step: Step) -> Runs {
        Runs(vec![step])
    }

    pub fn first(&self) -> &Step {
        &self.0[0]
    }

    /// Whether a run has one of these numbers.
    pub fn meets(&self, range: Range) -> bool {
        let at = self.0.partition_point(|run| range_of(run).until <= range.first);
        self.0.get(at).is_some_and(|run| range_of(run).first < range.until)
    }

    /// Whether there are runs on both sides of this step, or one at its place.
    pub fn surrounds(&self, step: &Step) -> bool {
        let (span, range) = (self.span(), range_of(step));
        span.first <= range.first && range.until <= span.until
    }

    pub fn span(&self) -> Range {
        Range::new(range_of(self.first()).first, range_of(&self.0[self.0.len() - 1]).until)
    }

    /// Takes in a step if it belongs to the same stream, catch-up or outage.
    pub fn insert(&mut self, step: &Step) -> bool {
        let range = range_of(step);
        let at = self.0.partition_point(|run| range_of(run).first <= range.first);
        let belongs = match (at.checked_sub(1).map(|before| &self.0[before]), self.0.get(at)) {
            (Some(before), None) => is_open(before) && has_stream(step),
            (None, Some(after)) => is_open(step) && has_stream(after),
            _ => has_stream(step),
        };
        let is_new = matches!(step, Step::Request { .. } | Step::Learn { .. } | Step::Lost { .. })
            || !self.meets(range);
        if !(belongs && is_new && are_alike(self.first(), step) && self.0.len() < RUNS_MAX) {
            return false;
        }
        self.0.insert(at, step.clone());
        let touches = |runs: &[Step], at: usize| {
            runs.get(at + 1).is_some_and(|next| range_of(next).first <= range_of(&runs[at]).until)
        };
        let at = if at > 0 && touches(&self.0, at - 1) { at - 1 } else { at };
        while touches(&self.0, at) {
            let next = self.0.remove(at + 1);
            absorb(&mut self.0[at], &next);
        }
        true
    }
}

/// The numbers of a step. One without any counts as an empty range.
fn range_of(step: &Step) -> Range {
    step.range().unwrap_or_default()
}

/// Whether one line can state both.
fn are_alike(one: &Step, other: &Step) -> bool {
    match (one, other) {
        (Step::Submit { session, .. }, Step::Submit { session: other, .. })
        | (Step::Acknowledged { session, .. }, Step::Acknowledged { session: other, .. }) => session == other,
        (Step::Accept { ballot, earlier, .. }, Step::Accept { ballot: other, earlier: vote, .. }) => {
            (ballot, earlier) == (other, vote)
        }
        (Step::Accepted { ballot, .. }, Step::Accepted { ballot: other, .. }) => ballot == other,
        (Step::Decided { evidence, .. }, Step::Decided { evidence: further, .. }) => {
            one.contents().is_some() == other.contents().is_some()
                && match (evidence, further) {
                    (Evidence::Votes { is_repeat, .. }, Evidence::Votes { is_repeat: other, .. }) => {
                        is_repeat == other
                    }
                    _ => evidence == further,
                }
        }
        (Step::Request { verb, remark, .. }, Step::Request { verb: other, remark: words, .. }) => {
            (verb, remark) == (other, words)
        }
        (Step::Lost { packet, .. }, Step::Lost { packet: other, .. }) => {
            let SentPacket { time_ns, sequence, range, .. } = *packet;
            *packet == SentPacket { time_ns, sequence, range, ..*other }
        }
        (Step::Learn { .. }, Step::Learn { .. }) | (Step::Delivered { .. }, Step::Delivered { .. }) => true,
        _ => false,
    }
}

/// Whether later numbers may share the line of this step. A batch with only a few values keeps its own.
fn is_open(step: &Step) -> bool {
    match step {
        Step::Accepted { is_open, .. } => *is_open,
        Step::Learn { contents, .. } => contents.has_room(),
        _ => step.contents().is_none_or(|contents| contents.is_open),
    }
}

/// Whether a step may go on from an open one. An entry of the log itself is no part of a stream.
fn has_stream(step: &Step) -> bool {
    matches!(step, Step::Learn { .. }) || step.contents().is_none_or(|contents| contents.has_stream)
}

/// Makes a step stand for a like one too, which begins no earlier.
fn absorb(step: &mut Step, next: &Step) {
    let (own, added) = (range_of(step), range_of(next));
    let joined = Range::new(own.first, own.until.max(added.until));
    let append = |contents: &mut Rc<Contents>| match next.contents() {
        Some(further) if added.until > own.until => Rc::make_mut(contents).append(further),
        _ => {}
    };
    match (step, next) {
        (
            Step::Submit { entries: range, contents, .. }
            | Step::Accept { instances: range, contents, .. }
            | Step::Learn { instances: range, contents },
            _,
        ) => {
            *range = joined;
            append(contents);
        }
        (Step::Acknowledged { entries, contents, .. }, _) => {
            (*entries, *contents) = (joined, contents.take().filter(|_| next.contents().is_some()));
            contents.iter_mut().for_each(append);
        }
        (Step::Accepted { instances, is_open, .. }, Step::Accepted { is_open: is_next_open, .. }) => {
            (*instances, *is_open) = (joined, *is_next_open);
        }
        (Step::Decided { instances, evidence, contents, .. }, Step::Decided { evidence: further, .. }) => {
            if evidence != further
                && let Evidence::Votes { majority, .. } = evidence
            {
                *majority = None;
            }
            *instances = joined;
            contents.iter_mut().for_each(append);
        }
        (Step::Request { instances, .. } | Step::Delivered { instances }, _) => *instances = joined,
        (Step::Lost { packet, at }, Step::Lost { at: further, .. }) => {
            packet.range = packet.range.map(|_| joined);
            further.iter().for_each(|(process, count)| *at.entry(*process).or_default() += count);
        }
        _ => unreachable!("only like steps share a line"),
    }
}

impl fmt::Display for Runs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut all = self.first().clone();
        self.0[1..].iter().for_each(|run| absorb(&mut all, run));
        all.write(f, Numbers(&self.0.iter().map(range_of).collect::<Vec<_>>()))
    }
}
