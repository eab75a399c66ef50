//! `wire flow`: the space-time diagram of a capture, as in Lamport's papers: a line per process, an
//! arrow per packet.
//!
//! ```text
//! sightings ─► gather: packets, once each ─► layout: columns and time ─► svg ─► html: a page around it
//! ```
//!
//! A capture does not show who received a packet, or when. The picture infers it from the role of
//! each process, and marks it as inferred. Only the trace of a process shows what that process
//! received, and so what was lost.
//!
//! Memory and picture are bounded. If there are more than [`FlowOptions::events_max`] packets,
//! similar packets that follow each other are drawn as one, over longer and longer times, until
//! there are few enough.

mod escape;
mod event;
mod gather;
mod html;
mod layout;
mod svg;

use crate::capture::SkippedFrames;
use crate::dump::{CaptureInput, Filter, Host, SenderId};
use crate::explain::Interpreter;
use crate::sighting::{self, Sighting};
use crate::text::TextBuffer;
use gather::Gather;

/// The options of `wire flow`.
#[derive(Clone, Debug)]
pub struct FlowOptions {
    /// Which packets are drawn.
    pub filter: Filter,
    /// The picture alone, or a page around it.
    pub format: PictureFormat,
    /// How many events are drawn at most.
    pub events_max: usize,
    /// The title of the picture.
    pub title: String,
}

/// The output format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PictureFormat {
    /// Only the picture.
    Svg,
    /// A page with the picture, in which one can search and zoom.
    Html,
}

/// How much was drawn.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FlowSummary {
    /// Processes that have a line in the picture.
    pub processes: usize,
    /// Distinct packets.
    pub packets: u64,
    /// Arrows. Each stands for a packet, or for several similar ones.
    pub events: usize,
    /// Packets left out for lack of room.
    pub left_out: u64,
    /// Frames without a complete datagram of ours.
    pub frames: SkippedFrames,
}

/// Draws the packets of the inputs that the filter accepts. `traces`: for each input, the process
/// whose trace it is, if that is known.
pub fn flow(
    inputs: Vec<CaptureInput>,
    traces: Vec<Option<SenderId>>,
    options: &FlowOptions,
    host: &mut dyn Host,
) -> (String, FlowSummary) {
    draw(inputs, traces, options, host, &mut |sighting| sighting.wanted)
}

/// Like [`flow`], but draws only the packets for which `wire dump --explain` has a line, and few retries.
pub fn explained_flow(
    inputs: Vec<CaptureInput>,
    traces: Vec<Option<SenderId>>,
    options: &FlowOptions,
    host: &mut dyn Host,
) -> (String, FlowSummary) {
    let mut interpreter = Interpreter::new(&options.filter, false);
    draw(inputs, traces, options, host, &mut |sighting| interpreter.select(sighting))
}

fn draw(
    inputs: Vec<CaptureInput>,
    traces: Vec<Option<SenderId>>,
    options: &FlowOptions,
    host: &mut dyn Host,
    select: &mut dyn FnMut(&Sighting) -> bool,
) -> (String, FlowSummary) {
    let mut gather = Gather::new(traces, options.events_max);
    let frames = sighting::each(inputs, &options.filter, host, |mut sighting| {
        sighting.wanted = select(&sighting);
        gather.see(&sighting);
    });
    let gathered = gather.finish();
    let mut text = TextBuffer::default();
    match options.format {
        PictureFormat::Svg => svg::picture(&mut text, &gathered, &options.title, true),
        PictureFormat::Html => html::page(&mut text, &gathered, &options.title),
    }
    let summary = FlowSummary {
        processes: gathered.processes.len(),
        packets: gathered.packets,
        events: gathered.events.len(),
        left_out: gathered.left_out,
        frames,
    };
    (text.0, summary)
}

#[cfg(test)]
mod tests;
