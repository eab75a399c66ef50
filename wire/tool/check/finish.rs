//! The end of a check. It decides which doubts are broken rules, and which the captures cannot settle.

use super::CaptureChecker;
use super::report::{CheckReport, Unjudged};
use std::fmt;
use wire::Role;
use wire::judge::doubts::{Doubt, Doubts};
use wire::judge::log::Log;
use wire::judge::sessions::Verdict;
use wire::judge::starts::Start;
use wire::judge::{LOGS, Place, Rule, STARTS};

/// How many reasons are listed for each log. Further ones are only counted.
const REASONS: usize = 24;

/// Something that could not be judged, and why.
struct Reason {
    rule: Rule,
    what: String,
    /// The range of instances that it concerns.
    instances: Option<(u64, u64)>,
    why: String,
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.what)?;
        match self.instances {
            Some((first, until)) if until == first + 1 => write!(f, " of instance {first}")?,
            Some((first, until)) => write!(f, " of instances {first}..{until}")?,
            None => {}
        }
        write!(f, ": {}", self.why)
    }
}

/// Adds a reason. If it is known, only its range of instances grows.
fn add(reasons: &mut Vec<Reason>, rule: Rule, what: String, instances: Option<(u64, u64)>, why: &str) {
    let same = |known: &&mut Reason| known.rule == rule && known.what == what && known.why == why;
    match (reasons.iter_mut().find(same), instances) {
        (Some(Reason { instances: Some(known), .. }), Some((first, until))) => {
            *known = (known.0.min(first), known.1.max(until));
        }
        (Some(_), _) => {}
        (None, _) => reasons.push(Reason { rule, what, instances, why: why.into() }),
    }
}

impl CaptureChecker {
    /// Settles all doubts, and returns the report.
    pub fn finish(mut self) -> CheckReport {
        let mut logs = core::mem::take(&mut self.judge.logs);
        for log in &mut logs {
            self.finish_log(log);
        }
        if self.judge.beyond > 0 {
            let text = format!(
                "{} packets of more than {LOGS} logs or {STARTS} starts of processes: they are not looked at",
                self.judge.beyond
            );
            self.report.unjudged.push(Unjudged { rule: None, text });
        }
        self.tell_of_captures();
        self.report.ordered = self.judge.ordered;
        (self.report.again, self.report.late_repairs) = (self.judge.again, self.judge.late_repairs);
        self.report.counts = Rule::ALL.map(|rule| (rule, self.judge.counts[rule as usize])).to_vec();
        self.report
    }

    /// Reports cut packets, and captures without packets: both make the verdict weak.
    fn tell_of_captures(&mut self) {
        let cut = self.report.cut;
        let mut tell = |text| self.report.unjudged.push(Unjudged { rule: None, text });
        if cut > 0 {
            tell(format!(
                "what the ends of {cut} packets say, which the captures cut off, or whose keys are not at hand: \
                 record them whole (tcpdump -s 0, --trace-snap 0), and name the keys (--key FILE)"
            ));
        }
        if self.report.packets == 0 {
            tell("anything: no whole packet of ours is in the captures".into());
        }
    }

    fn finish_log(&mut self, log: &mut Log) {
        log.settle(true);
        for ((client, incarnation), (until, place)) in core::mem::take(&mut log.sessions.pending) {
            match log.sessions.judge(client, incarnation, until) {
                Verdict::Right => {}
                Verdict::TooMuch => log.told_too_much(place),
                Verdict::Unknown | Verdict::Replaced => {
                    self.judge.unjudge(Rule::Acknowledged, 1);
                    log.sessions.unknown = true;
                }
            }
        }
        log.finish();
        let mut doubts = core::mem::take(&mut log.doubts);
        self.judge.counts[Rule::Proposed as usize].judged += doubts.voted_for;
        doubts.list.sort_by_key(|doubt| (doubt.first, doubt.claim.ordinal));
        let mut reasons = Vec::new();
        // If no packet of the log's founder is missing, the capture contains the log from its
        // beginning.
        let founder = log.members.founded.map(|(_, start)| self.judge.starts[start].missing());
        if !log.is_whole() || founder != Some(0) || !log.later.is_empty() {
            self.not_whole(log, founder.unwrap_or(0), &doubts, &mut reasons);
        } else {
            for doubt in &doubts.list {
                self.judge(log, doubt, &mut reasons);
            }
            self.judge_members(log, &mut reasons);
            self.judge_blind(log, &mut reasons);
        }
        self.judge_proposed(log, &doubts, &mut reasons);
        if log.sessions.unknown {
            let why = log.sessions.lost.map_or_else(
                || "they are of earlier starts of clients".into(),
                |instance| {
                    format!("the capture does not show all that instance {instance} decided, or that it did")
                },
            );
            add(&mut reasons, Rule::Acknowledged, "acknowledgements".into(), None, &why);
        }
        if doubts.more > 0 {
            self.judge.unjudge(Rule::Decided, doubts.more);
            add(
                &mut reasons,
                Rule::Decided,
                format!("{} more claims", doubts.more),
                None,
                "too many at once",
            );
        }
        if log.lost > 0 {
            let what = format!("decisions of {} instances", log.lost);
            add(&mut reasons, Rule::Decided, what, None, "they left the window before they were decided");
        }
        self.tell(log, reasons);
    }

    fn tell(&mut self, log: &Log, reasons: Vec<Reason>) {
        let more = reasons.len().saturating_sub(REASONS);
        for reason in reasons.into_iter().take(REASONS) {
            let text = format!("log {:08x}: {reason}", log.id);
            self.report.unjudged.push(Unjudged { rule: Some(reason.rule), text });
        }
        if more > 0 {
            let text = format!("log {:08x}: {more} more", log.id);
            self.report.unjudged.push(Unjudged { rule: None, text });
        }
    }

    /// The capture lacks the beginning of the log, so votes may be missing. `missing`: how many
    /// packets of the log's founder are missing.
    fn not_whole(&mut self, log: &Log, missing: u64, doubts: &Doubts, reasons: &mut Vec<Reason>) {
        let claims: u64 = doubts.list.iter().map(|doubt| doubt.claims).sum();
        if claims == 0 {
            return;
        }
        for doubt in &doubts.list {
            self.judge.unjudge(doubt.rule, doubt.claims);
        }
        let why = if !log.later.is_empty() {
            "the members changed".into()
        } else if log.members.founded.is_none() {
            "the log began before the capture did".into()
        } else if !log.is_whole() {
            "the beginning of the log is missing from the capture".into()
        } else {
            format!(
                "{missing} packets of the acceptor that founded the log are missing from the capture, by its sequence numbers"
            )
        };
        let (first, until) = doubts
            .list
            .iter()
            .fold((u64::MAX, 0), |(first, until), doubt| (first.min(doubt.first), until.max(doubt.until)));
        add(reasons, Rule::Decided, "decisions".into(), Some((first, until)), &why);
    }

    fn judge(&mut self, log: &Log, doubt: &Doubt, reasons: &mut Vec<Reason>) {
        let absent = self.absent(log, &doubt.claim);
        let (majority, best) = (log.members.majority(), doubt.best);
        let Doubt { rule, first, until, .. } = *doubt;
        if majority == 0 || log.crowded || best + absent.len() >= majority {
            self.judge.unjudge(rule, doubt.claims);
            let what = match rule {
                Rule::Acknowledged => "acknowledgements, which need decisions",
                _ => "decisions",
            };
            let why = match absent.is_empty() {
                false => absent.join("; "),
                true if log.crowded => "more lives of acceptors than are told apart".into(),
                true => "no packet tells how many acceptors there are".into(),
            };
            add(reasons, rule, what.into(), Some((first, until)), &why);
            return;
        }
        let text = doubt.text(majority, self.judge.ordered);
        let mut proof = doubt.votes.to_vec();
        proof.push(doubt.claim);
        self.violated(rule, text, proof, None);
    }

    /// Whether no sender has a gap in its sequence numbers.
    fn whole(&self) -> bool {
        self.judge.starts.iter().all(|start| start.missing() == 0)
    }

    /// The acceptors whose packets before this claim may be incomplete, with the reason for each.
    fn absent(&self, log: &Log, claim: &Place) -> Vec<String> {
        let mut absent = Vec::new();
        let whole = self.whole();
        let ids = log.members.ids.iter().map(|(id, _)| *id);
        for id in ids.clone() {
            let own =
                |start: &&Start| (start.role, start.id, start.cluster) == (Role::Acceptor, id, log.cluster);
            let missing: u64 = self.judge.starts.iter().filter(own).map(Start::missing).sum();
            if missing > 0 {
                absent.push(format!(
                    "packets of A{id} are missing from the capture: {missing} by its sequence numbers"
                ));
            } else if self
                .judge
                .starts
                .iter()
                .filter(own)
                .any(|start| !start.complete(claim, self.judge.ordered, whole))
            {
                absent.push(format!("A{id} was not heard afterwards, so its last packets may be missing"));
            }
        }
        let unheard = log.members.size.saturating_sub(ids.count());
        for _ in 0..unheard {
            absent.push("an acceptor is not in the capture".into());
        }
        absent
    }

    /// Checks that every acceptor that promised or voted was admitted.
    fn judge_members(&mut self, log: &Log, reasons: &mut Vec<Reason>) {
        for speaker in &log.members.speakers {
            self.judge.judged(Rule::Members);
            if speaker.let_in || !self.judge.ordered && log.members.let_in(speaker.acceptor, speaker.life) {
                continue;
            }
            let absent = self.absent(log, &speaker.place);
            let (id, life) = (speaker.acceptor, speaker.life);
            if log.members.crowded || log.members.size == 0 || !absent.is_empty() {
                self.judge.unjudge(Rule::Members, 1);
                let why = if absent.is_empty() { "too many lives".into() } else { absent.join("; ") };
                add(reasons, Rule::Members, format!("whether life {life:x} of A{id} was let in"), None, &why);
                continue;
            }
            let text = format!(
                "A{id} speaks from life {life:x}, which is none of the founders', and {} others did not help it to join",
                log.members.helpers()
            );
            let proof =
                log.members.founded.map(|(place, _)| place).into_iter().chain([speaker.place]).collect();
            self.violated(Rule::Members, text, proof, None);
        }
    }

    /// Checks that acceptors that joined again say what they may have forgotten.
    fn judge_blind(&mut self, log: &Log, reasons: &mut Vec<Reason>) {
        for seeing in &log.members.seeing {
            let absent = self.absent(log, &seeing.place);
            if log.members.size == 0 || !absent.is_empty() {
                self.judge.unjudge(Rule::Memory, 1);
                let what = format!("whether A{} may see below instance {}", seeing.acceptor, seeing.until);
                add(reasons, Rule::Memory, what, None, &absent.join("; "));
                continue;
            }
            let text = format!(
                "A{} joined again and may have forgotten what it accepted below {}, and does not say so",
                seeing.acceptor, seeing.until
            );
            let proof = seeing.help.iter().copied().chain([seeing.place]).collect();
            self.violated(Rule::Memory, text, proof, None);
        }
    }

    /// Checks votes without a proposal. They are wrong if all packets of the proposer were captured.
    fn judge_proposed(&mut self, log: &Log, doubts: &Doubts, reasons: &mut Vec<Reason>) {
        let (mut unknown, whole) = (doubts.more_unproposed, self.whole());
        for vote in &doubts.unproposed {
            let (id, incarnation) = (vote.ballot.proposer(), vote.ballot.incarnation());
            let name = (Role::Proposer as u8, id, incarnation, log.cluster);
            let proposer = self.judge.by_name.get(&name).map(|at| &self.judge.starts[*at]);
            if proposer.is_none_or(|start| !start.complete(&vote.vote, self.judge.ordered, whole)) {
                unknown += 1;
                continue;
            }
            let text = vote.text(self.judge.ordered);
            self.violated(Rule::Proposed, text, vec![vote.vote], None);
        }
        if unknown > 0 {
            self.judge.unjudge(Rule::Proposed, unknown);
            let why = "their proposals are missing, as are packets of the proposers";
            add(reasons, Rule::Proposed, format!("{unknown} votes"), None, why);
        }
    }
}
