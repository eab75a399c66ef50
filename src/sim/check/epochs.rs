//! No quorum mixes two sets of acceptors (invariant 21), judged by the lists that the log has chosen.

use super::Checked;
use crate::failure::hold;
use paxos_core::protocol::acceptor::Acceptor;
use std::collections::{BTreeMap, BTreeSet};
use wire::{Batch, Body, MemberList, Packet, ProcessId, flags};

/// The member lists of one log.
#[derive(Default)]
pub struct Epochs {
    /// By version, from 1 on. The successor of a seal is there as soon as the seal is chosen.
    lists: Vec<MemberList>,
    /// One past the highest instance that was ever proposed.
    proposed_until: u64,
    /// Who has said that it holds all before which epoch.
    holders: BTreeSet<(u16, u16)>,
    /// For each life of an acceptor, the version of the list that added its node.
    nodes: BTreeMap<(u16, u64), u32>,
}

impl Epochs {
    /// The newest list, which may not be in force yet.
    pub fn last(&self) -> Option<&MemberList> {
        self.lists.last()
    }

    /// The first list of an epoch.
    pub fn of(&self, epoch: u16) -> Option<&MemberList> {
        self.lists.iter().find(|list| list.epoch == epoch)
    }

    /// The next instance has chosen this batch.
    ///
    /// # Errors
    /// When it is a seal, and leaders have proposed beyond its end already.
    pub fn choose(&mut self, batch: &[u8]) -> Checked {
        let list = Batch::parse(batch).and_then(Batch::members);
        let Some(list) = list.filter(|list| list.version as usize == self.lists.len() + 1) else {
            return Ok(());
        };
        let until = self.proposed_until;
        hold!(
            list.ends.is_none_or(|ends| ends >= until),
            Epochs,
            "{list} is chosen, and instances below {until} were proposed"
        );
        let successor = list.successor();
        self.lists.extend([list].into_iter().chain(successor));
        Ok(())
    }

    /// # Errors
    /// When the packet crosses the border of an epoch.
    pub fn sent(&mut self, packet: &Packet<'_>) -> Checked {
        match packet.body {
            Body::Phase2a(body, _) => {
                let instance = body.instance.get();
                self.proposed_until = self.proposed_until.max(instance + 1);
                let epoch =
                    self.lists.iter().rfind(|list| list.begins <= instance).map_or(0, |list| list.epoch);
                hold!(
                    body.ballot(packet.sender).epoch() == epoch,
                    Epochs,
                    "{packet}: the instance is of epoch {epoch}"
                );
                Ok(())
            }
            Body::Phase1b(body, lives, _) => self.votes(packet, body.ballot.get().epoch(), lives.len()),
            Body::Phase2b(body, lives, _) => self.votes(packet, body.ballot.get().epoch(), lives.len()),
            Body::Members(body, bytes) if packet.header.log.get() != 0 => {
                let Some(list) = MemberList::parse(bytes) else { return Ok(()) };
                hold!(self.lists.contains(&list), Epochs, "{packet}: the log has not chosen that list");
                let (id, life) = (packet.sender.id, body.life.get());
                if let Some(node) = list.node(id).filter(|_| life != 0) {
                    let successor = node.successor.as_ref().filter(|_| packet.has(flags::WAITING));
                    let since = successor.map_or(node.since, |next| next.since);
                    let first = *self.nodes.entry((id, life)).or_insert(since);
                    hold!(first == since, Seats, "{packet}: it takes the place of its successor");
                    let is_own = |list: &&MemberList| list.node(id).is_some_and(|node| node.since == since);
                    let held = self.lists.iter().filter(|list| list.begins <= body.holds_until.get());
                    self.holders.extend(held.filter(is_own).map(|list| (list.epoch, id)));
                }
                let holders =
                    list.voters().filter(|node| self.holders.contains(&(list.epoch, node.id))).count();
                let is_held = list.begins == 0 || 2 * holders > list.voters().count();
                hold!(is_held, Epochs, "{packet}: only {holders} of its voters hold the epoch before");
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// An acceptor has entered its epoch without help.
    ///
    /// # Errors
    /// When the seal names another life.
    pub fn seated(&self, who: ProcessId, acceptor: &Acceptor) -> Checked {
        let named =
            self.of(acceptor.promised().epoch()).and_then(|list| list.node(who.id)).map(|node| node.life);
        hold!(
            named == Some(acceptor.life()),
            Epochs,
            "{who} enters an epoch in a life that the seal does not name"
        );
        Ok(())
    }

    fn votes(&self, packet: &Packet<'_>, epoch: u16, lives: usize) -> Checked {
        let is_voter = |list: &MemberList| list.votes(packet.sender.id) && list.voters().count() == lives;
        hold!(
            self.of(epoch).map_or(epoch == 0, is_voter),
            Epochs,
            "{packet}: it is no voter of epoch {epoch}"
        );
        Ok(())
    }
}
