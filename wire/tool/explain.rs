//! `wire dump --explain`: only the steps of Paxos, in the words of the literature.
//!
//! ```text
//! sightings ─► interpreter: which steps a packet shows ─► events ─► lines: one for all that say the same
//!                  ├─ log: proposals, votes and decisions      └─► `wire story`, `wire flow` and `wire stat`
//!                  ├─ values: the text of a batch
//!                  ├─ traces: what did not arrive
//!                  └─ roster: what each process did last ─► ending: what is still open, and why
//! ```
//!
//! A line says only what the capture shows. So a decision needs the votes of a majority or a leader's
//! watermark, and it names a value only if the capture has the proposal of that very ballot.

mod ending;
mod event;
mod interpreter;
mod lines;
mod log;
mod recent;
mod roster;
mod runs;
mod step;
#[cfg(test)]
pub(crate) mod tests;
mod traces;
mod values;

pub(crate) use ending::Conclusion;
pub(crate) use event::{Event, Occurrence};
pub(crate) use interpreter::{Interpreter, is_step};
pub(crate) use lines::Lines;
pub(crate) use recent::{GENERATION, RecentMap};
pub(crate) use step::{ElectionVerb, Evidence, Instances, SentPacket, Step, VERBS};
pub(crate) use values::{Contents, ENVELOPE_MAX, quoted, without_envelope};

use crate::capture::SkippedFrames;
use crate::dump::{CaptureInput, DumpSummary, Filter, Host, Output};
use crate::sighting::Sightings;
use crate::text::plural;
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
    /// No text of values, but the loss of any packet, even in a capture that is no trace.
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
    /// Some packets cannot be read, and may hide steps.
    has_unreadable: bool,
    is_filtered: bool,
    /// The filter names instances, and no line does.
    lacks_instances: bool,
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
    let (filter, kinds) = (options.filter.without_kinds(), &options.filter.kinds);
    let (mut interpreter, mut events) = (Interpreter::new(&inputs, &filter, detail), Vec::new());
    let mut sightings = Sightings::new(inputs, &filter);
    let mut summary = ExplainSummary {
        is_filtered: options.filter != Filter::default(),
        lacks_instances: options.filter.instances.is_some(),
        ..ExplainSummary::default()
    };
    let (mut lines, mut goes_on) = (Lines::default(), true);
    while goes_on {
        goes_on = sightings.read(host, |sighting| {
            summary.packets += 1;
            interpreter.see(&sighting, &mut events);
            let kind = sighting.outline.map(|outline| outline.kind);
            events.drain(..).filter(|event| event.is_among(kinds, kind)).for_each(|event| lines.add(event));
        }) || output.flush() && sightings.copies.merge.wait(host);
        if !goes_on {
            interpreter
                .ending()
                .filter(|event| event.is_among(kinds, None))
                .for_each(|event| lines.add(event));
        }
        let is_due = !goes_on || options.is_live && lines.settle(Instant::now());
        while let Some(line) = lines.release(if is_due { 0 } else { Lines::HELD_MAX }) {
            summary.lines += 1;
            summary.lacks_instances &= !line.names_instances();
            output.with(|text| line.print(text, options.colour));
        }
        goes_on &= output.flush_when_full();
    }
    summary.frames = sightings.copies.merge.skipped();
    summary.has_unreadable = !sightings.warnings.is_empty();
    (summary, output.finish())
}

impl ExplainSummary {
    /// Whether the captures had no packet.
    pub fn is_empty(&self) -> bool {
        self.packets == 0
    }
}

impl fmt::Display for ExplainSummary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ExplainSummary { lines, packets, frames, .. } = *self;
        if packets == 0 {
            return DumpSummary { frames, ..DumpSummary::default() }.fmt(f);
        }
        write!(f, "{lines} line{} for {packets} packet{}", plural(lines), plural(packets))?;
        f.write_str(match self {
            ExplainSummary { has_unreadable: true, .. } => "",
            ExplainSummary { lacks_instances: true, .. } => {
                "; no proposal or vote of that instance passes the filters"
            }
            ExplainSummary { lines: 1.., .. } => "",
            ExplainSummary { is_filtered: true, .. } => "; no step of the protocol passes the filters",
            _ => "; none is a step of the protocol",
        })
    }
}
