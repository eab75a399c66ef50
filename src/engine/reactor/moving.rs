//! How a process goes over to the cluster in which the order goes on.

mod successor;

use super::end::ReactorError;
use super::{Reactor, plan};
use crate::conf::Conf;
use crate::net::interface;
use crate::station::Station;
use paxos_core::protocol::{Nanos, Process};
use wire::status::state::ENDING;

impl Reactor {
    /// Says goodbye to this cluster. The next turn begins in the other one, because a program may first have
    /// to take what was delivered here.
    pub(super) fn leave<R: Process>(&mut self, now: Nanos, role: &R) -> Result<(), ReactorError> {
        self.driver.out.farewell();
        self.station.report(now, role, &mut self.driver.out, ENDING);
        self.flush(now, role)?;
        (self.leaves, self.wake) = (true, Some(now));
        Ok(())
    }

    /// Opens a station for the configuration that the role was told. What belongs to the process
    /// stays: its output, its signals, its counts and its clock.
    pub(super) fn go_over<R: Process>(&mut self, role: &mut R) -> Result<(), ReactorError> {
        let path = self.conf().path.clone();
        let failed = |sentence| ReactorError::Successor { path: path.clone(), sentence };
        let conf = successor_of(self.conf(), role.successor().unwrap_or_default()).map_err(failed)?;
        let stats = self.stats();
        self.station.close(); // first, because the new sockets may need the same ports
        let opened = Station::open(&self.event_loop, plan(self.me.role, self.me.id, &conf));
        let setup;
        (self.station, self.driver, setup) = opened.map_err(failed)?;
        (self.station.stats, self.me, self.leaves) = (stats, setup.me, false);
        role.go_over(setup);
        self.start(role);
        Ok(())
    }
}

/// The configuration of this host in the cluster that a migration has described with this text.
pub(crate) fn successor_of(conf: &Conf, text: &str) -> Result<Conf, String> {
    let has_interface = |conf: &Conf| interface::find(&conf.interface, conf.ip_version()).is_ok();
    conf.successor(text, has_interface).map_err(|problems| problems.to_string())
}
