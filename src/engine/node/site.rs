//! The roles that a node has in one cluster, with their sockets and their journal thread.

use super::journal_thread::JournalThread;
use crate::clock;
use crate::conf::Conf;
use crate::disk::acceptor_start::AcceptorStart;
use crate::disk::files::Files;
use crate::disk::markers;
use crate::event_loop::{EventLoop, system};
use crate::reactor::ReactorError;
use crate::station::{self, Intake, Station, StationPlan};
use crate::stats::Stats;
use crate::supervisor::Supervisor;
use crate::trace::PacketTrace;
use paxos_core::driver::{Receipt, ReceiveBuffers, Transmit};
use paxos_core::limits::{ACK_DELAY, MS, US};
use paxos_core::node::{DiskJob, Environment, HostedRole, Node, NodeTag};
use paxos_core::protocol::proposer::Proposer;
use paxos_core::protocol::{Nanos, Outbox, Process, Setup};
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use wire::status::state::ENDING;
use wire::{Body, Packet, ProcessId, Role};

/// How many keys of the poller a site has.
pub const KEYS: usize = Role::GROUPS.len() * station::KEYS;
/// The order in which sockets are read: values before the votes on them.
const READ_ORDER: [Role; 4] = [Role::Acceptor, Role::Proposer, Role::Learner, Role::Client];

/// While values flow, sockets whose packets can wait are *muted*: they do not wake the process. That
/// ends after this time without a decision, because looking at them would then cost more.
const ACTIVE_FOR: Nanos = 10 * MS;
/// A turn looks at the muted sockets if this time has passed since the last look. [`ACK_DELAY`] is the most.
const LOOKS_APART: Nanos = 300 * US;
const STALLED_AFTER: Nanos = 10_000 * MS;

pub struct Site {
    pub conf: Conf,
    pub node: Node<Files>,
    /// The directory of the acceptor's log.
    pub directory: Option<PathBuf>,
    pub first_key: usize,
    /// The node has acted on the end of this cluster's log.
    pub has_ended: bool,
    id: u16,
    tag: NodeTag,
    io: SiteIo,
    /// How far the roles had come when they last advanced, and when that was.
    advanced: (u64, Nanos),
    is_stall_noted: bool,
    looked: Nanos,
}

#[derive(Default)]
struct SiteIo {
    /// In the order of [`Role::GROUPS`].
    stations: [Option<Station>; 4],
    journal: Option<JournalThread>,
    /// The configuration of a cluster that the node is asked to join.
    invitation: Option<String>,
}

/// What the roles of a site see of the system during one call.
struct Surroundings<'a> {
    now: Nanos,
    io: &'a mut SiteIo,
    trace: Option<&'a mut PacketTrace>,
    supervisor: Option<&'a mut Supervisor>,
    /// The role that acts says farewell.
    is_ending: bool,
}

impl Site {
    /// A site without roles.
    pub fn new(conf: Conf, id: u16, first_key: usize) -> Site {
        let tag = NodeTag::new(clock::incarnation());
        Site {
            conf,
            node: Node::default(),
            directory: None,
            first_key,
            has_ended: false,
            id,
            tag,
            io: SiteIo::default(),
            advanced: (0, 0),
            is_stall_noted: false,
            looked: 0,
        }
    }

    /// Starts the acceptor and the proposer, before any other role.
    pub fn start_members(&mut self, event_loop: &EventLoop, mut start: AcceptorStart) -> Result<(), String> {
        self.directory = start.directory().map(PathBuf::from);
        let journal = start.journal.take();
        self.add(event_loop, Role::Proposer, |setup| {
            let mut proposer = Box::new(Proposer::new(setup));
            proposer.continues = start.conf.continues;
            HostedRole::Proposer(proposer)
        })?;
        self.recall_successor();
        self.add(event_loop, Role::Acceptor, |setup| {
            HostedRole::Acceptor(Box::new(start.into_acceptor(setup)))
        })?;
        if let Some(journal) = journal {
            let thread = JournalThread::start(Arc::clone(&event_loop.poller));
            self.io.journal = Some(thread.map_err(|error| system("start a thread", error))?);
            self.node.set_journal(journal);
        }
        Ok(())
    }

    /// Opens the sockets of a role, and starts what `make` returns.
    pub fn add(
        &mut self,
        event_loop: &EventLoop,
        role: Role,
        make: impl FnOnce(Setup) -> HostedRole,
    ) -> Result<(), String> {
        let plan = StationPlan {
            me: ProcessId { role, id: self.id, incarnation: self.tag.stamp(clock::incarnation()) },
            conf: &self.conf,
            data: self.directory.as_deref().filter(|_| role == Role::Acceptor),
            shares_groups: role != Role::Client && self.node.has(Role::Proposer),
            first_key: self.first_key + index(role) * station::KEYS,
        };
        let (station, driver, setup) = Station::open(event_loop, plan)?;
        self.io.stations[index(role)] = Some(station);
        self.advanced.1 = event_loop.clock.now();
        let address = setup.address;
        self.node.add(event_loop.clock.now(), make(setup), driver, address, self.io.buffers());
        Ok(())
    }

    /// Ends a role in order, and closes its sockets.
    pub fn remove(&mut self, event_loop: &mut EventLoop, role: Role) -> Option<HostedRole> {
        let stats = self.stats(event_loop, role)?;
        let mut surroundings =
            Surroundings { is_ending: true, ..Surroundings::new(&mut self.io, event_loop) };
        let removed = self.node.remove(surroundings.now, role, &mut surroundings);
        self.io.stations[index(role)].take()?.log_end(stats);
        removed
    }

    /// Whether this is the cluster of `conf`. Its id leaves the addresses of hosts out.
    pub fn is_of(&self, conf: &Conf) -> bool {
        self.conf.agreed() == conf.agreed() && self.conf.groups == conf.groups
    }

    /// Makes the successor that the disk or the end of the log names count as news.
    pub fn recall_successor(&mut self) {
        (self.has_ended, self.io.invitation) =
            (false, self.directory.as_deref().and_then(markers::successor));
    }

    /// Whether no role has advanced for a while. It says so once.
    pub fn has_stalled(&mut self, now: Nanos) -> bool {
        now > self.advanced.1 + STALLED_AFTER && !std::mem::replace(&mut self.is_stall_noted, true)
    }

    pub fn take_invitation(&mut self) -> Option<String> {
        self.io.invitation.take()
    }

    pub fn is_empty(&self) -> bool {
        self.io.stations.iter().all(Option::is_none)
    }

    pub fn station(&self, role: Role) -> Option<&Station> {
        self.io.stations[index(role)].as_ref()
    }

    pub fn stats(&self, event_loop: &EventLoop, role: Role) -> Option<Stats> {
        let stats = self.station(role)?.stats(&self.node.driver(role)?.out, event_loop.trace.as_ref());
        Some(Stats { drops: stats.drops.wrapping_add(self.node.inbox_drops(role)), ..stats })
    }

    /// The poller has reported this key of the site. Returns whether it means SIGHUP.
    pub fn notify(&mut self, key: usize) -> bool {
        let (at, offset) = ((key - self.first_key) / station::KEYS, key % station::KEYS);
        if let Some(station) = &mut self.io.stations[at] {
            station.notify(offset);
        }
        offset == station::HANGUPS
    }

    /// See [`Station::reload_keys`]. Every role tries, because each must take note of its signal.
    pub fn reload_keys(&mut self) -> Result<(), String> {
        let mut result = Ok(());
        for station in self.io.stations.iter_mut().flatten() {
            result = result.and(station.reload_keys(driver_mut(&mut self.node, station)));
        }
        result
    }

    /// Follows changes of the host, takes the journal back, and notes which statuses are due.
    pub fn prepare(&mut self, now: Nanos, event_loop: &mut EventLoop) -> Result<(), ReactorError> {
        for station in self.io.stations.iter_mut().flatten() {
            if let Some(address) = station.refresh(now, driver_mut(&mut self.node, station))? {
                self.node.set_address(station.me.role, address);
            }
            let has_resolved =
                driver_mut(&mut self.node, station).roster().next.is_some_and(|next| next <= now);
            if station.reporter.is_due(now) || has_resolved {
                self.node.request_turn(station.me.role);
            }
        }
        let Some((job, took)) = self.io.journal.as_ref().and_then(JournalThread::take_finished) else {
            return Ok(());
        };
        if job.is_write() {
            self.io.station(Role::Acceptor).reporter.synced(took);
        }
        let done = self.node.job_done(now, job, &mut Surroundings::at(now, &mut self.io, event_loop));
        done.map_err(|error| ReactorError::Data {
            directory: self.directory.clone().unwrap_or_default(),
            error,
        })
    }

    /// Reads the sockets that the poller has reported, or else those that do not wake the process.
    pub fn read(&mut self, now: Nanos, event_loop: &mut EventLoop, are_reported: bool) -> io::Result<()> {
        let is_look_due = !are_reported && now >= self.looked + LOOKS_APART;
        if is_look_due {
            self.looked = now;
        }
        // A client must hear of its decisions before it holds values back.
        let needs_acks = self.node.client().is_some_and(|client| client.undecided_entries() > 1);
        for role in READ_ORDER {
            let looks = is_look_due || role == Role::Client && needs_acks;
            for socket in self.station(role).map(Station::sockets).unwrap_or_default() {
                let station = self.io.station(role);
                if if are_reported {
                    station.take_readable(socket)
                } else {
                    looks && station.is_muted(socket)
                } {
                    self.read_socket(now, event_loop, role, socket)?;
                }
            }
        }
        Ok(())
    }

    fn read_socket(
        &mut self,
        now: Nanos,
        event_loop: &mut EventLoop,
        role: Role,
        socket: usize,
    ) -> io::Result<()> {
        let Site { node, io, .. } = self;
        let (group, mut intake) = (io.station(role).group(socket), Intake::default());
        loop {
            let is_first_enough = group.is_some_and(|group| node.hears_only_itself(role, group));
            let roster = node.driver(role).expect("a station has a role").roster();
            let read = io.station(role).read(now, (socket, is_first_enough), event_loop, roster)?;
            if read.has_dropped {
                node.set_buffers(io.buffers());
            }
            let mut surroundings = Surroundings { now, io, trace: None, supervisor: None, is_ending: false };
            let wants_more = read.deliver(event_loop, &mut intake, |from, bytes, slip| {
                node.receive(now, (role, group), from, bytes, &mut surroundings, |from, why| {
                    slip.fill(from, why)
                });
            });
            if !wants_more {
                return Ok(());
            }
        }
    }

    /// Takes the turns that are due. Returns whether there were any.
    pub fn run(&mut self, now: Nanos, event_loop: &mut EventLoop) -> bool {
        self.node.run(now, &mut Surroundings::at(now, &mut self.io, event_loop))
    }

    /// Decides which sockets wake the process, and logs what is due.
    pub fn end_turn(&mut self, now: Nanos, urgency: super::Urgency) -> io::Result<()> {
        let progress = self.node.progress();
        if progress != self.advanced.0 {
            self.advanced = (progress, now);
        }
        let is_active = now < self.advanced.1 + ACTIVE_FOR;
        for station in self.io.stations.iter_mut().flatten() {
            let role = station.me.role;
            let delay = |group| match role {
                Role::Client => urgency.ack_delay,
                Role::Learner => 0, // the leader waits until it has read its proposals
                _ => self.node.read_delay(role, group, urgency.awaits_values),
            };
            station.mute(|group| is_active && delay(group) >= ACK_DELAY)?;
            station.log_network(now);
        }
        Ok(())
    }

    /// When the next turn is due, even if no packet comes.
    pub fn deadline(&self) -> Nanos {
        let mut deadline = self.node.deadline().unwrap_or(Nanos::MAX);
        for station in self.io.stations.iter().flatten() {
            let report =
                station.reporter.due().filter(|due| *due < deadline && !self.node.is_busy(station.me.role));
            deadline = report.unwrap_or(deadline).min(station.refresh_due().unwrap_or(Nanos::MAX));
            if station.sockets().any(|socket| station.is_muted(socket)) {
                deadline = deadline.min(self.looked + ACK_DELAY);
            }
        }
        deadline
    }
}

impl SiteIo {
    fn station(&mut self, role: Role) -> &mut Station {
        self.stations[index(role)].as_mut().expect("every role of the site has a station")
    }

    /// The roles share sockets, so a drop at one of them concerns all.
    fn buffers(&self) -> ReceiveBuffers {
        let all = self.stations.iter().flatten().map(Station::buffers);
        let space = all.clone().map(|buffers| buffers.space).filter(|space| *space > 0).min().unwrap_or(0);
        ReceiveBuffers { space, drops: all.fold(0, |sum, buffers| sum.wrapping_add(buffers.drops)) }
    }
}

impl<'a> Surroundings<'a> {
    fn new(io: &'a mut SiteIo, event_loop: &'a mut EventLoop) -> Surroundings<'a> {
        Surroundings::at(event_loop.clock.now(), io, event_loop)
    }

    fn at(now: Nanos, io: &'a mut SiteIo, event_loop: &'a mut EventLoop) -> Surroundings<'a> {
        let EventLoop { trace, supervisor, .. } = event_loop;
        Surroundings { now, io, trace: trace.as_mut(), supervisor: supervisor.as_mut(), is_ending: false }
    }
}

impl Environment<Files> for Surroundings<'_> {
    #[inline]
    fn received(&mut self, role: Role, group: Option<Role>, receipt: &Receipt<'_>) {
        let station = self.io.station(role);
        station.count(self.now, group, receipt);
        if let Ok(Packet { header, body: Body::Invite(_, text), .. }) = receipt.packet
            && header.cluster.get() == station.conf.layout().cluster
        {
            self.io.invitation = Some(String::from_utf8_lossy(text).into());
        }
    }

    fn acted(&mut self, role: Role, process: &dyn Process, out: &mut Outbox) {
        let station = self.io.station(role);
        station.stats.turns += 1;
        if station.reporter.due().is_some_and(|due| self.is_ending || self.now >= due) {
            station.report(self.now, process, out, if self.is_ending { ENDING } else { 0 });
        }
        if station.log_turn(self.now, out, process.send_buffer())
            && let Some(supervisor) = &mut self.supervisor
        {
            supervisor.changed();
        }
    }

    fn send<'a>(&mut self, role: Role, transmits: impl Iterator<Item = Transmit<'a>>) {
        self.io.station(role).send(transmits, self.trace.as_deref_mut());
    }

    fn passed(&mut self, role: Role, to: SocketAddr, transmit: &Transmit<'_>) {
        if let Some((trace, from)) = self.trace.as_deref_mut().zip(self.io.station(role).address()) {
            trace.clock();
            trace.sent(from, to, transmit.bytes.chunks(transmit.segment), None);
        }
    }

    fn start_job(&mut self, job: DiskJob<Files>) {
        self.io.journal.as_ref().expect("a journal comes with its thread").submit(job);
    }
}

fn driver_mut<'a>(node: &'a mut Node<Files>, station: &Station) -> &'a mut paxos_core::driver::Driver {
    node.driver_mut(station.me.role).expect("a station has a role")
}

fn index(role: Role) -> usize {
    role as usize - 1
}
