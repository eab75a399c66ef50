//! The network: from a sender to all who listen.

use super::starts::keys;
use super::{Host, World};
use crate::address;
use crate::chance::mix;
use crate::check::contacts;
use crate::failure::{Failure, hold};
use crate::links::Offer;
use crate::network::{Hop, damage};
use crate::packets::PacketId;
use crate::process::{Program, READ_ORDER, RoleState, SocketId};
use crate::queue::What;
use core::net::SocketAddr;
use paxos_core::driver::Transmit;
use paxos_core::protocol::round_limit::{LEAP, PLAUSIBLE};
use paxos_core::protocol::{Nanos, To, listens_to};
use wire::sealing::Sealer;
use wire::{
    Ballot, Body, FixedBody, Header, Kind, Layout, PACKET_MAX, Packet, Phase1a, Phase2a, ProcessId, Role,
    Stamp, TRAILER_LEN,
};
use zerocopy::FromBytes;

/// How far ahead nobody honest proposes.
const FAR: u64 = 1 << 33;
/// Packets of the past that may come back.
const PAST: usize = 512;

/// The first receiver, and all others.
type Copies<'a> = &'a mut dyn Iterator<Item = SocketAddr>;

/// Who sends.
#[derive(Clone, Copy)]
pub(super) struct Origin {
    start: usize,
    address: SocketAddr,
    place: usize,
    pub me: ProcessId,
}

impl Origin {
    pub fn of(start: usize, role: &RoleState) -> Origin {
        Origin { start, address: role.address, place: role.place, me: role.me }
    }
}

/// A packet of the past, and how it went out.
#[derive(Clone, Copy)]
pub(super) struct Old {
    origin: Origin,
    to: To,
    kind: Kind,
    packet: PacketId,
}

impl World {
    /// A role of this process sends one packet of a run. Unless it `leaves`, only siblings get it.
    pub(super) fn send(
        &mut self,
        start: usize,
        (host, sender): (&Host, &mut RoleState),
        run: &Transmit<'_>,
        sealed: &[u8],
        leaves: bool,
    ) -> Result<(), Failure> {
        let (origin, to, bytes) = (Origin::of(start, sender), run.to, sealed);
        let me = origin.me;
        // The checker and the trace read packets without their seals.
        let mut unsealed = Vec::new();
        if let Some(opener) = &mut self.opener {
            opener.unseal(bytes, &mut unsealed);
        }
        let bytes = if self.opener.is_some() { &unsealed } else { bytes };
        let packet = match Packet::parse(bytes) {
            Ok(packet) => packet,
            Err(refusal) => {
                hold!(false, Bytes, "{me} sends what nobody reads: {refusal}");
                return Ok(());
            }
        };
        self.counts.sent[packet.kind as usize] += 1;
        self.awaited = self.awaited.filter(|kind| *kind != packet.kind.whole());
        let tag = u64::from_le_bytes(packet.header.tag);
        self.digest = mix(self.digest, tag ^ self.now);
        if let Some(trace) = &mut self.trace {
            trace.packet(self.now, origin.address, to, bytes);
        }
        if let Body::Phase1a(body) = packet.body {
            sender.campaign = body.ballot.get();
        }
        if !packet.kind.is_fragment() {
            self.check_sent(host, sender, &packet)?;
        } else if let Some(whole) = self.reassembly.complete(origin.address, &packet) {
            let whole = Packet::parse_opened(&whole);
            hold!(whole.is_ok(), Bytes, "{me} sends fragments of what nobody reads: {packet}");
            whole.map_or(Ok(()), |whole| self.check_sent(host, sender, &whole))?;
            self.count(match packet.kind {
                Kind::Phase2aFragment => "long batch proposed",
                Kind::RepairFragment => "long batch repaired",
                _ => "long entry sent in fragments",
            });
        }
        if !leaves {
            self.tell(format_args!("{packet} → (within the node, or in a bundle)"));
            return Ok(());
        }
        // The reader of a migration makes reads in place of a replica.
        if me.role.is_guest() && sender.program == Program::Plain && packet.kind != Kind::ReadRequest {
            let checked = self.check_contacts(sender, run, packet.kind.whole());
            self.found(checked)?;
        }
        let id = self.packets.put(sealed);
        self.packets.set_level(id, wire::level::of_packet(&packet));
        let sent = Old { origin, to, kind: packet.kind, packet: id };
        let told = self.story.is_told().then(|| format!("{packet} →"));
        self.carry(&sent, self.conditions.unicast.then_some(&mut run.addresses()), told);
        self.remember(sent);
        if self.chance.percent(self.network.weather.replayed) {
            let at = self.chance.below(self.past.len() as u64) as usize;
            let old = self.past[at];
            let told = self.story.is_told().then(|| "    an old packet comes again:".to_owned());
            if self.trace.is_some()
                && let bytes = self.unsealed(old.packet)
                && let Some(trace) = &mut self.trace
            {
                trace.packet(self.now, old.origin.address, old.to, &bytes);
            }
            self.carry(&old, None, told);
        }
        Ok(())
    }

    fn check_sent(&mut self, host: &Host, sender: &RoleState, packet: &Packet<'_>) -> Result<(), Failure> {
        self.check_dissent(packet)?;
        if self.check_spoiled_life(packet)? {
            return Ok(());
        }
        if host.is_copy {
            if packet.kind == Kind::Phase1b {
                self.count("stale disk promised");
            }
            return self.found(self.check_seat(host, packet));
        }
        let durable =
            self.storage.shadows.get(&host.disk(sender.me.id)).filter(|_| sender.me.role == Role::Acceptor);
        let justified = self.checker.is_justified(packet, &sender.evidence);
        let checked = self.checker.sent(self.now, packet, durable, &self.streams).and(justified);
        self.found(self.check_seat(host, packet).and(checked))
    }

    /// Holds a packet of a plain client or learner against invariant 18.
    fn check_contacts(&self, sender: &mut RoleState, run: &Transmit<'_>, kind: Kind) -> Result<(), Failure> {
        if !self.conditions.unicast {
            contacts::multicast(sender.me, run.to, kind)?;
        }
        let guest_at = |address: SocketAddr| {
            let process = self.processes.get(*self.homes.get(address::number(address))?)?.as_ref()?;
            let mut roles = process.roles();
            roles.find(|role| role.address == address && role.me.role.is_guest()).map(|role| role.me)
        };
        let mut guests = run.addresses().filter_map(guest_at);
        guests.try_for_each(|guest| sender.contacts.add(self.now, sender.me, guest))
    }

    /// A packet as it would be without a key.
    pub(super) fn unsealed(&mut self, packet: PacketId) -> Vec<u8> {
        let mut bytes = Vec::new();
        match &mut self.opener {
            Some(opener) => opener.unseal(self.packets.bytes(packet), &mut bytes),
            None => bytes.extend_from_slice(self.packets.bytes(packet)),
        }
        bytes
    }

    /// Lets the acceptors hear, in the name of whoever led last, of an instance that lies far ahead of all.
    pub(crate) fn propose_far_ahead(&mut self) {
        // A node would show that lie to its proposer and learner, which must believe their leader.
        let decided = self.chance.percent(50) && self.conditions.nodes.is_empty();
        self.forge(100, |ballot, body| {
            let instance = body.instance.get() + FAR;
            Phase2a::new(instance, if decided { instance } else { body.decided_until.get() }, ballot.round())
        });
    }

    /// Lets each acceptor hear, in the name of whoever led last, of some of several ballots. Each of them
    /// lies as far above the one before as anybody believes.
    pub(crate) fn campaign_far_above(&mut self) {
        for leaps in 1..8 {
            self.forge(50, |ballot, _| {
                let believed = ballot.round().max(Ballot::floor(ballot.epoch()).round() + PLAUSIBLE);
                let higher = Ballot::new(believed + leaps * LEAP, ballot.proposer(), ballot.incarnation());
                Phase1a { ballot: higher.into(), from: 0.into() }
            });
        }
    }

    /// Sends something that is made from the latest proposal to some acceptors, to each with this
    /// probability.
    fn forge<B: FixedBody>(&mut self, percent: u64, change: impl Fn(Ballot, &Phase2a) -> B) {
        let Some(old) = self.past.iter().rev().find(|old| old.kind == Kind::Phase2a).copied() else {
            return;
        };
        let original = self.unsealed(old.packet);
        let Ok(Packet { header, sender, body: Body::Phase2a(body, batch), .. }) = Packet::parse(&original)
        else {
            return;
        };
        let forged = change(body.ballot(sender), body);
        let tail = if B::KIND == Kind::Phase2a { batch.as_bytes() } else { &[] };
        let layout = Layout { packet: PACKET_MAX, cluster: header.cluster.get(), trailer: 0 };
        let stamp = Stamp { sequence: header.sequence(), log: header.log.get(), flags: 0 };
        let mut bytes = [0; PACKET_MAX];
        let acceptors = self.alive().filter(|role| role.me.role == Role::Acceptor);
        for to in acceptors.map(|acceptor| To::Peer(acceptor.address)).collect::<Vec<_>>() {
            if self.chance.percent(percent) {
                let length = if self.opener.is_some() {
                    let sealer = Sealer::new(keys().first(), layout.cluster, sender, false);
                    let layout = Layout { trailer: TRAILER_LEN, ..layout };
                    sealer.seal(&mut bytes, layout, sender, stamp, to.into(), &forged, &[tail])
                } else {
                    wire::encode(&mut bytes, layout, sender, stamp, &forged, &[tail])
                };
                let packet = self.packets.put_private(&bytes[..length]);
                self.carry(&Old { to, packet, ..old }, None, None);
                self.packets.release(packet);
            }
        }
    }

    /// Keeps some packets of the past. Takes over the hold of the packet.
    fn remember(&mut self, sent: Old) {
        if self.past.len() < PAST {
            self.past.push(sent);
        } else if self.chance.once_in(16) {
            let at = self.chance.below(PAST as u64) as usize;
            let forgotten = core::mem::replace(&mut self.past[at], sent);
            self.packets.release(forgotten.packet);
        } else {
            self.packets.release(sent.packet);
        }
    }

    /// A process passes on for a leader what it has received.
    pub(super) fn pass_on(&mut self, origin: Origin, to: SocketAddr, packet: PacketId) {
        let header = Header::ref_from_prefix(self.packets.bytes(packet)).ok();
        let kind = header.and_then(|(header, _)| Kind::from_wire(header.kind)).unwrap_or(Kind::Phase2a);
        let sent = Old { origin, to: To::Group(Role::Acceptor), kind, packet };
        let told = self.story.is_told().then(|| format!("    {} passes a {kind} on to", origin.me));
        self.carry(&sent, Some(&mut core::iter::once(to)), told);
    }

    /// Carries a packet to all who listen, or to those who get copies. `told`: the beginning of a line of the
    /// story.
    fn carry(&mut self, sent: &Old, copies: Option<Copies<'_>>, mut told: Option<String>) {
        match (sent.to, copies) {
            (To::Peer(address), _) => self.carry_home(sent, address, None, told.as_mut()),
            (To::Group(group), Some(addresses)) => {
                for address in addresses {
                    self.carry_home(sent, address, Some(group), told.as_mut());
                }
            }
            (To::Group(group), None) => {
                let wait = self.enqueue(sent);
                for at in 0..self.listeners[group as usize - 1].len() {
                    let receiver = self.listeners[group as usize - 1][at];
                    self.carry_to(sent, wait, receiver, Some(group), told.as_mut());
                }
            }
        }
        if let Some(line) = told {
            self.tell(format_args!("{line}"));
        }
    }

    fn enqueue(&mut self, sent: &Old) -> Option<Nanos> {
        let offer = self.offer_of(sent);
        let wait = self.network.weather.links.send((sent.origin.start, sent.origin.me), offer);
        self.counts.datagrams += 1;
        self.counts.dropped += u64::from(wait.is_none());
        wait
    }

    fn offer_of(&self, sent: &Old) -> Offer {
        Offer {
            now: self.now,
            kind: sent.kind,
            length: self.packets.bytes(sent.packet).len(),
            is_shared: false,
        }
    }

    /// Carries a packet to the process that has this address.
    fn carry_home(
        &mut self,
        sent: &Old,
        address: SocketAddr,
        group: Option<Role>,
        told: Option<&mut String>,
    ) {
        let wait = self.enqueue(sent);
        if let Some(start) = self.homes.get(address::number(address)).copied()
            && let Some(Some(process)) = self.processes.get(start)
            && let Some(state) = READ_ORDER
                .iter()
                .filter_map(|role| process.io.role(*role))
                .find(|state| state.address == address)
        {
            let socket = state.own_socket();
            self.carry_to(sent, wait, (start, socket), group, told);
        }
    }

    /// `wait`: how long the packet takes to leave its sender. `None`: it never does.
    fn carry_to(
        &mut self,
        sent: &Old,
        wait: Option<Nanos>,
        (start, socket): (usize, SocketId),
        group: Option<Role>,
        told: Option<&mut String>,
    ) {
        let Some(process) = self.processes[start].as_ref().filter(|_| start != sent.origin.start) else {
            return;
        };
        let Some(owner) = process.io.role(socket.owner) else { return };
        let (me, link) = (owner.me, (sent.origin.place, owner.place));
        // The roles of a node share the packets of a group, so a fault of one of them hits all.
        let shared = group.filter(|group| process.is_node && *group != Role::Client);
        let shares =
            |role: &Role| *role == me.role || shared.is_some_and(|group| listens_to(*role).contains(&group));
        let audience = READ_ORDER.iter().copied().filter(shares).filter_map(|role| process.io.role(role));
        let mut hops =
            audience.map(|to| Hop { from: sent.origin.me, to: to.me, kind: sent.kind.whole(), group, link });
        let wait = wait.filter(|_| hops.clone().all(|hop| self.network.passes(&hop)));
        let offer = Offer { is_shared: group.is_some() && !self.conditions.unicast, ..self.offer_of(sent) };
        // Both links work at the same time, so the slower one decides when the packet arrives.
        let wait = wait.and_then(|first| {
            let second = self.network.weather.links.receive((start, me), |who| process.hosts(who), offer);
            self.counts.dropped += u64::from(second.is_none());
            Some(first.max(second?))
        });
        let passes =
            wait.is_some() && self.network.fits(sent.origin.me, me, self.packets.bytes(sent.packet).len());
        let held = passes && hops.any(|hop| self.network.holds(&hop));
        let fate = if passes { self.network.fate(&mut self.chance, link) } else { Default::default() };
        if let Some(told) = told {
            use core::fmt::Write;
            let copies = fate.copies.iter().flatten().count();
            let how = match copies {
                _ if !passes => " (cut)",
                _ if held => " (held)",
                0 => " (lost)",
                _ if fate.damaged => " (damaged)",
                2 => " (twice)",
                _ => "",
            };
            // Writing to a string cannot fail.
            let _ = write!(told, " {me}{how}");
        }
        let from = address::number(sent.origin.address) as u16;
        for (copy, delay) in fate.copies.into_iter().flatten().enumerate() {
            // A relay may pass on a damaged packet. More damage could undo the first.
            let damages = fate.damaged && copy == 0 && !self.packets.damaged(sent.packet);
            let packet = if damages { self.damaged(sent.packet) } else { sent.packet };
            if packet == sent.packet {
                self.packets.hold(packet);
            }
            let delay = delay + self.network.distance(sent.origin.me.id, me.id);
            let arrives = What::Arrive { packet, from, socket };
            if held {
                self.held.push((start, arrives));
            } else {
                self.queue.push(self.now + wait.unwrap_or(0) + delay, start, arrives);
            }
        }
    }

    /// What was held arrives now.
    pub(crate) fn release(&mut self) {
        self.network.holds.clear();
        for (start, arrives) in core::mem::take(&mut self.held) {
            self.queue.push(self.now, start, arrives);
        }
    }

    /// A damaged copy of a packet.
    fn damaged(&mut self, packet: PacketId) -> PacketId {
        let mut bytes = self.packets.bytes(packet).to_vec();
        damage(&mut self.chance, &mut bytes);
        self.packets.put_damaged(&bytes)
    }
}
