//! What a starting acceptor may do with its data directory (invariant 34).
//!
//! A path may lead to another directory than it did at the last start. The volume may be missing,
//! replaced or set back, and an old copy may lie under its mount point. So the directory carries a
//! [`DirectoryStamp`], and a *marker* outside the volume repeats it. Each start writes a later stamp
//! into the directory, and then into the marker. A crash between the two leaves the directory ahead,
//! which the next start accepts. A move to another volume takes the stamp along.
//! An orderly end raises the stamp as a start does, which outdates the copies of a running node.

use crate::protocol::safety::memory::Memory;

/// Names one start from one directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Generation {
    /// A random number that the directory keeps while its history is unbroken.
    pub identity: u64,
    /// How many starts and ends have used this identity.
    pub number: u64,
}

/// What a data directory says about itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DirectoryStamp {
    pub generation: Generation,
    pub replaces: Predecessor,
}

/// The directory whose place a new identity has taken. The marker may still name that one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Predecessor {
    None,
    Only(Generation),
    /// The operator has restored or recovered this directory. Those commands cannot find every marker.
    Any,
}

/// How the volume that a marker records compares with the present mounts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VolumeState {
    /// The directory is on the recorded file system.
    Same,
    /// Something is mounted at the recorded point, but the directory is on another file system.
    Replaced,
    /// Nothing is mounted at the recorded point.
    Absent,
}

/// What a marker says about the last start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LastStart {
    /// The markers of release 0.6.0 have none.
    pub generation: Option<Generation>,
    pub volume: VolumeState,
}

/// What an acceptor finds when it starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StartFacts {
    pub marker: Option<LastStart>,
    pub stamp: Option<DirectoryStamp>,
    pub has_log: bool,
}

/// What the acceptor may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Clearance {
    /// It trusts the directory, and writes the stamp and the marker before it acts.
    Start,
    /// It creates nothing, because its volume is missing.
    Wait,
    /// It founds no log, and writes only the stamp. The marker follows once it is a member, so that
    /// the former volume can still come back until then.
    Rejoin,
    /// Its log may be an old copy. It writes the stamp and the marker once its peers have confirmed it.
    Confirm,
}

impl Clearance {
    /// Tells the acceptor what it must not do with the memory that it has read.
    pub fn restrict(self, memory: &mut Memory) {
        memory.has_past |= self != Clearance::Start;
        memory.is_outdated |= self == Clearance::Confirm && !is_empty(memory);
    }
}

/// Whether an acceptor has taken part in no log, as far as it remembers.
pub fn is_empty(memory: &Memory) -> bool {
    memory.life() == 0 && memory.promised() == wire::Ballot::ZERO
}

impl DirectoryStamp {
    /// The stamp that `paxos restore` and `paxos recover` leave.
    pub fn chosen(identity: u64) -> DirectoryStamp {
        DirectoryStamp { generation: Generation { identity, number: 0 }, replaces: Predecessor::Any }
    }
}

impl StartFacts {
    pub fn decide(&self) -> Clearance {
        let Some(marker) = self.marker else { return Clearance::Start };
        match (self.descent(), marker.volume) {
            (Descent::Current, _) => Clearance::Start,
            (Descent::Successor, _) if self.has_log => Clearance::Start,
            (_, VolumeState::Absent) => Clearance::Wait,
            (Descent::Stranger, _) if self.has_log || self.stamp.is_some() => Clearance::Confirm,
            // The operator has emptied the directory.
            (_, VolumeState::Same) => Clearance::Start,
            (_, VolumeState::Replaced) => Clearance::Rejoin,
        }
    }

    /// The stamp of this start. `identity` is a fresh random number.
    pub fn next_stamp(&self, identity: u64) -> DirectoryStamp {
        let kept = self.stamp.filter(|_| self.descent() != Descent::Stranger);
        let last = kept.map_or(Generation { identity, number: 0 }, |stamp| stamp.generation);
        let replaces = match self.marker.and_then(|marker| marker.generation) {
            Some(marked) if marked.identity == last.identity => Predecessor::None,
            Some(marked) => Predecessor::Only(marked),
            // A start with another command line may find a marker that this one does not.
            None => kept.map_or(Predecessor::None, |stamp| stamp.replaces),
        };
        DirectoryStamp { generation: Generation { number: last.number.saturating_add(1), ..last }, replaces }
    }

    fn descent(&self) -> Descent {
        let Some(LastStart { generation: Some(marked), volume }) = self.marker else {
            return Descent::Successor;
        };
        let Some(DirectoryStamp { generation, replaces }) = self.stamp else { return Descent::Stranger };
        if generation.identity == marked.identity {
            return if generation.number >= marked.number { Descent::Current } else { Descent::Stranger };
        }
        match replaces {
            Predecessor::Only(former) if former == marked => Descent::Successor,
            // A directory under the mount point may have been restored long ago, if it has run since.
            Predecessor::Any if generation.number == 0 || volume != VolumeState::Absent => Descent::Successor,
            _ => Descent::Stranger,
        }
    }
}

/// How a directory is related to the one that the marker names.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Descent {
    /// It is that directory, and has missed no start.
    Current,
    /// It has taken that directory's place, or no marker names one.
    Successor,
    Stranger,
}

#[cfg(test)]
mod tests;
