//! Finds the addresses of hosts by their names.
//!
//! The system may take seconds for that, so a thread of its own asks it while the process runs. A name
//! may get another address at any time, for example when Kubernetes moves a pod.

use super::interface::IpVersion;
use super::roster::Roster;
use crate::conf::{Conf, Member};
use paxos_core::limits::MS;
use paxos_core::protocol::Nanos;
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::thread;

/// Looks up the members of a configuration in the background.
pub struct Lookup {
    /// Takes indices of members.
    asks: SyncSender<usize>,
    found: Receiver<(usize, SocketAddr)>,
}

impl Lookup {
    /// For these members. The thread ends when this is dropped.
    pub fn start(members: Vec<Member>, version: IpVersion) -> io::Result<Lookup> {
        let count = members.len();
        let (asks, asked) = sync_channel::<usize>(count);
        let (finds, found) = sync_channel(count);
        thread::Builder::new().name("lookup".into()).spawn(move || {
            for at in asked {
                // A failure is no news: the member stays where it was, and is looked up again.
                if let Ok(address) = address(&members[at], version)
                    && finds.send((at, address)).is_err()
                {
                    return;
                }
            }
        })?;
        Ok(Lookup { asks, found })
    }

    /// Asks for the address of the member with this index, unless too many questions wait.
    pub fn ask(&self, member: usize) {
        match self.asks.try_send(member) {
            Ok(()) | Err(TrySendError::Full(_)) => {}
            Err(TrySendError::Disconnected(_)) => unreachable!("the thread waits for questions"),
        }
    }

    /// Takes an answer: the index of a member, and its address.
    pub fn found(&self) -> Option<(usize, SocketAddr)> {
        self.found.try_recv().ok()
    }
}

/// The address of a member; that of this version of IP if it has several. Waits for the system.
pub fn address(member: &Member, version: IpVersion) -> io::Result<SocketAddr> {
    if let Some(ip) = member.ip() {
        return Ok(SocketAddr::new(ip, member.port));
    }
    let all: Vec<SocketAddr> = (member.host.as_str(), member.port).to_socket_addrs()?.collect();
    let preferred = all.iter().find(|found| IpVersion::of(found.ip()) == version);
    let none = || io::Error::new(io::ErrorKind::NotFound, "the name has no address");
    preferred.or(all.first()).copied().ok_or_else(none)
}

/// Keeps the addresses in a roster up to date.
pub struct Names {
    lookup: Lookup,
    members: usize,
    /// Doubles up to a heartbeat.
    interval: Nanos,
    heartbeat: Nanos,
    /// When [`Names::serve`] is due.
    pub next: Nanos,
}

impl Names {
    /// `None`: the configuration has no names.
    pub fn start(conf: &Conf) -> Result<Option<Names>, String> {
        let listed: Vec<Member> = conf.members().map(|(_, member)| member.clone()).collect();
        if listed.iter().all(|member| member.ip().is_some()) {
            return Ok(None);
        }
        let (members, heartbeat) = (listed.len(), crate::clock::nanos(conf.heartbeat));
        let lookup = Lookup::start(listed, conf.ip_version())
            .map_err(|error| format!("cannot start a thread: {error}"))?;
        Ok(Some(Names { lookup, members, interval: 50 * MS, heartbeat, next: 0 }))
    }

    /// Takes the answers, and looks up the silent members again.
    pub fn serve(&mut self, now: Nanos, roster: &mut Roster) {
        if now < self.next {
            return;
        }
        while let Some((member, address)) = self.lookup.found() {
            roster.resolved(member, address);
        }
        (0..self.members)
            .filter(|member| roster.is_silent(*member))
            .for_each(|member| self.lookup.ask(member));
        self.next = now + self.interval;
        self.interval = (2 * self.interval).min(self.heartbeat);
    }
}
