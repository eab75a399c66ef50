//! The typed service, as a backend of [`member::callers`].

use crate::TIMEOUT;
use anyhow::{Result, bail};
use member::callers::{self, Backend, Put};
use member::{Machine, Reply, Request, Status};
use paxos::{Context, Node, PendingReply, Replica, Service, Typed};
use serde::{Deserialize, Serialize};

#[derive(Clone, Serialize, Deserialize)]
struct Store<const NONBLOCKING: bool> {
    machine: Machine,
}

impl<const NONBLOCKING: bool> Service for Store<NONBLOCKING> {
    type Command = Put;
    type Reply = Reply;
    const IS_NONBLOCKING: bool = NONBLOCKING;

    fn apply(&mut self, put: Put, _: &mut Context<Self>) -> Reply {
        self.machine.apply(&put.key())
    }
}

pub fn run<const NONBLOCKING: bool>(node: &Node) -> Result<()> {
    let replica = node.service(Store::<NONBLOCKING> { machine: Machine::default() })?;
    let backend = &*Box::leak(Box::new(Commands(replica)));
    while let Some(request) = member::next_request()? {
        match request {
            Request::Status => {
                let machine = backend.0.read_local(|store| store.machine)?;
                member::answer(Status { leads: node.is_leader(), machine })?;
            }
            Request::Drive(style, shape) => member::answer(callers::drive(backend, style, shape)?)?,
            Request::Read(time) => {
                member::answer(callers::drive_alone(time, || Ok(backend.0.read(TIMEOUT, |_| ())?))?)?;
            }
            request => bail!("{request:?} is not for a typed service"),
        }
    }
    Ok(())
}

struct Commands<const NONBLOCKING: bool>(Replica<Typed<Store<NONBLOCKING>>>);

impl<const NONBLOCKING: bool> Backend for Commands<NONBLOCKING> {
    type Call = PendingReply<Store<NONBLOCKING>>;

    fn start(&self, number: u64, value: &str) -> Self::Call {
        self.0.execute_async(&Put::new(number, value))
    }

    fn wait(call: Self::Call) -> Result<Reply> {
        Ok(call.wait(TIMEOUT)?)
    }

    async fn reply(call: Self::Call) -> Result<Reply> {
        Ok(call.await?)
    }
}
