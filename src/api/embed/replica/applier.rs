//! Applies commands and answers callers.
//!
//! The replica's thread does this. For a [non-blocking](StateMachine::is_nonblocking) state machine a
//! node's reactor does it too, which saves each call a wake-up. The reactor leaves everything unusual
//! to the thread.

use super::callers::CallerState;
use super::events::has_events;
use super::machine::MachineState;
use super::shared::Shared;
use super::worker::Event;
use super::{StateMachine, advice, callback};
use crate::embed::hub::Hub;
use crate::embed::{Failure, lock};
use paxos_core::protocol::Nanos;
use paxos_core::protocol::learner::Learner;
use paxos_core::protocol::safety::value_list::{ValueCursor, ValueOrigin};
use paxos_core::replica::calls::{Calls, ReplyBatch};
use paxos_core::replica::{Replica, Status};
use paxos_engine::reactor::Reactor;
use std::mem;
use std::ops::ControlFlow;
use std::panic::{self, AssertUnwindSafe};
use std::sync::atomic::Ordering::Relaxed;
use std::task::Waker;
use wire::level;

/// After applying this many bytes the reactor lets the replica's thread see whether a save is due.
const UNWATCHED_MAX: usize = 4 << 20;

pub struct Applier {
    pub core: Replica,
    id: u16,
    pub is_nonblocking: bool,
    /// Why a command was not applied. The replica's thread ends the replica then.
    pub failure: Option<Failure>,
    /// When that thread will look again by itself.
    pub wakes_at: Nanos,
    /// Bytes that were applied since it last looked.
    pub unwatched: usize,
    /// The status whose troubles were logged.
    logged: Status,
    reply: Vec<u8>,
    /// Those to this replica's own commands, until the callers are locked for all of them at once.
    replies: ReplyBatch,
    /// How many commands the last batch had and how long it took, until the callers are locked.
    measurement: Option<(u64, Nanos)>,
}

impl Applier {
    pub fn new(core: Replica, id: u16, is_nonblocking: bool) -> Applier {
        Applier {
            core,
            id,
            is_nonblocking,
            failure: None,
            wakes_at: 0,
            unwatched: 0,
            logged: Status::default(),
            reply: Vec::new(),
            replies: ReplyBatch::default(),
            measurement: None,
        }
    }

    /// Takes the learner's news if that needs no waiting. Returns false if the replica's thread must look.
    pub fn serve_in_reactor<M: StateMachine>(
        &mut self,
        shared: &Shared<M>,
        reactor: &mut Reactor,
        wakers: &mut Vec<Waker>,
    ) -> bool {
        if !self.is_nonblocking || !self.core.may_answer() || reactor.has_learner_stopped() {
            return false;
        }
        let (Some(learner), Some(mut state)) = (reactor.learner_mut(), shared.machine.try_lock()) else {
            return false;
        };
        if self.core.expects_slow_digest(learner) {
            return false;
        }
        if self.core.takes_values(learner) {
            self.apply((shared, None), learner, &mut state, wakers);
        }
        learner.clear_values();
        if !self.core.is_current(learner) {
            self.answer(shared, &mut shared.callers.lock(), wakers);
            return false;
        }
        self.core.observe(learner);
        let now = shared.clock.now();
        let briefing = self.core.brief(now, learner);
        let status = briefing.status;
        self.log_changes(status);
        let has_chore =
            learner.is_save_wanted() && !self.core.is_saving() || !learner.link().readings.is_empty();
        let (session, mut callers) = (*learner.session(self.id), shared.callers.lock());
        self.report(&mut callers.calls);
        let is_tick_sooner =
            callers.calls.brief(now, briefing, &session).is_some_and(|due| due < self.wakes_at);
        shared.signals.published(&status, wakers);
        if let Some(client) = reactor.client() {
            callers.calls.advance(&session, client);
        }
        self.answer(shared, &mut callers, wakers);
        !(callers.has_answers()
            || is_tick_sooner
            || has_chore
            || self.unwatched >= UNWATCHED_MAX
            || !self.core.may_answer())
    }

    /// Applies what the learner has delivered, and wakes the callers. The core must take the values.
    pub fn apply_in_thread<M: StateMachine>(
        &mut self,
        shared: &Shared<M>,
        node: Option<&Hub>,
        learner: &Learner,
    ) {
        let (mut state, mut wakers) = (shared.machine.lock(), Vec::new());
        self.apply((shared, node), learner, &mut state, &mut wakers);
        self.answer(shared, &mut shared.callers.lock(), &mut wakers);
        wakers.into_iter().for_each(Waker::wake);
    }

    /// Publishes the status, and what callers need to submit. Advances the reads. Returns when the
    /// next turn is due for a timer or a read.
    pub fn publish<M>(&mut self, shared: &Shared<M>, learner: &mut Learner) -> Option<Nanos> {
        let now = shared.clock.now();
        let briefing = self.core.brief(now, learner);
        let status = briefing.status;
        self.log_changes(status);
        let mut callers = shared.callers.lock();
        let tick = callers.calls.brief(now, briefing, learner.session(self.id));
        if self.core.is_current(learner) {
            callers.calls.complete_reads(now, learner);
        }
        let due = callers.calls.request_reads(learner).then_some(now).or(tick);
        drop(callers);
        let mut wakers = Vec::new();
        shared.signals.published(&status, &mut wakers);
        wakers.into_iter().for_each(Waker::wake);
        due
    }

    #[inline]
    fn log_changes(&mut self, status: Status) {
        advice::log_changes(self.id, mem::replace(&mut self.logged, status), status);
    }

    /// Gives callers all that is ready, and runs the closures of reads. Only the replica's thread may.
    pub fn answer_with_looks<M: StateMachine>(&mut self, shared: &Shared<M>) {
        let (mut state, mut wakers) = (shared.machine.lock(), Vec::new());
        self.answer_in_thread(shared);
        state.look(|| shared.cluster_time(), |machine| shared.callers.run_looks(machine, &mut wakers));
        wakers.into_iter().for_each(Waker::wake);
    }

    fn apply<M: StateMachine>(
        &mut self,
        (shared, node): (&Shared<M>, Option<&Hub>),
        learner: &Learner,
        state: &mut MachineState<M>,
        wakers: &mut Vec<Waker>,
    ) {
        let mut result = Ok(());
        if has_events(state.machine()) {
            state.service.keeps_events = learner.sessions().level >= level::SHAPES;
            state.service.tags_keys_from = learner.sessions().level_begins(level::SERVICES);
        }
        M::run_batch(&mut || result = self.apply_values((shared, node), learner, state));
        if has_events(state.machine()) {
            wakers.append(&mut shared.events.take_wakers());
        }
        state.is_whole &= result.is_ok();
        if let Some(failure) = result.err().or_else(|| shared.is_closing.load(Relaxed).then(Failure::closed))
        {
            self.answer(shared, &mut shared.callers.lock(), wakers); // the replies to earlier commands hold
            // The core stops at once, because the state may lack values that the learner has delivered.
            if state.is_whole {
                self.core.close()
            } else {
                self.core.abandon()
            }
            self.failure = Some(failure);
        }
    }

    fn apply_values<M: StateMachine>(
        &mut self,
        (shared, node): (&Shared<M>, Option<&Hub>),
        learner: &Learner,
        state: &mut MachineState<M>,
    ) -> Result<(), Failure> {
        let (values, held) = learner.values();
        if !values.has_next(&ValueCursor::default()) {
            return Ok(());
        }
        let (begun, mut commands) = (shared.clock.now(), 0);
        let end = values.try_for_each(held, |origin, bytes| {
            if shared.is_closing.load(Relaxed) {
                return ControlFlow::Break(Ok(()));
            }
            commands += 1;
            match self.apply_value((shared, node), state, origin, bytes) {
                Ok(()) => ControlFlow::Continue(()),
                failed => ControlFlow::Break(failed),
            }
        });
        end.break_value().transpose()?;
        self.measurement = (commands > 0).then(|| (commands, shared.clock.now() - begun));
        self.core.set_needs(state.service.needs());
        Ok(())
    }

    #[inline(always)] // so that the loop keeps its state in registers
    fn apply_value<M: StateMachine>(
        &mut self,
        (shared, node): (&Shared<M>, Option<&Hub>),
        state: &mut MachineState<M>,
        origin: &ValueOrigin,
        bytes: &[u8],
    ) -> Result<(), Failure> {
        self.reply.clear();
        let verdict =
            panic::catch_unwind(AssertUnwindSafe(|| state.service.apply(origin, bytes, &mut self.reply)))
                .map_err(|_| Failure::of_callback(state.service.callback(), origin.position))?
                .map_err(Failure::unsupported)?;
        if has_events(state.machine()) && mem::take(&mut state.service.has_new_events) {
            shared.events.publish(state.service.events());
        }
        self.core.applied(origin.position, bytes.len());
        self.unwatched += bytes.len() + size_of::<ValueOrigin>();
        if origin.client == self.id && self.is_nonblocking {
            self.replies.push(origin, verdict, &self.reply);
        } else if origin.client == self.id {
            // The next command may take long. Only the end of a lease is sure to bring a turn then, in which
            // the hub's thread finds the reply and runs its waker.
            if !M::has_callbacks() && self.core.may_answer() && node.is_some_and(Hub::is_leased) {
                lock(&shared.replies).push(origin, verdict, &self.reply);
            } else {
                self.replies.push(origin, verdict, &self.reply);
                self.answer_in_thread(shared);
            }
        }
        if self.core.wants_digest() {
            take_digest(&mut self.core, shared, state)?;
        }
        Ok(())
    }

    #[inline(never)]
    fn answer_in_thread<M>(&mut self, shared: &Shared<M>) {
        let mut wakers = Vec::new();
        self.answer(shared, &mut shared.callers.lock(), &mut wakers);
        wakers.into_iter().for_each(Waker::wake);
    }

    fn answer<M>(&mut self, shared: &Shared<M>, callers: &mut CallerState, wakers: &mut Vec<Waker>) {
        if !self.is_nonblocking {
            callers.calls.applied(&mut lock(&shared.replies));
        }
        self.report(&mut callers.calls);
        if self.core.may_answer() {
            callers.answer(wakers);
        }
    }

    /// Tells the calls what was applied since the last time.
    fn report(&mut self, calls: &mut Calls) {
        if let Some((commands, took)) = self.measurement.take() {
            calls.measure(commands, took);
        }
        calls.applied(&mut self.replies);
    }
}

/// Performs [`paxos_core::replica::Action::Digest`].
#[cold]
pub fn take_digest<M: StateMachine>(
    core: &mut Replica,
    shared: &Shared<M>,
    state: &mut MachineState<M>,
) -> Result<(), Failure> {
    let now = shared.clock.now();
    if !core.begin_digest(now, state.service.needs()) {
        return Ok(());
    }
    callback::run("digest", || match state.machine().digest_job() {
        Some(job) => {
            core.digest_deferred(now);
            shared.mailbox.send(Event::Copied(job));
        }
        None => core.digested(state.machine().digest()),
    })
}
