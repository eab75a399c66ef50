//! What a process says about itself, while it runs and when it ends.

use super::build::chatty;
use super::end::{End, ReactorError};
use super::{Reactor, buffer};
use crate::net::batch::SendMode;
use crate::net::hearing::Change;
use crate::net::sockets;
use crate::stats::Stats;
use crate::stdio::stdout::Written;
use crate::supervisor::StatusLine;
use crate::trace;
use paxos_core::protocol::{Nanos, Process, To};
use wire::Role;
use wire::status::state::ENDING;

impl Reactor {
    /// The counts so far. This asks the kernel about each socket, so it does not belong on the
    /// packet path.
    pub fn stats(&self) -> Stats {
        let trace::TraceCounts { traced, left_out } =
            self.trace.as_ref().map(|trace| trace.counts).unwrap_or_default();
        Stats {
            traced,
            trace_left_out: left_out,
            unsent: self.stats.unsent + self.driver.out.overflowed,
            drops: self.endpoints.drops(),
            repeats: self.driver.out.repeats,
            elsewhere: self.driver.out.elsewhere,
            gso: self.sender.mode() == SendMode::Gso,
            gro: self.endpoints.sockets().iter().all(sockets::coalesces),
            ..self.stats
        }
    }

    /// Sends this process's status to the proposers' group, where `paxos status` hears it. `state`
    /// is one more bit of [`wire::status::state`].
    pub(super) fn report<R: Process>(&mut self, now: Nanos, role: &R, state: u32) {
        if self.driver.out.room() == 0 {
            return;
        }
        let mut status = self.reporter.report(now, &self.stats());
        status.space = u32::try_from(buffer(self.endpoints.sockets())).unwrap_or(u32::MAX).into();
        self.hearing.report(now, &mut status);
        role.status(now, &mut status);
        status.mark(state, true);
        role.send_details(&mut self.driver.out);
        self.driver.out.send(To::Group(Role::Proposer), &status, &[]);
    }

    /// Logs when this process hears nobody, and when it hears others again.
    pub(super) fn log_hearing(&mut self, now: Nanos) {
        match self.hearing.change(now) {
            None => {}
            Some(Change::Lost(silence)) => log::warn!(
                target: "paxos",
                "nothing came from other processes for {} s: see that they run, and that `interface` in the configuration names \
                 their network; `paxos doctor` looks at what is between",
                silence.as_secs()
            ),
            Some(Change::Heard) => log::warn!(target: "paxos", "other processes are heard again"),
        }
    }

    /// Tells the service manager that this process is alive, when that is due.
    pub(super) fn tell_supervisor<R: Process>(&mut self, now: Nanos, role: &R) {
        if let Some(supervisor) = self.supervisor.as_mut().filter(|supervisor| now >= supervisor.next) {
            let (state, decided_until) = (self.state, role.decided_until());
            supervisor.alive(now, StatusLine { state, decided_until, stats: &self.stats });
        }
    }

    /// Ends the process in order: it says goodbye, and sends and prints what is left.
    pub fn finish<R: Process>(&mut self, end: End, role: &R) -> Result<End, ReactorError> {
        if let Some(supervisor) = &mut self.supervisor {
            supervisor.stopping();
        }
        self.driver.out.farewell();
        let now = self.clock.now();
        if self.reporter.due().is_some() {
            self.report(now, role, ENDING);
        }
        let written = self.flush(now, role)?;
        let Stats { turns, received, sent, send_calls, unsent, drops, .. } = self.stats();
        log::log!(
            target: "paxos",
            chatty(self.me.role),
            "{turns} turns, {received} packets read, {sent} sent in {send_calls} calls, {unsent} not sent, {drops} drops in \
             receive buffers"
        );
        Ok(if written == Written::Closed { End::OutputClosed } else { end })
    }
}
