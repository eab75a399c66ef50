//! Reads ahead in an archive, for the stamps that date the commands of plain clients.

use super::files::{ArchiveFiles, FileCursor};
use crate::embed::Position;
use paxos_admin::procedures::archive::{Archive, Walk};
use paxos_replica::service::Stamp;
use std::collections::VecDeque;

pub(super) struct StampFinder {
    walk: Walk<FileCursor>,
    /// The stamps of the walk's present instance that the replay may still need.
    stamps: VecDeque<(Position, Stamp)>,
}

impl StampFinder {
    pub(super) fn new(walk: Walk<FileCursor>) -> StampFinder {
        StampFinder { walk, stamps: VecDeque::new() }
    }

    /// The stamp for the command with this position and number. `None`: the archive ends before it.
    pub(super) fn find(
        &mut self,
        archive: &mut Archive<ArchiveFiles>,
        command: Position,
        number: u64,
    ) -> Option<Stamp> {
        loop {
            while self.stamps.pop_front_if(|(at, stamp)| *at < command || !stamp.dates(number)).is_some() {}
            if !self.stamps.is_empty() || !archive.advance(&mut self.walk) {
                return self.stamps.front().map(|(_, stamp)| *stamp);
            }
            let values = self.walk.values();
            self.stamps.extend(
                values.filter_map(|value| {
                    Some((value.origin.position, Stamp::read(&value.origin, value.bytes)?))
                }),
            );
        }
    }
}
