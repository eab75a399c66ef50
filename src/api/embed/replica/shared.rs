//! What callers, the replica's thread and the reactor share.
//!
//! Locks nest in one order: applier, machine, hub, replies, callers, group. A turn holds the hub's lock, so it
//! only tries the first two.

use super::board::SharedBoard;
use super::machine_lock::MachineLock;
use super::mailbox::{Mailbox, Message};
use super::replies::ReplyQueue;
use super::signals::ReplicaSignals;
use crate::embed::calls::Callers;
use crate::embed::sync::{AtomicBool, Mutex};
use crate::embed::transfer::SharedSecrets;
use crate::embed::{Error, Failure, FailureKind};
use paxos_core::protocol::Nanos;
use paxos_engine::clock::Clock;
use paxos_engine::status::pulse::SharedPulse;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};

pub struct Shared {
    pub machine: MachineLock,
    pub replies: ReplyQueue,
    pub callers: Arc<Callers>,
    pub clock: Clock,
    pub failure: OnceLock<Failure>,
    /// The program has called `close`, which must not wait for a backlog of commands.
    pub is_closing: AtomicBool,
    /// The replica ends without a regular save.
    pub skips_last_save: AtomicBool,
    /// Why the last save failed, if it did.
    pub save_error: Mutex<Option<Error>>,
    pub mailbox: Mailbox,
    /// Tells other threads whether the replica's thread still takes turns.
    pub pulse: Arc<SharedPulse>,
    pub signals: ReplicaSignals,
    pub events: Arc<SharedBoard>,
    /// Those of state transfers.
    pub secrets: SharedSecrets,
}

impl Shared {
    #[inline]
    pub fn check_running(&self) -> Result<(), Error> {
        self.failure.get().map_or(Ok(()), |failure| Err(failure.clone().into_error()))
    }

    /// The replica's estimate of cluster time, for [`super::machine_lock::MachineState::look`].
    pub fn cluster_time(&self) -> Option<Nanos> {
        self.callers.lock().calls.cluster_time(&|| self.clock.now())
    }

    /// Has the replica's thread stop after the present command, save the state, and end.
    pub fn request_close(&self) {
        self.is_closing.store(true, Relaxed);
        self.mailbox.send(Message::Close);
    }

    /// Ends the replica for all callers. The first failure counts.
    pub fn fail(&self, failure: Failure) {
        end_pulse(&self.pulse, &failure);
        let error = self.failure.get_or_init(|| failure).clone().into_error();
        self.callers.fail(error.clone());
        self.events.fail(error);
        self.signals.ended();
    }
}

/// Tells watchers why the replica has ended. The first reason counts.
pub fn end_pulse(pulse: &SharedPulse, failure: &Failure) {
    let mut pulse = pulse.lock();
    match failure.kind() {
        _ if pulse.has_ended() => {}
        FailureKind::Closed => pulse.is_closed = true,
        _ => pulse.failure = Some(failure.to_string()),
    }
}
