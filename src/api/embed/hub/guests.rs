//! What a hub knows of the handles of its client and its learner, and how it wakes them.

use super::{Hub, HubState};
use crate::embed::Failure;
use paxos_core::node::HostedRole;
use paxos_core::protocol::client::{Client, ClientProgress};
use paxos_core::protocol::learner::Learner;
use paxos_core::protocol::safety::value_list::ValueCursor;
use paxos_engine::poller::Events;
use paxos_engine::reactor::{Departure, End, Reactor, ReactorError};
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use std::task::Waker;
use wire::Role;

/// A replica's part of each turn.
pub trait TurnHook: Send + Sync {
    /// Runs under the hub's lock, before and after the roles act. `learner` is there if a node runs it.
    fn serve(&self, reactor: &mut Reactor, learner: Option<&mut LearnerSlot>, wakers: &mut Vec<Waker>);
}

#[derive(Default)]
pub struct ClientSlot {
    /// The handle has it too, because it may outlive the slot.
    pub end: Arc<OnceLock<ClientEnd>>,
    /// Nothing more will be submitted.
    pub is_finishing: bool,
    /// Each thread that waits for a change has a clone. Waking nobody would cost a system call, too.
    pub sleepers: Arc<()>,
    /// The replica that the client belongs to.
    pub hook: Option<Arc<dyn TurnHook>>,
    /// Who waits for which value.
    pub wakers: BTreeMap<u64, Vec<Waker>>,
    /// How often the client had migrated, and how many entries were decided, when the waiters last heard.
    told: (u32, u64),
}

/// How a client stood when it ended.
pub struct ClientEnd {
    pub failure: Failure,
    pub progress: ClientProgress,
    pub former: Option<u64>,
}

pub struct LearnerSlot {
    /// Woken when the handle should take the learner. It runs under the hub's lock.
    bell: Waker,
    /// The log, the instance and the read up to which the handle has seen the learner. `None`: the handle
    /// has it now, or was notified.
    seen: Option<(u32, u64, u64)>,
    feeds_replica: bool,
    pub failure: Option<Failure>,
    /// The learner that has ended, with its last values.
    pub remains: Option<Box<Learner>>,
}

impl LearnerSlot {
    pub fn new(bell: Waker) -> LearnerSlot {
        LearnerSlot { bell, seen: None, feeds_replica: false, failure: None, remains: None }
    }

    /// The first failure counts.
    pub fn end(&mut self, failure: Failure) {
        self.failure.get_or_insert(failure);
        self.ring();
    }

    /// Whether the handle waits, and the learner has something for it.
    pub fn has_news(&self, reactor: &mut Reactor) -> bool {
        let Some(seen) = self.seen else { return false };
        let has_stopped = reactor.has_learner_stopped();
        reactor.learner_mut().is_some_and(|learner| {
            has_stopped
                || seen != LearnerSlot::progress(learner)
                || learner.values().0.has_next(&ValueCursor::default())
                || self.feeds_replica && !learner.link().readings.is_empty() // their age counts as an error of the clock
        })
    }

    /// Whether the handle has consumed all that the learner has delivered, and waits for more.
    pub fn has_seen_all(&self, reactor: &mut Reactor) -> bool {
        self.seen.is_some() && !self.has_news(reactor)
    }

    /// Somebody else has dealt with the news.
    pub fn skip_news(&mut self, reactor: &mut Reactor) {
        self.seen = reactor.learner_mut().map(|learner| LearnerSlot::progress(learner));
    }

    /// The handle will look by itself, so news need not wake it.
    pub fn mute(&mut self) {
        self.seen = None;
    }

    fn progress(learner: &Learner) -> (u32, u64, u64) {
        // The reads of a replica are completed within the turn.
        let reads = if learner.feeds_replica() { 0 } else { learner.confirmed_reads() };
        (learner.log_id(), learner.delivered_until(), reads)
    }

    fn ring(&mut self) {
        self.seen = None;
        self.bell.wake_by_ref();
    }
}

impl HubState {
    /// The handle has consumed the learner's values, and wants to hear of the next ones.
    pub fn return_learner(&mut self, learner: Box<Learner>) {
        let slot = self.learner.as_mut().expect("the handle has a slot");
        slot.seen = Some(LearnerSlot::progress(&learner));
        slot.feeds_replica = self.client.as_ref().is_some_and(|client| client.hook.is_some());
        match &mut self.reactor {
            Ok(reactor) if slot.failure.is_none() => reactor.return_learner(learner),
            _ => {
                slot.remains = Some(learner);
                slot.ring();
            }
        }
    }

    /// Returns the learner, and why it has ended if it has.
    pub fn lend_learner(&mut self) -> (Option<Box<Learner>>, Option<Failure>) {
        let slot = self.learner.as_mut().expect("the handle has a slot");
        slot.mute();
        (slot.remains.take().or_else(|| self.reactor.as_mut().ok()?.take_learner()), slot.failure.clone())
    }

    /// The handle is dropped. `learner`: the role, if the handle had it.
    pub fn end_learner(&mut self, learner: Option<Box<Learner>>) {
        self.learner = None;
        if let Ok(reactor) = &mut self.reactor {
            reactor.remove_learner(learner);
        }
    }

    /// Takes a turn of the reactor, in which the handles have their say.
    pub(super) fn turn(&mut self, events: &Events) -> Result<Option<End>, ReactorError> {
        let HubState { reactor: Ok(reactor), client, learner, wakers, .. } = self else { return Ok(None) };
        reactor.turn(events, |reactor| {
            reactor.wake_after(None);
            let Some(slot) = client else { return };
            if let Some(client) = reactor.client_mut().filter(|_| slot.is_finishing) {
                client.end();
            }
            let Some(hook) = &slot.hook else { return };
            hook.serve(reactor, learner.as_mut(), wakers);
        })
    }
}

impl ClientSlot {
    fn has_sleepers(&self) -> bool {
        Arc::strong_count(&self.sleepers) > 1
    }
}

impl Hub {
    /// Wakes the handles for which a turn has brought news.
    pub(super) fn tell_guests(&self, state: &mut HubState) {
        while let Some(Departure { role, outcome }) =
            state.reactor.as_mut().ok().and_then(|reactor| reactor.take_departure())
        {
            match (role, &mut state.learner) {
                (HostedRole::Client(client), _) => {
                    self.note_end(state, Some(&client), Failure::of_end(outcome))
                }
                (HostedRole::Learner(learner), Some(slot)) => {
                    slot.remains = learner.or(slot.remains.take());
                    slot.end(Failure::of_end(outcome));
                }
                _ => {}
            }
        }
        let Ok(reactor) = &mut state.reactor else { return };
        self.signals.turned(reactor.is_leader(), &mut state.wakers);
        if let Some((slot, client)) = state.client.as_mut().zip(reactor.client()) {
            let progress = (client.moves(), client.decided_until()); // a migration renumbers the entries
            let is_news = std::mem::replace(&mut slot.told, progress) != progress;
            if is_news && slot.has_sleepers() {
                self.decided.notify_all();
                if client.has_much_room() {
                    self.has_room.notify_all();
                }
            }
            while let Some(first) =
                slot.wakers.first_entry().filter(|first| *first.key() <= client.progress().decided)
            {
                state.wakers.extend(first.remove());
            }
        }
        if let Some(slot) = state.learner.as_mut().filter(|slot| slot.has_news(reactor)) {
            slot.ring();
        }
    }

    /// Ends the client at once, unless it has ended.
    pub fn end_client(&self, state: &mut HubState, failure: Failure) {
        let removed = state.reactor.as_mut().ok().and_then(|reactor| reactor.remove(Role::Client));
        let client = if let Some(HostedRole::Client(client)) = &removed { Some(&**client) } else { None };
        self.note_end(state, client, failure);
    }

    fn note_end(&self, state: &mut HubState, client: Option<&Client>, failure: Failure) {
        let Some(slot) = state.client.take() else { return };
        // Without the role, nothing may count as decided.
        let unknown = ClientProgress { offered: u64::MAX, decided: 0 };
        let (progress, former) = (client.map_or(unknown, Client::progress), client.and_then(Client::former));
        slot.end.get_or_init(|| ClientEnd { failure, progress, former });
        state.wakers.extend(slot.wakers.into_values().flatten());
        self.decided.notify_all();
        self.has_room.notify_all();
    }
}
