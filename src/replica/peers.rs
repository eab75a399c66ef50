//! What a replica has heard of the other replicas of its service.
//!
//! Each peer has one row. The views say how long its silence is tolerated: a peer *runs* for [`PEER_LIFE`] after
//! its last report, and its digests count for [`DIGEST_LIFE`], because a dispute must outlast a short outage.

use super::digests::DigestKind;
use super::first_comparison::PeerStage;
use super::new_fields::PeerFields;
use super::service::ShapeId;
use crate::limits::{MS, REPLICAS};
use crate::protocol::Nanos;
use crate::protocol::learner::PeerReplica;
use crate::protocol::safety::value_list::Position;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::ops::RangeInclusive;
use wire::{Agreement, ServiceReport};

/// How often a replica reports to its peers.
pub(super) const REPORT_INTERVAL: Nanos = 1000 * MS;
/// How long a replica listens before it knows its peers.
pub(super) const LISTENING_TIME: Nanos = 5 * REPORT_INTERVAL / 2;
pub(super) const PEER_LIFE: Nanos = 5 * REPORT_INTERVAL;
pub(super) const DIGEST_LIFE: Nanos = 10 * REPORT_INTERVAL;
/// How many runs of a twin are remembered. A failure may await the vote of one that has restarted since.
const TWIN_RUNS: usize = 8;

#[derive(Default)]
pub(super) struct Peers {
    /// The time of the latest turn.
    now: Nanos,
    listens_since: Option<Nanos>,
    rows: BTreeMap<u16, Peer>,
}

#[derive(Default)]
pub(super) struct Peer {
    /// `None` if only its comparison has come.
    pub report: Option<PeerReport>,
    /// What its present process has said of its types.
    pub shape: Option<ShapeId>,
    /// Its present process runs the code of this replica.
    pub is_twin: bool,
    /// The sessions of its runs with that code, the newest first, and when each was last heard.
    twin_runs: Vec<(u64, Nanos)>,
    digests: [Option<PeerDigests>; 2],
    /// `Some` if it runs the release of this replica, and that has new fields.
    pub fields: Option<PeerFields>,
}

pub(super) struct PeerReport {
    pub heard: Nanos,
    pub sender: PeerReplica,
    pub is_ready: bool,
    pub agreement: Agreement,
    pub versions: RangeInclusive<u32>,
    pub stage: PeerStage,
}

/// The latest digests of one kind that a peer has reported.
pub(super) struct PeerDigests {
    pub heard: Nanos,
    /// Its incarnation, if it [is older](PeerReplica::is_older).
    pub older_start: Option<u64>,
    digests: Vec<(Position, u64)>,
}

impl PeerDigests {
    pub(crate) fn after(&self, position: Position) -> Option<u64> {
        self.digests.iter().find(|(after, _)| *after == position).map(|(_, digest)| *digest)
    }
}

impl Peers {
    /// Begins a turn. `has_level`: the replica knows the log, so its peers can hear it and answer.
    pub(crate) fn turn(&mut self, now: Nanos, has_level: bool) {
        self.now = now;
        self.listens_since = self.listens_since.or(has_level.then_some(now));
    }

    /// Whether every running peer would have been heard by now.
    pub(crate) fn are_known(&self) -> bool {
        self.listens_since.is_some_and(|since| self.silence(since) >= LISTENING_TIME)
    }

    /// The time since something was heard.
    pub(crate) fn silence(&self, heard: Nanos) -> Nanos {
        self.now.saturating_sub(heard)
    }

    /// Returns the stage that the same process had before. A new process counts as ready, because the former one
    /// may have closed while it was waiting.
    pub(crate) fn hears_report(&mut self, sender: PeerReplica, news: &ServiceReport) -> PeerStage {
        let known = self.candidates().find(|(_, report)| report.sender.id == sender.id);
        let known = known.filter(|(_, report)| report.sender.incarnation == sender.incarnation);
        let before = known.map_or(PeerStage::Ready, |(_, report)| report.stage);
        let (heard, stage, row) = (self.now, before.after(&news.replica), self.row(sender.id));
        if row.report.as_ref().is_some_and(|report| report.sender.incarnation != sender.incarnation) {
            (row.shape, row.is_twin) = (None, false);
        }
        let (is_ready, agreement) = (news.replica.is_ready == 1, news.replica.agreement());
        // A restarted peer may have other values in its new fields, and the state of a diverged one no longer counts.
        row.fields.take_if(|_| stage > before || agreement == Agreement::Diverged);
        row.report =
            Some(PeerReport { heard, sender, is_ready, agreement, versions: news.versions(), stage });
        before
    }

    /// A peer without digests does not count towards a majority.
    pub(crate) fn hears_digests(
        &mut self,
        kind: DigestKind,
        peer: PeerReplica,
        digests: Vec<(Position, u64)>,
    ) {
        let (heard, older_start) = (self.now, peer.is_older.then_some(peer.incarnation));
        self.row(peer.id).digests[kind as usize] =
            (!digests.is_empty()).then_some(PeerDigests { heard, older_start, digests });
    }

    pub(crate) fn hears_twin(&mut self, id: u16, session: u64) {
        let (now, row) = (self.now, self.row(id));
        row.is_twin = true;
        row.twin_runs.retain(|(known, _)| *known != session);
        row.twin_runs.truncate(TWIN_RUNS - 1);
        row.twin_runs.insert(0, (session, now));
    }

    /// The row of this peer. In a full table it takes the place of the peer that has been silent for longest.
    pub(crate) fn row(&mut self, id: u16) -> &mut Peer {
        if self.rows.len() == REPLICAS && !self.rows.contains_key(&id) {
            let heard = |(_, row): &(&u16, &Peer)| row.report.as_ref().map(|report| report.heard);
            let oldest = self.rows.iter().min_by_key(heard).map(|(id, _)| *id);
            self.rows.remove(&oldest.expect("the table is full"));
        }
        self.rows.entry(id).or_default()
    }

    pub(crate) fn rows_mut(&mut self) -> impl Iterator<Item = &mut Peer> {
        self.rows.values_mut()
    }

    /// Every peer that has reported during this run.
    pub(crate) fn all(&self) -> impl Iterator<Item = (&Peer, &PeerReport)> {
        self.rows.values().filter_map(|row| Some((row, row.report.as_ref()?)))
    }

    pub(crate) fn running(&self) -> impl Iterator<Item = (&Peer, &PeerReport)> {
        self.all().filter(|(_, report)| self.silence(report.heard) < PEER_LIFE)
    }

    /// The running peers with which a comparison makes sense, because they have not diverged.
    pub(crate) fn candidates(&self) -> impl Iterator<Item = (&Peer, &PeerReport)> {
        self.running().filter(|(_, report)| report.agreement != Agreement::Diverged)
    }

    /// The peers that count towards a majority of this kind of digests, with their ids.
    pub(crate) fn digests(&self, kind: DigestKind) -> impl Iterator<Item = (u16, &PeerDigests)> + Clone {
        let all =
            self.rows.iter().filter_map(move |(id, row)| Some((*id, row.digests[kind as usize].as_ref()?)));
        all.filter(|(_, digests)| self.silence(digests.heard) < DIGEST_LIFE)
    }

    pub(crate) fn forget_digests(&mut self, kind: DigestKind) {
        self.rows_mut().for_each(|row| row.digests[kind as usize] = None);
    }

    /// Whether this run had the code of this replica, and no longer reports.
    pub(crate) fn is_silent_twin(&self, (id, session): (u16, u64)) -> bool {
        let mut runs = self.rows.get(&id).into_iter().flat_map(|row| &row.twin_runs);
        runs.any(|(known, heard)| *known == session && self.silence(*heard) >= PEER_LIFE)
    }

    /// The replica has heard the cluster for a while, so a silent peer no longer counts as ready.
    pub(crate) fn expire_readiness(&mut self) {
        let now = self.now;
        for report in self.rows_mut().filter_map(|row| row.report.as_mut()) {
            report.is_ready &= now.saturating_sub(report.heard) < PEER_LIFE;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zerocopy::FromZeros;

    #[test]
    fn a_full_table_drops_only_the_peer_that_was_silent_for_longest() {
        let mut peers = Peers::default();
        for (now, id) in (0..).zip((1..=REPLICAS as u16).chain([1, 999])) {
            peers.turn(now, true);
            peers.hears_report(
                PeerReplica { id, incarnation: 1, is_older: false },
                &ServiceReport::new_zeroed(),
            );
        }
        let ids: Vec<u16> = peers.running().map(|(_, report)| report.sender.id).collect();
        assert_eq!((ids.len(), &ids[..2], ids.last()), (REPLICAS, &[1, 3][..], Some(&999)));
    }
}
