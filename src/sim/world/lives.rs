//! Starting, crashing and pausing processes.

use super::World;
use super::migration::Migration;
use crate::budget::Budget;
use crate::chance::Chance;
use crate::check::Checker;
use crate::clock::DriftingClock;
use crate::failure::Failure;
use crate::network::Who;
use crate::node::{self, Actor, Birth, LearnerView, Node};
use crate::script::{DiskFate, Input};
use crate::stream::{Feed, Stream};
use core::net::SocketAddr;
use paxos_core::driver::roster::Roster;
use paxos_core::driver::{Directory, ListedMember};
use paxos_core::limits::{PACKET_COST, TURN_ENOUGH, TURN_PACKETS};
use paxos_core::protocol::learner::Learner;
use paxos_core::protocol::safety::memory::Memory;
use paxos_core::protocol::safety::value_list::Position;
use paxos_core::protocol::{Nanos, Setup, listens_to};
use wire::sealing::Opener;
use wire::{Layout, MIGRATION, ProcessId, Role, TRAILER_LEN, level};

/// What Linux grants by default, as the kernel counts.
const SPACE: u32 = 212_992;

impl World {
    /// The configured set of acceptors; nobody starts yet.
    pub(crate) fn acceptors(&mut self, ids: Vec<u16>) -> Result<(), Failure> {
        if !self.acceptors.is_empty() {
            return Err(Failure::Script("there is one set of acceptors".into()));
        }
        self.checker = Checker::new(&ids);
        self.budget = Budget::new(ids.len(), self.budget.promised);
        self.acceptors = ids;
        Ok(())
    }

    /// Nothing reaches a whole group from now on. Proposers and acceptors have the addresses that the
    /// configuration lists.
    pub(crate) fn leave_multicast(&mut self) -> Result<(), Failure> {
        if !self.nodes.is_empty() {
            return Err(Failure::Script("say first that there is no multicast".into()));
        }
        self.conditions.unicast = true;
        self.homes = vec![usize::MAX; 2 * usize::from(node::LISTED.end)];
        Ok(())
    }

    /// All processes seal their packets.
    pub(crate) fn use_key(&mut self) -> Result<(), Failure> {
        if !self.nodes.is_empty() {
            return Err(Failure::Script("say first that packets are sealed".into()));
        }
        self.opener = Some(Opener::new(node::keys()));
        Ok(())
    }

    /// What the learner with this id prints if it starts now.
    fn view(&self, id: u16) -> LearnerView {
        let LearnerView { format, from, saves } = self.conditions.view;
        let from = match id {
            MIGRATION => Some(Position { instance: u64::MAX, ..Position::START }),
            _ => from.or((self.conditions.sizes.keep == u64::MAX).then_some(Position::START)),
        };
        LearnerView { format, from, saves: saves && id != MIGRATION }
    }

    /// What a process knows of the others when it starts.
    pub(super) fn roster(&self, me: ProcessId) -> Roster {
        let (unicast, suspect) = (self.conditions.unicast, self.conditions.suspect);
        let proposers = node::LISTED.map(|id| (Role::Proposer, id));
        let all = proposers.chain(self.acceptors.iter().map(|id| (Role::Acceptor, *id)));
        let listed = |(role, id)| ListedMember::new(role, id, node::listed(role, id).map(node::address));
        let directory = Directory {
            is_named: false,
            multicast: Role::GROUPS.map(|role| (!unicast).then(|| ([239, 0, 0, 1], role as u16).into())),
            members: if unicast { all.map(listed).collect() } else { Vec::new() },
            heartbeat: suspect * 2 / 5,
            suspect,
        };
        Roster::new(&directory, me)
    }

    pub(crate) fn start(&mut self, role: Role, id: u16, feed: Option<Feed>) -> Result<(), Failure> {
        if self.acceptors.is_empty() {
            return Err(Failure::Script("first say which acceptors there are".into()));
        }
        if role == Role::Acceptor && !self.acceptors.contains(&id) {
            return Err(Failure::Script(format!("acceptor {id} is none of the acceptors")));
        }
        let start = self.nodes.len();
        let setup = self.setup(role, id, start);
        let me = setup.me;
        let packet = self.conditions.packet_length;
        let spaces = self.conditions.spaces.iter().rev();
        let space = spaces.clone().find(|(who, _)| who.is(me)).map_or(SPACE, |(_, space)| *space);
        if u64::from(space) < packet as u64 + PACKET_COST {
            return Err(Failure::Script(format!("a packet of {packet} bytes never fits {space}")));
        }
        self.tell(format_args!("--- {me} starts"));
        let (journal, memory) = if self.storage.durable && role == Role::Acceptor {
            let (journal, memory) = self.open(me, self.cluster)?;
            (Some(journal), memory)
        } else {
            (None, Memory::default())
        };
        let place = self.place(role, id);
        let clock = DriftingClock::new(self.now, self.conditions.drift, &mut self.chance);
        let read_max = if self.conditions.alone { TURN_ENOUGH } else { TURN_PACKETS };
        let birth = Birth {
            setup,
            place,
            clock,
            now: self.now,
            space,
            read_max,
            feed,
            journal,
            memory,
            view: self.view(id),
            roster: self.roster(me),
            level: self.conditions.level.unwrap_or_else(|| self.chance.pick(&[level::BASE, level::HIGHEST])),
        };
        self.nodes.push(Some(Box::new(Node::new(birth))));
        for (socket, group) in listens_to(role).iter().enumerate() {
            let socket = if self.conditions.unicast { 0 } else { socket };
            self.listeners[*group as usize - 1].push((start as u16, socket as u8));
        }
        self.wake(start, self.now);
        Ok(())
    }

    /// What the process is told whose place is this one.
    pub(super) fn setup(&mut self, role: Role, id: u16, start: usize) -> Setup {
        let incarnation = self.incarnation();
        let address = self.new_address(role, id, start);
        self.setup_of(ProcessId { role, id, incarnation }, address)
    }

    pub(super) fn setup_of(&mut self, me: ProcessId, address: SocketAddr) -> Setup {
        Setup {
            me,
            layout: Layout {
                packet: self.conditions.packet_length,
                cluster: self.cluster,
                trailer: if self.opener.is_some() { TRAILER_LEN } else { 0 },
            },
            address,
            acceptors: self.acceptors.clone(),
            heartbeat: self.conditions.suspect * 2 / 5,
            suspect: self.conditions.suspect,
            seed: self.chance.draw(),
            sizes: self.conditions.sizes,
        }
    }

    /// Of the process that starts next, by the clock of its host.
    pub(super) fn incarnation(&self) -> u64 {
        let start = self.homes.len(); // a process that goes over to another cluster starts anew there
        incarnation(start).saturating_sub(if self.conditions.set_back { (2 * start as u64) << 22 } else { 0 })
    }

    fn place(&mut self, role: Role, id: u16) -> usize {
        self.places.iter().position(|place| *place == (role, id)).unwrap_or_else(|| {
            self.places.push((role, id));
            self.places.len() - 1
        })
    }

    pub(crate) fn submit(&mut self, client: u16, input: Input) -> Result<(), Failure> {
        if matches!(self.migration, Some(Migration::Reserving { .. })) {
            self.newcomers.retain(|(other, _)| *other != client);
            self.newcomers.push((client, input)); // a log that clients have used cannot be reserved any more
            return Ok(());
        }
        let start = self.streams.iter().filter(|stream| stream.client == client).count() as u64;
        let incarnation = self.incarnation();
        let running = self.nodes.iter().flatten().map(|node| node.me);
        self.streams.push(Stream {
            client,
            incarnation,
            session: incarnation,
            beside: running.filter(|me| me.role == Role::Client).any(|me| me.id == client),
            start,
            values: input.values,
            shape: input.shape,
            offered: 0,
        });
        let feed = Feed::new(self.streams.len() - 1, input.per_second, self.now);
        self.start(Role::Client, client, Some(feed))
    }

    /// Restarts a process that has crashed, or starts another one with the same id. A client
    /// submits its values from the beginning.
    pub(crate) fn restart(&mut self, role: Role, id: u16, disk: DiskFate) -> Result<(), Failure> {
        if role != Role::Client {
            if disk != DiskFate::Same {
                self.fate(ProcessId { role, id, incarnation: 0 }, disk)?;
            }
            return self.start(role, id, None);
        }
        if self.newcomers.iter().any(|(client, _)| *client == id) {
            return Ok(()); // it starts soon
        }
        match self.streams.iter().rfind(|stream| stream.client == id) {
            Some(&Stream { values, shape, .. }) => self.submit(id, Input { values, shape, per_second: None }),
            None => Err(Failure::Script(format!("client {id} submitted nothing before"))),
        }
    }

    /// Crashes processes. With `power` they also lose what they have not synced. `paxos migrate` runs on.
    pub(crate) fn crash(&mut self, who: Who, power: bool) -> Result<(), Failure> {
        for start in 0..self.nodes.len() {
            if self.nodes[start].as_ref().is_some_and(|node| who.is(node.me) && node.me.id != MIGRATION) {
                self.bury(start, power)?;
            }
        }
        Ok(())
    }

    /// What remains of a process when it ends.
    pub(super) fn bury(&mut self, start: usize, power: bool) -> Result<(), Failure> {
        for listeners in &mut self.listeners {
            listeners.retain(|(listener, _)| usize::from(*listener) != start);
        }
        let Some(mut node) = self.nodes[start].take() else { return Ok(()) };
        node.bury(&mut self.packets);
        // It may have died in the turn in which it accepted something for the first time, and told
        // somebody.
        self.may_have_begun(&node.actor);
        if let Some(journal) = node.journal.take() {
            // What it remembers, it will remember.
            self.shelve(node.me, journal.into_medium(), power);
            return Ok(());
        }
        match self.acceptor_at(node.me) {
            Some(at) => self.budget.set(at, true),
            None => Ok(()),
        }
    }

    /// Notes whether something was accepted.
    fn may_have_begun(&mut self, actor: &Actor) {
        if let Actor::Acceptor(acceptor) = actor
            && acceptor.store().top() > 0
        {
            self.budget.begin();
        }
    }

    /// Notes whether an acceptor still has its memory.
    pub(super) fn account(&mut self, node: &Node) -> Result<(), Failure> {
        let (Actor::Acceptor(acceptor), Some(at)) = (&node.actor, self.acceptor_at(node.me)) else {
            return Ok(());
        };
        self.may_have_begun(&node.actor);
        // Who founded another log while nothing had been chosen anywhere has yet to join this one.
        let (own, current) = (acceptor.log_id(), self.checker.current().id);
        let elsewhere = current != 0 && own != current;
        let whole = acceptor.is_member() && acceptor.blind_until() == 0 && !elsewhere;
        let lost = self.lacks_memory(node.me.id, acceptor.is_member(), whole);
        self.budget.set(at, lost)
    }

    /// The address that is listed for this start, if nobody has it, or one that nobody had before.
    fn new_address(&mut self, role: Role, id: u16, start: usize) -> SocketAddr {
        self.homes.push(start);
        if self.conditions.unicast
            && let Some(at) = node::listed(role, id)
            && self.nodes.get(self.homes[at]).is_none_or(Option::is_none)
        {
            self.homes[at] = start;
            return node::address(at);
        }
        node::address(self.homes.len() - 1)
    }

    /// Gives processes another address. What is sent to the former one reaches nobody. Listed ones keep
    /// theirs.
    pub(crate) fn relocate(&mut self, who: Who) {
        for start in 0..self.nodes.len() {
            if let Some(node) = &self.nodes[start]
                && who.is(node.me)
                && !(self.conditions.unicast && node::listed(node.me.role, node.me.id).is_some())
            {
                let address = self.new_address(node.me.role, node.me.id, start);
                if let Some(node) = &mut self.nodes[start] {
                    node.address = address;
                    node.driver.set_address(address, node.actor.process());
                }
            }
        }
    }

    pub(crate) fn pause(&mut self, who: Who, time: Nanos) {
        for index in 0..self.nodes.len() {
            if let Some(node) = &mut self.nodes[index]
                && who.is(node.me)
            {
                node.paused_until = self.now + time;
                node.wake = None;
                self.wake(index, self.now);
            }
        }
    }

    /// Has learners act, as a tool or a replica would make them.
    pub(crate) fn instruct(&mut self, who: Who, act: impl Fn(&mut Learner)) {
        for index in 0..self.nodes.len() {
            if let Some(node) = self.nodes[index].as_mut().filter(|node| who.is(node.me))
                && let Actor::Learner(learner) = &mut node.actor
            {
                act(learner);
                self.wake(index, self.now);
            }
        }
    }

    /// Ends all pauses.
    pub(crate) fn wake_all(&mut self) {
        for index in 0..self.nodes.len() {
            if let Some(node) = &mut self.nodes[index]
                && node.paused_until > self.now
            {
                node.paused_until = self.now;
                self.wake(index, self.now);
            }
        }
    }
}

/// The incarnation of the start with this number. Later starts have larger ones. The lowest 22 bits are
/// random, as those of real ones are.
fn incarnation(start: usize) -> u64 {
    let start = start as u64;
    (1_000_000 + start) << 22 | Chance::new(1_000 + start).below(1 << 22)
}
