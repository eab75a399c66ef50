//! The end of a turn: notices, the journal, packets, values.

use super::Reactor;
use super::end::{End, ReactorError};
use crate::event_loop::EventLoop;
use crate::stdio::stdout::{self, Written};
use paxos_core::journal::Frame;
use paxos_core::protocol::{Nanos, Process};
use std::cell::Cell;
use wire::status::state::ENDING;

impl Reactor {
    /// Ends the process in order: it says goodbye, and sends and prints what is left.
    pub fn finish<R: Process>(&mut self, end: End, role: &R) -> Result<End, ReactorError> {
        if let Some(supervisor) = &mut self.event_loop.supervisor {
            supervisor.stopping();
        }
        self.driver.out.farewell();
        let now = self.event_loop.clock.now();
        if self.station.reporter.due().is_some() {
            self.station.report(now, role, &mut self.driver.out, ENDING);
        }
        let written = self.flush(now, role)?;
        self.station.log_end(self.stats());
        Ok(if written == Written::Closed { End::OutputClosed } else { end })
    }

    /// Does what the role left in its outbox. Returns how printing went.
    pub(super) fn flush<R: Process>(&mut self, now: Nanos, role: &R) -> Result<Written, ReactorError> {
        if self.station.log_turn(now, &mut self.driver.out, role.send_buffer())
            && let Some(supervisor) = &mut self.event_loop.supervisor
        {
            supervisor.changed();
        }
        self.persist_and_send(now, role.send_buffer())?;
        self.print(role)
    }

    /// Makes the journal's frame durable, then sends the packets.
    fn persist_and_send(&mut self, now: Nanos, held: &[u8]) -> Result<(), ReactorError> {
        let Reactor { event_loop: EventLoop { clock, trace, .. }, station, driver, journal, .. } = self;
        let took = Cell::new(None);
        let persist = |frame: &mut Frame| {
            let journal = journal.as_mut().expect("a durable outbox comes with a journal");
            let begun = clock.now();
            let committed = journal.commit(frame);
            took.set(Some(clock.now() - begun));
            committed.map_err(|error| {
                let directory = journal.medium.directory().to_path_buf();
                ReactorError::Data { directory, error }
            })
        };
        driver.persist_then_send(now, held, persist, |outgoing| {
            station.send(outgoing.transmits(), trace.as_mut())
        })?;
        if let Some(took) = took.get() {
            station.reporter.synced(took);
        }
        Ok(())
    }

    /// Prints delivered values. A full disk delays the process, like a slow reader.
    fn print<R: Process>(&mut self, role: &R) -> Result<Written, ReactorError> {
        let EventLoop { signals, supervisor, clock, .. } = &mut self.event_loop;
        let pause = |time| {
            let now = clock.now();
            if let Some(supervisor) = supervisor.as_mut().filter(|supervisor| now >= supervisor.next) {
                supervisor.alive(now, "waiting until stdout takes more");
            }
            stdout::pause(signals.as_ref(), time)
        };
        let (held, output) = (role.send_buffer(), self.driver.out.output());
        let written = match &mut self.output {
            Some(stdout) => stdout.print(output, held, pause),
            None => Ok(Written::All),
        };
        self.station.reporter.printed(output.len());
        output.printed(held);
        written.map_err(ReactorError::Output)
    }
}
