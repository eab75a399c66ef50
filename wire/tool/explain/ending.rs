//! The last lines of every view: what is still open at the end of the capture, and why.
//!
//! A capture that stops in mid-stream always has something open. So only a wait of [`WAIT_NS`] gets a cause.

use super::log::Log;
use super::recent::RecentMap;
use super::roster::{Roster, WAIT_NS};
use super::step::list;
use super::traces::DeafLink;
use super::values::Contents;
use crate::dump::{Filter, SenderId};
use crate::facts::EntryId;
use crate::text::{RelativeTime, TextBuffer, plural};
use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;
use wire::{Range, Role};

/// A process counts as gone after a silence of the default suspicion time, ns.
const SILENCE_NS: i128 = 5_000_000_000;
/// How many lines each verb gets, and how many processes a list names.
const LINES_MAX: usize = 8;
const NAMES_MAX: usize = 9;

/// A line of the ending.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conclusion {
    pub verb: &'static str,
    pub text: String,
}

impl fmt::Display for Conclusion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.verb, self.text)
    }
}

/// What the interpreter knows after the last packet.
pub struct Ending<'a> {
    pub filter: &'a Filter,
    pub roster: &'a Roster,
    pub log: &'a Log,
    pub submitted: &'a RecentMap<EntryId, Rc<Contents>>,
    pub deaf_links: Vec<DeafLink>,
}

/// Processes of which a line says the same, and the time from which that holds for all of them.
type Groups = BTreeMap<String, (Vec<SenderId>, Option<i128>)>;

impl Ending<'_> {
    pub fn conclusions(&self) -> Vec<Conclusion> {
        let (filter, now_ns) = (self.filter, self.roster.now_ns);
        if self.roster.processes.is_empty() || !filter.wants_time(now_ns) || filter.malformed {
            return Vec::new();
        }
        let (waits, (positions, stuck)) = (self.waits(), self.learners());
        let leader = &self.log.leader;
        // An idle leader sends little, so a short capture may lack it.
        let lacks_leader = !self.has_leader() && (leader.has_resigned || now_ns >= SILENCE_NS)
            || self.is_gone(leader.process()) && now_ns - leader.heard_ns >= SILENCE_NS;
        // A stall concerns only the instances that are not decided yet.
        let is_stalled = (lacks_leader || !waits.is_empty() || self.overdue_instance().is_some())
            && filter.instances.is_none_or(|wanted| wanted.last >= self.log.horizon);
        let deaf = if is_stalled || !stuck.is_empty() || filter.instances.is_none() {
            self.deaf()
        } else {
            Vec::new()
        };
        let heard = (is_stalled || !stuck.is_empty() || !deaf.is_empty()).then(|| self.heard());
        let sections = [
            ("position", lines(positions)),
            ("stuck", lines(stuck)),
            ("waits", lines(waits).into_iter().filter(|_| filter.instances.is_none()).collect()),
            ("undecided", Vec::from_iter(self.undecided())),
            ("heard", Vec::from_iter(heard)),
            ("deaf", deaf),
            ("stalled", Vec::from_iter(is_stalled.then(|| self.cause()))),
        ];
        let mut conclusions = Vec::new();
        for (verb, mut texts) in sections {
            if texts.len() > LINES_MAX {
                let more = texts.drain(LINES_MAX - 1..).count();
                texts.push(format!("and {more} more such lines; --from selects a process"));
            }
            conclusions.extend(texts.into_iter().map(|text| Conclusion { verb, text }));
        }
        conclusions
    }

    fn wants(&self, process: SenderId) -> bool {
        let Filter { from, clients, .. } = self.filter;
        (from.is_empty() || from.contains(&process))
            && (clients.is_empty() || process.role == Role::Client && clients.contains(&process.id))
    }

    /// Whether a process runs at the end. A run that is stopped takes a moment to end all of its processes.
    fn is_present(&self, process: SenderId) -> bool {
        self.roster.processes.get(&process).is_some_and(|known| {
            let has_ended = known.has_said_farewell || known.has_trace_ended;
            self.roster.now_ns - known.heard_ns < if has_ended { WAIT_NS } else { SILENCE_NS }
        })
    }

    fn is_gone(&self, process: SenderId) -> bool {
        !self.is_present(process) && self.roster.processes.get(&process).is_some_and(|one| one.is_followed)
    }

    /// Whether a proposer has led, and has not given up. One that resigns because it is stopped shows no fault.
    fn has_leader(&self) -> bool {
        let leader = &self.log.leader;
        let was_stopped =
            self.roster.processes.get(&leader.process()).is_some_and(|one| one.has_said_farewell);
        !leader.ballot.is_zero() && (!leader.has_resigned || was_stopped)
    }

    fn present(&self, role: Role) -> Vec<SenderId> {
        let all = self.roster.processes.keys().copied();
        all.filter(|process| process.role == role && self.is_present(*process)).collect()
    }

    /// The clients that wait for a leader, or for the ack of a value.
    fn waits(&self) -> Groups {
        let (roster, mut groups) = (self.roster, Groups::new());
        for (&id, session) in &roster.sessions {
            let asked = session.asked_ns.filter(|(first_ns, last_ns)| last_ns - first_ns >= WAIT_NS);
            let open = session.open_entry().filter(|(_, since_ns)| {
                roster.now_ns - since_ns >= WAIT_NS && roster.unread_decision_ns < Some(session.submitted_ns)
            });
            let (text, since_ns) = match (asked, open) {
                (Some((since_ns, _)), _) => ("for a leader".to_owned(), since_ns),
                (None, Some((entry, since_ns))) => {
                    // A session may begin with an empty entry, which no user knows.
                    let known = (entry..entry + 2)
                        .map_while(|entry| self.submitted.get(&(id, session.number, entry)));
                    match known.into_iter().find(|contents| !contents.is_bookkeeping) {
                        Some(contents) => (format!("for the ack of {contents}"), since_ns),
                        None => (format!("for the ack of entry {entry}"), since_ns),
                    }
                }
                (None, None) => continue,
            };
            self.add(&mut groups, SenderId { role: Role::Client, id }, text, Some(since_ns));
        }
        groups
    }

    /// Where the learners stand: those that may be well, and those that are stuck.
    fn learners(&self) -> (Groups, Groups) {
        let (mut positions, mut stuck) = (Groups::new(), Groups::new());
        let (horizon, wanted) = (self.log.horizon, self.filter.instances);
        for &process in self.roster.processes.keys().filter(|process| process.role == Role::Learner) {
            let Some(progress) = self.log.learners.get(&process.id) else {
                if wanted.is_none() {
                    self.add(&mut positions, process, "sent no position that the capture shows".into(), None);
                }
                continue;
            };
            // A filter for instances asks only for the learners that lack one of them.
            let lacking = Range::new(progress.until.min(horizon), horizon);
            if !self.filter.wants_any(lacking) {
                continue;
            }
            let all = horizon.max(progress.until);
            let share = format!("{} of {all} instance{}", progress.until, plural(all));
            let doubt = if lacking.is_empty() { "" } else { ", and may have gone on" };
            match progress.stuck_since() {
                None => self.add(&mut positions, process, format!("had delivered {share}{doubt}"), None),
                since_ns => self.add(&mut stuck, process, format!("at {share}"), since_ns),
            }
        }
        (positions, stuck)
    }

    fn add(&self, groups: &mut Groups, process: SenderId, text: String, since_ns: Option<i128>) {
        if self.wants(process) {
            let (processes, since_all_ns) = groups.entry(text).or_default();
            processes.push(process);
            *since_all_ns = since_ns.max(*since_all_ns);
        }
    }

    /// The first instance without a decision, if it has waited.
    fn overdue_instance(&self) -> Option<u64> {
        let (instance, since_ns) = self.log.first_undecided?;
        (self.roster.now_ns - since_ns >= WAIT_NS).then_some(instance)
    }

    /// The first instance without a decision that the filter asks for, with its value and its votes.
    fn undecided(&self) -> Option<String> {
        let filter = self.filter;
        let mut wanted =
            self.log.undecided().filter(|instance| filter.wants_instance(*instance)).filter_map(|instance| {
                let (ballot, voters) = self.log.latest_votes_for(instance)?;
                let batch = self.log.batch(instance, ballot);
                let has_client = filter.clients.is_empty() || batch.is_some_and(|batch| batch.is_wanted);
                (has_client && filter.wants_ballot(ballot)).then_some((instance, ballot, voters, batch))
            });
        let (instance, ballot, voters, batch) = wanted.next()?;
        let mut text = TextBuffer(format!("instance {instance}, ballot {ballot}"));
        if let Some(batch) = batch.filter(|batch| batch.contents.has_text()) {
            write!(text, ": {}", batch.contents);
        }
        let voters: Vec<_> = voters.into_iter().map(|id| SenderId { role: Role::Acceptor, id }).collect();
        match (voters.len(), self.roster.acceptors) {
            (0, _) => write!(text, ", with no vote"),
            (count, None) => write!(text, ", with the vote{} of {}", plural(count as u64), names(&voters)),
            (count, Some(all)) => {
                write!(
                    text,
                    ", with the vote{} of {} ({count} of {all})",
                    plural(count as u64),
                    names(&voters)
                );
            }
        }
        match wanted.count() as u64 {
            0 => {}
            more => write!(text, "; and {more} later instance{}", plural(more)),
        }
        Some(text.0)
    }

    /// Who runs at the end, and who has fallen silent. Servers come first, because a stall is up to them.
    fn heard(&self) -> String {
        let roles = [Role::Acceptor, Role::Proposer, Role::Learner, Role::Client];
        let mut gone = Vec::from_iter(self.roster.processes.keys().copied().filter(|one| self.is_gone(*one)));
        gone.sort_by_key(|process| roles.iter().position(|role| *role == process.role));
        match (names(&roles.map(|role| self.present(role)).concat()), names(&gone)) {
            (present, gone) if gone.is_empty() => present,
            (present, gone) if present.is_empty() => format!("no longer {gone}"),
            (present, gone) => format!("{present}, but no longer {gone}"),
        }
    }

    /// The running processes whose traces go on without the packets that others send to them.
    fn deaf(&self) -> Vec<String> {
        let mut receivers: BTreeMap<SenderId, (Vec<SenderId>, i128)> = BTreeMap::new();
        for &DeafLink { sender, receiver, since_ns } in &self.deaf_links {
            if self.is_present(sender)
                && self.is_present(receiver)
                && (self.wants(sender) || self.wants(receiver))
            {
                let (senders, since_all_ns) = receivers.entry(receiver).or_insert((Vec::new(), since_ns));
                senders.push(sender);
                *since_all_ns = since_ns.max(*since_all_ns);
            }
        }
        let line = |(receiver, (senders, since_ns)): (SenderId, (Vec<SenderId>, i128))| {
            format!(
                "{receiver} receives nothing from {}, since {} s",
                names(&senders),
                RelativeTime(since_ns)
            )
        };
        receivers.into_iter().map(line).collect()
    }

    /// What a decision lacks: a leader, a majority, or both.
    fn cause(&self) -> String {
        let (leader, proposers) = (&self.log.leader, self.present(Role::Proposer));
        let is_led = self.has_leader() && !leader.denies_leading && proposers.contains(&leader.process());
        let lacking_leader = (!is_led).then(|| match Role::ALL.map(|role| self.present(role)).concat()[..] {
            _ if !proposers.is_empty() => "no proposer leads".to_owned(),
            [one] if self.roster.processes.len() > 1 => format!("no proposer is heard; {one} may be deaf"),
            _ => "no proposer is heard".to_owned(),
        });
        let unvoted = self.overdue_instance().filter(|_| is_led);
        let lacking_majority = self
            .minority(&if is_led { vec![leader.process()] } else { proposers })
            .map(|evidence| format!("there is no majority: {evidence}"))
            .or(unvoted
                .map(|instance| format!("{} gets no majority for instance {instance}", leader.process())));
        match (lacking_leader, lacking_majority) {
            (Some(leader), Some(majority)) => format!("{leader}, and {majority}"),
            (Some(cause), None) | (None, Some(cause)) => cause,
            (None, None) => {
                format!("{} leads, and the capture shows no lack of a majority", leader.process())
            }
        }
    }

    /// The evidence that none of these proposers can get a majority. Their own word counts most, because a
    /// capture may show acceptors that they do not hear, or lack some that they do.
    fn minority(&self, proposers: &[SenderId]) -> Option<String> {
        let Roster { views, acceptors, acceptors_min, now_ns, .. } = self.roster;
        let views = proposers.iter().filter_map(|process| Some((process, views.get(&process.id)?)));
        let best = views
            .filter(|(_, view)| now_ns - view.time_ns < SILENCE_NS)
            .min_by_key(|(_, view)| std::cmp::Reverse(view.voters));
        let present = self.present(Role::Acceptor);
        match (best, *acceptors) {
            (Some((process, view)), all) if view.voters <= all.unwrap_or(*acceptors_min) / 2 => {
                let (count, sort) = view.heard.map_or((view.voters, "voting "), |heard| (heard, ""));
                let at_least = (*acceptors_min > count).then(|| format!("at least {acceptors_min}"));
                let heard = match all.map(|all| all.to_string()).or(at_least) {
                    Some(all) => format!("{process} hears {count} of {all} {sort}acceptors"),
                    None => format!("{process} hears {count} {sort}acceptor{}", plural(count as u64)),
                };
                Some(match count - view.voters {
                    0 => heard,
                    _ if view.voters == 0 => format!("{heard}, which cannot vote without more of the others"),
                    blank => format!("{heard}, and {blank} of them cannot vote yet"),
                })
            }
            (_, Some(all)) if (1..=all / 2).contains(&present.len()) => {
                Some(format!("the capture shows only {} of {all} acceptors", names(&present)))
            }
            (None, None) if !present.is_empty() => {
                Some(format!("the capture shows only {}, and no acceptor that can vote", names(&present)))
            }
            _ => None,
        }
    }
}

fn lines(groups: Groups) -> Vec<String> {
    let mut groups = Vec::from_iter(groups);
    groups.sort_by_key(|(_, (processes, _))| processes[0]);
    let line = |(text, (processes, since_ns)): (String, (Vec<SenderId>, Option<i128>))| match since_ns {
        Some(since_ns) => format!("{} {text}, since {} s", names(&processes), RelativeTime(since_ns)),
        None => format!("{} {text}", names(&processes)),
    };
    groups.into_iter().map(line).collect()
}

/// `A1, A2 and A3`, or the first of many and the number of the others.
fn names(processes: &[SenderId]) -> String {
    let (named, others) = processes.split_at(processes.len().min(NAMES_MAX));
    let others = (!others.is_empty()).then(|| format!("{} more", others.len()));
    list(named.iter().map(SenderId::to_string).chain(others))
}
