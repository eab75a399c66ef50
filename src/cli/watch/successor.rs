//! Finds the cluster to which an order has moved. Only the end of the old log says that.

use paxos_core::protocol::learner::Learner;
use paxos_core::protocol::safety::deliver::ValueFormat;
use paxos_core::protocol::safety::succession::LogPhase;
use paxos_core::protocol::safety::value_list::HEAD;
use paxos_engine::conf::Conf;
use paxos_engine::net::interface;
use paxos_engine::reactor::ReactorOwner;
use paxos_roles::log_reader::{LogReader, spare_id};
use std::time::{Duration, Instant};

const TIMEOUT: Duration = Duration::from_secs(5);

/// The configuration of this host in the next cluster.
pub fn find(conf: &Conf) -> Result<Conf, String> {
    let learner = |setup| Learner::new(setup, ValueFormat::Value, Some(HEAD));
    let mut reader =
        LogReader::open(conf, spare_id(), ReactorOwner::Embedder, learner).map_err(|error| error.sentence)?;
    let deadline = Instant::now() + TIMEOUT;
    while Instant::now() < deadline {
        if let LogPhase::Ended { successor } = reader.learner().phase() {
            let has_interface = |conf: &Conf| interface::find(&conf.interface, conf.ip_version()).is_ok();
            return conf.successor(successor, has_interface).map_err(|diagnostics| diagnostics.to_string());
        }
        reader.turn().map_err(|error| error.sentence)?;
    }
    Err(format!("{}: the old cluster does not send the end of its log", conf.path.display()))
}
