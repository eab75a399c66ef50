//! How other processes recognize the roles of one node.
//!
//! An incarnation has 42 bits of time and 22 random bits. The roles of a node share the random part,
//! so the protocol needs no new field, and earlier releases see separate processes. A sender that
//! mistakes two processes for siblings only makes one of them catch up.

use crate::limits::AUTO_IDS;
use wire::{ProcessId, Role};

const RANDOM_BITS: u32 = 22;
const RANDOM: u64 = (1 << RANDOM_BITS) - 1;
/// Every node has this bit, so that small numbers are never siblings.
const HOSTED: u64 = 1 << (RANDOM_BITS - 1);

/// Makes the incarnations of a node's roles.
pub struct NodeTag {
    last: u64,
}

impl NodeTag {
    /// `incarnation`: one that was drawn for this node.
    pub fn new(incarnation: u64) -> NodeTag {
        NodeTag { last: incarnation | HOSTED }
    }

    /// Turns a fresh incarnation into one of this node. It is larger than all earlier ones, because
    /// the keys and nonces of a role's two starts must differ.
    pub fn stamp(&mut self, fresh: u64) -> u64 {
        self.last = (fresh & !RANDOM | self.last & RANDOM).max(self.last + RANDOM + 1);
        self.last
    }
}

/// Whether a process may belong to a node.
pub fn is_hosted(process: ProcessId) -> bool {
    process.incarnation & HOSTED != 0
}

/// Whether two processes at one host belong to the same node.
pub fn are_siblings(one: ProcessId, other: ProcessId) -> bool {
    is_hosted(one) && one.id == other.id && (one.incarnation ^ other.incarnation) & RANDOM == 0
}

/// Whether a learner has drawn its id. A node's gateway does, because a separate learner may have the node's id.
pub fn has_drawn_id(process: ProcessId) -> bool {
    process.role == Role::Learner && AUTO_IDS.contains(&process.id)
}

/// Like [`are_siblings`], but the `other` may also be the learner of the node's gateway. Earlier releases take
/// that one for a separate process, and send it copies of its own.
pub fn shares_process(one: ProcessId, other: ProcessId) -> bool {
    let id = if one.role != Role::Learner && has_drawn_id(other) { one.id } else { other.id };
    are_siblings(one, ProcessId { id, ..other })
}

/// Without multicast, this role of a node gets the proposals or votes of this group for all.
pub fn sharing_role(group: Role) -> Option<Role> {
    match group {
        Role::Acceptor => Some(Role::Acceptor),
        Role::Learner => Some(Role::Proposer),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn starts_within_one_millisecond_are_siblings_with_different_incarnations() {
        let mut tag = NodeTag::new(5 << RANDOM_BITS | 77);
        let [first, second] = [1, 2].map(|random| ProcessId {
            role: Role::Learner,
            id: 1,
            incarnation: tag.stamp(5 << RANDOM_BITS | random),
        });
        assert!(are_siblings(first, second) && first.incarnation < second.incarnation);
        assert!(!are_siblings(first, ProcessId { id: 2, ..second }));
        assert!(!are_siblings(first, ProcessId { incarnation: second.incarnation + 1, ..second }));
    }

    #[test]
    fn only_a_learner_with_a_drawn_id_may_have_another_id_than_its_node() {
        let acceptor = ProcessId { role: Role::Acceptor, id: 1, incarnation: NodeTag::new(77).stamp(0) };
        let gateway = ProcessId { role: Role::Learner, id: AUTO_IDS.start, ..acceptor };
        assert!(shares_process(acceptor, gateway));
        assert!(!shares_process(acceptor, ProcessId { id: 2, ..gateway }));
        assert!(!shares_process(acceptor, ProcessId { role: Role::Client, ..gateway }));
        assert!(!shares_process(acceptor, ProcessId { incarnation: gateway.incarnation + 1, ..gateway }));
    }
}
