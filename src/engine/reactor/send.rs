//! Doing what the role left in its outbox.

use super::Reactor;
use super::end::ReactorError;
use crate::net::batch::PacketRun;
use crate::stdio::stdout::{self, Written};
use paxos_core::journal::Frame;
use paxos_core::protocol::{Nanos, Process};
use std::fmt;
use wire::Packet;

impl Reactor {
    /// Does what the role left in its outbox: notices, the journal, packets, values.
    /// Returns how printing went.
    pub(super) fn flush<R: Process>(&mut self, now: Nanos, role: &R) -> Result<Written, ReactorError> {
        for notice in &self.driver.out.take_notices() {
            self.notices.write(now, *notice);
            if notice.is_state_change() {
                self.state = Some(*notice);
                if let Some(supervisor) = &mut self.supervisor {
                    supervisor.changed();
                }
            }
        }
        if self.print_packets {
            for (_, bytes) in self.driver.out.queued(role.send_buffer()) {
                bytes.clone_into(&mut self.scratch);
                let packet = match self.driver.out.sealer() {
                    Some(sealer) => sealer.read(&mut self.scratch),
                    None => Packet::parse(bytes),
                };
                if let Ok(packet) = packet {
                    log::debug!(target: "paxos", "> {packet}");
                }
            }
        }
        self.persist_and_send(now, role.send_buffer())?;
        self.print(role)
    }

    /// Makes the journal's frame durable, then sends the packets.
    fn persist_and_send(&mut self, now: Nanos, held: &[u8]) -> Result<(), ReactorError> {
        let (sender, stats, journal) = (&mut self.sender, &mut self.stats, &mut self.journal);
        let (clock, reporter) = (self.clock, &mut self.reporter);
        let own = self.endpoints.sockets().last().zip(self.endpoints.addresses().last());
        let trace = &mut self.trace;
        let persist = |frame: &mut Frame| {
            let journal = journal.as_mut().expect("a durable outbox comes with a journal");
            let begun = clock.now();
            let committed = journal.commit(frame);
            reporter.synced(clock.now() - begun);
            committed.map_err(|error| {
                let directory = journal.medium.directory().to_path_buf();
                ReactorError::Data { directory, error }
            })
        };
        self.driver.persist_then_send(now, held, persist, |outgoing| {
            let Some((own, address)) = own else { return }; // the interface is missing
            let runs = outgoing.transmits().flat_map(PacketRun::copies);
            let sent = match trace {
                None => sender.send(own, runs),
                Some(trace) => {
                    // Before the packets leave, so that no receiver's trace has an earlier time.
                    trace.clock();
                    sender.send_observed(own, runs, &mut |run, error| {
                        let lost = error.map(|error| error as &dyn fmt::Display);
                        trace.sent(*address, run.to, run.packets(), lost);
                    })
                }
            };
            stats.sent += sent.packets;
            stats.send_calls += sent.system_calls;
            stats.unsent += sent.refused;
        })
    }

    /// Prints delivered values. A full disk delays the process, like a slow reader.
    fn print<R: Process>(&mut self, role: &R) -> Result<Written, ReactorError> {
        let (signals, supervisor, clock) = (&self.signals, &mut self.supervisor, self.clock);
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
        self.reporter.printed(output.len());
        output.printed(held);
        written.map_err(ReactorError::Output)
    }
}
