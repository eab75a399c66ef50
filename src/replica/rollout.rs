//! When a replica may switch its service to another version.
//!
//! Replicas tell each other once a second which versions they can apply. A switch waits until all that run
//! have the new one. That is a courtesy: a replica that was not heard stops at the switch, and never diverges.
//! A typed service changes its recorded shape within a version by the same rule.

use super::envelope::Declaration;
use super::new_fields::FieldVerdict;
use super::peers::{PEER_LIFE, REPORT_INTERVAL};
use super::service::{ActiveShape, Identity, Needs, ShapeId};
use super::{Hold, Replica};
use crate::limits::MS;
use crate::protocol::Nanos;
use crate::protocol::learner::Learner;
use alloc::string::String;
use core::fmt;
use wire::ServiceName;

/// How long a request holds. So no switch begins long after its caller has given up.
const REQUEST_LIFE: Nanos = 500 * MS;

#[derive(Default)]
pub(super) struct Rollout {
    report_at: Nanos,
    /// The version to switch to, and until when.
    request: Option<(u32, Nanos)>,
}

/// What the log lacks of a typed service's shape. Calls wait unless it is settled.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum ShapeNeed {
    #[default]
    Settled,
    /// The replica does not know enough of the log or its peers yet.
    Undecided,
    /// A tick should declare the replica's own shape, or else that the shape is unknown.
    Due { declaration: Declaration, is_own: bool },
    /// A tick should let the service [begin](super::late_start).
    Begin,
    /// A tick should give the service its name.
    Name { service: ServiceName, outcomes: u64 },
}

/// Why a service does not switch to a version.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UpgradeRefusal {
    /// It has this later one.
    Past { active: u32 },
    /// The state machine of this replica lacks it.
    Own,
    /// That of this peer does.
    Peer { id: u16 },
    /// The state of this peer would differ afterwards, in these new fields.
    Fields { id: u16, names: String },
}

impl Rollout {
    /// Whether the peers should get a report now.
    pub(crate) fn is_report_due(&mut self, now: Nanos) -> bool {
        let is_due = now >= self.report_at;
        if is_due {
            self.report_at = now + REPORT_INTERVAL;
        }
        is_due
    }

    /// Whether the program asks for a switch.
    pub(crate) fn is_requested(&self, now: Nanos) -> bool {
        self.request.is_some_and(|(_, until)| now < until)
    }
}

impl Replica {
    /// Asks for a switch to this version, and returns whether it is applied. The host repeats the call every
    /// 100 ms until then. The replica should have caught up.
    ///
    /// # Errors
    /// When the switch cannot happen now.
    pub fn upgrade(&mut self, now: Nanos, version: u32) -> Result<bool, UpgradeRefusal> {
        self.rollout.request = None;
        let active = self.needs.version;
        if version < active {
            return Err(UpgradeRefusal::Past { active });
        }
        if version == active {
            // Only the new shape tells the next release what it may delete.
            return Ok(self.needs.described_version().is_some());
        }
        self.needs.identity.check_version(version).map_err(|_| UpgradeRefusal::Own)?;
        if let Some((_, peer)) = self.peers.running().find(|(_, peer)| !peer.versions.contains(&version)) {
            return Err(UpgradeRefusal::Peer { id: peer.sender.id });
        }
        // The types of a release describe its highest version.
        let is_highest = version == self.needs.identity.highest;
        match if is_highest { self.field_verdict(now) } else { FieldVerdict::Equal } {
            FieldVerdict::Differ { peer: id, bits } => {
                return Err(UpgradeRefusal::Fields { id, names: self.name_fields(bits) });
            }
            FieldVerdict::NeedsTrial => self.new_fields.ask_for_trial(now),
            FieldVerdict::Equal if self.peers.are_known() => {
                self.rollout.request = Some((version, now + REQUEST_LIFE));
            }
            FieldVerdict::Equal | FieldVerdict::Pending => {}
        }
        Ok(false)
    }

    pub(super) fn shape_need(&self, now: Nanos, learner: &Learner) -> ShapeNeed {
        let Needs { identity, version, contract: Some(ref contract), .. } = self.needs else {
            return ShapeNeed::Settled;
        };
        // The types of a release describe its highest version.
        let is_own = version == identity.highest;
        let shapes = || self.peers.running().filter_map(|(peer, _)| peer.shape);
        // Equal code may have other defaults on each host, so those must not hold new types back (invariant 33).
        let objects = |active: &ActiveShape, peer: ShapeId| match active.rules.has_recorded_types() {
            true => peer != contract.own_id,
            false => peer.types() != contract.own_id.types(),
        };
        let is_certain = match &contract.active {
            _ if self.has(Hold::OldLevel) || version < identity.lowest => return ShapeNeed::Settled,
            None => true,
            Some(active) if !is_own || active.hash == contract.own_hash => return ShapeNeed::Settled,
            Some(active) if active.shape.is_empty() => true,
            Some(active) if shapes().any(|peer| objects(active, peer)) => {
                return ShapeNeed::Settled;
            }
            Some(_) if self.peers.are_known() && self.field_verdict(now) != FieldVerdict::Equal => {
                return ShapeNeed::Settled;
            }
            Some(_) => self.knows_peers(learner),
        };
        if !is_certain || !learner.has_read_to_end() {
            return ShapeNeed::Undecided;
        }
        let declaration = Declaration { service: identity.name, version, replaces: contract.recorded_hash() };
        ShapeNeed::Due { declaration, is_own }
    }

    /// The version to which a tick should switch the service now.
    pub(super) fn due_upgrade(&self, now: Nanos) -> Option<u32> {
        // A state machine that lacks the first version has met no command yet, so its service is new.
        let Identity { lowest, .. } = self.needs.identity;
        let request = self.rollout.request.filter(|(_, until)| now < *until);
        Some(request.map_or(lowest, |(version, _)| version)).filter(|version| *version > self.needs.version)
    }
}

impl fmt::Display for UpgradeRefusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            UpgradeRefusal::Past { active } => {
                write!(f, "the service has version {active} already, and versions never go back")
            }
            UpgradeRefusal::Own => f.write_str("this state machine's `service_versions` lack it"),
            UpgradeRefusal::Peer { id } => write!(
                f,
                "replica {id} cannot apply it; restart that one with the new release, or stop it and wait {} s",
                PEER_LIFE / (1000 * MS) + 1
            ),
            UpgradeRefusal::Fields { id, names } => write!(
                f,
                "this replica and replica {id} would differ in the state's new {names}. Roll the release back, or \
                 deploy one whose `on_upgrade` sets each new field. Until the upgrade, `apply` must leave new fields \
                 alone"
            ),
        }
    }
}
