//! One start of one process: the production [`Node`], and the sockets, clock and threads around it.

use super::check::Checked;
use super::check::contacts::Contacts;
use super::check::evidence::Evidence;
use super::check::logs::Bond;
use super::check::retention::KeptVolume;
use super::clock::DriftingClock;
use super::disk::Disk;
use super::network::Who;
use super::packets::{PacketId, Packets};
use super::script::Crash;
use super::stream::Feed;
use super::world::{Host, ReplicaHost};
use core::net::SocketAddr;
use core::ops::Deref;
use core::time::Duration;
use paxos_core::driver::{Driver, ReceiveBuffers};
use paxos_core::hearing::Hearing;
use paxos_core::journal::Append;
use paxos_core::limits::PACKET_COST;
use paxos_core::node::{DiskJob, HostedRole, Node};
use paxos_core::protocol::acceptor::Acceptor;
use paxos_core::protocol::client::Client;
use paxos_core::protocol::kinship::NodeTag;
use paxos_core::protocol::learner::Learner;
use paxos_core::protocol::proposer::Proposer;
use paxos_core::protocol::safety::deliver::ValueFormat;
use paxos_core::protocol::safety::value_list::Position;
use paxos_core::protocol::{MembershipOrigin, Nanos, Setup};
use wire::{Ballot, ProcessId, Role};

/// The order in which a process reads the sockets of its roles, as the reactor does.
pub const READ_ORDER: [Role; 4] = [Role::Acceptor, Role::Proposer, Role::Learner, Role::Client];

pub struct Process {
    pub node: Node<Disk>,
    pub io: ProcessIo,
    pub replica: Option<Box<ReplicaHost>>,
    pub tag: NodeTag,
    pub clock: DriftingClock,
    /// The live protocol levels of its release.
    pub levels: core::ops::RangeInclusive<u8>,
    /// It runs an acceptor and a proposer together.
    pub is_node: bool,
    /// The size of each receive buffer, and how many packets all of them have dropped.
    pub buffers: ReceiveBuffers,
    pub has_new_drops: bool,
    /// Packets that a turn reads from a socket at most.
    pub read_max: usize,
    /// When its next turn is due.
    pub wake: Option<Nanos>,
    pub busy_until: Nanos,
    pub paused_until: Nanos,
}

/// The part of a process that its node acts on during a turn.
pub struct ProcessIo {
    /// In the order of [`Role::GROUPS`].
    roles: [Option<Box<RoleState>>; 4],
    pub job: Option<PendingJob>,
    /// In the order of their frames.
    pub appends: Vec<PendingAppend>,
    /// The crash that has begun with the last turn of this role.
    pub doom: Option<(Role, Crash)>,
    /// Nothing leaves the process.
    pub is_muted: bool,
    /// The first violation in this turn.
    pub verdict: Checked,
    /// Where it runs, with the file as it was at its start.
    pub host: Host,
}

/// A write or read that the journal thread has.
pub struct PendingJob {
    pub job: DiskJob<Disk>,
    pub has_run: bool,
    /// When a quick disk would have done it.
    pub begun: Nanos,
    /// When the disk has done it, and from then on when the node hears of that.
    pub due: Nanos,
    /// The time between the two.
    pub return_time: Nanos,
}

/// A write that may overlap others.
pub struct PendingAppend {
    pub append: Append,
    /// When a quick disk would have done it.
    pub begun: Nanos,
    /// When the disk has done it, and from then on when the node hears of that.
    pub due: Nanos,
    /// The time between the two.
    pub return_time: Nanos,
    pub result: Option<std::io::Result<()>>,
}

/// What the world keeps for one start of one role.
pub struct RoleState {
    pub me: ProcessId,
    pub address: SocketAddr,
    /// Which (role, id) it is, counted from 0.
    pub place: usize,
    pub program: Program,
    /// The groups that have a socket here. The role's own socket follows them.
    pub groups: &'static [Role],
    pub sockets: [Socket; 4],
    /// What a client submits.
    pub feed: Option<Feed>,
    pub view: LearnerView,
    /// What it has printed and the checker has not seen.
    pub output: Vec<u8>,
    /// Bytes that it printed, and those before it that it never will.
    pub printed: usize,
    /// It has printed something. Until then it may still begin with a later checkpoint.
    pub prints: bool,
    /// When the application takes the values that the learner holds.
    pub consumes_at: Option<Nanos>,
    /// A learner that saves on demand: how far it had delivered at its last save.
    pub saved_until: u64,
    /// The learner of a gateway: its latest question for the end of the log.
    pub end_request: EndRequest,
    /// In its last turn a peer has convinced it that its disk has gone back.
    pub has_met_objection: bool,
    /// An acceptor has no `keep` line.
    pub keeps_only_copy: bool,
    /// It has taken a turn that the checker has not seen yet.
    pub is_unchecked: bool,
    /// An acceptor has become a member, and the checker has not seen that yet.
    pub admitted: Option<MembershipOrigin>,
    /// The checker knows it as a new member, but has yet to look at what it holds.
    pub is_unaudited: bool,
    /// A proposer: the ballot of its last phase 1a.
    pub campaign: Ballot,
    pub evidence: Evidence,
    pub contacts: Contacts,
    pub kept: KeptVolume,
    /// An acceptor: the checker has seen what it holds for the instances below.
    pub checked_until: u64,
    /// An acceptor: the last life in which it was a member, as far as it remembers.
    pub life: u64,
    /// Which log it belongs to for good.
    pub bond: Bond,
    pub inbox_drops: u32,
    /// For its status.
    pub started: Nanos,
    pub hearing: Hearing,
    /// It has stopped because the order goes on in another cluster.
    pub leaves: bool,
}

/// The program that uses a client or a learner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Program {
    /// It submits a stream, or prints the order. Acceptors and proposers count as plain, too.
    Plain,
    Replica,
    /// It stores its position with its state, and resumes from there.
    Consumer,
    Backup,
    /// It carries a change of members.
    Operator,
}

/// What a learner prints, and how.
#[derive(Clone, Copy, Debug, Default)]
pub struct LearnerView {
    pub format: ValueFormat,
    /// `None`: all that the acceptors keep.
    pub from: Option<Position>,
    /// It reports saved positions as a replica does.
    pub saves: bool,
    pub is_passive: bool,
}

/// A gateway's request for the end of the log.
#[derive(Clone, Copy, Default)]
pub struct EndRequest {
    /// How many requests there were, including this one.
    pub count: u64,
    pub began: Nanos,
    /// While it waits: the bytes of output that were chosen when it began.
    pub chosen: Option<usize>,
}

/// One socket's receive buffer.
#[derive(Default)]
pub struct Socket {
    /// Each packet with the number of its sender's address.
    pub inbox: Vec<(u16, PacketId)>,
    /// Bytes taken, as the kernel counts.
    pub used: u64,
}

/// Names a socket within its process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SocketId {
    pub owner: Role,
    pub index: u8,
}

/// The production state of a role.
#[derive(Clone, Copy)]
pub enum Actor<'a> {
    Client(&'a Client),
    Proposer(&'a Proposer),
    Acceptor(&'a Acceptor),
    Learner(&'a Learner),
}

/// A running role, as checkers and the adversary see it.
#[derive(Clone, Copy)]
pub struct RoleView<'a> {
    state: &'a RoleState,
    pub actor: Actor<'a>,
    pub driver: &'a Driver,
}

impl Process {
    pub fn role(&self, role: Role) -> Option<RoleView<'_>> {
        Some(RoleView {
            state: self.io.role(role)?,
            actor: Actor::of(&self.node, role)?,
            driver: self.node.driver(role)?,
        })
    }

    /// Its roles that a script can name. The client of a replica only follows its learner.
    pub fn roles(&self) -> impl Iterator<Item = RoleView<'_>> {
        let has_name = |role: &RoleView<'_>| (role.program, role.me.role) != (Program::Replica, Role::Client);
        READ_ORDER.into_iter().filter_map(|role| self.role(role)).filter(has_name)
    }

    pub fn hosts(&self, who: Who) -> bool {
        self.roles().any(|role| who.is(role.me))
    }

    /// Whether this role can end while the process runs on.
    pub fn is_guest(&self, role: RoleView<'_>) -> bool {
        self.is_node && matches!(role.me.role, Role::Client | Role::Learner) && role.program == Program::Plain
    }

    /// The acceptor's disk, wherever its journal is at present.
    pub fn disk(&mut self) -> Option<&mut Disk> {
        match &mut self.io.job {
            Some(pending) => Some(pending.job.medium()),
            None => self.node.journal().map(|journal| &mut journal.medium),
        }
    }

    /// Whether its acceptor knows something that its disk or its peers have yet to get.
    pub fn is_acceptor_ahead(&self) -> bool {
        self.role(Role::Acceptor).is_some_and(|RoleView { actor, driver, .. }| {
            matches!(actor, Actor::Acceptor(acceptor) if acceptor.awaits_disk())
                || driver.out.is_ahead_of_disk()
                || !driver.out.is_empty()
        })
    }

    /// A packet of this length reaches a socket. Returns false if its buffer is full.
    pub fn arrive(&mut self, socket: SocketId, arrival: (u16, PacketId), length: usize) -> bool {
        let cost = length as u64 + PACKET_COST;
        let socket = &mut self.io.state(socket.owner).sockets[usize::from(socket.index)];
        if socket.used + cost > self.buffers.space as u64 {
            self.buffers.drops += 1;
            self.has_new_drops = true;
            return false;
        }
        socket.used += cost;
        socket.inbox.push(arrival);
        true
    }

    /// When it wants its next turn, if no packet comes.
    pub fn next_turn(&self) -> Option<Nanos> {
        let states = || self.io.roles.iter().flatten();
        let has_unread = states().any(|state| state.sockets.iter().any(|socket| !socket.inbox.is_empty()));
        let job = self.io.disk_due();
        let input = states().find_map(|state| state.feed.as_ref().filter(|_| !state.leaves)?.due);
        // A replica does nothing else while it applies values.
        let application = states().find_map(|state| state.consumes_at);
        let application = application.or(self.replica.as_ref().map(|replica| replica.due));
        let timer = self.node.deadline().map(|local| self.clock.world(local));
        [has_unread.then_some(self.busy_until), job, input, application, timer].into_iter().flatten().min()
    }
}

impl ProcessIo {
    pub fn on(host: Host) -> ProcessIo {
        ProcessIo {
            roles: Default::default(),
            job: None,
            appends: Vec::new(),
            doom: None,
            is_muted: false,
            verdict: Ok(()),
            host,
        }
    }

    /// When the disk next does something, if it has any work.
    pub fn disk_due(&self) -> Option<Nanos> {
        self.job.iter().map(|job| job.due).chain(self.appends.iter().map(|append| append.due)).min()
    }

    /// Whether a write has failed, and the node has yet to hear of that.
    pub fn has_failed_write(&self) -> bool {
        self.job.as_ref().is_some_and(|pending| pending.job.has_failed())
            || self.appends.iter().any(|pending| matches!(pending.result, Some(Err(_))))
    }

    pub fn role(&self, role: Role) -> Option<&RoleState> {
        self.roles[role as usize - 1].as_deref()
    }

    /// The state of a role that the process has.
    pub fn state(&mut self, role: Role) -> &mut RoleState {
        self.roles[role as usize - 1].as_deref_mut().expect("the process has this role")
    }

    /// The same, with the host.
    pub fn sender(&mut self, role: Role) -> (&Host, &mut RoleState) {
        (&self.host, self.roles[role as usize - 1].as_deref_mut().expect("the process has this role"))
    }

    pub fn open(&mut self, state: RoleState) {
        let at = state.me.role as usize - 1;
        self.roles[at] = Some(Box::new(state));
    }

    /// Closes the sockets of a role, and gives back the packets that it has not read.
    pub fn close(&mut self, role: Role, packets: &mut Packets) -> Option<Box<RoleState>> {
        let state = self.roles[role as usize - 1].take()?;
        let unread = state.sockets.iter().flat_map(|socket| &socket.inbox);
        unread.for_each(|(_, packet)| packets.release(*packet));
        Some(state)
    }
}

impl RoleState {
    pub fn new(setup: &Setup, place: usize, groups: &'static [Role], now: Nanos) -> RoleState {
        let mut hearing = Hearing::new(Duration::from_nanos(setup.heartbeat), false);
        hearing.begin(now);
        RoleState {
            started: now,
            hearing,
            me: setup.me,
            address: setup.address,
            place,
            program: Program::Plain,
            groups,
            sockets: Default::default(),
            feed: None,
            view: LearnerView::default(),
            output: Vec::new(),
            printed: 0,
            prints: false,
            consumes_at: None,
            saved_until: 0,
            end_request: EndRequest::default(),
            has_met_objection: false,
            keeps_only_copy: setup.sizes.keeps_only_copy,
            is_unchecked: false,
            admitted: None,
            is_unaudited: false,
            campaign: Ballot::ZERO,
            evidence: Evidence::new(&setup.acceptors),
            contacts: Contacts::default(),
            kept: KeptVolume::new(setup.sizes.keep),
            checked_until: 0,
            life: 0,
            bond: Bond::default(),
            inbox_drops: 0,
            leaves: false,
        }
    }

    /// The socket that gets direct packets.
    pub fn own_socket(&self) -> SocketId {
        SocketId { owner: self.me.role, index: self.groups.len() as u8 }
    }
}

impl Actor<'_> {
    pub fn of(node: &Node<Disk>, role: Role) -> Option<Actor<'_>> {
        Some(match node.role(role)? {
            HostedRole::Client(client) => Actor::Client(client),
            HostedRole::Proposer(proposer) => Actor::Proposer(proposer),
            HostedRole::Acceptor(acceptor) => Actor::Acceptor(acceptor),
            HostedRole::Learner(learner) => Actor::Learner(learner.as_ref()?),
        })
    }
}

impl<'a> RoleView<'a> {
    /// The acceptor, if this is one and it may vote.
    pub fn member(self) -> Option<&'a Acceptor> {
        match self.actor {
            Actor::Acceptor(acceptor) if acceptor.is_member() => Some(acceptor),
            _ => None,
        }
    }
}

impl Deref for RoleView<'_> {
    type Target = RoleState;

    fn deref(&self) -> &RoleState {
        self.state
    }
}

/// The learner of a node that has one. No simulated application takes it out.
pub fn learner_of(node: &mut Node<Disk>) -> &mut Learner {
    node.learner_mut().and_then(Option::as_deref_mut).expect("the process has a learner")
}
