//! What the configuration says about where the other processes are.

use crate::protocol::Nanos;
use alloc::vec::Vec;
use core::net::SocketAddr;
use wire::Role;

/// Addresses of one host name that are tried.
pub const ADDRESSES_MAX: usize = 8;

/// The groups and the listed members of a cluster.
#[derive(Clone, Debug)]
pub struct Directory {
    /// The address of each group, in the order of [`Role::GROUPS`]. `None`: it is a unicast group.
    pub multicast: [Option<SocketAddr>; 4],
    /// A member may come a second time, with the addresses that this host's own file has for it.
    pub members: Vec<ListedMember>,
    /// Whether the cluster has a name, which is part of its id.
    pub is_named: bool,
    pub heartbeat: Nanos,
    pub suspect: Nanos,
}

/// A proposer or an acceptor that the configuration lists.
#[derive(Clone, Debug)]
pub struct ListedMember {
    pub role: Role,
    pub id: u16,
    /// Empty until its name is resolved.
    pub addresses: heapless::Vec<SocketAddr, ADDRESSES_MAX>,
}

impl ListedMember {
    pub fn new(role: Role, id: u16, addresses: impl IntoIterator<Item = SocketAddr>) -> ListedMember {
        ListedMember { role, id, addresses: addresses.into_iter().take(ADDRESSES_MAX).collect() }
    }
}

impl Directory {
    /// Whether any group is a unicast group.
    pub fn has_unicast(&self) -> bool {
        self.multicast.contains(&None)
    }
}
