//! Extensions let a report grow.
//!
//! From level 7 on, a report may end in extensions. Each has a tag, a length and that many bytes. A
//! reader skips the tags that it does not know, so a new fact needs a new tag and no new level. Packets
//! that decide the order have no extensions.

pub(crate) mod level6;

use crate::kinds::{View, fixed};
use crate::layout::{Declared, Struct, record};
use crate::{Body, FixedBody, Hold, Packet, PositionField, ProcessId, Refusal, level};
use core::fmt;
use zerocopy::byteorder::big_endian::{U16, U64};
use zerocopy::{FromBytes, IntoBytes};

record! {
    /// Stands before the bytes of each extension.
    pub struct ExtensionHeader: 2 bytes {
        /// What the extension says. A reader skips a tag that it does not know.
        pub tag: u8,
        /// How many bytes follow.
        pub size: u8,
    }
}

record! {
    /// In the status of a leader or client.
    pub struct PathRate: 8 bytes {
        /// What congestion control estimates for its path; 0 if unknown.
        pub bytes_per_second: U64,
    }
}

record! {
    /// In the last status of a learner that has failed.
    pub struct FailedTask: 1 bytes {
        /// 1: it has printed values; 2: it has archived the log.
        pub task: u8,
    }
}

record! {
    /// In the report of a typed service: the commands and timers that have failed.
    pub struct FailureReport: 20 bytes {
        /// How many commands have failed in this run of the replica.
        pub commands: U64,
        /// How many timers have.
        pub timers: U64,
        /// 1 if one has failed within the last ten minutes, otherwise 0.
        pub is_recent: u8,
        /// 1 if the replica applies nothing, because it has lacked a vote for seconds; otherwise 0.
        pub is_waiting: u8,
        /// The id of the replica whose vote it lacks.
        pub awaited: U16,
    }
}

record! {
    /// In the comparison of a release with new fields: a digest that also covers the fields which the
    /// recorded shape lacks.
    pub struct WholeDigest: 27 bytes {
        /// The last command in the state.
        pub after: PositionField,
        /// The digest.
        pub digest: U64 as Hex,
        /// 1 if the replica has upgraded a copy of its state first, otherwise 0.
        pub is_trial: u8,
        /// 1 if it asks its peers to do that, otherwise 0.
        pub wants_trial: u8,
        /// 1 if its new fields differ from those of a peer, otherwise 0.
        pub differs: u8,
    }
}

record! {
    /// In the admission of a client, which reads no log.
    pub struct LogLevel: 1 bytes {
        /// The protocol level of the log.
        pub level: u8,
    }
}

record! {
    /// In a report of saved positions: where the values begin that no saved state holds. An acceptor repeats it
    /// in its status while that keeps the log of a service from being trimmed.
    pub struct OnlyCopy: 8 bytes {
        /// The first instance with such a value; the highest number if there is none.
        pub first: U64,
    }
}

record! {
    /// In the comparison of a typed service: which code the replica runs. Replicas with the same code fail alike.
    pub struct RunningCode: 16 bytes {
        /// The session of the replica's client.
        pub session: U64 as Hex,
        /// A hash of the code.
        pub hash: U64 as Hex,
    }
}

record! {
    /// In the report of a replica that is not ready.
    pub struct HeldBack: 1 bytes {
        /// The number of the hold that it waits for; `wire dump` prints its reason.
        pub hold: u8,
    }
}

record! {
    /// In the status of a proposer: which processes have reported lately. It is missing while the proposer
    /// cannot tell, or hears strangers.
    pub struct RollDigest: 8 bytes {
        /// The sum of XXH3-64 over the role, id and incarnation of each, the proposer included.
        pub digest: U64 as Hex,
    }
}

/// Declares each extension once, with its tag.
macro_rules! extensions {
    ($($field:ident: $type:ident = $tag:literal,)+) => {
        /// The extensions of one report, as far as this release knows them.
        #[derive(Clone, Copy, Debug, Default)]
        pub struct Extensions {
            $(
                #[doc = concat!("The tag ", $tag, ".")]
                pub $field: Option<$type>,
            )+
        }

        /// The tag and the layout of each extension.
        pub(crate) const LAYOUTS: &[(u8, &Struct)] = &[$(($tag, &$type::LAYOUT)),+];
        /// Bytes of all extensions together.
        const BYTES_MAX: usize = 0 $(+ size_of::<ExtensionHeader>() + size_of::<$type>())+;

        impl Extensions {
            fn parse(mut bytes: &[u8]) -> Result<Extensions, Refusal> {
                let mut extensions = Extensions::default();
                while !bytes.is_empty() {
                    let (tag, body) = split_extension(&mut bytes).ok_or(MALFORMED)?;
                    match tag {
                        $($tag => extensions.$field = Some($type::read_from_bytes(body).or(Err(MALFORMED))?),)+
                        _ => {}
                    }
                }
                Ok(extensions)
            }

            /// The tail of a report with these extensions.
            pub fn to_bytes(&self) -> heapless::Vec<u8, BYTES_MAX> {
                let mut bytes = heapless::Vec::new();
                $(
                    if let Some(body) = &self.$field {
                        let header = ExtensionHeader { tag: $tag, size: size_of::<$type>() as u8 };
                        bytes.extend([header.as_bytes(), body.as_bytes()].into_iter().flatten().copied());
                    }
                )+
                bytes
            }
        }
    };
}

extensions! {
    path_rate: PathRate = 1,
    failed_task: FailedTask = 2,
    failures: FailureReport = 3,
    whole_digest: WholeDigest = 4,
    log_level: LogLevel = 5,
    only_copy: OnlyCopy = 6,
    running_code: RunningCode = 7,
    held_back: HeldBack = 8,
    roll: RollDigest = 9,
}

const MALFORMED: Refusal = Refusal::Field("a malformed extension");

/// A kind of packet that may end in extensions.
pub trait Extensible: FixedBody + Copy {
    /// Puts the extensions where release 0.10 expects those facts.
    #[doc(hidden)]
    fn fold(&mut self, _extensions: &Extensions) {}
}

impl Extensions {
    /// Why the replica that has sent this report is not ready.
    pub fn hold(&self) -> Option<Hold> {
        Hold::from_number(self.held_back?.hold)
    }

    /// The body and the tail of a report with these extensions, in a log of this level.
    pub fn attach<B: Extensible>(&self, mut body: B, level: u8) -> (B, heapless::Vec<u8, BYTES_MAX>) {
        if level >= level::HISTORY {
            return (body, self.to_bytes());
        }
        body.fold(self);
        (body, heapless::Vec::new())
    }
}

impl<'a> Packet<'a> {
    /// What a report says beyond its fixed fields, at any level.
    pub fn extensions(&self) -> Extensions {
        match self.extension_bytes() {
            [] => level6::unfold(self),
            bytes => Extensions::parse(bytes).expect("the packet was checked"),
        }
    }

    pub(crate) fn extension_bytes(&self) -> &'a [u8] {
        match self.body {
            Body::ProcessStatus(_, bytes)
            | Body::ServiceReport(_, bytes)
            | Body::ComparisonReport(_, bytes)
            | Body::Retention(_, bytes)
            | Body::Pressure(_, bytes)
            | Body::Reach(_, bytes)
            | Body::Admission(_, bytes) => bytes,
            _ => &[],
        }
    }
}

impl FailureReport {
    /// The replica whose vote this one has lacked for seconds.
    pub fn awaited(&self) -> Option<u16> {
        (self.is_waiting == 1).then_some(self.awaited.get())
    }
}

impl RollDigest {
    /// The digest of these processes, in any order.
    pub fn of(processes: impl Iterator<Item = ProcessId>) -> RollDigest {
        let hash = |ProcessId { role, id, incarnation }| {
            let mut bytes = [role as u8; 11];
            bytes[1..3].copy_from_slice(&id.to_be_bytes());
            bytes[3..].copy_from_slice(&incarnation.to_be_bytes());
            twox_hash::XxHash3_64::oneshot(&bytes)
        };
        RollDigest { digest: processes.map(hash).fold(0, u64::wrapping_add).into() }
    }
}

/// Takes the next extension from the front of a tail. Returns its tag and its bytes.
#[doc(hidden)]
pub fn split_extension<'a>(bytes: &mut &'a [u8]) -> Option<(u8, &'a [u8])> {
    let (header, rest) = ExtensionHeader::ref_from_prefix(bytes).ok()?;
    let (body, rest) = rest.split_at_checked(header.size.into())?;
    *bytes = rest;
    Some((header.tag, body))
}

/// Splits the bytes after the header into the fixed body of a report and its extensions.
pub(crate) fn extended<'a, T: View>(
    bytes: &'a [u8],
    name: &'static str,
) -> Result<(&'a T, &'a [u8]), Refusal> {
    let (body, tail) = fixed(bytes, name)?;
    Extensions::parse(tail).map(|_| (body, tail))
}

impl fmt::Display for Extensions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Extensions {
            path_rate,
            failed_task,
            failures,
            whole_digest,
            log_level,
            only_copy,
            running_code,
            roll,
            ..
        } = self;
        if let Some(rate) = path_rate.filter(|rate| rate.bytes_per_second > 0) {
            write!(f, " path {} B/s", rate.bytes_per_second)?;
        }
        if failed_task.is_some() {
            f.write_str(" (failed)")?;
        }
        if let Some(failed) = failures.filter(|failed| failed.commands > 0 || failed.timers > 0) {
            write!(f, " failed commands {} timers {}", failed.commands, failed.timers)?;
        }
        if let Some(id) = failures.and_then(|failed| failed.awaited()) {
            write!(f, " awaits replica {id}")?;
        }
        if let Some(WholeDigest { after, digest, is_trial, .. }) = whole_digest {
            write!(
                f,
                " {} {:016x} after {after}",
                if *is_trial == 1 { "trial" } else { "whole" },
                digest.get()
            )?;
        }
        if let Some(OnlyCopy { first }) = only_copy.filter(|only| only.first < u64::MAX) {
            write!(f, " only copy from i{first}")?;
        }
        if let Some(RunningCode { session, hash }) = running_code {
            write!(f, " session {session} runs code {:016x}", hash.get())?;
        }
        if let Some(RollDigest { digest }) = roll {
            write!(f, " roll {:016x}", digest.get())?;
        }
        if let Some(hold) = self.hold() {
            write!(f, " ({hold})")?;
        }
        log_level.map_or(Ok(()), |LogLevel { level }| write!(f, " level {level}"))
    }
}

#[cfg(test)]
mod tests;
