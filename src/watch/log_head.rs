//! Reads what only the end of the log says: its services, and the cluster to which its order has moved.

use paxos_core::node::HostedRole;
use paxos_core::protocol::learner::Learner;
use paxos_core::protocol::safety::deliver::ValueFormat;
use paxos_core::protocol::safety::value_list::HEAD;
use paxos_engine::conf::Conf;
use paxos_engine::poller::Events;
use paxos_engine::reactor::{NextTurn, Reactor, ReactorOwner, auto_id};
use std::time::{Duration, Instant};
use wire::Role;

/// How long the learner may make no progress.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Runs a passive learner from the last checkpoint on, until `look` finds something. Returns `None` if the cluster
/// does not send enough for that.
pub fn read<T>(conf: &Conf, mut look: impl FnMut(&Learner) -> Option<T>) -> Result<Option<T>, String> {
    let failed = |error: &dyn ToString| format!("{}: {}", conf.path.display(), error.to_string());
    let learner = |setup| {
        let learner = Learner::new(setup, ValueFormat::Value, Some(HEAD)).passive(true).auto(true);
        HostedRole::Learner(Some(Box::new(learner)))
    };
    let mut reactor = Reactor::open(auto_id(), ReactorOwner::Embedder).map_err(|error| failed(&error))?;
    reactor.add(conf, Role::Learner, learner).map_err(|error| failed(&error))?;
    let (mut reached, mut moved, mut events) = (0, Instant::now(), Events::new());
    let found = loop {
        let Some(learner) = reactor.learner().filter(|_| moved.elapsed() < TIMEOUT) else { break Ok(None) };
        if let Some(found) = look(learner) {
            break Ok(Some(found));
        }
        if learner.delivered_until() != reached {
            (reached, moved) = (learner.delivered_until(), Instant::now());
        }
        match reactor.step(&mut events, Duration::from_millis(20), |_, _| NextTurn::Whenever) {
            Ok(None) => {}
            Ok(Some(_)) => break Ok(None),
            Err(error) => break Err(failed(&error)),
        }
    };
    reactor.finish(); // Its farewell spares the leader a timeout.
    found
}
