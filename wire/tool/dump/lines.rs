//! Prints packets as lines of text.

use super::{Depth, colour};
use crate::capture::{CapturedDatagram, Direction, Note};
use crate::outline::{FoundPart, Part};
use crate::text::{RelativeTime, printable, push};
use anstyle::Style;
use std::fmt;
use std::net::SocketAddr;

/// Prints the packets of one datagram after another. Each column of addresses is as wide as the
/// widest address so far, because later ones are not known yet.
#[derive(Default)]
pub struct LinePrinter {
    depth: Depth,
    colour: bool,
    source: usize,
    destination: usize,
    /// Width of the names of processes; 0 until a trace names one.
    process: usize,
    /// The addresses and the note of an earlier datagram, and the text of its route. Most datagrams have the
    /// route of the one before.
    addresses: Option<(SocketAddr, SocketAddr)>,
    note: Note,
    route_text: String,
    /// The beginning of all lines of a datagram: its time and route.
    place: String,
    /// The comment on the datagram, until its first line is printed.
    comment: String,
}

impl LinePrinter {
    /// The columns begin as wide as the addresses of a cluster on loopback.
    pub fn new(colour: bool, depth: Depth) -> LinePrinter {
        let (source, destination) = ("127.0.0.1:65535".len(), "239.0.0.1:7000".len());
        LinePrinter { depth, colour, source, destination, ..LinePrinter::default() }
    }

    /// Begins a datagram.
    pub fn begin(&mut self, datagram: &CapturedDatagram, time_ns: i128) {
        if self.addresses != Some((datagram.source, datagram.destination))
            || (self.note.direction, &self.note.process) != (datagram.note.direction, &datagram.note.process)
        {
            self.set_route(datagram);
        }
        self.comment.clear();
        if let Some(comment) = &datagram.note.comment {
            push(&mut self.comment, format_args!("  [{}]", printable(comment.chars())));
        }
        self.place.clear();
        if self.colour {
            push(&mut self.place, format_args!("{}", colour::PLACE));
        }
        push(&mut self.place, format_args!("{:10}", RelativeTime(time_ns)));
        self.place.push_str(&self.route_text);
        if self.colour {
            push(&mut self.place, format_args!("{:#}", colour::PLACE));
        }
        self.place.push_str("  ");
    }

    fn set_route(&mut self, datagram: &CapturedDatagram) {
        let (source, destination) = (datagram.source.to_string(), datagram.destination.to_string());
        self.source = self.source.max(source.len());
        self.destination = self.destination.max(destination.len());
        let Note { process, direction, .. } = &datagram.note;
        self.process = self.process.max(process.as_ref().map_or(0, |name| name.chars().count()));
        self.route_text.clear();
        if self.process > 0 {
            let direction = match direction {
                Some(Direction::In) => "in ",
                Some(Direction::Out) => "out",
                None => "   ",
            };
            let (name, width) = (printable(process.as_deref().unwrap_or_default().chars()), self.process);
            push(&mut self.route_text, format_args!(" {name:<width$} {direction}"));
        }
        (self.addresses, self.note) = (Some((datagram.source, datagram.destination)), datagram.note.clone());
        let (from, to) = (self.source, self.destination);
        push(&mut self.route_text, format_args!(" {source:>from$} > {destination:<to$}"));
    }

    /// Prints a packet of the datagram.
    pub fn part(&mut self, to: &mut String, FoundPart { part, bytes, is_bundled }: &FoundPart) {
        if *is_bundled {
            self.comment.insert_str(0, "  [bundled]");
        }
        match part {
            Part::Packet(packet) => self.line(to, colour::of(packet.kind), format_args!("{packet}")),
            Part::Malformed(refusal) => {
                self.line(to, colour::MALFORMED, format_args!("malformed: {refusal}"));
            }
            Part::Sealed(outline, refusal) => {
                self.line(to, colour::of(outline.kind), format_args!("{outline}, {refusal}"));
            }
            Part::Cut((truncated, Some(outline))) => {
                let state = if part.lacks_key() { "encrypted, " } else { "" };
                self.line(to, colour::of(outline.kind), format_args!("{outline}, {state}{truncated}"));
            }
            Part::Cut((truncated, None)) => {
                return self.line(to, colour::TRUNCATED, format_args!("{truncated}"));
            }
        }
        self.depth.print(to, bytes).expect("a string takes it");
    }

    fn line(&mut self, to: &mut String, style: Style, what: fmt::Arguments) {
        to.push_str(&self.place);
        if self.colour {
            push(to, format_args!("{style}{what}{style:#}"));
        } else {
            push(to, what);
        }
        to.push_str(&self.comment);
        self.comment.clear();
        to.push('\n');
    }
}
