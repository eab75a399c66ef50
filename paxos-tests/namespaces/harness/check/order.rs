//! Checks the order in the files that the workload `lines` leaves.
//!
//! For each start S of a client C, the last line of `clientC.S.sent` says how many values it was
//! given, and that of `clientC.S.acked` how many it reported as decided. `clientC.S.done` exists if it
//! exited with status 0. `learnL.S` is what a start of learner L printed.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::fs;
use std::path::Path;

#[cfg(test)]
mod tests;

/// The value with this number of a session `cC-S`. Every 250th needs several packets.
pub fn value(session: &str, number: u64) -> String {
    let tail = if number.is_multiple_of(250) { format!(" {}", "x".repeat(4000)) } else { String::new() };
    format!("{session}-{number:08}{tail}\n")
}

/// What a fault that stays excuses. The lines of its bursts are ignored as well.
#[derive(Clone, Copy)]
pub struct Lasting {
    /// This learner may be behind at the end.
    pub struck_learner: Option<u16>,
}

#[derive(Default)]
pub struct Verdict {
    /// The first of each kind, and how many there are. The kind `incomplete` means missing files.
    violations: BTreeMap<&'static str, (String, u64)>,
    sent: u64,
    pub acknowledged: u64,
    delivered: u64,
}

impl Verdict {
    pub fn is_ok(&self) -> bool {
        self.violations.is_empty()
    }

    fn add(&mut self, kind: &'static str, text: String) {
        self.violations.entry(kind).or_insert((text, 0)).1 += 1;
    }

    /// Checks that an output has the values of each session once and in order, and nothing else.
    fn check_values(&mut self, name: &str, output: &[u8], mut sessions: BTreeMap<String, Session>) {
        let mut delivered = 0;
        for (at, line) in (1..).zip(String::from_utf8_lossy(output).split_inclusive('\n')) {
            let place = || format!("{name}, line {at}: {}", excerpt(line.as_bytes()));
            let parsed = line.split([' ', '\n']).next().and_then(|word| {
                let (id, number) = word.rsplit_once('-')?;
                let (number, session) = (number.parse().ok()?, sessions.get_mut(id)?);
                ((1..=session.sent).contains(&number) && line == value(id, number))
                    .then_some((session, number))
            });
            match parsed {
                None => self.add("invented", place()),
                Some((session, number)) if number > session.top => {
                    session.missing.extend(session.top + 1..number);
                    session.top = number;
                    delivered += 1;
                }
                Some((session, number)) => {
                    self.add(if session.missing.remove(&number) { "order" } else { "duplicate" }, place());
                }
            }
        }
        for (id, session) in sessions {
            for number in &session.missing {
                self.add("gap", format!("{name} lacks value {number} of {id}, and has a later one"));
            }
            let first_absent = session.missing.first().copied().unwrap_or(session.top + 1);
            if first_absent <= session.acknowledged {
                self.add("lost", format!("{name} lacks the acknowledged value {first_absent} of {id}"));
            }
        }
        self.delivered = self.delivered.max(delivered);
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (kind, (first, count)) in &self.violations {
            writeln!(f, "violation: {kind}: {count} times; {first}")?;
        }
        let Verdict { sent, acknowledged, delivered, .. } = self;
        let result = if self.is_ok() { "ok" } else { "FAILED" };
        write!(f, "order {result}: {sent} sent, {acknowledged} acknowledged, {delivered} delivered")
    }
}

#[derive(Clone, Default)]
struct Session {
    sent: u64,
    acknowledged: u64,
    /// The highest number in the output so far, and the lower ones that have not come.
    top: u64,
    missing: BTreeSet<u64>,
}

pub fn check(directory: &Path, lasting: Option<Lasting>) -> Verdict {
    let (mut verdict, mut sessions, mut outputs) = (Verdict::default(), BTreeMap::new(), BTreeSet::new());
    for path in fs::read_dir(directory).into_iter().flatten().map(|entry| entry.unwrap().path()) {
        let name = path.file_name().unwrap().to_string_lossy();
        if let Some(run) = name.strip_prefix("client").and_then(|rest| rest.strip_suffix(".sent")) {
            let (sent, is_done) = (last_number(&path), path.with_extension("done").exists());
            let acknowledged = if is_done { sent } else { last_number(&path.with_extension("acked")) };
            let session = Session { sent, acknowledged, ..Session::default() };
            sessions.insert(format!("c{}", run.replace('.', "-")), session);
            verdict.sent += sent;
            verdict.acknowledged += acknowledged;
        } else if let Some((learner, start)) = name.strip_prefix("learn").and_then(|run| run.split_once('.'))
        {
            outputs.extend(start.parse::<u32>().ok().zip(learner.parse::<u16>().ok()));
        }
    }
    // Outputs can be large, so only one is in memory beside the order.
    let read = |(start, learner): (u32, u16)| {
        let name = format!("learn{learner}.{start}");
        let mut bytes = fs::read(directory.join(&name)).unwrap();
        if lasting.is_some() {
            bytes = Vec::from_iter(bytes.split_inclusive(|b| *b == b'\n').filter(|line| line[0] == b'c'))
                .concat();
        }
        (name, bytes)
    };
    let (order, offsets) = assemble(Vec::from_iter(outputs.iter().copied()), read, &mut verdict);
    if order.is_empty() || sessions.is_empty() {
        verdict.add("incomplete", "no learner has printed anything, or no client's input is there".into());
        return verdict;
    }

    // The last start of each learner was there to the end.
    let mut last_starts: BTreeMap<u16, u32> =
        outputs.iter().map(|(start, learner)| (*learner, *start)).collect();
    last_starts.retain(|learner, _| lasting.is_none_or(|lasting| lasting.struck_learner != Some(*learner)));
    let some_began_late = offsets.values().any(|offset| *offset > 0) || offsets.len() < outputs.len();
    let mut is_end_reached = false;
    for run in last_starts.into_iter().map(|(learner, start)| (start, learner)) {
        let (name, output) = read(run);
        let is_at_end = offsets.get(&run).is_some_and(|offset| offset + output.len() == order.len());
        is_end_reached |= is_at_end;
        if output.last().is_some_and(|byte| *byte != b'\n') || some_began_late && !is_at_end {
            verdict.add("divergence", format!("{name} ends within a line, or before the order does"));
        }
        if !some_began_late && output != order {
            verdict.check_values(&name, &output, sessions.clone());
        }
    }
    if is_end_reached || some_began_late {
        verdict.check_values("the order", &order, sessions);
    } else {
        verdict.add("divergence", "a learner that was killed has printed more than the others".into());
    }
    verdict
}

/// Lays the outputs over each other, each where its first line is. Returns the order and their offsets.
fn assemble<Run: Copy + Ord>(
    mut pending: Vec<Run>,
    read: impl Fn(Run) -> (String, Vec<u8>),
    verdict: &mut Verdict,
) -> (Vec<u8>, BTreeMap<Run, usize>) {
    let (mut order, mut offsets) = (Vec::new(), BTreeMap::new());
    while let Some(first) = pending.first().copied() {
        let before = pending.len();
        pending.retain(|run| {
            let (name, output) = read(*run);
            let first_line = output.split_inclusive(|byte| *byte == b'\n').next().unwrap_or_default();
            // The order may end within the very first line.
            let is_at_start = output.starts_with(&order);
            let Some(offset) = is_at_start.then_some(0).or_else(|| memchr::memmem::find(&order, first_line))
            else {
                return true;
            };
            let known = &order[offset..order.len().min(offset + output.len())];
            if output.starts_with(known) {
                order.extend_from_slice(&output[known.len()..]);
            } else {
                let at = known.iter().zip(&output).take_while(|(ours, theirs)| ours == theirs).count();
                let (ours, theirs) = (excerpt(&known[at..]), excerpt(&output[at..]));
                verdict.add("divergence", format!("{name} has {theirs} at byte {at}, and others {ours}"));
            }
            offsets.insert(*run, offset);
            false
        });
        if pending.len() == before {
            verdict.add("divergence", format!("no other output has the first line of {}", read(first).0));
            break;
        }
    }
    (order, offsets)
}

/// The last whole line of a file, or 0. A killed writer may leave half a line, or no file.
pub fn last_number(path: &Path) -> u64 {
    let text = fs::read_to_string(path).unwrap_or_default();
    text.rsplit('\n').nth(1).map_or(0, |line| line.parse().expect("the file has numbers"))
}

fn excerpt(bytes: &[u8]) -> String {
    format!("\"{}\"", bytes[..bytes.len().min(60)].escape_ascii())
}
