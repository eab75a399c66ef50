//! The reactor of a node: one thread and one poller for all roles of a process.
//!
//! [`paxos_core::node`] decides what happens between the roles. This module supplies sockets, time
//! and the journal thread. A node has one [`Site`] for each cluster in which it has a role. That is
//! more than one after a migration, because the old acceptor must keep serving.

mod growth;
mod guests;
mod journal_thread;
mod site;

pub use guests::{Departure, LearnerIdentity};

use crate::conf::Conf;
use crate::disk::acceptor_start::{AcceptorStart, log_directory};
use crate::disk::storage::Unopened;
use crate::event_loop::{EventLoop, ReactorOwner, SIGNALS};
use crate::reactor::{End, ReactorError};
use crate::trace::{PacketTrace, TraceOptions};
use paxos_core::protocol::Nanos;
use paxos_core::protocol::proposer::Proposer;
use polling::{Events, Poller};
use site::Site;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use wire::Role;

/// How often a turn goes back and forth between the roles and the application at most.
const EXCHANGES: usize = 4;
/// Clusters in which a node has roles at once.
const SITES_MAX: usize = 16;
const _: () = assert!(SITES_MAX * site::KEYS <= SIGNALS);

pub struct NodeReactor {
    /// In the order of their start. They come first, so that they leave the poller before it closes.
    sites: Vec<Site>,
    event_loop: EventLoop,
    id: u16,
    data: DataDirectory,
    preparation: Option<growth::Preparation>,
    /// When the node tries again to join a cluster.
    next_attempt: Option<Nanos>,
    departures: Vec<Departure>,
    pub urgency: Urgency,
}

/// Tells the data directory of a node for a configuration. `None`: its acceptor is volatile.
pub type DataDirectory = Box<dyn Fn(&Conf) -> Option<PathBuf> + Send>;

/// What the application waits for. Other packets need not wake the process at once.
#[derive(Clone, Copy, Debug, Default)]
pub struct Urgency {
    pub awaits_values: bool,
    /// How long the client's acks may lie unread.
    pub ack_delay: Nanos,
}

impl NodeReactor {
    /// A reactor without roles. All that it gets will have this id.
    pub fn open(id: u16, owner: ReactorOwner) -> Result<NodeReactor, String> {
        let event_loop = EventLoop::open(owner)?;
        Ok(NodeReactor {
            sites: Vec::new(),
            event_loop,
            id,
            data: Box::new(|_| None),
            preparation: None,
            next_attempt: None,
            departures: Vec::new(),
            urgency: Urgency::default(),
        })
    }

    /// Reads the acceptor's log. `data` also applies to the clusters that the node joins later.
    ///
    /// # Errors
    /// As [`AcceptorStart::recover`].
    pub fn recover(&mut self, conf: &Conf, data: DataDirectory) -> Result<AcceptorStart, Unopened> {
        self.data = data;
        AcceptorStart::recover(
            conf,
            self.id,
            (self.data)(conf).map(|data| log_directory(&data, conf, self.id)).as_deref(),
        )
    }

    /// Starts the acceptor and a proposer.
    ///
    /// # Errors
    /// What the system has refused.
    pub fn start_members(&mut self, start: AcceptorStart) -> Result<(), String> {
        self.add_members(start)?;
        if let Some(supervisor) = &mut self.event_loop.supervisor {
            supervisor.ready(self.event_loop.clock.now());
        }
        Ok(())
    }

    /// Writes every packet in and out to a file from now on, and those between the roles.
    pub fn trace(&mut self, options: &TraceOptions) -> Result<(), String> {
        let first = self.sites.iter().find_map(|site| site.station(Role::Acceptor));
        self.event_loop.trace =
            Some(PacketTrace::open(options, first.ok_or("the node has no acceptor")?.me)?);
        Ok(())
    }

    /// With this another thread can wake the reactor.
    pub fn poller(&self) -> Arc<Poller> {
        Arc::clone(&self.event_loop.poller)
    }

    /// Whether the node's proposer leads the cluster that takes values now.
    pub fn is_leader(&self) -> bool {
        self.current().and_then(|at| self.sites[at].node.proposer()).is_some_and(Proposer::leads)
    }

    /// The counts of the acceptor and the proposer, as one JSON object.
    pub fn stats(&self) -> serde_json::Value {
        let mut object = serde_json::json!({ "role": "node", "id": self.id });
        for role in [Role::Acceptor, Role::Proposer] {
            let site = self.current().map(|at| &self.sites[at]);
            let stats = site
                .and_then(|site| Some(site.stats(&self.event_loop, role)?.to_json(site.station(role)?.me)));
            object[role.name()] = stats.into();
        }
        object
    }

    /// Uses the keys that the file has now.
    ///
    /// # Errors
    /// What is wrong with the file. The keys from before stay in use.
    pub fn reload_keys(&mut self) -> Result<(), String> {
        self.sites.iter_mut().map(Site::reload_keys).fold(Ok(()), Result::and)
    }

    /// Runs a node without an application until something ends it.
    pub fn run(&mut self) -> Result<End, ReactorError> {
        let mut events = Events::new();
        loop {
            self.event_loop.wait(&mut events, self.deadline(), Duration::MAX)?;
            if let Some(end) = self.turn(&events, |_| ())? {
                return Ok(end);
            }
        }
    }

    /// Takes a turn after the poller has reported these events, or none. It never waits. `application`
    /// runs before and after the roles act. Returns why the node must end, if it must.
    pub fn turn(
        &mut self,
        events: &Events,
        mut application: impl FnMut(&mut NodeReactor),
    ) -> Result<Option<End>, ReactorError> {
        for key in events.iter().map(|event| event.key) {
            if key == SIGNALS {
                return Ok(Some(End::Signal));
            }
            let site = self
                .sites
                .iter_mut()
                .find(|site| (site.first_key..site.first_key + site::KEYS).contains(&key));
            if site.is_some_and(|site| site.notify(key)) {
                let _ = self.reload_keys(); // it logs a failure
            }
        }
        let now = self.event_loop.clock.now();
        for at in (0..self.sites.len()).rev() {
            if let Err(error) = self.sites[at].prepare(now, &mut self.event_loop) {
                self.fail(at, Err(error))?;
            }
        }
        // Packets that woke the process are urgent. The others are read after the replies have left.
        for are_reported in [true, false] {
            let now = self.event_loop.clock.now();
            for site in &mut self.sites {
                site.read(now, &mut self.event_loop, are_reported)?;
            }
            if are_reported {
                application(self);
            }
            self.exchange(&mut application);
        }
        if let Some(end) = self.review_members()? {
            return Ok(Some(end));
        }
        let now = self.event_loop.clock.now();
        self.review_growth(now);
        self.review_guests(now);
        self.sites.iter_mut().try_for_each(|site| site.end_turn(now, self.urgency))?;
        self.tell_supervisor(now);
        Ok(None)
    }

    /// Makes the poller report an event when the next turn is due. Returns true instead if it is due now.
    pub fn set_alarm(&mut self) -> io::Result<bool> {
        self.event_loop.set_alarm(self.event_loop.clock.now(), self.deadline())
    }

    /// Ends all roles in order.
    pub fn finish(&mut self) {
        if let Some(supervisor) = &mut self.event_loop.supervisor {
            supervisor.stopping();
        }
        while let Some(last) = self.sites.len().checked_sub(1) {
            self.close_site(last, || Ok(End::Command));
        }
    }

    fn deadline(&self) -> Option<Nanos> {
        self.sites.iter().map(Site::deadline).min()
    }

    /// Lets the roles and the application act in turn, until neither has work for the other.
    fn exchange(&mut self, application: &mut impl FnMut(&mut NodeReactor)) {
        for _ in 0..EXCHANGES {
            let now = self.event_loop.clock.now();
            if !self
                .sites
                .iter_mut()
                .fold(false, |has_run, site| site.run(now, &mut self.event_loop) | has_run)
            {
                return;
            }
            application(self);
        }
    }

    fn add_members(&mut self, start: AcceptorStart) -> Result<(), String> {
        let mut site = self.new_site(&start.conf)?;
        site.start_members(&self.event_loop, start)?;
        self.sites.push(site);
        Ok(())
    }

    fn new_site(&self, conf: &Conf) -> Result<Site, String> {
        let mut keys = (0..SITES_MAX).map(|slot| slot * site::KEYS);
        let first_key = keys.find(|key| self.sites.iter().all(|site| site.first_key != *key));
        let first_key =
            first_key.ok_or("the node serves too many earlier clusters; restart it with the newest file")?;
        Ok(Site::new(conf.clone(), self.id, first_key))
    }

    /// The site whose members the service depends on: the last that the order has moved into, or else
    /// the first whose log has not ended. An earlier cluster may lack the majority to tell its end.
    fn current(&self) -> Option<usize> {
        let members =
            self.sites.iter().enumerate().filter_map(|(at, site)| Some((at, site.node.proposer()?)));
        let continued =
            members.clone().rfind(|(_, proposer)| proposer.continues && !proposer.awaits_migration());
        let mut later = members.filter(|(at, _)| continued.is_none_or(|(first, _)| first <= *at));
        let open = later.clone().find(|(_, proposer)| proposer.ended_with().is_none());
        open.or_else(|| later.next_back()).map(|(at, _)| at)
    }

    /// Notices an acceptor or a proposer that has stopped.
    fn review_members(&mut self) -> Result<Option<End>, ReactorError> {
        for at in (0..self.sites.len()).rev() {
            let stop = |role| self.sites[at].node.driver(role)?.out.stopping();
            if let Some(stop) = stop(Role::Acceptor).or(stop(Role::Proposer))
                && let Some(end) = self.fail(at, Ok(End::Role(stop)))?
            {
                return Ok(Some(end));
            }
        }
        Ok(None)
    }

    /// Ends the node if its service depends on this site. An earlier or a future cluster ends alone.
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
            format!("the node has left cluster {:08x}: {reason}", self.sites[at].conf.layout().cluster);
        log::error!(target: "paxos", "{sentence}");
        self.close_site(at, || Err(io::Error::other(sentence.clone()).into()));
    }

    /// The proposer goes first, so that it hands the lead over while its acceptor still votes.
    fn close_site(&mut self, at: usize, outcome: impl Fn() -> Result<End, ReactorError>) {
        let mut site = self.sites.remove(at);
        for role in [Role::Client, Role::Learner, Role::Proposer, Role::Acceptor] {
            let removed = site.remove(&mut self.event_loop, role);
            if let Some(role) = removed.filter(|_| matches!(role, Role::Client | Role::Learner)) {
                self.departures.push(Departure { role, outcome: outcome() });
            }
        }
    }

    fn tell_supervisor(&mut self, now: Nanos) {
        if self.event_loop.supervisor.as_ref().is_none_or(|supervisor| now < supervisor.next) {
            return;
        }
        let Some(site) = self.current().map(|at| &self.sites[at]) else { return };
        if let (Some(supervisor), Some(station), Some(proposer)) =
            (&mut self.event_loop.supervisor, site.station(Role::Proposer), site.node.proposer())
        {
            supervisor.alive(now, station.status_line(proposer.decided_until()));
        }
    }
}
