//! Starts processes, and decides which roles share one.

use super::programs::GATEWAY;
use super::programs::save;
use super::service::CONSUMER;
use super::{Host, World};
use crate::address;
use crate::budget::Budget;
use crate::chance::Chance;
use crate::check::{Checked, Checker};
use crate::clock::DriftingClock;
use crate::failure::Failure;
use crate::network::Who;
use crate::process::{LearnerView, Process, ProcessIo, Program, RoleState, SocketId};
use crate::script::{DiskFate, Input};
use crate::stream::{Feed, Stream};
use core::net::SocketAddr;
use paxos_core::driver::roster::Roster;
use paxos_core::driver::{Directory, Driver, DriverOptions, ListedMember, ReceiveBuffers};
use paxos_core::limits::{MS, PACKET_COST, TURN_ENOUGH, TURN_PACKETS};
use paxos_core::node::{HostedRole, Node};
use paxos_core::protocol::acceptor::Acceptor;
use paxos_core::protocol::client::Client;
use paxos_core::protocol::kinship::NodeTag;
use paxos_core::protocol::learner::Learner;
use paxos_core::protocol::proposer::Proposer;
use paxos_core::protocol::safety::deliver::ValueFormat;
use paxos_core::protocol::safety::memory::Memory;
use paxos_core::protocol::safety::value_list::{HEAD, Position};
use paxos_core::protocol::{Setup, listens_to};
use wire::sealing::Opener;
use wire::{Key, Keys, Layout, MIGRATION, ProcessId, Role, TRAILER_LEN, level};

/// What Linux grants by default, as the kernel counts.
const SPACE: u32 = 212_992;
/// The lowest bits of an incarnation are random, and the others count time.
const RANDOM_BITS: u32 = 22;

/// What must be said before anybody starts.
impl World {
    /// The configured set of acceptors; nobody starts yet.
    pub(crate) fn acceptors(&mut self, ids: Vec<u16>) -> Checked {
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
    pub(crate) fn leave_multicast(&mut self) -> Checked {
        self.comes_first("that there is no multicast")?;
        self.conditions.unicast = true;
        self.homes = vec![usize::MAX; 2 * usize::from(address::LISTED.end)];
        Ok(())
    }

    /// All processes seal their packets.
    pub(crate) fn use_key(&mut self) -> Checked {
        self.comes_first("that packets are sealed")?;
        self.opener = Some(Opener::new(keys()));
        Ok(())
    }

    /// The roles with each of these ids share a process.
    pub(crate) fn use_nodes(&mut self, ids: &[u16]) -> Checked {
        self.comes_first("which nodes there are")?;
        self.conditions.nodes = ids.to_vec();
        Ok(())
    }

    fn comes_first(&self, what: &str) -> Checked {
        if self.processes.is_empty() { Ok(()) } else { Err(Failure::Script(format!("say first {what}"))) }
    }
}

impl World {
    /// Whether the roles with this id share a process.
    pub(crate) fn is_node(&self, id: u16) -> bool {
        self.conditions.nodes.contains(&id) && self.acceptors.contains(&id)
    }

    /// These roles, and those that share a process with them.
    pub(crate) fn with_siblings(&self, some: &[Who]) -> Vec<Who> {
        let is_member = |who: &Who| matches!(who.role, Role::Acceptor | Role::Proposer);
        let mut all = some.to_vec();
        for id in self.conditions.nodes.iter().copied().filter(|id| self.is_node(*id)) {
            if some.iter().any(|who| who.id.map_or(is_member(who), |named| named == id)) {
                all.extend(Role::GROUPS.map(|role| Who { role, id: Some(id) }));
            }
        }
        let replicas = some.iter().filter(|who| who.role == Role::Learner).filter_map(|who| who.id);
        all.extend(
            replicas.filter(|id| self.is_replica(*id)).map(|id| Who { role: Role::Client, id: Some(id) }),
        );
        all
    }

    /// Starts a role in the node with its id, or else in a process of its own. A node that is down
    /// starts with all that it had, except a client.
    pub(crate) fn start(&mut self, role: Role, id: u16, feed: Option<Feed>) -> Checked {
        if self.acceptors.is_empty() {
            return Err(Failure::Script("first say which acceptors there are".into()));
        }
        if role == Role::Acceptor && !self.acceptors.contains(&id) {
            return Err(Failure::Script(format!("acceptor {id} is none of the acceptors")));
        }
        let is_absent = self.is_replica(id) && self.is_absent(id);
        if role == Role::Learner && is_absent {
            return Ok(());
        }
        let mut roles = vec![role];
        let start = match self.node_with(id) {
            Some((start, node)) if !node.node.has(role) => start,
            None if self.is_node(id) && role != Role::Client => {
                roles = vec![Role::Proposer, Role::Acceptor];
                let had_learner = self.places.contains(&(Role::Learner, id));
                if role == Role::Learner
                    || had_learner
                        && !self.is_running(Role::Learner, Some(id))
                        && !is_absent
                        && !self.is_in_other_cluster()
                {
                    roles.push(Role::Learner);
                }
                self.spawn(id, &roles)?
            }
            _ => self.spawn(id, &roles)?,
        };
        let mut feed = feed;
        self.with_process(start, |world, process| {
            roles.iter().try_for_each(|role| world.start_in(start, process, (*role, id), feed.take()))
        })?;
        self.wake(start, self.now);
        Ok(())
    }

    /// The node with this id, if it runs.
    pub(super) fn node_with(&self, id: u16) -> Option<(usize, &Process)> {
        let acceptor = Who { role: Role::Acceptor, id: Some(id) };
        self.running().find(|(_, process)| process.is_node && process.hosts(acceptor))
    }

    /// Starts an empty process for these roles, and returns its number.
    pub(super) fn spawn(&mut self, id: u16, roles: &[Role]) -> Result<usize, Failure> {
        let is_meant =
            |who: &Who| roles.iter().any(|role| who.is(ProcessId { role: *role, id, incarnation: 0 }));
        let space =
            self.conditions.spaces.iter().rfind(|(who, _)| is_meant(who)).map_or(SPACE, |(_, space)| *space);
        let packet = self.conditions.packet_length;
        if u64::from(space) < packet as u64 + PACKET_COST {
            return Err(Failure::Script(format!("a packet of {packet} bytes never fits {space}")));
        }
        let is_node = roles.len() > 1;
        let inherited = self.clock_in_other_cluster(id).filter(|_| is_node);
        let process = Process {
            node: Node::default(),
            io: ProcessIo::on(self.host_for(id, is_node)),
            replica: None,
            // A tag stamps later times than its own.
            tag: NodeTag::new(self.incarnation() - (1 << RANDOM_BITS)),
            clock: inherited
                .unwrap_or_else(|| DriftingClock::new(self.now, self.conditions.drift, &mut self.chance)),
            levels: match self.conditions.mixes_releases && self.chance.once_in(2) {
                true => level::LOWEST..=level::HIGHEST,
                false => self.conditions.levels.clone(),
            },
            is_node,
            buffers: ReceiveBuffers { space: space as usize, drops: 0 },
            has_new_drops: false,
            read_max: if self.conditions.alone { TURN_ENOUGH } else { TURN_PACKETS } as usize,
            wake: None,
            busy_until: self.now,
            paused_until: self.now,
        };
        self.processes.push(Some(Box::new(process)));
        Ok(self.processes.len() - 1)
    }

    pub(super) fn start_in(
        &mut self,
        start: usize,
        process: &mut Process,
        one: (Role, u16),
        feed: Option<Feed>,
    ) -> Checked {
        match one {
            (Role::Learner, id) if self.is_replica(id) => self.start_replica(start, process, id),
            (Role::Learner, CONSUMER) if self.service.replicas > 0 => self.start_consumer(start, process),
            (Role::Learner, id) => {
                let mut view = self.view(id, process.is_node);
                let stored = self.reverts.resume(id, &mut view);
                let learner = |setup| {
                    let learner = Learner::new(setup, view.format, view.from).resumable(stored);
                    let mut learner = Box::new(learner.passive(view.is_passive));
                    if view.saves {
                        save(&mut learner);
                    }
                    HostedRole::Learner(Some(learner))
                };
                self.add_role(start, process, one, learner).view = view;
            }
            (Role::Client, _) => self.start_client(start, process, one.1, feed.expect("a client has input")),
            (Role::Acceptor, id) => {
                let me = ProcessId { role: Role::Acceptor, id, incarnation: 0 };
                let opened =
                    self.storage.durable.then(|| self.open(me, process.io.host.disk(id))).transpose()?;
                let (journal, memory): (_, Option<Memory>) = opened.unzip();
                let memory = memory.unwrap_or_default();
                let life = memory.life();
                let Host { names_founders, has_marker, .. } = process.io.host;
                let acceptor = |setup| {
                    let mut acceptor = Box::new(Acceptor::remembering(setup, memory));
                    if names_founders {
                        acceptor.expect_list();
                    } else if has_marker {
                        acceptor.forbid_founding();
                    }
                    HostedRole::Acceptor(acceptor)
                };
                self.add_role(start, process, one, acceptor).life = life;
                let driver = process.node.driver_mut(Role::Acceptor).expect("it was just added");
                driver.host_mut().recoveries.extend(process.io.host.recovery);
                journal.into_iter().for_each(|journal| process.node.set_journal(journal));
            }
            _ => {
                _ = self.add_role(start, process, one, |setup| {
                    HostedRole::Proposer(Box::new(Proposer::new(setup)))
                })
            }
        }
        Ok(())
    }

    pub(super) fn start_client(&mut self, start: usize, process: &mut Process, id: u16, feed: Feed) {
        let client = |setup| HostedRole::Client(Box::new(Client::new(setup)));
        let state = self.add_role(start, process, (Role::Client, id), client);
        let stream = &mut self.streams[feed.stream];
        (stream.incarnation, stream.session) = (state.me.incarnation, state.me.incarnation);
        state.feed = Some(feed);
    }

    /// Opens the sockets of a role, and starts what `make` returns.
    pub(super) fn add_role<'a>(
        &mut self,
        start: usize,
        process: &'a mut Process,
        (role, id): (Role, u16),
        make: impl FnOnce(Setup) -> HostedRole,
    ) -> &'a mut RoleState {
        let incarnation = process.tag.stamp(self.incarnation());
        let address = self.new_address(process.io.host.address(role, id), start);
        let setup = self.setup(ProcessId { role, id, incarnation }, address);
        self.tell(format_args!("--- {} starts", setup.me));
        let groups = if self.conditions.unicast { &[] } else { listens_to(role) };
        let options = DriverOptions {
            groups,
            keys: setup.layout.is_sealed().then(keys),
            // Packets take another way out if they are encrypted, so some roles do each.
            encrypts: setup.seed.is_multiple_of(2),
            is_durable: self.storage.durable && role == Role::Acceptor,
            secret: setup.seed,
        };
        let mut driver = Driver::new(&setup, self.roster(setup.me, &process.io.host), options);
        driver.host_mut().whereabouts = Some(self.whereabouts(&process.io.host, None));
        driver.set_loopback(false);
        let host = driver.host_mut();
        (host.lowest_level, host.level) = process.levels.clone().into_inner();
        host.rollback_seconds = self.conditions.rollback_seconds;
        // The sockets of a proposer serve the acceptor and the learner of its node.
        let groups = if role != Role::Client && process.node.has(Role::Proposer) { &[] } else { groups };
        for (index, group) in groups.iter().enumerate() {
            self.listeners[*group as usize - 1].push((start, SocketId { owner: role, index: index as u8 }));
        }
        process.io.open(RoleState::new(&setup, self.place(role, id), groups, self.now));
        process.node.add(process.clock.local(self.now), make(setup), driver, address, process.buffers);
        process.io.state(role)
    }

    /// Starts a learner that hands a program the whole order from this position on.
    pub(super) fn add_reader(
        &mut self,
        start: usize,
        process: &mut Process,
        (id, program): (u16, Program),
        from: Position,
    ) {
        let learner = |setup| {
            let mut learner = Box::new(Learner::new(setup, ValueFormat::List, Some(from)));
            learner.demand_whole_order();
            HostedRole::Learner(Some(learner))
        };
        self.add_role(start, process, (Role::Learner, id), learner).program = program;
    }

    /// What the plain learner with this id prints if it starts now. That of a node delivers lists.
    pub(super) fn view(&self, id: u16, is_guest: bool) -> LearnerView {
        let LearnerView { format, from, saves, is_passive } = self.conditions.view;
        let from = match id {
            // A learner that skips to the end has no position, so it could answer no read.
            MIGRATION if self.migration.as_ref().is_some_and(|one| one.reads_new_log()) => None,
            MIGRATION | GATEWAY => Some(HEAD),
            _ => from.or((self.conditions.sizes.keep == u64::MAX).then_some(Position::START)),
        };
        let format = if is_guest { ValueFormat::List } else { format };
        LearnerView {
            format,
            from,
            saves: saves && ![MIGRATION, GATEWAY].contains(&id),
            is_passive: id == GATEWAY || is_passive && !saves && id != MIGRATION,
        }
    }

    fn heartbeat(&self) -> paxos_core::protocol::Nanos {
        self.conditions.heartbeat.unwrap_or(self.conditions.suspect * 2 / 5)
    }

    /// What a role knows of the others when it starts.
    fn roster(&self, me: ProcessId, host: &Host) -> Roster {
        let (unicast, suspect) = (self.conditions.unicast, self.conditions.suspect);
        let proposers = address::LISTED.map(|id| (Role::Proposer, id));
        let all = proposers.chain(host.file.iter().map(|node| (Role::Acceptor, node.id)));
        let listed = |(role, id)| ListedMember::new(role, id, host.address(role, id).map(address::numbered));
        let directory = Directory {
            is_named: self.conditions.is_named,
            multicast: Role::GROUPS.map(|role| (!unicast).then(|| ([239, 0, 0, 1], role as u16).into())),
            members: if unicast { all.map(listed).collect() } else { Vec::new() },
            heartbeat: self.heartbeat(),
            suspect,
        };
        Roster::new(&directory, me)
    }

    pub(super) fn setup(&mut self, me: ProcessId, address: SocketAddr) -> Setup {
        Setup {
            me,
            layout: Layout {
                packet: self.conditions.packet_length,
                cluster: self.cluster,
                trailer: if self.opener.is_some() { TRAILER_LEN } else { 0 },
            },
            address,
            acceptors: self.founders().to_vec(),
            // An operator who gives up a migrated log also deletes the line `continues`.
            continues: self.cluster > super::CLUSTER && (self.is_moving() || self.budget.promised),
            heartbeat: self.heartbeat(),
            suspect: self.conditions.suspect,
            seed: self.chance.draw(),
            sizes: self.conditions.sizes,
        }
    }

    /// That of the role that starts next, by the clock of its host. Later starts have larger ones,
    /// unless clocks are set back.
    fn incarnation(&self) -> u64 {
        let count = self.homes.len() as u64;
        let time =
            if self.conditions.set_back { 1_000_000 - count } else { 1_000_000 + count + self.now / MS };
        time << RANDOM_BITS | Chance::new(1_000 + count).below(1 << RANDOM_BITS)
    }

    fn place(&mut self, role: Role, id: u16) -> usize {
        self.places.iter().position(|place| *place == (role, id)).unwrap_or_else(|| {
            self.places.push((role, id));
            self.places.len() - 1
        })
    }

    /// The address that is listed for this role, if nobody has it, or one that nobody had before.
    pub(super) fn new_address(&mut self, listed: Option<usize>, start: usize) -> SocketAddr {
        self.homes.push(start);
        if self.conditions.unicast
            && let Some(at) = listed
            && self.alive().all(|other| other.address != address::numbered(at))
        {
            self.homes[at] = start;
            return address::numbered(at);
        }
        address::numbered(self.homes.len() - 1)
    }

    pub(crate) fn submit(&mut self, client: u16, input: Input) -> Checked {
        if self.is_replica(client) {
            return Err(Failure::Script(format!("client {client} belongs to replica {client}")));
        }
        let feed = self.open_stream(client, input);
        self.start(Role::Client, client, Some(feed))
    }

    /// The input of the client with this id that starts next.
    pub(super) fn open_stream(&mut self, client: u16, input: Input) -> Feed {
        self.streams.push(Stream {
            client,
            incarnation: 0,
            session: 0,
            beside: self.is_running(Role::Client, Some(client)),
            start: self.streams.iter().filter(|stream| stream.client == client).count() as u64,
            values: input.values,
            shape: input.shape,
            offered: 0,
        });
        Feed::new(self.streams.len() - 1, input.per_second, self.now)
    }

    /// Restarts a role that has crashed, or starts another one with the same id. A client submits
    /// its values from the beginning.
    pub(crate) fn restart(&mut self, role: Role, id: u16, disk: DiskFate) -> Checked {
        match role {
            Role::Client => match self.streams.iter().rfind(|stream| stream.client == id) {
                Some(&Stream { values, shape, .. }) => {
                    self.submit(id, Input { values, shape, per_second: None })
                }
                None => Err(Failure::Script(format!("client {id} submitted nothing before"))),
            },
            _ => {
                if disk == DiskFate::Older {
                    self.note_what_was_seen()?;
                }
                match (role, disk) {
                    (_, DiskFate::Same) => {}
                    (Role::Learner, _) => self.spoil_replica_disk(id, disk)?,
                    (_, DiskFate::Volume(fate)) => {
                        return self.start_on_volume(ProcessId { role, id, incarnation: 0 }, fate);
                    }
                    _ => self.fate(ProcessId { role, id, incarnation: 0 }, disk)?,
                }
                self.start(role, id, None)?;
                if disk == DiskFate::Older { self.note_revert(id) } else { Ok(()) }
            }
        }
    }
}

/// The key of every cluster that has one.
pub(super) fn keys() -> Keys {
    Keys::parse(&Key::new(1, core::array::from_fn(|at| Chance::new(at as u64).draw() as u8)).line())
        .expect("a key reads its own line")
}
