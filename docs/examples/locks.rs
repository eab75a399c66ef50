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

    fn apply(&mut self, command: Command, context: &mut Context<Self>) -> Result<u64, Rejection> {
        match command {
            Command::Acquire { name, owner, lease } => {
                let holder = self.owners.entry(name.clone()).or_insert_with(|| owner.clone());
                if *holder != owner {
                    return Err(format!("{holder} holds {name}").into());
                }
                context.set_timer(&name, lease);
                self.token += 1;
            }
            Command::Release { name, owner } => {
                if self.owners.get(&name) == Some(&owner) {
                    self.owners.remove(&name);
                    context.cancel_timer(&name);
                }
            }
        }
        Ok(self.token)
    }

    fn on_timer(&mut self, name: &str, _: &mut Context<Self>) {
        self.owners.remove(name);
    }
}
