//! Replicas of one release compare their whole states before its new fields become a part of the service.
//!
//! The usual digest leaves those fields out, because the former release lacks them. If `apply` changes one too
//! early, each replica has another value there, depending on when it was deployed. That ends nobody, because a
//! rollback drops the field. It only holds the upgrade back.
//!
//! `on_upgrade` may overwrite such a field. So if the states differ when an operator asks for the upgrade,
//! each replica makes a *trial*: it upgrades a copy of its state, and they compare those copies.

use super::digests::{field, position};
use super::peers::Peers;
use super::service::ShapeId;
use super::{Action, Replica};
use crate::limits::MS;
use crate::protocol::Nanos;
use crate::protocol::learner::ReplicaComparison;
use crate::protocol::safety::value_list::Position;
use alloc::collections::VecDeque;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use wire::WholeDigest;

/// How many digests a replica keeps, of its own and of each peer.
const KEPT: usize = 8;
/// How long a request for a trial holds. Peers hear it once a second.
const TRIAL_LIFE: Nanos = 3_000 * MS;
/// How long a peer may stay uncompared before it no longer holds the upgrade back, with quick and with slow
/// digests. A peer that lags, or whose digests fail, may never report one for a common position.
const WAIT: core::ops::Range<Nanos> = 3_000 * MS..10_000 * MS;
/// The lower half of a digest has a *lane* for each new field. Further fields share the lanes.
const LANES: usize = 8;

#[derive(Default)]
pub(super) struct NewFields {
    /// The newest first.
    own: VecDeque<WholeDigest>,
    /// Until when this replica's operator wants a trial, and until when anybody does.
    asks_until: Nanos,
    trial_until: Nanos,
    is_in_trial: bool,
    /// The digest that another thread computes is that of a trial.
    pub awaits_trial: bool,
    has_warned: bool,
}

/// What a peer of the same release has reported.
pub(super) struct PeerFields {
    since: Nanos,
    digests: VecDeque<WholeDigest>,
    /// The bits in which the latest common digests have differed, without and with a trial.
    differences: [Option<u64>; 2],
}

/// Whether the new fields may become a part of the service.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum FieldVerdict {
    Equal,
    Pending,
    NeedsTrial,
    Differ { peer: u16, bits: u64 },
}

/// Makes one number of the hash of a whole state and those of its new fields. The former shows whether two
/// states differ, and the latter show where.
pub fn whole_digest(state: u64, fields: &[u64]) -> u64 {
    let lanes = fields.iter().enumerate().map(|(index, hash)| hash & lane(index, fields.len()));
    lanes.fold((state ^ state << u32::BITS) & u64::MAX << u32::BITS, |digest, lane| digest ^ lane)
}

fn lane(index: usize, count: usize) -> u64 {
    let (lanes, width) = (count.min(LANES), u32::BITS as usize / count.min(LANES));
    ((1 << width) - 1) << (index % lanes * width)
}

/// Lists the fields whose lanes differ. Narrow lanes may be equal by chance, so without any it lists all.
fn name_fields(names: &[String], bits: u64) -> String {
    let differs = |index: &usize| bits as u32 == 0 || bits & lane(*index, names.len()) != 0;
    let names = (0..names.len()).filter(differs).map(|index| format!("`{}`", names[index]));
    names.collect::<Vec<_>>().join(", ")
}

impl NewFields {
    pub(crate) fn add(&mut self, last: Position, digest: u64, peers: &mut Peers) {
        let (after, digest, is_trial) = (field(last), digest.into(), self.awaits_trial.into());
        remember(&mut self.own, WholeDigest { after, digest, is_trial, wants_trial: 0, differs: 0 });
        peers.rows_mut().filter_map(|peer| peer.fields.as_mut()).for_each(|peer| peer.compare(&self.own));
    }

    pub(crate) fn report(&self, now: Nanos, peers: &Peers) -> Option<WholeDigest> {
        let newest = *self.own.front()?;
        let (wants_trial, differs) = ((now < self.asks_until).into(), (difference(peers) != 0).into());
        Some(WholeDigest { wants_trial, differs, ..newest })
    }

    pub(crate) fn ask_for_trial(&mut self, now: Nanos) {
        (self.asks_until, self.trial_until) = (now + TRIAL_LIFE / 2, now + TRIAL_LIFE);
    }
}

/// The running peers of the same release, with their ids.
fn same_release(peers: &Peers) -> impl Iterator<Item = (u16, &PeerFields)> {
    peers.running().filter_map(|(peer, report)| Some((report.sender.id, peer.fields.as_ref()?)))
}

/// The bits in which the digest of any of them differs.
fn difference(peers: &Peers) -> u64 {
    same_release(peers).filter_map(|(_, peer)| peer.differences[0]).fold(0, |all, bits| all | bits)
}

impl PeerFields {
    fn compare(&mut self, own: &VecDeque<WholeDigest>) {
        for own in own.iter().rev() {
            if let Some(other) = self.digests.iter().find(|other| is_comparable(own, other)) {
                self.differences[usize::from(own.is_trial)] = Some(own.digest.get() ^ other.digest.get());
            }
        }
    }
}

fn is_comparable(one: &WholeDigest, other: &WholeDigest) -> bool {
    (position(one.after), one.is_trial) == (position(other.after), other.is_trial)
}

fn remember(digests: &mut VecDeque<WholeDigest>, newest: WholeDigest) {
    digests.retain(|digest| !is_comparable(digest, &newest));
    digests.truncate(KEPT - 1);
    digests.push_front(newest);
}

impl Replica {
    /// The version to which the host must upgrade its copy of the state before it hashes the whole.
    pub fn trial_version(&self) -> Option<u32> {
        Some(self.needs.identity.highest)
            .filter(|highest| self.new_fields.is_in_trial && self.needs.version < *highest)
    }

    /// Names the new fields in which the state differs from that of a peer.
    pub fn differing_fields(&self) -> String {
        self.name_fields(difference(&self.peers))
    }

    pub(super) fn name_fields(&self, bits: u64) -> String {
        name_fields(self.needs.new_fields(), bits)
    }

    pub(super) fn field_verdict(&self, now: Nanos) -> FieldVerdict {
        let patience = (4 * self.digests.interval).clamp(WAIT.start, WAIT.end);
        let judge = |(id, peer): (u16, &PeerFields)| match peer.differences {
            [_, Some(bits @ 1..)] => FieldVerdict::Differ { peer: id, bits },
            [Some(0), _] | [_, Some(0)] => FieldVerdict::Equal,
            [Some(_), None] => FieldVerdict::NeedsTrial,
            [None, None] if now - peer.since < patience => FieldVerdict::Pending,
            [None, None] => FieldVerdict::Equal,
        };
        same_release(&self.peers).map(judge).max().unwrap_or(FieldVerdict::Equal)
    }

    pub(super) fn hears_whole_digest(&mut self, now: Nanos, id: u16, heard: &ReplicaComparison) {
        let (needs, fields) = (&self.needs, &mut self.new_fields);
        let is_same_release = !needs.new_fields().is_empty()
            && needs.contract.as_ref().map(|own| own.own_id.types())
                == Some(ShapeId(heard.report.shape.get()).types());
        // A diverged replica makes no trial, and its state no longer counts.
        let mut candidates =
            self.peers.candidates().map(|(_, report)| (report.sender.id, *report.versions.end()));
        let counts = is_same_release && candidates.any(|peer| peer == (id, needs.identity.highest));
        drop(candidates);
        let known = &mut self.peers.row(id).fields;
        if !counts {
            *known = None;
            return;
        }
        let peer = known.get_or_insert_with(|| PeerFields {
            since: now,
            digests: VecDeque::new(),
            differences: [None; 2],
        });
        if let Some(digest) = heard.whole_digest {
            if digest.wants_trial == 1 && needs.version < needs.identity.highest {
                fields.trial_until = now + TRIAL_LIFE;
            }
            remember(&mut peer.digests, digest);
            peer.compare(&fields.own);
        }
    }

    /// Begins and ends trials. Returns a warning when the fields have begun to differ.
    #[inline]
    pub(super) fn watch_new_fields(&mut self, now: Nanos) -> Option<Action> {
        let fields = &mut self.new_fields;
        if self.needs.new_fields().is_empty() && !fields.is_in_trial {
            return None;
        }
        if fields.is_in_trial != (now < fields.trial_until) {
            fields.is_in_trial ^= true;
            fields.own.retain(|digest| digest.is_trial == 0);
            self.peers
                .rows_mut()
                .filter_map(|peer| peer.fields.as_mut())
                .for_each(|peer| peer.differences[1] = None);
            self.digests.ask_again();
            self.digests.shorten_stride();
            self.digests.hurry();
        }
        let differs = difference(&self.peers) != 0;
        (!core::mem::replace(&mut fields.has_warned, differs) && differs).then_some(Action::WarnOfNewFields)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_digests_tell_which_fields_differ() {
        let names = ["a", "b", "c"].map(String::from);
        let named = |fields| name_fields(&names, whole_digest(1, &[0; 3]) ^ whole_digest(2, fields));
        assert_eq!(named(&[0, u64::MAX, 0]), "`b`");
        assert_eq!(named(&[u64::MAX, 0, u64::MAX]), "`a`, `c`");
        assert_eq!(named(&[0; 3]), "`a`, `b`, `c`");
    }

    #[test]
    fn each_bit_of_the_state_counts_beside_any_number_of_fields() {
        for (count, bit) in (1..40).flat_map(|count| (0..64).map(move |bit| (count, bit))) {
            let fields = alloc::vec![u64::MAX; count];
            assert_ne!(whole_digest(1 << bit, &fields), whole_digest(0, &fields));
        }
    }
}
