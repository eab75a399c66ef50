//! Keeps a restored log from taking the clients of a cluster that still runs (invariant 34).
//!
//! A restored node has the id of its cluster, and may be a majority by itself. So it listens before
//! it speaks, and the other roles of its node wait. It ends if it hears the leader of another log.
//! Once it has accepted a value it may be the only copy of that, and only the operator may end it.

use super::{AcceptorTimer, Eligibility, Nanos};
use crate::limits::MS;
use crate::protocol::acceptor::SCAN;
use crate::protocol::notice::Stop;
use crate::protocol::outbox::Outbox;
use crate::protocol::safety::acceptor_state::AcceptorState;
use crate::protocol::safety::memory::Memory;
use crate::protocol::safety::recovery::RESTORED;
use crate::protocol::safety::rights::Hold;
use core::net::SocketAddr;
use wire::{Batch, CHECKPOINT, Kind, Packet, Role};

/// It listens for this long if it hears no acceptor of another log.
const LISTEN: Nanos = 500 * MS;
/// Meanwhile it greets this often. Running servers challenge a new sender, and so show their log.
const GREET: Nanos = 50 * MS;

pub(super) struct RestoreWatch {
    /// No value was accepted between the restored instances and this one.
    unused_until: u64,
    /// When it began to listen.
    since: Option<Nanos>,
    /// The other log in which an acceptor was heard last, and when.
    rival: Option<(u32, Nanos)>,
}

impl RestoreWatch {
    /// Returns a watch if this memory was restored, and has accepted no value since.
    pub(super) fn of(memory: &Memory) -> Option<RestoreWatch> {
        let top = memory.store.top();
        let mut latest = (top.saturating_sub(SCAN)..top).rev().filter_map(|instance| memory.held(instance));
        let telling = latest.find(|(ballot, batch)| *ballot == RESTORED || has_values(batch));
        let is_unused = telling.map_or(memory.promised(), |(ballot, _)| ballot) == RESTORED;
        // An acceptor that still copies the log cannot tell what follows the restored instances.
        let is_whole = memory.summary.membership.as_ref().is_some_and(|own| own.blind_until <= top);
        (is_unused && is_whole).then_some(RestoreWatch { unused_until: top, since: None, rival: None })
    }
}

impl Eligibility {
    /// Returns whether it must listen for longer before it settles.
    pub(super) fn keeps_listening(&mut self, now: Nanos, out: &mut Outbox) -> bool {
        let Some(watch) = &mut self.restored else { return false };
        // The other log may be about to elect a leader.
        let time = LISTEN + watch.rival.map_or(0, |_| 2 * self.setup.suspect);
        let listens = now < *watch.since.get_or_insert(now) + time;
        if listens {
            self.identity.hello(0, out);
            out.arm(AcceptorTimer::Settle, now + GREET);
        }
        listens
    }

    /// Looks at each packet until a value is accepted, before the identity check.
    #[cold]
    pub(super) fn watch_for_live_log(
        &mut self,
        now: Nanos,
        from: SocketAddr,
        packet: &Packet<'_>,
        state: &AcceptorState,
        out: &mut Outbox,
    ) {
        let (store, log) = (state.store(), packet.header.log.get());
        let Some(watch) = &mut self.restored else { return };
        let mut accepted = store.stored(watch.unused_until).filter_map(|instance| store.get(instance));
        if store.held_from() > watch.unused_until || accepted.any(|held| has_values(held.bytes)) {
            self.restored = None;
            self.holds.set(Hold::Restored, false);
            return;
        }
        watch.unused_until = watch.unused_until.max(state.complete_until());
        let is_rival = packet.header.cluster.get() == self.setup.layout.cluster
            && log != 0
            && Some(log) != state.membership().bound_log();
        // A separate proposer leads on for a moment after all its acceptors are lost.
        let has_acceptor =
            watch.rival.is_some_and(|(rival, heard)| rival == log && now < heard + self.setup.suspect);
        if is_rival && packet.sender.role == Role::Acceptor {
            watch.rival = Some((log, now));
        } else if is_rival && has_acceptor && matches!(packet.kind, Kind::Watermark | Kind::Phase2a) {
            out.stop(Stop::LiveLog { log, leader: from });
        }
    }
}

/// Checkpoints and control entries belong to no client.
fn has_values(batch: &[u8]) -> bool {
    Batch::again(batch).entries().any(|entry| entry.incarnation != CHECKPOINT)
}
