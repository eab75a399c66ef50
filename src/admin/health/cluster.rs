//! The state of a cluster, collected from the status packets of its processes.
//!
//! Reports of two processes never describe the same moment, so nothing here compares two reports
//! that may both be right. A process lags behind what another one had *before* it reported, and
//! digests of the log are compared at equal instances only.

mod answers;
mod members;
mod nodes;
mod queries;
mod recovery;
mod services;
#[cfg(test)]
mod tests;
mod tolerance;
mod totals;

use super::process::{
    ObservedProcess, ObservedPulse, ObservedReplica, ObservedSeat, ProcessKey, StatusReport, printable,
};
use super::strangers::{self, Stranger, StrangerReason};
use crate::limits::{WATCH_DIGESTS, WATCH_EVENTS, WATCH_HISTORY, WATCH_PROCESSES, WATCH_VOICES};
use crate::procedures::archive::Timestamp;
use crate::protocol::Nanos;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use answers::Answers;
use core::net::{IpAddr, SocketAddr};
use core::time::Duration;
pub use nodes::{LocalFacts, ObservedNode, address_text};
pub use queries::{Deafness, ListedProcess};
use services::RecordedServices;
pub use services::{ReplicaServices, ServiceQuery};
pub use totals::{FailureCount, ProcessFailure, Totals};
use wire::status::state;
use wire::{Body, HeldKey, Packet, ProcessId, ProcessStatus, Refusal, ReplicaCondition, Retention, Role};

const SECOND: Nanos = 1_000_000_000;
/// A silent process is forgotten after this time. A silent client is forgotten at once: it has done
/// its work.
const FORGET_AFTER: Nanos = 600 * SECOND;
/// A process that said it was stopping is forgotten after this time, unless it restarts.
const FORGET_ENDED_AFTER: Nanos = 60 * SECOND;
/// The same for packets of others.
const FORGET_STRANGER_AFTER: Nanos = 60 * SECOND;
/// [`ClusterView::tick`] looks at every process, so it does that no more often than this.
const TICK: Nanos = SECOND / 50;
/// Room beyond [`WATCH_PROCESSES`] that only proposers and acceptors get.
const SERVERS_ROOM: usize = 128;

/// Digests of the log up to one instance, with the process that reported each.
type Digests = Vec<(ProcessKey, u64)>;

/// What the listener's configuration says about the cluster.
#[derive(Clone, Debug)]
pub struct ViewConf {
    /// The file, as advice names it.
    pub path: String,
    pub is_unicast: bool,
    pub id: u32,
    pub acceptors: Vec<u16>,
    pub heartbeat: Duration,
    pub suspect: Duration,
    /// Time between two status packets of a process.
    pub period: Duration,
    /// The keys of its key file, if it names one.
    pub keys: Vec<HeldKey>,
}

/// A packet that a listener has heard.
#[derive(Clone, Copy)]
pub struct HeardPacket<'a> {
    pub at: Nanos,
    pub from: SocketAddr,
    /// Id of the key that sealed it.
    pub key: Option<u8>,
    pub packet: Result<Packet<'a>, Refusal>,
}

/// A cluster as a listener hears it.
#[derive(Debug)]
pub struct ClusterView {
    pub conf: ViewConf,
    /// The names of hosts, where they are known.
    pub hosts: BTreeMap<IpAddr, String>,
    pub local: LocalFacts,
    pub since: Nanos,
    answers: Answers,
    /// The newest member list. Its voters have replaced the acceptors of `conf`.
    pub members: Option<wire::MemberList>,
    /// The ids of the nodes that have left, and when.
    departed: Vec<(u16, Nanos)>,
    observed: BTreeMap<ProcessKey, ObservedProcess>,
    /// By the id of the replica.
    pulses: BTreeMap<u16, ObservedPulse>,
    ticked: Nanos,
    /// The listener has followed the order here from the cluster of its file.
    pub has_followed: bool,
    /// The order has moved on, and the next cluster has this many problems. `None`: nobody has looked.
    pub successor_problems: Option<usize>,
    pub strangers: Vec<Stranger>,
    /// By log and instance.
    digests: BTreeMap<(u32, u64), Digests>,
    /// The leader that the last event about leaders named.
    leader: Option<ProcessKey>,
    /// When this view last saw the leader change.
    pub(super) leader_since: Nanos,
    events: VecDeque<ClusterEvent>,
    /// The latest report of saved positions, and its log. Logs of level 1 have none.
    retention: Option<(u32, Retention)>,
    /// When the leader last said that the log will rise to the next level, and the time that it named.
    raise: Option<(Nanos, Timestamp)>,
    /// Empty unless the listener calls [`ClusterView::update_services`].
    services: RecordedServices,
    pub totals: Totals,
    /// Packets of this cluster, of any kind.
    pub packets: u64,
    /// Reports of processes for which there was no room.
    pub left_out: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterEvent {
    pub at: Nanos,
    pub text: String,
}

impl ClusterView {
    pub fn new(conf: ViewConf, now: Nanos) -> ClusterView {
        ClusterView {
            conf,
            hosts: BTreeMap::new(),
            local: LocalFacts::default(),
            since: now,
            answers: Answers::Ignored,
            members: None,
            departed: Vec::new(),
            observed: BTreeMap::new(),
            pulses: BTreeMap::new(),
            ticked: 0,
            has_followed: false,
            successor_problems: None,
            strangers: Vec::new(),
            digests: BTreeMap::new(),
            leader: None,
            leader_since: now,
            events: VecDeque::new(),
            retention: None,
            raise: None,
            services: RecordedServices::default(),
            totals: Totals::default(),
            packets: 0,
            left_out: 0,
        }
    }

    /// Takes one packet of the proposers' group.
    pub fn packet(&mut self, heard: HeardPacket<'_>) {
        let HeardPacket { at: now, from, key, packet } = heard;
        let packet = match packet {
            Ok(packet) => packet,
            Err(refusal) if refusal.is_of_newcomer() => return,
            Err(refusal) => {
                return strangers::note(&mut self.strangers, now, from, StrangerReason::Refused(refusal));
            }
        };
        let cluster = packet.header.cluster.get();
        if cluster != self.conf.id {
            let sender = packet.sender;
            let reason = StrangerReason::Configuration { sender, cluster };
            return strangers::note(&mut self.strangers, now, from, reason);
        }
        self.packets += 1;
        self.hears_members(now, &packet);
        if self.is_departing(now, packet.sender.id) {
            return;
        }
        let log = packet.header.log.get();
        // Only the leader holds clients back, and a follower may not hear why.
        let may_lead = || self.leader(now).is_none_or(|leader| leader.sender == packet.sender);
        if let Body::Retention(new, _) = packet.body
            && self.retention.is_none_or(|(of, old)| {
                of != log || old.as_of < new.as_of || old.as_of == new.as_of && may_lead()
            })
        {
            self.retention = Some((log, *new));
        }
        if let Body::Upgrade(body) = packet.body
            && body.rises_at_s > 0
        {
            self.raise = Some((now, Timestamp(body.rises_at_s.get().saturating_mul(1000))));
        }
        let ProcessId { role, id, incarnation } = packet.sender;
        if let Body::ReplicaReport(report, problem) = packet.body
            && let Some(process) = self.observed.get_mut(&(role, id, incarnation))
        {
            let mut replica = ObservedReplica::new(*report, problem);
            if let Some(known) = &process.replica {
                (replica.service, replica.comparison, replica.failures) =
                    (known.service, known.comparison, known.failures);
                replica.hold = known.hold.filter(|_| report.is_ready == 0);
            }
            process.replica = Some(replica);
            let is_counted = u32::from(!process.is_answering_others);
            process.unready_reports =
                if report.is_ready == 1 { 0 } else { process.unready_reports.saturating_add(is_counted) };
        }
        if let Body::ServiceReport(report, _) = packet.body
            && let Some(process) = self.observed.get_mut(&(role, id, incarnation))
            && let Some(replica) = &mut process.replica
        {
            (replica.service, replica.hold) = (Some(*report), packet.extensions().hold());
            replica.failures = packet.extensions().failures.unwrap_or_else(zerocopy::FromZeros::new_zeroed);
        }
        if let Body::ComparisonReport(report, _) = packet.body
            && let Some(process) = self.observed.get_mut(&(role, id, incarnation))
            && let Some(replica) = &mut process.replica
        {
            replica.comparison =
                Some(crate::protocol::learner::ReplicaComparison::new(*report, packet.extensions()));
        }
        if let Body::KeyList(list, accepted) = packet.body
            && let Some(process) = self.observed.get_mut(&(role, id, incarnation))
        {
            process.key_list = Some((now, [&[list.sealing], accepted].concat()));
        }
        if let Body::BlackHoles(_, servers) = packet.body
            && let Some(process) = self.observed.get_mut(&(role, id, incarnation))
        {
            process.black_holes = (now, servers.into());
        }
        if let Body::SeatReport(report, host) = packet.body
            && let Some(process) = self.observed.get_mut(&(role, id, incarnation))
        {
            let address = (!host.is_empty()).then(|| address_text(&printable(host), report.ports()[0]));
            process.seat = Some(ObservedSeat { could_found: report.could_found == 1, address });
        }
        if let Body::ReplicaHealth(health, reason) = packet.body
            && self.observed.contains_key(&(role, id, incarnation))
        {
            let (sender, reason) = (packet.sender, printable(reason));
            let is_same =
                |old: &&ObservedPulse| old.sender == sender && old.health.condition == health.condition;
            let since = self.pulse(id).filter(is_same).map(|old| old.since);
            if since.is_none() && health.condition() == ReplicaCondition::Failed {
                self.count_failed_replica(sender, ProcessFailure { at: now, id, address: from });
            }
            let since = since.unwrap_or(now);
            self.pulses
                .insert(id, ObservedPulse { at: now, since, sender, address: from, health: *health, reason });
        }
        if let Body::ProcessStatus(status, _) = packet.body {
            let is_for_others = status.is(state::ANSWER) && self.answers == Answers::Ignored;
            if let Some(process) = self.observed.get_mut(&(role, id, incarnation)) {
                process.is_answering_others = is_for_others;
            }
            if is_for_others {
                return;
            }
            let lag = self.lag(packet.sender.role, log, status);
            let extensions = packet.extensions();
            let path_rate = extensions.path_rate.map_or(0, |rate| rate.bytes_per_second.get());
            let stray_value = extensions.only_copy.map(|only| only.first.get());
            let failed_task = extensions.failed_task.and_then(wire::status::LearnerTask::of);
            // The mark of an answer is no state of its sender.
            let status = ProcessStatus { state: (status.state.get() & !state::ANSWER).into(), ..*status };
            let roll = extensions.roll.map(|roll| roll.digest.get());
            let report =
                StatusReport { at: now, status, path_rate, failed_task, stray_value, roll, log, lag, key };
            self.report(from, packet.sender, report);
            self.check_rolls(now);
        }
    }

    fn report(&mut self, from: SocketAddr, sender: ProcessId, report: StatusReport) {
        let key = (sender.role, sender.id, sender.incarnation);
        let StatusReport { at: now, status, log, failed_task, .. } = report;
        let is_server = matches!(sender.role, Role::Proposer | Role::Acceptor);
        let is_full = self.observed.len() >= WATCH_PROCESSES + if is_server { SERVERS_ROOM } else { 0 };
        match self.observed.get_mut(&key) {
            // A duplicate, or a packet that a newer one has overtaken.
            Some(process) if status.up_ms <= process.last.status.up_ms => return,
            Some(process) => {
                let was_silent = process.is_silent(now);
                process.address = from;
                process.before = Some(core::mem::replace(&mut process.last, report));
                let rates = process.rates().unwrap_or_default();
                if process.history.len() == WATCH_HISTORY {
                    process.history.pop_front();
                }
                let is_client = sender.role == Role::Client;
                process.history.push_back(if is_client { rates.values } else { rates.decided });
                if was_silent {
                    self.event(now, format!("{sender} is responding again"));
                }
            }
            None if is_full => {
                self.left_out += 1;
                return;
            }
            None => {
                let previous = self.starts(sender.role, sender.id).max_by_key(|start| start.since);
                let is_restart = previous.is_some();
                let restarts = previous.map(|start| start.restarts).unwrap_or_default().and(now);
                let is_new = status.up_ms.get() < 2 * u64::from(status.period_ms.get());
                let text = match (is_restart, is_new) {
                    (true, _) => format!("a new run of {sender} started at {from}"),
                    (false, true) => format!("{sender} started at {from}"),
                    (false, false) => format!("{sender} runs at {from}"),
                };
                self.event(now, text);
                let history = VecDeque::new();
                let process = ObservedProcess {
                    sender,
                    address: from,
                    since: now,
                    last: report,
                    before: None,
                    history,
                    replica: None,
                    unready_reports: 0,
                    is_answering_others: false,
                    key_list: None,
                    black_holes: (now, Vec::new()),
                    seat: None,
                    restarts,
                };
                self.observed.insert(key, process);
            }
        }
        if status.is(state::ENDING) {
            let failed = failed_task.filter(|_| sender.role == Role::Learner);
            self.event(now, format!("{sender} has {}", if failed.is_some() { "failed" } else { "ended" }));
            if let Some(task) = failed {
                self.count_failed_learner(task, ProcessFailure { at: now, id: sender.id, address: from });
            }
        }
        self.add_digests(key, log, &status);
        if sender.role == Role::Proposer {
            self.update_leader(now);
        }
    }

    /// Decided instances that the sender lacks, as far as it or earlier reports of servers know.
    fn lag(&self, role: Role, log: u32, status: &ProcessStatus) -> u64 {
        let decided = status.decided_until.get();
        let own = status.known_until.get() - decided;
        if role == Role::Client {
            return own;
        }
        let others = self.of_role(Role::Proposer).chain(self.of_role(Role::Acceptor));
        let others = others.filter(|other| other.last.log == log);
        let highest = others.map(|other| other.last.status.decided_until.get()).max().unwrap_or(0);
        own.max(highest.saturating_sub(decided))
    }

    fn add_digests(&mut self, key: ProcessKey, log: u32, status: &ProcessStatus) {
        for (until, digest) in status.digests() {
            let digests = self.digests.entry((log, until)).or_default();
            if digests.len() < WATCH_VOICES && !digests.contains(&(key, digest)) {
                digests.push((key, digest));
            }
        }
        while self.digests.len() > WATCH_DIGESTS {
            // Keep digests that differ: nobody will report them again.
            let equal = self.digests.iter().find(|(_, digests)| !differ(digests)).map(|(at, _)| *at);
            match equal {
                Some(at) => self.digests.remove(&at),
                None => self.digests.pop_last().map(|(_, digests)| digests),
            };
        }
    }

    /// Adds an event when the leader has changed.
    fn update_leader(&mut self, now: Nanos) {
        let leader = self.leader(now);
        let key = leader.map(ObservedProcess::key);
        if key != self.leader {
            let text = match leader {
                Some(leader) => {
                    format!("{} leads in ballot {}", leader.sender, leader.last.status.ballot.get())
                }
                None => "the cluster has no leader any more".into(),
            };
            (self.leader, self.leader_since) = (key, now);
            self.event(now, text);
        }
    }

    /// Lets time pass: forgets whoever has been silent for long.
    pub fn tick(&mut self, now: Nanos) {
        if now < self.ticked + TICK {
            return;
        }
        self.ticked = now;
        let (mut lost, mut gone) = (Vec::new(), Vec::new());
        for (key, process) in &self.observed {
            let silence = now.saturating_sub(process.last.at);
            let is_transient = process.is_transient();
            if process.has_ended() {
                if is_transient || silence > FORGET_ENDED_AFTER {
                    gone.push(*key);
                }
            } else if is_transient && process.is_silent(now)
                || silence > FORGET_AFTER.max(2 * process.patience())
            {
                lost.push(*key);
            } else if self.is_superseded(process, now) {
                gone.push(*key);
            }
        }
        for key in &lost {
            if let Some(process) = self.observed.remove(key) {
                let end = if key.0 == Role::Client { "has ended" } else { "is forgotten" };
                self.event(now, format!("{} {end}", process.sender));
            }
        }
        if lost.iter().any(|key| key.0 != Role::Client) {
            let is_kept = |(process, _): &(ProcessKey, u64)| lost.binary_search(process).is_err();
            self.digests.values_mut().for_each(|digests| digests.retain(is_kept));
        }
        // A program may exit when its replica fails, so that report outlives it.
        let patience = 3 * self.period() + SECOND / 2;
        self.pulses.retain(|_, pulse| {
            let has_failed = pulse.health.condition() == ReplicaCondition::Failed;
            now.saturating_sub(pulse.at)
                <= if has_failed { patience.max(FORGET_ENDED_AFTER) } else { patience }
        });
        for key in gone {
            self.observed.remove(&key);
        }
        self.strangers.retain(|stranger| now.saturating_sub(stranger.last) < FORGET_STRANGER_AFTER);
        self.update_leader(now);
    }

    /// Whether a later start of the same process has replaced this one.
    fn is_superseded(&self, process: &ObservedProcess, now: Nanos) -> bool {
        process.is_silent(now) && self.other_starts(process).any(|other| other.since > process.last.at)
    }

    /// Adds an event; the oldest one goes when there are too many.
    pub fn event(&mut self, now: Nanos, text: String) {
        self.events.push_back(ClusterEvent { at: now, text });
        if self.events.len() > WATCH_EVENTS {
            self.events.pop_front();
        }
    }
}

fn differ(digests: &[(ProcessKey, u64)]) -> bool {
    digests.iter().any(|(_, digest)| *digest != digests[0].1)
}
