//! Reads several captures packet by packet, for the commands that count, draw or follow packets.

use super::capture::{CapturedDatagram, SkippedFrames};
use super::copies::{HeldDatagram, WholeCopies};
use super::dump::{CaptureInput, Filter, Host, Selection};
use super::explain::is_step;
use super::outline::{FoundPart, Outline, Part, parts};
use super::text::CUT_ADVICE;
use super::wholes::Wholes;
use wire::Packet;

/// A packet in a capture. Several interfaces or captures may show the same packet; each is a
/// sighting.
pub struct Sighting<'a> {
    /// The index of the capture, in the order of the command line.
    pub file: usize,
    /// The captures that have ended so far, in that order.
    pub ended: &'a [usize],
    /// Nanoseconds since the first datagram. Negative if the clock of a capture was set back.
    pub time_ns: i128,
    pub datagram: &'a CapturedDatagram,
    /// The capture's comment on the datagram. Only the first packet of the datagram has it.
    pub comment: Option<&'a str>,
    /// Whether the filter accepts it. The other packets still show which processes exist.
    pub wanted: bool,
    /// `None` if the packet is malformed, or was cut within its header.
    pub outline: Option<Outline<'a>>,
    pub part: Part<'a>,
    /// It came in a bundle, so the addresses of the datagram are those of two proposers.
    pub is_bundled: bool,
    /// The packet that this fragment completes.
    whole: Option<&'a [u8]>,
}

impl<'a> Sighting<'a> {
    /// What the sender says: the packet itself, or the one that this fragment completes. Of one that was cut
    /// there is only the outline.
    pub fn message(&self) -> Option<(Outline<'a>, Option<Packet<'a>>)> {
        let outline = self.outline?;
        match self.part {
            Part::Packet(packet) if !packet.kind.is_fragment() => Some((outline, Some(packet))),
            Part::Packet(_) => {
                Some((Outline::of(self.whole?)?, Some(Packet::parse_opened(self.whole?).ok()?)))
            }
            _ => outline.begins_message().then_some((outline, None)),
        }
    }
}

/// Finds the packets in one datagram after another.
pub struct Sightings<'a, 'b> {
    pub copies: WholeCopies<'b>,
    selection: Selection<'a>,
    wholes: Wholes,
    /// The time of the first datagram.
    start_ns: Option<i64>,
    /// What it has said of packets that cannot be read. It says each sentence once.
    pub warnings: Vec<&'static str>,
}

impl<'a, 'b> Sightings<'a, 'b> {
    pub fn new(inputs: Vec<CaptureInput<'b>>, filter: &'a Filter) -> Sightings<'a, 'b> {
        let (copies, selection) = (WholeCopies::new(inputs), Selection::new(filter));
        Sightings { copies, selection, wholes: Wholes::default(), start_ns: None, warnings: Vec::new() }
    }

    /// Calls `see` for every packet of the next datagram. Returns false if no input has one now.
    pub fn read(&mut self, host: &mut dyn Host, mut see: impl FnMut(Sighting)) -> bool {
        let Some(HeldDatagram { datagram, file, ended, .. }) = self.copies.poll(host) else { return false };
        let ended = &self.copies.merge.ended[..ended];
        let start = *self.start_ns.get_or_insert(datagram.time_ns);
        let time_ns = i128::from(datagram.time_ns) - i128::from(start);
        let in_time = self.selection.filter.wants_time(time_ns);
        let mut comment = datagram.note.comment.as_deref();
        for FoundPart { part, bytes, is_bundled } in parts(&datagram) {
            let wanted = in_time && self.selection.select(&part);
            let outline = match part {
                Part::Packet(_) => Outline::of(bytes),
                Part::Cut((_, outline)) => outline,
                Part::Sealed(outline, _) => Some(outline),
                Part::Malformed(_) => None,
            };
            let whole = if let Part::Packet(packet) = &part { self.wholes.complete(packet) } else { None };
            // A packet that nobody will look at must not take the comment.
            let comment = if wanted || outline.is_some() { comment.take() } else { None };
            let (whole, datagram) = (whole.as_deref(), &datagram);
            if let Some(warning) = warning(&part, wanted || self.selection.has_doubts())
                && !self.warnings.contains(&warning)
            {
                self.warnings.push(warning);
                host.warn(warning);
            }
            see(Sighting {
                file,
                ended,
                time_ns,
                datagram,
                comment,
                wanted,
                outline,
                part,
                is_bundled,
                whole,
            });
        }
        self.copies.merge.reuse(datagram);
        true
    }
}

/// Calls `see` for every packet of the inputs, by time. A packet without an outline is shown only
/// if the filter accepts it. Returns the frames that were skipped.
pub fn each(
    inputs: Vec<CaptureInput>,
    filter: &Filter,
    host: &mut dyn Host,
    mut see: impl FnMut(Sighting),
) -> SkippedFrames {
    let mut sightings = Sightings::new(inputs, filter);
    let mut see_if_useful = |sighting: Sighting| {
        if sighting.wanted || sighting.outline.is_some() {
            see(sighting);
        }
    };
    while sightings.read(host, &mut see_if_useful) || sightings.copies.merge.wait(host) {}
    sightings.copies.merge.skipped()
}

/// Why a packet may hide a step, and the remedy.
fn warning(part: &Part, may_be_wanted: bool) -> Option<&'static str> {
    match part {
        Part::Malformed(_) => {
            Some("malformed packets are left out; wire dump --malformed shows what is wrong with them")
        }
        _ if !may_be_wanted => None,
        _ if part.lacks_key() => {
            Some("sealed packets cannot be read; --key FILE is missing, or names the key of another cluster")
        }
        Part::Cut((_, outline)) if outline.is_none_or(|outline| is_step(outline.kind)) => Some(CUT_ADVICE),
        _ => None,
    }
}
