//! One world: processes, the network between them, and the checker that watches both.

mod appends;
pub(crate) mod archive;
mod backup;
mod carry;
mod crowds;
mod deploys;
mod disputes;
mod environment;
mod evolution;
mod failing;
mod habits;
mod health;
mod hosts;
mod judge;
mod lives;
mod lone_reverts;
mod members;
mod migration;
mod other_cluster;
mod procedures;
mod programs;
mod rehearsal;
mod replica;
mod reverts;
mod rounds;
mod service;
mod starts;
mod storage;
mod time;
mod tool_disks;
mod turn;
mod volumes;

pub use hosts::Host;
pub(crate) use programs::save;
pub use replica::ReplicaHost;
pub use rounds::{CallLoop, RoundCosts};

use super::Watch;
use super::budget::Budget;
use super::chance::Chance;
use super::check::{Checked, Checker};
use super::network::{Network, Who};
use super::packets::Packets;
use super::process::{LearnerView, Process, RoleView, SocketId};
use super::queue::{Queue, What};
use super::script::Crash;
use super::story::Story;
use super::stream::Stream;
use super::trace::Trace;
use backup::Backups;
use carry::Old;
use habits::Recurring;
use health::HealthState;
use migration::Migration;
use paxos_core::limits::{AUTO_IDS, MS};
use paxos_core::protocol::{LogSizes, Nanos, Stop};
use service::Service;
use std::collections::BTreeMap;
use storage::Storage;
use wire::sealing::Opener;
use wire::{Kind, ProcessId, Refusal, Role};

/// A process that ended by itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ended {
    pub who: ProcessId,
    pub stop: Stop,
}

/// What a run amounted to.
#[derive(Clone, Copy, Debug)]
pub struct Counts {
    /// Packets that arrived, turns, and timers that fired.
    pub events: u64,
    /// Packets sent, by kind.
    pub sent: [u64; Kind::ALL.len() + 1],
    /// Datagrams that left a process. A multicast counts once, and each unicast copy by itself.
    pub datagrams: u64,
    /// Those that reached a socket.
    pub arrivals: u64,
    /// Ballots that proposers began.
    pub campaigns: u64,
    /// Those that blame the former leader for not answering a client or learner.
    pub rescues: u64,
    /// Notices that a process with a disk logs as warnings.
    pub warnings: u64,
    /// Packets lost because a receive buffer was full.
    pub overflowed: u64,
    /// Packets lost because the queue of a link was full.
    pub dropped: u64,
    /// Damaged packets, by why they were refused.
    pub refused: [u64; Refusal::COUNT],
    /// How many copies of the latest proposal left its leader.
    pub copies: usize,
}

impl Default for Counts {
    fn default() -> Counts {
        Counts {
            events: 0,
            sent: [0; Kind::ALL.len() + 1],
            campaigns: 0,
            rescues: 0,
            warnings: 0,
            datagrams: 0,
            arrivals: 0,
            overflowed: 0,
            dropped: 0,
            refused: [0; Refusal::COUNT],
            copies: 0,
        }
    }
}

/// What holds for those who start from now on.
#[derive(Clone, Debug)]
pub(super) struct Conditions {
    /// Receive space, bytes.
    pub spaces: Vec<(Who, u32)>,
    pub packet_length: usize,
    /// No network puts packets together: a turn reads few.
    pub alone: bool,
    /// How wrong their clocks are at most, percent.
    pub drift: u64,
    /// Each acceptor's clock shows less than that of the start before.
    pub set_back: bool,
    /// Two processes may meet under one id.
    pub doubles: bool,
    /// Suspicion time.
    pub suspect: Nanos,
    pub heartbeat: Option<Nanos>,
    /// Learners begin with the oldest instance that acceptors keep, if those trim their logs.
    pub sizes: LogSizes,
    /// Everybody gets a copy of what is sent to its groups.
    pub unicast: bool,
    pub is_named: bool,
    /// Clients outside nodes make long entries too, even while packets get lost.
    pub has_long_entries: bool,
    /// The roles with one of these ids share a process.
    pub nodes: Vec<u16>,
    pub view: LearnerView,
    /// Where clients and learners draw their ids from.
    pub auto_ids: core::ops::Range<u16>,
    /// The live protocol levels of their release.
    pub levels: core::ops::RangeInclusive<u8>,
    /// Each start draws between that release and this one.
    pub mixes_releases: bool,
    pub rollback_seconds: u32,
}

/// The first one's.
const CLUSTER: u32 = 5;
/// The time of day at which a run begins, in 2027.
const EPOCH: Nanos = 1_800_000_000_000 * MS;

/// How often each kind of event happened. It shows that a sweep reaches them all.
pub type Tally = BTreeMap<&'static str, u64>;

/// Processes, a network, and the time.
pub struct World {
    now: Nanos,
    chance: Chance,
    story: Story,
    queue: Queue,
    pub(super) network: Network,
    pub(super) checker: Checker,
    pub(super) budget: Budget,
    pub(super) conditions: Conditions,
    pub(super) storage: Storage,
    /// A script waits until a packet of this kind is sent.
    awaited: Option<Kind>,
    /// Sentences that were performed to their end.
    pub(super) performed: usize,
    /// A wait ends early after this many events.
    pub(super) wait_limit: u64,
    /// The counts when the script began to count.
    pub(super) baseline: Counts,
    /// Opens sealed packets. `None`: the cluster has no key.
    opener: Option<Opener>,
    /// Puts together the fragments that are sent, because the checker judges whole packets.
    reassembly: wire::Reassembly,
    /// How late timers wake a process at most.
    pub(super) late: Nanos,
    /// Whose turns take longer, and by how much; the last word counts.
    pub(super) slow_turns: Vec<(Who, Nanos)>,
    /// Whose programs take this long to consume what their learner has delivered.
    pub(super) slow_programs: Vec<(Who, Nanos)>,
    /// The true time of day when the run began, as far as clocks can tell now.
    pub(super) epoch: Nanos,
    /// By id: how far the wall clock of a host is ahead.
    pub(super) wrong_clocks: BTreeMap<u16, i64>,
    pub(super) service: Service,
    health: HealthState,
    pub(super) backups: Backups,
    pub(super) members: members::Reshuffle,
    hosts: hosts::Hosts,
    reverts: reverts::Reverts,
    lone_reverts: lone_reverts::LoneReverts,
    /// `Some` during [`World::loop_calls`].
    round_costs: Option<RoundCosts>,
    /// Who crashes in the course of its next turn that does something.
    pub(super) doomed: Vec<Crash>,
    /// The order is on its way to another cluster.
    pub(super) migration: Option<Migration>,
    /// What headers name of the configuration that all must agree on.
    cluster: u32,
    /// What happens to processes again and again.
    pub(super) habits: Vec<Recurring>,
    /// By start. `None`: crashed, or ended.
    processes: Vec<Option<Box<Process>>>,
    /// By the number of an address: the start that has it, or had it last, if any had.
    homes: Vec<usize>,
    acceptors: Vec<u16>,
    /// Every (role, id) that there ever was.
    places: Vec<(Role, u16)>,
    /// By group: which starts listen to it, and with which socket.
    listeners: [Vec<(usize, SocketId)>; 4],
    streams: Vec<Stream>,
    packets: Packets,
    past: Vec<Old>,
    /// Who will receive what when it is released.
    held: Vec<(usize, What)>,
    /// The bytes of the packet that a process reads.
    scratch: Vec<u8>,
    ended: Vec<Ended>,
    counts: Counts,
    tally: Tally,
    digest: u64,
    trace: Option<Trace>,
    unchecked: bool,
}

impl World {
    /// An empty world. The same seed, and the same things done to it, give the same life.
    pub fn new(seed: u64, story: Story) -> World {
        World {
            now: 0,
            chance: Chance::new(seed),
            story,
            queue: Queue::default(),
            network: Network::default(),
            checker: Checker::new(&[]),
            budget: Budget::default(),
            conditions: Conditions {
                spaces: Vec::new(),
                packet_length: 1472,
                alone: false,
                drift: 0,
                set_back: false,
                doubles: false,
                suspect: 5_000 * MS,
                heartbeat: None,
                sizes: LogSizes::default(),
                unicast: false,
                is_named: false,
                has_long_entries: false,
                nodes: Vec::new(),
                levels: wire::level::LOWEST..=wire::level::HIGHEST,
                mixes_releases: false,
                rollback_seconds: paxos_core::limits::ROLLBACK_SECONDS,
                view: LearnerView::default(),
                auto_ids: AUTO_IDS,
            },
            storage: Storage::default(),
            awaited: None,
            wait_limit: u64::MAX,
            performed: 0,
            baseline: Counts::default(),
            opener: None,
            reassembly: wire::Reassembly::new(1),
            late: 0,
            slow_turns: Vec::new(),
            slow_programs: Vec::new(),
            epoch: EPOCH,
            wrong_clocks: BTreeMap::new(),
            service: Service::default(),
            health: HealthState::default(),
            backups: Backups::default(),
            members: Default::default(),
            hosts: Default::default(),
            reverts: Default::default(),
            lone_reverts: Default::default(),
            round_costs: None,
            doomed: Vec::new(),
            migration: None,
            cluster: CLUSTER,
            habits: Vec::new(),
            processes: Vec::new(),
            homes: Vec::new(),
            acceptors: Vec::new(),
            places: Vec::new(),
            listeners: Default::default(),
            streams: Vec::new(),
            packets: Packets::default(),
            past: Vec::new(),
            held: Vec::new(),
            scratch: Vec::new(),
            ended: Vec::new(),
            counts: Counts::default(),
            tally: Tally::new(),
            digest: 0,
            trace: None,
            unchecked: false,
        }
    }

    /// Lets somebody look on.
    pub(super) fn watch(&mut self, watch: Watch) {
        (self.trace, self.unchecked) = (watch.trace, watch.unchecked);
    }

    /// The trace, to be finished.
    pub fn take_trace(&mut self) -> Option<Trace> {
        self.trace.take()
    }

    /// Whether nothing holds any more: more was lost than the engine claims to survive, or nobody
    /// asks.
    pub fn is_unchecked(&self) -> bool {
        self.checker.is_suspended()
    }

    /// What the checker finds; nothing, and no more of it, where nobody asks.
    fn found(&mut self, checked: Checked) -> Checked {
        if checked.is_err() && self.unchecked {
            self.checker.suspend();
            return Ok(());
        }
        checked
    }

    /// The simulated time since the beginning.
    pub fn now(&self) -> Nanos {
        self.now
    }

    pub fn counts(&self) -> &Counts {
        &self.counts
    }

    /// A number that two runs have in common only if they were the same in every event.
    pub fn digest(&self) -> u64 {
        self.digest
    }

    /// Who was told.
    pub fn story(&self) -> &Story {
        &self.story
    }

    /// Whether more acceptors were without memory at once than the engine claims to survive.
    pub fn is_beyond_claims(&self) -> bool {
        self.budget.is_exceeded()
    }

    /// Processes that ended by themselves, in order.
    pub fn ended(&self) -> &[Ended] {
        &self.ended
    }

    /// Knows what was chosen, and has compared all output of the learners with it.
    pub fn checker(&self) -> &Checker {
        &self.checker
    }

    /// Values that came out of the log.
    pub fn lines(&self) -> u64 {
        self.checker.lines()
    }

    /// Instances decided in the log in which something was decided last.
    pub fn frontier(&self) -> u64 {
        self.checker.frontier()
    }

    /// Packets sent of this kind.
    pub fn sent(&self, kind: Kind) -> u64 {
        self.counts.sent[kind as usize]
    }

    pub fn all_sent(&self) -> u64 {
        self.counts.sent.iter().sum()
    }

    pub fn tally(&self) -> &Tally {
        &self.tally
    }

    /// The processes that run, with their numbers. Scripts reach the other host of a node only by that name.
    fn running(&self) -> impl Iterator<Item = (usize, &Process)> {
        self.running_anywhere().filter(|(_, process)| !process.io.host.is_other)
    }

    fn running_anywhere(&self) -> impl Iterator<Item = (usize, &Process)> {
        self.processes.iter().enumerate().filter_map(|(start, process)| Some((start, process.as_deref()?)))
    }

    /// The roles that run.
    pub(super) fn alive(&self) -> impl Iterator<Item = RoleView<'_>> {
        self.running().flat_map(|(_, process)| process.roles())
    }

    /// The place of an acceptor in the set.
    fn acceptor_at(&self, who: ProcessId) -> Option<usize> {
        let at = self.acceptors.iter().position(|id| *id == who.id);
        at.filter(|_| who.role == Role::Acceptor)
    }

    pub(super) fn tell(&mut self, text: core::fmt::Arguments<'_>) {
        self.story.tell(self.now, text);
    }

    fn count(&mut self, event: &'static str) {
        *self.tally.entry(event).or_default() += 1;
    }

    /// Counts an event, and adds it to the story.
    fn note(&mut self, event: &'static str, details: impl core::fmt::Debug) {
        self.count(event);
        self.tell(format_args!("    {event}: {details:?}"));
    }
}
