//! `wire stat`: counts and measures the packets of captures, in one pass and bounded memory.
//!
//! Each packet counts once, even if several captures, interfaces or receivers show it. Sender,
//! incarnation and sequence number identify it. All times are differences between the times in the
//! captures.

mod counts;
mod hops;
mod json;
mod text;
mod timeline;

pub use json::json;
pub use text::text;

use crate::capture::SkippedFrames;
use crate::dump::{CaptureInput, Filter, Host, SenderId};
use crate::explain::{Conclusion, Detail, ElectionVerb, Event, Interpreter, Step};
use crate::facts::decided_until;
use crate::outline::Part;
use crate::sighting::Sighting;
use counts::{Load, PacketCounts};
use hops::Hops;
use timeline::Timeline;
use wire::{Ballot, Kind};

/// How many changes of leader are listed. Further ones are only counted.
const LEADERS_MAX: usize = 100;

/// All that was counted.
#[derive(Default)]
pub struct Stat {
    files: Vec<String>,
    counts: PacketCounts,
    hops: Hops,
    /// How many acceptors the votes mention.
    acceptors: Option<usize>,
    conclusions: Vec<Conclusion>,
    packets: Timeline,
    values: Timeline,
    leaders: Vec<Leads>,
    leader_changes: u64,
    /// When the first and the last packet were seen, ns since the start of the captures.
    span_ns: Option<(i128, i128)>,
    /// The highest watermark in the packets: every instance below is decided.
    decided_until: u64,
    malformed: u64,
    /// Packets that the capture cut within their header.
    cut_short: u64,
    frames: SkippedFrames,
}

/// The first sign that a proposer leads in a ballot.
struct Leads {
    time_ns: i128,
    process: SenderId,
    ballot: Ballot,
}

/// Counts the packets of the inputs that the filter accepts.
pub fn stat(inputs: Vec<CaptureInput>, filter: &Filter, host: &mut dyn Host) -> Stat {
    let files: Vec<String> = inputs.iter().map(|input| input.name.clone()).collect();
    let mut stat = Stat { counts: PacketCounts::new(files.len()), files, ..Stat::default() };
    let (mut interpreter, mut events) = (Interpreter::new(&inputs, filter, Detail::Counts), Vec::new());
    stat.frames = crate::sighting::each(inputs, filter, host, |sighting| {
        interpreter.see(&sighting, &mut events);
        for event in &events {
            if let Step::Lost { packet, .. } = &event.step {
                stat.counts.lose(sighting.file, packet);
            }
        }
        if sighting.wanted {
            stat.see(&sighting, &events, &interpreter);
        }
    });
    (stat.acceptors, stat.conclusions) = (interpreter.acceptors(), interpreter.conclusions());
    stat
}

impl Stat {
    fn see(&mut self, sighting: &Sighting, events: &[Event], interpreter: &Interpreter) {
        let time_ns = sighting.time_ns;
        let Some(outline) = &sighting.outline else {
            match sighting.part {
                Part::Malformed(_) => self.malformed += 1,
                _ => self.cut_short += 1,
            }
            return;
        };
        let (values_before, mut is_repeat) = (self.hops.values, false);
        for event in events {
            is_repeat |= self.hops.follow(event, interpreter);
            if let (Step::Election { verb: ElectionVerb::Leads, ballot, .. }, Some(process)) =
                (&event.step, event.sender)
            {
                self.leader_changes += 1;
                if self.leaders.len() < LEADERS_MAX {
                    self.leaders.push(Leads { time_ns, process, ballot: *ballot });
                }
            }
        }
        let Some(row) = self.counts.see(sighting, outline) else { return };
        row.repeats += u64::from(is_repeat);
        if interpreter.is_comparison() {
            row.compared += 1;
            row.compared_bytes += u64::from(outline.header.length.get());
        }
        let (first, last) = self.span_ns.unwrap_or((time_ns, time_ns));
        self.span_ns = Some((first.min(time_ns), last.max(time_ns)));
        self.packets.add(time_ns, 1);
        self.values.add(time_ns, self.hops.values - values_before);
        if let Some((_, Some(packet))) = sighting.message() {
            let load = Load::of(&packet);
            row.load.add(load);
            self.hops.measure(packet.kind, load, events);
            self.decided_until = self.decided_until.max(decided_until(&packet));
        }
    }
}

/// Whether packets of this kind repair losses: they request what is missing, or carry it. Those
/// of a comparison repair nothing.
fn repairs(kind: Kind) -> bool {
    matches!(kind.whole(), Kind::CatchUp | Kind::Fetch | Kind::Repair)
}

#[cfg(test)]
pub(crate) mod tests;
