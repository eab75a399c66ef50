//! Finds the cluster to which an order has moved. Only the end of the old log says that.

use crate::log_head;
use paxos_core::protocol::safety::succession::LogPhase;
use paxos_engine::conf::Conf;
use paxos_engine::net::interface;

/// The configuration of this host in the next cluster.
pub fn find(conf: &Conf) -> Result<Conf, String> {
    let has_interface = |conf: &Conf| interface::find(&conf.interface, conf.ip_version()).is_ok();
    let found = log_head::read(conf, |learner| match learner.phase() {
        LogPhase::Ended { successor } => Some(conf.successor(successor, has_interface)),
        _ => None,
    })?;
    found
        .ok_or_else(|| format!("{}: the old cluster does not send the end of its log", conf.path.display()))?
        .map_err(|diagnostics| diagnostics.to_string())
}
