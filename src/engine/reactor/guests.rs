//! The client and the learner of a node. They belong to the application, come and go, and follow
//! the order to other clusters.

use super::cluster::index;
use super::{End, Reactor, ReactorError, StartError, successor_of};
use crate::conf::Conf;
use crate::logging as log;
use crate::stats::Stats;
use crate::status::pulse::SharedPulse;
use paxos_core::node::HostedRole;
use paxos_core::protocol::client::Client;
use paxos_core::protocol::learner::Learner;
use paxos_core::protocol::{Nanos, Setup, Stop};
use std::net::SocketAddr;
use std::sync::Arc;
use wire::Role;

/// A client or learner that has ended without being asked to.
pub struct Departure {
    pub role: HostedRole,
    pub outcome: Result<End, ReactorError>,
}

/// Who and where the learner is at present.
pub struct LearnerIdentity<'a> {
    /// It has another one in each cluster.
    pub incarnation: u64,
    pub address: Option<SocketAddr>,
    pub conf: &'a Conf,
}

impl Reactor {
    /// See [`crate::status::pulse::PulseSlot::attach`].
    pub fn attach_pulse(&self, pulse: &Arc<SharedPulse>) {
        self.event_loop.pulse.attach(pulse);
    }

    /// Starts what `make` returns as the node's client or learner, in the cluster of `conf`.
    pub fn add(
        &mut self,
        conf: &Conf,
        role: Role,
        make: impl FnOnce(Setup) -> HostedRole,
    ) -> Result<(), StartError> {
        assert!(self.cluster_of(role).is_none(), "a node has each role once");
        if let Some(cluster) = self.clusters.iter_mut().rfind(|cluster| cluster.is_of(conf)) {
            return cluster.add(&self.event_loop, (role, self.guest_id), make);
        }
        let mut cluster = self.new_cluster(conf)?;
        cluster.add(&self.event_loop, (role, self.guest_id), make)?;
        self.clusters.push(cluster);
        Ok(())
    }

    /// Ends the client or the learner in order.
    pub fn remove(&mut self, role: Role) -> Option<HostedRole> {
        let at = self.cluster_of(role)?;
        let removed = self.remove_from(at, role);
        if self.clusters[at].is_empty() {
            self.clusters.remove(at);
        }
        removed
    }

    /// Ends the learner in order. `lent`: the role, if the application had taken it.
    pub fn remove_learner(&mut self, lent: Option<Box<Learner>>) {
        if let Some(place) = self.learner_place().filter(|_| lent.is_some()) {
            *place = lent;
        }
        self.remove(Role::Learner);
    }

    #[inline]
    pub fn take_departure(&mut self) -> Option<Departure> {
        self.departures.pop()
    }

    #[inline]
    pub fn client(&self) -> Option<&Client> {
        self.clusters.iter().find_map(|cluster| cluster.node.client())
    }

    /// Follow it with [`Reactor::request_turn`] if there is something to send.
    #[inline]
    pub fn client_mut(&mut self) -> Option<&mut Client> {
        self.clusters.iter_mut().find_map(|cluster| cluster.node.client_mut())
    }

    #[inline]
    pub fn request_turn(&mut self, role: Role) {
        self.clusters.iter_mut().for_each(|cluster| cluster.node.request_turn(role));
    }

    /// The learner, unless the application has taken it.
    pub fn learner(&self) -> Option<&Learner> {
        let role = self.clusters.iter().find_map(|cluster| cluster.node.role(Role::Learner))?;
        if let HostedRole::Learner(learner) = role { learner.as_deref() } else { None }
    }

    #[inline]
    pub fn learner_mut(&mut self) -> Option<&mut Learner> {
        self.learner_place()?.as_deref_mut()
    }

    /// A learner at the end of its log waits for [`Reactor::resume_learner`].
    #[inline]
    pub fn has_learner_stopped(&self) -> bool {
        self.stop_of(Role::Learner).is_some()
    }

    /// The learner takes no turn until [`Reactor::return_learner`].
    #[inline]
    pub fn take_learner(&mut self) -> Option<Box<Learner>> {
        self.learner_place()?.take()
    }

    /// The application has consumed and cleared the learner's values.
    #[inline]
    pub fn return_learner(&mut self, learner: Box<Learner>) {
        if let Some(place) = self.learner_place() {
            *place = Some(learner);
        }
        self.resume_learner();
    }

    /// Moves a learner at the end of its log to the next cluster. The application has seen that end.
    #[inline]
    pub fn resume_learner(&mut self) {
        if self.stop_of(Role::Learner) == Some(Stop::Moved) {
            self.migrate(Role::Learner);
        }
    }

    #[inline]
    pub fn learner_identity(&self) -> Option<LearnerIdentity<'_>> {
        let sockets = self.clusters.iter().find_map(|cluster| cluster.sockets(Role::Learner))?;
        Some(LearnerIdentity {
            incarnation: sockets.me.incarnation,
            address: sockets.address(),
            conf: &sockets.conf,
        })
    }

    /// Notices a client or learner that has stopped.
    pub(super) fn review_guests(&mut self, now: Nanos) {
        for name in [Role::Client, Role::Learner] {
            match self.stop_of(name) {
                None if name == Role::Client => self.warn_if_stranded(now, name),
                None => {}
                Some(Stop::Moved) if name == Role::Learner => {}
                Some(Stop::Moved) => self.migrate(name),
                Some(stop) => {
                    if name == Role::Learner {
                        self.note_stop(stop);
                    }
                    let departure =
                        self.remove(name).map(|role| Departure { role, outcome: Ok(End::Role(stop)) });
                    self.departures.extend(departure);
                }
            }
        }
    }

    /// A client leaves a cluster only at the end of its log, which it cannot reach without a majority.
    fn warn_if_stranded(&mut self, now: Nanos, role: Role) {
        if self.clusters.len() > 1
            && let Some(at) = self.cluster_of(role).filter(|at| Some(*at) < self.current())
            && self.clusters[at].has_stalled(now)
        {
            log::error!(
                target: "paxos",
                "the order has migrated, but the cluster of {} does not answer; start this node with the \
                 new file",
                self.clusters[at].conf.path.display()
            );
        }
    }

    /// Moves a role to the cluster in which the order goes on.
    fn migrate(&mut self, name: Role) {
        let Some(cluster) = self.cluster_of(name).map(|at| &self.clusters[at]) else { return };
        let text = cluster.node.role(name).and_then(|role| role.process()?.successor()).unwrap_or_default();
        self.move_guest(name, successor_of(&cluster.conf, text).map_err(StartError::from));
    }

    pub(super) fn move_guest(&mut self, name: Role, successor: Result<Conf, StartError>) {
        let Some(conf) = self.cluster_of(name).map(|at| self.clusters[at].conf.clone()) else { return };
        let mut moving = self.remove(name);
        let added = successor.and_then(|successor| {
            self.add(&successor, name, |setup| {
                let mut role = moving.take().expect("it was running");
                role.process_mut().expect("it is here").go_over(setup);
                role
            })
        });
        if let (Err(cause), Some(role)) = (added, moving) {
            let outcome = Err(ReactorError::Successor { path: conf.path, cause });
            self.departures.push(Departure { role, outcome });
        } else if let Some((at, (_, stats))) = self.cluster_of(name).zip(self.final_stats[index(name)]) {
            // The counts belong to the process, but drops to its sockets.
            self.clusters[at].sockets_mut(name).stats = Stats { drops: 0, ..stats };
        }
    }

    pub(super) fn cluster_of(&self, role: Role) -> Option<usize> {
        self.clusters.iter().position(|cluster| cluster.node.has(role))
    }

    #[inline]
    fn stop_of(&self, role: Role) -> Option<Stop> {
        self.clusters.iter().find_map(|cluster| cluster.node.driver(role))?.out.stopping()
    }

    #[inline]
    fn learner_place(&mut self) -> Option<&mut Option<Box<Learner>>> {
        self.clusters.iter_mut().find_map(|cluster| cluster.node.learner_mut())
    }
}
