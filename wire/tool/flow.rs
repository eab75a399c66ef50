//! `wire flow`: the space-time diagram of a capture, as in Lamport's papers: a line per process, an
//! arrow per packet.
//!
//! ```text
//! sightings ─► gather: packets, once each, with their steps ─► layout: columns and time ─► svg ─► html: a page around it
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
mod retries;
mod svg;

use crate::dump::{CaptureInput, Filter, Host};
use crate::text::TextBuffer;

/// The options of `wire flow`.
#[derive(Clone, Debug)]
pub struct FlowOptions {
    /// Which packets are drawn.
    pub filter: Filter,
    /// Draw only the steps that `wire dump --explain` prints, with few retries, and label them in its words.
    pub is_explained: bool,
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
}

/// Draws the packets of the inputs that the filter accepts.
pub fn flow(inputs: Vec<CaptureInput>, options: &FlowOptions, host: &mut dyn Host) -> (String, FlowSummary) {
    let gathered = gather::gather(inputs, options, host);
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
    };
    (text.0, summary)
}

#[cfg(test)]
mod tests;
