//! One process of a cluster, as its own status packets describe it.

use crate::limits::{KEPT_FOR_LEARNERS, MS};
use crate::protocol::Nanos;
use crate::protocol::learner::ReplicaComparison;
use alloc::collections::VecDeque;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;
use wire::status::HEARS_LEADER;
use wire::status::state;
use wire::{
    Agreement, HeldKey, Listener, PositionField, ProcessId, ProcessStatus, ReplicaHealth, ReplicaReport,
    Role, ServiceReport, level,
};

/// Instances that a learner may be behind and still keep up: twice the leader's pipeline.
pub const LAG_MAX: u64 = 2 * crate::limits::PIPELINE;

/// An acceptor whose write has lasted this long counts as failed.
const WRITE_MAX: Duration = Duration::from_secs(2);

/// Identity of a process: role, id, incarnation.
pub type ProcessKey = (Role, u16, u64);

#[derive(Clone, Copy, Debug)]
pub struct StatusReport {
    pub at: Nanos,
    pub status: ProcessStatus,
    /// What congestion control estimates for the path of a leader or client, in bytes per second. 0: unknown.
    pub path_rate: u64,
    /// The work at which a learner has failed.
    pub failed_task: Option<wire::status::LearnerTask>,
    /// The instance of a value that keeps an acceptor from trimming the log of a service.
    pub stray_value: Option<u64>,
    /// A proposer's digest of the processes that have reported lately.
    pub roll: Option<u64>,
    /// The log that the sender belongs to; 0 while it knows none.
    pub log: u32,
    /// Decided instances that the sender lacked, as far as it or an earlier report of another
    /// process knew. For a client: entries.
    pub lag: u64,
    /// Id of the key that sealed the packet.
    pub key: Option<u8>,
}

#[derive(Clone, Debug)]
pub struct ObservedProcess {
    pub sender: ProcessId,
    pub address: SocketAddr,
    /// When it was first heard.
    pub since: Nanos,
    pub last: StatusReport,
    /// The report before the last one.
    pub before: Option<StatusReport>,
    /// Instances per second between reports, the latest last. For a client: values.
    pub history: VecDeque<f64>,
    /// `None`: it is no replica's learner.
    pub replica: Option<ObservedReplica>,
    /// How many reports of its replica in a row have said that it is not ready.
    pub unready_reports: u32,
    /// Its latest status has answered another watcher, and so do the details that follow it.
    pub is_answering_others: bool,
    /// The last list of its keys, and when that came.
    pub key_list: Option<(Nanos, Vec<HeldKey>)>,
    /// When it last named servers that get only its short packets, and these servers.
    pub black_holes: (Nanos, Vec<Listener>),
    /// `None` before the first member change.
    pub seat: Option<ObservedSeat>,
    pub restarts: Restarts,
}

/// When the last starts of a role and id were first heard, the latest last.
#[derive(Clone, Copy, Debug, Default)]
pub struct Restarts([Option<Nanos>; 4]);

impl Restarts {
    /// A run that lasts longer belongs to no crash loop.
    const SHORT_RUN: Nanos = 60_000 * MS;

    /// The same, and then a start at this time.
    pub fn and(mut self, now: Nanos) -> Restarts {
        self.0.rotate_left(1);
        self.0[3] = Some(now);
        self
    }

    /// Whether three runs in a row were short, and the present one has not clearly outlasted them.
    pub fn is_loop(&self, now: Nanos) -> bool {
        let [Some(first), Some(second), Some(third), Some(present)] = self.0 else { return false };
        let longest = (second - first).max(third - second).max(present - third);
        longest < Restarts::SHORT_RUN && now < present + 2 * longest
    }
}

/// What a node says about its own configuration. See [`wire::SeatReport`].
#[derive(Clone, Debug)]
pub struct ObservedSeat {
    pub could_found: bool,
    /// Where the configuration places the node, if the member list says otherwise.
    pub address: Option<String>,
}

/// What another role of its process has said about a replica.
#[derive(Clone, Debug)]
pub struct ObservedPulse {
    pub at: Nanos,
    /// When this process first reported the present condition.
    pub since: Nanos,
    pub sender: ProcessId,
    pub address: SocketAddr,
    pub health: ReplicaHealth,
    /// Why it has failed, or else why it cannot listen for peers.
    pub reason: String,
}

impl ObservedPulse {
    /// The time since the replica's last turn.
    pub fn age(&self) -> Duration {
        Duration::from_millis(self.health.age_ms.get().into())
    }
}

/// Text from a packet, without anything that could control a terminal.
pub fn printable(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).replace(char::is_control, " ")
}

#[derive(Clone, Debug)]
pub struct ObservedReplica {
    pub report: ReplicaReport,
    pub snapshot_error: Option<String>,
    /// `None` until that report has come.
    pub service: Option<ServiceReport>,
    /// `None` for a service without types.
    pub comparison: Option<ReplicaComparison>,
    /// All zeros unless the service is typed.
    pub failures: wire::FailureReport,
    /// Why it is not ready. Below level 7 no replica says that.
    pub hold: Option<wire::Hold>,
}

impl ObservedReplica {
    pub fn new(report: ReplicaReport, problem: &[u8]) -> ObservedReplica {
        let text = printable(problem);
        ObservedReplica {
            report,
            service: None,
            failures: zerocopy::FromZeros::new_zeroed(),
            hold: None,
            comparison: None,
            snapshot_error: Some(text).filter(|text| !text.is_empty()),
        }
    }

    /// The name of its service, the active version, and the offset of cluster time in seconds.
    pub fn service_facts(&self) -> (wire::ServiceName, u32, f64) {
        let report = self.service.unwrap_or_else(|| self.report.into());
        (report.service, report.active.get(), report.clock_offset_ns.get() as f64 / 1e9)
    }

    pub fn agreement(&self) -> Agreement {
        self.report.agreement()
    }

    pub fn is_uncompared(&self) -> bool {
        self.comparison.is_some_and(|heard| heard.report.is_uncompared == 1)
    }

    pub fn has_differing_fields(&self) -> bool {
        self.comparison.and_then(|heard| heard.whole_digest).is_some_and(|whole| whole.differs == 1)
    }

    pub fn differs(&self) -> bool {
        matches!(self.agreement(), Agreement::Disputed | Agreement::Diverged)
    }

    /// The last command that it has applied, and the last that it has saved.
    pub fn positions(&self) -> [Option<String>; 2] {
        let text = |position: PositionField| (position.log.get() != 0).then(|| position.to_string());
        [self.report.applied, self.report.saved].map(text)
    }
}

/// Rates of a process between its last two reports, per second.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Rates {
    /// Instances; for a client: entries.
    pub decided: f64,
    /// Instances decided by the cluster, whether the process has them yet or not.
    pub known: f64,
    pub values: f64,
}

impl StatusReport {
    /// See [`ObservedProcess::misses_leader`].
    pub fn misses_leader(&self) -> bool {
        self.status.heard.get() != 0 && self.status.heard.get() & HEARS_LEADER == 0
    }

    /// The lowest instance above all that the sender, or an earlier report of another process, knew
    /// to be decided.
    fn known_until(&self) -> u64 {
        self.status.decided_until.get() + self.lag
    }
}

impl ObservedProcess {
    pub fn key(&self) -> ProcessKey {
        (self.sender.role, self.sender.id, self.sender.incarnation)
    }

    pub fn is_acceptor(&self, id: u16) -> bool {
        (self.sender.role, self.sender.id) == (Role::Acceptor, id)
    }

    /// Whether the last report has this bit of [`state`].
    pub fn is(&self, bit: u32) -> bool {
        self.last.status.is(bit)
    }

    /// Whether it is an acceptor that counts in every quorum.
    pub fn is_full_member(&self) -> bool {
        self.is(state::MEMBER) && !self.is(state::BLIND) && !self.is(state::FULL) && self.stall().is_none()
    }

    /// For how long this acceptor has waited for its disk, if that is too long to count as a voter.
    pub fn stall(&self) -> Option<Duration> {
        let lasted = Duration::from_micros(self.last.status.running_write_us()?.into());
        (lasted >= WRITE_MAX).then_some(lasted)
    }

    /// Whether it is an acceptor that hears no leader.
    pub fn misses_leader(&self) -> bool {
        self.last.misses_leader()
    }

    /// The keys that it holds, the sealing one first, if it has listed them in the last two periods.
    pub fn listed_keys(&self) -> Option<&[HeldKey]> {
        let (at, keys) = self.key_list.as_ref()?;
        (*at >= self.before.as_ref().map_or(0, |before| before.at)).then_some(keys)
    }

    /// The servers that get only its short packets, if it has named any in the last two periods.
    pub fn servers_behind_black_holes(&self) -> &[Listener] {
        let (at, servers) = &self.black_holes;
        if *at >= self.before.as_ref().map_or(0, |before| before.at) { servers } else { &[] }
    }

    /// Whether the host of that process gets only its short packets. The two can then decide no long value.
    pub fn loses_long_packets_to(&self, other: &ObservedProcess) -> bool {
        self.servers_behind_black_holes().iter().any(|server| server.at().ip() == other.address.ip())
    }

    /// The ids of its keys, the sealing one first. `None`: it has none, or its release does not list them.
    pub fn key_ids(&self) -> Option<Vec<u8>> {
        match self.listed_keys() {
            Some(keys) => Some(keys.iter().map(|key| key.id).collect()),
            None => self.last.key.map(|id| [id].into()),
        }
    }

    /// How many packets it refused between its last two reports.
    pub fn new_refusals(&self) -> u64 {
        let before = self.before.as_ref().unwrap_or(&self.last);
        self.last.status.refusals.get().saturating_sub(before.status.refusals.get())
    }

    /// Whether both of the last two reports say that it leads.
    pub fn leads_steadily(&self) -> bool {
        self.is(state::LEADING) && self.before.as_ref().is_some_and(|before| before.status.is(state::LEADING))
    }

    /// Whether it refused all packets between its last two reports.
    pub fn refuses_all(&self) -> bool {
        let Some(before) = &self.before else { return false };
        let (new, old) = (&self.last.status, &before.status);
        let refused = self.new_refusals();
        refused > 0 && refused == new.received.get().saturating_sub(old.received.get())
    }

    /// How long it may be silent: three periods and half a second.
    pub fn patience(&self) -> Nanos {
        3 * u64::from(self.last.status.period_ms.get()) * 1_000_000 + 500_000_000
    }

    /// Whether it has ended, or has been silent for too long.
    pub fn is_silent(&self, now: Nanos) -> bool {
        self.has_ended() || now.saturating_sub(self.last.at) > self.patience()
    }

    /// Whether it said that it was stopping.
    pub fn has_ended(&self) -> bool {
        self.is(state::ENDING)
    }

    /// Whether nobody misses it once it is silent. A client has done its work, and a learner that has drawn
    /// its id comes back under another one.
    pub fn is_transient(&self) -> bool {
        let has_drawn_id = self.replica.is_none() && crate::limits::AUTO_IDS.contains(&self.sender.id);
        self.sender.role == wire::Role::Client || self.sender.role == wire::Role::Learner && has_drawn_id
    }

    pub fn silence(&self, now: Nanos) -> Duration {
        Duration::from_nanos(now.saturating_sub(self.last.at))
    }

    /// Rates by the sender's clock; `None` before the second report.
    pub fn rates(&self) -> Option<Rates> {
        let before = self.before.as_ref()?;
        let (new, old) = (&self.last.status, &before.status);
        let seconds = (new.up_ms.get() - old.up_ms.get()) as f64 / 1000.0;
        let per_second = |new: u64, old: u64| new.saturating_sub(old) as f64 / seconds;
        Some(Rates {
            decided: per_second(new.decided_until.get(), old.decided_until.get()),
            known: per_second(self.last.known_until(), before.known_until()),
            values: per_second(new.values.get(), old.values.get()),
        })
    }

    /// Acceptor: when its disk or memory will be full at the rate between its last two reports, and
    /// how many bytes it may come to keep; `None` for all. Without a result its log fits.
    pub fn is_full_after(&self) -> Option<(Option<u64>, Duration)> {
        // A copy of the log says nothing about how fast that grows.
        let before = self.before.as_ref().filter(|before| before.lag <= crate::limits::STREAM_MAX)?;
        let (new, old) = (&self.last.status, &before.status);
        let (kept, keep) = (new.kept_bytes.get(), new.keep.get());
        // More than `keep` says is there for a learner that lags.
        let most = if kept <= keep { keep } else { keep.saturating_mul(KEPT_FOR_LEARNERS) };
        let grown = kept.checked_sub(old.kept_bytes.get()).filter(|grown| *grown > 0)?;
        // A log also exceeds its bound between two trims, so that counts only if it has no room to double.
        let needed = most.min(keep.max(kept.saturating_mul(2)));
        if new.free.get() == 0 || kept.saturating_add(new.free.get()) >= needed {
            return None;
        }
        let ms =
            u128::from(new.free.get()) * u128::from(new.up_ms.get() - old.up_ms.get()) / u128::from(grown);
        let time = Duration::from_millis(u64::try_from(ms).unwrap_or(u64::MAX));
        Some((Some(most).filter(|most| *most < u64::MAX), time))
    }

    /// Instances that it lacked in both of its last two reports. One report alone may show a
    /// passing moment.
    pub fn lag(&self) -> u64 {
        self.before.as_ref().map_or(0, |before| before.lag.min(self.last.lag))
    }

    /// Whether it has shown that it keeps up, which takes two reports. Under load everybody lags a
    /// little, so it is enough to have by now what it lacked a period ago. The first report that a
    /// listener hears has nothing to be compared with, so the last lag must be small, too.
    pub fn keeps_up(&self) -> bool {
        let has_caught_up =
            |before: StatusReport| self.last.status.decided_until.get() >= before.known_until();
        self.before.is_some_and(has_caught_up) && self.last.lag <= LAG_MAX
    }

    /// Whether it lags and made no progress between its last two reports.
    pub fn is_stuck(&self) -> bool {
        let moved = |before: &StatusReport| before.status.decided_until != self.last.status.decided_until;
        self.lag() > 0 && !self.before.as_ref().is_none_or(moved)
    }

    /// `0.1.0`
    pub fn version(&self) -> String {
        let status = &self.last.status;
        format!("{}.{}.{}", status.version_major, status.version_minor, status.version_patch)
    }

    /// The highest protocol level that it shares with this program.
    pub fn level(&self) -> u8 {
        level::of_release(self.last.status.version_major.get(), self.last.status.version_minor.get())
    }
}
