//! Counts what looping callers cost. A *round* is one call by every caller.

use super::World;
use crate::failure::Failure;
use crate::network::Who;
use paxos_core::limits::{MS, US};
use paxos_core::protocol::Nanos;
use paxos_core::protocol::client::Client;
use paxos_core::protocol::proposer::Proposer;
use std::collections::BTreeMap;
use wire::Role;

/// Answered callers return in groups of this size, this far apart.
const RETURNING: usize = 32;
const STEP: Nanos = 20 * US;
const ROUND_MAX: Nanos = 100 * MS;

/// Callers that each call again as soon as they have their reply.
#[derive(Clone, Copy, Debug)]
pub struct CallLoop {
    pub replica: u16,
    pub callers: usize,
    /// The length of each command, a multiple of 8.
    pub bytes: usize,
    pub rounds: usize,
}

#[derive(Debug, Default)]
pub struct RoundCosts {
    /// The bytes of each job of each acceptor's disk, including the zeros that prepare a segment.
    pub writes: BTreeMap<u16, Vec<u64>>,
    /// How often the callers' node kept an entry or a batch open, although no call was queued.
    pub held_tails: u64,
}

impl World {
    /// Runs the loop to its end. Meanwhile disks and state machines have no random delays.
    ///
    /// # Errors
    /// When an invariant is broken.
    ///
    /// # Panics
    /// If the replica does not run, or stops answering.
    pub fn loop_calls(&mut self, load: CallLoop) -> Result<RoundCosts, Failure> {
        let start = self.replica_hosts(Who { role: Role::Learner, id: Some(load.replica) })[0];
        let (first, total) = (self.service.model.len(), load.callers * load.rounds);
        let (end, mut started, mut held_tails) = (self.now + load.rounds as u64 * ROUND_MAX, 0, 0);
        self.round_costs = Some(RoundCosts::default());
        loop {
            let (time, model) = (self.earliest_time(), &mut self.service.model);
            let process = self.processes[start].as_deref_mut().expect("the replica runs");
            let replica = process.replica.as_mut().expect("the replica runs");
            let has_tail = process.node.client().is_some_and(Client::open)
                || process.node.proposer().is_some_and(Proposer::has_open_batch);
            held_tails += u64::from(has_tail && !replica.calls.has_queued());
            let answered = replica.state.count - first;
            if answered == total {
                return Ok(RoundCosts { held_tails, ..self.round_costs.take().unwrap_or_default() });
            }
            assert!(self.now < end, "only {answered} of {total} calls were answered");
            let returning = (total.min(answered + load.callers) - started).min(RETURNING);
            for _ in 0..returning {
                let id = model.command_of_length(load.bytes, &mut self.chance, time);
                replica.calls.push(Some(model.bytes(id)[..].into()));
            }
            started += returning;
            if returning > 0 {
                self.wake(start, self.now);
            }
            self.until(self.now + STEP, |_| false)?;
        }
    }
}
