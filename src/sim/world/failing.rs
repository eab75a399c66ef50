//! What the host of a replica and its operator do about [failing commands](crate::service::failing).

use super::World;
use super::replica::ReplicaHost;
use super::service::CONSUMER;
use crate::check::Checked;
use crate::failure::Failure;
use crate::script::Failing;
use crate::service::failing::{Conduct, Flaw, REFUSED};
use crate::service::model::State;
use crate::service::subject::{Image, written};
use paxos_core::limits::MS;
use paxos_core::protocol::Nanos;
use paxos_core::protocol::safety::value_list::{Position, ValueOrigin};
use paxos_replica::{FailedStep, Halt, Status};
use std::collections::{BTreeMap, VecDeque};

/// A stop takes half a minute, and a timer that has failed fires again after a minute.
const DELAY_MAX: Nanos = 130_000 * MS;

/// The releases of a service whose commands may fail.
#[derive(Default)]
pub(crate) struct Releases {
    /// The release with which the operator restarts a replica that has stopped. `None`: nothing fails.
    pub fix: Option<Conduct>,
    /// By replica, the release of its next start, unless that is the unfixed one.
    deployed: BTreeMap<u16, Conduct>,
    /// Nothing is wrong but the commands, so no replica may stop.
    must_go_on: bool,
}

/// What one run of a replica has to do with failures.
#[derive(Default)]
pub(super) struct FailureRecord {
    /// The states after the values that it has read, and not applied.
    pub unapplied: VecDeque<State>,
    /// The copy of the state from which it undoes a value.
    copy: Vec<u8>,
    /// The state machine holds a part of a value.
    is_partial: bool,
    /// It has undone a value, and has not applied that again.
    pub is_undone: bool,
    /// The most values that a local read could have seen.
    shown: usize,
}

impl FailureRecord {
    /// Another state takes the place of the present one.
    pub fn replace_state(&mut self) {
        *self = FailureRecord::default();
    }
}

impl Releases {
    pub fn conduct_of(&self, id: u16) -> Conduct {
        self.fix.map_or(Conduct::default(), |_| self.deployed.get(&id).copied().unwrap_or(Conduct::Unfixed))
    }

    /// How much longer than usual the replicas may take to answer, or to come to rest.
    pub fn delay(&self) -> Nanos {
        if self.fix.is_some() && !self.must_go_on { DELAY_MAX } else { 0 }
    }
}

impl World {
    pub(crate) fn let_fail(&mut self, sentence: Failing) -> Checked {
        let (service, refuse) = (&mut self.service, |text: &str| Err(Failure::Script(text.into())));
        match (sentence, service.releases.fix) {
            (Failing::Begin(_), _) if service.replicas > 0 => {
                return refuse("that comes before the replicas");
            }
            (Failing::Begin(fix), _) => {
                (service.releases.fix, service.evolution.is_typed) = (Some(fix), true)
            }
            (_, None) => return refuse("`commands may fail` must come first"),
            (Failing::Deploy(who, conduct), Some(fix)) => {
                let ids = (1..CONSUMER).filter(|id| who.id.is_none_or(|own| own == *id));
                service.releases.deployed.extend(ids.map(|id| (id, conduct.unwrap_or(fix))));
            }
            (Failing::Values(count), _) => service.model.flawed_values = count,
            (Failing::MustGoOn(must), _) => service.releases.must_go_on = must,
            (Failing::ExpectVoids(count), _) => {
                let voids = service.model.ledger.count_voids() as u64;
                if voids != count {
                    let (expectation, text) = (format!("{count} void steps"), format!("there are {voids}"));
                    return Err(Failure::Unmet { expectation, text });
                }
            }
        }
        Ok(())
    }

    /// The flaw of one among calls that are mostly sound.
    pub(super) fn draw_flaw(&mut self) -> Flaw {
        let flaws = [Flaw::None, Flaw::Late, Flaw::Harmless, Flaw::Bad, Flaw::Delicate, Flaw::BadTimers];
        flaws[self.chance.weighted(&[10, 2, 1, 3, 2, 2])]
    }

    /// Call this before each value. The library drops its copy after some work, and for each save.
    pub(super) fn renew_copy(&mut self, replica: &mut ReplicaHost) {
        if self.service.releases.fix.is_none() {
            return;
        }
        if self.chance.once_in(16) {
            replica.live.0.steps.end_journal();
        }
        // Its alert would outlast every run, so only half of the replicas heed it.
        let Status { saved, agreement, .. } = replica.calls.status();
        let needs_copy = replica.id % 2 == 1 || saved.is_none() || agreement == wire::Agreement::Disputed;
        if replica.core.wants_copy()
            && replica.live.0.lacks_journal()
            && (needs_copy || self.chance.once_in(8))
        {
            replica.failures.copy = written(replica.live.snapshot());
            replica.live.begin_journal();
        }
    }

    /// Returns whether the host should apply the value again at once.
    pub(super) fn handle_panic(
        &mut self,
        replica: &mut ReplicaHost,
        local: Nanos,
        origin: &ValueOrigin,
        value: &[u8],
    ) -> bool {
        assert!(replica.live.0.may_void(), "only typed commands and timers fail");
        let (flaw, step) = (replica.live.command_flaw(), FailedStep { origin, value, reply: REFUSED.into() });
        replica.failures.is_partial = true;
        replica.calls.throttle();
        if flaw == Some(Flaw::Late) {
            self.note("command rejected late", (replica.id, origin.position));
            let is_undone = replica.live.0.steps.has_journal() && self.restore_copy(replica);
            replica.core.rejected(local, step, is_undone, &mut replica.live.0.steps);
            return is_undone;
        }
        self.note("step failed", (replica.id, origin.position, replica.live.0.callback()));
        replica.core.failed(local, step, &replica.live.0.steps);
        if flaw == Some(Flaw::Harmless) && replica.live.0.may_step_back() {
            replica.live.0.step_back();
            self.note_undone(replica, "step taken back");
            replica.core.undone(true);
        }
        false
    }

    pub(super) fn undo(&mut self, replica: &mut ReplicaHost) {
        let is_undone = self.restore_copy(replica);
        replica.core.undone(is_undone);
    }

    /// Returns whether that has worked. The undo of a state that cannot be encoded fails.
    fn restore_copy(&mut self, replica: &mut ReplicaHost) -> bool {
        let is_undone = self.service.releases.must_go_on || !self.chance.once_in(16);
        if is_undone {
            replica.live.undo(&replica.failures.copy);
            self.note_undone(replica, "step undone");
        }
        is_undone
    }

    fn note_undone(&mut self, replica: &mut ReplicaHost, event: &'static str) {
        (replica.failures.is_partial, replica.failures.is_undone) = (false, true);
        self.service.model.check_undone(&mut replica.live, replica.state);
        self.note(event, replica.id);
    }

    pub(super) fn reload(&mut self, replica: &mut ReplicaHost, local: Nanos) {
        let (stored, image): (_, Image) = self.service.disks[&replica.id].load(&mut replica.store);
        if stored.last.is_none() {
            return self.halt(replica, Position::START, Halt::Stranded);
        }
        self.service.model.restore(&mut replica.live, &image, "a replica that has reloaded");
        replica.failures = FailureRecord { shown: replica.failures.shown, ..FailureRecord::default() };
        replica.state = image.state;
        replica.events.restore(&replica.live, true);
        replica.core.reloaded(local, stored, replica.live.0.needs());
        self.note("snapshot reloaded", (replica.id, image.state));
    }

    /// Its operator starts the replica with the fix, and empties a directory that holds a void step. In the calm
    /// episode a restart must do, because mixed releases would stop further replicas.
    pub(super) fn halt(&mut self, replica: &mut ReplicaHost, position: Position, reason: Halt) {
        let releases = &mut self.service.releases;
        let lacks_snapshot = replica.has_failed_to_save && replica.calls.status().saved.is_none();
        assert!(
            !releases.must_go_on || reason == Halt::Stranded && lacks_snapshot,
            "replica {} stops at {position}: {reason:?}",
            replica.id
        );
        if !releases.must_go_on {
            releases.deployed.insert(replica.id, releases.fix.expect("a step has failed"));
        }
        (replica.closes_with, replica.restarts, replica.is_discarded) =
            (Some(0), true, reason == Halt::Saved);
        replica.core.abandon();
        self.count("replica halted");
        let event = match reason {
            Halt::Objection { .. } => "halted by an objection",
            Halt::MissingVote { .. } => "halted for a vote",
            Halt::Replayed => "halted in a replay",
            Halt::Stranded => "halted without a way back",
            Halt::Saved => "halted with a void step saved",
        };
        self.note(event, (replica.id, position, reason));
    }

    /// A migration has gone on while a verdict was open, and no replica has kept the end of the old log. The operator
    /// starts this one beside the old cluster, which the simulator has stopped.
    pub(super) fn recover_old_log(&mut self, id: u16) {
        let (peers, gone) =
            (&self.services()[self.service_of(id)], self.service.model.count_before(self.cluster, 0));
        let mut running = self.running().filter_map(|(_, process)| process.replica.as_ref());
        let is_held = running
            .any(|peer| peers.contains(&peer.id) && peer.core.is_following() && peer.state.count >= gone);
        drop(running);
        let is_saved = peers.iter().any(|peer| self.fitting_state(*peer, gone).is_some());
        if self.service.releases.fix.is_some() && gone > 0 && !is_held && !is_saved {
            self.note("old log read again", id);
            self.supply_state(id);
        }
    }

    /// Call this whenever a local read could look at the state.
    pub(super) fn check_visible_state(&mut self, replica: &mut ReplicaHost) {
        if self.service.releases.fix.is_none()
            || replica.core.hides_state()
            || replica.state == State::GARBAGE
        {
            return;
        }
        let (id, count, record) = (replica.id, replica.state.count, &mut replica.failures);
        assert!(!record.is_partial, "replica {id} shows half a command");
        assert!(count >= record.shown, "replica {id} shows {count} values after {}", record.shown);
        record.shown = count;
        if replica.core.is_following() && !self.service.model.is_lost(&replica.state) {
            self.service.model.check_omissions(&replica.live, count, usize::MAX);
        }
    }

    /// Call this when the state is saved, offered or compared. It must depend on no later verdict.
    pub(super) fn check_final_state(&self, replica: &ReplicaHost) {
        let (id, count, record) = (replica.id, replica.state.count, &replica.failures);
        assert!(!record.is_partial, "replica {id} uses a state with half a command");
        assert!(!record.is_undone, "replica {id} uses a state with traces of an undone value");
        assert!(count >= record.shown, "replica {id} uses a rewound state");
        self.service.model.check_omissions(&replica.live, count, count);
    }
}
