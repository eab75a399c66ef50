//! One role's place on the network: its sockets, its keys, and what it tells people about itself.

mod open;
mod receive;
mod report;
mod send;

pub use open::SocketPlan;

use crate::clock::Clock;
use crate::conf::Conf;
use crate::event_loop::watch;
use crate::net::batch::BatchSender;
use crate::net::endpoints::Endpoints;
use crate::net::key_file::{KeyFile, KeyFileError};
use crate::net::own_host::OwnHost;
use crate::net::refusals::Refusals;
use crate::net::sockets;
use crate::notices::NoticeLog;
use crate::poller::Poller;
use crate::stats::Stats;
use crate::status::Reporter;
use paxos_core::driver::guard::SOCKETS;
use paxos_core::driver::{Driver, ReceiveBuffers};
use paxos_core::hearing::Hearing;
use paxos_core::protocol::{Nanos, Notice};
use paxos_core::roll_call::RollCall;
use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use wire::{Layout, ProcessId, Role};

// A role's keys of the poller, counted from its first. Sockets have their index.
/// SIGHUP came.
pub const HANGUPS: usize = SOCKETS;
/// An interface or an address has changed.
const CHANGES: usize = SOCKETS + 1;
/// How many keys a role has.
pub const KEYS: usize = SOCKETS + 2;

pub struct RoleSockets {
    pub me: ProcessId,
    /// That of its cluster.
    pub conf: Conf,
    layout: Layout,
    clock: Clock,
    poller: Arc<Poller>,
    first_key: usize,
    /// The sockets of the groups that this role reads, most important first, and last its own.
    endpoints: Endpoints,
    /// Only an acceptor has it.
    own_host: Option<OwnHost>,
    /// The groups that have a socket of their own, in the order of these.
    groups: Vec<Role>,
    /// How many datagrams each socket has dropped, as far as is known.
    drops: [u32; SOCKETS],
    /// The smallest receive buffer, in bytes as the kernel counts them.
    space: usize,
    sender: BatchSender,
    pub stats: Stats,
    /// Packets that did not fit the outbox.
    overflowed: u64,
    refusals: Refusals,
    notices: NoticeLog,
    /// The level of the lines about its start and its end.
    routine: log::Level,
    hearing: Hearing,
    /// Only a proposer has it.
    roll_call: Option<Box<RollCall>>,
    is_unicast: bool,
    print_packets: bool,
    pub reporter: Reporter,
    /// The latest notice about the role's own state.
    state: Option<Notice>,
    key_file: Option<KeyFile>,
}

impl RoleSockets {
    /// Where its packets leave from. `None`: the interface is missing.
    pub fn address(&self) -> Option<SocketAddr> {
        self.endpoints.addresses().last().copied()
    }

    pub fn is_loopback(&self) -> bool {
        self.endpoints.interface.loopback
    }

    pub fn buffers(&self) -> ReceiveBuffers {
        ReceiveBuffers { space: self.space, drops: self.stats.drops }
    }

    /// The poller has reported the key with this offset. The caller handles sockets and [`HANGUPS`].
    pub fn notify(&mut self, offset: usize) {
        if offset == CHANGES {
            self.endpoints.changed();
        }
    }

    /// Follows the wall clock and host names, and opens all sockets again if the host has another interface or address
    /// now. Returns the role's new address then.
    pub fn refresh(&mut self, now: Nanos, driver: &mut Driver) -> io::Result<Option<SocketAddr>> {
        if self.me.role == Role::Acceptor {
            driver.host_mut().epoch = self.clock.epoch();
        }
        if let Some(list) = driver.out.take_new_members() {
            self.endpoints.follow_members(&list, driver.roster_mut());
            if let Some(own_host) = &mut self.own_host {
                own_host.follow(&list, &self.endpoints.interface);
                driver.host_mut().settings = self.conf.shared_text(
                    &list.planned(),
                    self.me.id,
                    paxos_core::settings_query::SETTINGS_MAX,
                );
            }
        }
        self.locate(now, driver);
        self.endpoints.resolve(now, driver.roster_mut());
        self.endpoints.renew_groups(now);
        if !self.endpoints.are_outdated(now) {
            return Ok(None);
        }
        self.unwatch_sockets();
        self.endpoints.reopen(now);
        self.own_host.iter_mut().for_each(|own_host| own_host.has_news = true);
        self.watch_sockets()?;
        self.drops.fill(0);
        self.space = space(self.endpoints.sockets());
        driver.set_loopback(self.is_loopback());
        Ok(self.address())
    }

    /// Tells an acceptor where it runs.
    fn locate(&mut self, now: Nanos, driver: &mut Driver) {
        let known = &mut driver.host_mut().whereabouts;
        if let Some(own_host) = &mut self.own_host
            && let Some(news) = own_host.turn(now, &self.endpoints.interface, known.as_ref())
        {
            *known = Some(news);
        }
    }

    /// When [`RoleSockets::refresh`] is due at the latest.
    pub fn refresh_due(&self) -> Option<Nanos> {
        let own_host = self.own_host.as_ref().and_then(|own_host| own_host.lookup.next);
        [self.endpoints.due(), own_host].into_iter().flatten().min()
    }

    /// Uses the keys that the file has now.
    ///
    /// # Errors
    /// What is wrong with the file. Nothing changes then.
    pub fn reload_keys(&mut self, driver: &mut Driver) -> Result<(), KeyFileError> {
        if let Some(key_file) = &mut self.key_file {
            driver.set_keys(key_file.reload()?);
        }
        Ok(())
    }

    fn watch_sockets(&self) -> io::Result<()> {
        let mut sockets = self.endpoints.sockets().iter().zip(self.first_key..);
        sockets.try_for_each(|(socket, key)| watch(&self.poller, socket, key))
    }

    fn unwatch_sockets(&self) {
        for socket in self.endpoints.sockets() {
            let _ = self.poller.delete(socket);
        }
    }
}

impl Drop for RoleSockets {
    fn drop(&mut self) {
        self.unwatch_sockets();
        if let Some(changes) = self.endpoints.changes() {
            let _ = self.poller.delete(changes);
        }
        if let Some(KeyFile { hangups: Some(hangups), .. }) = &self.key_file {
            let _ = self.poller.delete(hangups);
        }
    }
}

/// The smallest receive buffer, in bytes as the kernel counts them.
fn space(sockets: &[UdpSocket]) -> usize {
    sockets.iter().map(sockets::receive_space).min().unwrap_or(0)
}
