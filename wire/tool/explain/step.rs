//! The steps of the protocol, their words, and which of them share a line.

use super::values::Contents;
use crate::dump::colour;
use crate::votes::Majority;
use anstyle::Style;
use std::collections::BTreeSet;
use std::fmt;
use std::rc::Rc;
use wire::{Ballot, Kind, Range};

/// What a line says after its time and its processes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// A rare step, whose text is complete.
    Statement {
        verb: &'static str,
        kind: Kind,
        text: String,
    },
    /// The numbers of a client's entries, and their values.
    Submit {
        entries: Range,
        contents: Rc<Contents>,
    },
    Accept {
        instances: Range,
        ballot: Ballot,
        contents: Rc<Contents>,
        earlier: Option<Box<EarlierVote>>,
    },
    /// `is_open`: the contents of the last instance are [open](Contents::is_open).
    Accepted {
        instances: Range,
        ballot: Ballot,
        is_open: bool,
    },
    /// Without `contents` the capture does not show what was decided.
    Decided {
        instances: Range,
        evidence: Evidence,
        contents: Option<Rc<Contents>>,
    },
    /// A request for the `instances`, perhaps on behalf of another process.
    Request {
        verb: &'static str,
        instances: Range,
        remark: String,
    },
    /// Decided batches for a process that has asked for them.
    Learn {
        instances: Range,
        contents: Rc<Contents>,
    },
}

/// An instance is decided in a ballot.
pub struct Decision {
    pub instance: u64,
    pub ballot: Ballot,
    pub evidence: Evidence,
}

/// How the capture shows a decision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Evidence {
    /// The first majority, or `None` for instances that differ in it. `is_repeat`: a lower ballot had decided the instance already.
    Votes {
        majority: Option<Majority>,
        is_repeat: bool,
    },
    Watermark {
        leader: u16,
    },
}

/// What promises have reported of an instance that a new leader proposes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EarlierVote {
    pub acceptors: BTreeSet<u16>,
    pub ballot: Ballot,
    /// Whether the leader proposes the same batch. `None` unless the capture has both.
    pub is_same: Option<bool>,
}

impl Step {
    pub fn verb(&self) -> &'static str {
        match self {
            Step::Statement { verb, .. } | Step::Request { verb, .. } => verb,
            Step::Submit { .. } => "submit",
            Step::Accept { .. } => "accept",
            Step::Accepted { .. } => "accepted",
            Step::Decided { .. } => "decided",
            Step::Learn { .. } => "learn",
        }
    }

    /// The colour that the plain dump gives its packets.
    pub fn style(&self) -> Style {
        colour::of(match self {
            Step::Statement { kind, .. } => *kind,
            Step::Submit { .. } => Kind::Submit,
            Step::Accept { .. } => Kind::Phase2a,
            Step::Accepted { .. } => Kind::Phase2b,
            Step::Decided { .. } => return Style::new().bold(),
            Step::Request { .. } | Step::Learn { .. } => Kind::Repair,
        })
    }

    /// Whether several acceptors may share its line.
    pub fn is_answer(&self) -> bool {
        matches!(self, Step::Accepted { .. } | Step::Statement { kind: Kind::Phase1b | Kind::Nack, .. })
    }

    /// Whether both steps are votes, and have an instance in common.
    pub fn shares_votes(&self, other: &Step) -> bool {
        matches!((self, other), (Step::Accepted { instances: one, .. }, Step::Accepted { instances: other, .. })
            if one.first < other.until && other.first < one.until)
    }

    /// The entries or instances that it is about.
    pub fn range(&self) -> Option<Range> {
        match self {
            Step::Statement { .. } => None,
            Step::Submit { entries: range, .. }
            | Step::Accept { instances: range, .. }
            | Step::Accepted { instances: range, .. }
            | Step::Decided { instances: range, .. }
            | Step::Request { instances: range, .. }
            | Step::Learn { instances: range, .. } => Some(*range),
        }
    }

    /// Takes in the next step of the same process, if that goes on with a stream or a catch-up.
    pub fn extend(&mut self, next: &Step) -> bool {
        let Some((own, added)) = self.range().zip(next.range()) else { return false };
        if own.until != added.first {
            return false;
        }
        let joined = Range::new(own.first, added.until);
        match (self, next) {
            (Step::Submit { entries, contents }, Step::Submit { contents: next, .. })
                if contents.continues_in(next) =>
            {
                *entries = joined;
                Rc::make_mut(contents).append(next);
            }
            (
                Step::Accept { instances, ballot, contents, earlier },
                Step::Accept { ballot: next_ballot, contents: next, earlier: next_earlier, .. },
            ) if ballot == next_ballot && earlier == next_earlier && contents.continues_in(next) => {
                *instances = joined;
                Rc::make_mut(contents).append(next);
            }
            (
                Step::Accepted { instances, ballot, is_open: is_open @ true },
                Step::Accepted { ballot: next_ballot, is_open: is_next_open, .. },
            ) if ballot == next_ballot => (*instances, *is_open) = (joined, *is_next_open),
            (
                Step::Decided { instances, evidence, contents: Some(contents) },
                Step::Decided { evidence: next_evidence, contents: Some(next), .. },
            ) if contents.continues_in(next) && evidence.is_like(next_evidence) => {
                evidence.widen(next_evidence);
                *instances = joined;
                Rc::make_mut(contents).append(next);
            }
            (
                Step::Request { verb, instances, remark },
                Step::Request { verb: next_verb, remark: next, .. },
            ) if verb == next_verb && remark == next => {
                *instances = joined;
            }
            (Step::Learn { instances, contents }, Step::Learn { contents: next, .. })
                if contents.has_room() =>
            {
                *instances = joined;
                Rc::make_mut(contents).append(next);
            }
            _ => return false,
        }
        true
    }
}

impl Evidence {
    /// Whether one line can state both.
    fn is_like(&self, other: &Evidence) -> bool {
        match (self, other) {
            (Evidence::Votes { is_repeat: one, .. }, Evidence::Votes { is_repeat: other, .. }) => {
                one == other
            }
            _ => self == other,
        }
    }

    /// Becomes true of a further instance, whose evidence is alike.
    fn widen(&mut self, other: &Evidence) {
        if self != other
            && let Evidence::Votes { majority, .. } = self
        {
            *majority = None;
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::Statement { text, .. } => f.write_str(text),
            Step::Submit { contents, .. } => contents.fmt(f),
            Step::Accept { instances, ballot, contents, earlier } => {
                write!(f, "{}, ballot {ballot}: {contents}", Instances(*instances))?;
                earlier.as_ref().map_or(Ok(()), |earlier| write!(f, "; {earlier}"))
            }
            Step::Accepted { instances, ballot, .. } => {
                write!(f, "{}, ballot {ballot}", Instances(*instances))
            }
            Step::Decided { instances, evidence, contents } => {
                Instances(*instances).fmt(f)?;
                match evidence {
                    Evidence::Votes { majority, is_repeat } => {
                        f.write_str(if *is_repeat { ", chosen again by " } else { ", chosen by " })?;
                        match majority {
                            Some(Majority { voters, acceptors }) => {
                                write!(f, "{} ({} of {acceptors})", Acceptors(voters), voters.len())?;
                            }
                            None => f.write_str("varying majorities")?,
                        }
                    }
                    Evidence::Watermark { leader } => write!(f, ", says the leader P{leader}")?,
                }
                match contents {
                    Some(contents) => write!(f, ": {contents}"),
                    None => f.write_str(": [value not seen]"),
                }
            }
            Step::Request { instances, remark, .. } => write!(f, "{}{remark}", Instances(*instances)),
            Step::Learn { instances, contents } => write!(f, "{}: {contents}", Instances(*instances)),
        }
    }
}

impl fmt::Display for EarlierVote {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = match self.is_same {
            Some(true) => "it",
            Some(false) => "another value",
            None => "a value",
        };
        let acceptors: Vec<u16> = self.acceptors.iter().copied().collect();
        write!(f, "{} had accepted {what} in ballot {}", Acceptors(&acceptors), self.ballot)
    }
}

/// `instance 7`, `instances 7 and 8` or `instances 7 to 9`.
pub struct Instances(pub Range);

impl fmt::Display for Instances {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Range { first, until } = self.0;
        match self.0.len() {
            0 | 1 => write!(f, "instance {first}"),
            2 => write!(f, "instances {first} and {}", until - 1),
            _ => write!(f, "instances {first} to {}", until - 1),
        }
    }
}

/// `A1, A2 and A3`.
struct Acceptors<'a>(&'a [u16]);

impl fmt::Display for Acceptors<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().enumerate().try_for_each(|(at, id)| match at {
            0 => write!(f, "A{id}"),
            _ if at + 1 == self.0.len() => write!(f, " and A{id}"),
            _ => write!(f, ", A{id}"),
        })
    }
}
