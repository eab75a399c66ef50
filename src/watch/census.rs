//! Tells a new listener whether a crowd has reported completely.
//!
//! With a key, a process must answer a question before its reports count, and a listener limits
//! the rate of its questions. In a crowd, some guests therefore appear several periods late.

use paxos_admin::health::cluster::HeardPacket;
use paxos_core::limits::{CROWD, WATCH_PROCESSES};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use wire::{Body, Role};

#[derive(Default)]
pub struct Census(BTreeMap<SocketAddr, Entry>);

/// What is known of an address. An entry only ever changes to a later variant.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Entry {
    /// A proposer has named a guest there, or a sender there has yet to answer.
    Awaited,
    /// A guest there has reported.
    Counted,
    /// A server or another listener is there.
    Other,
}

impl Census {
    pub fn hears(&mut self, heard: &HeardPacket<'_>) {
        match &heard.packet {
            Ok(packet) if !packet.sender.role.is_guest() => {
                self.note(heard.from, Entry::Other);
                let Body::Roster(_, listeners) = packet.body else { return };
                let guests = [Role::Client as u8, Role::Learner as u8];
                for guest in listeners.iter().filter(|one| guests.contains(&one.role)) {
                    self.note(guest.at(), Entry::Awaited);
                }
            }
            Ok(packet) if matches!(packet.body, Body::ProcessStatus(..)) => {
                self.note(heard.from, Entry::Counted)
            }
            Err(refusal) if refusal.is_of_newcomer() => self.note(heard.from, Entry::Awaited),
            _ => {}
        }
    }

    /// Whether more reports are to be expected. Among few guests, a silent one has usually ended.
    pub fn is_incomplete(&self) -> bool {
        let mut guests = self.0.values().filter(|entry| **entry != Entry::Other);
        guests.clone().count() > CROWD && guests.any(|entry| *entry == Entry::Awaited)
    }

    fn note(&mut self, address: SocketAddr, entry: Entry) {
        if let Some(known) = self.0.get_mut(&address) {
            *known = entry.max(*known);
        } else if self.0.len() < WATCH_PROCESSES {
            self.0.insert(address, entry);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use paxos_engine::conf::Conf;
    use wire::{FixedBody, Listener, Packet, ProcessId, ProcessStatus, Refusal, Roster, Stamp};
    use zerocopy::{FromZeros, IntoBytes};

    const FILE: &str = "clients unicast\nlearners unicast\nproposers unicast 1=10.0.0.1:7001\n\
                        acceptors unicast 1=10.0.0.1:7000\n";

    fn address(id: u16) -> SocketAddr {
        SocketAddr::from(([10, 0, 0, 1], 8000 + id))
    }

    fn send(census: &mut Census, (role, id): (Role, u16), body: &impl FixedBody, tail: &[u8]) {
        let (mut bytes, layout) = ([0; 1472], Conf::parse(FILE, "paxos.conf").unwrap().layout());
        let sender = ProcessId { role, id, incarnation: 1 << 40 };
        let length = wire::encode(&mut bytes, layout, sender, Stamp::default(), body, &[tail]);
        let packet = Ok(Packet::parse(&bytes[..length]).unwrap());
        census.hears(&HeardPacket { at: 0, from: address(id), key: None, packet });
    }

    fn name(census: &mut Census, id: u16) {
        let guest = Listener::new(ProcessId { role: Role::Learner, id, incarnation: 1 << 40 }, address(id));
        send(census, (Role::Proposer, 100), &Roster { known: 1.into() }, guest.as_bytes());
    }

    fn refuse(census: &mut Census, id: u16) {
        let packet = Err(Refusal::Unanswered { questions: 1 });
        census.hears(&HeardPacket { at: 0, from: address(id), key: None, packet });
    }

    fn report(census: &mut Census, id: u16) {
        let mut status = ProcessStatus::new_zeroed();
        status.period_ms = 1000.into();
        send(census, (Role::Learner, id), &status, &[]);
    }

    #[test]
    fn a_crowd_is_incomplete_until_each_known_guest_has_reported() {
        for announce in [name, refuse] {
            let mut census = Census::default();
            (1..=20).for_each(|id| announce(&mut census, id));
            (1..20).for_each(|id| report(&mut census, id));
            assert!(census.is_incomplete());
            report(&mut census, 20);
            announce(&mut census, 20);
            assert!(!census.is_incomplete());
        }
    }

    #[test]
    fn few_guests_are_not_awaited_and_servers_make_no_crowd() {
        let mut census = Census::default();
        refuse(&mut census, 100);
        (1..=CROWD as u16).for_each(|id| name(&mut census, id));
        assert!(!census.is_incomplete());
    }
}
