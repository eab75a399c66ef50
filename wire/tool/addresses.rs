//! Finds out who listens to an address. The packets sent to a group show which group it is.

use crate::capture::CapturedDatagram;
use crate::dump::SenderId;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use wire::{Body, Kind, Packet, Role, flags, level};

/// How many addresses of processes are kept. Each start of a process has one.
const ADDRESSES_MAX: usize = 1024;
/// How many groups are kept. A cluster has four.
const GROUPS_MAX: usize = 16;

/// The groups and the addresses of processes, learnt from packets.
#[derive(Default)]
pub struct Addresses {
    groups: Vec<(SocketAddr, Role)>,
    processes: BTreeMap<SocketAddr, SenderId>,
}

/// The listeners of an address.
#[derive(Debug, PartialEq, Eq)]
pub enum Audience {
    /// All processes of these roles.
    Roles(&'static [Role]),
    One(SenderId),
    Unknown,
}

impl Addresses {
    /// Learns the address of the sender, and which group the destination is.
    pub fn learn(&mut self, datagram: &CapturedDatagram, packet: &Packet) {
        let (source, destination) = (datagram.source, datagram.destination);
        // Relays send the packets of these kinds from their own addresses.
        let may_be_relayed =
            matches!(packet.kind.whole(), Kind::Phase2a | Kind::Watermark | Kind::Submit | Kind::Repair);
        if !may_be_relayed && (self.processes.len() < ADDRESSES_MAX || self.processes.contains_key(&source)) {
            self.processes.insert(source, packet.sender.into());
        }
        if !destination.ip().is_multicast()
            || self.groups.len() == GROUPS_MAX
            || self.groups.iter().any(|(address, _)| *address == destination)
        {
            return;
        }
        if let Some(role) = group_of(packet) {
            self.groups.push((destination, role));
        }
    }

    pub fn audience(&self, destination: SocketAddr) -> Audience {
        if destination.ip().is_multicast() {
            let group = self.groups.iter().find(|(address, _)| *address == destination);
            group.map_or(Audience::Unknown, |(_, role)| Audience::Roles(listeners(*role)))
        } else {
            self.processes.get(&destination).map_or(Audience::Unknown, |process| Audience::One(*process))
        }
    }
}

/// The roles that listen to the group of a role. Others need proposals and votes, too.
fn listeners(group: Role) -> &'static [Role] {
    match group {
        Role::Client => &[Role::Client],
        Role::Proposer => &[Role::Proposer],
        Role::Acceptor => &[Role::Acceptor, Role::Learner, Role::Proposer],
        Role::Learner => &[Role::Learner, Role::Proposer],
        // Observers have no group.
        Role::Observer => &[],
    }
}

/// The group to which a multicast packet was sent, if its kind shows that.
fn group_of(packet: &Packet) -> Option<Role> {
    match packet.body {
        // A question, or a greeting with a higher level, also goes to the groups of other roles.
        Body::Hello(hello, ..) if packet.has(flags::ASK) || hello.level() != Some(level::stored::BASE) => {
            None
        }
        Body::Hello(..) => Some(packet.sender.role),
        // A learner asks the proposers or the other learners.
        Body::CatchUp(..) if packet.sender.role == Role::Learner => None,
        _ => packet.kind.info().group,
    }
}
