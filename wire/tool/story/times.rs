//! The end of a story: how long each step took.

use super::{StoryScope, Subject};
use crate::explain::{Event, Interpreter, Occurrence, Step};
use crate::facts::EntryId;
use crate::text::{RelativeTime, TextBuffer};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use wire::Ballot;

/// When the subject of a story first took each step.
#[derive(Default)]
pub struct StepTimes {
    /// Whether any step was about the subject itself, unlike an election.
    pub is_about_subject: bool,
    /// By the first entry of a session: how long its client had asked for a leader.
    waits: BTreeMap<EntryId, i128>,
    submitted: BTreeMap<EntryId, i128>,
    proposals: BTreeMap<(u64, Ballot), Proposal>,
    acknowledged: BTreeMap<EntryId, i128>,
    /// By learner.
    delivered: BTreeMap<u16, i128>,
    first_repair: Option<i128>,
    /// The instances that have decided a batch without any entry of the subject.
    pub abandoned: BTreeSet<u64>,
}

#[derive(Default)]
struct Proposal {
    /// Empty unless the capture has the whole batch.
    entries: Rc<[EntryId]>,
    proposed: Option<i128>,
    decided: Option<i128>,
}

impl StepTimes {
    pub fn note(&mut self, event: &Event, interpreter: &Interpreter, scope: &StoryScope) {
        let (time_ns, sender) = (event.time_ns, event.sender.map_or(0, |sender| sender.id));
        self.is_about_subject |= match event.step {
            Step::Delivered { .. } | Step::Lost { .. } => false,
            Step::Statement { .. } => true,
            _ => event.step.range().is_some(),
        };
        match event.step {
            Step::Question { session } => {
                let entry = (sender, session, 0);
                if let Occurrence::Retry { lasted_ns, .. } = event.occurrence
                    && scope.entries.contains(&entry)
                    && !self.submitted.contains_key(&entry)
                {
                    self.waits.insert(entry, lasted_ns);
                }
            }
            Step::Submit { session, entries, .. } => {
                self.submitted.entry((sender, session, entries.first)).or_insert(time_ns);
            }
            Step::Accept { instances, ballot, .. } | Step::Decided { instances, ballot, .. } => {
                let proposal = self.proposals.entry((instances.first, ballot)).or_default();
                if let Some(batch) = interpreter.batch(instances.first, ballot) {
                    proposal.entries = batch.entries.clone();
                    let has_subject = batch.entries.iter().any(|entry| scope.entries.contains(entry));
                    if matches!(event.step, Step::Decided { .. }) && batch.digest.is_some() && !has_subject {
                        self.abandoned.insert(instances.first);
                    }
                }
                match event.step {
                    Step::Accept { .. } => proposal.proposed.get_or_insert(time_ns),
                    _ => proposal.decided.get_or_insert(time_ns),
                };
            }
            Step::Acknowledged { client, session, entries, .. } => {
                for entry in scope.entries.range((client, session, 0)..(client, session, entries.until)) {
                    self.acknowledged.entry(*entry).or_insert(time_ns);
                }
            }
            Step::Delivered { instances }
                if scope.instances.last().is_some_and(|last| *last < instances.until) =>
            {
                self.delivered.entry(sender).or_insert(time_ns);
            }
            Step::Learn { .. } => self.first_repair = self.first_repair.or(Some(time_ns)),
            _ => {}
        }
    }

    /// When the subject was submitted, proposed, decided and acknowledged. If it has several entries, the
    /// first submit and 2a count, and the last decision and ack.
    fn steps(&self, subject: Subject, scope: &StoryScope) -> [Option<i128>; 4] {
        let decided = || self.proposals.values().filter(|proposal| proposal.decided.is_some());
        // Of an instance, only the decided batch counts. The others need not be acknowledged.
        let chosen = decided().min_by_key(|proposal| proposal.decided);
        let chosen = chosen.filter(|_| matches!(subject, Subject::Instance(_)));
        let entries: Vec<EntryId> = match chosen {
            Some(chosen) => chosen.entries.to_vec(),
            None => scope.entries.iter().copied().collect(),
        };
        let decision_of =
            |entry| decided().filter(|one| one.entries.contains(entry)).filter_map(|one| one.decided).min();
        // An instance may also have had proposals of other values.
        let same = self.proposals.values().filter(|one| match (chosen, subject) {
            (Some(chosen), _) => chosen.entries == one.entries,
            (None, Subject::Instance(_)) => true,
            (None, _) => one.entries.iter().any(|entry| scope.entries.contains(entry)),
        });
        [
            entries.iter().filter_map(|entry| self.submitted.get(entry)).min().copied(),
            same.filter_map(|proposal| proposal.proposed).min(),
            chosen.map_or_else(|| last_of_all(entries.iter().map(decision_of)), |chosen| chosen.decided),
            last_of_all(entries.iter().map(|entry| self.acknowledged.get(entry).copied())),
        ]
    }

    pub fn write(&self, to: &mut TextBuffer, subject: Subject, scope: &StoryScope) {
        let [submitted, proposed, quorum, acknowledged] = self.steps(subject, scope);
        let names = match subject {
            Subject::Text(_) | Subject::Value { .. } if scope.entries.len() > 1 => {
                ["first submit", "first 2a", "decision of all", "ack of all"]
            }
            _ => ["submit", "2a", "decision", "ack"],
        };
        let steps =
            [(names[0], submitted), (names[1], proposed), (names[2], quorum), (names[3], acknowledged)];
        writeln!(to, "Where the time went:");
        for ((client, ..), wait_ns) in &self.waits {
            writeln!(to, "{:12} s  C{client} asked for a leader before it submitted", RelativeTime(*wait_ns));
        }
        // Only a batch shows which entries an instance has.
        let matched =
            if let Subject::Instance(_) = subject { [names[0], names[3]] } else { [names[1], names[2]] };
        let mut step = |(from, since): (&str, Option<i128>), (until, at): (&str, Option<i128>)| {
            let lacking = if since.is_none() { from } else { until };
            let lack = match scope.is_cut && matched.contains(&lacking) {
                true => "has cut the batch that would identify the",
                false => "shows no",
            };
            match since.zip(at) {
                Some((since, at)) => writeln!(to, "{:12} s  {from} → {until}", RelativeTime(at - since)),
                None => writeln!(to, "{:>12}    {from} → {until}: the capture {lack} {lacking}", "?"),
            }
        };
        if !self.abandoned.is_empty() && self.abandoned == scope.instances && quorum.is_none() {
            return step(steps[0], steps[1]);
        }
        steps.windows(2).for_each(|pair| step(pair[0], pair[1]));
        step(steps[0], steps[3]);
        for (learner, at) in &self.delivered {
            step(steps[2], (&format!("L{learner} reports delivery (an upper bound)"), Some(*at)));
        }
        if let Some(repair) = self.first_repair {
            step(steps[2], ("first repair", Some(repair)));
        }
    }
}

/// The latest of the times, unless one is missing or there are none.
fn last_of_all(times: impl Iterator<Item = Option<i128>>) -> Option<i128> {
    let times: Option<Vec<i128>> = times.collect();
    times?.into_iter().max()
}
