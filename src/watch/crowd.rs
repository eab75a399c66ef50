//! Spares a listener most of the work that many clients and learners would cause with unicast.
//!
//! Each proposer tells a new listener of all these guests five times in its first seconds, and the
//! [`Roster`] greets each of them every time. It also rebuilds its lists for each process that it hears
//! first, which costs the square of their number. A quiet guest needs neither: one greeting lasts for
//! seconds, and the listener sends it nothing through a group.

use paxos_core::driver::roster::Roster;
use paxos_core::limits::{CROWD, MS, WATCH_PROCESSES};
use paxos_core::protocol::{Nanos, Outbox};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use wire::{Body, Listener, Packet, Role, traits};

/// The least pause after a greeting. A guest that has not reported since may have missed it, and gets
/// another one in the proposers' next round.
const RETRY: Nanos = 100 * MS;
/// The same for a quiet guest that has reported since. It is shorter than the proposers' longest pause
/// between two rounds, so that each later round renews the guest's lease.
const RENEWAL: Nanos = 1_500 * MS;
/// A guest is forgotten when no proposer has named it for about this long.
const FORGET_AFTER: Nanos = 10_000 * MS;

/// The guests that proposers have named while they knew many processes.
pub struct Crowd {
    guests: BTreeMap<SocketAddr, CrowdGuest>,
    retry: Nanos,
    swept: Nanos,
}

struct CrowdGuest {
    greeted: Nanos,
    /// Its status has come since then.
    has_reported: bool,
    /// False if its last greeting lacked [`traits::QUIET`]. It then forgets a listener within a few
    /// heartbeats.
    is_quiet: bool,
}

impl Crowd {
    pub fn new(heartbeat: Nanos) -> Crowd {
        Crowd { guests: BTreeMap::new(), retry: RETRY.min(heartbeat / 2), swept: 0 }
    }

    /// Like [`Roster::hears`], to which it passes only what is needed.
    pub fn hears(
        &mut self,
        now: Nanos,
        from: SocketAddr,
        packet: &Packet<'_>,
        roster: &mut Roster,
        out: &mut Outbox,
    ) {
        if !roster.is_unicast() {
            return;
        }
        if now >= self.swept + FORGET_AFTER {
            self.guests.retain(|_, guest| now < guest.greeted + FORGET_AFTER);
            self.swept = now;
        }
        if let Body::Roster(body, listeners) = packet.body
            && body.known.get() as usize > CROWD
        {
            let due: Vec<Listener> =
                listeners.iter().copied().filter(|one| self.try_greet(now, one)).collect();
            roster.hears(now, from, &Packet { body: Body::Roster(body, &due), ..*packet }, out);
            return;
        }
        if let Some(guest) = self.guests.get_mut(&from).filter(|_| packet.sender.role.is_guest()) {
            match packet.body {
                Body::ProcessStatus(..) => guest.has_reported = true,
                Body::Hello(hello, ..) if hello.level().is_some() => {
                    guest.is_quiet = hello.traits() & traits::QUIET != 0;
                }
                _ => {}
            }
            if guest.is_quiet {
                return;
            }
        }
        roster.hears(now, from, packet, out);
    }

    /// Returns whether this process needs a greeting now, and notes that it gets one.
    fn try_greet(&mut self, now: Nanos, one: &Listener) -> bool {
        if let Some(guest) = self.guests.get_mut(&one.at()) {
            let pause = if guest.is_quiet && guest.has_reported { RENEWAL } else { self.retry };
            if now < guest.greeted + pause {
                return false;
            }
            (guest.greeted, guest.has_reported) = (now, false);
        } else if [Role::Client as u8, Role::Learner as u8].contains(&one.role)
            && self.guests.len() < WATCH_PROCESSES
        {
            self.guests.insert(one.at(), CrowdGuest { greeted: now, has_reported: false, is_quiet: true });
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use paxos_core::protocol::To;
    use paxos_engine::conf::Conf;
    use wire::{FixedBody, Hello, LISTENERS_MAX, ProcessId, ProcessStatus, Stamp, level};
    use zerocopy::{FromZeros, IntoBytes};

    const FILE: &str = "clients unicast\nlearners unicast\nproposers unicast 1=10.0.0.1:7001\n\
                        acceptors unicast 1=10.0.0.1:7000\n";

    type Sender = (ProcessId, SocketAddr);

    struct Observer {
        crowd: Crowd,
        roster: Roster,
        out: Outbox,
    }

    fn process(role: Role, id: u16) -> Sender {
        // Real incarnations come from the clock. One as small as a level would turn a greeting into a farewell.
        let incarnation = (1 << 40) + 5;
        (ProcessId { role, id, incarnation }, SocketAddr::from(([10, 0, 1, role as u8], 8000 + id)))
    }

    impl Observer {
        fn hears(&mut self, now: Nanos, (sender, from): Sender, body: &impl FixedBody, tail: &[&[u8]]) {
            let mut bytes = [0; 1472];
            let length = wire::encode(&mut bytes, self.out.layout(), sender, Stamp::default(), body, tail);
            let packet = Packet::parse(&bytes[..length]).unwrap();
            self.crowd.hears(now, from, &packet, &mut self.roster, &mut self.out);
        }

        /// Three proposers name these learners. Returns how many greetings that causes.
        fn round(&mut self, now: Nanos, learners: &[Sender]) -> usize {
            let all: Vec<Listener> =
                learners.iter().map(|(sender, at)| Listener::new(*sender, *at)).collect();
            let body = wire::Roster { known: (all.len() as u32).into() };
            let mut greetings = 0;
            for id in 1..=3 {
                for some in all.chunks(LISTENERS_MAX) {
                    self.hears(now, process(Role::Proposer, id), &body, &[some.as_bytes()]);
                    greetings += self.out.len();
                    self.out.sent();
                }
            }
            greetings
        }
    }

    #[test]
    fn a_thousand_learners_get_only_the_greetings_that_they_need() {
        let (conf, (me, _)) = (Conf::parse(FILE, "paxos.conf").unwrap(), process(Role::Observer, 1));
        let (roster, out) = (Roster::new(&conf.directory(), me), Outbox::new(conf.layout(), me));
        let mut observer = Observer { crowd: Crowd::new(100 * MS), roster, out };
        let learners: Vec<Sender> = (1..=1000).map(|id| process(Role::Learner, id)).collect();
        assert_eq!(observer.round(0, &learners), 1000);

        // The first learner has missed its greeting, and the second one is a replica.
        let mut status = ProcessStatus::new_zeroed();
        status.period_ms = 1000.into();
        learners[1..].iter().for_each(|learner| observer.hears(MS, *learner, &status, &[]));
        observer.hears(MS, learners[1], &Hello::with_traits(level::HIGHEST, 0), &[]);
        assert!(observer.roster.knows(learners[1].1) && !observer.roster.knows(learners[2].1));
        let (_, greeted_with_heartbeats) = observer.roster.listeners(To::Group(Role::Acceptor));
        assert!(greeted_with_heartbeats.contains(&learners[1].1));
        assert_eq!(observer.round(200 * MS, &learners), 1);
        assert_eq!(observer.round(2_000 * MS, &learners), 999);
    }
}
