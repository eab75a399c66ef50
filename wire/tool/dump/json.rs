//! Prints packets as JSON, one object per line. wire/tool/json.md describes the objects.

mod body;
pub(crate) mod object;

use crate::capture::{CapturedDatagram, Cause, Direction};
use crate::outline::{FoundPart, Front, Outline, Part};
pub(crate) use object::Object;
use std::fmt::Write;
use wire::{Refusal, flags};

/// Prints the packets of one datagram after another.
#[derive(Default)]
pub struct Json {
    /// The beginning of all objects of a datagram: its time, file and addresses.
    place: String,
    /// The comment on the datagram, until its first packet is printed.
    comment: Option<String>,
}

impl Json {
    /// Begins a datagram.
    pub fn begin(&mut self, file: &str, datagram: &CapturedDatagram, time_ns: i128) {
        self.place.clear();
        let mut object = Object::begin(&mut self.place);
        object.raw("time", Decimal(time_ns));
        object.quoted("unix", Decimal(datagram.time_ns.into()));
        object.text("file", file);
        object.quoted("src", datagram.source);
        object.quoted("dst", datagram.destination);
        let note = &datagram.note;
        if let Some(process) = &note.process {
            object.text("process", process);
        }
        if let Some(direction) = note.direction {
            object.text("direction", if direction == Direction::In { "in" } else { "out" });
        }
        self.comment.clone_from(&note.comment);
    }

    /// Prints a packet of the datagram.
    pub fn part(&mut self, to: &mut String, FoundPart { part, bytes, is_bundled }: &FoundPart) {
        to.push_str(&self.place);
        let mut object = Object::resume(to);
        if let Some(comment) = self.comment.take() {
            object.text("comment", &comment);
        }
        if *is_bundled {
            object.raw("bundled", true);
        }
        match part {
            Part::Packet(packet) => {
                object.text("kind", packet.kind.name());
                object.quoted("sender", packet.sender);
                let set = flags::ALL.iter().filter(|flag| packet.has(flag.bit));
                object.array("flags", set, |to, flag| object::push_text(to, flag.word));
                let header = packet.header;
                object.number("length", header.length.get());
                object.number("sequence", header.sequence());
                object.id("incarnation", header.incarnation.get());
                object.quoted("cluster", format_args!("{:08x}", header.cluster));
                object.quoted("log", format_args!("{:08x}", header.log));
                body::tell(&mut object, packet);
            }
            Part::Malformed(refusal) => {
                object.text("kind", "malformed");
                object.text("reason", refusal.name());
                object.quoted("refusal", refusal);
                object.number("length", bytes.len() as u64);
            }
            Part::Sealed(outline, refusal) => {
                object.text("kind", "sealed");
                if let Refusal::Sealed { key } = refusal {
                    object.number("key", *key);
                }
                object.number("length", bytes.len() as u64);
                tell_outline(&mut object, outline);
            }
            Part::Cut((truncated, outline)) => {
                object.text("kind", "truncated");
                let cause = match truncated.cause {
                    Cause::Capture => "capture",
                    Cause::Fragmentation => "fragmentation",
                };
                object.text("cause", cause);
                object.number("captured", truncated.captured as u64);
                object.number("sent", truncated.sent as u64);
                if let Some(outline) = outline {
                    tell_outline(&mut object, outline);
                }
            }
        }
        object.end();
        to.push('\n');
    }
}

/// The fields of a packet that is incomplete or cannot be opened.
fn tell_outline(object: &mut Object, outline: &Outline) {
    object.text("cut", outline.kind.name());
    object.quoted("sender", outline.sender);
    object.number("sequence", outline.sequence);
    object.id("incarnation", outline.sender.incarnation);
    if let Some((instance, ballot)) = outline.front.proposal() {
        object.ballot("ballot", ballot);
        object.number("instance", instance);
    }
    if let Front::Phase2a { decided_until, .. } = outline.front {
        object.number("decided_until", decided_until);
    }
}

/// Nanoseconds, printed as seconds with nine decimals.
struct Decimal(i128);

impl std::fmt::Display for Decimal {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        if self.0 < 0 {
            f.write_char('-')?;
        }
        let ns = self.0.unsigned_abs();
        write!(f, "{}.{:09}", ns / 1_000_000_000, ns % 1_000_000_000)
    }
}

#[cfg(test)]
mod tests;
