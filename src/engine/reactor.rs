//! The reactor of one role: one thread that takes one turn after another.
//!
//! A turn reads what waits at each socket, up to a bound, and takes the [`Driver`] through its
//! steps. Under load packets gather, so one system call carries many. An idle process acts on the
//! first packet at once.

mod end;
mod flush;
mod moving;

pub use crate::event_loop::ReactorOwner;
pub use end::{End, NextTurn, ReactorError};
pub(crate) use moving::successor_of;

use super::clock;
use super::stats::Stats;
use super::trace::{self, PacketTrace};
use crate::conf::Conf;
use crate::disk::files::Files;
use crate::event_loop::{ALARM, EventLoop, OUTPUT, SIGNALS};
use crate::station::{HANGUPS, Intake, Station, StationPlan};
use crate::stdio::stdin;
use crate::stdio::stdout::{self, Stdout, Written};
use paxos_core::driver::{Driver, Inlet};
use paxos_core::journal::Journal;
use paxos_core::limits::PIPE;
use paxos_core::protocol::{Nanos, Process, Setup, Stop, To};
use polling::{Events, Poller};
use std::io;
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::sync::Arc;
use std::time::Duration;
use wire::{FixedBody, ProcessId, Role};

/// What a process has while it runs.
pub struct Reactor {
    event_loop: EventLoop,
    station: Station,
    driver: Driver,
    /// Where a durable outbox's frames go.
    journal: Option<Journal<Files>>,
    pub me: ProcessId,
    /// How long packets may lie unread, whatever the role says.
    pub read_delay: Nanos,
    output: Option<Stdout>,
    /// When the role or the command wants the next turn.
    wake: Option<Nanos>,
    /// The next turn begins in another cluster.
    leaves: bool,
}

impl Reactor {
    /// Opens the sockets of a process with this role and id. `journal`: that of a process that keeps
    /// one on a disk.
    pub fn open(
        role: Role,
        id: u16,
        conf: &Conf,
        journal: Option<Journal<Files>>,
        owner: ReactorOwner,
    ) -> Result<(Reactor, Setup), String> {
        let event_loop = EventLoop::open(owner)?;
        let data = journal.as_ref().map(|journal| journal.medium.directory());
        let (station, driver, setup) =
            Station::open(&event_loop, StationPlan { data, ..plan(role, id, conf) })?;
        let reactor = Reactor {
            event_loop,
            station,
            driver,
            journal,
            me: setup.me,
            read_delay: 0,
            output: None,
            wake: Some(0),
            leaves: false,
        };
        Ok((reactor, setup))
    }

    /// Prints delivered values to this process's stdout from now on.
    pub fn print_to_stdout(&mut self) -> io::Result<()> {
        widen_pipe(io::stdout());
        let stdout = Stdout::open()?;
        stdout.watch(&self.event_loop.poller, OUTPUT);
        self.output = Some(stdout);
        Ok(())
    }

    /// Prints delivered values to this output from now on.
    pub fn print_to(&mut self, output: Stdout) {
        self.output = Some(output);
    }

    /// Waits for this long. Returns false as soon as a signal asks this process to end.
    pub fn pause(&self, time: Duration) -> bool {
        stdout::pause(self.event_loop.signals.as_ref(), time)
    }

    /// Writes every packet in and out to a file from now on.
    pub fn trace(&mut self, options: &trace::TraceOptions) -> Result<(), String> {
        self.event_loop.trace = Some(PacketTrace::open(options, self.me)?);
        Ok(())
    }

    /// Where its packets leave from. `None`: the interface is missing.
    pub fn address(&self) -> Option<SocketAddr> {
        self.station.address()
    }

    /// The configuration of the cluster in which the process is now.
    pub fn conf(&self) -> &Conf {
        &self.station.conf
    }

    /// With this another thread can wake the reactor.
    pub fn poller(&self) -> Arc<Poller> {
        Arc::clone(&self.event_loop.poller)
    }

    /// The counts so far. This asks the kernel about each socket, so it does not belong on the
    /// packet path.
    pub fn stats(&self) -> Stats {
        self.station.stats(&self.driver.out, self.event_loop.trace.as_ref())
    }

    /// Uses the keys that the file has now.
    ///
    /// # Errors
    /// What is wrong with the file. Nothing changes then.
    pub fn reload_keys(&mut self) -> Result<(), String> {
        self.station.reload_keys(&mut self.driver)
    }

    /// Queues a packet of the command that runs the role. The next turn sends it.
    pub fn send<B: FixedBody>(&mut self, to: To, body: &B, tail: &[u8]) {
        self.driver.out.send(to, body, &[tail]);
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
        let now = self.event_loop.clock.now();
        self.driver.start(now, self.station.buffers(), role);
        if let Some(supervisor) = &mut self.event_loop.supervisor {
            supervisor.ready(now);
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
        self.station.stats.turns += 1;
        let now = self.event_loop.clock.now();
        self.driver.begin_turn(self.journal.as_mut(), role);
        for event in events.iter() {
            match event.key {
                SIGNALS => return self.finish(End::Signal, role).map(Some),
                HANGUPS => _ = self.reload_keys(), // it logs a failure
                OUTPUT if self.output.as_ref().is_some_and(Stdout::is_closed) => {
                    return self.finish(End::OutputClosed, role).map(Some);
                }
                OUTPUT | ALARM => {}
                stdin::KEY => {} // the command reads it in every turn
                key => self.station.notify(key),
            }
        }
        if let Some(address) = self.station.refresh(now, &mut self.driver)? {
            self.driver.set_address(address, role);
            self.driver.set_buffers(self.station.buffers(), role);
        }
        for socket in self.station.sockets() {
            if self.station.take_readable(socket) || self.station.is_muted(socket) {
                self.read(now, socket, role)?;
            }
        }
        let step = self.driver.act(now, role, |role| command(now, role));
        if self.station.reporter.is_due(now) {
            self.station.report(now, role, &mut self.driver.out, 0);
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
        self.station.choose_wakers(now, self.read_delay, |group| role.read_delay(group))?;
        self.station.log_network(now);
        if let Some(supervisor) =
            self.event_loop.supervisor.as_mut().filter(|supervisor| now >= supervisor.next)
        {
            supervisor.alive(now, self.station.status_line(role.decided_until()));
        }
        Ok(None)
    }

    /// Waits until there is something to do, or for this long at most. It may return early.
    pub fn wait(&mut self, events: &mut Events, most: Duration) -> io::Result<()> {
        self.event_loop.wait(events, self.deadline(), most)
    }

    /// Makes the poller report an event when the next turn is due. For threads that wait for the poller themselves.
    pub fn set_alarm(&mut self) -> io::Result<()> {
        let now = self.event_loop.clock.now();
        if self.event_loop.set_alarm(now, self.deadline())? { self.event_loop.ring(now) } else { Ok(()) }
    }

    /// When the next turn is due, even if no packet comes.
    fn deadline(&self) -> Option<Nanos> {
        [self.driver.deadline(), self.wake, self.station.deadline()].into_iter().flatten().min()
    }

    /// Hands the role what waits at a socket, up to a bound.
    fn read<R: Process>(&mut self, now: Nanos, socket: usize, role: &mut R) -> io::Result<()> {
        let Reactor { event_loop, station, driver, .. } = self;
        let (group, mut intake) = (station.group(socket), Intake::default());
        loop {
            let is_first_enough = group.is_some_and(|group| role.first_packet_suffices(group));
            let read = station.read(now, (socket, is_first_enough), event_loop, driver.roster())?;
            if read.has_dropped {
                driver.set_buffers(station.buffers(), role);
            }
            let wants_more = read.deliver(event_loop, &mut intake, |from, bytes, slip| {
                driver.receive(now, Inlet { from, socket }, bytes, role, |receipt| {
                    station.count(now, group, receipt);
                    slip.fill(receipt.from, receipt.packet.as_ref().err());
                });
            });
            if !wants_more {
                station.has_read(socket, intake);
                return Ok(());
            }
        }
    }
}

impl Drop for Reactor {
    fn drop(&mut self) {
        if let Some(stdout) = &self.output {
            stdout.unwatch(&self.event_loop.poller);
        }
    }
}

/// For a new start of the only role of a process, without a journal.
fn plan(role: Role, id: u16, conf: &Conf) -> StationPlan<'_> {
    let me = ProcessId { role, id, incarnation: clock::incarnation() };
    StationPlan { me, conf, data: None, shares_groups: false, first_key: 0 }
}

/// Gives a pipe a larger buffer, if the file is a pipe and the system allows it.
pub fn widen_pipe(fd: impl AsFd) {
    if rustix::pipe::fcntl_getpipe_size(&fd).is_ok_and(|size| size < PIPE) {
        let _ = rustix::pipe::fcntl_setpipe_size(fd, PIPE);
    }
}
