//! Programs beside the replicas: a plain client, and a plain learner that stores its position.

use super::model::{Model, State};
use super::network::{Endpoint, Network};
use paxos_core::protocol::Stop;
use paxos_core::protocol::client::Client;
use paxos_core::protocol::learner::Learner;
use paxos_core::protocol::safety::deliver::ValueFormat;
use paxos_core::protocol::safety::value_list::{Position, ValueCursor, ValueOrigin};
use wire::Role;

const ID: u16 = 50;

pub fn start_learner(network: &mut Network, cluster: u32, id: u16, from: Position) -> Endpoint<Learner> {
    network.start(cluster, Role::Learner, id, |setup| {
        let mut learner = Learner::new(setup, ValueFormat::List, Some(from));
        learner.demand_whole_order();
        learner
    })
}

/// What the learner's last turn has delivered.
pub fn values(learner: &Learner) -> impl Iterator<Item = (ValueOrigin, &[u8])> {
    let ((list, held), mut cursor) = (learner.values(), ValueCursor::default());
    std::iter::from_fn(move || list.next(&mut cursor, held))
}

#[derive(Default)]
pub struct Producer {
    client: Option<Endpoint<Client>>,
    /// How many more commands it will submit.
    left: u64,
    submitted: Vec<u64>,
    decided: usize,
}

impl Producer {
    pub fn write(&mut self, commands: u64, cluster: u32, network: &mut Network) {
        self.client.get_or_insert_with(|| network.start(cluster, Role::Client, ID, Client::new));
        self.left = commands;
    }

    pub fn is_done(&self) -> bool {
        self.left == 0 && self.decided == self.submitted.len()
    }

    pub fn turn(&mut self, network: &mut Network, model: &mut Model) {
        let Some(client) = &mut self.client else { return };
        if self.left > 0 && client.role.has_room_for(4096) {
            let (id, command) = model.command(network);
            client.role.offer_value(&command);
            self.submitted.push(id);
            (self.left, client.is_due) = (self.left - 1, true);
        }
        client.turn(network);
        assert_eq!(client.stop, None, "the client stops");
        let decided = client.role.progress().decided as usize;
        self.submitted[self.decided..decided].iter().for_each(|id| model.promise(*id));
        self.decided = decided;
    }
}

#[derive(Default)]
pub struct Consumer {
    pub learner: Option<Endpoint<Learner>>,
    pub state: State,
}

impl Consumer {
    /// Starts it if it is down. `gone`: how many commands the cluster may no longer have.
    pub fn heal(&mut self, cluster: u32, gone: usize, network: &mut Network, model: &Model) {
        if let Some(stop) = self.learner.as_ref().and_then(|learner| learner.stop) {
            let is_true = match stop {
                Stop::Trimmed { .. } | Stop::Missed { .. } => self.state.count < gone || gone == model.len(),
                Stop::Misplaced { .. } => model.is_lost(&self.state),
                _ => false,
            };
            assert!(is_true, "the learner with {:?} stops: {stop}", self.state);
            network.note("learner refused", stop);
            (self.learner, self.state) = (None, model.state_after(model.len()));
        }
        let from = self.state.last.map_or(Position::START, Position::next);
        self.learner.get_or_insert_with(|| start_learner(network, cluster, ID, from));
    }

    pub fn is_current(&self, model: &Model) -> bool {
        let has_arrived =
            |learner: &Endpoint<Learner>| learner.stop.is_none() && learner.role.position().is_some();
        self.learner.as_ref().is_some_and(has_arrived) && self.state.count == model.len()
    }

    pub fn turn(&mut self, network: &mut Network, model: &mut Model) {
        let Some(learner) = &mut self.learner else { return };
        learner.turn(network);
        for (origin, command) in values(&learner.role) {
            model.apply(&mut self.state, learner.cluster(), &origin, command);
        }
        learner.role.clear_values();
    }
}
