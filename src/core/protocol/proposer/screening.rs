//! Which packets a proposer acts on, and what every packet tells it about the sender.

use super::Proposer;
use crate::protocol::{IgnoreReason, Nanos, Outbox, To};
use core::net::SocketAddr;
use wire::{Body, Packet, Role, flags};

impl Proposer {
    /// Takes a packet through all guards, in an order that matters. Returns `false` if the identity check has
    /// dealt with the packet, so that no handler needs it.
    #[inline]
    pub(super) fn screen(
        &mut self,
        now: Nanos,
        from: SocketAddr,
        packet: &Packet<'_>,
        out: &mut Outbox,
    ) -> Result<bool, IgnoreReason> {
        self.introduce_members(from, packet, out);
        if !self.identity.admit(now, from, packet, out) {
            self.hears_holder(now, from, packet, out);
            if packet.sender.role == Role::Acceptor && self.leads() {
                self.judge_clogged(now, packet.sender, from, out);
            }
            self.introduce(now, from, packet, out);
            return Ok(false);
        }
        if let Body::Hello(hello, ..) = packet.body
            && packet.sender.role.is_guest()
        {
            self.hears_guest(now, from, packet.sender, hello, out);
        }
        if !self.belongs(now, packet, out) {
            return Err(IgnoreReason::OtherLog);
        }
        // The write may be the very one with which that acceptor enters the next epoch.
        if let (Body::Report(_), Role::Acceptor) = (packet.body, packet.sender.role)
            && packet.has(flags::WAITING)
        {
            self.acceptors.hears_slow(now, packet.sender.id);
        }
        if !self.follows_members(now, from, packet, out) {
            return Err(IgnoreReason::OtherEpoch);
        }
        if let Body::Hello(hello, ..) = packet.body
            && let Some(level) = hello.level()
        {
            self.greeted(now, packet.sender, level);
        }
        // Ignore a server that cannot read the log, because the campaigns of its node would unseat the leader.
        if !packet.sender.role.is_guest() && self.is_outdated(packet.sender) {
            if packet.sender.role == Role::Proposer {
                self.election.ends(now, packet.sender);
            }
            return Err(IgnoreReason::OutdatedSender);
        }
        if packet.sender.role == Role::Proposer {
            let known = self.election.alive(now, packet.sender, out);
            if !known && !matches!(packet.body, Body::Heartbeat(_)) {
                self.heartbeat(To::Peer(from), flags::ASK, out);
            }
        }
        Ok(true)
    }
}
