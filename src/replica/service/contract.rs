//! What all releases of a typed service agree on (invariant 22).
//!
//! A typed state machine describes its commands and its state in a *shape*. The
//! log records the shape of the active version. Every release judges commands by that shape, so none skips
//! what another applies. Where the shape cannot decide, the sender marks a command that it has validated,
//! and a replica that cannot decode a marked command stops. The mark also spares the
//! replicas the program's validators; see [`crate::door`].

use super::steps::Entry;
use super::{FIRST_VERSION, Machine, Service, Step, Switches, Unsupported};
use crate::envelope::{
    Change, Declaration, Envelope, ShapeNote, Validation, put_bytes, put_numbers, take_bytes, take_number,
};
use crate::protocol::safety::value_list::{Position, ValueOrigin};
use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use twox_hash::XxHash3_64;
use wire::ServiceName;

/// Begins a [`ShapeRecord`] in the bookkeeping. Bookkeeping without one has its number of timers here.
const RECORDED: [u8; 24] = [0xfe; 24];
/// Follows the record from level 7 on, if [`Switches::undoes_rejections`] holds.
const UNDOES_REJECTIONS: [u8; 24] = [0xfc; 24];

/// A command in the form of the active version, or the reply that refuses it.
pub type Translation<'a> = Result<Cow<'a, [u8]>, Vec<u8>>;

/// How one release treats commands under one recorded shape.
pub trait CommandRules: Send + Sync {
    /// Prepares a call of this release for the log. This runs under the callers' lock.
    fn admit<'a>(&self, command: &'a [u8]) -> Translation<'a>;
    /// Prepares a command of the log for this release.
    fn conform<'a>(&self, command: &'a [u8]) -> Translation<'a>;
    /// Whether a release with a compatible shape might still fail to decode a command.
    fn needs_validation(&self) -> bool;
    /// Describes the data that this release would drop from a validated command without an error.
    fn find_loss(&self, command: &[u8]) -> Option<String>;
    fn outcome(&self, reply: &[u8]) -> CommandOutcome;
    /// A hash that is the same for all spellings of a command, by which a retry is recognized.
    fn identify(&self, command: &[u8]) -> u64;
    /// What that hash may have been in a version whose command had fewer arguments.
    fn former_identities(&self, _command: &[u8]) -> Vec<u64> {
        Vec::new()
    }
    /// Whether every release of this service would find another address on the command.
    fn is_for_another_service(&self, _command: &[u8]) -> bool {
        false
    }
    /// Why this release must not apply the log from its beginning. The first shape that records the
    /// initial value of a part of the state counts, so this skips the parts in `compared`, and adds the others.
    fn find_other_start(&self, _compared: &mut BTreeSet<String>) -> Option<String> {
        None
    }
    /// Whether the two shapes differ at most in their defaults and initial values.
    fn has_recorded_types(&self) -> bool {
        false
    }
    /// The names of the fields in this release's state that the recorded shape lacks, if a digest covers them.
    fn new_fields(&self) -> &[String] {
        &[]
    }
    /// Only digests of the same scheme can be compared.
    fn digest_scheme(&self) -> u64;
}

/// What a state machine has done with a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommandOutcome {
    Applied,
    Rejected,
    Undecodable,
}

/// The shape of a typed state machine, and how it relates to the recorded one.
pub struct Contract {
    pub own: Arc<[u8]>,
    pub own_hash: u64,
    pub own_id: ShapeId,
    /// `None` until the log has recorded a shape.
    pub active: Option<ActiveShape>,
    /// See [`Machine::base_form`].
    base_form: fn(&[u8]) -> Cow<'_, [u8]>,
}

/// How a replica names its shape to others. The upper half is a hash of the types, and the lower half also
/// covers the defaults and initial values. Releases 0.5 and 0.6 send one hash of everything.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShapeId(pub u64);

impl ShapeId {
    pub fn types(self) -> u32 {
        (self.0 >> u32::BITS) as u32
    }
}

pub struct ActiveShape {
    /// Empty if no release has told the shape of the active version.
    pub shape: Box<[u8]>,
    pub hash: u64,
    /// Identifies the tick with the first shape, at which the hash of outcomes began.
    pub origin: u64,
    pub rules: Box<dyn CommandRules>,
}

/// The part of a [`Contract`] that follows from the log alone, as a snapshot holds it.
pub(super) struct ShapeRecord {
    shape: Box<[u8]>,
    origin: u64,
    outcomes: u64,
    undoes_rejections: bool,
}

impl Contract {
    pub(super) fn new<M: Machine>(own: Arc<[u8]>, machine: &M) -> Contract {
        let own_hash = XxHash3_64::oneshot(&own);
        let own_id = ShapeId(machine.types_hash().unwrap_or(own_hash) << u32::BITS | own_hash >> u32::BITS);
        Contract { own_hash, own_id, own, active: None, base_form: M::base_form }
    }

    /// Prepares a call of this release for the log. Until a shape is recorded, peers may run release 0.4.
    #[inline]
    pub fn admit<'a>(&self, command: &'a [u8]) -> Translation<'a> {
        match &self.active {
            Some(active) => active.rules.admit(command),
            None => Ok((self.base_form)(command)),
        }
    }

    /// What a [`Declaration`] must name to take effect.
    pub fn recorded_hash(&self) -> u64 {
        self.active.as_ref().map_or(0, |active| active.hash)
    }
}

impl<M: Machine> Service<M> {
    /// `None` unless the state machine is typed.
    pub fn contract(&self) -> Option<&Contract> {
        self.contract.as_deref()
    }

    #[inline]
    pub(super) fn active_shape(&self) -> Option<&ActiveShape> {
        self.contract.as_ref()?.active.as_ref()
    }

    /// Records a shape, unless its sender had not seen the latest upgrade or the latest record.
    pub(super) fn declare(
        &mut self,
        tick: &ValueOrigin,
        Declaration { service, version, replaces }: Declaration,
        shape: &[u8],
    ) -> Result<(), Unsupported> {
        let is_current = self.contract().is_some_and(|contract| contract.recorded_hash() == replaces);
        if !is_current || (service, version) != (self.identity.name, self.version) {
            return Ok(());
        }
        self.identity.check_version(version)?;
        // A restore gives the tick another position, but keeps its session and its sequence number.
        let here = tick.session.wrapping_add(tick.sequence);
        let origin = self.active_shape().map_or(here, |active| active.origin);
        let Switches { has_level_7, undoes_rejections } = self.switches;
        let undoes_rejections = self.active_shape().map_or(has_level_7, |_| undoes_rejections);
        let outcomes = self.outcomes;
        self.adopt(Some(ShapeRecord { shape: shape.into(), origin, outcomes, undoes_rejections }), version)?;
        let replayed = self.contract.as_ref().filter(|_| !self.is_restored);
        let problem = replayed
            .and_then(|contract| contract.active.as_ref()?.rules.find_other_start(&mut self.compared_parts));
        problem.map_or(Ok(()), |problem| Err(Unsupported::Release(problem.into())))
    }

    /// Commands are addressed to the name, so each release can apply only those on its side of the tick that
    /// gives the service a name. It stops rather than skip the others.
    pub(super) fn follow_name(&mut self, tick: &Envelope<'_>) -> Result<(), Unsupported> {
        let (own, has_shape) = (self.identity.name, self.active_shape().is_some());
        match (tick.note, tick.context.and_then(|context| context.change)) {
            (Some(ShapeNote::TakesName { service, outcomes }), _) => {
                let holds = has_shape && (outcomes, self.version) == (self.outcomes, FIRST_VERSION);
                let was_unnamed = self.awaits_name || !own.is_named();
                if holds && service == own {
                    self.awaits_name = false;
                } else if holds && was_unnamed || service == own && !has_shape {
                    return Err(Unsupported::Named(service));
                }
                Ok(())
            }
            (Some(ShapeNote::Declares(Declaration { service: ServiceName::NONE, .. })), _)
            | (_, Some(Change::Upgrade { service: ServiceName::NONE, .. })) => self.check_name(),
            _ => Ok(()),
        }
    }

    fn check_name(&self) -> Result<(), Unsupported> {
        match self.awaits_name {
            true => Err(Unsupported::Renamed { former: ServiceName::NONE, own: self.identity.name }),
            false => Ok(()),
        }
    }

    /// After an upgrade the shape is unknown until a replica declares it.
    pub(super) fn forget_shape(&mut self) -> Result<(), Unsupported> {
        let Some(&ActiveShape { origin, .. }) = self.active_shape() else { return Ok(()) };
        let (outcomes, undoes_rejections) = (self.outcomes, self.switches.has_level_7);
        self.adopt(
            Some(ShapeRecord { shape: Box::default(), origin, outcomes, undoes_rejections }),
            self.version,
        )
    }

    /// Has the state machine follow this record, or none, while this version is active.
    pub(super) fn adopt(&mut self, record: Option<ShapeRecord>, version: u32) -> Result<(), Unsupported> {
        let Some(contract) = &self.contract else { return Ok(()) };
        self.steps.end_journal();
        let rules = self.machine.adopt_shape(record.as_ref().map(|record| &*record.shape), version);
        let rules = rules.map_err(|reason| Unsupported::Release(reason.into()))?;
        self.is_unused &= record.is_none();
        self.outcomes = record.as_ref().map_or(0, |record| record.outcomes);
        let undoes_rejections = record.as_ref().is_some_and(|record| record.undoes_rejections);
        let active = record.zip(rules).map(|(ShapeRecord { shape, origin, .. }, rules)| ActiveShape {
            hash: XxHash3_64::oneshot(&shape),
            shape,
            origin,
            rules,
        });
        self.contract = Some(Arc::new(Contract { own: Arc::clone(&contract.own), active, ..**contract }));
        self.switch(Switches { undoes_rejections, ..self.switches });
        Ok(())
    }

    /// Applies a command under the recorded shape, which must exist.
    #[inline(never)]
    pub(super) fn run_typed(
        &mut self,
        origin: &ValueOrigin,
        (command, validation): (&[u8], Option<Validation>),
        reply: &mut Vec<u8>,
    ) -> Result<(), Unsupported> {
        self.check_name()?;
        let active = self.contract.as_ref().and_then(|contract| contract.active.as_ref());
        let rules = &active.expect("the caller has checked it").rules;
        let validation = validation.filter(|validation| validation.is_for(self.identity.name));
        let stop = |reason: &str| {
            Err(undecodable(origin.position, validation.map_or(0, |mark| mark.highest), reason))
        };
        let door = validation.and_then(|validation| validation.door);
        let is_refusal = door.is_some_and(|door| door.is_refusal);
        let refusal = self.steps.void_reply(Step::COMMAND).or(is_refusal.then_some(command));
        let outcome = match refusal.map_or_else(|| rules.conform(command), |reply| Err(reply.into())) {
            Ok(command) => {
                if validation.is_some()
                    && let Some(loss) = rules.find_loss(&command)
                {
                    return stop(&loss);
                }
                self.steps.running = Some(Step::COMMAND);
                if let Some(journal) = &mut self.steps.journal {
                    let entry =
                        Entry::Command { origin: *origin, is_judged: door.is_some(), length: command.len() };
                    journal.add(self.machine.timers(), entry, &command);
                }
                match door {
                    Some(_) => self.machine.apply_judged(origin, &command, reply),
                    None => self.machine.apply(origin, &command, reply),
                }
                self.steps.running = None;
                rules.outcome(reply)
            }
            Err(refusal) => {
                *reply = refusal;
                CommandOutcome::Rejected
            }
        };
        if outcome == CommandOutcome::Undecodable && validation.is_some() {
            return stop(&String::from_utf8_lossy(reply));
        }
        if outcome != CommandOutcome::Applied {
            self.steps.note_rejection(origin);
        }
        // One release may reject what another cannot decode, so both count alike. Each step is a
        // bijection, so a difference never fades.
        let step = 1 + u64::from(outcome == CommandOutcome::Applied);
        self.outcomes = (self.outcomes ^ step).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29);
        Ok(())
    }

    pub(super) fn write_shape(&self, to: &mut Vec<u8>) {
        if let Some(ActiveShape { shape, origin, .. }) = self.active_shape() {
            to.extend_from_slice(&RECORDED);
            put_numbers(to, [*origin, self.outcomes]);
            put_bytes(to, shape);
            if self.switches.undoes_rejections {
                to.extend_from_slice(&UNDOES_REJECTIONS);
            }
        }
    }
}

impl ShapeRecord {
    /// Takes nothing unless there is a whole record.
    pub(super) fn read(from: &mut &[u8]) -> Option<ShapeRecord> {
        let rest = &mut from.strip_prefix(&RECORDED)?;
        let (origin, outcomes, shape) = (take_number(rest)?, take_number(rest)?, take_bytes(rest)?.into());
        let after_mark = rest.strip_prefix(&UNDOES_REJECTIONS);
        *from = after_mark.unwrap_or(rest);
        Some(ShapeRecord { shape, origin, outcomes, undoes_rejections: after_mark.is_some() })
    }
}

#[cold]
fn undecodable(position: Position, version: u32, reason: &str) -> Unsupported {
    let sentence = format!(
        "another release of this service has accepted the command at {position}, and this release cannot decode \
         it ({reason}). The replica stops instead of skipping it. Start a release that decodes the command, \
         such as its sender, whose highest version is {version}"
    );
    Unsupported::Release(sentence.into())
}
