//! A client or learner costs a constant (invariant 18). It talks to the servers, and to few others.

use super::Checked;
use crate::failure::hold;
use paxos_core::limits::MS;
use paxos_core::protocol::{Nanos, To};
use wire::{Kind, ProcessId, Role};

/// How many other clients and learners one may address in a second. A relay meets two new ones ten
/// times a second while a crowd joins, and answers as many.
const CONTACTS_MAX: usize = 48;
const PERIOD: Nanos = 1_000 * MS;

/// The clients and learners that one of them has addressed lately.
#[derive(Default)]
pub struct Contacts {
    since: Nanos,
    guests: Vec<(Role, u16)>,
}

impl Contacts {
    /// It sends a packet to this client or learner. All runs of one count once, although each has a new address.
    ///
    /// # Errors
    /// When that makes too many.
    pub fn add(&mut self, now: Nanos, sender: ProcessId, guest: ProcessId) -> Checked {
        let guest = (guest.role, guest.id);
        if now >= self.since + PERIOD {
            *self = Contacts { since: now, guests: Vec::new() };
        }
        if !self.guests.contains(&guest) {
            self.guests.push(guest);
        }
        hold!(
            self.guests.len() <= CONTACTS_MAX,
            ConstantCost,
            "{sender} talks to {} clients and learners",
            self.guests.len()
        );
        Ok(())
    }
}

/// A plain client or learner multicasts a packet. All others of its kind read it, unless it goes to the
/// proposers. Only a hello has reason to.
///
/// # Errors
/// When it is anything else.
pub fn multicast(sender: ProcessId, to: To, kind: Kind) -> Checked {
    let wakes_guests = matches!(to, To::Group(group) if group != Role::Proposer);
    hold!(!wakes_guests || kind == Kind::Hello, ConstantCost, "{sender} sends a {kind} to all of {to:?}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    const LEARNER: ProcessId = ProcessId { role: Role::Learner, id: 1, incarnation: 7 };

    #[test]
    fn a_learner_that_greets_everybody_is_found() {
        let greets = |pause: Nanos| {
            let mut contacts = Contacts::default();
            (0..100).try_for_each(|id| {
                contacts.add(Nanos::from(id) * pause, LEARNER, ProcessId { id, ..LEARNER })
            })
        };
        assert!(greets(MS).is_err() && greets(100 * MS).is_ok());
    }

    #[test]
    fn a_request_that_all_learners_must_read_is_found() {
        assert!(multicast(LEARNER, To::Group(Role::Learner), Kind::CatchUp).is_err());
        assert!(multicast(LEARNER, To::Group(Role::Proposer), Kind::CatchUp).is_ok());
    }
}
