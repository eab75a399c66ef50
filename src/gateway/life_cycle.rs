//! Whether the gateway takes requests. One that does not says so at once, so that clients and proxies move on.

use crate::Problem;
use futures_util::future::{Either, select};
use paxos_broadcast::internal::program_log as log;
use std::pin::pin;
use tokio::sync::watch;

/// The gateway is in the last phase of this list that any of its components is in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ServingPhase {
    Ready,
    /// The learner looks for the end of the log. Requests wait, because a program may send its first one
    /// right after the start.
    Starting,
    CutOff,
    /// Requests in flight get their answers.
    Draining,
}

#[derive(Clone, Copy)]
pub enum Component {
    Learner,
    Replica,
    Listener,
}

/// The phase of each [`Component`]. One that this gateway lacks stays ready.
#[derive(Clone)]
pub struct LifeCycle(watch::Sender<[ServingPhase; 3]>);

impl Default for LifeCycle {
    fn default() -> LifeCycle {
        LifeCycle(watch::Sender::new([ServingPhase::Ready; 3]))
    }
}

impl LifeCycle {
    pub fn phase(&self) -> ServingPhase {
        overall(&self.0.borrow())
    }

    pub fn set(&self, component: Component, phase: ServingPhase) {
        let before = self.phase();
        self.0.send_if_modified(|phases| std::mem::replace(&mut phases[component as usize], phase) != phase);
        match (before, self.phase()) {
            (ServingPhase::Ready, ServingPhase::CutOff) => log::warn!(
                target: "paxos",
                "the gateway has lost the cluster, and answers with 503; `paxos status` says why"
            ),
            (ServingPhase::CutOff, ServingPhase::Ready) => {
                log::info!(target: "paxos", "the gateway is ready")
            }
            _ => {}
        }
    }

    /// Fails unless the gateway is ready now.
    pub fn check(&self) -> Result<(), Problem> {
        match self.phase() {
            ServingPhase::Ready => Ok(()),
            phase => Err(refusal(phase)),
        }
    }

    /// Lets a new request in, or refuses it. Each component bounds the time of its start.
    pub async fn admit(&self) -> Result<(), Problem> {
        self.wait_for(|phases| overall(phases) != ServingPhase::Starting).await;
        self.check()
    }

    /// A learner that is starting would miss a value that is submitted now.
    pub async fn wait_for_learner(&self) {
        self.wait_for(|phases| phases[Component::Learner as usize] != ServingPhase::Starting).await;
    }

    pub async fn wait_for_drain(&self) {
        self.wait_for(|phases| overall(phases) == ServingPhase::Draining).await;
    }

    /// Runs work that has no effect, and abandons it when the gateway is cut off or drains.
    pub async fn while_serving<T>(
        &self,
        work: impl Future<Output = Result<T, Problem>>,
    ) -> Result<T, Problem> {
        race(self.wait_for(|phases| overall(phases) >= ServingPhase::CutOff), work).await.map_err(refusal)?
    }

    /// Runs a write that its client can repeat at another gateway, and abandons it when this one is cut off.
    pub async fn until_cut_off<T>(
        &self,
        work: impl Future<Output = Result<T, Problem>>,
    ) -> Result<T, Problem> {
        race(self.wait_for(|phases| phases.contains(&ServingPhase::CutOff)), work).await.map_err(|_| {
            Problem::outcome_unknown("the gateway has lost the cluster; repeat this request at another one")
        })?
    }

    async fn wait_for(&self, condition: impl FnMut(&[ServingPhase; 3]) -> bool) -> ServingPhase {
        overall(&self.0.subscribe().wait_for(condition).await.expect("the sender is here"))
    }
}

/// Runs `work` unless `interruption` ends first.
pub async fn race<T, E>(
    interruption: impl Future<Output = E>,
    work: impl Future<Output = T>,
) -> Result<T, E> {
    match select(pin!(interruption), pin!(work)).await {
        Either::Left((cause, _)) => Err(cause),
        Either::Right((result, _)) => Ok(result),
    }
}

fn overall(phases: &[ServingPhase; 3]) -> ServingPhase {
    phases.iter().copied().fold(ServingPhase::Ready, Ord::max)
}

fn refusal(phase: ServingPhase) -> Problem {
    Problem::unavailable(match phase {
        ServingPhase::Draining => "the gateway is shutting down; try another one",
        ServingPhase::CutOff => {
            "the gateway reaches no working cluster; try another one, and see `paxos status`"
        }
        _ => "the gateway is starting, or catching up with the order",
    })
}
