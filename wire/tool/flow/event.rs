//! An event of the diagram: a packet, or several similar packets that follow each other.

use super::gather::PROCESSES_MAX;
use crate::dump::SenderId;
use crate::explain::{Contents, ElectionVerb, Event, Evidence, Instances, Occurrence, Step};
use crate::facts::instances;
use crate::outline::{Outline, Part};
use crate::sighting::Sighting;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{self, Write};
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::rc::Rc;
use wire::{Ballot, Body, Kind, Packet, Range};

/// How many characters of a packet's line are kept.
const LINE_MAX: usize = 400;
/// How many characters of a step are shown beside its arrow.
const BRIEF_MAX: usize = 44;
/// How many ranges of instances, notes and remarks an event keeps.
const APART_MAX: usize = 16;

type InstanceRanges = heapless::Vec<(u64, u64), APART_MAX>;

/// A packet, or several of one sender, kind and destination.
#[derive(Clone, Debug)]
pub struct DrawnEvent {
    /// When the first and the last packet were sent, ns since the start of the capture.
    pub first_ns: i128,
    pub last_ns: i128,
    pub sender: SenderId,
    pub kind: Kind,
    pub destination: SocketAddr,
    /// Without multicast the same packets go to several addresses: the others.
    pub copies: Vec<SocketAddr>,
    pub count: u64,
    /// The sequence numbers of the first and the last packet.
    pub sequences: RangeInclusive<u64>,
    /// The line that `wire dump` prints for the first packet.
    pub line: String,
    pub label: Label,
    /// The instances that it names, as ranges with their last instance.
    pub instances: InstanceRanges,
    /// When its first packet arrived at each process whose trace shows that.
    pub receipts: BTreeMap<SenderId, i128>,
    /// How many of its packets each process has missed.
    pub losses: BTreeMap<SenderId, u64>,
    /// The verbs of the steps that its packets show.
    pub verbs: BTreeSet<&'static str>,
    pub notes: Vec<Outcome>,
    /// Comments of traces: why it was refused, or what was dropped before it.
    pub remarks: Vec<String>,
}

/// What an event caused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// A single decided instance may have its values.
    Decided(Range, Option<Rc<Contents>>),
    Election(SenderId, ElectionVerb, Ballot),
    /// The words of an abandoned vote.
    Abandoned(String),
    /// The first packet of a new incarnation.
    Restarted(SenderId),
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Outcome::Decided(instances, None) => write!(f, "decided {}", Instances(*instances)),
            Outcome::Decided(instances, Some(contents)) => {
                f.write_str(&shortened(&format!("decided {}: {contents}", Instances(*instances)), BRIEF_MAX))
            }
            Outcome::Abandoned(words) => f.write_str(words),
            Outcome::Election(process, ElectionVerb::Leads, ballot) => write!(f, "{process} leads {ballot}"),
            Outcome::Election(process, ElectionVerb::Resigns, _) => write!(f, "{process} resigns"),
            Outcome::Election(process, _, ballot) => write!(f, "{process} asks for {ballot}"),
            Outcome::Restarted(process) => write!(f, "{process} started again"),
        }
    }
}

/// The label of an arrow.
#[derive(Clone, Debug, Default)]
pub struct Label {
    /// Follows the kind.
    words: String,
    /// The sign before the numbers, the lowest and the highest number.
    numbers: Option<(&'static str, u64, u64)>,
    /// Why the packet cannot be read, in brackets.
    obstacle: &'static str,
    /// In an explained picture: the verb of the first packet's step, and that step in a few words.
    step: Option<(&'static str, String)>,
}

impl DrawnEvent {
    pub fn of(sighting: &Sighting, outline: &Outline) -> DrawnEvent {
        let mut event = DrawnEvent {
            first_ns: sighting.time_ns,
            last_ns: sighting.time_ns,
            sender: outline.sender.into(),
            kind: outline.kind,
            destination: sighting.datagram.destination,
            copies: Vec::new(),
            count: 1,
            sequences: outline.sequence..=outline.sequence,
            line: String::new(),
            label: Label::default(),
            instances: heapless::Vec::new(),
            receipts: BTreeMap::new(),
            losses: BTreeMap::new(),
            verbs: BTreeSet::new(),
            notes: Vec::new(),
            remarks: Vec::new(),
        };
        if let Part::Packet(packet) = &sighting.part {
            for range in instances(packet) {
                add(&mut event.instances, (range.first, range.until.saturating_sub(1)));
            }
            event.label = Label::of(packet, &event.instances);
        } else {
            let instance = outline.front.proposal().map(|(instance, _)| instance);
            event.instances.extend(instance.map(|instance| (instance, instance)));
            let numbers = instance.map(|instance| ("i", instance, instance));
            let obstacle = if sighting.part.lacks_key() { " (sealed)" } else { " (cut)" };
            event.label = Label { numbers, obstacle, ..Label::default() };
        }
        event
    }

    /// Adds the texts, which only the first packet of an event needs. With `steps` the label is one of them.
    pub fn describe(&mut self, sighting: &Sighting, outline: &Outline, steps: &[Event]) {
        let (captured, sent) = (outline.bytes.len(), outline.header.length);
        self.line = match &sighting.part {
            Part::Packet(packet) => shortened(&packet.to_string(), LINE_MAX),
            part if part.lacks_key() => format!("{outline} is sealed, and --key FILE opens it"),
            _ => format!("{outline} cut by the capture: {captured} of {sent} bytes"),
        };
        if let Some(Event { step, .. }) = steps.iter().find(|step| step.receiver.is_some()).or(steps.first())
        {
            self.label.step = Some((step.verb(), shortened(&step.brief(), BRIEF_MAX)));
            self.line = format!("{} {}\n{}", step.verb(), shortened(&step.to_string(), LINE_MAX), self.line);
        }
    }

    /// Notes what the packet has caused.
    pub fn note_steps(&mut self, steps: &[Event], is_explained: bool) {
        self.verbs.extend(steps.iter().map(|event| event.step.verb()));
        for Event { step, .. } in
            steps.iter().filter(|step| matches!(step.occurrence, Occurrence::First { .. }))
        {
            self.note(match *step {
                Step::Decided { evidence: Evidence::Votes { is_repeat: true, .. }, .. } if !is_explained => {
                    continue;
                }
                Step::Decided { instances, ref contents, .. } => {
                    Outcome::Decided(instances, contents.clone().filter(|_| is_explained))
                }
                Step::Abandoned { .. } if is_explained => {
                    Outcome::Abandoned(shortened(&step.brief(), BRIEF_MAX))
                }
                Step::Election { verb: verb @ ElectionVerb::Prepare, ballot, .. } if !is_explained => {
                    Outcome::Election(self.sender, verb, ballot)
                }
                Step::Election {
                    verb: verb @ (ElectionVerb::Leads | ElectionVerb::Resigns), ballot, ..
                } => Outcome::Election(self.sender, verb, ballot),
                _ => continue,
            });
        }
    }

    /// The text beside the arrow.
    pub fn label(&self) -> String {
        match &self.label.step {
            Some((_, brief)) if self.count == 1 => return brief.clone(),
            Some((verb, _)) => return format!("{verb} \u{d7}{}", self.count),
            None => {}
        }
        let mut text = self.kind.name().to_owned();
        if !self.label.words.is_empty() {
            text.push(' ');
            text.push_str(&self.label.words);
        }
        // Into a string, which cannot fail.
        if let Some((mark, low, high)) = self.label.numbers {
            let _ = match (mark, low == high) {
                ("<", _) => write!(text, " <{high}"),
                (mark, true) => write!(text, " {mark}{low}"),
                (mark, false) => write!(text, " {mark}{low}\u{2013}{mark}{high}"),
            };
        }
        text.push_str(self.label.obstacle);
        if self.count > 1 {
            let _ = write!(text, " \u{d7}{}", self.count);
        }
        text
    }

    /// Merges a later event of the same sender, kind and destination into this one.
    pub fn absorb(&mut self, later: &DrawnEvent) {
        self.first_ns = self.first_ns.min(later.first_ns);
        self.last_ns = self.last_ns.max(later.last_ns);
        self.count += later.count;
        self.verbs.extend(&later.verbs);
        self.sequences = *self.sequences.start().min(later.sequences.start())
            ..=*self.sequences.end().max(later.sequences.end());
        if self.label.words != later.label.words {
            self.label.words.clear();
        }
        self.label.numbers = match (self.label.numbers, later.label.numbers) {
            (Some((mark, low, high)), Some((other, from, to))) if mark == other => {
                Some((mark, low.min(from), high.max(to)))
            }
            (mine, None) => mine,
            (None, theirs) => theirs,
            _ => None,
        };
        for &range in &later.instances {
            add(&mut self.instances, range);
        }
        for (&process, &time_ns) in &later.receipts {
            self.receipts.entry(process).or_insert(time_ns);
        }
        for (&process, count) in &later.losses {
            *self.losses.entry(process).or_default() += count;
        }
        for &copy in &later.copies {
            self.copied(copy);
        }
        for note in &later.notes {
            self.note(note.clone());
        }
        for remark in &later.remarks {
            self.remark(remark.clone());
        }
    }

    pub fn remark(&mut self, remark: String) {
        if self.remarks.len() < APART_MAX {
            self.remarks.push(remark);
        }
    }

    /// The same packet was sent to this address, too.
    pub fn copied(&mut self, to: SocketAddr) {
        if to != self.destination && !self.copies.contains(&to) && self.copies.len() < PROCESSES_MAX {
            self.copies.push(to);
        }
    }

    /// Adds a note. Decided instances that follow each other share one.
    fn note(&mut self, note: Outcome) {
        if let Outcome::Decided(added, _) = note {
            for known in &mut self.notes {
                if let Outcome::Decided(instances, _) = *known
                    && added.first <= instances.until
                    && instances.first <= added.until
                {
                    let joined =
                        Range::new(instances.first.min(added.first), instances.until.max(added.until));
                    *known = Outcome::Decided(joined, None);
                    return;
                }
            }
        }
        if self.notes.len() < APART_MAX {
            self.notes.push(note);
        }
    }
}

impl Label {
    fn of(packet: &Packet, instances: &[(u64, u64)]) -> Label {
        let words = match packet.body {
            Body::Phase1a(body) => body.ballot.get().to_string(),
            Body::Phase1b(body, ..) => body.ballot.get().to_string(),
            Body::Nack(body) => body.refused.get().to_string(),
            Body::Ack(_, [ack, ..]) => format!("C{}", ack.client),
            Body::ExpiredLife(body) => format!("A{}", body.acceptor),
            _ => String::new(),
        };
        let until = |until: u64| Some(("<", until, until));
        let numbers = match packet.body {
            Body::Submit(body, _) => Some(("#", body.number(), body.number())),
            Body::Ack(_, [ack, ..]) => until(ack.decided_until.get()),
            Body::Watermark(body) => until(body.decided_until.get()),
            Body::Report(body) => until(body.delivered_until.get()),
            Body::Phase1b(..) => None,
            _ => span(instances).map(|(first, last)| ("i", first, last)),
        };
        Label { words, numbers, ..Label::default() }
    }
}

/// The lowest and the highest number in the ranges.
fn span(ranges: &[(u64, u64)]) -> Option<(u64, u64)> {
    ranges.iter().copied().reduce(|sum, range| (sum.0.min(range.0), sum.1.max(range.1)))
}

/// Adds a range. If there are too many, one range that covers all replaces them.
fn add(ranges: &mut InstanceRanges, range: (u64, u64)) {
    if let Some(last) = ranges.last_mut()
        && range.0 >= last.0
        && range.0 <= last.1.saturating_add(1)
    {
        last.1 = last.1.max(range.1);
        return;
    }
    if ranges.push(range).is_err() {
        *ranges = span(ranges).and_then(|all| span(&[all, range])).into_iter().collect();
    }
}

/// The first characters of a text, with an ellipsis if there are more.
pub fn shortened(text: &str, characters: usize) -> String {
    match text.char_indices().nth(characters) {
        Some((end, _)) => format!("{}\u{2026}", &text[..end]),
        None => text.into(),
    }
}
