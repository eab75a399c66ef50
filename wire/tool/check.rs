//! `wire check`: replays captures against the invariants of the protocol that packets can show.
//!
//! ```text
//! packet ─► Judge ─► alarms: rules that are certainly broken          ─► Report
//! finish   ─► claims without proof: wrong, or is a packet missing?   ─► Report
//! ```
//!
//! A capture may lack packets, and a false alarm is worse than none. So a claim without votes is
//! wrong only if no votes can be missing. That requires that all acceptors are *complete*: the
//! sequence numbers of all their starts have no gaps from 0 on, and they were heard after the claim.
//! If nothing at all is missing from the capture, a long silence before the claim will do, too. An
//! acceptor that is not complete may have cast any vote. If the log began before the capture,
//! claims without votes are not judged.
//!
//! The order of packets counts only if one host ran and recorded everything: one capture with only
//! loopback addresses. Then the votes must come before the claim. Otherwise they may come at any
//! time, and only the sequence numbers show what a sender said first.
//!
//! [`wire::judge`] explains the rules, and bounds the memory.

mod finish;
mod report;
#[cfg(test)]
mod tests;

pub use report::{CheckReport, Violation};
pub use wire::judge::Rule;

use crate::capture::CapturedDatagram;
use crate::dump::{CaptureInput, DatagramStream, Host, Merge, StreamItem};
use crate::outline::{FoundPart, Front, Outline, Part, parts};
use crate::wholes::Wholes;
use wire::Packet;
use wire::judge::{Judge, Place};

/// Whether the packets of the captures are in the order in which they were sent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Order {
    /// They are, if there is one capture and all its addresses are loopback.
    #[default]
    Guess,
    /// They are: one capture of the one host that ran all processes.
    AsHappened,
    /// Nothing is known about the order.
    Unknown,
}

/// Checks all inputs. Afterwards [`look_up`] finds the lines of the packets that prove a violation.
pub fn check(inputs: Vec<CaptureInput>, order: Order, host: &mut dyn Host) -> CheckReport {
    let mut checker = CaptureChecker::new(inputs.len(), order);
    let mut merge = Merge::new(inputs);
    let mut goes_on = true;
    while goes_on {
        while let Some((at, datagram)) = merge.poll(host) {
            checker.datagram(at, &datagram);
            merge.reuse(datagram);
        }
        goes_on = merge.wait(host);
    }
    checker.finish()
}

/// Reads an input once more, to find the lines of the packets that prove a violation.
pub fn look_up(report: &mut CheckReport, input: usize, stream: &mut dyn DatagramStream) {
    let wanted = report.wanted(input);
    let mut next = wanted.iter().peekable();
    let mut spare = Vec::new();
    while next.peek().is_some() {
        let StreamItem::Datagram(datagram) = stream.next(&mut spare) else { return };
        while let Some(place) = next.next_if(|place| u64::from(place.frame) <= datagram.frame) {
            let line = parts(&datagram).nth(place.part.into()).and_then(|found| match found.part {
                Part::Packet(packet) => Some(packet.to_string()),
                _ => Outline::of(found.bytes).map(|outline| outline.to_string()),
            });
            if let Some(line) = line.filter(|_| u64::from(place.frame) == datagram.frame) {
                report.found(place, &line);
            }
        }
    }
}

/// Checks the packets of one datagram after another.
struct CaptureChecker {
    order: Order,
    judge: Judge,
    report: CheckReport,
    ordinal: u64,
    wholes: Wholes,
}

impl CaptureChecker {
    /// A checker for this many inputs.
    pub fn new(inputs: usize, order: Order) -> CaptureChecker {
        let ordered = match order {
            Order::Guess => inputs == 1,
            Order::AsHappened => true,
            Order::Unknown => false,
        };
        let (report, wholes) = Default::default();
        CaptureChecker { order, judge: Judge::new(ordered), report, ordinal: 0, wholes }
    }

    /// Checks the next datagram of an input.
    pub fn datagram(&mut self, input: usize, datagram: &CapturedDatagram) {
        if self.order == Order::Guess
            && (!datagram.source.ip().is_loopback() || datagram.note.process.is_some())
        {
            self.judge.ordered = false;
        }
        self.report.start_ns.get_or_insert(datagram.time_ns);
        for (at, FoundPart { part, .. }) in parts(datagram).enumerate() {
            let place = Place {
                ordinal: self.ordinal,
                time_ns: datagram.time_ns,
                frame: datagram.frame as u32,
                input: input as u16,
                part: at as u16,
            };
            self.ordinal += 1;
            match part {
                Part::Packet(packet) => {
                    self.report.packets += 1;
                    self.judge.packet(place, &packet);
                    self.raise(Some((&place, &packet)));
                    if let Some(bytes) = self.wholes.complete(&packet)
                        && let Ok(whole) = Packet::parse_opened(&bytes)
                    {
                        self.judge.reassembled(place, &whole);
                        self.raise(Some((&place, &whole)));
                    }
                }
                Part::Cut((_, Some(outline))) | Part::Sealed(outline, _) => self.cut(place, &outline),
                Part::Cut((_, None)) => self.report.cut += 1,
                Part::Malformed(_) => self.report.malformed += 1,
            }
        }
    }

    /// Takes in a packet that was cut, or whose key is missing. Its tag cannot be checked, so it is
    /// never a reason for an alarm. It can only support the claims of others.
    fn cut(&mut self, place: Place, outline: &Outline) {
        self.report.cut += 1;
        let (sender, header) = (outline.sender, outline.header);
        let (cluster, log) = (header.cluster.get(), header.log.get());
        let who = (sender.role, sender.id, sender.incarnation, cluster);
        let Some(at) = self.judge.start(who, place) else { return };
        if header.is_sealed() {
            // A sealed packet has no tag to recognise it by. Another capture may have opened it.
            self.judge.starts[at].count(outline.sequence, place);
        } else {
            self.judge.starts[at].meet(outline.sequence, u64::from_be_bytes(header.tag), place);
        }
        match outline.front {
            // Its batch is unknown, but it shows that something was proposed.
            Front::Phase2a { ballot, instance, .. } if log != 0 => {
                let mut alarms = core::mem::take(&mut self.judge.alarms);
                if let Some(log) = self.judge.log(cluster, log, instance) {
                    log.proposed((instance, ballot), None, true, place, &mut alarms);
                }
                self.judge.alarms = alarms;
                self.raise(None);
            }
            _ => self.judge.starts[at].cut += 1,
        }
    }

    /// Reports what the judge found. `now` is the packet that it has just looked at.
    fn raise(&mut self, now: Option<(&Place, &dyn core::fmt::Display)>) {
        for (rule, text, proof) in core::mem::take(&mut self.judge.alarms) {
            self.violated(rule, text, proof, now);
        }
    }

    /// Reports a violation, and counts it if it is a new one.
    fn violated(
        &mut self,
        rule: Rule,
        text: String,
        proof: Vec<Place>,
        now: Option<(&Place, &dyn core::fmt::Display)>,
    ) {
        self.judge.counts[rule as usize].broken += u64::from(self.report.add(rule, text, proof, now));
    }
}
