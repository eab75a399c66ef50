//! How a replica puts a time stamp and a request id around a command.
//!
//! ```text
//! MAGIC  session  sequence  flags  [time]  [client  sequence]  [timers seen]  [context]  [note]  command
//! ```
//!
//! A value is an envelope only if it names its own session and its own sequence number. So a copy of
//! an envelope is a plain command, wherever it is submitted. A replica also wraps any command that would
//! pass for an envelope in its place.
//!
//! Envelopes that were stored below protocol level 3 have no [`Context`], and those below level 4 no
//! [`ShapeNote`]. Those below level 5 have no [`DoorMark`], [`Scope`] or [`Change::Begin`].

use super::replies::{RequestId, Scope};
use crate::protocol::Nanos;
use crate::protocol::safety::only_copy::{ENVELOPE_FLAGS_AT, ENVELOPE_MAGIC as MAGIC, IS_TICK, IS_VALIDATED};
use alloc::vec::Vec;
use twox_hash::XxHash3_64;
use wire::ServiceName;

const HAS_TIME: u8 = 1;
const HAS_ID: u8 = 2;
const HAS_CONTEXT: u8 = 8;
const REBASES: u8 = 16;
const UPGRADES: u8 = 32;
/// No tick both rebases and upgrades. So level 5 uses that pair once for ticks and once for
/// commands.
const BEGINS: u8 = REBASES | UPGRADES;
const HAS_SCOPE: u8 = REBASES | UPGRADES;
const DECLARES: u8 = 64;
const TAKES_NAME: u8 = DECLARES | IS_VALIDATED;
/// The same flags without a tick.
const IS_JUDGED: u8 = TAKES_NAME;
/// The flags of a [`DoorMark`].
const IS_REFUSAL: u8 = 1;
const HAS_IDENTITY: u8 = 2;

/// The most bytes that an envelope without a context adds to a command.
pub const OVERHEAD: usize = MAGIC.len() + 16 + 1 + 8 + 16;
/// The same for any envelope, also that of a tick.
pub const OVERHEAD_MAX: usize = OVERHEAD + 16 + 8 + ServiceName::LENGTH;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Envelope<'a> {
    /// What its sender took for cluster time when it submitted the value.
    pub time: Option<Nanos>,
    pub id: Option<RequestId>,
    /// `Some`: there is no command, only the time. Its sender had seen this many timers set.
    pub tick: Option<u64>,
    pub context: Option<Context>,
    pub note: Option<ShapeNote>,
    pub command: &'a [u8],
}

/// What the replica of a typed service says about its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShapeNote {
    /// A tick has a shape in place of the command.
    Declares(Declaration),
    /// The sender has decoded the command.
    Validated(Validation),
    /// A tick gives the unnamed service this name, if its hash of outcomes is still this one.
    TakesName { service: ServiceName, outcomes: u64 },
}

/// Which service and version a shape describes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Declaration {
    pub service: ServiceName,
    pub version: u32,
    /// The hash of the recorded shape that the sender has seen, or 0.
    pub replaces: u64,
}

/// Which release has decoded a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Validation {
    /// A hash of the service's name, which is four times as long.
    pub(super) service: u64,
    /// The highest version of the release.
    pub highest: u32,
    pub door: Option<DoorMark>,
}

/// The sender has judged the call for all replicas. See [`super::door`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DoorMark {
    /// The envelope holds the reply in place of a command.
    pub is_refusal: bool,
    /// Identifies the command that the caller has sent, if the envelope holds something else.
    pub identity: Option<u64>,
}

impl Validation {
    pub fn new(service: ServiceName, highest: u32) -> Validation {
        Validation { service: XxHash3_64::oneshot(&service.to_be_bytes()), highest, door: None }
    }

    pub fn is_for(self, service: ServiceName) -> bool {
        self.service == Validation::new(service, self.highest).service
    }
}

/// What the sender had applied when it read its clock. See [`super::timeline`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Context {
    /// How many values, counted from the first one with a context.
    pub seen: u64,
    /// How many rebases.
    pub base: u64,
    /// Only a tick has one.
    pub change: Option<Change>,
    /// Only a command with a request id has one.
    pub scope: Scope,
}

/// What a tick does beside telling the time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// Cluster time is this far ahead of the acceptors' clocks from now on.
    Rebase { skew: Nanos },
    /// Switches a service to this version, if it has a lower one.
    Upgrade { service: ServiceName, version: u32 },
    /// Lets a service begin here with this version, unless it has begun.
    Begin { service: ServiceName, version: u32 },
}

impl<'a> Envelope<'a> {
    /// `None`: the value with this session and sequence number is a plain command.
    #[inline]
    pub fn open(session: u64, sequence: u64, value: &'a [u8]) -> Option<Envelope<'a>> {
        Envelope::parse(session, sequence, value.strip_prefix(MAGIC)?)
    }

    /// The bytes behind a tick that has nothing else, not even a time.
    #[inline]
    pub fn text_of_tick(session: u64, sequence: u64, value: &'a [u8]) -> Option<&'a [u8]> {
        let is_bare_tick = value.get(ENVELOPE_FLAGS_AT) == Some(&IS_TICK);
        is_bare_tick.then(|| Envelope::open(session, sequence, value))?.map(|tick| tick.command)
    }

    /// Not inlined, so that a plain command costs no call.
    #[inline(never)]
    fn parse(session: u64, sequence: u64, mut rest: &'a [u8]) -> Option<Envelope<'a>> {
        let rest = &mut rest;
        let (place, flags) = ((take_number(rest)?, take_number(rest)?), *rest.split_off_first()?);
        if place != (session, sequence) {
            return None;
        }
        let mut field = |flag: u8| if flags & flag == 0 { Some(None) } else { take_number(rest).map(Some) };
        let (time, client, sequence, tick) =
            (field(HAS_TIME)?, field(HAS_ID)?, field(HAS_ID)?, field(IS_TICK)?);
        let id = client.zip(sequence).map(|(client, sequence)| RequestId { client, sequence });
        let (seen, base) = (field(HAS_CONTEXT)?, field(HAS_CONTEXT)?);
        let (mut change, mut scope) = (None, Scope::SHARED);
        match flags & (REBASES | UPGRADES) {
            0 => {}
            REBASES => change = Some(Change::Rebase { skew: take_number(rest)? }),
            HAS_SCOPE if tick.is_none() => scope = Scope(take_number(rest)?),
            kind => {
                let (version, service) = (take_number(rest)?.try_into().ok()?, take_name(rest)?);
                change = Some(match kind {
                    BEGINS => Change::Begin { service, version },
                    _ => Change::Upgrade { service, version },
                });
            }
        }
        let context = seen.zip(base).map(|(seen, base)| Context { seen, base, change, scope });
        let note = match flags & (DECLARES | IS_VALIDATED) {
            0 => None,
            DECLARES if tick.is_some() => {
                let (version, replaces) = (take_number(rest)?.try_into().ok()?, take_number(rest)?);
                Some(ShapeNote::Declares(Declaration { service: take_name(rest)?, version, replaces }))
            }
            TAKES_NAME if tick.is_some() => {
                Some(ShapeNote::TakesName { outcomes: take_number(rest)?, service: take_name(rest)? })
            }
            kind @ (IS_VALIDATED | IS_JUDGED) => {
                let (service, highest) = (take_number(rest)?, take_number(rest)?.try_into().ok()?);
                let door = if kind == IS_JUDGED { Some(DoorMark::read(rest)?) } else { None };
                Some(ShapeNote::Validated(Validation { service, highest, door }))
            }
            _ => return None,
        };
        (flags & (REBASES | UPGRADES) == 0 || context.is_some()).then_some(Envelope {
            time,
            id,
            tick,
            context,
            note,
            command: rest,
        })
    }

    /// The value to submit with this session and sequence number.
    pub fn seal(&self, session: u64, sequence: u64) -> Vec<u8> {
        let mut value = Vec::with_capacity(OVERHEAD_MAX + self.command.len());
        self.seal_into(session, sequence, &mut value);
        value
    }

    /// Like [`Envelope::seal`], but replaces the contents of `value`.
    pub fn seal_into(&self, session: u64, sequence: u64, value: &mut Vec<u8>) {
        let flag = |is_set: bool, flag: u8| if is_set { flag } else { 0 };
        let change = self.context.and_then(|context| context.change);
        let scope = self.id.and(self.context).map(|context| context.scope);
        let scope = scope.filter(|scope| *scope != Scope::SHARED);
        value.clear();
        value.extend_from_slice(MAGIC);
        put_numbers(value, [session, sequence]);
        value.push(
            flag(self.time.is_some(), HAS_TIME)
                | flag(self.id.is_some(), HAS_ID)
                | flag(self.tick.is_some(), IS_TICK)
                | flag(self.context.is_some(), HAS_CONTEXT)
                | flag(matches!(change, Some(Change::Rebase { .. })), REBASES)
                | flag(matches!(change, Some(Change::Upgrade { .. })), UPGRADES)
                | flag(matches!(change, Some(Change::Begin { .. })), BEGINS)
                | flag(scope.is_some(), HAS_SCOPE)
                | flag(matches!(self.note, Some(ShapeNote::Declares(_))), DECLARES)
                | flag(matches!(self.note, Some(ShapeNote::Validated(_))), IS_VALIDATED)
                | flag(self.door_mark().is_some(), IS_JUDGED)
                | flag(matches!(self.note, Some(ShapeNote::TakesName { .. })), TAKES_NAME),
        );
        let id = self.id.into_iter().flat_map(|id| [id.client, id.sequence]);
        put_numbers(value, self.time.into_iter().chain(id).chain(self.tick));
        put_numbers(value, self.context.into_iter().flat_map(|context| [context.seen, context.base]));
        match change {
            Some(Change::Rebase { skew }) => put_numbers(value, [skew]),
            Some(Change::Upgrade { service, version } | Change::Begin { service, version }) => {
                put_numbers(value, [version.into()]);
                value.extend_from_slice(&service.to_be_bytes());
            }
            None => put_numbers(value, scope.map(|scope| scope.0)),
        }
        match self.note {
            Some(ShapeNote::TakesName { service, outcomes }) => {
                put_numbers(value, [outcomes]);
                value.extend_from_slice(&service.to_be_bytes());
            }
            Some(ShapeNote::Declares(Declaration { service, version, replaces })) => {
                put_numbers(value, [version.into(), replaces]);
                value.extend_from_slice(&service.to_be_bytes());
            }
            Some(ShapeNote::Validated(Validation { service, highest, door })) => {
                put_numbers(value, [service, highest.into()]);
                door.inspect(|door| door.write(value));
            }
            None => {}
        }
        value.extend_from_slice(self.command);
    }

    pub fn door_mark(&self) -> Option<DoorMark> {
        if let Some(ShapeNote::Validated(validation)) = self.note { validation.door } else { None }
    }
}

impl DoorMark {
    fn read(from: &mut &[u8]) -> Option<DoorMark> {
        let flags = *from.split_off_first()?;
        let identity = if flags & HAS_IDENTITY == 0 { None } else { Some(take_number(from)?) };
        Some(DoorMark { is_refusal: flags & IS_REFUSAL != 0, identity })
    }

    fn write(self, to: &mut Vec<u8>) {
        to.push(u8::from(self.is_refusal) * IS_REFUSAL + u8::from(self.identity.is_some()) * HAS_IDENTITY);
        put_numbers(to, self.identity);
    }
}

fn take_name(from: &mut &[u8]) -> Option<ServiceName> {
    from.split_off(..ServiceName::LENGTH)?.try_into().ok().map(ServiceName::from_be_bytes)
}

pub(super) fn put_numbers(to: &mut Vec<u8>, numbers: impl IntoIterator<Item = u64>) {
    numbers.into_iter().for_each(|number| to.extend_from_slice(&number.to_be_bytes()));
}

pub(super) fn take_number(from: &mut &[u8]) -> Option<u64> {
    from.split_off(..8)?.try_into().ok().map(u64::from_be_bytes)
}

/// Writes the length first.
pub(super) fn put_bytes(to: &mut Vec<u8>, bytes: &[u8]) {
    put_numbers(to, [bytes.len() as u64]);
    to.extend_from_slice(bytes);
}

pub(super) fn take_bytes<'a>(from: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = take_number(from)? as usize;
    from.split_off(..length)
}

#[cfg(test)]
mod tests {
    use super::*;

    const FULL: Envelope<'static> = Envelope {
        time: Some(3),
        id: Some(RequestId { client: 4, sequence: 5 }),
        tick: None,
        context: None,
        note: None,
        command: b"incr",
    };

    #[test]
    fn an_envelope_opens_only_in_its_own_place() {
        let tick = Envelope { time: Some(3), tick: Some(9), ..Envelope::default() };
        let upgrade = Change::Upgrade { service: "orders".parse().unwrap(), version: 2 };
        let begin = Change::Begin { service: "orders".parse().unwrap(), version: 2 };
        let in_context = [
            (FULL, None, Scope(9)),
            (FULL, None, Scope::SHARED),
            (tick, Some(Change::Rebase { skew: 8 }), Scope::SHARED),
            (tick, Some(upgrade), Scope::SHARED),
            (tick, Some(begin), Scope::SHARED),
        ]
        .map(|(envelope, change, scope)| Envelope {
            context: Some(Context { seen: 6, base: 7, change, scope }),
            ..envelope
        });
        let declaration = Declaration { service: "orders".parse().unwrap(), version: 2, replaces: 3 };
        let with_notes = [
            Envelope {
                note: Some(ShapeNote::TakesName { service: declaration.service, outcomes: 4 }),
                ..tick
            },
            Envelope { note: Some(ShapeNote::Declares(declaration)), command: b"shape", ..tick },
            Envelope {
                note: Some(ShapeNote::Validated(Validation::new(declaration.service, 2))),
                ..in_context[0]
            },
        ];
        let judged = [DoorMark::default(), DoorMark { is_refusal: true, identity: Some(8) }].map(|door| {
            let validation = Validation { door: Some(door), ..Validation::new(declaration.service, 2) };
            Envelope { note: Some(ShapeNote::Validated(validation)), ..in_context[0] }
        });
        for envelope in [FULL, tick, Envelope { time: None, ..FULL }, Envelope::default()]
            .into_iter()
            .chain(in_context)
            .chain(with_notes)
            .chain(judged)
        {
            let value = envelope.seal(1, 2);
            assert!(value.len() <= envelope.command.len() + OVERHEAD_MAX);
            assert_eq!(Envelope::open(1, 2, &value), Some(envelope));
            assert_eq!((Envelope::open(1, 3, &value), Envelope::open(2, 2, &value)), (None, None));
        }
    }

    #[test]
    fn the_format_stays_and_a_cut_envelope_is_a_plain_command() {
        let (value, number) = (FULL.seal(1, 2), u64::to_be_bytes);
        let parts: [&[u8]; 8] =
            [MAGIC, &number(1), &number(2), &[3], &number(3), &number(4), &number(5), b"incr"];
        assert_eq!(value, parts.concat());
        assert!((0..OVERHEAD).all(|length| Envelope::open(1, 2, &value[..length]).is_none()));
    }
}
