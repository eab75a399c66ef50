//! Spares quiet clients and learners the heartbeats of an idle cluster.
//!
//! Servers send several packets to the groups with each heartbeat, and without multicast every listener
//! costs a copy of each. A [quiet](wire::traits::QUIET) listener has no use for most of them. It gets
//! watermarks, votes and announcements while values flow. Afterwards it gets them ever more rarely,
//! because they only make up for a loss and show that the sender lives.
//!
//! Votes for [many](super::Roster::is_wide) of them would outweigh the values, so these only ever get a few. The
//! leader's watermarks tell them what is decided.

use crate::limits::GUEST_BEAT;
use crate::protocol::{Nanos, Outbox, To};
use wire::{Ack, HEADER_LEN, Header, Kind, Role};
use zerocopy::FromBytes;

/// The longest pause for each kind that [`beat_of`] tells apart.
const PAUSES: [Nanos; 3] = [GUEST_BEAT, GUEST_BEAT, 2 * GUEST_BEAT];
const VOTES: usize = 2;

#[derive(Default)]
pub(super) struct Beats {
    /// When this process last sent or heard of a proposal or a campaign.
    pub active: Nanos,
    /// When quiet listeners last got each kind.
    sent: [Nanos; PAUSES.len()],
    /// Whether they do without it in this turn.
    skipped: [bool; PAUSES.len()],
}

/// What a packet means to a quiet listener.
#[derive(PartialEq, Eq)]
enum Beat {
    News,
    /// It repeats itself while the cluster is idle. The number is its place in [`PAUSES`].
    Routine(usize),
    Useless,
}

impl Beats {
    /// Whether a packet of this kind shows that the cluster is at work.
    #[inline]
    pub(super) fn is_activity(kind: Kind) -> bool {
        matches!(kind, Kind::Phase2a | Kind::Phase2aFragment | Kind::Phase1a)
    }

    /// Decides which of the packets in the outbox go to quiet listeners.
    pub(super) fn decide(&mut self, now: Nanos, is_wide: bool, out: &Outbox, held: &[u8]) {
        let mut is_queued = [false; PAUSES.len()];
        for (to, bytes) in out.queued(held) {
            let (To::Group(group), Some((kind, length))) = (to, headers(bytes).next()) else { continue };
            if Beats::is_activity(kind) {
                self.active = now;
            } else if let Beat::Routine(at) = beat_of(group, kind, length, out.layout().trailer) {
                is_queued[at] = true;
            }
        }
        // The first packets after a value all pass, however close together they are.
        let idle = now.saturating_sub(self.active + GUEST_BEAT / 4);
        for (at, longest) in PAUSES.into_iter().enumerate() {
            let pause = if at == VOTES && is_wide { longest } else { longest.min(idle / 2) };
            self.skipped[at] = now < self.sent[at] + pause;
            if is_queued[at] && !self.skipped[at] {
                self.sent[at] = now;
            }
        }
    }

    /// Whether quiet listeners get this run of packets.
    pub(super) fn passes(&self, group: Role, bytes: &[u8], trailer: usize) -> bool {
        headers(bytes).any(|(kind, length)| match beat_of(group, kind, length, trailer) {
            Beat::News => true,
            Beat::Routine(at) => !self.skipped[at],
            Beat::Useless => false,
        })
    }
}

fn beat_of(group: Role, kind: Kind, length: usize, trailer: usize) -> Beat {
    match kind {
        Kind::Ack if length == HEADER_LEN + size_of::<Ack>() + trailer => Beat::Routine(0),
        Kind::Watermark => Beat::Routine(1),
        Kind::Phase2b => Beat::Routine(VOTES),
        Kind::Retention if group == Role::Client => Beat::News,
        Kind::Hello | Kind::JoinAnswer | Kind::Retention | Kind::Pressure | Kind::ReadRequest => {
            Beat::Useless
        }
        _ => Beat::News,
    }
}

/// The kind and the length of each packet of a run. Both are readable in encrypted packets, too.
fn headers(mut bytes: &[u8]) -> impl Iterator<Item = (Kind, usize)> {
    core::iter::from_fn(move || {
        let (header, _) = Header::ref_from_prefix(bytes).ok()?;
        let length = usize::from(header.length.get()).max(HEADER_LEN);
        bytes = bytes.get(length..)?;
        Some((Kind::from_wire(header.kind)?, length))
    })
}
