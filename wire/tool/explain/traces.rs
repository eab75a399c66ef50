//! Follows the traces of processes, to find the packets that did not arrive, and where a trace ends.
//!
//! A packet is lost at a process if some capture shows it on its way to an address at which that process
//! receives, and the process's trace goes on without it. A packet may also be late, because the network
//! reorders it or the process is paused. So the trace must go on for a while before the packet counts as lost.

use super::Detail;
use super::event::Event;
use super::step::{SentPacket, Step};
use crate::addresses::Audience;
use crate::capture::{Direction, omits_packets};
use crate::dump::SenderId;
use crate::outline::Outline;
use crate::sighting::Sighting;
use crate::window::{Novelty, SequenceWindow};
use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::path::Path;
use wire::Role;

/// How long a packet may take after a later one of its sender has arrived at the same address, ns.
const REORDERING_NS: i128 = 100_000_000;
/// How long it may take if none has, ns.
const FLIGHT_NS: i128 = 2_000_000_000;
/// A process that wakes from a pause has read its sockets after this time, ns.
const DRAIN_NS: i128 = 100_000_000;
/// The end of a trace is news once the other captures have gone on for this long without its process, ns.
const END_NS: i128 = 1_000_000_000;
/// A link counts as cut once this many bursts in a row have not arrived. Packets that a process sends within
/// [`REORDERING_NS`] are one burst, because they are often lost together.
const DEAF_BURSTS: u64 = 3;
/// Beyond these numbers of traces, and of addresses, senders and packets for each, losses go unnoticed.
const TRACES_MAX: usize = 64;
const ADDRESSES_MAX: usize = 32;
const SENDERS_MAX: usize = 256;
const AWAITED_MAX: usize = 1 << 13;

/// The process that has written a trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner {
    Process(SenderId),
    /// An acceptor and a proposer.
    Node(u16),
}

/// What the traces reveal.
pub enum Finding {
    Lost(SentPacket, Option<Owner>, SocketAddr),
    /// A process ends or returns. The number is the horizon at the end of its trace.
    Presence(Event, u64),
}

/// A trace ends without any of the latest packets that a process has sent to its owner.
pub struct DeafLink {
    pub sender: SenderId,
    /// A node goes by the name of its acceptor.
    pub receiver: SenderId,
    pub since_ns: i128,
}

pub struct Traces {
    /// By file: the process after which it is named.
    named: Vec<Option<Owner>>,
    /// Captures that belong to no process are followed, too.
    follows_all: bool,
    traces: Vec<Trace>,
    /// The packets that are awaited already, by sender and destination.
    sent: BTreeMap<(SenderId, SocketAddr), SequenceWindow>,
    /// How many of the files that have ended are known.
    ended: usize,
}

struct Trace {
    file: usize,
    owner: Option<Owner>,
    incarnation: Option<u64>,
    last_ns: i128,
    /// The time of a recent packet. [`DRAIN_NS`] later, the trace has all that had arrived by then.
    mark_ns: i128,
    end: Option<End>,
    /// Where the process is seen to receive.
    addresses: Vec<SocketAddr>,
    links: BTreeMap<SenderId, Link>,
    /// Awaited packets that a later one has overtaken, with the time of that.
    overtaken: VecDeque<(i128, SocketAddr, SentPacket)>,
}

/// What is known after the last packet of a trace.
#[derive(Clone, Copy)]
struct End {
    /// How many instances were decided at that time.
    horizon: u64,
    /// When any capture last showed a new packet of the process. A killed process has not traced its last ones.
    heard_ns: i128,
    is_reported: bool,
}

/// The packets of one sender to the owner of a trace.
struct Link {
    heard: SequenceWindow,
    /// The incarnation and sequence number of the first one in the trace.
    first: Option<(u64, u64)>,
    paths: Vec<Flight>,
    unheard: Option<Unheard>,
}

/// The packets of any kind that were sent since one last arrived.
#[derive(Clone, Copy)]
struct Unheard {
    /// When the first burst began, and the last one that is counted.
    first_ns: i128,
    last_ns: i128,
    /// At most [`DEAF_BURSTS`].
    bursts: u64,
}

/// The packets that are on their way to one address, oldest first.
struct Flight {
    destination: SocketAddr,
    packets: VecDeque<SentPacket>,
    /// When a still older packet last arrived. The way is slow then, or the clocks differ.
    lagged_ns: i128,
}

impl Owner {
    /// Reads the name in a trace, such as `A2` or `N1`.
    fn read(name: &str) -> Option<Owner> {
        match name.strip_prefix(['N', 'n']) {
            Some(id) => id.parse().ok().map(Owner::Node),
            None => SenderId::read(name).map(Owner::Process),
        }
    }

    /// The process after which a file is named, as in `A2.pcap` or `learner-1.pcap`.
    fn of_file(path: &str) -> Option<Owner> {
        let stem = Path::new(path).file_name()?.to_str()?.split('.').next()?.to_ascii_lowercase();
        let digits =
            stem.trim_start_matches(|letter: char| letter.is_ascii_lowercase() || "-_".contains(letter));
        let role = stem[..stem.len() - digits.len()].trim_end_matches(['-', '_']);
        let known = Role::ALL.into_iter().find(|known| role == known.name());
        Owner::read(&format!("{}{digits}", known.map_or(role.to_owned(), |known| known.letter().to_string())))
    }

    /// The process itself, or this role of the node.
    pub fn process(self, role: Role) -> SenderId {
        match self {
            Owner::Process(process) => process,
            Owner::Node(id) => SenderId { role, id },
        }
    }
}

impl Traces {
    pub fn new<'a>(files: impl Iterator<Item = &'a str>, detail: Detail) -> Traces {
        Traces {
            named: files.map(Owner::of_file).collect(),
            follows_all: detail == Detail::Counts,
            traces: Vec::new(),
            sent: BTreeMap::new(),
            ended: 0,
        }
    }

    /// One capture alone shows no loss.
    pub fn are_comparable(&self) -> bool {
        self.named.len() > 1
    }

    /// The process whose trace has this packet.
    pub fn owner(&self, sighting: &Sighting) -> Option<Owner> {
        sighting.datagram.note.process.as_deref().and_then(Owner::read).or(self.named[sighting.file])
    }

    /// Notes that a capture has this packet. It must see all packets.
    pub fn see(&mut self, sighting: &Sighting, horizon: u64, found: &mut Vec<Finding>) {
        self.find_ends(sighting, horizon, found);
        let (owner, file, time_ns) = (self.owner(sighting), sighting.file, sighting.time_ns);
        if owner.is_none() && !self.follows_all {
            return;
        }
        let known = self.traces.iter().position(|trace| (trace.file, trace.owner) == (file, owner));
        if known.is_none() && self.traces.len() == TRACES_MAX {
            self.traces.retain(|trace| !trace.end.is_some_and(|end| end.is_reported));
        }
        let at = known.unwrap_or(self.traces.len());
        if known.is_none() && at < TRACES_MAX {
            self.traces.push(Trace::new(file, owner, time_ns));
        }
        if let Some(trace) = self.traces.get_mut(at) {
            trace.see(sighting, found);
        }
    }

    /// Expects a packet in the trace of each process that receives at its destination. Its loss is reported
    /// only if it is described.
    pub fn expect(&mut self, sighting: &Sighting, audience: Audience, described: Option<SentPacket>) {
        let Some(outline) = &sighting.outline else { return };
        let (destination, Outline { sender, sequence, .. }) = (sighting.datagram.destination, *outline);
        let (path, incarnation) = ((SenderId::from(sender), destination), sender.incarnation);
        if self.traces.is_empty()
            || self.sent.len() == TRACES_MAX * TRACES_MAX && !self.sent.contains_key(&path)
        {
            return;
        }
        let sent = self.sent.entry(path).or_insert_with(|| SequenceWindow::new(incarnation));
        if sent.see(incarnation, sequence) == Novelty::New {
            let roles = if let Audience::Roles(roles) = audience { roles } else { &[] };
            // A group may be blocked from the start. A process that knows the sender belongs to its cluster.
            let listens = |trace: &&mut Trace| {
                trace.addresses.contains(&destination)
                    || trace.owner.is_some_and(|owner| roles.contains(&owner.process(Role::Proposer).role))
                        && trace.links.get(&path.0).is_some_and(|link| link.first.is_some())
            };
            for trace in self.traces.iter_mut().filter(|trace| trace.end.is_none()).filter(listens) {
                trace.count_unheard(outline, sighting.time_ns);
                described.into_iter().for_each(|packet| trace.expect(packet, destination));
            }
        }
    }

    pub fn deaf_links(&self) -> Vec<DeafLink> {
        let mut deaf = Vec::new();
        for trace in &self.traces {
            for (&sender, link) in &trace.links {
                if let (Some(owner), Some(Unheard { first_ns, last_ns, bursts: DEAF_BURSTS })) =
                    (trace.owner, link.unheard)
                    && (first_ns + FLIGHT_NS).max(last_ns + REORDERING_NS) <= trace.mark_ns
                {
                    deaf.push(DeafLink {
                        sender,
                        receiver: owner.process(Role::Acceptor),
                        since_ns: first_ns,
                    });
                }
            }
        }
        deaf
    }

    fn find_ends(&mut self, sighting: &Sighting, horizon: u64, found: &mut Vec<Finding>) {
        for file in &sighting.ended[self.ended..] {
            for trace in self.traces.iter_mut().filter(|trace| trace.file == *file) {
                trace.end = Some(End { horizon, heard_ns: trace.last_ns, is_reported: false });
            }
        }
        self.ended = sighting.ended.len();
        for at in (0..self.traces.len()).rev() {
            let Trace { owner, incarnation, end: Some(end), .. } = self.traces[at] else { continue };
            // A rotated trace goes on in the next file.
            let twins = self.traces.iter().filter(|one| (one.owner, one.incarnation) == (owner, incarnation));
            if !end.is_reported && twins.count() > 1 || !self.traces[at].follow_end(sighting, found) {
                self.traces.remove(at);
            }
        }
    }
}

impl Trace {
    fn new(file: usize, owner: Option<Owner>, time_ns: i128) -> Trace {
        let (addresses, links, overtaken) = Default::default();
        let (last_ns, mark_ns) = (time_ns, time_ns);
        Trace { file, owner, incarnation: None, last_ns, mark_ns, end: None, addresses, links, overtaken }
    }

    fn see(&mut self, sighting: &Sighting, found: &mut Vec<Finding>) {
        let (datagram, time_ns) = (sighting.datagram, sighting.time_ns);
        let own = sighting.outline.map(|outline| outline.sender);
        let own = own
            .filter(|sender| self.owner.map(|owner| owner.process(Role::Acceptor)) == Some((*sender).into()));
        let own = own.map(|sender| sender.incarnation);
        let has_restarted = own > self.incarnation && self.incarnation.is_some();
        // Whatever is awaited may have come while the process was down, or in what the trace omits.
        if has_restarted || omits_packets(datagram) {
            *self = Trace { incarnation: self.incarnation, ..Trace::new(self.file, self.owner, time_ns) };
        }
        (self.incarnation, self.last_ns) = (self.incarnation.max(own), time_ns);
        let is_sent = datagram.note.direction.map_or(own.is_some(), |direction| direction == Direction::Out);
        let address = if is_sent { datagram.source } else { datagram.destination };
        if !self.addresses.contains(&address) && self.addresses.len() < ADDRESSES_MAX {
            self.addresses.push(address);
        }
        if let Some(outline) = &sighting.outline {
            self.hear(outline, datagram.destination);
        }
        if time_ns >= self.mark_ns + DRAIN_NS {
            self.find_losses(found);
            self.mark_ns = time_ns;
        }
    }

    /// Reports that the process has fallen silent, or is back. Returns false once it has outlived this trace.
    fn follow_end(&mut self, sighting: &Sighting, found: &mut Vec<Finding>) -> bool {
        let (Some(end), Some(owner)) = (&mut self.end, self.owner) else { return false };
        let (now_ns, mut is_heard, mut has_restarted) = (sighting.time_ns, false, false);
        if let Some(Outline { sender, sequence, .. }) = sighting.outline
            && [Role::Acceptor, Role::Proposer].iter().any(|role| owner.process(*role) == sender.into())
            && let Some(Link { heard, .. }) = link_of(&mut self.links, sender.into())
        {
            has_restarted = (1..sender.incarnation).contains(&heard.incarnation);
            is_heard = heard.see(sender.incarnation, sequence) == Novelty::New;
        }
        let mut report = |time_ns, step| {
            let event = Event::new(time_ns, None, step).sent(owner.process(Role::Acceptor), None);
            found.push(Finding::Presence(event, end.horizon));
        };
        if !end.is_reported && (has_restarted || !is_heard && end.heard_ns + END_NS <= now_ns) {
            report(end.heard_ns, Step::TraceEnd { is_node: matches!(owner, Owner::Node(_)) });
            end.is_reported = true;
        }
        if is_heard && end.is_reported {
            report(now_ns, Step::Return { has_restarted });
        } else if is_heard {
            end.heard_ns = now_ns;
        }
        !is_heard || !end.is_reported && now_ns < self.last_ns + END_NS
    }

    fn hear(&mut self, outline: &Outline, destination: SocketAddr) {
        let number = (outline.sender.incarnation, outline.sequence);
        let Some(link) = link_of(&mut self.links, outline.sender.into()) else { return };
        link.heard.see(number.0, number.1);
        link.first.get_or_insert(number);
        link.unheard = None;
        if self.owner.is_none() && self.addresses.contains(&destination) {
            link.path(destination, self.last_ns);
        }
        for path in &mut link.paths {
            while let Some(&packet) = path.packets.front() {
                if packet.number() > number {
                    path.lagged_ns = self.last_ns;
                }
                if packet.number() > number || path.destination != destination {
                    break;
                }
                path.packets.pop_front();
                if lacks(&link.heard, &packet) && self.overtaken.len() < AWAITED_MAX {
                    self.overtaken.push_back((self.last_ns, destination, packet));
                }
            }
        }
    }

    fn count_unheard(&mut self, outline: &Outline, time_ns: i128) {
        if let Some(link) = link_of(&mut self.links, outline.sender.into())
            && link.heard.novelty(outline.sender.incarnation, outline.sequence) == Novelty::New
        {
            let unheard =
                link.unheard.get_or_insert(Unheard { first_ns: time_ns, last_ns: time_ns, bursts: 1 });
            if unheard.bursts < DEAF_BURSTS && time_ns >= unheard.last_ns + REORDERING_NS {
                (unheard.last_ns, unheard.bursts) = (time_ns, unheard.bursts + 1);
            }
        }
    }

    fn expect(&mut self, packet: SentPacket, destination: SocketAddr) {
        let Some(link) = link_of(&mut self.links, packet.sender.into()) else { return };
        // The capture of a host also shows the addresses to which it sends, and it hears nobody else there.
        let is_heard = self.owner.is_some() || link.paths.iter().any(|path| path.destination == destination);
        if is_heard && lacks(&link.heard, &packet) && Some(packet.number()) >= link.first {
            let packets = &mut link.path(destination, packet.time_ns).packets;
            packets.extend((packets.len() < AWAITED_MAX).then_some(packet));
        }
    }

    /// Reports the packets that should have arrived by [`Trace::mark_ns`].
    fn find_losses(&mut self, found: &mut Vec<Finding>) {
        while let Some(&(since_ns, destination, packet)) = self.overtaken.front()
            && since_ns + REORDERING_NS <= self.mark_ns
        {
            self.overtaken.pop_front();
            let is_lost = lacks(&self.links[&SenderId::from(packet.sender)].heard, &packet);
            found.extend(is_lost.then_some(Finding::Lost(packet, self.owner, destination)));
        }
        for Link { heard, paths, .. } in self.links.values_mut() {
            for Flight { destination, packets, lagged_ns } in paths {
                while let Some(&packet) = packets.front()
                    && packet.time_ns.max(*lagged_ns) + FLIGHT_NS <= self.mark_ns
                {
                    packets.pop_front();
                    let loss = Finding::Lost(packet, self.owner, *destination);
                    found.extend(lacks(heard, &packet).then_some(loss));
                }
            }
        }
    }
}

impl Link {
    fn path(&mut self, destination: SocketAddr, now_ns: i128) -> &mut Flight {
        let at = self.paths.iter().position(|path| path.destination == destination).unwrap_or_else(|| {
            self.paths.push(Flight { destination, packets: VecDeque::new(), lagged_ns: now_ns });
            self.paths.len() - 1
        });
        &mut self.paths[at]
    }
}

fn link_of(links: &mut BTreeMap<SenderId, Link>, sender: SenderId) -> Option<&mut Link> {
    let new = || Link { heard: SequenceWindow::new(0), first: None, paths: Vec::new(), unheard: None };
    (links.len() < SENDERS_MAX || links.contains_key(&sender))
        .then(|| links.entry(sender).or_insert_with(new))
}

/// Whether the packet is known not to have arrived so far.
fn lacks(heard: &SequenceWindow, packet: &SentPacket) -> bool {
    heard.novelty(packet.sender.incarnation, packet.sequence) == Novelty::New
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_a_trace_when_it_is_called_after_a_process() {
        let told = |path| Owner::of_file(path).map(|owner| owner.process(Role::Acceptor).to_string());
        let names = [
            "A2.pcap",
            "/some/where/l1.pcapng",
            "learner1.pcap",
            "acceptor-3.pcapng.1",
            "proposer_65535.pcap",
        ];
        assert_eq!(names.map(told).map(Option::unwrap), ["A2", "L1", "L1", "A3", "P65535"]);
        for path in ["run.pcap", "-", "run1.pcap", "x1.pcap", "a.pcap", "1.pcap", "a1b.pcap", "é1.pcap", ""]
        {
            assert_eq!(told(path), None, "{path}");
        }
    }
}
