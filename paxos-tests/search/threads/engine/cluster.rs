//! The real roles of a cluster with one acceptor. Their time passes only in [`Cluster::settle`].

use paxos_core::limits::MS;
use paxos_core::node::HostedRole;
use paxos_core::protocol::acceptor::Acceptor;
use paxos_core::protocol::proposer::Proposer;
use paxos_core::protocol::safety::value_list::ValueCursor;
use paxos_core::protocol::{LogSizes, Nanos, Outbox, Process, Setup, To};
use paxos_core::timer_wheel::TimerWheel;
use std::mem;
use std::net::SocketAddr;
use wire::{Layout, Packet, ProcessId, Role};

const LAYOUT: Layout = Layout { packet: 1472, cluster: 1, trailer: 0 };
/// No scenario lasts this long. A heartbeat would cause a turn, which could hide a lost wake-up.
const HEARTBEAT: Nanos = 60_000 * MS;
/// A new role has found the others after this time.
const START: Nanos = 2_000 * MS;

pub struct Cluster {
    pub members: Vec<Member>,
    now: Nanos,
}

pub struct Member {
    pub name: Role,
    pub role: HostedRole,
    pub wants_turn: bool,
    out: Box<Outbox>,
    wheel: Box<TimerWheel>,
    inbox: Vec<(Role, Vec<u8>)>,
}

impl Cluster {
    pub fn start() -> Cluster {
        let mut cluster = Cluster { members: Vec::new(), now: 0 };
        cluster.add(Role::Acceptor, |setup| HostedRole::Acceptor(Box::new(Acceptor::new(setup))));
        cluster.add(Role::Proposer, |setup| HostedRole::Proposer(Box::new(Proposer::new(setup))));
        cluster
    }

    pub fn add(&mut self, name: Role, make: impl FnOnce(Setup) -> HostedRole) {
        let me = ProcessId { role: name, id: 1, incarnation: 1000 + name as u64 };
        let mut role = make(Setup {
            me,
            layout: LAYOUT,
            address: address(name),
            acceptors: vec![1],
            continues: false,
            heartbeat: HEARTBEAT,
            suspect: 3 * HEARTBEAT,
            seed: 1,
            sizes: LogSizes { pipeline: 16, cache: 1 << 16, ..LogSizes::default() },
        });
        let (process, mut out) = (idle(&mut role).expect("it is new"), Box::new(Outbox::new(LAYOUT, me)));
        process.receive_space(1 << 20, 0);
        process.start(self.now, &mut out);
        self.members.push(Member {
            name,
            role,
            wants_turn: true,
            out,
            wheel: Box::default(),
            inbox: Vec::new(),
        });
        self.settle(START);
    }

    /// Runs all roles for this long.
    pub fn settle(&mut self, time: Nanos) {
        let end = self.now + time;
        loop {
            while self.step(&Role::GROUPS) {}
            match self.members.iter_mut().filter_map(Member::deadline).min().filter(|due| *due <= end) {
                Some(due) => self.now = due,
                None => return,
            }
        }
    }

    /// Gives a turn to each of these roles that has work, and returns whether one had.
    pub fn step(&mut self, roles: &[Role]) -> bool {
        let mut has_acted = false;
        for at in 0..self.members.len() {
            let sender = self.members[at].name;
            if roles.contains(&sender) && self.members[at].is_due(self.now) {
                has_acted = true;
                for (to, bytes) in self.members[at].turn(self.now) {
                    for member in
                        self.members.iter_mut().filter(|member| member.name != sender && member.listens(to))
                    {
                        member.inbox.push((sender, bytes.clone()));
                    }
                }
            }
        }
        has_acted
    }

    /// Whether one of these roles has work.
    pub fn is_due(&mut self, roles: &[Role]) -> bool {
        self.members.iter_mut().any(|member| roles.contains(&member.name) && member.is_due(self.now))
    }
}

impl Member {
    fn is_due(&mut self, now: Nanos) -> bool {
        self.deadline().is_some_and(|due| due <= now)
    }

    fn deadline(&mut self) -> Option<Nanos> {
        idle(&mut self.role)?;
        if self.wants_turn || !self.inbox.is_empty() { Some(0) } else { self.out.next_timer(&mut self.wheel) }
    }

    fn turn(&mut self, now: Nanos) -> Vec<(To, Vec<u8>)> {
        let (process, out) = (idle(&mut self.role).expect("it is due"), &mut *self.out);
        for (from, bytes) in mem::take(&mut self.inbox) {
            process.packet(now, address(from), &Packet::parse(&bytes).expect("a role has sent it"), out);
        }
        for timer in out.take_due_timers(now, &mut self.wheel) {
            process.timer(now, timer, out);
        }
        process.turn(now, out);
        assert_eq!(out.stopping(), None);
        let packets = out.queued(process.send_buffer()).map(|(to, bytes)| (to, bytes.to_vec())).collect();
        out.sent();
        out.take_notices();
        self.wants_turn = out.take_again();
        packets
    }

    fn listens(&self, to: To) -> bool {
        match to {
            To::Peer(peer) => peer == address(self.name),
            To::Group(Role::Acceptor) => self.name != Role::Client,
            To::Group(Role::Learner) => matches!(self.name, Role::Learner | Role::Proposer),
            To::Group(group) => group == self.name,
        }
    }
}

/// The role, unless it is a learner that the replica has borrowed, or whose values wait.
fn idle(role: &mut HostedRole) -> Option<&mut dyn Process> {
    Some(match role {
        HostedRole::Acceptor(acceptor) => &mut **acceptor,
        HostedRole::Proposer(proposer) => &mut **proposer,
        HostedRole::Client(client) => &mut **client,
        HostedRole::Learner(learner) => {
            let learner = learner.as_deref_mut();
            learner.filter(|learner| !learner.values().0.has_next(&ValueCursor::default()))?
                as &mut dyn Process
        }
    })
}

fn address(role: Role) -> SocketAddr {
    ([127, 0, 0, 1], role as u16).into()
}
