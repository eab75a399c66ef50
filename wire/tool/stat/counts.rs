//! Counts packets by sender and kind, and finds out which of them each capture lacks.

use crate::dump::SenderId;
use crate::explain::SentPacket;
use crate::outline::{Outline, Part, repeats_bundled};
use crate::sighting::Sighting;
use crate::window::{Novelty, SequenceWindow};
use std::collections::BTreeMap;
use wire::{Body, Bundle, HEADER_LEN, Kind, Packet, RangeRecord};

/// How many senders are distinguished. The packets of further ones are counted together.
pub const SENDERS_MAX: usize = 64;

/// The packets of one sender and kind.
#[derive(Clone, Copy, Debug, Default)]
pub struct KindCounts {
    /// Distinct packets.
    pub packets: u64,
    /// Their bytes, without the UDP and IP headers, and without a seal that the key has opened.
    pub bytes: u64,
    /// Further sightings of a packet in the same capture.
    pub again: u64,
    /// Packets that repeat the content of an earlier one: the same instance in the same ballot, or
    /// the same entry.
    pub repeats: u64,
    /// Packets of which only the unchecked header is known, because the capture cut them or they are sealed.
    pub unread: u64,
    pub sealed: u64,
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
    /// By file: the packets that it shows, and those that were lost on their way to it.
    places: Vec<Option<SequenceWindow>>,
    losses: BTreeMap<usize, SequenceWindow>,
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
    /// The packets that the capture shows or has lost, and the lost ones alone.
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
            losses: BTreeMap::new(),
        });
        let row = self.rows.entry((id, outline.kind)).or_default();
        let anywhere = sender.anywhere.see(incarnation, outline.sequence);
        let place = sender.places.get_mut(sighting.file)?;
        let place = place.get_or_insert_with(|| SequenceWindow::new(incarnation));
        let here = place.see(incarnation, outline.sequence);
        row.again += u64::from(here == Novelty::Again);
        self.old += u64::from(anywhere == Novelty::Old || here == Novelty::Old);
        if anywhere != Novelty::New {
            return None;
        }
        row.packets += 1;
        row.bytes += own_bytes(sighting, outline) as u64;
        row.unread += u64::from(!matches!(sighting.part, Part::Packet(_)));
        row.sealed += u64::from(sighting.part.lacks_key());
        Some(row)
    }

    /// Counts a packet that a capture has lost. It counts once, even if it was for both roles of a node.
    pub fn lose(&mut self, file: usize, packet: &SentPacket) {
        if let Some(sender) = self.senders.get_mut(&packet.sender.into()) {
            let losses = sender.losses.entry(file).or_insert_with(|| SequenceWindow::new(0));
            losses.see(packet.sender.incarnation, packet.sequence);
        }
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
                let (spanned, missing) = window.as_ref().map_or((0, 0), |own| (own.spanned(), own.missing()));
                let lost = sender.losses.get(&file).map_or(0, |losses| losses.spanned() - losses.missing());
                let expected = spanned - missing + lost;
                if window.is_some() || lost > 0 {
                    gaps.push(Gap { sender: *id, file, spanned, missing, expected, lost });
                }
            }
        }
        gaps
    }
}

/// The bytes of a packet, without the bundled packets that count in their own rows.
fn own_bytes(sighting: &Sighting, outline: &Outline) -> usize {
    let length = usize::from(outline.header.length.get());
    match sighting.part {
        Part::Packet(Packet { body: Body::Bundle(_, tail), .. }) => {
            length - Bundle::packets(tail).map(|one| one.bytes.len()).sum::<usize>()
        }
        _ if outline.kind == Kind::Bundle && repeats_bundled(sighting.datagram) => {
            length.min(HEADER_LEN + size_of::<Bundle>() + outline.header.trailer())
        }
        _ => length,
    }
}
