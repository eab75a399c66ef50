//! Reads several captures packet by packet, for the commands that count, draw or follow packets.

use super::capture::{CapturedDatagram, SkippedFrames};
use super::dump::{CaptureInput, Filter, Host, Merge, Selection};
use super::outline::{FoundPart, Outline, Part, parts};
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
pub struct Sightings<'a> {
    selection: Selection<'a>,
    wholes: Wholes,
    /// The time of the first datagram.
    start_ns: Option<i64>,
}

impl<'a> Sightings<'a> {
    pub fn new(filter: &'a Filter) -> Sightings<'a> {
        Sightings { selection: Selection::new(filter), wholes: Wholes::default(), start_ns: None }
    }

    /// Calls `see` for every packet of a datagram.
    pub fn find(
        &mut self,
        file: usize,
        datagram: &CapturedDatagram,
        ended: &[usize],
        mut see: impl FnMut(Sighting),
    ) {
        let start = *self.start_ns.get_or_insert(datagram.time_ns);
        let time_ns = i128::from(datagram.time_ns) - i128::from(start);
        let in_time = self.selection.filter.wants_time(time_ns);
        let mut comment = datagram.note.comment.as_deref();
        for FoundPart { part, bytes, is_bundled } in parts(datagram) {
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
            let whole = whole.as_deref();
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
    let (mut sightings, mut sealed) = (Sightings::new(filter), 0);
    let mut merge = Merge::new(inputs);
    while let Some((file, datagram)) = merge.next(host) {
        sightings.find(file, &datagram, &merge.ended, |sighting| {
            sealed += u64::from(sighting.wanted && sighting.part.lacks_key());
            if sighting.wanted || sighting.outline.is_some() {
                see(sighting);
            }
        });
        merge.reuse(datagram);
    }
    if sealed > 0 {
        host.warn(&format!(
            "the result lacks the content of {sealed} of the packets, which are sealed; open them with \
             --key FILE"
        ));
    }
    sightings.selection.report(host);
    merge.skipped()
}
