//! The sockets of a process, and the interface and address that they are bound to.
//!
//! A host's address can change while its processes run: a DHCP lease ends, a network card is
//! replaced, or a floating address moves to another host. Sockets bound to the old address or card
//! neither send nor receive. So the process opens new ones and keeps everything that it knows.
//! While there is no interface or address there are no sockets, and packets are lost as on a
//! network that is down.
//!
//! A switch may also forget the groups of sockets that are still good. [`Renewal`] mends that.

use super::batch::BatchReceiver;
use super::interface::{self, Interface};
use super::lookup::Lookup;
use super::placement::{Placement, mtu_problem};
use super::renewal::Renewal;
use super::sockets::{self, Port};
use super::{NetError, igmp};
use crate::clock::{Clock, nanos};
use crate::conf::{Conf, Group, Member};
use crate::logging as log;
use crate::system::udp;
use paxos_core::driver::roster::{PROPOSALS, Roster, is_proposal};
use paxos_core::limits::MS;
use paxos_core::protocol::{Nanos, listens_to};
use rustix::io::Errno;
use std::mem::offset_of;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::time::Duration;
use wire::{Header, Kind, Role, flags};

/// Shortest time between two looks at the interface. A host that starts containers reports many
/// changes at once.
const LOOKS_APART: Nanos = 100 * MS;
/// How often to look for a missing interface. Where the system does not report changes, also how
/// often to check an existing one.
const LOOK_EVERY: Nanos = 1_000 * MS;
/// How long a process that starts waits for names. A healthy resolver answers sooner, and saves it
/// from binding twice.
const NAMES_GRACE: Duration = Duration::from_millis(100);
/// Groups are renewed after this many times `suspect` of silence, so never during a usual failover.
const SILENCE: Nanos = 2;
/// A tool that looks at a broken cluster for a moment should not miss a status for a renewal.
const OBSERVER_GRACE: Nanos = 10_000 * MS;

/// The sockets of a process and what is needed to open them again.
pub struct Endpoints {
    /// With the members of the newest list, and after them those that the file spells otherwise.
    conf: Conf,
    file: Conf,
    me: (Role, u16),
    pub lookup: Lookup,
    /// The addresses of the listed members, until the roster has got them.
    members: Vec<Vec<SocketAddr>>,
    /// The groups that have a socket of their own, in the order in which the process reads them.
    groups: Vec<(Role, GroupSocket)>,
    /// How to open the socket to send from. None for a process that only listens.
    own: Option<Own>,
    buffer: usize,
    /// One for each group, and last the process's own. Empty while the interface or its address is
    /// missing.
    sockets: Vec<UdpSocket>,
    /// The addresses of these sockets, to which incoming packets were sent.
    addresses: Vec<SocketAddr>,
    /// The interface that they use, or used last.
    pub interface: Interface,
    /// How many datagrams the closed sockets had dropped.
    dropped: u32,
    /// Reports changes, where the system can.
    changes: Option<OwnedFd>,
    looked: Nanos,
    /// When to call [`Endpoints::are_outdated`] at the latest, even without a report.
    look_at: Option<Nanos>,
    clock: Clock,
    /// None while no socket has joined a group that a switch could forget.
    renewal: Option<Renewal>,
    /// A socket could not join its group again, so all must be replaced.
    has_lost_group: bool,
}

/// What comes to the socket of a group.
#[derive(Clone, Copy, Debug)]
enum GroupSocket {
    /// What is sent to this address.
    Multicast(SocketAddr),
    /// In a unicast group: what is sent to the process, if it is of these kinds.
    Kinds(&'static [Kind]),
}

impl GroupSocket {
    /// That of a group to which a process with this role listens, if it needs one.
    fn of(conf: &Conf, role: Role, group: Role) -> Option<GroupSocket> {
        if let Some(address) = conf.group(group).multicast() {
            return Some(GroupSocket::Multicast(address));
        }
        // These may lie unread for a while, and so should not wake the process.
        let kinds: &[Kind] = match (role, group) {
            (Role::Learner, Role::Acceptor) => PROPOSALS,
            (Role::Proposer, Role::Learner) => {
                &[Kind::Phase2a, Kind::Phase2aFragment, Kind::Watermark, Kind::Phase2b]
            }
            _ => return None,
        };
        // The kernel may join packets of several kinds. So a recorded packet could come to another socket than
        // before, whose replay window does not know it.
        conf.key_file().is_none().then_some(GroupSocket::Kinds(kinds))
    }
}

/// The socket that a process sends from.
#[derive(Clone, Copy, Debug)]
struct Own {
    port: Port,
    ttl: u8,
}

impl Endpoints {
    /// Opens the sockets of a process, which listens to these groups.
    pub fn open(
        conf: &Conf,
        clock: Clock,
        (role, id): (Role, u16),
        listens_to: &[Role],
    ) -> sockets::Result<Endpoints> {
        let listed = conf.group(role).members().iter().find(|member| member.id == id);
        let port = match (listed, conf.group(role).port()) {
            (Some(member), _) => Port::Only(member.port),
            (_, 0) => Port::Any,
            (_, port) => Port::Preferred(port),
        };
        let groups =
            listens_to.iter().filter_map(|group| Some((*group, GroupSocket::of(conf, role, *group)?)));
        Endpoints::build(conf, clock, (role, id), groups.collect(), Some(Own { port, ttl: conf.ttl }))
    }

    /// Opens only a socket that listens to the group of this role, or, if that is a unicast group, one that
    /// its packets can be sent to.
    pub fn listen(conf: &Conf, clock: Clock, role: Role) -> sockets::Result<Endpoints> {
        let group = conf.group(role).multicast();
        let own = group.is_none().then_some(Own { port: Port::Any, ttl: conf.ttl });
        let groups = group.map(|address| (role, GroupSocket::Multicast(address)));
        Endpoints::build(conf, clock, (Role::Observer, 0), groups.into_iter().collect(), own)
    }

    fn build(
        conf: &Conf,
        clock: Clock,
        me: (Role, u16),
        groups: Vec<(Role, GroupSocket)>,
        own: Option<Own>,
    ) -> sockets::Result<Endpoints> {
        // Before anything is opened, so that no change is missed.
        let changes = udp::interface_changes().inspect_err(|error| {
            log::info!(
                target: "paxos",
                "cannot subscribe to address changes ({error}), so this process checks its address every \
                 second"
            );
        });
        let lookup = Lookup::start(conf, NAMES_GRACE)?;
        let Placement { interface, members } = Placement::find(conf, &lookup, me)?;
        let mut endpoints = Endpoints {
            interface,
            members,
            lookup,
            me,
            conf: conf.clone(),
            file: conf.clone(),
            groups,
            own,
            buffer: conf.buffer,
            sockets: Vec::new(),
            addresses: Vec::new(),
            dropped: 0,
            look_at: changes.is_err().then_some(LOOK_EVERY),
            changes: changes.ok(),
            looked: 0,
            clock,
            renewal: None,
            has_lost_group: false,
        };
        endpoints.bind()?;
        Ok(endpoints)
    }

    /// Where the sockets belong now. Also notes where the members are.
    fn place(&mut self) -> sockets::Result<Interface> {
        let Placement { interface, members } = Placement::find(&self.conf, &self.lookup, self.me)?;
        self.members = members;
        Ok(interface)
    }

    /// Takes the resolver's answers, and tells the roster where the members are. Never blocks.
    #[inline]
    pub fn resolve(&mut self, now: Nanos, roster: &mut Roster) {
        if self.lookup.next.is_none() && self.members.is_empty() {
            return;
        }
        // No role hears all others: an acceptor gets nothing from a follower. One member proves an address.
        let is_silent = |host: &str| {
            let mut there = self.conf.members().enumerate().filter(|(_, (_, member))| member.host == host);
            there.all(|(at, (role, member))| (role, member.id) != self.me && roster.is_silent(at))
        };
        if self.lookup.turn(now, is_silent) {
            self.look_at = Some(now);
            // Without an interface the members stay where they were, until it is back.
            let _ = self.place();
        }
        for (at, addresses) in self.members.drain(..).enumerate() {
            roster.resolved(at, &addresses);
        }
    }

    /// Looks for the nodes of this list from now on, there and where the file has them: it may be newer than the
    /// list, or have the only names that resolve here. [`Endpoints::resolve`] brings their addresses.
    pub fn follow_members(&mut self, list: &wire::MemberList, roster: &mut Roster) {
        self.conf = self.file.with_members_around(list, self.me);
        for (role, group) in Role::GROUPS.into_iter().zip(&mut self.conf.groups) {
            let Group::Unicast(group) = group else { continue };
            let differs =
                |member: &&Member| list.node(member.id).is_some() && !group.members.contains(member);
            let seeds: Vec<Member> =
                self.file.group(role).members().iter().filter(differs).cloned().collect();
            group.members.extend(seeds);
        }
        self.lookup.follow(self.conf.members().map(|(_, member)| &*member.host));
        roster.relist(self.conf.directory().members);
        self.members.clear();
        let _ = self.place(); // without an interface the addresses come when it is back
    }

    /// Opens all sockets on the interface as it is now.
    fn bind(&mut self) -> sockets::Result<()> {
        let via = self.place()?;
        if self.me.0 != Role::Observer
            && let Some(problem) = mtu_problem(&self.conf, &via)
        {
            log::warn!(target: "paxos", "{problem}");
        }
        let own = self.own.map(|own| self.bind_own(own, &via)).transpose()?;
        let (mut sockets, mut addresses) = (Vec::new(), Vec::new());
        for (_, group) in &self.groups {
            let (socket, address) = match (group, &own) {
                (GroupSocket::Multicast(group), _) => (sockets::group(*group, &via, self.buffer)?, *group),
                (GroupSocket::Kinds(kinds), Some((own, address))) => {
                    (sockets::split_off(own, *address, kinds, self.buffer)?, *address)
                }
                (GroupSocket::Kinds(_), None) => unreachable!("only roles have such groups"),
            };
            sockets.push(socket);
            addresses.push(address);
        }
        if let Some((socket, address)) = own {
            sockets.push(socket);
            addresses.push(address);
        }
        (self.sockets, self.addresses, self.interface) = (sockets, addresses, via);
        self.renewal = self.new_renewal();
        Ok(())
    }

    fn new_renewal(&self) -> Option<Renewal> {
        let groups: Vec<IpAddr> =
            self.addresses.iter().map(SocketAddr::ip).filter(IpAddr::is_multicast).collect();
        let start = self.clock.now() + if self.me.0 == Role::Observer { OBSERVER_GRACE } else { 0 };
        let timeout = SILENCE * nanos(self.conf.suspect);
        let is_needed = !groups.is_empty() && !self.interface.loopback;
        is_needed.then(|| Renewal::new(&groups, timeout, self.clock.origin(), start))
    }

    /// Notes what the last read of a socket shows about its group. That decides only when the
    /// group is renewed, so the packets need not be valid.
    #[inline]
    pub fn note_arrivals(&mut self, now: Nanos, socket: usize, receiver: &BatchReceiver) {
        let Some(renewal) = self.renewal.as_mut().filter(|_| socket < self.groups.len()) else { return };
        for datagram in receiver.datagrams() {
            if datagram.from.ip() != self.interface.address {
                return renewal.heard_other_host(now, self.addresses[socket].ip());
            }
            if is_from_leader(datagram.bytes) {
                renewal.heard_local_leader(now);
            }
        }
    }

    /// Leaves and joins the groups that are due for that.
    #[inline]
    pub fn renew_groups(&mut self, now: Nanos) {
        let Some(renewal) = self.renewal.as_mut().filter(|renewal| now >= renewal.next) else { return };
        let via = &self.interface;
        renewal.turn(now, |group, is_joined| {
            let all = self.sockets.iter().zip(&self.addresses);
            for (socket, _) in all.filter(|(_, address)| address.ip() == group) {
                if !is_joined {
                    let _ = sockets::leave(socket, group, via); // A failure costs only this renewal.
                } else if sockets::join(socket, group, via).is_err() {
                    (self.has_lost_group, self.look_at) = (true, Some(now));
                }
            }
            if !is_joined {
                log::debug!(target: "paxos", "renewing the group {group}, which a switch may have forgotten");
            } else if let IpAddr::V4(group) = group {
                igmp::try_report(via, group);
            }
        });
    }

    /// When to call [`Endpoints::resolve`], [`Endpoints::renew_groups`] and
    /// [`Endpoints::are_outdated`] at the latest.
    #[inline]
    pub fn due(&self) -> Option<Nanos> {
        let renewal = self.renewal.as_ref().map(|renewal| renewal.next);
        [self.look_at, self.lookup.next, renewal].into_iter().flatten().min()
    }

    /// Opens the socket to send from, and returns its address, too.
    fn bind_own(&self, Own { port, ttl }: Own, via: &Interface) -> sockets::Result<(UdpSocket, SocketAddr)> {
        // Firewalls let in the ports that the configuration names, so direct replies come to
        // one of them. On loopback, where nothing is filtered, all processes of a role share
        // the address. There the system chooses the port, so no process gets the address of
        // another one that has just ended.
        let port = match port {
            Port::Preferred(_) if via.loopback => Port::Any,
            port => port,
        };
        let open = |port| sockets::unicast_at(via, port, ttl, self.buffer);
        let is_learner = self.me.0 == Role::Learner && matches!(port, Port::Preferred(_));
        let stated = super::learner_ports::candidates(&self.conf).filter(|_| is_learner);
        let mut attempts = stated.map(|port| open(Port::Only(port)));
        let found = attempts.find(|attempt| !matches!(attempt, Err(NetError::PortInUse(_))));
        let (is_stated, own) = (found.is_some(), found.unwrap_or_else(|| open(port))?);
        let is_multicast = |group: &Role| self.conf.group(*group).multicast().is_some();
        if !listens_to(self.me.0).iter().any(is_multicast) && !via.loopback {
            sockets::send_copies(&own);
        }
        let address =
            own.local_addr().map_err(|error| NetError::System("get the address of a socket", error))?;
        if let Port::Preferred(port) = port
            && port != address.port()
            && !is_stated
        {
            log::info!(
                target: "paxos",
                "another process uses port {port} of {}, so this one receives unicast packets on port {} \
                 instead; a firewall must allow that port too",
                via.address,
                address.port()
            );
        }
        Ok((own, address))
    }

    /// The groups that have a socket of their own, in the order of [`Endpoints::sockets`].
    pub fn groups(&self) -> impl Iterator<Item = Role> {
        self.groups.iter().map(|(role, _)| *role)
    }

    /// The sockets: one for each of the [groups](Endpoints::groups), and last the one to send from. Empty
    /// while the interface is missing.
    pub fn sockets(&self) -> &[UdpSocket] {
        &self.sockets
    }

    /// The addresses that they are bound to.
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    /// How many datagrams all sockets have dropped since the start, including closed ones. Wraps.
    pub fn drops(&self) -> u32 {
        self.sockets.iter().fold(self.dropped, |sum, socket| sum.wrapping_add(sockets::queue(socket).drops))
    }

    /// Becomes readable when [`Endpoints::changed`] should be called.
    pub fn changes(&self) -> Option<BorrowedFd<'_>> {
        self.changes.as_ref().map(AsFd::as_fd)
    }

    /// Reads the reports of changed interfaces and addresses. After any report the interface is
    /// checked.
    pub fn changed(&mut self) {
        let (mut told, mut news) = ([0; 4096], false);
        while let Some(changes) = &self.changes
            // NOBUFS: there were more reports than the socket could hold.
            && let read @ (Ok(1..) | Err(Errno::NOBUFS | Errno::INTR)) = rustix::io::read(changes, &mut told)
        {
            news = true;
            if let Some(renewal) = &mut self.renewal
                && udp::shows_link_return(&told[..read.unwrap_or(0)], self.interface.index)
            {
                renewal.link_returned(self.clock.now());
            }
        }
        if news {
            let soon = self.looked + LOOKS_APART;
            self.look_at = Some(self.look_at.map_or(soon, |at| at.min(soon)));
        }
    }

    /// Whether [`Endpoints::reopen`] is due, because the interface or its address is gone or back.
    /// Checks only when it is time.
    pub fn are_outdated(&mut self, now: Nanos) -> bool {
        if self.look_at.is_none_or(|at| now < at) {
            return false;
        }
        self.looked = now;
        let open = !self.sockets.is_empty();
        self.look_at = (!open || self.changes.is_none()).then_some(now + LOOK_EVERY);
        if open {
            // If the system does not say, the sockets stay open.
            self.has_lost_group
                || interface::is_there(&self.interface).is_ok_and(|there| !there)
                || self.is_misplaced()
        } else {
            self.place().is_ok()
        }
    }

    /// Whether host names call for another address than the sockets have.
    fn is_misplaced(&mut self) -> bool {
        self.lookup.next.is_some() && self.place().is_ok_and(|better| better != self.interface)
    }

    /// Closes the sockets and opens them again on the interface as it is now, if it exists. Logs
    /// what changed.
    pub fn reopen(&mut self, now: Nanos) {
        let (former, open) = (self.interface.address, !self.sockets.is_empty());
        self.dropped = self.drops();
        // First, because the new sockets need the same port.
        self.sockets.clear();
        self.addresses.clear();
        (self.renewal, self.has_lost_group) = (None, false);
        let bound = self.bind();
        // The link may have come up a moment ago, while there was no group to renew.
        self.renewal.iter_mut().for_each(|renewal| renewal.link_returned(now));
        match bound {
            Ok(()) => log::warn!(
                target: "paxos",
                "reopened the sockets on {} ({}), {}",
                self.interface.name,
                self.interface.address,
                if self.interface.address == former { "with the same address".into() } else { format!("whose address was {former}") }
            ),
            Err(error) => {
                self.look_at = Some(now + LOOK_EVERY);
                if open {
                    log::warn!(
                        target: "paxos",
                        "{error}. This process cannot send or receive until that is fixed"
                    );
                }
            }
        }
    }
}

/// Whether a datagram begins with a packet that only a leader sends. Headers are never encrypted.
fn is_from_leader(bytes: &[u8]) -> bool {
    is_proposal(bytes) || bytes.get(offset_of!(Header, flags)).is_some_and(|set| set & flags::LEADING != 0)
}
