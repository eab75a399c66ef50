//! The state machine that the replicas of a run hold: the built-in [`super::probe`], or a user's.
//!
//! The log carries the [model's](super::model) commands, whose ids and lengths the run controls, and
//! the values of plain clients. In place of each, the state machine gets a command of its [`Workload`].

use super::failing::{Conduct, Flaw, IntendedPanic, Omissions, REFUSED};
use super::model::{Model, State};
use super::typed::{Decoders, OpaqueRules, UNDECODABLE};
use crate::Chance;
use crate::chance::mix;
use paxos_core::protocol::Nanos;
use paxos_core::protocol::safety::value_list::{Position, ValueOrigin};
use paxos_replica::envelope::Envelope;
use paxos_replica::events::Emission;
use paxos_replica::service::{
    Callback, CommandRules, Machine, Step, Switches, Unsupported, ValueId, Verdict,
};
use paxos_replica::snapshot::SnapshotHead;
use paxos_replica::{Service, Timers};
use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::ops::RangeInclusive;
use std::panic::{self, AssertUnwindSafe};
use std::rc::Rc;
use std::sync::Arc;

/// Every run drops events, and the fingerprint after each value stays cheap.
pub const EVENT_BYTES: usize = 600;

/// Writes the state as it was when this was made.
pub type Snapshot = Box<dyn FnOnce(&mut dyn Write) -> io::Result<()>>;

pub trait Subject: Machine {
    fn snapshot(&self) -> Option<Snapshot>;
    fn digest(&self) -> Option<u64>;
    /// Whether a healed service must fire more timers.
    fn awaits_timer(&self) -> bool {
        false
    }
}

pub trait Workload {
    /// A state machine in its initial state.
    fn machine(&self) -> Box<dyn Subject>;
    /// The same in another release. A user's state machine has only one.
    fn machine_of(&self, _release: Release) -> Box<dyn Subject> {
        self.machine()
    }
    /// A command for it. `now` is the true time since 1970.
    fn command(&self, chance: &mut Chance, now: Nanos) -> Vec<u8>;
}

/// The code that a replica runs.
#[derive(Clone, Copy, Debug)]
pub struct Release {
    /// The index of its service.
    pub service: usize,
    pub name: wire::ServiceName,
    pub highest: u32,
    pub is_typed: bool,
    /// Its service may begin late, so no command before its first shape is meant for it.
    pub is_late: bool,
    pub conduct: Conduct,
}

impl Default for Release {
    fn default() -> Release {
        Release {
            service: 0,
            name: wire::ServiceName::NONE,
            highest: 1,
            is_typed: false,
            is_late: false,
            conduct: Conduct::default(),
        }
    }
}

/// The replicated state of one replica.
pub struct Live(pub Service<Translator>);

pub struct Translator {
    pub subject: Box<dyn Subject>,
    input: Input,
    /// The inputs since the copy of the state, which an undo applies again.
    journal: BTreeMap<ValueId, Input>,
    is_undoing: bool,
    pub omissions: Omissions,
    pub release: Release,
    has_shape: bool,
    undoes_rejections: bool,
    /// It rejects a late command before its change, which an undo must equal.
    pub rejects_early: bool,
    /// The index of its service.
    pub service: usize,
    /// The active version.
    version: u32,
    /// `Some`: it is a database that stores records. The last one has this position.
    records: Option<(Vec<u8>, Option<Position>)>,
    /// It is a database whose host ends the batches. Otherwise each value is one.
    pub has_long_batches: bool,
    /// It has changed since `on_batch_end`.
    is_dirty: bool,
    /// How many commands in the state were applied by code that should not have. Only digests show that.
    pub rewritten: u64,
}

/// What stands for the value that is being applied.
#[derive(Clone, Default)]
pub struct Input {
    /// `None`: the value is a tick.
    pub command: Option<Rc<[u8]>>,
    pub decoders: Decoders,
    pub flaw: Flaw,
}

/// What a value has done. It must be the same wherever the value is applied.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Effect {
    pub verdict: Verdict,
    pub reply: Vec<u8>,
    pub events: Vec<Emission>,
    pub fingerprint: Fingerprint,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fingerprint {
    /// The digest, or else a hash of the snapshot.
    pub state: u64,
    pub is_digest: bool,
    pub bookkeeping: u64,
}

/// A replica's state on a disk or in a transfer.
#[derive(Clone, Debug, Default)]
pub struct Image {
    pub state: State,
    pub bookkeeping: Vec<u8>,
    pub machine: Vec<u8>,
    /// Only in a database: what it has stored in place of the bookkeeping.
    pub records: Vec<u8>,
    /// See [`Translator::rewritten`].
    pub rewritten: u64,
    pub omissions: Omissions,
}

impl Live {
    pub fn new(model: &Model) -> Live {
        Live::start(model, Release::default(), &Image::default(), false)
            .unwrap_or_else(|error| panic!("{error}"))
    }

    /// Starts with this state, which may be empty.
    ///
    /// # Errors
    /// When this release refuses the state.
    pub fn start(model: &Model, release: Release, image: &Image, has_records: bool) -> Result<Live, String> {
        let (mut subject, is_committed) = (model.workload.machine_of(release), !image.records.is_empty());
        if is_committed {
            subject.restore(&mut &image.machine[..]).map_err(|error| error.to_string())?;
        }
        let records = has_records.then(|| (image.records.clone(), image.state.last.filter(|_| is_committed)));
        let translator = Translator {
            subject,
            input: Input::default(),
            journal: BTreeMap::new(),
            is_undoing: false,
            omissions: Omissions::default(),
            release,
            has_shape: false,
            undoes_rejections: false,
            rejects_early: false,
            service: release.service,
            version: 0,
            records,
            has_long_batches: false,
            is_dirty: false,
            rewritten: image.rewritten,
        };
        let mut live = Live(Service::new(translator).map_err(|error| error.to_string())?);
        live.end_batch();
        if image.state.count > 0 && !is_committed {
            live.try_restore(image).map_err(|error| error.to_string())?;
        }
        Ok(live)
    }

    /// Until then the replicas of a late service may differ in their time and their request ids.
    pub fn has_begun(&self) -> bool {
        self.0.machine.has_begun()
    }

    pub fn version(&self) -> u32 {
        self.0.machine.version
    }

    pub fn highest_version(&self) -> u32 {
        *self.0.machine.service_versions().end()
    }

    /// `None`: a step has failed.
    ///
    /// # Errors
    /// When the value switches to a version that this release lacks, or is a command of such a version.
    pub fn apply(
        &mut self,
        origin: &ValueOrigin,
        value: &[u8],
        input: Input,
    ) -> Result<Option<Effect>, Unsupported> {
        if self.0.steps.has_journal() {
            self.0.machine.journal.insert(origin.into(), input.clone());
        }
        let decoders = input.decoders;
        self.0.machine.input = input;
        let (mut reply, last_event) = (Vec::new(), self.0.events().last());
        let is_own = decoders.service() == Some(self.0.machine.service);
        let verdict = match panic::catch_unwind(AssertUnwindSafe(|| self.0.apply(origin, value, &mut reply)))
        {
            Ok(verdict) => verdict,
            Err(panic) if panic.is::<IntendedPanic>() => return Ok(None),
            Err(panic) => panic::resume_unwind(panic),
        };
        self.0.steps.void.iter().for_each(|(step, _)| self.0.machine.omissions.add(*step));
        let is_judged = || {
            Envelope::open(origin.session, origin.sequence, value)
                .is_some_and(|one| one.door_mark().is_some())
        };
        assert!(
            !(is_own && reply == UNDECODABLE && matches!(decoders, Decoders::Limit { .. }) && is_judged()),
            "a validator refuses the command at {}, which the door has judged",
            origin.position
        );
        let verdict = verdict?;
        if !self.0.machine.has_long_batches {
            self.end_batch();
        }
        assert!(
            !is_own || reply != UNDECODABLE,
            "a release skips the command at {}, which another one applies",
            origin.position
        );
        let events = self.0.events().after(last_event).expect("the tail holds all events of the last value");
        let events = events.map(|event| event.content.clone()).collect();
        Ok(Some(Effect { verdict, reply, events, fingerprint: self.fingerprint() }))
    }

    /// The flaw of the command that has just panicked. `None`: a timer has.
    pub fn command_flaw(&self) -> Option<Flaw> {
        (*self.0.callback() == Callback::Apply).then_some(self.0.machine.input.flaw)
    }

    pub fn begin_journal(&mut self) {
        self.0.machine.journal.clear();
        self.0.begin_journal();
    }

    /// Takes back the value that has failed. `copy` is the snapshot with which the journal has begun.
    pub fn undo(&mut self, mut copy: &[u8]) {
        self.0.machine.is_undoing = true;
        self.0.undo(&mut copy).expect("it has a journal");
        self.0.machine.is_undoing = false;
        self.end_batch();
    }

    pub fn end_batch(&mut self) {
        self.0.end_batch().unwrap_or_else(|error| panic!("`on_batch_end` fails: {error}"));
    }

    /// Nobody may rely on a state that a crash would take back.
    pub fn check_committed(&self, user: &str) {
        assert!(!self.0.machine.is_dirty, "{user} relies on a batch that has not ended");
    }

    pub fn fingerprint(&mut self) -> Fingerprint {
        let digest = self.0.machine.subject.digest();
        Fingerprint {
            state: digest.unwrap_or_else(|| hash(&written(self.snapshot()))),
            is_digest: digest.is_some(),
            bookkeeping: hash(&self.0.bookkeeping()),
        }
    }

    pub fn snapshot(&self) -> Snapshot {
        self.0.machine.subject.snapshot().expect("the state machine must offer a snapshot at any time")
    }

    /// `state` is what the model knows of it.
    pub fn image(&mut self, state: State) -> Image {
        self.check_committed("a stored state");
        Image {
            state,
            bookkeeping: self.0.bookkeeping(),
            machine: written(self.snapshot()),
            records: Vec::new(),
            rewritten: self.0.machine.rewritten,
            omissions: self.0.machine.omissions.clone(),
        }
    }

    /// The same as a database stores it.
    pub fn committed(&mut self, state: State) -> Image {
        let records = self.0.machine.records.clone().unwrap_or_default().0;
        Image { records, ..self.image(state) }
    }

    pub fn restore(&mut self, image: &Image) {
        if let Err(error) = self.try_restore(image) {
            panic!("`restore` refuses the snapshot after {} commands: {error}", image.state.count);
        }
    }

    fn try_restore(&mut self, image: &Image) -> io::Result<()> {
        self.0.restore(&image.bookkeeping, &mut &image.machine[..])?;
        (self.0.machine.rewritten, self.0.machine.omissions) = (image.rewritten, image.omissions.clone());
        self.0.restored(image.state.last.unwrap_or_default());
        self.0.end_batch()
    }
}

impl Image {
    pub fn head(&self, position: Position) -> SnapshotHead {
        SnapshotHead { position, bookkeeping: self.bookkeeping.clone() }
    }

    pub fn write(&self, to: &mut dyn Write) -> io::Result<()> {
        writeln!(to, "{} {} {}", self.omissions.to_text(), self.rewritten, self.state.to_text())?;
        to.write_all(&self.machine)
    }

    pub fn read(bookkeeping: &[u8], from: &mut dyn Read) -> io::Result<Image> {
        let mut machine = Vec::new();
        from.read_to_end(&mut machine)?;
        let end = machine.iter().position(|byte| *byte == b'\n').expect("the store passes on no damage");
        let line: String = machine.drain(..=end).take(end).map(char::from).collect();
        let (omissions, line) = line.split_once(' ').expect("the store passes on no damage");
        let omissions = Omissions::from_text(omissions);
        let (rewritten, state) = line.split_once(' ').expect("the store passes on no damage");
        let (rewritten, state) = (rewritten.parse().map_err(io::Error::other)?, State::from_text(state));
        Ok(Image {
            state,
            bookkeeping: bookkeeping.into(),
            machine,
            records: Vec::new(),
            rewritten,
            omissions,
        })
    }
}

impl Translator {
    fn has_begun(&self) -> bool {
        self.has_shape || !self.release.is_late
    }

    fn run(&mut self, origin: &ValueOrigin, is_judged: bool, reply: &mut Vec<u8>) {
        if self.is_undoing {
            self.input = self.journal[&origin.into()].clone();
        }
        let Input { ref command, decoders, flaw } = self.input;
        let is_decoded =
            decoders.include(self.release) || is_judged && matches!(decoders, Decoders::Limit { .. });
        if self.release.is_typed && !(is_decoded && self.has_begun()) {
            return reply.extend_from_slice(UNDECODABLE);
        }
        let is_late = flaw == Flaw::Late && self.undoes_rejections;
        let is_refused = flaw.is_bad() && self.release.conduct == Conduct::Rejecting && self.has_shape;
        if is_refused || is_late && self.rejects_early {
            self.omissions.add(Step { value: origin.into(), number: Step::COMMAND });
            return reply.extend_from_slice(REFUSED);
        }
        self.fail_if(flaw == Flaw::Harmless);
        self.is_dirty = true;
        self.subject.apply(origin, command.as_ref().expect("a tick is no command"), reply);
        self.fail_if(flaw != Flaw::BadTimers);
        if is_late {
            panic::resume_unwind(Box::new(IntendedPanic));
        }
    }

    /// Fails if this release does at the present value.
    fn fail_if(&self, is_concerned: bool) {
        if is_concerned
            && self.release.conduct.fails_at(self.input.flaw)
            && self.has_shape
            && !self.is_undoing
        {
            panic::resume_unwind(Box::new(IntendedPanic));
        }
    }
}

impl Machine for Translator {
    fn apply(&mut self, origin: &ValueOrigin, _: &[u8], reply: &mut Vec<u8>) {
        self.run(origin, false, reply);
    }

    fn apply_judged(&mut self, origin: &ValueOrigin, _: &[u8], reply: &mut Vec<u8>) {
        self.run(origin, true, reply);
    }

    fn timers(&mut self) -> Option<&mut Timers> {
        self.subject.timers()
    }

    fn on_timer(&mut self, key: &[u8]) {
        self.is_dirty = true;
        self.subject.on_timer(key);
        self.fail_if(self.input.flaw == Flaw::BadTimers);
    }

    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()> {
        self.is_dirty = true;
        self.subject.restore(from)
    }

    fn position(&self) -> Option<Position> {
        self.records.as_ref().map_or_else(|| self.subject.position(), |(_, last)| *last)
    }

    fn load_records(&mut self) -> Option<Vec<u8>> {
        self.records.as_ref().map(|(records, _)| records.clone())
    }

    fn store_record(&mut self, position: Position, record: &[u8], replaces: bool) {
        let (records, last) = self.records.as_mut().expect("it has loaded some");
        records.truncate(if replaces { 0 } else { records.len() });
        records.extend_from_slice(record);
        (*last, self.is_dirty) = (Some(position), true);
    }

    fn on_batch_end(&mut self) -> io::Result<()> {
        self.is_dirty = false;
        match self.subject.on_batch_end() {
            Err(error) if error.kind() == io::ErrorKind::Unsupported => Ok(()),
            ended => ended,
        }
    }

    fn service_name(&self) -> Option<&str> {
        self.subject.service_name()
    }

    fn type_name(&self) -> Option<&str> {
        self.subject.type_name()
    }

    fn service_versions(&self) -> RangeInclusive<u32> {
        self.subject.service_versions()
    }

    fn set_service_version(&mut self, version: u32) {
        self.version = version;
        self.subject.set_service_version(version);
    }

    fn on_upgrade(&mut self, version: u32) {
        self.subject.on_upgrade(version);
    }

    fn event_bytes_kept(&self) -> Option<usize> {
        self.subject.event_bytes_kept().map(|bytes| bytes.min(EVENT_BYTES))
    }

    fn take_emitted(&mut self) -> Vec<Emission> {
        self.subject.take_emitted()
    }

    fn shape(&self) -> Option<Arc<[u8]>> {
        self.release.is_typed.then(|| self.release.highest.to_be_bytes().into())
    }

    fn is_undecodable(reply: &[u8]) -> bool {
        reply == UNDECODABLE
    }

    fn adopt_shape(
        &mut self,
        recorded: Option<&[u8]>,
        _: u32,
    ) -> Result<Option<Box<dyn CommandRules>>, String> {
        self.has_shape = recorded.is_some();
        let is_former = recorded
            .is_some_and(|shape| !shape.is_empty() && shape < &self.release.highest.to_be_bytes()[..]);
        let new_fields = Vec::from_iter(is_former.then(|| "commands".into()));
        Ok(Some(Box::new(OpaqueRules { service: self.service, new_fields })))
    }

    fn set_switches(&mut self, switches: Switches) {
        self.undoes_rejections = switches.undoes_rejections;
    }
}

pub fn written(snapshot: Snapshot) -> Vec<u8> {
    let mut bytes = Vec::new();
    snapshot(&mut bytes).unwrap_or_else(|error| panic!("a snapshot cannot be written: {error}"));
    bytes
}

pub fn hash(bytes: &[u8]) -> u64 {
    let (words, rest) = bytes.as_chunks();
    let words = words.iter().map(|word| u64::from_le_bytes(*word));
    words.chain(rest.iter().map(|byte| u64::from(*byte))).fold(bytes.len() as u64, mix)
}
