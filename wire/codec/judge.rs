//! Judges the protocol's rules from packets alone.
//!
//! ```text
//! Packet ─► Start of its sender: sequence, promise, life, watermark ─► Alarm: a broken rule
//!        └► Log: proposals, votes, what a majority chose, claims    ─► Doubt: a claim without proof
//! ```
//!
//! An *alarm* is certain, whatever else was sent. A *doubt* is a broken rule only if the judge saw all
//! that was sent. `wire check` reads captures, which may lack packets, so it settles doubts at the end.
//! The simulator shows the judge every packet, so it takes each doubt for a broken rule at once.
//!
//! The sequence numbers of a sender tell what it said first, never the arrival. A claim must have its
//! proof before it only where the order of packets is that of what happened.
//!
//! Memory is bounded: about 500 bytes for each of the last 32,768 instances of each of [`LOGS`] logs,
//! and 12 KiB for each of [`STARTS`] starts of processes. Payloads are held as XXH3-64.

mod acceptors;
mod checkpoints;
#[doc(hidden)]
pub mod doubts;
#[doc(hidden)]
pub mod instances;
#[doc(hidden)]
pub mod log;
mod members;
mod place;
mod rule;
#[doc(hidden)]
pub mod sessions;
#[doc(hidden)]
pub mod starts;

pub use place::Place;
pub use rule::{Count, Rule};

use crate::{AckRecord, Ballot, Batch, Body, Packet, Role, SessionStatus, flags};
use instances::Alarm;
use log::Log;
use sessions::Verdict;
use starts::{Met, Said, Start};
use std::collections::HashMap;

/// Logs that are told apart; packets of further ones are not judged.
pub const LOGS: usize = 16;
/// Starts of processes that are told apart; packets of further ones are not judged.
pub const STARTS: usize = 8192;

/// One start of a process: its role, id, incarnation and cluster.
#[doc(hidden)]
pub type Who = (Role, u16, u64, u32);

/// A rule that is broken, and how.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Breach {
    /// The first one that was found; the packet may break others, too.
    pub rule: Rule,
    /// Names the processes, ballots and instances concerned, in one line.
    pub text: String,
}

/// Looks at packets, and finds which rules they break.
pub struct Judge {
    /// Every packet is seen when it is sent, so a claim without proof is wrong.
    pub(crate) exact: bool,
    /// The order of packets is that of what happened, as far as is known.
    #[doc(hidden)]
    pub ordered: bool,
    #[doc(hidden)]
    pub starts: Vec<Start>,
    #[doc(hidden)]
    pub by_name: HashMap<(u8, u16, u64, u32), usize>,
    #[doc(hidden)]
    pub logs: Vec<Log>,
    #[doc(hidden)]
    pub counts: [Count; Rule::ALL.len()],
    /// Packets of logs and starts for which there was no room.
    #[doc(hidden)]
    pub beyond: u64,
    /// Packets of proposers and acceptors that had been seen before.
    #[doc(hidden)]
    pub again: u64,
    /// Repairs of instances that had left the window.
    #[doc(hidden)]
    pub late_repairs: u64,
    #[doc(hidden)]
    pub alarms: Vec<Alarm>,
}

impl Judge {
    /// `ordered`: packets come in the order in which they were sent.
    pub fn new(ordered: bool) -> Judge {
        Judge {
            exact: false,
            ordered,
            starts: Vec::new(),
            by_name: HashMap::new(),
            logs: Vec::new(),
            counts: Default::default(),
            beyond: 0,
            again: 0,
            late_repairs: 0,
            alarms: Vec::new(),
        }
    }

    /// For somebody who sees every packet when it is sent.
    pub fn exact() -> Judge {
        Judge { exact: true, ..Judge::new(true) }
    }

    /// The first rule that is broken, by one who sees every packet.
    pub fn breach(&mut self) -> Option<Breach> {
        debug_assert!(self.exact, "a doubt is no breach when packets may be missing");
        if !self.alarms.is_empty() {
            let (rule, text, _) = self.alarms.swap_remove(0);
            return Some(Breach { rule, text });
        }
        self.logs.iter().find_map(|log| {
            let majority = log.later.last().map_or(&log.members, |(_, members)| members).majority();
            let doubt = log.doubts.list.first();
            let doubt = doubt.map(|doubt| Breach { rule: doubt.rule, text: doubt.text(majority, true) });
            let vote = log.doubts.unproposed.first();
            let vote = || vote.map(|vote| Breach { rule: Rule::Proposed, text: vote.text(true) });
            doubt.or_else(vote)
        })
    }

    /// Instances of a log below this one are chosen.
    pub fn frontier(&self, log: u32) -> u64 {
        self.logs.iter().find(|known| known.id == log).map_or(0, |log| log.frontier)
    }

    /// A recovered or restored log, named by its cluster and its id, takes over this batch as its next instance.
    pub fn inherit(&mut self, (cluster, id): (u32, u32), ballot: Ballot, batch: Batch<'_>, place: Place) {
        let Some(log) = self.log(cluster, id, 0) else { return };
        let instance = log.frontier;
        log.proposed((instance, ballot), Some(batch), true, place, &mut Vec::new());
        if let Some(slot) = log.instances.hold(instance, &mut |_, _| {}) {
            slot.chosen = Some(ballot);
        }
        log.advance();
    }

    /// The lowest ballot in which a majority accepted a value for this instance.
    pub fn chosen(&self, log: u32, instance: u64) -> Option<Ballot> {
        self.logs.iter().find(|known| known.id == log)?.instances.get(instance)?.chosen
    }

    #[doc(hidden)]
    pub fn start(&mut self, (role, id, incarnation, cluster): Who, place: Place) -> Option<usize> {
        let name = (role as u8, id, incarnation, cluster);
        if let Some(at) = self.by_name.get(&name) {
            return Some(*at);
        }
        if self.starts.len() >= STARTS && !self.exact {
            self.beyond += 1;
            return None;
        }
        self.starts.push(Start::new(role, id, incarnation, cluster, place));
        self.by_name.insert(name, self.starts.len() - 1);
        Some(self.starts.len() - 1)
    }

    #[doc(hidden)]
    pub fn log(&mut self, cluster: u32, id: u32, instance: u64) -> Option<&mut Log> {
        if let Some(at) = self.logs.iter().position(|log| (log.id, log.cluster) == (id, cluster)) {
            return self.logs.get_mut(at);
        }
        if self.logs.len() >= LOGS && !self.exact {
            self.beyond += 1;
            return None;
        }
        // The first packets may have overtaken others.
        let base = if self.exact { 0 } else { instance.saturating_sub(instances::WINDOW / 2) };
        self.logs.push(Log::new(cluster, id, base));
        self.logs.last_mut()
    }

    #[doc(hidden)]
    pub fn judged(&mut self, rule: Rule) {
        self.counts[rule as usize].judged += 1;
    }

    /// A packet that passed all checks.
    pub fn packet(&mut self, place: Place, packet: &Packet) {
        let (sender, header) = (packet.sender, packet.header);
        let (sequence, cluster) = (header.sequence(), header.cluster.get());
        let Some(at) = self.start((sender.role, sender.id, sender.incarnation, cluster), place) else {
            return;
        };
        match self.starts[at].meet(sequence, u64::from_be_bytes(header.tag), place) {
            Met::New => {}
            Met::Again => {
                self.again += 1;
                return;
            }
            Met::Other(other) => {
                let text = format!(
                    "two packets of {sender} have the sequence number {sequence}: two starts use the incarnation {:016x}",
                    sender.incarnation
                );
                self.alarms.push((Rule::Starts, text, vec![other, place]));
            }
        }
        self.judged(Rule::Starts);
        self.says(at, place, packet);
    }

    /// A packet that was put together from fragments, after [`Judge::packet`] has seen each of them.
    pub fn reassembled(&mut self, place: Place, packet: &Packet) {
        let (sender, cluster) = (packet.sender, packet.header.cluster.get());
        if let Some(at) = self.start((sender.role, sender.id, sender.incarnation, cluster), place) {
            self.says(at, place, packet);
        }
    }

    /// Judges what a packet of the start at this index says.
    fn says(&mut self, at: usize, place: Place, packet: &Packet) {
        let (sender, cluster) = (packet.sender, packet.header.cluster.get());
        self.owns(place, packet);
        self.marks(at, place, packet);
        match packet.body {
            Body::Phase1b(body, told, runs) => self.phase1b(at, place, packet, body, told, runs),
            Body::Phase2b(body, told, ranges) => self.phase2b(at, place, packet, body, told, ranges),
            Body::Nack(body) => self.promises(at, place, packet, body.promised.get(), None),
            Body::JoinAnswer(body, told) => self.helped(at, place, packet, body, told),
            Body::Witness(body, _) => {
                let (joiner, log) = (body.joiner.get(), body.remembered.get());
                if let Some(log) = self.log(cluster, log, 0) {
                    log.members_of(body.epoch.get()).witnessed(joiner, sender.id);
                }
            }
            Body::NewLog(_, members) => {
                let members = members.iter().map(|member| (member.id.get(), member.life.get()));
                if let Some(log) = self.log_of(packet, 0) {
                    log.members.founded(members, at, place);
                }
            }
            Body::Phase2a(body, batch) => {
                let (instance, ballot) = (body.instance.get(), body.ballot(sender));
                if packet.header.log.get() != 0 {
                    self.judged(Rule::OneValue);
                    self.judged(Rule::OneDecision);
                }
                self.with_log(packet, instance, |log, _, alarms| {
                    log.proposed((instance, ballot), Some(batch), true, place, alarms);
                });
                self.claims(place, packet, body.decided_until.get());
            }
            Body::Repair(body, batch) => {
                let (instance, ballot) = (body.instance.get(), body.ballot.get());
                let decided = packet.has(flags::DECIDED);
                self.judged(Rule::OneValue);
                self.counts[Rule::Decided as usize].judged += u64::from(decided);
                self.counts[Rule::OneDecision as usize].judged += u64::from(decided);
                let exact = self.exact;
                let held = self.with_log(packet, instance, |log, ordered, alarms| {
                    if log.instances.base() > instance {
                        return false;
                    }
                    if exact && !decided && !log.was_proposed(instance, ballot) {
                        log.doubts.unproposed(instance, ballot, place);
                    }
                    log.proposed((instance, ballot), Some(batch), false, place, alarms);
                    !decided || log.repaired(instance, Some(batch), place, ordered, alarms)
                });
                if held == Some(false) {
                    self.late_repairs += 1;
                    for rule in [Rule::OneValue, Rule::OneDecision, Rule::Decided] {
                        self.unjudge(rule, u64::from(decided || rule == Rule::OneValue));
                    }
                }
            }
            // The capture may lack another fragment. This one still shows that something was proposed.
            Body::Phase2aFragment(body, _) => {
                let (instance, ballot) = (body.whole.instance.get(), body.whole.ballot(sender));
                self.with_log(packet, instance, |log, _, alarms| {
                    log.proposed((instance, ballot), None, true, place, alarms);
                });
            }
            Body::RepairFragment(..) | Body::SubmitFragment(..) => {}
            Body::Watermark(body) => self.claims(place, packet, body.decided_until.get()),
            Body::Heartbeat(body) => self.claims(place, packet, body.decided_until.get()),
            Body::CatchUp(body, _) => self.claims(place, packet, body.have_until.get()),
            Body::Report(body) => self.claims(place, packet, body.delivered_until.get()),
            Body::ReadRequest(body) => self.claims(place, packet, body.delivered_until.get()),
            Body::ReadIndex(body, _) => self.claims(place, packet, body.complete_until.get()),
            Body::Prefix(body) => self.claims(place, packet, body.until.get()),
            Body::LogDigest(body) => self.claims(place, packet, body.until.get()),
            Body::Checkpoint(body) => {
                self.checkpoints(at, place, packet, body);
                self.claims(place, packet, body.latest_until.get());
            }
            Body::Ack(_, records) => self.acks(place, packet, records),
            Body::Hello(..) | Body::Submit(..) | Body::Phase1a(_) | Body::Fetch(..) => {}
            Body::Members(..) | Body::Settings(..) | Body::SeatReport(..) | Body::Bundle(..) => {}
            Body::Join(_) | Body::ExpiredLife(_) | Body::ProcessStatus(..) | Body::Reach(..) => {}
            Body::Upgrade(_) | Body::Objection(_) => {}
            // Observers have no part in the cluster.
            Body::Probe(..) | Body::Tally(..) => {}
            // Neither have addresses.
            Body::Admission(..) => {}
            Body::Roster(..) | Body::Relay(..) | Body::Successor(..) | Body::Invite(..) => {}
            Body::Request(..) | Body::Retention(..) | Body::Pressure(..) => {}
            Body::ClockReading(_) | Body::ReplicaReport(..) | Body::ServiceReport(..) => {}
            Body::ComparisonReport(..) => {}
            Body::ReplicaHealth(..) | Body::KeyList(..) | Body::BlackHoles(..) => {}
        }
    }

    #[doc(hidden)]
    pub fn unjudge(&mut self, rule: Rule, by: u64) {
        let count = &mut self.counts[rule as usize];
        let by = by.min(count.judged);
        (count.judged, count.unjudged) = (count.judged - by, count.unjudged + by);
    }

    /// The log that a packet names; none when it names none.
    fn log_of(&mut self, packet: &Packet, instance: u64) -> Option<&mut Log> {
        match packet.header.log.get() {
            0 => None,
            id => self.log(packet.header.cluster.get(), id, instance),
        }
    }

    fn with_log<T>(
        &mut self,
        packet: &Packet,
        instance: u64,
        act: impl FnOnce(&mut Log, bool, &mut Vec<Alarm>) -> T,
    ) -> Option<T> {
        let ordered = self.ordered;
        let mut alarms = core::mem::take(&mut self.alarms);
        let done = self.log_of(packet, instance).map(|log| {
            let done = act(log, ordered, &mut alarms);
            log.settle(false);
            done
        });
        self.alarms = alarms;
        done
    }

    /// Nobody asks for promises, leads, or joins in a ballot of somebody else or of a former start.
    fn owns(&mut self, place: Place, packet: &Packet) {
        let (ballot, owner) = match packet.body {
            Body::Phase1a(body) => (body.ballot.get(), packet.sender.incarnation),
            Body::Watermark(body) => (body.ballot.get(), packet.sender.incarnation),
            Body::Join(body) => (body.ballot.get(), body.life.get()),
            _ => return,
        };
        if (ballot.proposer(), ballot.incarnation()) != (packet.sender.id, owner) {
            let text = format!("{} uses the ballot {ballot:#}, which is another start's", packet.sender);
            self.alarms.push((Rule::Starts, text, vec![place]));
        }
    }

    /// What is known decided never becomes less while a process runs.
    fn marks(&mut self, at: usize, place: Place, packet: &Packet) {
        let (sequence, id) = (packet.header.sequence(), packet.header.log.get());
        let start = &mut self.starts[at];
        let (what, value) = match (packet.body, packet.sender.role) {
            (Body::Phase2a(body, _), _) => ("decided<", body.decided_until.get()),
            (Body::Watermark(body), _) => ("decided<", body.decided_until.get()),
            (Body::Heartbeat(body), _) => ("decided<", body.decided_until.get()),
            (Body::Phase2b(body, ..), _) => ("complete<", body.complete_until.get()),
            (Body::Phase1b(body, ..), _) => ("complete<", body.complete_until.get()),
            (Body::Hello(hello, _), _) => {
                start.level = start.level.max(hello.level());
                return;
            }
            // Later releases report a replica's saved position, which can be less than it has delivered.
            (Body::Report(body), Role::Learner) if start.level == Some(crate::level::stored::BASE) => {
                ("delivered<", body.delivered_until.get())
            }
            _ => return,
        };
        if id == 0 {
            return;
        }
        if start.mark.0 != id {
            start.mark = (id, Default::default());
        }
        let mut falls = start.mark.1.say(Said { sequence, value, place }).map(|last| (what, last, value));
        if let Body::Phase2b(body, ..) = packet.body {
            let (key, value) = ((body.life.get(), body.ballot.get()), body.decided_until.get());
            if start.heard.0 < key {
                start.heard = (key, Default::default());
            }
            if start.heard.0 == key
                && let Some(last) = start.heard.1.say(Said { sequence, value, place })
            {
                falls = Some(("decided<", last, value));
            }
        }
        self.judged(Rule::Watermarks);
        if let Some((what, last, value)) = falls {
            let sender = packet.sender;
            let (first, then) =
                if last.sequence < sequence { (last.value, value) } else { (value, last.value) };
            let text = format!("{sender} said {what}{first}, and {what}{then} later");
            self.alarms.push((Rule::Watermarks, text, by_sequence(last, sequence, place)));
        }
    }

    /// Somebody takes all instances below for decided.
    fn claims(&mut self, place: Place, packet: &Packet, until: u64) {
        if until == 0 || packet.header.log.get() == 0 {
            return;
        }
        self.judged(Rule::Decided);
        self.with_log(packet, until, |log, ordered, _| log.claimed(until, place, ordered));
    }

    fn acks(&mut self, place: Place, packet: &Packet, records: &[AckRecord]) {
        let (mut unknown, exact) = (0, self.exact);
        for record in records.iter().filter(|record| record.status() == Some(SessionStatus::Open)) {
            let (client, incarnation) = (record.client.get(), record.incarnation.get());
            let until = record.decided_until.get();
            self.judged(Rule::Acknowledged);
            let verdict = self.with_log(packet, 0, |log, ordered, _| {
                let verdict = match log.sessions.judge(client, incarnation, until) {
                    Verdict::Unknown if exact && !log.sessions.moved => Verdict::TooMuch,
                    verdict => verdict,
                };
                if verdict == Verdict::TooMuch && ordered {
                    log.told_too_much(place);
                } else if verdict != Verdict::Right && !ordered {
                    log.sessions.wait(client, incarnation, until, place);
                }
                // Where a verdict waits for the end, it is asked again then.
                log.sessions.unknown |= ordered && matches!(verdict, Verdict::Unknown | Verdict::Replaced);
                verdict
            });
            unknown += u64::from(!matches!(verdict, Some(Verdict::Right | Verdict::TooMuch)));
        }
        self.unjudge(Rule::Acknowledged, unknown);
    }
}

/// The places of two packets, the one that was sent first first.
fn by_sequence<T>(last: Said<T>, sequence: u64, place: Place) -> Vec<Place> {
    if last.sequence < sequence { vec![last.place, place] } else { vec![place, last.place] }
}
