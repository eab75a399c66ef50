//! Turns sightings into events: recognises each packet, notes what it caused, and merges similar
//! ones.

use super::event::{DrawnEvent, Outcome, Receipt, shortened};
use crate::addresses::{Addresses, Audience};
use crate::dump::SenderId;
use crate::facts::led_ballot;
use crate::outline::{Front, Outline, Part};
use crate::sighting::Sighting;
use crate::votes::VoteCounter;
use std::collections::{BTreeMap, VecDeque};
use wire::{Ballot, Body, Kind, Role};

/// How many processes are drawn. The packets of further ones are left out and counted.
pub const PROCESSES_MAX: usize = 48;
/// How many characters of a trace's comment are kept.
const REMARK_MAX: usize = 200;
/// How many restarts of a process are drawn.
const STARTS_MAX: usize = 64;
/// How many packets are remembered, to recognise further sightings of them.
const RECENT_MAX: usize = 1 << 16;
/// If there are too many events, similar ones within this time are merged first, ns. Then the time
/// is doubled.
const WINDOW_NS: i128 = 100_000;

/// A process that has sent packets.
#[derive(Clone, Debug)]
pub struct Participant {
    pub id: SenderId,
    incarnation: u64,
    /// When it started; `None` if that was before the capture.
    pub born_ns: Option<i128>,
    /// When this incarnation sent its last packet.
    last_ns: i128,
    /// The times between the last packet of one incarnation and the first of the next. It restarted
    /// somewhere in between.
    pub absent_ns: Vec<(i128, i128)>,
}

/// Everything that is drawn.
#[derive(Default)]
pub struct Gathered {
    pub processes: Vec<Participant>,
    /// By the time of their first packet.
    pub events: Vec<DrawnEvent>,
    pub addresses: Addresses,
    /// One for each file.
    pub traces: Vec<ProcessTrace>,
    /// Distinct packets that are drawn.
    pub packets: u64,
    /// Packets left out because there are too many processes or events.
    pub left_out: u64,
    /// Malformed packets, and packets cut within their header.
    pub not_drawn: u64,
    pub quorum: usize,
    /// The leader before the first event.
    pub led_before: Option<SenderId>,
    /// Whether similar packets were merged.
    pub together: bool,
}

/// The process whose trace a file is, and the times of its first and last packet.
#[derive(Clone, Debug, Default)]
pub struct ProcessTrace {
    pub process: Option<SenderId>,
    pub span_ns: Option<(i128, i128)>,
}

type PacketKey = (SenderId, u64, u64);

/// Gathers events. It holds at most twice as many as may be drawn.
pub struct Gather {
    all: Gathered,
    events_max: usize,
    window_ns: i128,
    recent: BTreeMap<PacketKey, usize>,
    order: VecDeque<PacketKey>,
    votes: VoteCounter,
    /// The last comment of a trace, until an event takes it.
    remark: Option<String>,
    asked: Ballot,
    leader: Ballot,
    leading: Option<SenderId>,
}

impl Gather {
    /// `traces`: for each file, the process whose trace it is.
    pub fn new(traces: Vec<Option<SenderId>>, events_max: usize) -> Gather {
        let traces = traces.into_iter().map(|process| ProcessTrace { process, span_ns: None }).collect();
        Gather {
            all: Gathered { traces, ..Gathered::default() },
            events_max: events_max.max(1),
            window_ns: WINDOW_NS,
            recent: BTreeMap::new(),
            order: VecDeque::new(),
            votes: VoteCounter::default(),
            remark: None,
            asked: Ballot::ZERO,
            leader: Ballot::ZERO,
            leading: None,
        }
    }

    pub fn see(&mut self, sighting: &Sighting) {
        let time_ns = sighting.time_ns;
        let process = sighting.datagram.note.process.as_deref();
        let trace = &mut self.all.traces[sighting.file];
        let (first, last) = trace.span_ns.unwrap_or((time_ns, time_ns));
        trace.span_ns = Some((first.min(time_ns), last.max(time_ns)));
        // Traces that the engine writes name their process.
        trace.process = process.and_then(owner_of_trace).or(trace.process);
        let receiver = trace.process;
        if let Some(comment) = sighting.comment {
            let process = process.unwrap_or("the capture");
            self.remark = Some(format!("{process}: {}", shortened(comment, REMARK_MAX)));
        }
        let Some(outline) = &sighting.outline else {
            self.all.not_drawn += 1;
            return;
        };
        if let Part::Packet(packet) = &sighting.part
            && !sighting.is_bundled
        {
            self.all.addresses.learn(sighting.datagram, packet);
        }
        let sender = SenderId::from(outline.sender);
        let receiver = receiver.filter(|process| *process != sender);
        let identity = (sender, outline.sender.incarnation, outline.sequence);
        let known = self.recent.get(&identity).copied();
        let at = known.unwrap_or_else(|| self.add(sighting, outline, identity));
        if let Some(event) = self.all.events.get_mut(at) {
            event.copied(sighting.datagram.destination);
            if (known.is_none() || receiver.is_some())
                && let Some(remark) = self.remark.take()
            {
                event.remark(remark);
            }
            if let Some(process) = receiver {
                // It was sent no later than it came.
                event.receive(Receipt { process, time_ns, count: 1 });
            }
        }
        if self.all.events.len() >= 2 * self.events_max {
            self.draw_together();
        }
    }

    /// Adds a packet at its first sighting. Returns the index of its event, or `usize::MAX` if it
    /// is not drawn.
    fn add(&mut self, sighting: &Sighting, outline: &Outline, identity: PacketKey) -> usize {
        let mut event = DrawnEvent::of(sighting, outline);
        self.note(&mut event, sighting, outline);
        let known = self.know(&mut event, identity);
        let drawn = known && sighting.wanted;
        let at = if drawn { self.all.events.len() } else { usize::MAX };
        self.recent.insert(identity, at);
        self.order.push_back(identity);
        if self.order.len() > RECENT_MAX
            && let Some(oldest) = self.order.pop_front()
        {
            self.recent.remove(&oldest);
        }
        if drawn {
            if self.all.events.is_empty()
                && !event.notes.iter().any(|note| matches!(note, Outcome::Leads(..)))
            {
                self.all.led_before = self.leading;
            }
            self.all.packets += 1;
            self.all.events.push(event);
        } else {
            self.all.left_out += u64::from(!known && sighting.wanted);
        }
        at
    }

    /// Returns whether the sender is drawn.
    fn know(&mut self, event: &mut DrawnEvent, (id, incarnation, sequence): PacketKey) -> bool {
        let processes = &mut self.all.processes;
        match processes.binary_search_by_key(&id, |process| process.id) {
            Ok(at) => {
                let process = &mut processes[at];
                if process.incarnation < incarnation {
                    if process.absent_ns.len() < STARTS_MAX {
                        process.absent_ns.push((process.last_ns, event.first_ns));
                    }
                    (process.incarnation, process.last_ns) = (incarnation, event.first_ns);
                    event.note(Outcome::Restarted(id));
                } else if process.incarnation == incarnation {
                    process.last_ns = process.last_ns.max(event.first_ns);
                }
                true
            }
            Err(_) if processes.len() == PROCESSES_MAX => false,
            Err(at) => {
                let born_ns = (sequence == 0).then_some(event.first_ns);
                let (last_ns, absent_ns) = (event.first_ns, Vec::new());
                processes.insert(at, Participant { id, incarnation, born_ns, last_ns, absent_ns });
                true
            }
        }
    }

    /// Notes what a packet causes.
    fn note(&mut self, event: &mut DrawnEvent, sighting: &Sighting, outline: &Outline) {
        let led = match (&sighting.part, outline.front) {
            (Part::Packet(packet), _) => led_ballot(packet),
            (_, Front::Phase2a { ballot, .. }) => Some(ballot),
            _ => None,
        };
        if let Some(ballot) = led.filter(|ballot| *ballot > self.leader) {
            (self.leader, self.leading) = (ballot, Some(event.sender));
            event.note(Outcome::Leads(event.sender, ballot));
        }
        let Part::Packet(packet) = &sighting.part else { return };
        match packet.body {
            Body::Phase1a(body) if body.ballot.get() > self.asked => {
                self.asked = body.ballot.get();
                event.note(Outcome::Asks(event.sender, self.asked));
            }
            Body::Phase2b(body, lives, ranges) => {
                let votes = self.votes.hear(packet.sender.id, body.ballot.get(), lives.len(), ranges);
                for vote in votes.into_iter().filter(|vote| vote.chosen) {
                    event.note(Outcome::Chosen(vote.instance, vote.instance));
                }
            }
            _ => {}
        }
    }

    /// Merges similar events over longer and longer times, until few enough are left.
    fn draw_together(&mut self) {
        self.all.together = true;
        let times = || self.all.events.iter().map(|event| event.first_ns);
        let whole = times().max().unwrap_or_default() - times().min().unwrap_or_default();
        loop {
            let last = self.window_ns > whole;
            // At last, packets to different destinations are merged, too.
            self.merge(!last);
            if last {
                let kept = self.events_max.min(self.all.events.len());
                for event in self.all.events.drain(kept..) {
                    self.all.left_out += event.count;
                    self.all.packets -= event.count;
                }
            }
            if self.all.events.len() <= self.events_max {
                return;
            }
            self.window_ns *= 2;
        }
    }

    fn merge(&mut self, by_destination: bool) {
        let mut merged: Vec<DrawnEvent> = Vec::with_capacity(self.events_max);
        let mut open: BTreeMap<(SenderId, Kind, Option<std::net::SocketAddr>), usize> = BTreeMap::new();
        let mut moved = Vec::with_capacity(self.all.events.len());
        for event in self.all.events.drain(..) {
            let key = (event.sender, event.kind, by_destination.then_some(event.destination));
            let at = match open.get(&key) {
                Some(at) if event.first_ns - merged[*at].first_ns <= self.window_ns => {
                    merged[*at].absorb(event);
                    *at
                }
                _ => {
                    merged.push(event);
                    merged.len() - 1
                }
            };
            open.insert(key, at);
            moved.push(at);
        }
        self.all.events = merged;
        for at in self.recent.values_mut() {
            *at = moved.get(*at).copied().unwrap_or(usize::MAX);
        }
    }

    pub fn finish(mut self) -> Gathered {
        if self.all.events.len() > self.events_max {
            self.draw_together();
        }
        self.all.events.sort_by_key(|event| event.first_ns);
        self.all.quorum = self.votes.quorum();
        self.all
    }
}

/// The process that wrote a trace. A node, such as `N1`, has no line, so its acceptor stands for it.
fn owner_of_trace(name: &str) -> Option<SenderId> {
    match name.strip_prefix('N') {
        Some(id) => Some(SenderId { role: Role::Acceptor, id: id.parse().ok()? }),
        None => SenderId::read(name),
    }
}

/// What is known of the arrival of an event at a receiver.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum ArrivalEvidence {
    /// The receiver's trace shows it at this time, ns.
    Seen(i128),
    /// The receiver listens to the destination, but no trace shows whether the event arrived.
    Inferred,
    /// The receiver's trace lacks this many packets of the event.
    Lost(u64),
}

impl Gathered {
    /// The receivers of an event, as indices of processes. `None` if nothing shows who listens to
    /// its destination.
    pub fn receivers(&self, event: &DrawnEvent) -> Option<Vec<(usize, ArrivalEvidence)>> {
        let destinations = || [event.destination].into_iter().chain(event.copies.iter().copied());
        let audiences: Vec<Audience> = destinations().map(|to| self.addresses.audience(to)).collect();
        let during = |from: i128, to: i128| from < event.first_ns && event.last_ns < to;
        let heard = |process: &Participant| {
            audiences.iter().any(|audience| match audience {
                Audience::Roles(roles) => roles.contains(&process.id.role),
                Audience::One(one) => process.id == *one,
                Audience::Unknown => false,
            })
        };
        // Whether a trace of the process covers the time of the event.
        let traced = |process: SenderId| {
            let mut traces = self.traces.iter().filter(|trace| trace.process == Some(process));
            traces.any(|trace| trace.span_ns.is_some_and(|(from, to)| during(from, to)))
        };
        let mut all = Vec::new();
        for (at, process) in self.processes.iter().enumerate() {
            let receipt = event.receipts.iter().find(|receipt| receipt.process == process.id);
            if process.id == event.sender || !(heard(process) || receipt.is_some()) {
                continue;
            }
            let way = match receipt {
                Some(receipt) if receipt.count < event.count => {
                    ArrivalEvidence::Lost(event.count - receipt.count)
                }
                Some(receipt) => ArrivalEvidence::Seen(receipt.time_ns),
                None if traced(process.id) => ArrivalEvidence::Lost(event.count),
                None if process.born_ns.is_some_and(|born| event.last_ns < born) => continue,
                None if process.absent_ns.iter().any(|(from, to)| during(*from, *to)) => continue,
                None => ArrivalEvidence::Inferred,
            };
            all.push((at, way));
        }
        let is_known = audiences.iter().any(|audience| *audience != Audience::Unknown);
        (is_known || !all.is_empty()).then_some(all)
    }
}
