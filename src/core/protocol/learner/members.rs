//! How a learner follows the member list, and carries a command that changes it.

use super::super::outbox::{Outbox, To};
use super::super::safety::epochs::{Listing, epoch_of};
use super::{Learner, LearnerTimer, Nanos};
use crate::limits::MS;
use crate::protocol::members::{ClusterView, MemberCommand};
use wire::{Body, MemberList, Packet, Request, Role};

/// How often a command repeats its request, and a learner asks for a list that it has missed.
const REPEAT: Nanos = 25 * MS;

impl Learner {
    /// The newest member list that it has heard. `None`: the cluster may still have its founders.
    pub fn members(&self) -> Option<&MemberList> {
        self.learned.members()
    }

    /// Tells how the acceptor of this learner's node knows that node.
    #[inline]
    pub fn set_listing(&mut self, listing: Listing) {
        self.controls.listing = Some(listing);
    }

    /// Carries out this command from the next turn on.
    pub fn begin_command(&mut self, command: MemberCommand) {
        self.command = Some((command.into(), 0));
    }

    pub fn command(&self) -> Option<&MemberCommand> {
        self.command.as_ref().map(|(command, _)| &**command)
    }

    /// Takes the list in a packet. Returns whether the packet is of an epoch that it knows.
    #[inline]
    pub(super) fn follows_members(&mut self, now: Nanos, packet: &Packet<'_>, out: &Outbox) -> bool {
        let epoch = epoch_of(packet);
        // The list may have come before this learner knew its log.
        if (epoch > self.learned.epoch() || matches!(packet.body, Body::Members(..)))
            && let Some(list) = out.newer_members(self.log_id(), self.members())
            && let Some(voters) = self.learned.adopt(list)
        {
            self.link.iter_mut().for_each(|link| link.change_set(&voters));
            self.end.change_set(voters);
            self.reads.restart();
        }
        if let (Body::Members(body, _), Some((command, _))) = (packet.body, &mut self.command) {
            command.hears(body);
        }
        let is_known = epoch <= self.learned.epoch();
        if !is_known && now >= self.asks_members_at {
            (self.asks, self.lacks_list, self.asks_members_at) = (true, true, now + REPEAT);
        }
        is_known
    }

    /// Lets the command take its next step.
    pub(super) fn advance_command(&mut self, now: Nanos, out: &mut Outbox) {
        if self.command.is_none() || !self.has_read_to_end() {
            return;
        }
        let Some((command, next_at)) = &mut self.command else { return };
        let view = ClusterView {
            log_id: self.learned.log_id(),
            sessions: self.learned.sessions(),
            lowest_level: out.host().lowest_level,
            decided_until: self.learned.delivered_until(),
            heard: self.learned.members(),
            leader: self.reader.ballot(),
        };
        let Some(batch) = command.step(&view) else { return };
        if now >= *next_at {
            *next_at = now + REPEAT;
            out.send(
                To::Group(Role::Proposer),
                &Request { applied_until: view.decided_until.into() },
                &[&batch],
            );
        }
        out.arm(LearnerTimer::Members, *next_at);
    }
}
