//! Where simulated roles can be reached. All addresses are on one host, and differ in their ports.

use core::net::{Ipv4Addr, SocketAddr};
use wire::Role;

/// The port of the first address. Each start of a role takes the next one, and so does a role that
/// moves.
const PORT: u16 = 10_000;

/// Where there is no multicast, the configuration lists proposers and acceptors with these ids.
pub const LISTED: core::ops::Range<u16> = 1..16;

/// The address of this number.
pub fn numbered(number: usize) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, PORT + number as u16))
}

/// The number of the address with which a role is listed, if it is.
pub fn listed(role: Role, id: u16) -> Option<usize> {
    let at = [Role::Acceptor, Role::Proposer].iter().position(|listed| *listed == role)?;
    LISTED.contains(&id).then_some(at * usize::from(LISTED.end) + usize::from(id))
}

/// The name of a host. The first host of a node has that node's id as its number. A later one has the number of
/// its acceptor's address, and its proposer gets the next.
pub fn host_name(number: usize) -> String {
    format!("host{number}")
}

/// The number of the address that a role has on the host with this name.
pub fn on_host(name: &str, role: Role) -> Option<usize> {
    match name.strip_prefix("host")?.parse().ok().filter(|_| !role.is_guest())? {
        id if LISTED.contains(&id) => listed(role, id),
        number => Some(usize::from(number) + usize::from(role == Role::Proposer)),
    }
}

/// The number of an address.
pub fn number(address: SocketAddr) -> usize {
    usize::from(address.port().wrapping_sub(PORT))
}
