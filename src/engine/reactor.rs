//! The reactor: one thread that takes one turn after another.
//!
//! A turn reads what waits at each socket, up to a bound, and takes the [`Driver`] through its
//! steps. Under load packets gather, so one system call carries many. An idle process acts on the
//! first packet at once.

mod build;
mod end;
mod moving;
mod receive;
mod report;
mod send;

pub use build::ReactorOwner;
pub use end::{End, NextTurn, ReactorError};

use super::alarm::Alarm;
use super::clock::{self, Clock};
use super::notices::NoticeLog;
use super::stats::Stats;
use super::status::Reporter;
use super::supervisor::Supervisor;
use super::trace::{self, PacketTrace};
use crate::conf::Conf;
use crate::disk::files::Files;
use crate::net::batch::{BatchReceiver, BatchSender};
use crate::net::endpoints::Endpoints;
use crate::net::hearing::Hearing;
use crate::net::key_file::KeyFile;
use crate::net::read_policy::{ReadBatchSize, WakePolicy};
use crate::net::refusals::Refusals;
use crate::net::sockets;
use crate::stdio::stdin;
use crate::stdio::stdout::{self, Stdout, Written};
use paxos_core::driver::Driver;
use paxos_core::journal::Journal;
use paxos_core::limits::PIPE;
use paxos_core::protocol::{Nanos, Notice, Process, Stop, listens_to};
use polling::{Event, Events, PollMode, Poller};
use std::io;
use std::net::{SocketAddr, UdpSocket};
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::time::Duration;
use wire::{Layout, ProcessId, Role};

// Keys of the poller. Sockets have their index, and stdin has `stdin::KEY`.
/// SIGTERM or SIGINT came.
const SIGNALS: usize = 1000;
/// SIGHUP came.
const HANGUPS: usize = 1001;
/// An interface or an address has changed.
const CHANGES: usize = 1003;
/// The reader of the output may have closed it.
const OUTPUT: usize = 1004;
/// A timer may be due.
const ALARM: usize = 1005;

const ROLES: usize = Role::GROUPS.len();

/// What a process has while it runs.
pub struct Reactor {
    poller: Arc<Poller>,
    clock: Clock,
    alarm: Alarm,
    /// The sockets of the groups that this role listens to, most important first, and last the
    /// process's own.
    endpoints: Endpoints,
    /// How many datagrams each socket has dropped, as far as is known.
    drops: Vec<u32>,
    /// When each socket wakes this process.
    wake_policies: Vec<WakePolicy>,
    /// How long packets may lie unread, whatever the role says.
    pub read_delay: Nanos,
    /// How much to read from each socket at once.
    batch_sizes: Vec<ReadBatchSize>,
    /// Readable when a signal asks this process to end. Signals of a program that embeds the reactor
    /// are its own.
    signals: Option<UnixStream>,
    receiver: BatchReceiver,
    sender: BatchSender,
    driver: Driver,
    /// Where a durable outbox's frames go.
    journal: Option<Journal<Files>>,
    /// The groups that have a socket of their own, in the order of these.
    groups: Vec<Role>,
    pub me: ProcessId,
    layout: Layout,
    output: Option<Stdout>,
    /// When the role or the command wants the next turn.
    wake: Option<Nanos>,
    stats: Stats,
    refusals: Refusals,
    notices: NoticeLog,
    hearing: Hearing,
    print_packets: bool,
    reporter: Reporter,
    trace: Option<PacketTrace>,
    /// The service manager that started this process, if it wants to be told.
    supervisor: Option<Supervisor>,
    /// The latest notice about this process's own state.
    state: Option<Notice>,
    key_file: Option<KeyFile>,
    /// Holds a copy of a packet for the trace or the log, because decryption is in place.
    scratch: Vec<u8>,
    /// That of the cluster in which it is now.
    conf: Conf,
    /// The process belongs to nobody else: it may use signals.
    is_program: bool,
    /// The next turn begins in another cluster.
    leaves: bool,
}

impl Reactor {
    /// Prints delivered values to this process's stdout from now on.
    pub fn print_to_stdout(&mut self) -> io::Result<()> {
        widen_pipe(io::stdout());
        let stdout = Stdout::open()?;
        stdout.watch(&self.poller, OUTPUT);
        self.output = Some(stdout);
        Ok(())
    }

    /// Prints delivered values to this output from now on.
    pub fn print_to(&mut self, output: Stdout) {
        self.output = Some(output);
    }

    /// Waits for this long. Returns false as soon as a signal asks this process to end.
    pub fn pause(&self, time: Duration) -> bool {
        stdout::pause(self.signals.as_ref(), time)
    }

    /// Writes every packet in and out to a file from now on.
    pub fn trace(&mut self, options: &trace::TraceOptions) -> Result<(), String> {
        self.trace = Some(PacketTrace::open(options, self.me)?);
        Ok(())
    }

    /// Where its packets leave from. `None`: the interface is missing.
    pub fn address(&self) -> Option<SocketAddr> {
        self.endpoints.addresses().last().copied()
    }

    /// The configuration of the cluster in which the process is now.
    pub fn conf(&self) -> &Conf {
        &self.conf
    }

    /// With this another thread can wake the reactor.
    pub fn poller(&self) -> Arc<Poller> {
        Arc::clone(&self.poller)
    }

    /// Runs the role until something ends it. Calls `command` in every turn before the role acts.
    pub fn run<R: Process>(
        &mut self,
        role: &mut R,
        mut command: impl FnMut(Nanos, &mut R) -> NextTurn,
    ) -> Result<End, ReactorError> {
        let mut events = Events::new();
        self.start(role);
        loop {
            self.wait(&mut events, Duration::MAX)?;
            if let Some(end) = self.turn(&events, role, &mut command)? {
                return Ok(end);
            }
        }
    }

    /// Before the first turn.
    pub fn start<R: Process>(&mut self, role: &mut R) {
        self.driver.start(self.clock.now(), self.buffers(), role);
        if let Some(supervisor) = &mut self.supervisor {
            supervisor.ready(self.clock.now());
        }
    }

    /// Takes a turn after the poller has reported these events, or none. It never waits, unless stdout
    /// does. Returns why the reactor has ended, if it has.
    pub fn turn<R: Process>(
        &mut self,
        events: &Events,
        role: &mut R,
        command: &mut impl FnMut(Nanos, &mut R) -> NextTurn,
    ) -> Result<Option<End>, ReactorError> {
        if self.leaves {
            return self.go_over(role).map(|()| None);
        }
        self.stats.turns += 1;
        let now = self.clock.now();
        self.driver.begin_turn(self.journal.as_mut(), role);
        let mut readable = 0_u32;
        for event in events.iter() {
            match event.key {
                SIGNALS => return self.finish(End::Signal, role).map(Some),
                HANGUPS => self.reload_keys(),
                CHANGES => self.endpoints.changed(),
                OUTPUT if self.output.as_ref().is_some_and(Stdout::is_closed) => {
                    return self.finish(End::OutputClosed, role).map(Some);
                }
                OUTPUT | ALARM => {}
                stdin::KEY => {} // the command reads it in every turn
                key => readable |= 1 << key,
            }
        }
        self.endpoints.resolve(now, self.driver.roster_mut());
        if self.endpoints.are_outdated(now) {
            self.reopen(now, role)?;
            readable = 0;
        }
        let mut costs = [0; ROLES];
        for key in 0..self.endpoints.sockets().len() {
            if readable & 1 << key != 0 || self.wake_policies[key].look.is_some() {
                let read = self.read(key, now, role)?;
                if let Some(cost) = costs.get_mut(key) {
                    *cost = read;
                }
            }
        }
        let step = self.driver.act(now, role, |role| command(now, role));
        if self.reporter.is_due(now) {
            self.report(now, role, 0);
        }
        match self.flush(now, role)? {
            Written::All => {}
            Written::Closed => return self.finish(End::OutputClosed, role).map(Some),
            Written::Interrupted => return self.finish(End::Signal, role).map(Some),
        }
        if self.driver.out.stopping() == Some(Stop::Moved) {
            return self.leave(now, role).map(|()| None);
        }
        if let Some(stop) = self.driver.out.stopping() {
            return self.finish(End::Role(stop), role).map(Some);
        }
        let again = self.driver.end_turn(self.journal.as_mut(), role);
        self.wake = match step {
            _ if again => Some(now),
            NextTurn::Until(until) => Some(until),
            NextTurn::Whenever => None,
            NextTurn::End => return self.finish(End::Command, role).map(Some),
        };
        self.choose_wakers(now, costs, role)?;
        self.refusals.log(now, &self.stats);
        self.log_hearing(now);
        self.tell_supervisor(now, role);
        Ok(None)
    }

    /// Waits until there is something to do, or for this long at most. It may return early.
    pub fn wait(&mut self, events: &mut Events, most: Duration) -> io::Result<()> {
        let now = self.clock.now();
        let deadline = self.deadline(now).min(now.saturating_add(clock::nanos(most)));
        let is_due = deadline <= now;
        if !is_due {
            self.alarm.ring_by(now, deadline)?;
        }
        events.clear();
        self.poller.wait(events, is_due.then_some(Duration::ZERO)).map(drop)
    }

    /// Makes the poller report an event when the next turn is due. For threads that wait for the poller themselves.
    pub fn set_alarm(&mut self) -> io::Result<()> {
        let now = self.clock.now();
        let deadline = self.deadline(now);
        self.alarm.ring_by(now, deadline)
    }

    /// When the next turn is due, even if no packet comes.
    fn deadline(&mut self, now: Nanos) -> Nanos {
        let timer = self.driver.deadline();
        let look = self.wake_policies.iter().filter_map(|policy| policy.look).min();
        let traced = self.trace.as_mut().and_then(PacketTrace::turn).map(|after| now + after);
        let alive = self.supervisor.as_ref().map(|supervisor| supervisor.next);
        let until = [
            timer,
            self.wake,
            look,
            traced,
            alive,
            self.reporter.due(),
            self.endpoints.look_at,
            self.endpoints.lookup.next,
        ];
        until.into_iter().flatten().min().unwrap_or(Nanos::MAX)
    }

    /// Decides which sockets wake this process. `costs` is what each group's packets of this turn
    /// cost.
    fn choose_wakers<R: Process>(&mut self, now: Nanos, costs: [u64; ROLES], role: &R) -> io::Result<()> {
        let sockets = self.endpoints.sockets();
        let unicast = listens_to(self.me.role).iter().filter(|group| !self.groups.contains(group));
        // What comes to the process alone may not wait, unless all packets come that way.
        let own = unicast.map(|group| role.read_delay(*group)).min().unwrap_or(0);
        for (key, cost) in costs.into_iter().enumerate().take(sockets.len()) {
            let patience = self.groups.get(key).map_or(own, |group| role.read_delay(*group));
            if self.wake_policies[key].turn(now, cost, patience.max(self.read_delay)) {
                let interest = match self.wake_policies[key].look {
                    Some(_) => Event::none(key),
                    None => Event::readable(key),
                };
                self.poller.modify_with_mode(&sockets[key], interest, PollMode::Level)?;
            }
        }
        Ok(())
    }

    /// Uses the keys that the file has now. If the file is wrong, nothing changes.
    fn reload_keys(&mut self) {
        if let Some(keys) = self.key_file.as_mut().and_then(KeyFile::reload) {
            self.driver.set_keys(keys);
        }
    }

    /// Opens all sockets again, on the interface and address that the host has now.
    fn reopen<R: Process>(&mut self, now: Nanos, role: &mut R) -> io::Result<()> {
        unwatch(&self.poller, self.endpoints.sockets());
        self.endpoints.reopen(now);
        watch_sockets(&self.poller, self.endpoints.sockets())?;
        self.wake_policies.fill(WakePolicy::default());
        self.drops.fill(0);
        if let Some(address) = self.endpoints.addresses().last() {
            self.driver.set_address(*address, role);
            self.driver.set_loopback(self.endpoints.interface.loopback);
            self.driver.set_buffers(self.buffers(), role);
        }
        Ok(())
    }
}

impl Drop for Reactor {
    fn drop(&mut self) {
        let _ = self.poller.delete(&self.alarm);
        unwatch(&self.poller, self.endpoints.sockets());
        if let Some(changes) = self.endpoints.changes() {
            let _ = self.poller.delete(changes);
        }
        if let Some(signals) = &self.signals {
            let _ = self.poller.delete(signals);
        }
        if let Some(stdout) = &self.output {
            stdout.unwatch(&self.poller);
        }
        if let Some(KeyFile { hangups: Some(hangups), .. }) = &self.key_file {
            let _ = self.poller.delete(hangups);
        }
    }
}

/// Gives a pipe a larger buffer, if the file is a pipe and the system allows it.
pub fn widen_pipe(fd: impl AsFd) {
    if rustix::pipe::fcntl_getpipe_size(&fd).is_ok_and(|size| size < PIPE) {
        let _ = rustix::pipe::fcntl_setpipe_size(fd, PIPE);
    }
}

/// Makes the poller report this key while there is something to read.
fn watch(poller: &Poller, source: &impl AsRawFd, key: usize) -> io::Result<()> {
    // SAFETY: the reactor owns the source, and makes the poller forget it before it closes it.
    unsafe { poller.add_with_mode(source, Event::readable(key), PollMode::Level) }
}

/// Makes the poller watch these sockets, each with its index as the key.
fn watch_sockets(poller: &Poller, sockets: &[UdpSocket]) -> io::Result<()> {
    sockets.iter().enumerate().try_for_each(|(key, socket)| watch(poller, socket, key))
}

/// Makes the poller forget these sockets.
fn unwatch(poller: &Poller, sockets: &[UdpSocket]) {
    for socket in sockets {
        let _ = poller.delete(socket);
    }
}

/// The smallest receive buffer, in bytes as the kernel counts them.
fn space(sockets: &[UdpSocket]) -> usize {
    sockets.iter().map(sockets::receive_space).min().unwrap_or(0)
}

/// The same as `buffer` in the configuration and net.core.rmem_max count it. The kernel grants
/// twice that and uses half of it for itself.
fn buffer(sockets: &[UdpSocket]) -> usize {
    space(sockets) / 2
}
