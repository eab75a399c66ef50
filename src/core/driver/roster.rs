//! Who gets what is sent to a group.
//!
//! A multicast group has one address. In a unicast group each listener gets a copy of its own: the
//! members that the configuration lists, and all others that were heard lately. So a learner only has to
//! find the proposers and acceptors, and says to them that it is there.
//!
//! The roles of a [node](crate::node) share one copy of each proposal and vote.

mod silence;

use super::relay::{Forwarding, RelayTree};
use super::{ADDRESSES_MAX, Directory, ListedMember, Transmit};
use crate::limits::ROSTER_MAX;
use crate::node::{are_siblings, is_hosted, sharing_role};
use crate::protocol::{Nanos, Outbox, To, listens_to};
use alloc::vec::Vec;
use core::net::SocketAddr;
use silence::{Probes, Trickle};
use wire::{Body, Header, Hello, Kind, LISTENERS_MAX, Listener, Packet, ProcessId, Role, flags};
use zerocopy::{FromBytes, IntoBytes};

/// How many other learners a learner is told of.
const NEIGHBOURS: usize = 4;

/// The addresses of the groups and of their listeners.
pub struct Roster {
    me: ProcessId,
    /// By role: the address of its multicast group.
    multicast: [Option<SocketAddr>; 4],
    /// By role: the listeners of its unicast group.
    listeners: [Vec<SocketAddr>; 4],
    /// By role: how many of these are heard. The silent members follow them.
    present: [usize; 4],
    /// By role: how many of these get proposals and votes through a sibling. They come first.
    sharers: [usize; 4],
    trickles: [Trickle; 4],
    /// This role belongs to a node, which delivers to its siblings without the network.
    is_hosted: bool,
    is_named: bool,
    listed: Vec<ListedMember>,
    /// Ascending by role and id.
    heard: Vec<RosterEntry>,
    /// The place in `heard` of the last packet's sender, which often sends the next one, too.
    last: usize,
    /// Who passes this process's proposals on. `None`: all copies leave from here.
    relays: Option<RelayTree>,
    /// What this process passes on.
    forwarding: Forwarding,
    heartbeat: Nanos,
    /// A process that was silent for this long gets nothing more.
    patience: Nanos,
    /// When [`Roster::turn`] is due. `None`: all groups are multicast groups.
    pub next: Option<Nanos>,
}

#[derive(Clone, Copy)]
struct RosterEntry {
    sender: ProcessId,
    address: SocketAddr,
    at: Nanos,
    probes: Probes,
}

impl Roster {
    pub fn new(directory: &Directory, me: ProcessId) -> Roster {
        let (listed, heartbeat) = (directory.members.clone(), directory.heartbeat);
        let is_unicast = directory.has_unicast();
        let most = if is_unicast { listed.len() * ADDRESSES_MAX + ROSTER_MAX } else { 0 };
        let mut roster = Roster {
            me,
            multicast: directory.multicast,
            listeners: [0; 4].map(|_| Vec::with_capacity(most)),
            present: [0; 4],
            sharers: [0; 4],
            trickles: Default::default(),
            is_hosted: false,
            is_named: directory.is_named,
            listed,
            heard: Vec::with_capacity(if is_unicast { ROSTER_MAX } else { 0 }),
            last: 0,
            relays: None,
            forwarding: Forwarding::default(),
            heartbeat,
            patience: directory.suspect.max(3 * heartbeat),
            next: is_unicast.then_some(0),
        };
        roster.list();
        roster
    }

    /// See [`crate::node`].
    pub fn join_node(&mut self) {
        self.is_hosted = true;
    }

    pub fn is_multicast(&self, group: Role) -> bool {
        self.multicast[group as usize - 1].is_some()
    }

    /// Whether any group is a unicast group.
    pub fn is_unicast(&self) -> bool {
        self.next.is_some()
    }

    /// Whether the member with this index in the [`Directory`] was not heard lately.
    pub fn is_silent(&self, member: usize) -> bool {
        place(&self.heard, self.listed[member].role, self.listed[member].id).is_err()
    }

    /// Whether only the addresses of its acceptors tell this cluster from others.
    pub fn is_anonymous(&self) -> bool {
        !self.is_named && self.multicast[Role::Acceptor as usize - 1].is_none()
    }

    /// The id of each listed acceptor, and the addresses at which it is listed or heard.
    pub fn acceptors(&self) -> impl Iterator<Item = (u16, impl Iterator<Item = SocketAddr>)> {
        self.listed.iter().filter(|member| member.role == Role::Acceptor).map(|member| {
            let heard = place(&self.heard, member.role, member.id).ok().map(|at| self.heard[at].address);
            let moved = heard.filter(|address| !member.addresses.contains(address));
            (member.id, member.addresses.iter().copied().chain(moved))
        })
    }

    /// Whether this sender claims the id of a member that runs elsewhere, from an unlisted address.
    pub fn is_namesake(&self, sender: ProcessId, from: SocketAddr) -> bool {
        let name = (sender.role, sender.id);
        let heard = place(&self.heard, sender.role, sender.id).map(|at| self.heard[at].address);
        (name == (self.me.role, self.me.id) || heard.is_ok_and(|address| address != from))
            && self
                .listed
                .iter()
                .any(|member| (member.role, member.id) == name && !member.addresses.contains(&from))
    }

    /// The member with this index has these addresses now.
    pub fn resolved(&mut self, member: usize, addresses: &[SocketAddr]) {
        let known = &mut self.listed[member];
        let new = ListedMember::new(known.role, known.id, addresses.iter().copied());
        if known.addresses != new.addresses {
            *known = new;
            self.list();
            self.next = Some(0);
        }
    }

    /// Has others pass this process's proposals on from now on, when there are many.
    pub fn spread_copies(&mut self) {
        if self.relays.is_none() && self.multicast[Role::Acceptor as usize - 1].is_none() {
            self.relays = Some(RelayTree::new());
            self.list();
        }
    }

    /// How many copies of each proposal leave from here.
    pub fn copies(&self, now: Nanos) -> usize {
        self.relays.as_ref().map_or(1, |relays| relays.copies(now).max(1))
    }

    /// The packets in the outbox are about to be sent: asks others to pass the proposals on, if it pays.
    /// Returns how many copies leave from here. `held` is the role's own memory.
    pub fn spread(&mut self, now: Nanos, out: &mut Outbox, held: &[u8]) -> usize {
        if self.is_unicast() && !out.is_empty() {
            self.ration(now, out);
        }
        if let Some(relays) = &mut self.relays {
            let is_spread =
                |(to, bytes, _): &(To, &[u8], usize)| *to == To::Group(Role::Acceptor) && is_proposal(bytes);
            let bytes: usize = out.runs(held).filter(is_spread).map(|(_, bytes, _)| bytes.len()).sum();
            let new = relays.watch_repeats(now, bytes, out);
            if out.round_trips.distance < super::relay::FAR {
                relays.sends(now, new);
            }
            relays.ask(now, out);
        }
        self.copies(now)
    }

    /// Whether a leader has asked this process to pass proposals on.
    pub fn forwards(&self, now: Nanos) -> bool {
        self.forwarding.current(now).is_some()
    }

    /// The parts of a datagram that this process forwards, before it decrypts them. A network card
    /// may have joined packets of any kinds, so each packet of `segment` bytes is judged alone.
    pub fn forwarded<'a>(
        &'a self,
        now: Nanos,
        from: SocketAddr,
        mut rest: &'a [u8],
        segment: usize,
    ) -> impl Iterator<Item = Transmit<'a>> {
        let current = self.forwarding.current(now).filter(|_| segment > 0 && self.knows(from));
        core::iter::from_fn(move || {
            let (leader, to) = current?;
            let span = |bytes: &[u8], wanted: bool| -> usize {
                let is_alike = |packet: &&[u8]| (is_proposal(packet) && is_from(leader, packet)) == wanted;
                bytes.chunks(segment).take_while(is_alike).map(<[u8]>::len).sum()
            };
            rest = &rest[span(rest, false)..];
            let bytes = rest.split_off(..span(rest, true)).filter(|bytes| !bytes.is_empty())?;
            Some(Transmit { to: To::Group(Role::Acceptor), bytes, segment, recipients: (None, to) })
        })
    }

    /// Whether another process was heard at this address lately, or should be there.
    pub fn knows(&self, address: SocketAddr) -> bool {
        self.heard.iter().any(|known| known.address == address)
            || self.listed.iter().any(|member| member.addresses.contains(&address))
    }

    /// Where the sender of a packet is, if a relay at this address has passed it on.
    #[inline(always)] // most packets take the first return
    pub fn origin(&self, from: &SocketAddr, bytes: &[u8]) -> Option<SocketAddr> {
        if self.next.is_none() || !is_proposal(bytes) {
            return None;
        }
        let is_sender = |known: &&RosterEntry| is_from(known.sender, bytes);
        let known = self.heard.get(self.last).filter(is_sender).or_else(|| self.heard.iter().find(is_sender));
        known.map(|known| known.address).filter(|address| address != from && self.knows(*from))
    }

    /// Where a run of packets goes: to the first address, and to all that follow. `copies`: how many of
    /// the listeners get proposals from here.
    pub fn recipients(&self, to: To, bytes: &[u8], copies: usize) -> (Option<SocketAddr>, &[SocketAddr]) {
        let (first, others) = self.listeners(to);
        let others = match to {
            To::Group(group) if !others.is_empty() && shared_group(bytes) == Some(group) => {
                &others[self.sharers[group as usize - 1]..]
            }
            _ => others,
        };
        let is_spread = to == To::Group(Role::Acceptor) && self.relays.is_some() && is_proposal(bytes);
        (first, if is_spread { &others[..others.len().min(copies)] } else { others })
    }

    /// All to whom a packet goes: the first address, and all that follow.
    pub fn listeners(&self, to: To) -> (Option<SocketAddr>, &[SocketAddr]) {
        match to {
            To::Peer(address) => (Some(address), &[]),
            To::Group(role) => {
                let at = role as usize - 1;
                let all = &self.listeners[at][..];
                (self.multicast[at], if self.trickles[at].is_shut { &all[..self.present[at]] } else { all })
            }
        }
    }

    /// A packet of another process came from this address. If it tells of others, this process says to
    /// them that it is there.
    pub fn hears(&mut self, now: Nanos, address: SocketAddr, packet: &Packet<'_>, out: &mut Outbox) {
        let sender = packet.sender;
        match packet.body {
            Body::Roster(_, listeners) => {
                for one in listeners {
                    out.send(To::Peer(one.at()), &Hello::greeting(out.level), &[]);
                }
            }
            // Nobody can have values sent to strangers.
            Body::Relay(relay, to) if packet.has(flags::ASK) && to.iter().all(|one| self.knows(one.at())) => {
                self.forwarding.asked(now, (sender, address), relay, to, out);
            }
            Body::Relay(..) if packet.has(flags::ASK) => {}
            Body::Relay(relay, _) => {
                if let Some(relays) = &mut self.relays {
                    relays.hears(now, address, relay);
                }
            }
            _ => {}
        }
        if let Body::Hello(hello, ..) = packet.body
            && hello.ends(sender)
        {
            return self.leaves(sender);
        }
        if let Some(known) = self.heard.get_mut(self.last)
            && (known.sender, known.address) == (sender, address)
        {
            known.at = now;
            return;
        }
        match place(&self.heard, sender.role, sender.id) {
            Ok(at) => {
                self.last = at;
                let known = &mut self.heard[at];
                if sender.incarnation < known.sender.incarnation {
                    // Two processes with one id do not get each other's copies. They must meet, so that one ends.
                    if matches!(self.me.role, Role::Proposer | Role::Acceptor)
                        && matches!(packet.body, Body::Hello(..))
                    {
                        let later = *known;
                        self.tell(address, [&later].into_iter(), out);
                    }
                    return;
                }
                // A restart may also have changed whether it belongs to a node.
                let moved = known.address != address
                    || known.sender != sender && (is_hosted(known.sender) || is_hosted(sender));
                *known = RosterEntry { sender, address, at: now, probes: Probes::default() };
                if moved {
                    self.list();
                }
            }
            Err(at) if self.heard.len() < ROSTER_MAX => {
                self.heard.insert(at, RosterEntry { sender, address, at: now, probes: Probes::default() });
                if self.me.role == Role::Proposer && matches!(sender.role, Role::Observer | Role::Learner) {
                    self.next = Some(now); // it wants to know at once who else is there
                }
                self.last = at;
                self.list();
            }
            Err(_) => {} // it gets no copies before another one is gone
        }
    }

    /// A process has said that it ends.
    fn leaves(&mut self, sender: ProcessId) {
        let before = self.heard.len();
        self.heard.retain(|known| known.sender != sender);
        if self.heard.len() < before {
            self.list();
        }
    }

    /// Forgets who is silent, and says to the listed ones that this process
    /// is there, if they do not hear it otherwise.
    pub fn turn(&mut self, now: Nanos, out: &mut Outbox) {
        let before = self.heard.len();
        self.heard.retain(|known| now.saturating_sub(known.at) < self.patience);
        if self.heard.len() < before {
            self.list();
        }
        if matches!(self.me.role, Role::Client | Role::Learner | Role::Observer) {
            // Proposers listen to this group, too.
            out.send(To::Group(Role::Acceptor), &Hello::greeting(out.level), &[]);
        }
        if self.me.role == Role::Proposer {
            self.introduce(out);
        }
        self.next = Some(now + self.heartbeat);
    }

    /// Tells observers where the others are. They know only the configuration, which lists no clients and
    /// learners, and may be older than the address of an acceptor. A learner is told of some other ones:
    /// a replica that starts late gets the state from them.
    fn introduce(&self, out: &mut Outbox) {
        let of = |role: Role| self.heard.iter().filter(move |known| known.sender.role == role);
        for observer in of(Role::Observer) {
            self.tell(
                observer.address,
                self.heard.iter().filter(|known| known.sender.role != Role::Observer),
                out,
            );
        }
        for (at, learner) in of(Role::Learner).enumerate() {
            let next = of(Role::Learner).skip(at + 1).chain(of(Role::Learner).take(at));
            self.tell(learner.address, next.take(NEIGHBOURS), out);
        }
    }

    fn tell<'a>(&self, whom: SocketAddr, of: impl Iterator<Item = &'a RosterEntry>, out: &mut Outbox) {
        let known = (self.heard.len() as u32).into();
        let mut all = of.map(|known| Listener::new(known.sender, known.address)).peekable();
        while all.peek().is_some() {
            let some: heapless::Vec<Listener, LISTENERS_MAX> = all.by_ref().take(LISTENERS_MAX).collect();
            out.send(To::Peer(whom), &wire::Roster { known }, &[some.as_bytes()]);
        }
    }

    /// Writes down who listens to which group: acceptors first, since everybody waits for them, and last
    /// those who are not heard.
    fn list(&mut self) {
        const ORDER: [Role; 5] =
            [Role::Acceptor, Role::Learner, Role::Proposer, Role::Client, Role::Observer];
        let me = (self.me.role, self.me.id);
        let is_heard = |member: &ListedMember| place(&self.heard, member.role, member.id).is_ok();
        for (group, listeners) in Role::GROUPS.into_iter().zip(&mut self.listeners) {
            listeners.clear();
            if self.multicast[group as usize - 1].is_some() {
                continue;
            }
            let is_remote = |known: &&RosterEntry| !(self.is_hosted && are_siblings(self.me, known.sender));
            let shares = |known: &RosterEntry| {
                let sharing = sharing_role(group).filter(|role| *role != known.sender.role);
                let sibling = sharing.and_then(|role| place(&self.heard, role, known.sender.id).ok());
                sibling.map(|at| &self.heard[at]).is_some_and(|sibling| {
                    are_siblings(sibling.sender, known.sender) && sibling.address.ip() == known.address.ip()
                })
            };
            for is_sharer in [true, false] {
                self.sharers[group as usize - 1] = listeners.len();
                for role in ORDER.into_iter().filter(|role| listens(*role, group)) {
                    let present =
                        self.heard.iter().filter(|known| known.sender.role == role).filter(is_remote);
                    listeners.extend(
                        present.filter(|known| shares(known) == is_sharer).map(|known| known.address),
                    );
                }
            }
            self.present[group as usize - 1] = listeners.len();
            for role in ORDER.into_iter().filter(|role| listens(*role, group)) {
                let silent = self
                    .listed
                    .iter()
                    .filter(|member| member.role == role && (role, member.id) != me && !is_heard(member));
                listeners.extend(silent.flat_map(|member| &member.addresses));
            }
        }
        if let Some(relays) = &mut self.relays {
            let at = Role::Acceptor as usize - 1;
            let all = &self.listeners[at][self.sharers[at]..];
            let is_heard = |address: &&SocketAddr| self.heard.iter().any(|known| known.address == **address);
            // Who they are does not matter here.
            let heard = all.iter().filter(is_heard).map(|address| Listener::new(self.me, *address));
            relays.arrange(heard, all.len());
        }
    }
}

/// Whether processes of this role get copies of what is sent to this group.
fn listens(role: Role, group: Role) -> bool {
    match role {
        Role::Observer => group == Role::Proposer, // the others carry the values
        _ => listens_to(role).contains(&group),
    }
}

/// Where a process is in a list that ascends by role and id, or where it belongs.
fn place(heard: &[RosterEntry], role: Role, id: u16) -> Result<usize, usize> {
    heard.binary_search_by_key(&(role, id), |known| (known.sender.role, known.sender.id))
}

/// Whether the header of the first packet names this sender.
pub fn is_from(sender: ProcessId, bytes: &[u8]) -> bool {
    Header::ref_from_prefix(bytes).is_ok_and(|(header, _)| {
        header.incarnation.get() == sender.incarnation
            && header.id.get() == sender.id
            && header.role == sender.role as u8
    })
}

/// Whether a run of packets begins with what a leader tells all: a proposal, or its watermark. That must
/// not overtake proposals, or the acceptors would take them for lost.
pub fn is_proposal(bytes: &[u8]) -> bool {
    PROPOSALS.iter().any(|kind| bytes.get(KIND_AT) == Some(&(*kind as u8)))
}

/// The group of a run of proposals or votes. The roles of a node share one copy of these.
#[inline]
pub fn shared_group(bytes: &[u8]) -> Option<Role> {
    let is_vote = bytes.get(KIND_AT) == Some(&(Kind::Phase2b as u8));
    if is_vote { Some(Role::Learner) } else { is_proposal(bytes).then_some(Role::Acceptor) }
}

/// Whether a run of packets begins with a proposal or a vote.
#[inline]
pub fn is_shared(bytes: &[u8]) -> bool {
    shared_group(bytes).is_some()
}

/// The kinds of proposals.
pub const PROPOSALS: &[Kind] = &[Kind::Phase2a, Kind::Watermark];

/// Where the header of a packet has its kind, which is readable in encrypted packets, too.
const KIND_AT: usize = core::mem::offset_of!(Header, kind);

#[cfg(test)]
mod tests;
