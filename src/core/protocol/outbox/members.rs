//! The member list by which a role finds the others.

use crate::protocol::Outbox;
use wire::{Body, MemberList, Packet};

impl Outbox {
    /// The newest member list that the role knows.
    #[inline]
    pub fn members(&self) -> Option<&MemberList> {
        self.members.as_ref()
    }

    /// Returns the member list once after each change. The engine finds the other nodes by it.
    #[inline]
    pub fn take_new_members(&mut self) -> Option<MemberList> {
        if core::mem::take(&mut self.has_new_members) { self.members.clone() } else { None }
    }

    /// The process finds the others by this list from now on, if it is news. Returns whether it is.
    pub fn follow_members(&mut self, list: &MemberList) -> bool {
        let is_news = self.is_news((list.log, list.version));
        if is_news {
            (self.members, self.has_new_members) = (Some(list.clone()), true);
        }
        is_news
    }

    /// The same for the list in a packet, if it has one. A process that `keeps_log` takes no list of another
    /// log, whose few voters could pass for a majority.
    #[inline]
    pub fn hear_members(&mut self, packet: &Packet<'_>, keeps_log: bool) -> bool {
        let Body::Members(_, bytes) = packet.body else { return false };
        let is_allowed = |log_id| !keeps_log || [self.log_id(), self.host().home_log].contains(&log_id);
        MemberList::identify(bytes).is_some_and(|name| is_allowed(name.0) && self.is_news(name))
            && MemberList::parse(bytes).is_some_and(|list| self.follow_members(&list))
    }

    /// Whether a packet names another log than the [node's own](super::HostFacts::home_log). Counts it if so.
    #[inline]
    pub fn refuses_log(&mut self, packet: &Packet<'_>) -> bool {
        let home_log = self.host().home_log;
        let is_foreign = home_log != 0 && ![0, home_log].contains(&packet.header.log.get());
        if is_foreign {
            self.count_packet_of_other_log();
        }
        is_foreign
    }

    /// That list, if it is one of this log and newer than `known`.
    pub fn newer_members(&self, log_id: u32, known: Option<&MemberList>) -> Option<MemberList> {
        let version = known.map_or(0, |known| known.version);
        self.members.as_ref().filter(|list| list.log == log_id && list.version > version).cloned()
    }

    /// A process that has no list of its own log takes any. Its log may have been recovered since.
    fn is_news(&self, (log_id, version): (u32, u32)) -> bool {
        self.members.as_ref().is_none_or(|known| match known.log == log_id {
            true => known.version < version,
            false => known.log != self.log_id(),
        })
    }
}
