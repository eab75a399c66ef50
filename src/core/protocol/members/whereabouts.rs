//! Which seat of a member list belongs to this host (invariant 24).
//!
//! A disk remembers which node it is. An empty node has only its host to go by.

use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;
use wire::{ListedNode, Seat};

/// What a node knows of the host that it runs on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Whereabouts {
    /// Its host and ports, as its own configuration spells them. `None` with multicast.
    pub site: Option<(String, [u16; 2])>,
    /// The address that it sends from.
    pub address: IpAddr,
    /// The hosts that the configuration and the list name for its id, except those whose lookup still runs.
    pub hosts: Vec<(String, Location)>,
}

/// Where a name or an address leads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Location {
    Here,
    Elsewhere,
    /// The resolver does not know the name.
    Nowhere,
}

/// What a member list makes of one host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SeatClaim {
    Holder,
    Successor,
    /// The answer depends on a name or on the next list.
    Undecided,
    Stranger,
}

impl Whereabouts {
    /// The claim of an empty node to the seat with its id.
    pub fn claim(&self, node: &ListedNode) -> SeatClaim {
        match node.next_node().map(|next| self.is_host_of(&next)) {
            Some(Some(true)) => SeatClaim::Successor,
            Some(None) => SeatClaim::Undecided,
            // That seal names the new host already, but the seat is still the old one's.
            _ if node.seat == Seat::Replaced => SeatClaim::Undecided,
            _ => self.claim_to_hold(node),
        }
    }

    /// Whether this is the host that holds the seat.
    pub fn claim_to_hold(&self, node: &ListedNode) -> SeatClaim {
        match self.is_host_of(node) {
            Some(true) => SeatClaim::Holder,
            Some(false) => SeatClaim::Stranger,
            None => SeatClaim::Undecided,
        }
    }

    /// The site in the node's own configuration, if the list has one that does not lead here.
    pub fn new_site(&self, node: &ListedNode) -> Option<&(String, [u16; 2])> {
        self.site.as_ref().filter(|(host, ports)| {
            let is_astray = self.locate(&node.host).is_some_and(|listed| listed != Location::Here);
            self.locate(host) == Some(Location::Here) && (is_astray || *ports != node.ports)
        })
    }

    /// Whether its configuration names another site than the list, and that is not known to be another
    /// spelling of it.
    pub fn may_have_left(&self, node: &ListedNode) -> bool {
        self.site.as_ref().is_some_and(|(host, ports)| {
            *ports != node.ports || *host != node.host && self.locate(&node.host) != Some(Location::Here)
        })
    }

    /// `None`: it cannot tell yet.
    fn is_host_of(&self, node: &ListedNode) -> Option<bool> {
        let is_first = node.tenure() == 0;
        let Some((host, ports)) = &self.site else { return Some(is_first || self.has_label_of(node)?) };
        match self.locate(&node.host) {
            _ if *ports != node.ports => Some(false),
            // A container's name may lead to its former address for a while.
            Some(Location::Elsewhere) if *host == node.host => None,
            Some(Location::Nowhere) => Some(*host == node.host || is_first),
            location => Some(location? == Location::Here),
        }
    }

    /// With multicast a host may be a mere label. Then the recorded address decides.
    fn has_label_of(&self, node: &ListedNode) -> Option<bool> {
        let is_recorded = node.address.filter(|ip| !ip.is_loopback()).map(|ip| ip == self.address);
        Some(match self.locate(&node.host)? {
            Location::Here => true,
            Location::Elsewhere => node.seat == Seat::Voter && is_recorded == Some(true),
            Location::Nowhere => is_recorded != Some(node.seat == Seat::Joining),
        })
    }

    fn locate(&self, host: &str) -> Option<Location> {
        self.hosts.iter().find(|(known, _)| known == host).map(|(_, location)| *location)
    }
}

#[cfg(test)]
mod tests {
    use super::Location::{Elsewhere, Here, Nowhere};
    use super::SeatClaim::{Holder, Stranger, Successor, Undecided};
    use super::*;

    const PORTS: [u16; 2] = [7000, 7001];

    fn host(site: Option<&str>, last_byte: u8, hosts: &[(&str, Location)]) -> Whereabouts {
        Whereabouts {
            site: site.map(|host| (host.into(), PORTS)),
            address: [10, 0, 0, last_byte].into(),
            hosts: hosts.iter().map(|(host, location)| ((*host).into(), *location)).collect(),
        }
    }

    fn second_holder() -> ListedNode {
        ListedNode { since: 3, ..ListedNode::founder(2, "db4".into(), PORTS) }
    }

    #[test]
    fn an_empty_node_gets_the_seat_only_where_the_listed_name_leads() {
        let claim = |own, location| host(Some(own), 4, &[("db4", location)]).claim(&second_holder());
        assert_eq!([Here, Elsewhere, Nowhere].map(|at| claim("db4.prod", at)), [Holder, Stranger, Stranger]);
        assert_eq!([Here, Elsewhere, Nowhere].map(|at| claim("db4", at)), [Holder, Undecided, Holder]);
        assert_eq!(host(Some("db2"), 2, &[]).claim(&second_holder()), Undecided);
    }

    #[test]
    fn with_multicast_the_recorded_address_tells_labels_apart() {
        let mut node = ListedNode { address: Some([10, 0, 0, 4].into()), ..second_holder() };
        let claims = |node: &ListedNode| {
            [4, 5].map(|at| host(None, at, &[("db4", Nowhere), ("db5", Nowhere)]).claim(node))
        };
        assert_eq!(claims(&node), [Holder, Stranger]);
        node.successor = Some(wire::NextHost { since: 5, host: "db5".into(), ports: [0; 2] });
        assert_eq!(claims(&node), [Holder, Successor]);
    }

    #[test]
    fn another_spelling_of_the_same_host_is_no_move() {
        let moves =
            |at| host(Some("db7"), 7, &[("db7", Here), ("db4", at)]).new_site(&second_holder()).is_some();
        assert_eq!([Here, Elsewhere, Nowhere].map(moves), [false, true, true]);
        let may_have_left = |hosts| host(Some("db7"), 7, hosts).may_have_left(&second_holder());
        assert!(may_have_left(&[]) && !may_have_left(&[("db4", Here)]));
    }
}
