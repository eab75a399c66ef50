//! What the configuration says about where the other processes are.

use crate::protocol::Nanos;
use alloc::vec::Vec;
use core::net::SocketAddr;
use wire::Role;

/// The groups and the listed members of a cluster.
#[derive(Clone, Debug)]
pub struct Directory {
    /// The address of each group, in the order of [`Role::GROUPS`]. `None`: it is a unicast group.
    pub multicast: [Option<SocketAddr>; 4],
    pub members: Vec<ListedMember>,
    pub heartbeat: Nanos,
    pub suspect: Nanos,
}

/// A proposer or an acceptor that the configuration lists.
#[derive(Clone, Debug)]
pub struct ListedMember {
    pub role: Role,
    pub id: u16,
    /// `None` until its name is resolved.
    pub address: Option<SocketAddr>,
}

impl Directory {
    /// Whether any group is a unicast group.
    pub fn has_unicast(&self) -> bool {
        self.multicast.contains(&None)
    }
}
