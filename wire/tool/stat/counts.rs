//! Counts packets by sender and kind, and finds out which of them each capture lacks.

use crate::dump::SenderId;
use crate::outline::{Outline, Part};
use crate::sighting::Sighting;
use crate::window::{Novelty, SequenceWindow};
use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use wire::{Body, Bundle, Kind, Packet, RangeRecord};

/// How many senders are distinguished. The packets of further ones are counted together.
pub const SENDERS_MAX: usize = 64;
/// How many destinations of one sender are distinguished, to find out what each capture lacks.
const DESTINATIONS_MAX: usize = 32;
/// How many packets to one destination may be on their way while a capture has yet to show them.
const IN_FLIGHT_MAX: usize = 256;

/// The packets of one sender and kind.
#[derive(Clone, Copy, Debug, Default)]
pub struct KindCounts {
    /// Distinct packets.
    pub packets: u64,
    /// Their bytes as sent, without the UDP and IP headers.
    pub bytes: u64,
    /// Further sightings of a packet in the same capture.
    pub again: u64,
    /// Packets that repeat the content of an earlier one: the same instance in the same ballot, or
    /// the same entry.
    pub repeats: u64,
    /// Packets that the capture cut. Only their header is known, and its tag cannot be checked.
    pub cut: u64,
    /// The packets that belong to a learner's comparison after an election, and their bytes.
    pub compared: u64,
    pub compared_bytes: u64,
    pub load: Load,
}

/// What packets carry.
#[derive(Clone, Copy, Debug, Default)]
pub struct Load {
    /// The entries in 2a and value packets.
    pub entries: u64,
    pub entry_bytes: u64,
    /// The ranges in 2b packets, and the instances in them. Each instance is a vote.
    pub ranges: u64,
    pub instances: u64,
}

impl Load {
    pub fn of(packet: &Packet) -> Load {
        let mut load = Load::default();
        match packet.body {
            Body::Phase2a(_, batch) | Body::Repair(_, batch) => batch.entries().for_each(|entry| {
                load.add(Load { entries: 1, entry_bytes: entry.piece.len() as u64, ..Load::default() });
            }),
            Body::Phase2b(_, _, ranges) => RangeRecord::all(ranges)
                .for_each(|range| load.add(Load { ranges: 1, instances: range.len(), ..Load::default() })),
            _ => {}
        }
        load
    }

    pub fn add(&mut self, other: Load) {
        self.entries += other.entries;
        self.entry_bytes += other.entry_bytes;
        self.ranges += other.ranges;
        self.instances = self.instances.saturating_add(other.instances);
    }
}

/// The counts of all captures.
#[derive(Default)]
pub struct PacketCounts {
    pub rows: BTreeMap<(SenderId, Kind), KindCounts>,
    senders: BTreeMap<SenderId, SenderCounts>,
    files: usize,
    /// Packets of senders beyond [`SENDERS_MAX`].
    pub others: u64,
    /// Sightings too late to decide whether the packet was seen before.
    pub old: u64,
}

/// The packets of one sender.
struct SenderCounts {
    anywhere: SequenceWindow,
    /// By file.
    places: Vec<Option<SequenceWindow>>,
    destinations: BTreeMap<SocketAddr, DestinationCounts>,
}

/// The packets of one sender to one address.
struct DestinationCounts {
    /// Distinct packets in all files together.
    sent: u64,
    /// The sequence numbers of the latest of them.
    latest: VecDeque<u64>,
    /// By file.
    seen: Vec<Coverage>,
}

/// How many packets to a destination are in one file, of those sent between the first and the last
/// in the file.
#[derive(Clone, Copy, Default)]
struct Coverage {
    seen: u64,
    from: u64,
    until: u64,
}

/// The packets of a sender that a capture lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gap {
    pub sender: SenderId,
    pub file: usize,
    /// Sequence numbers from the first to the last seen, and how many of them the capture lacks.
    /// They include packets that were sent elsewhere.
    pub spanned: u64,
    pub missing: u64,
    /// Packets in any capture to an address that this capture shows packets to, and how many of
    /// them it lacks.
    pub expected: u64,
    pub lost: u64,
}

impl PacketCounts {
    pub fn new(files: usize) -> PacketCounts {
        PacketCounts { files, ..PacketCounts::default() }
    }

    /// Counts a sighting. If no capture has shown the packet before, returns the row to which it
    /// belongs.
    pub fn see(&mut self, sighting: &Sighting, outline: &Outline) -> Option<&mut KindCounts> {
        let (id, incarnation) = (SenderId::from(outline.sender), outline.sender.incarnation);
        if self.senders.len() == SENDERS_MAX && !self.senders.contains_key(&id) {
            self.others += 1;
            return None;
        }
        let sender = self.senders.entry(id).or_insert_with(|| SenderCounts {
            anywhere: SequenceWindow::new(incarnation),
            places: (0..self.files).map(|_| None).collect(),
            destinations: BTreeMap::new(),
        });
        let row = self.rows.entry((id, outline.kind)).or_default();
        let anywhere = sender.anywhere.see(incarnation, outline.sequence);
        let place = sender.places.get_mut(sighting.file)?;
        let place = place.get_or_insert_with(|| SequenceWindow::new(incarnation));
        let here = place.see(incarnation, outline.sequence);
        row.again += u64::from(here == Novelty::Again);
        self.old += u64::from(anywhere == Novelty::Old || here == Novelty::Old);
        let (first, first_here) = (anywhere == Novelty::New, here == Novelty::New);
        if let Some(destination) = sender.destination(sighting.datagram.destination, self.files) {
            destination.cover(sighting.file, outline.sequence, first, first_here);
        }
        if !first {
            return None;
        }
        row.packets += 1;
        // The packets of a bundle count in their own rows.
        let bundled = match sighting.part {
            Part::Packet(Packet { body: Body::Bundle(_, tail), .. }) => tail,
            _ => &[],
        };
        row.bytes += u64::from(outline.header.length.get());
        row.bytes -= Bundle::packets(bundled).map(|one| one.bytes.len() as u64).sum::<u64>();
        row.cut += u64::from(!matches!(sighting.part, Part::Packet(_)));
        Some(row)
    }

    /// The sum of a count over the rows of these kinds.
    pub fn sum(&self, kinds: impl Fn(Kind) -> bool, count: impl Fn(&KindCounts) -> u64) -> u64 {
        self.rows.iter().filter(|((_, kind), _)| kinds(*kind)).map(|(_, row)| count(row)).sum()
    }

    /// The number of senders.
    pub fn senders(&self) -> usize {
        self.senders.len()
    }

    /// The gaps of each capture and sender.
    pub fn gaps(&self) -> Vec<Gap> {
        let mut gaps = Vec::new();
        for (id, sender) in &self.senders {
            for (file, window) in sender.places.iter().enumerate() {
                let Some(window) = window else { continue };
                let covered = sender.destinations.values().map(|destination| destination.seen[file]);
                let (expected, seen) =
                    covered.filter(|covered| covered.seen > 0).fold((0, 0), |sum, covered| {
                        (sum.0 + (covered.until - covered.from), sum.1 + covered.seen)
                    });
                let (spanned, missing) = (window.spanned(), window.missing());
                let lost = u64::saturating_sub(expected, seen);
                gaps.push(Gap { sender: *id, file, spanned, missing, expected, lost });
            }
        }
        gaps
    }
}

impl SenderCounts {
    fn destination(&mut self, address: SocketAddr, files: usize) -> Option<&mut DestinationCounts> {
        let has_room = self.destinations.len() < DESTINATIONS_MAX || self.destinations.contains_key(&address);
        let new =
            || DestinationCounts { sent: 0, latest: VecDeque::new(), seen: vec![Coverage::default(); files] };
        has_room.then(|| self.destinations.entry(address).or_insert_with(new))
    }
}

impl DestinationCounts {
    fn cover(&mut self, file: usize, sequence: u64, first: bool, here: bool) {
        if first {
            if self.latest.len() == IN_FLIGHT_MAX {
                self.latest.pop_front();
            }
            self.latest.push_back(sequence);
            self.sent += 1;
        }
        if here {
            // The sender's own trace may have shown later packets already.
            let later = self.latest.iter().rev().position(|one| *one == sequence).unwrap_or(0);
            let (until, covered) = (self.sent - later as u64, &mut self.seen[file]);
            let from = until.saturating_sub(1);
            covered.from = if covered.seen == 0 { from } else { covered.from.min(from) };
            covered.until = covered.until.max(until);
            covered.seen += 1;
        }
    }
}
