//! `wire dump --explain`: only the steps of Paxos, in the words of the literature.
//!
//! ```text
//! sightings ─► interpreter: which steps a packet shows ─► events ─► lines: one for all that say the same
//!                  ├─ log: proposals, votes and decisions      └─► `wire story`, `wire flow` and `wire stat`
//!                  ├─ values: the text of a batch
//!                  └─ traces: what did not arrive
//! ```
//!
//! A line says only what the capture shows. So a decision needs the votes of a majority or a leader's
//! watermark, and it names a value only if the capture has the proposal of that very ballot.

mod event;
mod interpreter;
mod lines;
mod log;
mod recent;
mod step;
#[cfg(test)]
pub(crate) mod tests;
mod traces;
mod values;

pub(crate) use event::{Event, Occurrence};
pub(crate) use interpreter::Interpreter;
pub(crate) use lines::Lines;
pub(crate) use recent::RecentMap;
pub(crate) use step::{ElectionVerb, Evidence, Instances, SentPacket, Step};
pub(crate) use values::Contents;

use crate::capture::{CaptureError, CaptureGaps, SkippedFrames};
use crate::dump::{CaptureInput, DumpSummary, Filter, Host, Merge, Output, OutputHost};
use crate::outline::Part;
use crate::sighting::{Sighting, Sightings};
use crate::text::cut_advice;
use std::fmt;
use std::io::{self, Write};
use std::time::Instant;

/// The options of `wire dump --explain`.
#[derive(Clone, Debug, Default)]
pub struct ExplainOptions {
    /// Which steps are printed. The other packets still count as evidence.
    pub filter: Filter,
    /// Colour the lines for a terminal.
    pub colour: bool,
    /// Show every value of a batch, and give each batch a line of its own.
    pub lists_all: bool,
    /// The packets arrive as they are sent, so a line waits only a moment for those that repeat it.
    pub is_live: bool,
}

/// How much a view needs to know of each step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Detail {
    /// No text of values, and no losses.
    Counts,
    /// No text of values, but the loss of any packet.
    Packets,
    /// The first values of each batch, and the loss of steps.
    Steps,
    AllValues,
}

/// How much was explained.
#[derive(Clone, Copy, Debug, Default)]
pub struct ExplainSummary {
    lines: u64,
    /// The packets of the captures, with all their copies.
    packets: u64,
    /// Packets that cannot be read, and may hide steps.
    sealed: u64,
    cut: u64,
    malformed: u64,
    is_filtered: bool,
    /// The filter names instances, and no line does.
    lacks_instances: bool,
    /// The first instance that has a proposal or votes but no decision, and how many there are.
    undecided: Option<(u64, usize)>,
    frames: SkippedFrames,
}

/// Prints the steps of the protocol that the inputs show, by time.
pub fn explain<W: Write>(
    inputs: Vec<CaptureInput>,
    options: &ExplainOptions,
    output: &Output<W>,
    host: &mut dyn Host,
) -> (ExplainSummary, io::Result<()>) {
    let detail = if options.lists_all { Detail::AllValues } else { Detail::Steps };
    let (mut interpreter, mut events) = (Interpreter::new(&inputs, &options.filter, detail), Vec::new());
    let (mut merge, mut sightings) = (Merge::new(inputs), Sightings::new(&options.filter));
    let mut summary =
        ExplainSummary { is_filtered: options.filter != Filter::default(), ..ExplainSummary::default() };
    let mut printer = Printer {
        held: Lines::default(),
        options,
        lines: 0,
        has_instances: false,
        host: OutputHost { host, output },
    };
    while let Some((file, datagram)) = merge.next(&mut printer) {
        sightings.find(file, &datagram, &merge.ended, |sighting| {
            summary.count(&sighting, &mut printer.host);
            interpreter.see(&sighting, &mut events);
            events.drain(..).for_each(|event| printer.held.add(event));
        });
        merge.reuse(datagram);
        printer.print_due();
        if !output.flush_when_full() {
            break;
        }
    }
    printer.print(0);
    summary.lines = printer.lines;
    summary.lacks_instances = options.filter.instances.is_some() && !printer.has_instances;
    (summary.undecided, summary.frames) = (interpreter.undecided(), merge.skipped());
    (summary, output.finish())
}

/// Prints the lines that wait no longer. It is also the host, so that it can print while the inputs are silent.
struct Printer<'a, W> {
    held: Lines,
    options: &'a ExplainOptions,
    /// How many lines it has printed, and whether any of them was about instances.
    lines: u64,
    has_instances: bool,
    host: OutputHost<'a, W>,
}

impl<W: Write> Printer<'_, W> {
    fn print_due(&mut self) {
        let is_due = self.options.is_live && self.held.settle(Instant::now());
        self.print(if is_due { 0 } else { Lines::HELD_MAX });
    }

    /// Prints all but the last `kept` lines.
    fn print(&mut self, kept: usize) {
        while let Some(line) = self.held.release(kept) {
            self.lines += 1;
            self.has_instances |= line.names_instances();
            self.host.output.with(|text| line.print(text, self.options.colour));
        }
    }
}

impl<W: Write> Host for Printer<'_, W> {
    fn failed(&mut self, name: &str, error: CaptureError) {
        self.host.failed(name, error);
    }

    fn wait(&mut self) -> bool {
        self.print_due();
        self.host.wait()
    }

    fn note_gaps(&mut self, name: &str, gaps: CaptureGaps) {
        self.host.note_gaps(name, gaps);
    }
}

impl ExplainSummary {
    /// Whether the captures had no packet.
    pub fn is_empty(&self) -> bool {
        self.packets == 0
    }

    /// Counts a packet, and names the remedy at the first one that cannot be read.
    fn count(&mut self, sighting: &Sighting, host: &mut dyn Host) {
        self.packets += 1;
        match sighting.part {
            _ if sighting.part.lacks_key() => {
                self.sealed += 1;
                if self.sealed == 1 {
                    host.warn(
                        "sealed packets are left out; --key FILE is missing, or names the key of another cluster",
                    );
                }
            }
            Part::Cut((_, outline)) if outline.is_none_or(|outline| interpreter::is_step(outline.kind)) => {
                self.cut += 1;
                if self.cut == 1 {
                    host.warn(&cut_advice());
                }
            }
            Part::Malformed(_) => {
                self.malformed += 1;
                if self.malformed == 1 {
                    host.warn(
                        "malformed packets are left out; wire dump --malformed shows what is wrong with them",
                    );
                }
            }
            _ => {}
        }
    }
}

impl fmt::Display for ExplainSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let plural = |count| if count == 1 { "" } else { "s" };
        let ExplainSummary { lines, packets, frames, .. } = *self;
        if packets == 0 {
            return DumpSummary { frames, ..DumpSummary::default() }.fmt(f);
        }
        write!(f, "{lines} line{} for {packets} packet{}", plural(lines), plural(packets))?;
        match self.undecided {
            Some((instance, 1)) => write!(f, "; the capture shows no decision for instance {instance}"),
            Some((first, count)) => {
                write!(f, "; the capture shows no decision for {count} instances, from {first} on")
            }
            None if self.sealed + self.cut + self.malformed > 0 => Ok(()),
            None if self.lacks_instances => {
                f.write_str("; no proposal or vote of that instance passes the filters")
            }
            None if lines > 0 => Ok(()),
            None if self.is_filtered => f.write_str("; no step of the protocol passes the filters"),
            None => f.write_str("; none is a step of the protocol, as when no majority or no proposer runs"),
        }
    }
}
