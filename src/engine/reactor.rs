//! The reactor: one thread and one poller for all roles of a process.
//!
//! Every process is a node. `paxos acceptor` is one with a single role, and so are the other role
//! commands and the embedded learner. [`paxos_core::node`] decides what happens between the roles. This
//! module supplies sockets, time and the disk. It has one [`ClusterRuntime`] for each cluster in which the
//! node has a role. That is more than one after a migration, because the old acceptor must keep serving.
//!
//! A turn reads what waits at each socket, up to a bound, and then lets the roles act. Under load packets
//! gather, so one system call carries many. An idle process acts on the first packet at once.

mod auto;
mod cluster;
mod command;
mod describing;
mod earlier;
mod end;
mod failure;
mod growth;
mod guests;
mod journal_thread;
mod lanes;
mod stamping;

pub use crate::event_loop::ReactorOwner;
pub use crate::net::key_file::KeyFileError;
pub use auto::auto_id;
pub use end::{End, NextTurn, ReactorError, StartError};
pub use guests::{Departure, LearnerIdentity};

use crate::conf::{Conf, Diagnostics};
use crate::disk::acceptor_start::AcceptorStart;
use crate::disk::{contradicted, recoveries};
use crate::event_loop::{EventLoop, OUTPUT, SIGNALS};
use crate::logging as log;
use crate::net::interface;
use crate::poller::{Events, Poller};
use crate::stdio::stdout::Stdout;
use crate::trace::{PacketTrace, TraceError, TraceOptions};
use cluster::{ClusterRuntime, RoleStats, index};
use paxos_core::node::HostedRole;
use paxos_core::protocol::proposer::Proposer;
use paxos_core::protocol::{Nanos, Stop};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use wire::Role;
use wire::status::LearnerTask;

/// How often a turn goes back and forth between the roles and the application at most.
const EXCHANGES: usize = 4;
/// Clusters in which a node has roles at once.
const CLUSTERS_MAX: usize = 16;
const _: () = assert!(CLUSTERS_MAX * cluster::KEYS <= SIGNALS);

pub struct Reactor {
    /// In the order of their start. They come first, so that they leave the poller before it closes.
    clusters: Vec<ClusterRuntime>,
    event_loop: EventLoop,
    id: u16,
    /// The id of the next client or learner. It differs from `id` once it was drawn.
    guest_id: u16,
    data: DataDirectory,
    preparation: Option<growth::Preparation>,
    /// When the node tries again to join a cluster.
    next_attempt: Option<Nanos>,
    earlier: earlier::EarlierLogs,
    describer: describing::Describer,
    stamper: stamping::Stamper,
    departures: Vec<Departure>,
    /// The counts of each role when it last ended, in the order of [`Role::GROUPS`].
    final_stats: [Option<RoleStats>; 4],
    /// Where a command's learner prints its values.
    output: Option<Stdout>,
    /// When the application wants the next turn.
    wake: Option<Nanos>,
    /// The alarm rings at most this long after a turn.
    wait_max: Option<Nanos>,
    /// The command's client or learner, once it has ended.
    departed: Option<HostedRole>,
    /// The service manager has heard that the process is ready.
    is_ready: bool,
    /// The work of a command's learner, once watchers are to hear of its failure.
    task: Option<LearnerTask>,
}

/// Tells the data directory of a node for a configuration. `None`: its acceptor is volatile.
pub type DataDirectory = Box<dyn Fn(&Conf) -> Option<PathBuf> + Send>;

impl Reactor {
    /// A reactor without roles. All that it gets will have this id.
    pub fn open(id: u16, owner: ReactorOwner) -> Result<Reactor, StartError> {
        let event_loop = EventLoop::open(owner)?;
        Ok(Reactor {
            clusters: Vec::new(),
            event_loop,
            id,
            guest_id: id,
            data: Box::new(|_| None),
            preparation: None,
            next_attempt: None,
            earlier: earlier::EarlierLogs::default(),
            describer: describing::Describer::default(),
            stamper: stamping::Stamper::default(),
            departures: Vec::new(),
            final_stats: [None; 4],
            output: None,
            wake: None,
            wait_max: None,
            departed: None,
            is_ready: false,
            task: None,
        })
    }

    /// Starts the acceptor and a proposer.
    pub fn start_members(&mut self, mut start: AcceptorStart) -> Result<(), StartError> {
        self.stamper.admit(&mut start);
        let mut cluster = self.new_proposer(&start.conf)?;
        cluster.add_acceptor(&self.event_loop, start)?;
        cluster.recall_successor();
        cluster.offer_settings();
        let is_first = self.clusters.is_empty();
        self.clusters.push(cluster);
        self.start_earlier();
        if is_first {
            self.describe_now();
        }
        Ok(())
    }

    /// Starts an acceptor without a proposer.
    pub fn start_acceptor(&mut self, mut start: AcceptorStart) -> Result<(), StartError> {
        self.stamper.admit(&mut start);
        let mut cluster = self.new_cluster(&start.conf)?;
        cluster.add_acceptor(&self.event_loop, start)?;
        self.clusters.push(cluster);
        Ok(())
    }

    /// Starts a proposer without an acceptor.
    pub fn start_proposer(&mut self, conf: &Conf) -> Result<(), StartError> {
        self.new_proposer(conf).map(|cluster| self.clusters.push(cluster))
    }

    /// Writes every packet in and out to a file from now on, and those between the roles. The trace is
    /// named after the node, or else after the only role.
    pub fn trace(&mut self, options: &TraceOptions) -> Result<(), TraceError> {
        let cluster = self.clusters.first().expect("a role starts before its trace");
        let me = cluster.sockets_or_any(Role::Acceptor).expect("a role has sockets").me;
        let is_node = me.role == Role::Acceptor && cluster.sockets(Role::Proposer).is_some();
        let open = if is_node { PacketTrace::of_node } else { PacketTrace::open };
        self.event_loop.trace = Some(open(options, me)?);
        Ok(())
    }

    /// With this another thread can wake the reactor.
    pub fn poller(&self) -> Arc<Poller> {
        Arc::clone(&self.event_loop.poller)
    }

    /// Whether the node's proposer leads the cluster that takes values now.
    #[inline]
    pub fn is_leader(&self) -> bool {
        self.current().and_then(|at| self.clusters[at].node.proposer()).is_some_and(Proposer::leads)
    }

    /// The counts of a role as a JSON object, also after it has ended. This asks the kernel about each
    /// socket, so it does not belong on the packet path.
    pub fn stats(&self, role: Role) -> Option<serde_json::Value> {
        let running = self.current().or(self.cluster_of(role));
        let running = running.and_then(|at| self.clusters[at].stats(&self.event_loop, role));
        running.or(self.final_stats[index(role)]).map(|(me, stats)| stats.to_json(me))
    }

    /// Uses the keys that the file has now.
    ///
    /// # Errors
    /// What is wrong with the file. The keys from before stay in use.
    pub fn reload_keys(&mut self) -> Result<(), KeyFileError> {
        self.clusters.iter_mut().map(ClusterRuntime::reload_keys).fold(Ok(()), Result::and)
    }

    /// Waits until there is something to do, or for this long at most. It may return early.
    pub fn wait(&mut self, events: &mut Events, most: Duration) -> io::Result<()> {
        self.event_loop.wait(events, self.deadline(), most)
    }

    /// Takes a turn after the poller has reported these events, or none. `application` runs before and
    /// after the roles act. Returns why the node must end, if it must. Only a node with a single role
    /// may wait, and only for stdout.
    pub fn turn(
        &mut self,
        events: &Events,
        mut application: impl FnMut(&mut Reactor),
    ) -> Result<Option<End>, ReactorError> {
        for &key in events.keys() {
            if key == SIGNALS {
                return Ok(Some(End::Signal));
            }
            if key == OUTPUT && self.output.as_ref().is_some_and(Stdout::is_closed) {
                return Ok(Some(End::OutputClosed));
            }
            let cluster = self
                .clusters
                .iter_mut()
                .find(|cluster| (cluster.first_key..cluster.first_key + cluster::KEYS).contains(&key));
            if cluster.is_some_and(|cluster| cluster.notify(key)) {
                let _ = self.reload_keys(); // it logs a failure
            }
        }
        let now = self.event_loop.clock.now();
        let has_chores = !matches!(&self.clusters[..], [cluster] if !cluster.chores.are_due(now));
        for at in (0..self.clusters.len()).rev() {
            if let Err(error) = self.clusters[at].prepare(now, has_chores, &mut self.event_loop) {
                self.fail(at, Err(error))?;
            }
        }
        for cluster in &mut self.clusters {
            cluster.read(now, &mut self.event_loop)?;
        }
        application(self);
        self.exchange(&mut application);
        if let Some(end) = self.print()? {
            return Ok(Some(end));
        }
        if let [cluster] = &mut self.clusters[..]
            && !has_chores
            && cluster.put_chores_off()
        {
            return Ok(None);
        }
        if let Some(end) = self.review_members()? {
            return Ok(Some(end));
        }
        let now = self.event_loop.clock.now();
        self.review_growth(now);
        self.review_ids();
        self.review_guests(now);
        self.review_earlier(now);
        self.review_description(now);
        self.review_stamp();
        self.clusters.iter_mut().for_each(|cluster| cluster.end_chores(now));
        self.event_loop.alarm.is_idle = self.clusters.iter().all(|cluster| cluster.is_idle(now));
        self.tell_supervisor(now);
        Ok(None)
    }

    /// Makes the poller report an event when the next turn is due. Returns true instead if it is due now.
    #[inline]
    pub fn set_alarm(&mut self) -> io::Result<bool> {
        let now = self.event_loop.clock.now();
        let latest = self.wait_max.map_or(Nanos::MAX, |time| now + time);
        self.event_loop.set_alarm(now, self.deadline().min(latest))
    }

    /// From now on the alarm rings at most this long after each turn, in whichever thread that is
    /// taken.
    #[inline]
    pub fn limit_waits(&mut self, time: Option<Nanos>) {
        self.wait_max = time;
    }

    /// Asks for a turn after this time, or withdraws that.
    #[inline]
    pub fn wake_after(&mut self, time: Option<Nanos>) {
        self.wake = time.map(|time| self.event_loop.clock.now() + time);
    }

    /// Ends all roles in order.
    pub fn finish(&mut self) {
        if let Some(supervisor) = &mut self.event_loop.supervisor {
            supervisor.stopping();
        }
        self.describe_now();
        while let Some(last) = self.clusters.len().checked_sub(1) {
            self.close_cluster(last, || Ok(End::Command));
        }
        self.stamper.finish();
    }

    fn deadline(&self) -> Nanos {
        let departure = self.departures.first().map(|_| 0);
        let own = departure.or(self.wake).unwrap_or(Nanos::MAX);
        self.clusters.iter().fold(own, |deadline, cluster| deadline.min(cluster.deadline()))
    }

    /// Lets the roles and the application act in turn, until neither has work for the other.
    fn exchange(&mut self, application: &mut impl FnMut(&mut Reactor)) {
        for _ in 0..EXCHANGES {
            let (now, mut has_more) = (self.event_loop.clock.now(), false);
            for cluster in &mut self.clusters {
                has_more |= cluster.run(now, &mut self.event_loop);
            }
            if !has_more {
                break;
            }
            application(self);
        }
    }

    fn new_proposer(&self, conf: &Conf) -> Result<ClusterRuntime, StartError> {
        let mut cluster = self.new_cluster(conf)?;
        cluster.add(&self.event_loop, (Role::Proposer, self.id), |setup| {
            HostedRole::Proposer(Box::new(Proposer::new(setup)))
        })?;
        Ok(cluster)
    }

    fn new_cluster(&self, conf: &Conf) -> Result<ClusterRuntime, StartError> {
        let mut keys = (0..CLUSTERS_MAX).map(|slot| slot * cluster::KEYS);
        let first_key = keys.find(|key| self.clusters.iter().all(|cluster| cluster.first_key != *key));
        Ok(ClusterRuntime::new(conf.clone(), self.id, first_key.ok_or(StartError::TooManyClusters)?))
    }

    /// The cluster whose members the service depends on: the last that the order has moved into, or else
    /// the first whose log has not ended. An earlier cluster may lack the majority to tell its end.
    fn current(&self) -> Option<usize> {
        if let [only] = &self.clusters[..] {
            return (only.node.has(Role::Proposer) && !self.earlier.contains(only)).then_some(0);
        }
        let members =
            self.clusters.iter().enumerate().filter_map(|(at, cluster)| Some((at, cluster.node.proposer()?)));
        let members = members.filter(|(at, _)| !self.earlier.contains(&self.clusters[*at]));
        let continued = members.clone().rfind(|(_, proposer)| proposer.has_inherited());
        let mut later = members.filter(|(at, _)| continued.is_none_or(|(first, _)| first <= *at));
        let open = later.clone().find(|(_, proposer)| proposer.ended_with().is_none());
        open.or_else(|| later.next_back()).map(|(at, _)| at)
    }

    /// Notices an acceptor or a proposer that has stopped.
    fn review_members(&mut self) -> Result<Option<End>, ReactorError> {
        for at in (0..self.clusters.len()).rev() {
            let stop = |role| self.clusters[at].node.driver(role)?.out.stopping();
            if let Some(Stop::Recovered { own, .. }) = stop(Role::Acceptor)
                && let Some(directory) = &self.clusters[at].directory
            {
                recoveries::mark_superseded(directory, own);
            }
            if let Some(Stop::Contradicted { .. }) = stop(Role::Acceptor)
                && let Some(directory) = &self.clusters[at].directory
            {
                contradicted::mark(directory);
            }
            if let Some(stop) = stop(Role::Acceptor).or(stop(Role::Proposer))
                && let Some(end) = self.fail(at, Ok(End::Role(stop)))?
            {
                return Ok(Some(end));
            }
        }
        Ok(None)
    }

    /// Ends the node if its service depends on this cluster. An earlier or a future cluster ends alone.
    fn fail(&mut self, at: usize, cause: Result<End, ReactorError>) -> Result<Option<End>, ReactorError> {
        if self.current().is_none_or(|current| current == at) {
            return cause.map(Some);
        }
        let reason = match cause {
            Ok(End::Role(stop)) => stop.to_string(),
            Ok(end) => format!("{end:?}"),
            Err(error) => error.to_string(),
        };
        self.leave(at, &reason);
        Ok(None)
    }

    fn leave(&mut self, at: usize, reason: &str) {
        let sentence =
            format!("the node has left cluster {:08x}: {reason}", self.clusters[at].conf.layout().cluster);
        log::error!(target: "paxos", "{sentence}");
        self.close_cluster(at, || Err(io::Error::other(sentence.clone()).into()));
    }

    /// The proposer goes first, so that it hands the lead over while its acceptor still votes.
    fn close_cluster(&mut self, at: usize, outcome: impl Fn() -> Result<End, ReactorError>) {
        for role in [Role::Client, Role::Learner, Role::Proposer, Role::Acceptor] {
            let removed = self.remove_from(at, role);
            if let Some(role) = removed.filter(|_| matches!(role, Role::Client | Role::Learner)) {
                self.departures.push(Departure { role, outcome: outcome() });
            }
        }
        let cluster = self.clusters.remove(at);
        self.earlier.forget(&cluster);
        // No packet waits for these writes. If they fail, the log ends as it does after a crash.
        let _ = cluster.close_journal();
    }

    fn remove_from(&mut self, at: usize, role: Role) -> Option<HostedRole> {
        let (removed, stats) = self.clusters[at].remove(&mut self.event_loop, role)?;
        self.final_stats[index(role)] = Some(stats);
        Some(removed)
    }

    fn tell_supervisor(&mut self, now: Nanos) {
        if self.event_loop.supervisor.as_ref().is_none_or(|supervisor| now < supervisor.next) {
            return;
        }
        let Some(cluster) = self.clusters.get(self.current().unwrap_or(0)) else { return };
        if let Some(supervisor) = &mut self.event_loop.supervisor
            && let Some(sockets) = cluster.sockets_or_any(Role::Proposer)
            && let Some(process) = cluster.node.role(sockets.me.role).and_then(HostedRole::process)
        {
            supervisor.alive(now, sockets.status_line(process.decided_until()));
        }
    }
}

/// The configuration of this host in the cluster that a migration has described with this text.
fn successor_of(conf: &Conf, text: &str) -> Result<Conf, Diagnostics> {
    conf.successor(text, |conf| interface::find(&conf.interface, conf.ip_version()).is_ok())
}
