//! How other processes recognize the roles of one node.
//!
//! An incarnation has 42 bits of time and 22 random bits. The roles of a node share the random part,
//! so the protocol needs no new field, and earlier releases see separate processes. A sender that
//! mistakes two processes for siblings only makes one of them catch up.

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
}
