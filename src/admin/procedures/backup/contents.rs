//! What a backup says of itself, in its last two frames.

use crate::protocol::safety::succession::PositionRecord;
use crate::protocol::safety::value_list::Position;
use crate::pure_std::io::{self, ErrorKind, Read};
use crate::replica::snapshot::{SnapshotHead, SnapshotReader};
use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::Range;
use wire::{ServiceName, level};
use zerocopy::byteorder::big_endian::{U16, U32, U64};
use zerocopy::{FromBytes, FromZeros, Immutable, IntoBytes, KnownLayout, Unaligned};

/// Follows a manifest that is incomplete without the details. Only backups up to release 0.10 may lack it.
const NEEDS_DETAILS: u8 = 1;

/// What a backup holds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Contents {
    /// `None`: release 0.3 wrote it.
    pub origin: Option<Origin>,
    pub log_id: u32,
    pub level: u8,
    /// They begin at 0 or at a checkpoint.
    pub instances: Range<u64>,
    /// The instances from this one on were accepted by a stopped acceptor, and may not have been decided.
    pub decided_until: u64,
    /// The digest of the log up to the end of `instances`. An archiver that resumes there compares it.
    pub digest: Option<u64>,
    pub longest_batch: u16,
    /// No value of the order precedes these instances.
    pub is_whole: bool,
    pub sessions: u32,
    pub states: Vec<StoredService>,
    /// The batches follow this many restarts of the writer.
    pub(in crate::procedures) restarts: u32,
}

/// Where and when a backup was begun.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Origin {
    pub cluster: String,
    pub unix_seconds: u64,
    /// The lines of the configuration that all hosts share. Empty before release 0.5.
    pub settings: String,
}

/// The state of one service in a backup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredService {
    pub name: ServiceName,
    /// The last command that the state includes.
    pub position: Position,
    pub bytes: u64,
    pub stream: u32,
}

#[derive(Default, FromBytes, IntoBytes, Immutable, KnownLayout, Unaligned)]
#[repr(C)]
struct Manifest {
    log_id: U32,
    level: u8,
    first: U64,
    until: U64,
    longest_batch: U16,
    is_whole: u8,
    sessions: U32,
    /// These three describe the state of a backup without details. The writer leaves them zero.
    has_state: u8,
    state_position: PositionRecord,
    state_bytes: U64,
}

/// The name of the cluster follows it, and then a [`ServiceRecord`] for each state. Last come the settings
/// after their length, which release 0.4 ignores, and the digest, which release 0.10 ignores.
#[derive(FromBytes, IntoBytes, Immutable, KnownLayout, Unaligned)]
#[repr(C)]
struct Details {
    unix_seconds: U64,
    decided_until: U64,
    restarts: U32,
    services: U32,
    name_length: U32,
}

#[derive(FromBytes, IntoBytes, Immutable, KnownLayout, Unaligned)]
#[repr(C)]
struct ServiceRecord {
    position: PositionRecord,
    bytes: U64,
    stream: U32,
    name: ServiceName,
}

impl Contents {
    pub(super) fn manifest(&self) -> Vec<u8> {
        let manifest = Manifest {
            log_id: self.log_id.into(),
            level: self.level,
            first: self.instances.start.into(),
            until: self.instances.end.into(),
            longest_batch: self.longest_batch.into(),
            is_whole: self.is_whole.into(),
            sessions: self.sessions.into(),
            ..Manifest::new_zeroed()
        };
        [manifest.as_bytes(), &[NEEDS_DETAILS]].concat()
    }

    pub(super) fn details(&self) -> Vec<u8> {
        let origin = self.origin.clone().unwrap_or_default();
        let details = Details {
            unix_seconds: origin.unix_seconds.into(),
            decided_until: self.decided_until.into(),
            restarts: self.restarts.into(),
            services: (self.states.len() as u32).into(),
            name_length: (origin.cluster.len() as u32).into(),
        };
        let mut bytes = [details.as_bytes(), origin.cluster.as_bytes()].concat();
        for state in &self.states {
            let record = ServiceRecord {
                position: state.position.into(),
                bytes: state.bytes.into(),
                stream: state.stream.into(),
                name: state.name,
            };
            bytes.extend_from_slice(record.as_bytes());
        }
        bytes.extend_from_slice(&(origin.settings.len() as u32).to_be_bytes());
        bytes.extend_from_slice(origin.settings.as_bytes());
        bytes.extend(self.digest.into_iter().flat_map(u64::to_be_bytes));
        bytes
    }

    /// `None`: a later release wrote it.
    pub(super) fn parse(manifest: &[u8], details: Option<&[u8]>) -> Option<Contents> {
        let (manifest, rest) = Manifest::ref_from_prefix(manifest).ok()?;
        let is_known = rest.is_empty() || rest == [NEEDS_DETAILS] && details.is_some();
        if !is_known || manifest.level > level::HIGHEST || manifest.first > manifest.until {
            return None;
        }
        let mut contents = Contents {
            log_id: manifest.log_id.get(),
            level: manifest.level,
            instances: manifest.first.get()..manifest.until.get(),
            decided_until: manifest.until.get(),
            longest_batch: manifest.longest_batch.get(),
            is_whole: manifest.is_whole != 0,
            sessions: manifest.sessions.get(),
            ..Contents::default()
        };
        let Some(details) = details else {
            let (position, bytes) = (manifest.state_position.into(), manifest.state_bytes.get());
            let state = StoredService { name: ServiceName::NONE, position, bytes, stream: 0 };
            contents.states.extend((manifest.has_state != 0).then_some(state));
            return Some(contents);
        };
        let (details, mut rest) = Details::ref_from_prefix(details).ok()?;
        let cluster = str::from_utf8(rest.split_off(..details.name_length.get() as usize)?).ok()?.into();
        (contents.decided_until, contents.restarts) = (details.decided_until.get(), details.restarts.get());
        for _ in 0..details.services.get() {
            let record;
            (record, rest) = ServiceRecord::ref_from_prefix(rest).ok()?;
            contents.states.push(StoredService {
                name: record.name,
                position: record.position.into(),
                bytes: record.bytes.get(),
                stream: record.stream.get(),
            });
        }
        let settings = match U32::ref_from_prefix(rest) {
            Ok((length, rest)) => {
                let (text, rest) = rest.split_at_checked(length.get() as usize)?;
                contents.digest = rest.first_chunk().copied().map(u64::from_be_bytes);
                str::from_utf8(text).ok()?.into()
            }
            Err(_) => String::new(),
        };
        contents.origin = Some(Origin { cluster, unix_seconds: details.unix_seconds.get(), settings });
        Some(contents)
    }
}

/// The service whose state this is.
pub fn service_of<R>(snapshot: &SnapshotReader<R>) -> ServiceName {
    crate::replica::service::name_of(&snapshot.bookkeeping)
}

/// A snapshot as a backup stores it: the length of the bookkeeping in 8 bytes, the bookkeeping, and the
/// state machine's bytes. Reading fails unless the snapshot is complete.
pub fn pack_state<R: Read>(mut snapshot: SnapshotReader<R>) -> impl Read {
    let bookkeeping = core::mem::take(&mut snapshot.bookkeeping);
    let front = [&(bookkeeping.len() as u64).to_be_bytes()[..], &bookkeeping].concat();
    VecDeque::from(front).chain(snapshot)
}

/// Reads what [`pack_state`] has put before the state machine's bytes.
pub fn unpack_head(service: &StoredService, state: &mut impl Read) -> io::Result<SnapshotHead> {
    let (mut length, mut head) = ([0; 8], SnapshotHead::from(service.position));
    state.read_exact(&mut length)?;
    let length = u64::from_be_bytes(length);
    if state.take(length).read_to_end(&mut head.bookkeeping)? as u64 != length {
        return Err(ErrorKind::UnexpectedEof.into());
    }
    Ok(head)
}
