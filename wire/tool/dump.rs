//! `wire dump`: one line per packet, and on demand what is in it.

mod depth;

pub use depth::Depth;

pub(crate) mod colour;
mod filter;
pub(crate) mod json;
mod lines;
mod merge;
mod output;
mod selection;
mod unsealed;
pub(crate) mod walk;

pub use filter::{BallotId, Filter, InstanceFilter, SenderId};
pub(crate) use filter::{names_kind, values};
pub(crate) use merge::Merge;
pub use merge::{CaptureInput, DatagramStream, StreamItem};
pub use output::{FlushFirst, Output};
pub(crate) use selection::Selection;
pub(crate) use unsealed::Unsealed;

use crate::capture::{self, CaptureGaps, CapturedDatagram, SkippedFrames};
use crate::outline::{FoundPart, Part, parts};
use crate::text::plural;
use json::Json;
pub(crate) use json::Object;
use lines::LinePrinter;
use std::fmt;
use std::io::{self, Write};
use wire::Refusal;

/// The options of `wire dump`.
#[derive(Clone, Debug, Default)]
pub struct DumpOptions {
    /// Which packets are printed.
    pub filter: Filter,
    /// Lines for people, or JSON for programs.
    pub format: DumpFormat,
    /// How much of each packet is printed below its line. JSON always contains everything.
    pub depth: Depth,
    /// Colour the lines for a terminal. JSON has no colours.
    pub colour: bool,
}

/// The output format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DumpFormat {
    /// What `Display` of a [`wire::Packet`] prints, after the time and the addresses.
    #[default]
    Lines,
    /// One object per line, see wire/tool/json.md.
    Json,
}

/// What reading captures needs from the program around it.
pub trait Host {
    /// Called when the rest of an input cannot be read. The other inputs continue.
    fn failed(&mut self, name: &str, error: capture::CaptureError);
    /// Called when no input has data yet. Waits a moment. Returns false to stop reading, which suits
    /// files and pipes: a file has all its data, and reading from a pipe waits.
    fn wait(&mut self) -> bool {
        false
    }
    /// Called whenever an input turns out to lack more packets, with all its gaps so far.
    fn note_gaps(&mut self, _name: &str, _gaps: CaptureGaps) {}
    /// Called when the filter first leaves out a packet that it cannot judge.
    fn note_doubt(&mut self) {}
    /// Called if the result omits something that could not be read.
    fn warn(&mut self, _sentence: &str) {}
}

/// Prints every packet of the inputs that the filter accepts, by time, as the data arrive.
///
/// The summary counts what was printed, even if reading or writing failed half way.
pub fn dump<W: Write>(
    inputs: Vec<CaptureInput>,
    options: &DumpOptions,
    output: &Output<W>,
    host: &mut dyn Host,
) -> (DumpSummary, io::Result<()>) {
    let mut merge = Merge::new(inputs);
    let mut printer = Printer::new(options);
    let mut goes_on = true;
    while goes_on {
        let Some((at, datagram)) = merge.poll(host) else {
            goes_on = output.flush() && merge.wait(host);
            continue;
        };
        let had_doubts = printer.selection.has_doubts();
        output.with(|text| printer.print(text, merge.name(at), &datagram));
        if !had_doubts && printer.selection.has_doubts() {
            host.note_doubt();
        }
        merge.reuse(datagram);
        goes_on = output.flush_when_full();
    }
    printer.selection.report(host);
    (DumpSummary { frames: merge.skipped(), ..printer.summary }, output.finish())
}

/// How many packets were printed, and how many were not, by reason.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DumpSummary {
    /// Well-formed packets that were printed.
    pub packets: u64,
    /// Packets that begin like ours but are malformed. Each has a line.
    pub malformed: u64,
    /// Packets, well-formed or not, that the filter left out.
    pub left_out: u64,
    /// Packets of which only the header could be read, because their key is missing.
    pub sealed: u64,
    /// Frames without a complete datagram of ours.
    pub frames: SkippedFrames,
}

impl fmt::Display for DumpSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let SkippedFrames { foreign, fragments, truncated } = self.frames;
        write!(f, "{} packet{}, {} malformed, ", self.packets, plural(self.packets), self.malformed)?;
        if self.left_out > 0 {
            write!(f, "{} more that the filters left out, ", self.left_out)?;
        }
        if self.sealed > 0 {
            write!(f, "{} sealed with keys that are not at hand (--key FILE opens them), ", self.sealed)?;
        }
        write!(f, "{foreign} foreign frame{}, ", plural(foreign))?;
        write!(f, "{fragments} IP fragment{}, {truncated} truncated", plural(fragments))?;
        if fragments > 0 {
            f.write_str(" (fragments are not reassembled: is `mtu` larger than that of the link?)")?;
        }
        if foreign > 0 && self.packets + self.malformed + self.left_out + self.sealed + truncated == 0 {
            f.write_str(
                " (if the cluster runs in a tunnel such as VXLAN, capture on the interface inside the tunnel)",
            )?;
        }
        Ok(())
    }
}

/// Filters and prints the packets of one datagram after another.
struct Printer<'a> {
    selection: Selection<'a>,
    /// The time of the first datagram, ns. Printed times are relative to it.
    start_ns: Option<i64>,
    summary: DumpSummary,
    format: Printed,
}

enum Printed {
    Lines(LinePrinter),
    Json(Json),
}

impl<'a> Printer<'a> {
    fn new(options: &'a DumpOptions) -> Printer<'a> {
        let format = match options.format {
            DumpFormat::Lines => Printed::Lines(LinePrinter::new(options.colour, options.depth)),
            DumpFormat::Json => Printed::Json(Json::default()),
        };
        Printer {
            selection: Selection::new(&options.filter),
            start_ns: None,
            summary: DumpSummary::default(),
            format,
        }
    }

    fn print(&mut self, to: &mut String, file: &str, datagram: &CapturedDatagram) {
        let start_ns = *self.start_ns.get_or_insert(datagram.time_ns);
        let time_ns = i128::from(datagram.time_ns) - i128::from(start_ns);
        let in_time = self.selection.filter.wants_time(time_ns);
        if in_time {
            match &mut self.format {
                Printed::Lines(lines) => lines.begin(datagram, time_ns),
                Printed::Json(json) => json.begin(file, datagram, time_ns),
            }
        }
        // `parts` yields nothing for an empty datagram, or for what a cut between two packets left
        // out.
        let mut missing = match datagram.truncated {
            Some(truncated) => Some(Part::Cut((truncated, None))),
            None if datagram.bytes.is_empty() => Some(Part::Malformed(Refusal::Short { length: 0 })),
            None => None,
        };
        for found in parts(datagram) {
            if matches!(found.part, Part::Cut(_)) {
                missing = None;
            }
            self.part(to, in_time, &found);
        }
        if let Some(part) = missing {
            self.part(to, in_time, &FoundPart { part, bytes: &[], is_bundled: false });
        }
    }

    fn part(&mut self, to: &mut String, in_time: bool, found: &FoundPart) {
        let part = &found.part;
        if !(in_time && self.selection.select(part)) {
            self.summary.left_out += u64::from(!matches!(part, Part::Cut((_, None))));
            return;
        }
        match part {
            Part::Packet(_) => self.summary.packets += 1,
            Part::Sealed(..) => self.summary.sealed += 1,
            Part::Malformed(_) => self.summary.malformed += 1,
            Part::Cut(_) => self.summary.sealed += u64::from(part.lacks_key()),
        }
        match &mut self.format {
            Printed::Lines(lines) => lines.part(to, found),
            Printed::Json(json) => json.part(to, found),
        }
    }
}

#[cfg(test)]
mod bundle_tests;
#[cfg(test)]
mod tests;
