//! The client and the learner of a node. They belong to the application, come and go, and follow
//! the order to other clusters.

use super::NodeReactor;
use crate::conf::Conf;
use crate::reactor::{End, ReactorError, successor_of};
use paxos_core::node::HostedRole;
use paxos_core::protocol::client::Client;
use paxos_core::protocol::learner::Learner;
use paxos_core::protocol::{Nanos, Setup, Stop};
use std::net::SocketAddr;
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

impl NodeReactor {
    /// Starts what `make` returns as the node's client or learner, in the cluster of `conf`.
    ///
    /// # Errors
    /// What the system has refused.
    pub fn add(
        &mut self,
        conf: &Conf,
        role: Role,
        make: impl FnOnce(Setup) -> HostedRole,
    ) -> Result<(), String> {
        assert!(self.site_of(role).is_none(), "a node has each role once");
        if let Some(site) = self.sites.iter_mut().rfind(|site| site.is_of(conf)) {
            return site.add(&self.event_loop, role, make);
        }
        let mut site = self.new_site(conf)?;
        site.add(&self.event_loop, role, make)?;
        self.sites.push(site);
        Ok(())
    }

    /// Ends the client or the learner in order.
    pub fn remove(&mut self, role: Role) -> Option<HostedRole> {
        let at = self.site_of(role)?;
        let removed = self.sites[at].remove(&mut self.event_loop, role);
        if self.sites[at].is_empty() {
            self.sites.remove(at);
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

    pub fn take_departure(&mut self) -> Option<Departure> {
        self.departures.pop()
    }

    pub fn client(&self) -> Option<&Client> {
        self.sites.iter().find_map(|site| site.node.client())
    }

    /// Follow it with [`NodeReactor::request_turn`] if there is something to send.
    pub fn client_mut(&mut self) -> Option<&mut Client> {
        self.sites.iter_mut().find_map(|site| site.node.client_mut())
    }

    pub fn request_turn(&mut self, role: Role) {
        self.sites.iter_mut().for_each(|site| site.node.request_turn(role));
    }

    /// The learner, unless the application has taken it.
    pub fn learner_mut(&mut self) -> Option<&mut Learner> {
        self.learner_place()?.as_deref_mut()
    }

    /// A learner at the end of its log goes over to the next cluster when it is returned, so that the
    /// application has seen that end.
    pub fn has_learner_stopped(&self) -> bool {
        self.stop_of(Role::Learner).is_some()
    }

    /// The learner takes no turn until [`NodeReactor::return_learner`].
    pub fn take_learner(&mut self) -> Option<Box<Learner>> {
        self.learner_place()?.take()
    }

    /// The application has consumed and cleared the learner's values.
    pub fn return_learner(&mut self, learner: Box<Learner>) {
        if let Some(place) = self.learner_place() {
            *place = Some(learner);
        }
        self.request_turn(Role::Learner);
        if self.stop_of(Role::Learner) == Some(Stop::Moved) {
            self.go_over(Role::Learner);
        }
    }

    pub fn learner_identity(&self) -> Option<LearnerIdentity<'_>> {
        let station = self.sites.iter().find_map(|site| site.station(Role::Learner))?;
        Some(LearnerIdentity {
            incarnation: station.me.incarnation,
            address: station.address(),
            conf: &station.conf,
        })
    }

    /// Notices a client or learner that has stopped.
    pub(super) fn review_guests(&mut self, now: Nanos) {
        for name in [Role::Client, Role::Learner] {
            match self.stop_of(name) {
                None => self.warn_if_stranded(now, name),
                Some(Stop::Moved) if name == Role::Learner => {}
                Some(Stop::Moved) => self.go_over(name),
                Some(stop) => {
                    let departure =
                        self.remove(name).map(|role| Departure { role, outcome: Ok(End::Role(stop)) });
                    self.departures.extend(departure);
                }
            }
        }
    }

    /// A role leaves a cluster only at the end of its log, which it cannot reach without a majority.
    fn warn_if_stranded(&mut self, now: Nanos, role: Role) {
        if self.sites.len() > 1
            && let Some(at) = self.site_of(role).filter(|at| Some(*at) < self.current())
            && self.sites[at].has_stalled(now)
        {
            log::error!(
                target: "paxos",
                "the order has moved on, and the cluster of {} does not answer; start this node with the new file",
                self.sites[at].conf.path.display()
            );
        }
    }

    /// Moves a role to the cluster in which the order goes on.
    fn go_over(&mut self, name: Role) {
        let Some(conf) = self.site_of(name).map(|at| self.sites[at].conf.clone()) else { return };
        let mut moving = self.remove(name);
        let text = moving.as_ref().and_then(|role| role.process()?.successor()).unwrap_or_default();
        let added = successor_of(&conf, text).and_then(|successor| {
            self.add(&successor, name, |setup| {
                let mut role = moving.take().expect("it had a seat");
                role.process_mut().expect("it is here").go_over(setup);
                role
            })
        });
        if let (Err(sentence), Some(role)) = (added, moving) {
            self.departures.push(Departure {
                role,
                outcome: Err(ReactorError::Successor { path: conf.path, sentence }),
            });
        }
    }

    fn site_of(&self, role: Role) -> Option<usize> {
        self.sites.iter().position(|site| site.node.has(role))
    }

    fn stop_of(&self, role: Role) -> Option<Stop> {
        self.sites.iter().find_map(|site| site.node.driver(role))?.out.stopping()
    }

    fn learner_place(&mut self) -> Option<&mut Option<Box<Learner>>> {
        self.sites.iter_mut().find_map(|site| site.node.learner_mut())
    }
}
