//! Keeps neighbouring unicast clusters apart.
//!
//! The cluster id leaves addresses out, because hosts move. So two unicast clusters without a name
//! may have the same id, and they meet when an address passes from one to the other. What tells
//! them apart is where their acceptors are.
//!
//! Every [presence](crate::driver::presence) question carries a [`Listing`] of these addresses as
//! its padding. A sender belongs to this cluster if it agrees on a majority of the acceptors, or
//! names this cluster's log. Any other sender gets no answer, so neither side ever believes the
//! other. Refusing a packet is like losing it: a mistake here cannot split the order.
//!
//! A sender that has shown no listing is judged by its log alone, which a majority of the acceptors
//! must name from their known addresses.

use super::ADDRESSES_MAX;
use super::roster::Roster;
use crate::driver::senders::{places, table_len};
use crate::limits::{ACCEPTORS_MAX, MS};
use crate::protocol::Nanos;
use crate::protocol::acceptor::Supersession;
use alloc::boxed::Box;
use alloc::vec;
use core::net::{IpAddr, SocketAddr};
use wire::{Body, Packet, ProcessId, Role, checksum};

/// [`MARK`], and a hash of the id and the address for each known address of each acceptor.
pub type Listing = heapless::Vec<[u8; 4], { 1 + ACCEPTORS_MAX * (ADDRESSES_MAX + 1) }>;

/// Tells a listing from other padding.
const MARK: [u8; 4] = *b"ACC1";
/// A sender is not reported earlier, because either side may still be resolving names.
const GRACE: Nanos = 1_000 * MS;
const SUSPECTS_MAX: usize = 32;

/// Decides which senders with this cluster's id really belong to it.
pub struct Neighbours {
    role: Role,
    /// Senders whose listing agreed, and when it last did, at their [`places`].
    agreed: Box<[Option<(ProcessId, Nanos)>]>,
    suspects: heapless::Vec<Suspect, SUSPECTS_MAX>,
    /// The log that each acceptor named last from a known address.
    logs: [u32; ACCEPTORS_MAX],
    /// The latest log that is known to be this cluster's.
    confirmed: u32,
}

/// A sender that was refused.
struct Suspect {
    sender: ProcessId,
    from: SocketAddr,
    since: Nanos,
    /// It has sent a listing that does not agree.
    disagrees: bool,
}

impl Neighbours {
    /// For a process of this role. `None`: the cluster id is enough.
    pub fn new(role: Role, roster: &Roster) -> Option<Neighbours> {
        roster.is_anonymous().then(|| Neighbours {
            role,
            agreed: vec![None; table_len(role)].into(),
            suspects: heapless::Vec::new(),
            logs: [0; ACCEPTORS_MAX],
            confirmed: 0,
        })
    }

    /// Whether a packet comes from this cluster. `own_log`: the log that this process follows, or 0.
    #[inline]
    pub fn admit(
        &mut self,
        now: Nanos,
        from: SocketAddr,
        packet: &Packet<'_>,
        own_log: u32,
        roster: &Roster,
    ) -> bool {
        let is_own_log = own_log != 0 && packet.header.log.get() == own_log;
        is_own_log && !matches!(packet.body, Body::Hello(..))
            || self.examine(now, from, packet, own_log, roster)
    }

    /// Whether the sender at this address was refused for long enough to tell the operator.
    pub fn is_foreign(&self, now: Nanos, from: SocketAddr) -> bool {
        self.suspects.iter().any(|suspect| suspect.from == from && now >= suspect.since + GRACE)
    }

    fn examine(
        &mut self,
        now: Nanos,
        from: SocketAddr,
        packet: &Packet<'_>,
        own_log: u32,
        roster: &Roster,
    ) -> bool {
        let (sender, log) = (packet.sender, packet.header.log.get());
        let verdict = agrees(packet, roster);
        let has_agreed = self.note_agreement(now, sender, verdict == Some(true));
        let suspect =
            self.suspects.iter().position(|one| one.from == from).map(|at| self.suspects.remove(at));
        let suspect = suspect.filter(|suspect| suspect.sender == sender);
        let disagrees = verdict == Some(false) || suspect.as_ref().is_some_and(|suspect| suspect.disagrees);

        let is_sender = |id| (Role::Acceptor, id) == (sender.role, sender.id);
        let listed = roster
            .acceptors()
            .position(|(id, mut known)| is_sender(id) && known.any(|at| hash(id, at) == hash(id, from)));
        if let Some(at) = listed {
            self.logs[at] = log;
        }
        let followers = self.logs.iter().filter(|named| **named == log).count();
        let is_member = matches!(sender.role, Role::Acceptor | Role::Proposer);
        if log != 0 && (has_agreed && is_member || 2 * followers > roster.acceptors().count()) {
            self.confirmed = log;
        }
        // A new log begins with one acceptor, so blank ones cannot wait for a majority. An observer
        // must show a cluster that has lost its majority.
        let may_be_founder = listed.is_some() && self.role == Role::Acceptor && own_log == 0;
        let may_be_new = log == 0 && !roster.is_namesake(sender, from);
        let is_plausible = !disagrees && (may_be_new || may_be_founder || self.role == Role::Observer);
        // A recovery may leave one acceptor, whose listing cannot agree on a majority.
        let is_survivor = listed.is_some() && Supersession::claimed(packet, own_log).is_some();
        if has_agreed || is_plausible || is_survivor || log != 0 && [own_log, self.confirmed].contains(&log) {
            return true;
        }
        if self.suspects.is_full() {
            self.suspects.remove(0);
        }
        let since = suspect.map_or(now, |suspect| suspect.since);
        self.suspects.extend([Suspect { sender, from, since, disagrees }]);
        false
    }

    /// Returns whether the sender agrees now, or did before.
    fn note_agreement(&mut self, now: Nanos, sender: ProcessId, agrees: bool) -> bool {
        let set = &mut self.agreed[places(sender.role, sender.id, table_len(self.role))];
        let is_sender = |place: &Option<(ProcessId, Nanos)>| place.is_some_and(|(known, _)| known == sender);
        if agrees
            && let Some(place) =
                set.iter_mut().min_by_key(|place| (!is_sender(place), place.map(|(_, at)| at)))
        {
            *place = Some((sender, now));
        }
        set.iter().any(is_sender)
    }
}

/// What this process sends with its questions. Empty if the cluster id is enough.
pub fn listing(roster: &Roster) -> Listing {
    let hashes = roster.acceptors().flat_map(|(id, known)| known.map(move |at| hash(id, at)));
    if roster.is_anonymous() { [MARK].into_iter().chain(hashes).collect() } else { Listing::new() }
}

/// Whether the listing in a packet agrees on a majority of the acceptors. `None`: it has none.
fn agrees(packet: &Packet<'_>, roster: &Roster) -> Option<bool> {
    let Body::Hello(_, padding) = packet.body else { return None };
    let (theirs, _) = padding.strip_prefix(&MARK)?.as_chunks();
    let shared =
        roster.acceptors().filter_map(|(id, mut known)| known.find(|at| theirs.contains(&hash(id, *at))));
    Some(2 * shared.count() > roster.acceptors().count())
}

/// Leaves out the scope of an IPv6 address, which differs between hosts.
fn hash(id: u16, at: SocketAddr) -> [u8; 4] {
    let ip = match at.ip() {
        IpAddr::V4(ip) => ip.to_ipv6_mapped(),
        IpAddr::V6(ip) => ip,
    };
    (checksum(u64::from(id) << 16 | u64::from(at.port()), &ip.octets()) as u32).to_be_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::driver::{Directory, ListedMember};
    use wire::{Hello, Layout, Stamp, flags};

    const OURS: [u8; 3] = [1, 2, 3];

    fn host(number: u8) -> SocketAddr {
        ([10, 0, 0, number], 7000).into()
    }

    /// Acceptors 1 to 3 are on these hosts. 0: the name is not resolved.
    fn roster(hosts: [u8; 3]) -> Roster {
        let members = (1..)
            .zip(hosts)
            .map(|(id, at)| ListedMember::new(Role::Acceptor, id, (at > 0).then(|| host(at))));
        let directory = Directory {
            multicast: [None; 4],
            members: members.collect(),
            is_named: false,
            heartbeat: MS,
            suspect: MS,
        };
        Roster::new(&directory, ProcessId { role: Role::Acceptor, id: 2, incarnation: 1 })
    }

    struct Receiver(Neighbours, u32);

    impl Receiver {
        fn new(role: Role, log: u32) -> Receiver {
            Receiver(Neighbours::new(role, &roster(OURS)).unwrap(), log)
        }

        fn admits(&mut self, (role, id, at): (Role, u16, u8), log: u32, hosts: Option<[u8; 3]>) -> bool {
            let padding = hosts.map(|hosts| listing(&roster(hosts))).unwrap_or_default();
            let (mut bytes, layout) = ([0; 200], Layout { packet: 200, cluster: 5, trailer: 0 });
            let sender = ProcessId { role, id, incarnation: at.into() };
            let (stamp, hello) =
                (Stamp { sequence: 0, log, flags: flags::ASK }, Hello::question(self.0.role, 1, 7, false));
            let length = wire::encode(&mut bytes, layout, sender, stamp, &hello, &[padding.as_flattened()]);
            self.0.admit(0, host(at), &Packet::parse(&bytes[..length]).unwrap(), self.1, &roster(OURS))
        }
    }

    #[test]
    fn a_neighbour_at_a_listed_address_is_refused_and_reported() {
        for role in Role::ALL {
            for (own, other) in [(0, 0), (0, 8), (7, 0), (7, 8)] {
                let mut receiver = Receiver::new(role, own);
                assert!(!receiver.admits((Role::Acceptor, 1, 1), other, Some([1, 5, 6])));
                assert!(!receiver.admits((Role::Acceptor, 1, 1), other, None), "nor its other packets");
                assert!(!receiver.0.is_foreign(0, host(1)) && receiver.0.is_foreign(GRACE, host(1)));
            }
        }
    }

    #[test]
    fn a_replaced_host_is_admitted_once_it_has_resolved_enough_names() {
        let mut receiver = Receiver::new(Role::Acceptor, 7);
        assert!(!receiver.admits((Role::Acceptor, 3, 9), 0, Some([1, 0, 9])));
        assert!(receiver.admits((Role::Acceptor, 3, 9), 0, Some([1, 2, 9])));
        assert!(receiver.admits((Role::Acceptor, 3, 9), 8, None), "the role must hear of a new log");
        assert!(!receiver.0.is_foreign(GRACE, host(9)));
        assert!(receiver.admits((Role::Learner, 1, 20), 7, Some([4, 5, 6])), "it follows this log");
    }

    #[test]
    fn a_sender_without_a_listing_is_judged_by_the_log_of_the_listed_majority() {
        let mut client = Receiver::new(Role::Client, 0);
        for neighbour in [(Role::Acceptor, 1, 1), (Role::Acceptor, 2, 5), (Role::Proposer, 1, 11)] {
            assert!(!client.admits(neighbour, 8, None));
        }
        assert!(!client.admits((Role::Acceptor, 2, 2), 7, None));
        assert!(client.admits((Role::Acceptor, 3, 3), 7, None));
        assert!(client.admits((Role::Proposer, 2, 12), 7, None));
        assert!(!client.admits((Role::Proposer, 1, 11), 8, None));
        assert!(Receiver::new(Role::Acceptor, 0).admits((Role::Acceptor, 2, 2), 7, None), "a founder");
        let mut second = Receiver::new(Role::Acceptor, 7);
        assert!(second.admits((Role::Acceptor, 3, 9), 0, None), "it replaces a silent member");
        assert!(!second.admits((Role::Acceptor, 2, 5), 0, None), "one of the two would end");
    }
}
