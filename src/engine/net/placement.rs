//! Chooses the address that a process binds to, and those at which it looks for the others.
//!
//! The choice follows from the configuration, the resolver's answers so far, and the routing table.
//! It never waits, and is made again when an answer or an interface changes.

use super::NetError;
use super::interface::{self, Interface, InterfaceAddress, IpVersion};
use super::lookup::Lookup;
use super::sockets::Result;
use crate::conf::Conf;
use crate::logging as log;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};
use std::time::Duration;
use wire::Role;

/// Where a process and the listed members are.
#[derive(Clone, Debug)]
pub struct Placement {
    pub interface: Interface,
    /// The addresses of each member, nearest first, in the order of [`Conf::members`].
    pub members: Vec<Vec<SocketAddr>>,
}

/// The listed members as this host sees them.
struct Survey<'a> {
    conf: &'a Conf,
    local: Vec<InterfaceAddress>,
    version: IpVersion,
    /// By member: its addresses of that version, except the loopback addresses of names.
    addresses: Vec<Vec<IpAddr>>,
    /// By member: the loopback address of its name. Debian gives a host's own name 127.0.1.1, so
    /// such an answer means only "this host".
    loopbacks: Vec<Option<IpAddr>>,
}

impl Placement {
    /// For the process with this role and id.
    pub fn find(conf: &Conf, lookup: &Lookup, (role, id): (Role, u16)) -> Result<Placement> {
        let survey = Survey::new(conf, lookup)?;
        let listed = conf.members().enumerate().find(|(_, (of, member))| (*of, member.id) == (role, id));
        let interface = match listed {
            Some((at, (_, member))) => match (survey.own(at)?, member.ip()) {
                (Some(found), _) => found,
                (None, None) => survey.outward()?,
                (None, Some(ip)) => return Err(NetError::OtherHost { ip, role, file: conf.path.clone() }),
            },
            None if conf.uses_interface() => {
                interface::find(&conf.interface, survey.version).or_else(|error| {
                    // Until a name is resolved, IPv4 is only a guess.
                    let may_be_ipv6 = conf.written_ip_version().is_none();
                    interface::find(&conf.interface, IpVersion::V6).ok().filter(|_| may_be_ipv6).ok_or(error)
                })?
            }
            None => survey.outward()?,
        };
        let members = conf.members().enumerate().map(|(at, (_, member))| {
            let here = survey.loopbacks[at].and_then(|_| survey.outward().ok()).map(|found| found.address);
            let mut all: Vec<IpAddr> = survey.addresses[at].iter().copied().chain(here).collect();
            all.sort_by_key(|ip| bits(*ip) ^ bits(interface.address));
            // A link-local address takes the scope of the interface.
            all.into_iter()
                .map(|address| Interface { address, ..interface.clone() }.at(member.port))
                .collect()
        });
        Ok(Placement { members: members.collect(), interface })
    }
}

/// What keeps this host from running a process of this configuration. A name without an address is
/// only logged, because its host may be down or not yet created.
pub fn problems(conf: &Conf) -> Vec<String> {
    let placed = Lookup::start(conf, Duration::from_secs(3)).and_then(|lookup| {
        lookup.failures().for_each(|failure| log::warn!(target: "paxos", "{failure}"));
        Placement::find(conf, &lookup, (Role::Observer, 0))
    });
    match placed {
        Ok(placement) => mtu_problem(conf, &placement.interface).into_iter().collect(),
        Err(error) if conf.uses_interface() => vec![format!("`interface` on this host: {error}")],
        // A file may be checked before the network is up, or far from its cluster.
        Err(error @ (NetError::NoRoute(_) | NetError::NoInterfaceUp)) => {
            log::warn!(target: "paxos", "{error}");
            Vec::new()
        }
        Err(error) => vec![error.to_string()],
    }
}

/// Whether the configuration lists this process at an address of this host, or has no list.
pub fn is_here(conf: &Conf, role: Role, id: u16) -> Result<bool> {
    let Some(at) = conf.members().position(|(of, member)| (of, member.id) == (role, id)) else {
        return Ok(true);
    };
    let lookup = Lookup::start(conf, Duration::from_secs(3))?;
    let survey = Survey::new(conf, &lookup)?;
    Ok(survey.loopbacks[at].is_some() || survey.own(at)?.is_some())
}

/// Says so if full packets do not fit the interface.
pub fn mtu_problem(conf: &Conf, via: &Interface) -> Option<String> {
    let most = interface::mtu(via, &UdpSocket::bind(via.at(0)).ok()?)?;
    (u32::from(conf.mtu) > most).then(|| {
        format!(
            "`mtu` is {}, but {} takes only {most} bytes, so full packets are fragmented or lost; raise the MTU of the \
             interface, or write `mtu {most}` on all hosts (a cluster with data changes it with `paxos migrate`)",
            conf.mtu, via.name
        )
    })
}

impl Survey<'_> {
    fn new<'a>(conf: &'a Conf, lookup: &Lookup) -> Result<Survey<'a>> {
        let (mut addresses, mut loopbacks) = (Vec::new(), Vec::new());
        let written = conf.written_ip_version();
        for (_, member) in conf.members() {
            let (looped, others): (Vec<IpAddr>, Vec<IpAddr>) =
                lookup.addresses(member).iter().partition(|ip| ip.is_loopback() && member.ip().is_none());
            loopbacks.push(looped.first().copied());
            addresses.push(others);
        }
        let reached = |version| {
            let is_usable = |ip: &IpAddr| IpVersion::of(*ip) == version && source(*ip).is_some();
            addresses.iter().filter(|member| member.iter().any(is_usable)).count()
        };
        let version = written.unwrap_or_else(|| {
            if reached(IpVersion::V6) > reached(IpVersion::V4) { IpVersion::V6 } else { IpVersion::V4 }
        });
        for (member, loopback) in addresses.iter_mut().zip(&mut loopbacks) {
            member.retain(|ip| IpVersion::of(*ip) == version);
            loopback.take_if(|_| !member.is_empty());
        }
        Ok(Survey { conf, local: interface::addresses()?, version, addresses, loopbacks })
    }

    /// The best of this member's addresses that this host has.
    fn own(&self, member: usize) -> Result<Option<Interface>> {
        self.best(self.addresses[member].iter().copied().filter(|ip| self.is_local(*ip)))
    }

    /// The address from which this host reaches the members, or a guess while they are unknown.
    fn outward(&self) -> Result<Interface> {
        let mut known = self.addresses.iter().flatten().copied();
        if let Some(found) = self.best(known.clone().filter_map(source))? {
            return Ok(found);
        }
        if self.conf.names_interface()
            && let Ok(found) = interface::find(&self.conf.interface, self.version)
        {
            return Ok(found);
        }
        if known.clone().any(is_link_local) {
            return self.link();
        }
        if self.conf.members().all(|(_, member)| member.ip().is_some()) {
            return Err(NetError::NoRoute(known.next()));
        }
        // `localhost` keeps a cluster on this host. Debian's 127.0.1.1 is on no interface, and does not.
        let localhost = self.best(self.loopbacks.iter().flatten().copied())?;
        let guess = interface::outward(self.version)?.or(interface::outward(IpVersion::V6)?);
        let found = localhost.or(guess).or(interface::with_address(Ipv4Addr::LOCALHOST.into())?);
        found.ok_or(NetError::NoInterfaceUp)
    }

    /// The link of link-local members. No route tells which one it is.
    fn link(&self) -> Result<Interface> {
        if let Some(found) =
            self.best(self.addresses.iter().flatten().copied().filter(|ip| self.is_local(*ip)))?
        {
            return Ok(found);
        }
        let links: Vec<_> = self
            .local
            .iter()
            .filter(|one| one.reaches_others() && one.address.is_some_and(is_link_local))
            .collect();
        let found = self.best(links.iter().filter_map(|one| one.address))?;
        found.filter(|found| links.iter().all(|one| one.index == found.index)).ok_or(NetError::AmbiguousLink)
    }

    /// The first of these local addresses that shares a subnet with the most other hosts, or else
    /// is routed to the most.
    fn best(&self, candidates: impl Iterator<Item = IpAddr>) -> Result<Option<Interface>> {
        let remote = self.addresses.iter().flatten().filter(|ip| !self.is_local(**ip));
        let routes: Vec<(IpAddr, Option<IpAddr>)> = remote.map(|ip| (*ip, source(*ip))).collect();
        let worth = |own: &IpAddr| {
            let mask = self.local.iter().find(|one| one.address == Some(*own)).and_then(|one| one.mask);
            let near = routes
                .iter()
                .filter(|(to, _)| mask.is_some_and(|mask| (bits(*to) ^ bits(*own)) & bits(mask) == 0));
            std::cmp::Reverse((near.count(), routes.iter().filter(|(_, from)| *from == Some(*own)).count()))
        };
        candidates.min_by_key(worth).map_or(Ok(None), interface::with_address)
    }

    fn is_local(&self, ip: IpAddr) -> bool {
        self.local.iter().any(|one| one.address == Some(ip))
    }
}

/// The address from which the system would send to this one. Connecting a UDP socket sends nothing.
fn source(to: IpAddr) -> Option<IpAddr> {
    let any: IpAddr = if to.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect((to, 9)).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

fn is_link_local(ip: IpAddr) -> bool {
    matches!(ip, IpAddr::V6(ip) if ip.is_unicast_link_local())
}

fn bits(ip: IpAddr) -> u128 {
    match ip {
        IpAddr::V4(ip) => ip.to_bits().into(),
        IpAddr::V6(ip) => ip.to_bits(),
    }
}
