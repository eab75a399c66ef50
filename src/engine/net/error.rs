//! Why a process cannot use the network.

use super::interface::{Interface, IpVersion};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use wire::Role;

/// Why a socket cannot be opened. Each message tells the user what to do.
#[derive(Debug, thiserror::Error)]
pub enum NetError {
    #[error("cannot {0}: {1}")]
    System(&'static str, io::Error),
    #[error("cannot {doing} {at}: {error}")]
    Socket { doing: &'static str, at: SocketAddr, error: io::Error },
    #[error(transparent)]
    Connect(io::Error),
    #[error("not permitted to {doing} {at}; check the sandbox or container this runs in")]
    NotPermitted { doing: &'static str, at: SocketAddr },
    #[error("not permitted to {doing} {at}: ports below 1024 are for root; choose a port from 1024 up")]
    PrivilegedPort { doing: &'static str, at: SocketAddr },
    #[error("port {} of {} is in use, perhaps by a process with the same role and id; start each id only once", .0.port(), .0.ip())]
    PortInUse(SocketAddr),
    #[error(
        "port {port} of group {0} is in use by a program that does not share it (no SO_REUSEADDR); stop \
         that program, or give the group another port",
        port = .0.port()
    )]
    GroupPortInUse(SocketAddr),
    #[error("group {0} has no port; give it one from 1 to 65535")]
    NoPort(SocketAddr),
    #[error("{0} is not a multicast address; use one such as 239.0.0.1")]
    NotMulticast(IpAddr),
    #[error(
        "the loopback interface does not carry IPv6 multicast, as to {0}; write `interface NAME`, IPv4 groups, or \
         `unicast`"
    )]
    Ipv6OnLoopback(SocketAddr),
    #[error("there is no interface {wanted}; set `interface` to one of these: {existing}")]
    NoInterface { wanted: String, existing: String },
    #[error("interface {0} is down; bring it up (ip link set {0} up), or set `interface` to another")]
    InterfaceDown(String),
    #[error("interface {0} does not support multicast; set `interface` to one that does")]
    InterfaceWithoutMulticast(String),
    #[error("interface {0} has no {1} address; give it one, or set `interface` to another")]
    InterfaceWithoutAddress(String, IpVersion),
    #[error(
        "interface {} ({}) is gone, or has another address now; check `interface` and start again",
        .0.name, .0.address
    )]
    InterfaceGone(Interface),
    #[error("this host does not have the address {ip}; start the process there, or correct {} in {}", lines_of(*role), .file.display())]
    OtherHost { ip: IpAddr, role: Role, file: PathBuf },
    #[error(
        "cannot reach the other processes{}",
        .0.map_or(String::new(), |ip| format!(": this host has no route to {ip}"))
    )]
    NoRoute(Option<IpAddr>),
    #[error("cannot reach the other processes: no interface is up")]
    NoInterfaceUp,
    #[error("link-local addresses need an interface; write `interface NAME`")]
    AmbiguousLink,
}

/// The lines of a configuration that have the address of this role. A node's address is in two.
fn lines_of(role: Role) -> String {
    match role {
        Role::Acceptor | Role::Proposer => "`acceptors` and `proposers`".into(),
        _ => format!("`{role}s`"),
    }
}
