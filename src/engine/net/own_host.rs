//! Finds out which of the hosts that are named for an acceptor's id is this one.

use super::interface::{self, Interface};
use super::lookup::Lookup;
use crate::conf::Conf;
use paxos_core::protocol::Nanos;
use paxos_core::protocol::members::{Location, Whereabouts};
use std::net::IpAddr;
use wire::MemberList;

pub struct OwnHost {
    id: u16,
    /// See [`Whereabouts::site`].
    site: Option<(String, [u16; 2])>,
    names: Vec<String>,
    pub lookup: Lookup,
    /// The acceptor has not been told the present state.
    pub has_news: bool,
}

impl OwnHost {
    pub fn new(conf: &Conf, id: u16) -> OwnHost {
        let node = conf.nodes().into_iter().find(|node| node.id == id && node.ports != [0; 2]);
        let site = node.map(|node| (node.host, node.ports));
        OwnHost { id, site, names: Vec::new(), lookup: Lookup::quiet(conf), has_news: true }
    }

    pub fn follow(&mut self, list: &MemberList, via: &Interface) {
        let node = list.node(self.id);
        let successor = node.and_then(|node| node.successor.as_ref());
        let names = [
            self.site.as_ref().map(|(host, _)| host),
            node.map(|node| &node.host),
            successor.map(|next| &next.host),
        ];
        self.names = names.into_iter().flatten().filter(|name| !name.is_empty()).cloned().collect();
        if !self.has_only_labels(via) {
            self.lookup.follow(self.names.iter().map(String::as_str));
        }
        self.has_news = true;
    }

    /// Returns what the acceptor must know, if that has changed. Never blocks.
    #[inline]
    pub fn turn(&mut self, now: Nanos, via: &Interface, known: Option<&Whereabouts>) -> Option<Whereabouts> {
        let is_astray = |name: &str| {
            known.is_none_or(|known| {
                !known.hosts.iter().any(|(host, at)| host == name && *at == Location::Here)
            })
        };
        if !(self.lookup.turn(now, is_astray) | std::mem::take(&mut self.has_news)) {
            return None;
        }
        let local = interface::addresses().unwrap_or_default();
        let locate = |name: &String| {
            let addresses = match name.parse() {
                _ if self.has_only_labels(via) => Vec::new(),
                Ok(ip) => vec![ip],
                Err(_) => self.lookup.answer(name)?.to_vec(),
            };
            // Several nodes may share a host, each with an address of its own. Debian gives the host's name 127.0.1.1.
            let is_own = |ip: &IpAddr| match name.parse::<IpAddr>() {
                Ok(_) if self.site.is_some() => *ip == via.address,
                _ => ip.is_loopback() || local.iter().any(|one| one.address == Some(*ip)),
            };
            let location = match addresses.iter().any(is_own) {
                true => Location::Here,
                false if addresses.is_empty() => Location::Nowhere,
                false => Location::Elsewhere,
            };
            Some((name.clone(), location))
        };
        let hosts = self.names.iter().filter_map(locate).collect();
        Some(Whereabouts { site: self.site.clone(), address: via.address, hosts })
    }

    /// A multicast cluster on the loopback interface has one host, whatever the operator calls its nodes.
    fn has_only_labels(&self, via: &Interface) -> bool {
        self.site.is_none() && via.loopback
    }
}
