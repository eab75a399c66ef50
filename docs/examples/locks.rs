//! Locks with leases. The owner renews a lease by acquiring it again, and gets a higher fencing token.

use paxos::{Context, Rejection, Service};
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::time::Duration;

#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Locks {
    pub owners: HashMap<String, String>,
    pub token: u64,
}

#[derive(Serialize, Deserialize)]
pub enum Command {
    Acquire { name: String, owner: String, lease: Duration },
    Release { name: String, owner: String },
}

impl Service for Locks {
    type Command = Command;
    type Reply = u64;
    const HAS_TIMERS: bool = true;

    fn check(&self, command: &Command, _: &Context<Self>) -> Result<(), Rejection> {
        let Command::Acquire { name, owner, .. } = command else { return Ok(()) };
        let rival = self.owners.get(name).filter(|holder| *holder != owner);
        rival.map_or(Ok(()), |holder| Err(format!("{holder} holds {name}").into()))
    }

    fn apply(&mut self, command: Command, context: &mut Context<Self>) -> u64 {
        match command {
            Command::Acquire { name, owner, lease } => {
                context.set_timer(&name, lease);
                self.owners.insert(name, owner);
                self.token += 1;
            }
            Command::Release { name, owner } if self.owners.get(&name) == Some(&owner) => {
                self.owners.remove(&name);
                context.cancel_timer(&name);
            }
            Command::Release { .. } => {}
        }
        self.token
    }

    fn on_timer(&mut self, name: &str, _: &mut Context<Self>) {
        self.owners.remove(name);
    }
}
