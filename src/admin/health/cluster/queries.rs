//! Questions about a cluster.

use super::{ClusterEvent, ClusterView, differ};
use crate::health::process::{ObservedProcess, ObservedPulse, ProcessKey, StatusReport};
use crate::protocol::Nanos;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::net::IpAddr;
use core::time::Duration;
use wire::status::state;
use wire::syntax::shell::quoted;
use wire::{ProcessStatus, ReplicaCondition, Role};

/// A process that misses so many periodic packets in a row does not hear their sender.
const MISSED_MAX: u64 = 4;

/// A row of the list of processes.
#[derive(Clone, Copy, Debug)]
pub struct ListedProcess<'a> {
    pub role: Role,
    pub id: u16,
    /// `None` for an acceptor of the configuration, or a faulty replica, that was never heard.
    pub observed: Option<&'a ObservedProcess>,
}

/// How little a process hears.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Deafness {
    /// Only processes at its own address.
    OtherHosts,
    Total,
}

impl ClusterView {
    /// How long it takes to hear two reports of every process, which rates need.
    pub fn warm_up(&self) -> Duration {
        Duration::from_nanos(paxos_core::roll_call::warm_up(self.period()))
    }

    pub fn period(&self) -> Nanos {
        self.conf.period.as_nanos() as Nanos
    }

    /// Whether every process had time to report, or has answered. Before, a missing process may just
    /// not have been heard yet.
    pub fn is_warm(&self, now: Nanos) -> bool {
        now >= self.since.saturating_add(self.warm_up().as_nanos() as Nanos) || self.is_answered(now)
    }

    /// The processes: clients, proposers, acceptors, learners, each by id.
    pub fn processes(&self) -> impl Iterator<Item = &ObservedProcess> {
        self.observed.values()
    }

    pub fn of_role(&self, role: Role) -> impl Iterator<Item = &ObservedProcess> {
        self.observed.range((role, 0, 0)..=(role, u16::MAX, u64::MAX)).map(|(_, process)| process)
    }

    /// The starts of one process.
    pub fn starts(&self, role: Role, id: u16) -> impl Iterator<Item = &ObservedProcess> {
        self.observed.range((role, id, 0)..=(role, id, u64::MAX)).map(|(_, process)| process)
    }

    /// The start that was heard last, unless it is silent.
    pub fn running(&self, role: Role, id: u16, now: Nanos) -> Option<&ObservedProcess> {
        self.starts(role, id).filter(|start| !start.is_silent(now)).max_by_key(|start| start.last.at)
    }

    /// What is known of the threads of replicas, by id.
    pub fn pulses(&self) -> impl Iterator<Item = &ObservedPulse> {
        self.pulses.values()
    }

    pub fn pulse(&self, replica: u16) -> Option<&ObservedPulse> {
        self.pulses.get(&replica)
    }

    /// The condition of the replica with this id, if it is known not to take turns.
    pub fn halted(&self, replica: u16) -> Option<ReplicaCondition> {
        let condition = self.pulse(replica)?.health.condition();
        (condition != ReplicaCondition::Running).then_some(condition)
    }

    /// Whether the log has ended, and the order goes on in another cluster.
    pub fn has_moved(&self, now: Nanos) -> bool {
        self.live(Role::Proposer, now).any(|proposer| proposer.is(state::MOVED))
    }

    /// The file of this cluster, as a word of a command. A listener that has followed the order here has
    /// only the file of an earlier cluster, on which the command would then act.
    pub fn conf_word(&self) -> String {
        if self.has_followed {
            "NEW".into()
        } else if self.local.lacks_file {
            "CONF".into()
        } else {
            quoted(&self.conf.path)
        }
    }

    /// The processes of a role that are not silent.
    pub fn live(&self, role: Role, now: Nanos) -> impl Iterator<Item = &ObservedProcess> {
        self.of_role(role).filter(move |process| !process.is_silent(now))
    }

    /// The other starts of a process.
    pub fn other_starts<'a>(
        &'a self,
        process: &'a ObservedProcess,
    ) -> impl Iterator<Item = &'a ObservedProcess> {
        let (role, id, incarnation) = process.key();
        self.starts(role, id).filter(move |other| other.sender.incarnation != incarnation)
    }

    /// What happened, the latest last.
    pub fn events(&self) -> impl DoubleEndedIterator<Item = &ClusterEvent> {
        self.events.iter()
    }

    /// The leader. If several processes claim to lead, the one in the highest ballot.
    pub fn leader(&self, now: Nanos) -> Option<&ObservedProcess> {
        let leading = self.live(Role::Proposer, now).filter(|process| process.is(state::LEADING));
        leading.max_by_key(|process| process.last.status.ballot.get())
    }

    /// The logs that have a leader, in ascending order. A cluster must have at most one (invariant 30).
    pub fn live_logs(&self, now: Nanos) -> Vec<u32> {
        let leading = self.live(Role::Proposer, now).filter(|process| process.is(state::LEADING));
        let mut logs: Vec<u32> = leading.map(|leader| leader.last.log).filter(|log| *log != 0).collect();
        logs.sort_unstable();
        logs.dedup();
        logs
    }

    /// What the running proposers say of the saved positions of replicas.
    pub fn retention(&self, now: Nanos) -> Option<wire::Retention> {
        let (log, retention) = self.retention?;
        self.live(Role::Proposer, now).any(|proposer| proposer.last.log == log).then_some(retention)
    }

    /// The protocol level of the log. `None` while it is empty, or if no proposer can tell.
    pub fn level(&self, now: Nanos) -> Option<u8> {
        let is_used = self.leader(now).is_some_and(|leader| leader.last.status.decided_until.get() > 0);
        self.retention(now).map(|retention| retention.level).or(is_used.then_some(wire::level::stored::BASE))
    }

    /// When the log will rise to the highest level by itself. `None` while an older server holds it back.
    pub fn rises_at(&self, now: Nanos) -> Option<crate::procedures::archive::Timestamp> {
        let (heard, at) = self.raise?;
        let is_current = heard >= self.leader(now)?.before.as_ref().map_or(0, |report| report.at);
        (is_current && self.level(now)? < wire::level::HIGHEST).then_some(at)
    }

    /// Running processes that do not support this protocol level.
    pub fn below_level(&self, level: u8, now: Nanos) -> impl Iterator<Item = &ObservedProcess> {
        let running = Role::GROUPS.into_iter().flat_map(move |role| self.live(role, now));
        running.filter(move |process| process.level() < level)
    }

    /// The first instance below which processes of one log have different digests, and who has
    /// which.
    pub fn difference(&self) -> Option<(u64, &[(ProcessKey, u64)])> {
        let different = self.digests.iter().filter(|(_, digests)| differ(digests));
        different.min_by_key(|((_, at), _)| *at).map(|((_, at), digests)| (*at, digests.as_slice()))
    }

    /// The highest instance below which most processes could be compared, and how many these are:
    /// at least two.
    pub fn compared(&self) -> Option<(u64, usize)> {
        let shared = self.digests.iter().filter(|(_, digests)| digests.len() > 1);
        let at = shared.max_by_key(|((_, at), digests)| (digests.len(), *at));
        at.map(|((_, at), digests)| (*at, digests.len()))
    }

    /// All processes that were heard, and the acceptors and faulty replicas that were not, by role
    /// and id.
    pub fn list(&self) -> Vec<ListedProcess<'_>> {
        let acceptors = self.conf.acceptors.iter().map(|id| (Role::Acceptor, *id));
        let replicas =
            self.pulses.keys().filter(|id| self.halted(**id).is_some()).map(|id| (Role::Learner, *id));
        let absent = acceptors.chain(replicas).filter(|(role, id)| self.starts(*role, *id).next().is_none());
        let absent = absent.map(|(role, id)| ListedProcess { role, id, observed: None });
        let present = self.processes().map(|process| ListedProcess {
            role: process.sender.role,
            id: process.sender.id,
            observed: Some(process),
        });
        let mut list: Vec<ListedProcess<'_>> = absent.chain(present).collect();
        list.sort_by_key(|listed| (listed.role, listed.id)); // stable: starts stay in order
        list
    }

    /// Name of a host, or its address if it has none.
    pub fn host(&self, address: IpAddr) -> String {
        self.hosts.get(&address).cloned().unwrap_or_else(|| address.to_string())
    }

    /// Where a process runs: `10.0.0.1:4000`, or `db1 (10.0.0.1:4000)`.
    pub fn place(&self, process: &ObservedProcess) -> String {
        match self.hosts.get(&process.address.ip()) {
            Some(name) => format!("{name} ({})", process.address),
            None => process.address.to_string(),
        }
    }

    /// Whether a process hears nobody, though somebody sends to it.
    ///
    /// Every process sends its status to the proposers' group once a period. The leader sends to
    /// all other groups once a heartbeat. Silence counts only while such a sender was there all the
    /// time. So a process that is alone, idle or new is not deaf.
    pub fn deafness(&self, process: &ObservedProcess, now: Nanos) -> Option<Deafness> {
        let before = process.before.as_ref()?;
        let (mut anybody, mut other_hosts) = (None, None);
        // A process that has not reported since `before` may have ended earlier.
        let is_sending = |other: &&ObservedProcess| {
            other.key() != process.key() && other.last.at > before.at && !other.is_silent(now)
        };
        let roles = if process.sender.role == Role::Proposer { &Role::GROUPS[..] } else { &[Role::Proposer] };
        for other in roles.iter().flat_map(|role| self.of_role(*role)).filter(is_sending) {
            let status = &other.last.status;
            let period_ms = match process.sender.role {
                Role::Proposer => u64::from(status.period_ms.get()),
                _ if other.leads_steadily() => u64::from(status.heartbeat_us.get()).div_ceil(1000),
                _ => continue,
            };
            // With unicast, an idle client or learner hears the leader only about once a second.
            let is_server = matches!(process.sender.role, Role::Proposer | Role::Acceptor);
            let patience_ms = (MISSED_MAX * period_ms).max(if is_server { 1000 } else { 4000 });
            if status.up_ms.get() < patience_ms {
                continue;
            }
            let least = |known: Option<u64>| Some(known.map_or(patience_ms, |known| known.min(patience_ms)));
            anybody = least(anybody);
            if other.address.ip() != process.address.ip() {
                other_hosts = least(other_hosts);
            }
        }
        // Both reports must say so: a process that was stopped for a while says it once, before it
        // reads what has come.
        let is_deaf = |unheard_ms: fn(&ProcessStatus) -> u32, patience_ms: Option<u64>| {
            let is_long = |report: &StatusReport| Some(u64::from(unheard_ms(&report.status))) >= patience_ms;
            patience_ms.is_some() && is_long(&process.last) && is_long(before)
        };
        if is_deaf(|status| status.unheard_ms.get(), anybody) {
            Some(Deafness::Total)
        } else if is_deaf(|status| status.unheard_hosts_ms.get(), other_hosts) {
            Some(Deafness::OtherHosts)
        } else {
            None
        }
    }

    /// Instances per second that the cluster decides, as the leader sees it, or else the fastest
    /// learner.
    pub fn rate(&self, now: Nanos) -> f64 {
        let rate = |process: &ObservedProcess| process.rates().unwrap_or_default().known;
        let fastest = || self.live(Role::Learner, now).map(rate).fold(0.0, f64::max);
        self.leader(now).map_or_else(fastest, rate)
    }

    /// Values per second that the cluster decides for all clients.
    pub fn values(&self, now: Nanos) -> f64 {
        let rates = self.live(Role::Client, now).filter_map(ObservedProcess::rates);
        rates.map(|rates| rates.values).fold(0.0, |sum, rate| sum + rate)
    }
}
