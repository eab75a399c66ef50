//! Turns packets into the steps of the protocol. Every view but `wire check` gets its steps here.

mod catch_up;
mod election;
mod guests;
mod losses;
mod voting;

use super::Detail;
use super::ending::{Conclusion, Ending};
use super::event::{Event, Occurrence, Receiver};
use super::log::{Log, SeenBatch};
use super::recent::{QuickHash, RecentMap};
use super::roster::Roster;
use super::step::Step;
use super::traces::Traces;
use super::values::{Contents, ValueReader};
use crate::addresses::{Addresses, Audience};
use crate::dump::{CaptureInput, Filter, SenderId};
use crate::facts::{EntryId, entry_ids, led_ballot};
use crate::outline::{Front, Outline, Part};
use crate::requests::{CatchUpRequest, Requests};
use crate::sighting::Sighting;
use std::hash::{BuildHasher, Hash};
use std::net::SocketAddr;
use std::rc::Rc;
use wire::{Ballot, Batch, Body, Entry, Kind, Packet, Range, Role, flags};

/// How many logs are followed at once.
const LOGS_MAX: usize = 4;
/// Batches this far from the filter's instances are not read. A long value may begin in a nearer one.
const INSTANCES_NEAR: u64 = 1 << 13;

/// Whether packets of this kind can be a step of the protocol.
pub fn is_step(kind: Kind) -> bool {
    use Kind::{CatchUp, Fetch, Nack, Phase1a, Phase1b, Phase2a, Phase2b, Repair, Submit, Watermark};
    matches!(
        kind.whole(),
        Submit | Phase1a | Phase1b | Nack | Phase2a | Phase2b | Watermark | CatchUp | Fetch | Repair
    )
}

pub struct Interpreter<'a> {
    filter: &'a Filter,
    detail: Detail,
    /// The events of the latest packet.
    events: Vec<Event>,
    /// The steps that their senders may repeat, by key.
    taken: RecentMap<u64, TakenStep>,
    values: ValueReader,
    /// The values of the latest entries, for their acks.
    submitted: RecentMap<EntryId, Rc<Contents>>,
    roster: Roster,
    pub addresses: Addresses,
    traces: Traces,
    requests: Requests,
    /// The request that has caused the latest packet.
    cause: Option<CatchUpRequest>,
    /// The log of the latest packet that named one, and the others that were seen.
    log: Log,
    other_logs: Vec<Log>,
    first_log: u32,
}

/// A packet, as far as it matters for telling retries from copies.
#[derive(Clone, Copy)]
struct Sending {
    time_ns: i128,
    sequence: u64,
    is_wanted: bool,
}

/// A step that a process has taken, and may repeat.
struct TakenStep {
    first_ns: i128,
    /// The highest sequence number of its packets. Copies of one packet share the number.
    sequence: u64,
    retries: u64,
}

/// A packet with its fragments put together.
struct Message<'a> {
    sending: Sending,
    outline: Outline<'a>,
    /// `None` if the capture has cut it.
    packet: Option<Packet<'a>>,
    destination: SocketAddr,
    /// The log that its line must name.
    log: Option<u32>,
}

impl Message<'_> {
    fn sender(&self) -> SenderId {
        self.outline.sender.into()
    }

    /// Tells the starts of all processes apart.
    fn origin(&self) -> (u8, u16, u64) {
        let sender = self.outline.sender;
        (sender.role as u8, sender.id, sender.incarnation)
    }

    fn event(&self, receiver: Receiver, step: Step) -> Event {
        Event::new(self.sending.time_ns, self.log, step).sent(self.sender(), Some(receiver))
    }
}

impl<'a> Interpreter<'a> {
    /// It reports the steps that pass the filter. The other packets still count as evidence.
    pub fn new(inputs: &[CaptureInput], filter: &'a Filter, detail: Detail) -> Interpreter<'a> {
        Interpreter {
            filter,
            detail,
            events: Vec::new(),
            taken: RecentMap::default(),
            values: ValueReader::new(detail),
            submitted: RecentMap::default(),
            roster: Roster::default(),
            addresses: Addresses::default(),
            traces: Traces::new(inputs.iter().map(|input| input.name.as_str()), detail),
            requests: Requests::default(),
            cause: None,
            log: Log::default(),
            other_logs: Vec::new(),
            first_log: 0,
        }
    }

    /// Replaces `events` with what this packet shows. It must see all packets. A further copy shows no step.
    /// A loss among the events is one of the capture that has this packet.
    pub fn see(&mut self, sighting: &Sighting, events: &mut Vec<Event>) {
        let packet = if let Part::Packet(packet) = &sighting.part { Some(packet) } else { None };
        if let Some(packet) = packet.filter(|_| !sighting.is_bundled) {
            self.addresses.learn(sighting.datagram, packet);
        }
        self.cause =
            sighting.outline.and_then(|outline| self.requests.cause(sighting.datagram, &outline, packet));
        self.find_steps(sighting);
        self.find_losses(sighting);
        events.clear();
        std::mem::swap(events, &mut self.events);
    }

    /// Whether the latest packet belongs to a learner's comparison after an election.
    pub fn is_comparison(&self) -> bool {
        self.cause.is_some_and(|request| request.is_comparison)
    }

    /// What this ballot has proposed for a recent instance, if the capture has shown it.
    pub fn batch(&self, instance: u64, ballot: Ballot) -> Option<&SeenBatch> {
        self.log.batch(instance, ballot)
    }

    /// The proposer that leads, as far as the capture has shown.
    pub fn leader(&self) -> Option<SenderId> {
        let leader = &self.log.leader;
        (!leader.ballot.is_zero() && !leader.has_resigned).then(|| leader.process())
    }

    /// How many acceptors there are, as far as their votes show.
    pub fn acceptors(&self) -> Option<usize> {
        self.log.stances.acceptors()
    }

    /// What is open after the latest packet, and why.
    pub fn conclusions(&self) -> Vec<Conclusion> {
        let Interpreter { filter, roster, log, submitted, .. } = self;
        Ending { filter, roster, log, submitted, deaf_links: self.traces.deaf_links() }.conclusions()
    }

    /// The same as steps, at the time of that packet.
    pub fn ending(&self) -> impl Iterator<Item = Event> {
        self.conclusions()
            .into_iter()
            .map(|conclusion| Event::new(self.roster.now_ns, None, Step::Ending(conclusion)))
    }

    fn find_steps(&mut self, sighting: &Sighting) {
        let Some((outline, packet)) = sighting.message().filter(|_| !sighting.part.lacks_key()) else {
            return;
        };
        let (time_ns, kind) = (sighting.time_ns, outline.kind.whole());
        self.log.leader.hear(&outline, time_ns);
        self.roster.hear(&outline, packet.as_ref(), time_ns);
        let led = match (&packet, outline.front) {
            (Some(packet), _) => led_ballot(packet),
            (None, Front::Phase2a { ballot, .. }) => Some(ballot),
            (None, _) => None,
        };
        let is_routine = match packet.map(|packet| packet.body) {
            Some(Body::Phase2b(_, _, [])) => outline.header.flags & flags::FENCE == 0,
            Some(Body::Heartbeat(_)) => {
                outline.header.flags & (flags::UNFIT | flags::LEADING) != flags::UNFIT
            }
            Some(Body::Hello(body, _)) => outline.sender.role != Role::Proposer || !body.ends(outline.sender),
            Some(Body::Checkpoint(body)) => body.kept_from.get() == 0,
            Some(Body::Ack(..) | Body::Report(_) | Body::Prefix(_)) => false,
            Some(Body::ProcessStatus(..)) => outline.sender.role != Role::Learner,
            _ => !is_step(kind) && led.is_none(),
        };
        if is_routine {
            return;
        }
        let log = outline.header.log.get();
        let names_log = log != 0 && (kind.info().names_log || led.is_some());
        if names_log {
            self.switch_to(log);
        }
        let message = Message {
            sending: Sending { time_ns, sequence: outline.sequence, is_wanted: sighting.wanted },
            outline,
            packet,
            destination: sighting.datagram.destination,
            log: (names_log && log != self.first_log).then_some(log),
        };
        if let Some(ballot) = led.filter(|_| names_log) {
            self.leads(&message, ballot);
        }
        self.interpret(&message);
        self.log.note_time(time_ns);
    }

    fn interpret(&mut self, message: &Message) {
        let Some(packet) = message.packet else {
            return match message.outline.front {
                Front::Submit { session, number } => self.submit(message, session, number, None),
                Front::Phase2a { ballot, instance, decided_until } => {
                    self.watermark(message, ballot, decided_until);
                    self.accept(message, instance, ballot, None);
                }
                Front::Repair { ballot, instance } => self.repair(message, instance, ballot, None),
                Front::Other => {}
            };
        };
        match packet.body {
            Body::Submit(body, piece) => match body.entry(packet.sender.id, piece) {
                Some(entry) => self.submit(message, entry.incarnation, entry.number, Some(entry)),
                None => self.question(message, body.session.get()),
            },
            Body::Phase1a(body) => self.prepare(message, body),
            Body::Phase1b(body, _, runs) => self.promise(message, body, runs),
            Body::Nack(body) => self.refuse(message, body),
            Body::Phase2a(body, batch) => {
                let ballot = body.ballot(packet.sender);
                self.watermark(message, ballot, body.decided_until.get());
                self.accept(message, body.instance.get(), ballot, Some(batch));
            }
            Body::Phase2b(body, lives, ranges) => {
                self.fence(message, body);
                self.accepted(message, body, lives, ranges);
            }
            Body::Watermark(body) => self.watermark(message, body.ballot.get(), body.decided_until.get()),
            Body::CatchUp(_, ranges) => self.catch_up(message, ranges),
            Body::Fetch(body, ranges) => self.fetch(message, body, ranges),
            Body::Repair(body, batch) => {
                self.repair(message, body.instance.get(), body.ballot.get(), Some(batch));
            }
            Body::Heartbeat(_) => self.resign(message, "and lets another proposer lead"),
            Body::Hello(..) => self.resign(message, "because its process ends"),
            Body::Checkpoint(body) => self.trimmed(message, body),
            Body::Prefix(body) => self.compare_digests(message, body),
            Body::Ack(_, records) => records.iter().for_each(|record| self.acknowledge(message, record)),
            Body::Report(body) if packet.sender.role == Role::Learner => self.read_report(message, body),
            Body::ProcessStatus(body, _) => self.read_status(message, body),
            _ => {}
        }
    }

    fn report(&mut self, event: Event) {
        let contents = event.step.contents().filter(|_| !event.step.is_answer());
        let is_hidden = event.is_hidden || contents.is_some_and(|contents| self.hides(contents));
        self.events.push(Event { is_hidden, ..event });
    }

    /// Reports a step that its sender may repeat, unless the packet is only a copy.
    fn report_once(&mut self, identity: impl Hash, sending: Sending, event: impl FnOnce(&mut Self) -> Event) {
        let Sending { time_ns, sequence, is_wanted } = sending;
        let key = QuickHash::default().hash_one(identity);
        let occurrence = match self.taken.get_mut(&key) {
            None => {
                self.taken.insert(key, TakenStep { first_ns: time_ns, sequence, retries: 0 });
                Occurrence::First { key: Some(key) }
            }
            Some(taken) if sequence > taken.sequence => {
                (taken.sequence, taken.retries) = (sequence, taken.retries + 1);
                Occurrence::Retry { key, count: taken.retries, lasted_ns: time_ns - taken.first_ns }
            }
            Some(_) => return,
        };
        if is_wanted {
            let event = event(self);
            self.report(Event { occurrence, ..event });
        }
    }

    /// Bookkeeping is shown only to somebody who asks for its instance.
    fn hides(&self, contents: &Contents) -> bool {
        contents.is_bookkeeping && self.filter.instances.is_none()
    }

    fn hides_proposal(&self, instance: u64, ballot: Ballot) -> bool {
        self.log.batch(instance, ballot).is_some_and(|batch| self.hides(&batch.contents))
    }

    /// Makes this the current log.
    fn switch_to(&mut self, id: u32) {
        if self.first_log == 0 {
            (self.first_log, self.log.id) = (id, id);
        }
        if id != self.log.id {
            let known = self.other_logs.iter().position(|log| log.id == id);
            let log = known.map_or_else(|| Log::new(id), |at| self.other_logs.remove(at));
            self.other_logs.insert(0, std::mem::replace(&mut self.log, log));
            self.other_logs.truncate(LOGS_MAX - 1);
        }
    }

    /// The process that has this address, or `group` if the address is that of a group.
    fn receiver(&self, address: SocketAddr, group: Role) -> Receiver {
        match self.addresses.audience(address) {
            Audience::One(process) => Receiver::One(process),
            _ if address.ip().is_multicast() => Receiver::Group(group),
            _ => Receiver::Unknown,
        }
    }

    /// The batch of a 2a or a repair. It is read only if the log does not have it whole.
    fn read_batch(&mut self, instance: u64, ballot: Ballot, batch: Option<Batch>) -> SeenBatch {
        if let Some(known) = self.log.batch(instance, ballot).filter(|known| known.digest.is_some()) {
            return known.clone();
        }
        let near =
            Range::new(instance.saturating_sub(INSTANCES_NEAR), instance.saturating_add(INSTANCES_NEAR));
        let (batch, clients) = (batch.filter(|_| self.filter.wants_any(near)), &self.filter.clients);
        let has_client = |batch: Batch| batch.entries().any(|entry| clients.contains(&entry.client));
        SeenBatch {
            contents: Rc::new(batch.map_or_else(Contents::cut, |batch| self.values.read_batch(batch))),
            entries: batch.into_iter().flat_map(entry_ids).collect(),
            values: batch.map(|batch| batch.entries().map(values_in).sum()),
            digest: batch.map(|batch| wire::checksum(0, batch.as_bytes())),
            is_wanted: clients.is_empty() || batch.is_some_and(has_client),
        }
    }
}

/// How many values end in an entry. The oldest clients do not say so, and theirs must be counted.
fn values_in(entry: Entry) -> u64 {
    if entry.count() > 0 { entry.count().into() } else { entry.values().count() as u64 }
}

fn only(number: u64) -> Range {
    Range::new(number, number.saturating_add(1))
}

/// The proposer that owns a ballot.
fn owner(ballot: Ballot) -> Receiver {
    Receiver::One(SenderId { role: Role::Proposer, id: ballot.proposer() })
}
