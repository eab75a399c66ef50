//! Finds out which step of the protocol a packet is, and makes its line.

mod catch_up;
mod election;
mod voting;

use super::lines::{Line, Lines, Receiver, Sending};
use super::log::{Log, SeenBatch};
use super::step::Step;
use super::values::{Contents, ValueReader};
use crate::addresses::{Addresses, Audience};
use crate::dump::{Filter, SenderId};
use crate::facts::led_ballot;
use crate::outline::{Front, Outline, Part};
use crate::requests::{CatchUpRequest, Requests};
use crate::sighting::Sighting;
use std::net::SocketAddr;
use std::rc::Rc;
use wire::{Ballot, Batch, Body, Entry, Kind, Packet, Range, Role, flags};

/// How many logs are followed at once.
const LOGS_MAX: usize = 4;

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
    pub(super) lines: Lines,
    values: ValueReader,
    addresses: Addresses,
    requests: Requests,
    /// The log of the latest packet that named one, and the others that were seen.
    log: Log,
    other_logs: Vec<Log>,
    first_log: u32,
}

/// A packet with its fragments put together.
struct Message<'a> {
    sending: Sending,
    outline: Outline<'a>,
    /// `None` if the capture has cut it.
    packet: Option<Packet<'a>>,
    destination: SocketAddr,
    cause: Option<CatchUpRequest>,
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

    fn is_comparison(&self) -> bool {
        self.cause.is_some_and(|request| request.is_comparison)
    }

    fn line(&self, receiver: Receiver, step: Step) -> Line {
        Line::new(self.sending.time_ns, self.log, step).sent(self.sender(), Some(receiver))
    }
}

impl<'a> Interpreter<'a> {
    /// With `lists_all`, a line shows every value of its batch.
    pub fn new(filter: &'a Filter, lists_all: bool) -> Interpreter<'a> {
        Interpreter {
            filter,
            lines: Lines::default(),
            values: ValueReader::new(lists_all),
            addresses: Addresses::default(),
            requests: Requests::default(),
            log: Log::default(),
            other_logs: Vec::new(),
            first_log: 0,
        }
    }

    /// Returns whether a line stands for this packet, and discards the lines.
    pub fn select(&mut self, sighting: &Sighting) -> bool {
        while self.lines.release(Lines::HELD_MAX).is_some() {}
        self.see(sighting)
    }

    /// The first instance without a decision that the filter asks for, and how many there are.
    pub(super) fn undecided(&self) -> Option<(u64, usize)> {
        let mut wanted = self.log.undecided().filter(|instance| self.filter.wants_instance(*instance));
        Some((wanted.next()?, 1 + wanted.count()))
    }

    /// Returns whether a line stands for this packet. That is false for a further copy.
    pub(super) fn see(&mut self, sighting: &Sighting) -> bool {
        let message = sighting.message().filter(|_| !matches!(sighting.part, Part::Sealed(..)));
        let Some((outline, packet)) = message else { return false };
        let (time_ns, kind) = (sighting.time_ns, outline.kind.whole());
        // Relays send the leader's proposals and watermarks from their own addresses.
        if let Some(packet) = &packet
            && !sighting.is_bundled
            && !matches!(kind, Kind::Phase2a | Kind::Watermark | Kind::Submit | Kind::Repair)
        {
            self.addresses.learn(sighting.datagram, packet);
        }
        self.log.leader.hear(outline.sender, time_ns);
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
            _ => !is_step(kind) && led.is_none(),
        };
        if is_routine {
            return false;
        }
        let log = outline.header.log.get();
        let names_log = log != 0 && (kind.info().names_log || led.is_some());
        if names_log {
            self.switch_to(log);
        }
        let message = Message {
            sending: Sending {
                time_ns,
                sequence: outline.sequence,
                is_wanted: sighting.wanted,
                is_cut: packet.is_none(),
            },
            outline,
            packet,
            destination: sighting.datagram.destination,
            cause: self.requests.cause(sighting.datagram, &outline, packet.as_ref()),
            log: (names_log && log != self.first_log).then_some(log),
        };
        let leads = names_log && led.is_some_and(|ballot| self.leads(&message, ballot));
        self.interpret(&message) | leads
    }

    fn interpret(&mut self, message: &Message) -> bool {
        let Some(packet) = message.packet else {
            return match message.outline.front {
                Front::Submit { session, number } => self.submit(message, session, number, None),
                Front::Phase2a { ballot, instance, decided_until } => {
                    self.watermark(message, ballot, decided_until)
                        | self.accept(message, instance, ballot, None)
                }
                Front::Repair { ballot, instance } => self.batch(message, instance, ballot, None),
                Front::Other => false,
            };
        };
        match packet.body {
            Body::Submit(body, piece) => match body.entry(packet.sender.id, piece) {
                Some(entry) => self.submit(message, entry.incarnation, entry.number, Some(entry)),
                None => false,
            },
            Body::Phase1a(body) => self.prepare(message, body),
            Body::Phase1b(body, _, runs) => self.promise(message, body, runs),
            Body::Nack(body) => self.refuse(message, body),
            Body::Phase2a(body, batch) => {
                let ballot = body.ballot(packet.sender);
                self.watermark(message, ballot, body.decided_until.get())
                    | self.accept(message, body.instance.get(), ballot, Some(batch))
            }
            Body::Phase2b(body, lives, ranges) => {
                self.fence(message, body) | self.accepted(message, body, lives, ranges)
            }
            Body::Watermark(body) => self.watermark(message, body.ballot.get(), body.decided_until.get()),
            Body::CatchUp(_, ranges) => self.catch_up(message, ranges),
            Body::Fetch(body, ranges) => self.fetch(message, body, ranges),
            Body::Repair(body, batch) => {
                self.batch(message, body.instance.get(), body.ballot.get(), Some(batch))
            }
            Body::Heartbeat(_) => self.resign(message, "and lets another proposer lead"),
            Body::Hello(..) => self.resign(message, "because its process ends"),
            Body::Checkpoint(body) => self.trimmed(message, body),
            _ => false,
        }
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
        let clients = &self.filter.clients;
        let has_client = |batch: Batch| batch.entries().any(|entry| clients.contains(&entry.client));
        SeenBatch {
            contents: Rc::new(batch.map_or_else(Contents::cut, |batch| self.values.read_batch(batch))),
            digest: batch.map(|batch| wire::checksum(0, batch.as_bytes())),
            is_wanted: clients.is_empty() || batch.is_some_and(has_client),
        }
    }

    fn submit(&mut self, message: &Message, session: u64, number: u64, entry: Option<Entry>) -> bool {
        let receiver = match self.addresses.audience(message.destination) {
            Audience::One(process) => Receiver::One(process),
            _ => Receiver::Group(Role::Proposer),
        };
        // What a client repeats to a new leader gets a new line.
        let identity = (Kind::Submit as u8, message.sender().id, session, number, self.log.leader.ballot);
        self.lines.add_once(identity, message.sending, || {
            let contents = Rc::new(entry.map_or_else(Contents::cut, |entry| self.values.read([entry])));
            message.line(receiver, Step::Submit { entries: only(number), contents })
        })
    }
}

fn only(number: u64) -> Range {
    Range::new(number, number.saturating_add(1))
}

/// The proposer that owns a ballot.
fn owner(ballot: Ballot) -> Receiver {
    Receiver::One(SenderId { role: Role::Proposer, id: ballot.proposer() })
}
