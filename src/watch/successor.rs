//! Finds the cluster to which an order has moved. Only the end of the old log says that.

use paxos_core::node::HostedRole;
use paxos_core::protocol::learner::Learner;
use paxos_core::protocol::safety::deliver::ValueFormat;
use paxos_core::protocol::safety::succession::LogPhase;
use paxos_core::protocol::safety::value_list::HEAD;
use paxos_engine::conf::Conf;
use paxos_engine::net::interface;
use paxos_engine::poller::Events;
use paxos_engine::reactor::{NextTurn, Reactor, ReactorOwner, auto_id};
use std::time::{Duration, Instant};
use wire::Role;

const TIMEOUT: Duration = Duration::from_secs(5);

/// The configuration of this host in the next cluster.
pub fn find(conf: &Conf) -> Result<Conf, String> {
    let failed = |error: &dyn ToString| format!("{}: {}", conf.path.display(), error.to_string());
    let learner = |setup| {
        HostedRole::Learner(Some(Box::new(Learner::new(setup, ValueFormat::Value, Some(HEAD)).auto(true))))
    };
    let mut reactor = Reactor::open(auto_id(), ReactorOwner::Embedder).map_err(|error| failed(&error))?;
    reactor.add(conf, Role::Learner, learner).map_err(|error| failed(&error))?;
    let found = read_end(&mut reactor, conf);
    reactor.finish(); // Its farewell spares the leader a timeout.
    found
}

fn read_end(reactor: &mut Reactor, conf: &Conf) -> Result<Conf, String> {
    let (deadline, mut events) = (Instant::now() + TIMEOUT, Events::new());
    while let Some(learner) = reactor.learner().filter(|_| Instant::now() < deadline) {
        if let LogPhase::Ended { successor } = learner.phase() {
            let has_interface = |conf: &Conf| interface::find(&conf.interface, conf.ip_version()).is_ok();
            return conf.successor(successor, has_interface).map_err(|diagnostics| diagnostics.to_string());
        }
        let end = reactor.step(&mut events, Duration::from_millis(20), |_, _| NextTurn::Whenever);
        if end.map_err(|error| error.to_string())?.is_some() {
            break;
        }
    }
    Err(format!("{}: the old cluster does not send the end of its log", conf.path.display()))
}
