//! Without a key: accepts each start of a process from one address only, and no two acceptors from
//! one address.
//!
//! This does not stop an attacker who forges addresses, too. But one who sends from his own address
//! cannot speak for a process that is heard. And to pretend to be a majority he needs as many
//! sockets as acceptors.
//!
//! Addresses change. Without a key, a process that moved looks like an attacker, except that its
//! old address is silent. So a start is accepted from a new address once the old one was silent for
//! the suspicion time. Until then the others take the moved process for dead. When two hosts swap
//! their addresses, both are heard again after that time. One event frees an acceptor's address at
//! once: a later start of the same acceptor speaks from elsewhere. That happens when a host
//! restarts its acceptors in another order.

use crate::driver::senders::{places, table_len};
use crate::protocol::Nanos;
use alloc::boxed::Box;
use alloc::vec;
use core::net::SocketAddr;
use wire::{ProcessId, Refusal, Role};

/// A start of a process, and the address that it sends from.
#[derive(Clone, Copy, Debug)]
struct Source {
    sender: ProcessId,
    cluster: u32,
    from: SocketAddr,
    heard: Nanos,
}

/// The addresses from which processes were heard.
pub(super) struct Sources {
    known: Box<[Option<Source>]>,
    /// The place of the last packet's sender, which often sends the next one, too.
    last: usize,
    acceptors: Box<[u16]>,
    silence: Nanos,
}

impl Sources {
    /// Allocates everything it will ever use. After `silence` a start may speak from another
    /// address.
    pub(super) fn new(role: Role, acceptors: &[u16], silence: Nanos) -> Sources {
        Sources {
            known: vec![None; table_len(role)].into_boxed_slice(),
            last: 0,
            acceptors: acceptors.into(),
            silence,
        }
    }

    /// Checks the address of a packet that came.
    ///
    /// # Errors
    /// [`Refusal::Source`] when the sender is heard from another address, or another acceptor from
    /// this one.
    pub(super) fn check(
        &mut self,
        now: Nanos,
        from: SocketAddr,
        sender: ProcessId,
        cluster: u32,
    ) -> Result<(), Refusal> {
        if sender.role == Role::Observer {
            return Ok(()); // no role acts on its packets
        }
        let found = self.find(sender, cluster);
        if let Some(at) = found {
            let known = self.known[at].as_mut().expect("it was found there");
            if known.from == from {
                (known.heard, self.last) = (now, at);
                return Ok(());
            }
        }
        let live = |known: &Source| now.saturating_sub(known.heard) < self.silence;
        if let Some(known) = found.and_then(|at| self.known[at]).filter(live) {
            return Err(Refusal::Source { heard: known.from });
        }
        let speaks_here = |known: &Source, id: u16| {
            (known.sender.role, known.sender.id) == (Role::Acceptor, id)
                && (known.from, known.cluster) == (from, cluster)
                && live(known)
        };
        let here = |id: u16| {
            let starts = || self.known[places(Role::Acceptor, id, self.known.len())].iter().flatten();
            let is_over = |here: &Source| {
                starts().any(|later| {
                    (later.sender.role, later.sender.id, later.cluster) == (Role::Acceptor, id, cluster)
                        && later.sender.incarnation > here.sender.incarnation
                        && later.from != from
                })
            };
            starts().any(|known| speaks_here(known, id) && !is_over(known))
        };
        if sender.role == Role::Acceptor && self.acceptors.iter().any(|id| *id != sender.id && here(*id)) {
            return Err(Refusal::Source { heard: from });
        }
        // Living senders keep their places, so an attacker cannot take away an address by inventing
        // names.
        let free = |at: &usize| self.known[*at].as_ref().is_none_or(|known| !live(known));
        if let Some(at) = found.or_else(|| places(sender.role, sender.id, self.known.len()).find(free)) {
            self.known[at] = Some(Source { sender, cluster, from, heard: now });
            self.last = at;
        }
        Ok(())
    }

    /// The place of a start.
    fn find(&self, sender: ProcessId, cluster: u32) -> Option<usize> {
        let is = |at: &usize| {
            self.known[*at].is_some_and(|known| (known.sender, known.cluster) == (sender, cluster))
        };
        Some(self.last).filter(is).or_else(|| places(sender.role, sender.id, self.known.len()).find(is))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use core::net::Ipv4Addr;

    const SILENCE: Nanos = 100;

    fn sources() -> Sources {
        Sources::new(Role::Proposer, &[1, 2, 3], SILENCE)
    }

    fn acceptor(id: u16) -> ProcessId {
        ProcessId { role: Role::Acceptor, id, incarnation: 9 }
    }

    fn at(port: u16) -> SocketAddr {
        SocketAddr::from((Ipv4Addr::LOCALHOST, port))
    }

    #[test]
    fn a_start_that_is_heard_does_not_speak_from_elsewhere() {
        let mut sources = sources();
        assert_eq!(sources.check(0, at(1), acceptor(1), 5), Ok(()));
        assert_eq!(sources.check(50, at(1), acceptor(1), 5), Ok(()));
        let refused = Err(Refusal::Source { heard: at(1) });
        assert_eq!(sources.check(149, at(2), acceptor(1), 5), refused, "and what is refused is not heard");
        assert_eq!(
            sources.check(150, at(2), acceptor(1), 5),
            Ok(()),
            "its host may have got another address"
        );
        assert_eq!(sources.check(151, at(1), acceptor(1), 5), Err(Refusal::Source { heard: at(2) }));
    }

    #[test]
    fn a_later_start_has_an_address_of_its_own() {
        let mut sources = sources();
        assert_eq!(sources.check(0, at(1), acceptor(1), 5), Ok(()));
        let later = ProcessId { incarnation: 10, ..acceptor(1) };
        assert_eq!(sources.check(1, at(2), later, 5), Ok(()));
        assert_eq!(sources.check(2, at(1), acceptor(1), 5), Ok(()));
    }

    #[test]
    fn two_acceptors_do_not_speak_from_one_address() {
        let mut sources = sources();
        assert_eq!(sources.check(0, at(1), acceptor(1), 5), Ok(()));
        assert_eq!(sources.check(1, at(1), acceptor(2), 5), Err(Refusal::Source { heard: at(1) }));
        assert_eq!(sources.check(1, at(1), acceptor(2), 6), Ok(()), "in another cluster it may");
        assert_eq!(sources.check(99, at(2), acceptor(2), 5), Ok(()));
        assert_eq!(sources.check(100, at(1), acceptor(3), 5), Ok(()), "the first one stopped");
        let restarted = ProcessId { incarnation: 10, ..acceptor(2) };
        assert_eq!(sources.check(101, at(2), restarted, 5), Ok(()), "an id may come back where it was");
    }

    #[test]
    fn an_acceptor_that_started_again_elsewhere_leaves_its_address_to_another_one() {
        let mut sources = sources();
        assert_eq!(sources.check(0, at(1), acceptor(1), 5), Ok(()));
        assert_eq!(sources.check(0, at(2), acceptor(2), 5), Ok(()));
        let again = |id| ProcessId { incarnation: 10, ..acceptor(id) };
        assert_eq!(sources.check(1, at(1), again(2), 5), Err(Refusal::Source { heard: at(1) }));
        assert_eq!(sources.check(2, at(3), again(1), 5), Ok(()));
        assert_eq!(sources.check(3, at(1), again(2), 5), Ok(()));
        assert_eq!(sources.check(4, at(1), again(3), 5), Err(Refusal::Source { heard: at(1) }));
    }

    #[test]
    fn two_hosts_that_swap_addresses_are_both_heard_once_the_old_ones_were_silent() {
        let mut sources = sources();
        for (port, id) in [(1, 1), (2, 2)] {
            assert_eq!(sources.check(0, at(port), acceptor(id), 5), Ok(()));
        }
        for (port, id) in [(2, 1), (1, 2)] {
            assert!(sources.check(SILENCE - 1, at(port), acceptor(id), 5).is_err());
        }
        for (port, id) in [(2, 1), (1, 2)] {
            assert_eq!(sources.check(SILENCE, at(port), acceptor(id), 5), Ok(()));
        }
    }

    #[test]
    fn a_crowd_of_invented_starts_takes_nobody_s_address() {
        let mut sources = sources();
        assert_eq!(sources.check(0, at(1), acceptor(1), 5), Ok(()));
        for incarnation in 10..1000 {
            let invented = ProcessId { incarnation, ..acceptor(1) };
            assert_eq!(sources.check(1, at(2), invented, 5), Ok(()));
        }
        assert_eq!(sources.check(2, at(2), acceptor(1), 5), Err(Refusal::Source { heard: at(1) }));
    }
}
