//! What happens to services over the years: they share the order, get new code, and see the clocks step.
//!
//! The [probe](crate::service::probe) checks that a state keeps to its service and version (invariant 20). For
//! invariant 19 it checks that time never falls, and a run checks that time does not run away and that all
//! timers fire in the end.

use super::World;
use super::disputes::Disputes;
use crate::check::Checked;
use crate::failure::Failure;
use crate::script::Evolve;
use crate::service::subject::{Image, Live, Release};
use paxos_core::limits::MS;
use paxos_core::protocol::Nanos;
use paxos_replica::envelope::{Change, Envelope, ShapeNote};
use wire::{Role, ServiceName};

/// How much a rebase may add to cluster time, because readings take time.
const REBASE_ERROR: Nanos = 1000 * MS;

/// How far the second service has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Arrival {
    /// It starts together with the first.
    Punctual,
    /// Its replicas do not start yet.
    Absent,
    /// The acceptors keep no log for it yet.
    Unrecorded,
    Recorded,
}

pub(crate) struct Evolution {
    /// Replicas take these names in turn.
    pub names: Vec<ServiceName>,
    /// The highest version of the state machines that start now, and of all that ever started.
    pub deployed: u32,
    pub newest: u32,
    /// `Some`: state machines that start now behave differently, without a version. This many values belong
    /// to the former behaviour.
    pub former_until: Option<usize>,
    /// Releases with a new version change their new field before the upgrade.
    pub changes_fields_early: bool,
    /// See [`crate::service::typed`].
    pub is_typed: bool,
    pub has_digests: bool,
    /// A replica without a digest has crashed during a deploy, so changed code may have applied former commands.
    pub may_rewrite: bool,
    pub disputes: Disputes,
    pub arrival: Arrival,
    pub may_step: bool,
    /// How far all wall clocks are ahead.
    pub clock_error: i64,
    /// When the clocks have last stepped.
    pub stepped_at: Option<Nanos>,
    /// How far cluster time may be ahead of the true time after all steps so far.
    lead: Nanos,
}

impl Default for Evolution {
    fn default() -> Evolution {
        Evolution {
            names: vec![ServiceName::NONE],
            deployed: 1,
            newest: 1,
            former_until: None,
            changes_fields_early: false,
            is_typed: false,
            has_digests: true,
            may_rewrite: false,
            disputes: Disputes::default(),
            arrival: Arrival::Punctual,
            may_step: false,
            stepped_at: None,
            clock_error: 0,
            lead: 0,
        }
    }
}

impl World {
    pub(crate) fn evolve(&mut self, sentence: Evolve) -> Checked {
        let (evolution, has_begun) = (&mut self.service.evolution, self.service.replicas > 0);
        match sentence {
            Evolve::TwoServices
            | Evolve::TypedServices
            | Evolve::NoDigests
            | Evolve::LateService
            | Evolve::ClocksMayStep
                if has_begun =>
            {
                return Err(Failure::Script("that comes before the replicas".into()));
            }
            Evolve::TwoServices => {
                evolution.names =
                    [self.chance.pick(&["", "a"]), "b"].map(|name| name.parse().unwrap_or_default()).into();
            }
            Evolve::TypedServices => evolution.is_typed = true,
            Evolve::NoDigests => evolution.has_digests = false,
            Evolve::LateService if evolution.is_typed && evolution.names.len() == 2 => {
                evolution.arrival = Arrival::Absent;
            }
            Evolve::LateService => return Err(Failure::Script("that needs two typed services".into())),
            Evolve::ServiceArrives if evolution.arrival == Arrival::Absent => {
                evolution.arrival = Arrival::Unrecorded;
                for id in (2..=self.service.replicas).step_by(2) {
                    self.start(Role::Learner, id, None)?;
                }
            }
            Evolve::ServiceArrives => return Err(Failure::Script("no service is absent".into())),
            Evolve::ClocksMayStep => evolution.may_step = true,
            Evolve::ClocksStep(_) if !evolution.may_step => {
                return Err(Failure::Script("`clocks may step` must come first".into()));
            }
            Evolve::ClocksStep(error) => {
                let forward = error - core::mem::replace(&mut evolution.clock_error, error);
                evolution.lead += forward.max(0) as Nanos + REBASE_ERROR;
                evolution.stepped_at = Some(self.now);
                self.count("clocks stepped");
            }
            Evolve::Deploy(version) => {
                (evolution.deployed, evolution.newest) = (version, evolution.newest.max(version));
            }
            Evolve::BehaviourChanges => evolution.former_until = Some(self.service.model.len()),
            Evolve::BehaviourReturns => self.end_changed_behaviour(),
            Evolve::FieldsChangeEarly => evolution.changes_fields_early = true,
            Evolve::Drift(id, amount) => {
                evolution.may_rewrite = true;
                evolution.disputes.plan_drift(self.service.model.len() + 1, id, amount);
            }
            Evolve::Repair => evolution.disputes.plan_repair(self.service.model.len() + 1),
            Evolve::Upgrade(who) => {
                for start in self.replica_hosts(who) {
                    let replica = self.replica_mut(start).expect("it hosts one");
                    replica.upgrade = Some(replica.live.highest_version());
                    self.wake(start, self.now);
                }
            }
        }
        Ok(())
    }

    /// The index of the service to which a replica belongs.
    pub(crate) fn service_of(&self, id: u16) -> usize {
        usize::from(id - 1) % self.service.evolution.names.len()
    }

    /// How far the service of this replica has come.
    pub(super) fn arrival_of(&self, id: u16) -> Arrival {
        if self.service_of(id) == 0 { Arrival::Punctual } else { self.service.evolution.arrival }
    }

    pub(super) fn is_absent(&self, replica: u16) -> bool {
        self.arrival_of(replica) == Arrival::Absent
    }

    /// The ids of the replicas of each service.
    pub(crate) fn services(&self) -> Vec<Vec<u16>> {
        let of = |service| (1..=self.service.replicas).filter(|id| self.service_of(*id) == service).collect();
        (0..self.service.evolution.names.len()).map(of).filter(|ids: &Vec<u16>| !ids.is_empty()).collect()
    }

    /// The code of a replica with this highest version.
    pub(super) fn release_of(&self, id: u16, highest: u32) -> Release {
        let service = self.service_of(id);
        Release {
            service,
            name: self.service.evolution.names[service],
            highest,
            is_typed: self.service.evolution.is_typed,
            conduct: self.service.releases.conduct_of(id),
            is_late: self.arrival_of(id) != Arrival::Punctual,
        }
    }

    /// Starts a replica's state machine with what is on its disk. If the deployed code refuses that, the
    /// operator deploys the newest.
    pub(super) fn start_machine(&mut self, id: u16, image: &Image, who: &str) -> Live {
        let Evolution { deployed, newest, .. } = self.service.evolution;
        let has_records = self.service.disks[&id].has_records;
        match self.service.model.start(self.release_of(id, deployed), image, has_records, who) {
            Ok(live) => live,
            Err(refusal) => {
                assert!(
                    deployed < newest,
                    "`restore` refuses the snapshot after {} commands: {refusal}",
                    image.state.count
                );
                self.note("rollback refused", (id, refusal));
                self.service.evolution.deployed = newest;
                self.start_machine(id, image, who)
            }
        }
    }

    /// The time of day before which no timer of a command that is made now may start.
    pub(super) fn earliest_time(&self) -> Nanos {
        if self.service.evolution.may_step { 0 } else { self.true_time() }
    }

    /// Looks at an envelope that a replica applies.
    pub(super) fn check_stamp(&mut self, envelope: &Envelope<'_>) {
        // A replica runs on with its own clock between two readings.
        let latest = Some(self.true_time() + self.service.evolution.lead);
        assert!(
            self.conditions.drift > 0 || envelope.time <= latest,
            "cluster time is ahead of the true time"
        );
        self.count(match envelope.context.and_then(|context| context.change) {
            Some(Change::Rebase { .. }) => "rebase",
            Some(Change::Upgrade { .. }) => "version switched",
            Some(Change::Begin { .. }) => "service began late",
            None if matches!(envelope.note, Some(ShapeNote::Declares(_))) => "shape declared",
            None if envelope.tick.is_some() => "tick",
            None => "envelope",
        });
    }
}
