//! The replicated state: a program's state machine, with cluster time, timers and replies around it.
//!
//! Everything here is a function of the order alone. The library, the simulator and the test kit pass
//! each value through [`Service::apply`].

mod batches;
mod bookkeeping;
mod contract;
mod identity;
mod late_start;
mod present;
mod standalone;
mod steps;
mod switches;

pub use bookkeeping::{BookkeepingCopy, PendingHead};
pub use contract::{ActiveShape, CommandOutcome, CommandRules, Contract, ShapeId, Translation};
pub use identity::{FIRST_VERSION, Identity, NEEDS_RECORDS, Unsupported, name_of, version_of};
pub use present::Stamp;
pub(crate) use present::TIME_TICK;
pub use standalone::Standalone;
pub use steps::{Step, Steps, ValueId};
pub use switches::Switches;

use super::calls::Refusal;
use super::envelope::{Change, Context, Envelope, ShapeNote, Validation};
use super::events::{Emission, EventTail};
use super::replies::{Lookup, Replies, Scope};
use super::timeline::{TimeBase, Timeline};
use super::timers::Timers;
use crate::protocol::Nanos;
use crate::protocol::safety::value_list::{Position, ValueOrigin};
use crate::pure_std::io::{self, Read};
use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use batches::Batches;
use bookkeeping::Changes;
use core::ops::RangeInclusive;
use steps::Entry;

/// What a [`Service`] needs of a program's state machine. The library's `StateMachine` explains the methods.
pub trait Machine {
    fn apply(&mut self, origin: &ValueOrigin, command: &[u8], reply: &mut Vec<u8>);
    /// Applies a command that a door has judged, without the program's validators.
    fn apply_judged(&mut self, origin: &ValueOrigin, command: &[u8], reply: &mut Vec<u8>) {
        self.apply(origin, command, reply);
    }
    fn timers(&mut self) -> Option<&mut Timers>;
    fn on_timer(&mut self, key: &[u8]);
    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()>;

    fn position(&self) -> Option<Position> {
        None
    }
    fn load_records(&mut self) -> Option<Vec<u8>> {
        None
    }
    fn store_record(&mut self, _position: Position, _record: &[u8], _replaces: bool) {}
    fn on_batch_end(&mut self) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    fn service_name(&self) -> Option<&str> {
        None
    }
    fn type_name(&self) -> Option<&str> {
        None
    }
    fn service_versions(&self) -> RangeInclusive<u32> {
        FIRST_VERSION..=FIRST_VERSION
    }
    fn set_service_version(&mut self, _version: u32) {}
    fn on_upgrade(&mut self, _version: u32) {}

    /// `Some`: the state machine emits events, and the tail keeps this many bytes of them.
    fn event_bytes_kept(&self) -> Option<usize> {
        None
    }
    /// Returns the events since the last call. The first call comes before any value.
    fn take_emitted(&mut self) -> Vec<Emission> {
        Vec::new()
    }

    /// `Some`: the state machine is typed. See [`Contract`].
    fn shape(&self) -> Option<Arc<[u8]>> {
        None
    }
    /// A hash of the shape without the values in it, if it may have any.
    fn types_hash(&self) -> Option<u64> {
        None
    }
    /// A typed command in the form that releases without shapes can decode.
    fn base_form(command: &[u8]) -> Cow<'_, [u8]>
    where
        Self: Sized,
    {
        command.into()
    }
    /// Whether this is the reply of a typed state machine to a value that is none of its commands.
    fn is_undecodable(_reply: &[u8]) -> bool
    where
        Self: Sized,
    {
        false
    }
    /// Tells a typed state machine the recorded shape. It returns rules if there is one, or else refuses it.
    fn adopt_shape(
        &mut self,
        _recorded: Option<&[u8]>,
        _version: u32,
    ) -> Result<Option<Box<dyn CommandRules>>, String> {
        Ok(None)
    }
    /// Tells a typed state machine the switches whenever they may have changed. All are off at first.
    fn set_switches(&mut self, _switches: Switches) {}
}

pub struct Service<M> {
    pub machine: M,
    identity: Identity,
    version: u32,
    now: Nanos,
    replies: Replies,
    /// `Some` since the first envelope of level 3. From there on time and retries follow the rules of that
    /// level.
    timeline: Option<Timeline>,
    /// Whether it has a position and stores no records. `None` until it was asked with a command in its state,
    /// because a new database has no position.
    lacks_records: Option<bool>,
    /// `Some`: it stores records, and those of changes may take this many more bytes.
    record_room: Option<usize>,
    batches: Batches,
    /// The replica that sent the last tick or stamp. Only a hint, which snapshots omit.
    ticker: Option<u16>,
    callback: Callback,
    contract: Option<Arc<Contract>>,
    switches: Switches,
    /// A running hash of which commands took effect since the first shape was recorded.
    outcomes: u64,
    /// The state does not come from this release's initial state.
    is_restored: bool,
    /// See [`CommandRules::find_other_start`].
    compared_parts: BTreeSet<String>,
    /// It has a name, and has restored a state without one.
    has_taken_name: bool,
    /// That state has a shape, so the name holds only from a [`ShapeNote::TakesName`] on.
    awaits_name: bool,
    /// It skips all values until a [`Change::Begin`].
    awaits_begin: bool,
    /// It is typed, has no recorded shape, and has only skipped values.
    is_unused: bool,
    /// How many commands this run has passed to the state machine, or has refused for it. Retries do not count.
    pub commands: u64,
    events: Box<EventTail>,
    /// The host clears this for commands that were stored below level 4, which left no events.
    pub keeps_events: bool,
    /// The first instance of level 5, from which on the ids of events cover their keys. The host
    /// sets it.
    pub tags_keys_from: u64,
    /// A value has emitted events since the host last cleared this.
    pub has_new_events: bool,
    pub steps: Steps,
}

/// A method of the state machine that [`Service::apply`] calls.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Callback {
    #[default]
    Apply,
    /// With the key of the timer.
    Timer(Box<[u8]>),
    Upgrade,
    StoreRecord,
}

/// What a [`Service`] needs of its replica.
#[derive(Clone, Default)]
pub struct Needs {
    pub(super) identity: Identity,
    pub(super) version: u32,
    pub(super) has_timers: bool,
    /// Timers or the age of request ids depend on stamps.
    pub(super) wants_time: bool,
    pub(super) has_records: bool,
    pub(super) lacks_records: bool,
    /// The cluster time at which a tick is due, and how many timers were set so far.
    pub(super) tick: Option<(Nanos, u64)>,
    pub(super) ticker: Option<u16>,
    pub(super) now: Nanos,
    /// See [`Timeline`].
    pub(super) values: u64,
    pub(super) base: TimeBase,
    pub(super) contract: Option<Arc<Contract>>,
    pub(super) outcomes: u64,
    pub(super) has_taken_name: bool,
    pub(super) awaits_name: bool,
    pub(super) awaits_begin: bool,
    pub(super) is_unused: bool,
    pub(super) has_unstarted_timers: bool,
    pub(super) timers: u64,
}

impl Needs {
    pub(super) fn active_shape(&self) -> Option<&ActiveShape> {
        self.contract.as_ref()?.active.as_ref()
    }

    /// The active version, unless this release has yet to declare its shape after an upgrade.
    pub(super) fn described_version(&self) -> Option<u32> {
        let is_unknown = self.active_shape().is_some_and(|active| active.shape.is_empty());
        Some(self.version).filter(|version| !is_unknown || *version != self.identity.highest)
    }

    pub(super) fn new_fields(&self) -> &[String] {
        self.active_shape().map_or(&[], |active| active.rules.new_fields())
    }
}

/// Whether the caller gets the reply.
pub type Verdict = Result<(), Refusal>;

impl<M: Machine> Service<M> {
    /// # Errors
    /// When the state machine contradicts itself, or its records.
    pub fn new(mut machine: M) -> Result<Service<M>, Unsupported> {
        let identity = Identity::of(&machine)?;
        machine.set_service_version(identity.lowest);
        machine.take_emitted();
        let mut service = Service {
            machine,
            identity,
            version: FIRST_VERSION,
            now: 0,
            replies: Replies::default(),
            timeline: None,
            lacks_records: None,
            record_room: None,
            batches: Batches::AT_START,
            ticker: None,
            callback: Callback::Apply,
            contract: None,
            switches: Switches::default(),
            outcomes: 0,
            is_restored: false,
            compared_parts: BTreeSet::new(),
            has_taken_name: false,
            awaits_name: false,
            awaits_begin: false,
            is_unused: false,
            commands: 0,
            events: Box::default(),
            keeps_events: true,
            tags_keys_from: 0,
            has_new_events: false,
            steps: Steps::default(),
        };
        service.load_records()?;
        // The records of a database have no place for the hash of outcomes.
        let shape = service.machine.shape().filter(|_| service.record_room.is_none());
        service.contract = shape.map(|shape| Arc::new(Contract::new(shape, &service.machine)));
        service.is_unused = service.contract.is_some();
        service.ask_position()?;
        service.lacks_records.take_if(|lacks| !*lacks);
        Ok(service)
    }

    /// Applies the next value of the order. `reply` must be empty. [`Service::end_batch`] follows the last one.
    ///
    /// # Errors
    /// When the replica must end. The state is of no more use then.
    #[inline(always)] // so that a batch's loop keeps its state in registers
    pub fn apply(
        &mut self,
        origin: &ValueOrigin,
        value: &[u8],
        reply: &mut Vec<u8>,
    ) -> Result<Verdict, Unsupported> {
        self.batches.open();
        if self.awaits_begin && !self.is_first_value(origin, value)? {
            return Ok(Ok(()));
        }
        self.begin_value(origin);
        let mut changes = Changes::default();
        let verdict = if let Some(envelope) = Envelope::open(origin.session, origin.sequence, value) {
            self.apply_envelope(origin, envelope, reply, &mut changes)?
        } else {
            if let Some(stamp) = self.steps.stamp {
                changes.needs_whole = self.timeline.is_none();
                changes.is_stamped = self.advance_time_to(stamp);
            }
            self.show_time(false);
            self.run(origin, (value, None), reply)?;
            if self.lacks_records.is_none() {
                self.ask_position()?;
            }
            Ok(())
        };
        if let Some(timeline) = &mut self.timeline {
            timeline.advance(self.machine.timers());
        }
        self.collect_events(origin);
        if self.record_room.is_some() {
            self.store_record(origin.position, changes);
        }
        Ok(verdict)
    }

    /// The method that [`Service::apply`] called last. After a panic it is the one that failed.
    pub fn callback(&self) -> &Callback {
        &self.callback
    }

    /// The active version.
    pub fn version(&self) -> u32 {
        self.version
    }

    pub fn events(&self) -> &EventTail {
        &self.events
    }

    pub fn needs(&mut self) -> Needs {
        let (timers, timeline) = (self.machine.timers(), self.timeline);
        let due = |timers: &Timers| timeline.map_or(timers.next_tick(), |line| line.next_tick(timers));
        Needs {
            identity: self.identity,
            version: self.version,
            has_timers: timers.is_some(),
            wants_time: timers.is_some() || timeline.is_some() && !self.replies.is_empty(),
            has_records: self.record_room.is_some(),
            lacks_records: self.lacks_records == Some(true),
            has_unstarted_timers: timers.as_ref().is_some_and(|timers| timers.has_unarmed()),
            timers: timers.as_ref().map_or(0, |timers| timers.len() as u64),
            tick: timers.and_then(|timers| Some((due(timers)?, timers.count))),
            ticker: self.ticker,
            now: self.now,
            values: timeline.unwrap_or_default().values,
            base: timeline.unwrap_or_default().base,
            contract: self.contract.clone().filter(|_| self.lacks_records != Some(true)),
            outcomes: self.outcomes,
            has_taken_name: self.has_taken_name,
            awaits_name: self.awaits_name,
            awaits_begin: self.awaits_begin,
            is_unused: self.is_unused,
        }
    }

    /// Lets [`Timers::remaining`] count from this cluster time in a read, until the next call. Nothing that
    /// replicas compare may see that, so `None` must follow, or a value.
    pub fn set_present(&mut self, present: Option<Nanos>) {
        if let Some(timers) = self.machine.timers() {
            timers.present = present.unwrap_or(0);
        }
    }

    fn apply_envelope(
        &mut self,
        origin: &ValueOrigin,
        envelope: Envelope<'_>,
        reply: &mut Vec<u8>,
        changes: &mut Changes,
    ) -> Result<Verdict, Unsupported> {
        let Envelope { id, tick, context, note, command, .. } = envelope;
        let validation =
            if let Some(ShapeNote::Validated(validation)) = note { Some(validation) } else { None };
        if !self.has_bookkeeping() {
            self.ask_position()?; // a database may have committed since its first command
        }
        if tick.is_some() && self.contract.is_some() {
            self.follow_name(&envelope)?;
        }
        let upgrade = match context.and_then(|context| context.change) {
            Some(Change::Upgrade { service, version }) if service == self.identity.name => version,
            Some(Change::Begin { service, version }) if self.may_begin(service) => {
                self.begin(origin);
                version
            }
            _ => 0,
        };
        if upgrade > self.version {
            self.identity.check_version(upgrade)?;
        }
        if self.lacks_records == Some(true) {
            // Its sender did not know yet. To end here would end every replica at every restart.
            if tick.is_none() {
                self.run(origin, (command, validation), reply)?;
            }
            return Ok(Ok(()));
        }
        changes.needs_whole = self.timeline.is_none();
        if context.is_some() && self.timeline.is_none() {
            self.timeline = Some(Timeline::default());
            self.replies.keep_ids();
        }
        changes.is_stamped = self.advance_time(&envelope);
        if tick.is_some() || changes.is_stamped && context.is_some() {
            self.ticker = Some(origin.client);
        }
        if upgrade > self.version {
            changes.needs_whole = true;
            self.switch_version(upgrade)?;
        }
        if let Some(ShapeNote::Declares(declaration)) = note {
            self.check_beginning(declaration, context)?;
            self.declare(origin, declaration, command)?;
        }
        if tick.is_some() {
            return Ok(Ok(()));
        }
        let id = id.and_then(|id| Some((self.scope_of(&envelope, changes)?, id)));
        let sent = envelope.door_mark().and_then(|door| door.identity);
        let identify = |active: &ActiveShape| sent.unwrap_or_else(|| active.rules.identify(command));
        let hash = id.and(self.active_shape()).map(|active| identify(active).to_be_bytes());
        let essence = hash.as_ref().map_or(command, |hash| hash);
        let is_own = |reply: &[u8]| {
            self.active_shape().is_some_and(|active| active.rules.outcome(reply) == CommandOutcome::Applied)
        };
        let find = |id, essence: &[u8]| self.replies.look_up(id, essence, self.now, is_own);
        let look_up = |id| match find(id, essence) {
            // The first try may have come before the first shape, or before an upgrade.
            Lookup::Reused if self.contract.is_some() => {
                let former = self
                    .active_shape()
                    .into_iter()
                    .flat_map(|active| active.rules.former_identities(command));
                former
                    .map(|hash| find(id, &hash.to_be_bytes()))
                    .find(|found| matches!(found, Lookup::Replied(_)))
                    .unwrap_or_else(|| find(id, &M::base_form(command)))
            }
            found => found,
        };
        match id.map_or(Lookup::New, look_up) {
            Lookup::New => {
                self.run(origin, (command, validation), reply)?;
                if let Some(id) = id {
                    self.replies.insert(id, essence, reply);
                    changes.has_reply = true;
                }
                self.ask_position()?; // each time, because a database may commit late
            }
            Lookup::Replied(first) => reply.extend_from_slice(first),
            Lookup::Reused => return Ok(Err(Refusal::IdReused)),
            Lookup::TooOld => return Ok(Err(Refusal::TooOld)),
            Lookup::Full => return Ok(Err(Refusal::TooManyIds)),
        }
        Ok(Ok(()))
    }

    /// The scope in which a request's id counts. `None`: the service has no use for the id, and
    /// keeps its room for others.
    fn scope_of(&mut self, request: &Envelope<'_>, changes: &mut Changes) -> Option<Scope> {
        let scope = request.context.unwrap_or_default().scope;
        if let Some(active) = self.active_shape()
            && ![Scope::SHARED, self.identity.scope].contains(&scope)
            && active.rules.is_for_another_service(request.command)
        {
            return None;
        }
        let known = self.replies.scopes().len();
        let scope = self.replies.admit(scope);
        changes.needs_whole |= self.replies.scopes().len() > known;
        Some(scope)
    }

    #[inline(always)] // A plain command then costs two comparisons and no call.
    fn run(
        &mut self,
        origin: &ValueOrigin,
        (command, validation): (&[u8], Option<Validation>),
        reply: &mut Vec<u8>,
    ) -> Result<(), Unsupported> {
        self.identity.check_version(self.version)?;
        (self.callback, self.commands) = (Callback::Apply, self.commands + 1);
        if self.active_shape().is_some() {
            return self.run_typed(origin, (command, validation), reply);
        }
        self.machine.apply(origin, command, reply);
        self.is_unused = self.is_unused && M::is_undecodable(reply);
        Ok(())
    }

    #[cold]
    fn switch_version(&mut self, version: u32) -> Result<(), Unsupported> {
        (self.version, self.callback, self.is_unused) = (version, Callback::Upgrade, false);
        self.steps.end_journal();
        self.machine.on_upgrade(version);
        self.machine.set_service_version(version);
        self.forget_shape()
    }

    /// Gives ids to the events of a value, including those of the timers that it has fired.
    #[inline]
    fn collect_events(&mut self, origin: &ValueOrigin) {
        let Some(bytes_kept) = self.machine.event_bytes_kept() else { return };
        let emitted = self.machine.take_emitted();
        if !emitted.is_empty() && self.keeps_events {
            self.events.append(origin, emitted, bytes_kept, origin.position.instance >= self.tags_keys_from);
            self.has_new_events = true;
        }
    }

    /// Moves cluster time to the stamp of an envelope, and fires timers. Returns whether the stamp counts.
    fn advance_time(&mut self, envelope: &Envelope<'_>) -> bool {
        let context @ Context { seen, .. } = envelope.context.unwrap_or_default();
        let timeline = &mut self.timeline;
        let stamp = envelope
            .time
            .filter(|stamp| timeline.as_mut().is_none_or(|line| line.accepts(self.now, *stamp, context)));
        self.now = self.now.max(stamp.unwrap_or(0));
        self.show_time(stamp.is_some() && self.timeline.is_none());
        if stamp.is_some() {
            self.replies.date(self.now);
            let seen = self.timeline.as_mut().map(|timeline| timeline.take_seen_timers(seen));
            self.fire_timers(seen.or(envelope.tick).unwrap_or(0));
        }
        stamp.is_some()
    }

    #[inline]
    fn show_time(&mut self, is_fresh: bool) {
        if let Some(timers) = self.machine.timers() {
            (timers.now, timers.present, timers.is_fresh) = (self.now, 0, is_fresh);
        }
    }

    /// `seen`: how many timers were set before the present time was read.
    fn fire_timers(&mut self, seen: u64) {
        let Some(timers) = self.machine.timers() else { return };
        timers.arm(seen);
        let count = timers.count;
        if seen > 0 {
            self.record(Entry::Arm { seen });
        }
        for step in 0.. {
            let Some(timers) = self.machine.timers().filter(|timers| timers.has_due(count)) else { break };
            self.steps.before.has_due_timers = true;
            if self.steps.void_reply(step).is_some() {
                timers.postpone_first();
                self.record(Entry::Postpone);
                continue;
            }
            self.callback = Callback::Timer(timers.pop_due(count).expect("it is due"));
            self.steps.running = Some(step);
            self.record(Entry::Fire);
            if let Callback::Timer(key) = &self.callback {
                self.machine.on_timer(key);
            }
            self.steps.running = None;
        }
    }

    fn ask_position(&mut self) -> Result<(), Unsupported> {
        let lacks_records = self.record_room.is_none() && self.machine.position().is_some();
        self.lacks_records = Some(lacks_records);
        let is_used = self.has_bookkeeping()
            || self.identity.highest > FIRST_VERSION
            || self.machine.timers().is_some();
        if is_used && lacks_records { Err(Unsupported::Database) } else { Ok(()) }
    }

    fn has_bookkeeping(&self) -> bool {
        self.now > 0 || !self.replies.is_empty()
    }
}

#[cfg(test)]
pub(crate) mod tests;
