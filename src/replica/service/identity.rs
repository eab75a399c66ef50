//! Which service a state belongs to, and which version of its code (invariant 20).

use super::Machine;
use super::contract::ShapeRecord;
use crate::envelope::{DoorMark, Validation, put_numbers, take_number};
use crate::replies::Scope;
use alloc::boxed::Box;
use alloc::vec::Vec;
use core::fmt;
use twox_hash::XxHash3_64;
use wire::{ParseServiceNameError, ServiceName};

/// Every service has this version until the log switches it.
pub const FIRST_VERSION: u32 = 1;

/// Why a state machine that has a position, and stores no records, gets none of these features.
pub const NEEDS_RECORDS: &str = "a state machine that implements `position` restarts without a snapshot, so \
    timers, request ids and versions need `store_record` and `load_records`. Implement both, or remove `position`";

/// Begins the bookkeeping of level 3. That of level 2 has its number of timers here.
const LABELLED: [u8; 24] = [0xff; 24];

/// What a state machine says of itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Identity {
    pub name: ServiceName,
    /// The versions that it can apply.
    pub lowest: u32,
    pub highest: u32,
    /// A hash of its type's name, or 0. Unnamed services have nothing else to tell them apart.
    pub type_hash: u64,
    pub is_typed: bool,
    pub scope: Scope,
}

/// What the bookkeeping of a state says of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Label {
    pub name: ServiceName,
    /// [`Label::UNBEGUN`] if the service waits for its beginning.
    pub version: u32,
    /// As in [`Identity`]. Only a state that is offered to a peer has one.
    pub type_hash: u64,
}

/// Why a state machine cannot hold a state, or cannot go on with it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unsupported {
    /// See [`NEEDS_RECORDS`].
    Database,
    Name,
    /// It declares no version, or the version 0.
    NoVersions,
    /// The state has this version, which the state machine lacks.
    Version {
        version: u32,
        own: Identity,
    },
    /// The state is that of another service.
    Service {
        found: ServiceName,
        own: ServiceName,
    },
    /// The state of an unnamed service comes from a state machine of another type.
    Type,
    /// The state has timers, and the state machine has none.
    Timers,
    /// Its records are not those that the library gave it.
    Records,
    /// A typed service has had another name.
    Renamed {
        former: ServiceName,
        own: ServiceName,
    },
    /// The unnamed typed service has taken this name, and this replica lacks the name or the state.
    Named(ServiceName),
    /// Other replicas have begun this service at another place in the order.
    OtherBeginning(ServiceName),
    /// Its types do not fit the recorded shape, or a validated command. The sentence says how.
    Release(Box<str>),
}

/// The service whose state has this bookkeeping.
pub fn name_of(mut bookkeeping: &[u8]) -> ServiceName {
    Label::read(&mut bookkeeping).unwrap_or(Label::NONE).name
}

/// The active version of that state.
pub fn version_of(mut bookkeeping: &[u8]) -> u32 {
    Label::read(&mut bookkeeping).unwrap_or(Label::NONE).version
}

impl Identity {
    pub(super) fn of(machine: &impl Machine) -> Result<Identity, Unsupported> {
        let name = machine.service_name().map(str::parse).transpose().map_err(|_| Unsupported::Name)?;
        let (lowest, highest) = machine.service_versions().into_inner();
        if !(FIRST_VERSION..=highest).contains(&lowest) {
            return Err(Unsupported::NoVersions);
        }
        let type_hash = machine.type_name().map_or(0, |name| XxHash3_64::oneshot(name.as_bytes()));
        Ok(Identity {
            name: name.unwrap_or_default(),
            lowest,
            highest,
            type_hash,
            is_typed: machine.shape().is_some(),
            scope: Scope::of(name.unwrap_or_default()),
        })
    }

    /// The mark of this release on the commands that it has decoded.
    pub fn mark(&self) -> Validation {
        Validation { door: Some(DoorMark::default()), ..Validation::new(self.name, self.highest) }
    }

    #[inline]
    pub fn check_version(&self, version: u32) -> Result<(), Unsupported> {
        let is_known = (self.lowest..=self.highest).contains(&version);
        if is_known { Ok(()) } else { Err(Unsupported::Version { version, own: *self }) }
    }

    /// Whether a peer's state will do. `has_choice`: the replica could replay the log instead.
    pub fn check_offer(&self, mut bookkeeping: &[u8], has_choice: bool) -> Result<(), Unsupported> {
        let label = Label::read(&mut bookkeeping).unwrap_or(Label::NONE);
        if label.name != self.name {
            return Err(Unsupported::Service { found: label.name, own: self.name });
        }
        // A shape says more than the name of a type, which a release may change.
        let is_identified =
            self.name.is_named() || self.is_typed && ShapeRecord::read(&mut bookkeeping).is_some();
        if has_choice && !is_identified && (self.type_hash == 0 || self.type_hash != label.type_hash) {
            return Err(Unsupported::Type);
        }
        self.check_label(label)
    }

    /// Whether the replica's own stored state will do. A service may take a name before its first upgrade,
    /// because only upgrades depend on the name.
    pub(super) fn check_stored(&self, label: Label) -> Result<(), Unsupported> {
        if label.name != self.name && (label.name.is_named() || label.version != FIRST_VERSION) {
            return Err(Unsupported::Service { found: label.name, own: self.name });
        }
        self.check_label(label)
    }

    fn check_label(&self, label: Label) -> Result<(), Unsupported> {
        if label.version == Label::UNBEGUN && self.is_typed {
            Ok(())
        } else {
            self.check_version(label.version)
        }
    }
}

impl Label {
    /// No release has this version, so those before 0.6 refuse the state.
    pub(super) const UNBEGUN: u32 = 0;
    /// Of a state whose bookkeeping has no label.
    pub(super) const NONE: Label = Label { name: ServiceName::NONE, version: FIRST_VERSION, type_hash: 0 };

    pub(super) fn write(&self, to: &mut Vec<u8>) {
        to.extend_from_slice(&LABELLED);
        to.extend_from_slice(&self.name.to_be_bytes());
        put_numbers(to, [self.version.into(), self.type_hash]);
    }

    /// Takes nothing unless there is a whole label.
    pub(super) fn read(from: &mut &[u8]) -> Option<Label> {
        let (name, mut rest) = from.strip_prefix(&LABELLED)?.split_first_chunk()?;
        let (version, type_hash) = (take_number(&mut rest)?.try_into().ok()?, take_number(&mut rest)?);
        *from = rest;
        Some(Label { name: ServiceName::from_be_bytes(*name), version, type_hash })
    }
}

impl Unsupported {
    /// Whether the service is past all versions of the state machine, so that no other peer can help.
    pub fn is_outdated(&self) -> bool {
        matches!(self, Unsupported::Version { version, own } if *version > own.highest)
    }

    /// Whether the state is older than all versions of the state machine, so that a later one would do.
    pub fn is_dropped_version(&self) -> bool {
        matches!(self, Unsupported::Version { version, own } if *version < own.lowest)
    }
}

impl core::error::Error for Unsupported {}

impl fmt::Display for Unsupported {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Unsupported::Database => f.write_str(NEEDS_RECORDS),
            Unsupported::Name => write!(f, "`service_name` is invalid: {ParseServiceNameError}"),
            Unsupported::NoVersions => f.write_str("`service_versions` must be a range of numbers from 1 on"),
            Unsupported::Version { version, own: Identity { name, lowest, highest, .. } } => {
                write!(f, "{} has version {version} here, and this state machine applies only ", name.describe())?;
                match highest - lowest {
                    0 => write!(f, "version {lowest}")?,
                    _ => write!(f, "versions {lowest} to {highest}")?,
                }
                write!(f, ". Start a release that has version {version}")?;
                if version < lowest {
                    f.write_str(", or, with an empty directory, start this one once an upgraded replica is ready")?;
                }
                Ok(())
            }
            Unsupported::Service { found, own } => write!(
                f,
                "the state belongs to {}, and this state machine to {}",
                found.describe(),
                own.describe()
            ),
            Unsupported::Named(name) => write!(
                f,
                "the unnamed service has taken the name {name}. Start a release with that name and an empty \
                 directory while another replica of it runs"
            ),
            Unsupported::Renamed { former: ServiceName::NONE, own } => write!(
                f,
                "this replica belongs to the unnamed service, whose commands it would skip under the name {own}. To \
                 take the name, run the unnamed release, stop all callers, let each replica read \
                 and close, and then start the named release. If another replica has the name already, start this \
                 one with an empty directory. For a new service, use another id"
            ),
            Unsupported::Renamed { former, own } => write!(
                f,
                "this replica has belonged to {}, and this release is {}. Commands are addressed to the name, so a \
                 typed service must keep it. Give a new service replicas with other ids and directories, or first \
                 retire the former service with `paxos release`",
                former.describe(),
                own.describe()
            ),
            Unsupported::OtherBeginning(name) => write!(
                f,
                "other replicas have begun the service {name} at another place in the order, as after `paxos \
                 release`, so this state cannot continue. Keep its directory if you need the data, and start \
                 with an empty one while another replica runs"
            ),
            Unsupported::Release(ref sentence) => f.write_str(sentence),
            Unsupported::Type => f.write_str("its state machine may be another; give the service a name"),
            Unsupported::Timers => f.write_str("it holds timers, and the state machine has no `timers`"),
            Unsupported::Records => f.write_str(
                "`load_records` does not end with the record of `position`. Store each record in the transaction of its \
                 position, and return all of them in order. To rejoin, start with an empty directory and database",
            ),
        }
    }
}
