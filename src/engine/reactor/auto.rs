//! The id `auto`: a client or learner draws its id, and draws again while the leader says that it is taken.

use super::{Departure, Reactor, ReactorError};
use crate::clock::random;
use crate::disk::files::Files;
use paxos_core::limits::AUTO_IDS;
use paxos_core::node::{HostedRole, Node};
use paxos_core::protocol::{Process, Stop};
use wire::Role;

/// Draws an id for a client or learner.
pub fn auto_id() -> u16 {
    AUTO_IDS.start + (random() % AUTO_IDS.len() as u64) as u16
}

impl Reactor {
    /// The next client or learner gets a drawn id, whichever id the other roles have.
    pub fn draw_guest_id(&mut self) {
        self.guest_id = auto_id();
    }

    /// Lets a client or learner whose drawn id is taken go on under another one.
    pub(super) fn review_ids(&mut self) {
        for role in [Role::Client, Role::Learner] {
            let is_refused = |node: &Node<Files>| {
                node.driver(role)
                    .is_some_and(|driver| matches!(driver.out.stopping(), Some(Stop::SameId { .. })))
                    && node.role(role).and_then(HostedRole::process).is_some_and(Process::may_change_id)
            };
            if self.clusters.iter().any(|cluster| is_refused(&cluster.node)) {
                self.change_id(role);
            }
        }
    }

    /// Starts the client or the learner again under another id, with all that it holds.
    fn change_id(&mut self, name: Role) {
        let Some(conf) = self.cluster_of(name).map(|at| self.clusters[at].conf.clone()) else { return };
        let mut stopped = self.remove(name);
        self.draw_guest_id();
        let added = self.add(&conf, name, |setup| {
            let mut role = stopped.take().expect("it was running");
            role.process_mut().expect("it is here").change_id(setup);
            role
        });
        if let (Err(cause), Some(role)) = (added, stopped) {
            let outcome = Err(ReactorError::from(std::io::Error::other(cause.to_string())));
            self.departures.push(Departure { role, outcome });
        }
    }
}
