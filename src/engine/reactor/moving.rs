//! How a process goes over to the cluster in which the order goes on.

mod successor;

use super::end::ReactorError;
use super::{Reactor, unwatch};
use crate::conf::Conf;
use crate::net::interface;
use paxos_core::protocol::{Nanos, Process};
use std::mem;
use std::sync::Arc;
use wire::status::state::ENDING;

impl Reactor {
    /// Says goodbye to this cluster. The next turn begins in the other one, because a program may first have
    /// to take what was delivered here.
    pub(super) fn leave<R: Process>(&mut self, now: Nanos, role: &R) -> Result<(), ReactorError> {
        self.driver.out.farewell();
        self.report(now, role, ENDING);
        self.flush(now, role)?;
        (self.leaves, self.wake) = (true, Some(now));
        Ok(())
    }

    /// Opens everything anew for the configuration that the role was told. What belongs to the process
    /// stays: its output, its signals, its counts and its clock.
    pub(super) fn go_over<R: Process>(&mut self, role: &mut R) -> Result<(), ReactorError> {
        let path = self.conf.path.clone();
        let failed = |sentence| ReactorError::Successor { path: path.clone(), sentence };
        let text = role.successor().unwrap_or_default();
        let has_interface = |conf: &Conf| interface::find(&conf.interface, conf.ip_version()).is_ok();
        let conf =
            self.conf.successor(text, has_interface).map_err(|problems| failed(problems.to_string()))?;
        let (role_name, id, is_program) = (self.me.role, self.me.id, self.is_program);
        let (stats, now) = (self.stats(), self.clock.now());
        // First, because the new sockets may need the same ports.
        unwatch(&self.poller, self.endpoints.sockets());
        self.endpoints.close();
        let built = Reactor::build(Arc::clone(&self.poller), role_name, id, &conf, None, is_program);
        let (next, setup) = built.map_err(failed)?;
        let old = mem::replace(self, next);
        self.take_over(old, stats, now);
        role.go_over(setup);
        self.start(role);
        Ok(())
    }

    fn take_over(&mut self, mut old: Reactor, stats: crate::stats::Stats, now: Nanos) {
        (self.clock, self.stats) = (old.clock, stats);
        self.hearing.begin(now);
        (self.signals, self.supervisor) = (old.signals.take(), old.supervisor.take());
        (self.output, self.trace) = (old.output.take(), old.trace.take());
    }
}
