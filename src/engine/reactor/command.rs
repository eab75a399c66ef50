//! What a command adds to the reactor: it owns the thread, and its learner may print to stdout.

use super::{End, NextTurn, Reactor, ReactorError};
use crate::event_loop::{EventLoop, OUTPUT};
use crate::poller::Events;
use crate::stdio::stdout::{self, Stdout, Written};
use paxos_core::node::HostedRole;
use paxos_core::protocol::{Nanos, To};
use std::io::{self, Read};
use std::mem;
use std::time::Duration;
use wire::{FixedBody, Role};

impl Reactor {
    /// Runs the roles until something ends them. Follow it with [`Reactor::finish`].
    pub fn run(
        &mut self,
        mut command: impl FnMut(Nanos, &mut Reactor) -> NextTurn,
    ) -> Result<End, ReactorError> {
        let mut events = Events::new();
        loop {
            let end = self.step(&mut events, Duration::MAX, &mut command);
            if let Some(end) = end.inspect_err(|_| self.note_failure())? {
                return Ok(end);
            }
        }
    }

    /// Waits for `most` at most, and takes a turn. `command` runs once in it, before the roles act.
    /// Returns why the command must end, if it must.
    pub fn step(
        &mut self,
        events: &mut Events,
        most: Duration,
        command: impl FnOnce(Nanos, &mut Reactor) -> NextTurn,
    ) -> Result<Option<End>, ReactorError> {
        self.tell_ready();
        self.resume_learner();
        if let Some(outcome) = self.take_outcome() {
            return outcome.map(Some);
        }
        self.wait(events, most)?;
        let (mut command, mut next) = (Some(command), NextTurn::Whenever);
        let end = self.turn(events, |reactor| {
            if let Some(command) = command.take() {
                next = command(reactor.event_loop.clock.now(), reactor);
                reactor.request_turn(Role::Client);
                reactor.request_turn(Role::Learner);
            }
        })?;
        self.wake = if let NextTurn::Until(until) = next { Some(until) } else { None };
        let is_done = next == NextTurn::End && !self.has_learner_stopped();
        Ok(end.or(self.take_outcome().transpose()?).or(is_done.then_some(End::Command)))
    }

    /// Tells the service manager that the process is ready, unless it knows.
    pub fn tell_ready(&mut self) {
        if !mem::replace(&mut self.is_ready, true)
            && let Some(supervisor) = &mut self.event_loop.supervisor
        {
            supervisor.ready(self.event_loop.clock.now());
        }
    }

    /// Lets the roles take further turns after [`End::Signal`]. A second signal still ends the process at once.
    pub fn defer_signal(&mut self) -> io::Result<()> {
        self.event_loop.signals.as_mut().map_or(Ok(()), |signals| signals.read_exact(&mut [0]))
    }

    /// The command's client or learner, whether it runs or has ended.
    pub fn guest(&self) -> Option<&HostedRole> {
        let running = |role| self.clusters.first()?.node.role(role);
        let finished = self.departures.last().map(|departure| &departure.role);
        running(Role::Client).or(running(Role::Learner)).or(finished).or(self.departed.as_ref())
    }

    /// Prints the learner's values to this output from now on. Otherwise they are dropped.
    pub fn print_to(&mut self, output: Stdout) {
        output.watch(&self.event_loop.poller, OUTPUT);
        self.output = Some(output);
    }

    /// Whether the learner has printed a value from its present cluster.
    #[inline]
    pub fn has_printed(&self) -> bool {
        let mut learners = self.clusters.iter().filter_map(|cluster| cluster.sockets(Role::Learner));
        learners.any(|sockets| sockets.reporter.has_printed())
    }

    /// Ends the printing, and returns the output.
    pub fn take_output(&mut self) -> Option<Stdout> {
        self.output.take().inspect(|output| output.unwatch(&self.event_loop.poller))
    }

    /// Queues a packet from the learner's address. The next turn sends it.
    pub fn send<B: FixedBody>(&mut self, to: To, body: &B, tail: &[u8]) {
        if let Some(driver) =
            self.clusters.iter_mut().find_map(|cluster| cluster.node.driver_mut(Role::Learner))
        {
            driver.out.send(to, body, &[tail]);
        }
    }

    /// Waits for this long. Returns false as soon as a signal asks this process to end.
    pub fn pause(&self, time: Duration) -> bool {
        stdout::pause(self.event_loop.signals.as_ref(), time)
    }

    /// Prints the lines of the learner's last turn, before the next packet overwrites them. A full disk
    /// delays the process, like a slow reader.
    pub(super) fn print(&mut self) -> Result<Option<End>, ReactorError> {
        let [cluster] = &mut self.clusters[..] else { return Ok(None) };
        let Some((lines, held)) = cluster.node.lines() else { return Ok(None) };
        let EventLoop { signals, supervisor, clock, .. } = &mut self.event_loop;
        let pause = |time| {
            let now = clock.now();
            if let Some(supervisor) = supervisor.as_mut().filter(|supervisor| now >= supervisor.next) {
                supervisor.alive(now, "waiting until stdout takes more");
            }
            stdout::pause(signals.as_ref(), time)
        };
        let written =
            self.output.as_mut().map_or(Ok(Written::All), |output| output.print(lines, held, pause));
        let length = lines.len();
        lines.printed(held);
        cluster.sockets_mut(Role::Learner).reporter.printed(length);
        Ok(match written.map_err(ReactorError::Output)? {
            Written::All => None,
            Written::Closed => Some(End::OutputClosed),
            Written::Interrupted => Some(End::Signal),
        })
    }

    /// Why the client or the learner has ended, if it has.
    fn take_outcome(&mut self) -> Option<Result<End, ReactorError>> {
        let departure = self.take_departure()?;
        self.departed = Some(departure.role);
        Some(departure.outcome)
    }
}

impl Drop for Reactor {
    fn drop(&mut self) {
        self.take_output();
    }
}
