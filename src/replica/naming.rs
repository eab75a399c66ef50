//! What a replica does when its service has had another name.
//!
//! An unnamed service may take a name. Its replicas then release the saved positions of the unnamed service,
//! because that of a retired replica would hold the log for ever.
//!
//! The commands of a typed service are addressed to its name, so it takes one by a tick, and only while no
//! unnamed replica runs. Any other change of its name is refused.

use super::rollout::ShapeNeed;
use super::{Action, Replica};
use crate::limits::MS;
use crate::protocol::Nanos;
use crate::protocol::learner::Learner;
use wire::{Control, ServiceName};

/// How long no unnamed replica must be heard. Each reports once a second.
const SILENCE: Nanos = 3_000 * MS;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Naming {
    /// The log has not shown yet that this typed service keeps its name.
    Unconfirmed,
    /// This typed service wants to take a name. It is contested if an unnamed replica was heard.
    Awaited {
        is_contested: bool,
    },
    /// The service has taken a name, and the log has no position of this replica under that name.
    Taken,
    /// The log has had one since the instance `before`. No unnamed replica was heard after `since`.
    Recorded {
        before: u64,
        since: Nanos,
    },
    Settled,
}

impl Naming {
    pub(crate) fn hears(&mut self, now: Nanos, service: ServiceName) {
        match (self, service) {
            (Naming::Recorded { since, .. }, ServiceName::NONE) => *since = now,
            (Naming::Awaited { is_contested }, ServiceName::NONE) => *is_contested = true,
            _ => {}
        }
    }

    /// Meanwhile the replica saves nothing, and submits no command.
    pub(crate) fn is_open(self) -> bool {
        matches!(self, Naming::Unconfirmed | Naming::Awaited { .. })
    }
}

impl Replica {
    /// What calls wait for while the name is open.
    pub(super) fn name_need(&self) -> Option<ShapeNeed> {
        if self.naming == (Naming::Awaited { is_contested: false }) && self.peers.are_known() {
            return Some(ShapeNeed::Name {
                service: self.needs.identity.name,
                outcomes: self.needs.outcomes,
            });
        }
        self.naming.is_open().then_some(ShapeNeed::Undecided)
    }

    pub(super) fn settle_name(&mut self, now: Nanos, learner: &mut Learner) -> Option<Action> {
        if self.naming == Naming::Settled || !self.keeps_up(learner) {
            return None;
        }
        let (name, saved) = (self.needs.identity.name, &learner.sessions().saved);
        let own = saved.services().find(|service| saved.of(*service).any(|(id, _)| id == learner.id()));
        match self.naming {
            Naming::Unconfirmed if saved.of(name).next().is_some() => self.naming = Naming::Settled,
            Naming::Unconfirmed if learner.has_read_to_end() => {
                if let Some(former) = own.or(self.needs.has_taken_name.then_some(ServiceName::NONE)) {
                    self.abandon();
                    return Some(Action::RefuseName { former, own: name });
                }
                self.naming = Naming::Settled;
            }
            Naming::Awaited { .. } if !self.needs.awaits_name => {
                self.naming = Naming::Taken;
                self.saves.request();
            }
            Naming::Awaited { is_contested: true } if learner.has_read_to_end() => {
                self.abandon();
                return Some(Action::RefuseName { former: ServiceName::NONE, own: name });
            }
            Naming::Taken if own == Some(name) => {
                self.naming = Naming::Recorded { before: learner.delivered_until(), since: now };
            }
            // The entry is void if an unnamed replica has saved since. The last one to take the name succeeds.
            Naming::Recorded { before, since } if now - since >= SILENCE => {
                learner.request(Control::release(ServiceName::NONE, before));
                self.naming = Naming::Settled;
                return Some(Action::Turn);
            }
            _ => {}
        }
        None
    }
}
