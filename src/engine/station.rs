//! One role's place on the network: its sockets, its keys, and what it tells people about itself.
//!
//! A [reactor](crate::reactor) has one station, and a [node](crate::node) has one for each role.

mod open;
mod receive;
mod report;
mod send;

pub use open::StationPlan;
pub use receive::Intake;

use crate::clock::Clock;
use crate::conf::Conf;
use crate::event_loop::watch;
use crate::net::batch::BatchSender;
use crate::net::endpoints::Endpoints;
use crate::net::hearing::Hearing;
use crate::net::key_file::KeyFile;
use crate::net::read_policy::{ReadBatchSize, WakePolicy};
use crate::net::refusals::Refusals;
use crate::net::sockets;
use crate::notices::NoticeLog;
use crate::stats::Stats;
use crate::status::Reporter;
use paxos_core::driver::guard::SOCKETS;
use paxos_core::driver::{Driver, ReceiveBuffers};
use paxos_core::protocol::{Nanos, Notice};
use polling::{Event, PollMode, Poller};
use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use wire::{Layout, ProcessId, Role};

// A station's keys of the poller, counted from its first. Sockets have their index.
/// SIGHUP came.
pub const HANGUPS: usize = SOCKETS;
/// An interface or an address has changed.
const CHANGES: usize = SOCKETS + 1;
/// How many keys a station has.
pub const KEYS: usize = SOCKETS + 2;

pub struct Station {
    pub me: ProcessId,
    /// That of its cluster.
    pub conf: Conf,
    layout: Layout,
    clock: Clock,
    poller: Arc<Poller>,
    first_key: usize,
    /// The sockets of the groups that this role reads, most important first, and last its own.
    endpoints: Endpoints,
    /// The groups that have a socket of their own, in the order of these.
    groups: Vec<Role>,
    /// Those whose packets come to the role's own socket.
    unicast_groups: Vec<Role>,
    states: Vec<SocketState>,
    /// The smallest receive buffer, in bytes as the kernel counts them.
    space: usize,
    sender: BatchSender,
    pub stats: Stats,
    refusals: Refusals,
    notices: NoticeLog,
    hearing: Hearing,
    is_unicast: bool,
    print_packets: bool,
    pub reporter: Reporter,
    /// The latest notice about the role's own state.
    state: Option<Notice>,
    key_file: Option<KeyFile>,
}

#[derive(Clone, Copy, Default)]
struct SocketState {
    is_readable: bool,
    /// It does not wake the process.
    is_muted: bool,
    /// How many datagrams it has dropped, as far as is known.
    drops: u32,
    /// What its packets of this turn have cost its buffer.
    cost: u64,
    wake: WakePolicy,
    batch: ReadBatchSize,
}

impl Station {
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

    /// The poller has reported the key with this offset. The caller handles [`HANGUPS`].
    pub fn notify(&mut self, offset: usize) {
        match self.states.get_mut(offset) {
            Some(socket) => socket.is_readable = true,
            None if offset == CHANGES => self.endpoints.changed(),
            None => {}
        }
    }

    /// Follows the wall clock and host names, and opens all sockets again if the host has another interface or address
    /// now. Returns the role's new address then.
    pub fn refresh(&mut self, now: Nanos, driver: &mut Driver) -> io::Result<Option<SocketAddr>> {
        if self.me.role == Role::Acceptor {
            driver.out.epoch = self.clock.epoch();
        }
        self.endpoints.resolve(now, driver.roster_mut());
        if !self.endpoints.are_outdated(now) {
            return Ok(None);
        }
        self.unwatch_sockets();
        self.endpoints.reopen(now);
        self.watch_sockets()?;
        self.states.fill(SocketState::default());
        self.space = space(self.endpoints.sockets());
        driver.set_loopback(self.is_loopback());
        Ok(self.address())
    }

    /// When [`Station::refresh`] is due at the latest.
    pub fn refresh_due(&self) -> Option<Nanos> {
        earlier(self.endpoints.look_at, self.endpoints.lookup.next)
    }

    /// When the station needs a turn after [`Station::choose_wakers`], even if no packet comes.
    pub fn deadline(&self) -> Option<Nanos> {
        self.states
            .iter()
            .map(|socket| socket.wake.look)
            .fold(earlier(self.refresh_due(), self.reporter.due()), earlier)
    }

    /// Decides by its traffic which socket wakes the process. `delay` tells how long a group's packets
    /// may wait, and `least` how long all may.
    pub fn choose_wakers(
        &mut self,
        now: Nanos,
        least: Nanos,
        delay: impl Fn(Role) -> Nanos,
    ) -> io::Result<()> {
        for socket in self.sockets() {
            let patience = self.groups_at(socket).map(&delay).min().unwrap_or(0).max(least);
            let state = &mut self.states[socket];
            state.wake.turn(now, std::mem::take(&mut state.cost), patience);
            self.set_muted(socket, self.states[socket].wake.look.is_some())?;
        }
        Ok(())
    }

    /// Mutes the sockets whose groups may wait, and no others. The caller must look at them in time.
    pub fn mute(&mut self, may_wait: impl Fn(Role) -> bool) -> io::Result<()> {
        for socket in self.sockets() {
            let is_muted = self.groups_at(socket).map(&may_wait).reduce(|all, one| all && one);
            // A client gets only acks, whichever way they come.
            let is_client = self.me.role == Role::Client;
            self.set_muted(socket, is_muted.unwrap_or_else(|| is_client && may_wait(Role::Client)))?;
        }
        Ok(())
    }

    /// The groups whose packets come to a socket. What is sent to the process alone is of none.
    fn groups_at(&self, socket: usize) -> impl Iterator<Item = Role> {
        let own = self.groups.get(socket).map_or(&self.unicast_groups[..], std::slice::from_ref);
        own.iter().copied()
    }

    #[inline]
    fn set_muted(&mut self, socket: usize, is_muted: bool) -> io::Result<()> {
        if std::mem::replace(&mut self.states[socket].is_muted, is_muted) == is_muted {
            return Ok(());
        }
        let interest = Event::new(self.first_key + socket, !is_muted, false);
        self.poller.modify_with_mode(&self.endpoints.sockets()[socket], interest, PollMode::Level)
    }

    /// Uses the keys that the file has now.
    ///
    /// # Errors
    /// What is wrong with the file. Nothing changes then.
    pub fn reload_keys(&mut self, driver: &mut Driver) -> Result<(), String> {
        if let Some(key_file) = &mut self.key_file {
            driver.set_keys(key_file.reload()?);
        }
        Ok(())
    }

    /// Closes the sockets for good, so that another station can have their ports.
    pub fn close(&mut self) {
        self.unwatch_sockets();
        self.endpoints.close();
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

impl Drop for Station {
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

fn earlier(one: Option<Nanos>, other: Option<Nanos>) -> Option<Nanos> {
    one.zip(other).map(|(one, other)| one.min(other)).or(one).or(other)
}

/// The smallest receive buffer, in bytes as the kernel counts them.
fn space(sockets: &[UdpSocket]) -> usize {
    sockets.iter().map(sockets::receive_space).min().unwrap_or(0)
}

/// The level of messages about the network. The user of a client cares about values, so there they
/// are only for debugging.
fn chatty(role: Role) -> log::Level {
    if role == Role::Client { log::Level::Debug } else { log::Level::Info }
}
