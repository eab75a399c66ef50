//! Prints the end of a story: how long each step took, and what the captures do not show.

use super::{Proposed, Teller};
use crate::facts::EntryId;
use crate::story::Subject;
use crate::text::{RelativeTime, TextBuffer};
use std::collections::BTreeSet;

impl Teller<'_> {
    /// Returns the story and its summary.
    pub fn finish(self, captures: usize) -> String {
        let mut to = self.lines.text();
        if to.0.is_empty() {
            match self.subject {
                Subject::Instance(instance) => {
                    writeln!(to, "nothing about instance {instance} is in the capture")
                }
                Subject::Value { client, number } => {
                    writeln!(to, "nothing about entry {number} of client {client} is in the capture");
                }
            }
            self.tell_cut(&mut to);
            return to.0;
        }
        writeln!(to);
        self.tell_places(&mut to);
        for (count, what) in [
            (self.resubmitted, "submitted again"),
            (self.retransmitted, "proposed again in the same ballot"),
            (self.repeated_votes, "votes repeated by later 2b, not shown"),
            (self.again, "packets captured more than once, shown once"),
        ] {
            if count > 0 {
                writeln!(to, "{count} × {what}");
            }
        }
        self.tell_cut(&mut to);
        self.tell_times(&mut to);
        if captures > 1 {
            writeln!(to, "Times of several captures: how far their clocks differ is in them.");
        }
        to.0
    }

    /// Prints the instances and entries that contain a value.
    fn tell_places(&self, to: &mut TextBuffer) {
        let Subject::Value { client, number } = self.subject else { return };
        let instances = listed(&self.found.instances);
        let place = match self.found.instances.len() {
            0 => "in no instance that the capture shows".into(),
            1 => format!("in instance {instances}"),
            _ => format!("in instances {instances}; each entry counts where it comes first in its turn"),
        };
        writeln!(to, "Client {client}, entry {number}: {place}");
        let starts: BTreeSet<u64> = self.found.entries.iter().map(|(_, start, _)| *start).collect();
        let entries = self.found.entries.len();
        if starts.len() > 1 {
            writeln!(to, "Client {client} was started {} times: each start numbers anew", starts.len());
        } else if entries > 1 {
            writeln!(to, "Its last value goes on: it takes {entries} entries");
        }
    }

    fn tell_cut(&self, to: &mut TextBuffer) {
        if self.found.cut > 0 {
            writeln!(
                to,
                "{} × a packet cut off by the captures: what it carries is not told; record packets whole (tcpdump -s 0, \
                 --trace-snap 0)",
                self.found.cut
            );
        }
    }

    /// When the value was submitted, proposed, decided and acknowledged, as far as the captures
    /// show it. If it spans several entries, the first submit and 2a count, and the last of the
    /// required votes and acks.
    fn steps(&self) -> [Option<i128>; 4] {
        let with_quorum = self.proposed.values().filter(|proposed| proposed.quorum.is_some());
        let chosen = with_quorum.clone().min_by_key(|proposed| proposed.quorum);
        // Of an instance, only the decided proposal counts. The others need not be acknowledged.
        let chosen =
            chosen.filter(|chosen| matches!(self.subject, Subject::Instance(_)) && chosen.entries.is_some());
        let entries: Vec<EntryId> = match chosen {
            Some(chosen) => chosen.entries.clone().unwrap_or_default(),
            None => self.found.entries.iter().copied().collect(),
        };
        let decided_at = |id: &EntryId| {
            let its = with_quorum
                .clone()
                .filter(|proposed| proposed.entries.iter().flatten().any(|entry| entry == id));
            its.filter_map(|proposed| proposed.quorum).min()
        };
        let submitted = entries.iter().filter_map(|id| self.submitted.get(id)).min().copied();
        let proposals = self.proposed.values();
        let same = |proposed: &&Proposed| chosen.is_none_or(|chosen| chosen.entries == proposed.entries);
        let proposed = proposals.filter(same).filter_map(|proposed| proposed.at).min();
        let decided = match self.subject {
            Subject::Instance(_) => with_quorum.clone().filter_map(|proposed| proposed.quorum).min(),
            Subject::Value { .. } => last_of_all(entries.iter().map(decided_at)),
        };
        let acknowledged = last_of_all(entries.iter().map(|id| self.acknowledged.get(id).copied()));
        [submitted, proposed, decided, acknowledged]
    }

    fn tell_times(&self, to: &mut TextBuffer) {
        let [submitted, proposed, quorum, acknowledged] = self.steps();
        let names = match self.subject {
            Subject::Value { .. } if self.found.entries.len() > 1 => {
                ["first submit", "first 2a", "votes of a majority for all", "ack of all"]
            }
            _ => ["submit", "2a", "votes of a majority", "ack"],
        };
        let steps =
            [(names[0], submitted), (names[1], proposed), (names[2], quorum), (names[3], acknowledged)];
        writeln!(to, "Where the time went:");
        for pair in steps.windows(2) {
            step(to, pair[0], pair[1]);
        }
        step(to, steps[0], steps[3]);
        for (learner, at) in &self.delivered {
            step(to, steps[2], (&format!("delivered, says L{learner} when it reports"), Some(*at)));
        }
        if let Some(repair) = self.first_repair {
            step(to, steps[2], ("first repair", Some(repair)));
        }
        if self.found.acceptors == 0 {
            writeln!(to, "  No 1b or 2b tells how many acceptors there are, so no majority can be seen");
        }
    }
}

fn step(to: &mut TextBuffer, (from, since): (&str, Option<i128>), (until, at): (&str, Option<i128>)) {
    match (since, at) {
        (Some(since), Some(at)) => {
            writeln!(to, "{:12} s  {from} → {until}", RelativeTime(at - since))
        }
        (None, _) => writeln!(to, "{:>12}    {from} → {until}: the capture shows no {from}", "?"),
        (_, None) => writeln!(to, "{:>12}    {from} → {until}: the capture shows no {until}", "?"),
    }
}

/// The latest of the times, unless one is missing or there are none.
fn last_of_all(times: impl Iterator<Item = Option<i128>>) -> Option<i128> {
    let times: Option<Vec<i128>> = times.collect();
    times?.into_iter().max()
}

/// `7, 8, [20..31)`: three or more consecutive instances become a range.
fn listed(instances: &BTreeSet<u64>) -> String {
    let mut runs: Vec<(u64, u64)> = Vec::new();
    for instance in instances {
        match runs.last_mut() {
            Some((_, last)) if *last + 1 == *instance => *last = *instance,
            _ => runs.push((*instance, *instance)),
        }
    }
    let told = runs.into_iter().map(|(first, last)| match last - first {
        0 => first.to_string(),
        1 => format!("{first}, {last}"),
        _ => format!("[{first}..{})", u128::from(last) + 1),
    });
    told.collect::<Vec<_>>().join(", ")
}
