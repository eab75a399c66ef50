//! Writes down who listens to which unicast group.

use super::{Roster, RosterEntry, listens, of_role};
use crate::driver::ListedMember;
use crate::driver::relay::CHAIN_MAX;
use crate::protocol::kinship::{shares_process, sharing_role};
use alloc::vec::Vec;
use core::net::SocketAddr;
use wire::{Listener, Role, traits};

/// Acceptors come first, since everybody waits for them.
const ORDER: [Role; 5] = [Role::Acceptor, Role::Learner, Role::Proposer, Role::Client, Role::Observer];

/// Listeners of one group.
pub(super) struct GroupList {
    all: Vec<SocketAddr>,
    /// How many get proposals and votes through a sibling, or are spared them. They come first.
    sharers: usize,
    /// How many are heard. The silent members follow them.
    present: usize,
}

impl GroupList {
    pub(super) fn with_capacity(most: usize) -> GroupList {
        GroupList { all: Vec::with_capacity(most), sharers: 0, present: 0 }
    }

    /// `is_shared`: without those whose siblings get the packet. `is_shut`: without the silent ones.
    #[inline]
    pub(super) fn addresses(&self, is_shared: bool, is_shut: bool) -> &[SocketAddr] {
        &self.all
            [if is_shared { self.sharers } else { 0 }..if is_shut { self.present } else { self.all.len() }]
    }

    pub(super) fn silent(&self) -> &[SocketAddr] {
        &self.all[self.present..]
    }
}

impl Roster {
    pub(super) fn list(&mut self) {
        let (me, heard) = (self.me, &self.heard[..]);
        let own = self.is_hosted.then_some(me);
        let is_own = |own, other| shares_process(own, other) || shares_process(other, own);
        let is_silent = |member: &&ListedMember| self.replacements.is_unheard(member, me, heard);
        for (group, [full, attentive]) in Role::GROUPS.into_iter().zip(&mut self.lists) {
            if self.multicast[group as usize - 1].is_some() {
                continue;
            }
            let roles = ORDER.into_iter().filter(move |role| listens(*role, group));
            let remote = roles.clone().flat_map(|role| of_role(heard, role));
            let remote = remote.filter(move |known| !own.is_some_and(|own| is_own(own, known.sender)));
            let hosts = sharing_role(group).map_or(&[][..], |role| of_role(heard, role));
            let spared = if group == Role::Acceptor { &self.spared[..] } else { &[] };
            let shares = move |known: &&RosterEntry| {
                hosts.iter().any(|host| shares_with(known, host)) || spared.contains(&known.address)
            };
            full.all.clear();
            attentive.all.clear();
            for is_sharer in [true, false] {
                (full.sharers, attentive.sharers) = (full.all.len(), attentive.all.len());
                for known in remote.clone().filter(|known| shares(known) == is_sharer) {
                    full.all.push(known.address);
                    attentive.all.extend((!known.is(traits::QUIET)).then_some(known.address));
                }
            }
            if group == Role::Learner {
                self.is_wide = full.all.len() - attentive.all.len() > CHAIN_MAX;
            }
            for list in [&mut *full, attentive] {
                list.present = list.all.len();
                for role in roles.clone() {
                    let silent = self.listed.iter().filter(|member| member.role == role).filter(is_silent);
                    list.all.extend(silent.flat_map(|member| &member.addresses));
                }
            }
            if let Some(relays) = self.relays.as_mut().filter(|_| group == Role::Acceptor) {
                let those = |are_passive: bool| {
                    let alike = remote.clone().filter(move |known| known.is(traits::PASSIVE) == are_passive);
                    alike
                        .filter(move |known| !shares(known))
                        .map(|known| Listener::new(known.sender, known.address))
                };
                relays.arrange(those(false), those(true), full.all.len() - full.sharers);
            }
        }
    }
}

/// Whether `host` is another role of the same node.
fn shares_with(known: &RosterEntry, host: &RosterEntry) -> bool {
    shares_process(host.sender, known.sender)
        && host.sender.role != known.sender.role
        && host.address.ip() == known.address.ip()
}
