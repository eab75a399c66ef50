//! One machine goes back to its snapshot, while the cluster and all checkers go on (invariants 3 and 6).
//!
//! Nothing on that machine shows the loss. So it goes back only if all of its peers have stored a mark that the
//! snapshot does not reach, and the life in that snapshot must never vote again.

use super::World;
use super::volumes::HostVolumes;
use crate::check::Checked;
use crate::check::durable::Shadow;
use crate::disk::Disk;
use crate::failure::hold;
use crate::network::Who;
use crate::process::Actor;
use crate::script::DiskFate;
use paxos_core::journal::{Journal, Owner};
use paxos_core::protocol::safety::memory::Memory;
use std::collections::BTreeMap;
use wire::{Body, Packet, ProcessId, Role};

#[derive(Default)]
pub(super) struct LoneReverts {
    /// By acceptor: its latest snapshot.
    pub snapshots: BTreeMap<u16, Snapshot>,
    /// By acceptor: the life that has gone back.
    spoiled: BTreeMap<u16, u64>,
}

/// All that one machine holds.
#[derive(Clone)]
pub(super) struct Snapshot {
    pub disk: Disk,
    pub shadow: Shadow,
    pub volumes: HostVolumes,
}

impl LoneReverts {
    /// Whether this is an acceptor that still has the life which has gone back.
    pub fn has_spoiled_life(&self, id: u16, actor: Actor<'_>) -> bool {
        matches!(actor, Actor::Acceptor(one) if self.spoiled.get(&id) == Some(&one.life()))
    }
}

impl World {
    /// Restarts an acceptor from its snapshot, if its peers can notice that and the cluster may lose its memory.
    pub(crate) fn go_back(&mut self, id: u16) -> Checked {
        let Some(Snapshot { disk, shadow, volumes }) = self.lone_reverts.snapshots.get(&id).cloned() else {
            return Ok(());
        };
        let (owner, mut memory) = (Owner { cluster: self.cluster, acceptor: id }, Memory::default());
        let is_readable = Journal::open(disk.clone(), owner, 0, &mut memory).is_ok();
        let (life, held) = (memory.life(), memory.remains());
        let is_witness = |peer: &u16| {
            let mark = self.storage.shadows.get(peer).and_then(|shadow| shadow.mark_of(id));
            self.is_dependable(*peer)
                && mark.is_some_and(|mark| {
                    (mark.log, mark.life) == (held.log, life)
                        && (mark.promised > held.promised || mark.top > held.until)
                })
        };
        let is_settled = self.is_dependable(id)
            && self.has_settled_volume(id)
            && !self.is_reshuffling()
            && !self.is_moving();
        let is_witnessed = self.acceptors.iter().filter(|peer| **peer != id).all(is_witness);
        if !(is_readable && is_settled && is_witnessed && self.lives_on_disk(id, life) && self.may_lose(id)) {
            return Ok(());
        }
        self.crash(Who { role: Role::Acceptor, id: Some(id) }, false)?;
        *self.storage.shelved(id)? = disk;
        self.storage.shadows.insert(id, shadow);
        self.storage.volumes.insert(id, volumes);
        self.lone_reverts.spoiled.insert(id, life);
        self.note_lost_memory(ProcessId { role: Role::Acceptor, id, incarnation: 0 })?;
        self.count("one machine reverted");
        self.start(Role::Acceptor, id, None)
    }

    /// Empties the disk of an acceptor that has gone back, unless that disk shows it by now. Its witnesses may be
    /// away, and it would stop waiting for them.
    pub(crate) fn end_unnoticed_revert(&mut self, id: u16) -> Checked {
        if !self.lone_reverts.spoiled.get(&id).is_some_and(|life| self.lives_on_disk(id, *life)) {
            return Ok(());
        }
        self.count("reverted machine emptied");
        self.crash(Who { role: Role::Acceptor, id: Some(id) }, false)?;
        self.restart(Role::Acceptor, id, DiskFate::Empty)
    }

    fn lives_on_disk(&self, id: u16, life: u64) -> bool {
        let is_trusted = |shadow: &Shadow| shadow.mark_of(id).is_none_or(|own| own.life != life);
        self.storage.shadows.get(&id).is_some_and(|shadow| shadow.life() == life && is_trusted(shadow))
    }

    /// Returns whether a life that has gone back announces itself in this packet.
    ///
    /// # Errors
    /// When that life promises, votes or helps a peer to join.
    pub(super) fn check_spoiled_life(&self, packet: &Packet<'_>) -> Result<bool, crate::failure::Failure> {
        let (life, is_announcement) = match packet.body {
            Body::Phase1b(body, ..) => (body.life, false),
            Body::Phase2b(body, ..) => (body.life, false),
            Body::JoinAnswer(body, _) => (body.life, body.joiner == 0),
            _ => return Ok(false),
        };
        let is_spoiled = self.lone_reverts.spoiled.get(&packet.sender.id) == Some(&life.get());
        hold!(!is_spoiled || is_announcement, Memory, "{packet}: its disk has gone back");
        Ok(is_spoiled)
    }

    /// An acceptor gives up its vote, because a peer says that its disk has gone back.
    ///
    /// # Errors
    /// When its disk holds all that it has said.
    pub(super) fn check_objection(&mut self, me: ProcessId) -> Checked {
        self.count("revert noticed");
        if self.checker.is_suspended() {
            self.reverts.objected.insert(me.id);
        }
        let has_cause = self.checker.is_suspended() || !self.storage.is_intact(me.id);
        hold!(has_cause, Memory, "{me} has forgotten nothing, and loses its vote");
        Ok(())
    }
}
