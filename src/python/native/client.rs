//! The client. No method blocks, apart from opening and closing.

use crate::config::{Config, spin_time};
use crate::fault::Fault;
use crate::pending::Pending;
use crate::process::Local;
use crate::{gate, lock};
use paxos::Error;
use pyo3::prelude::*;
use std::sync::{Arc, Mutex};
use std::time::Duration;

#[pyclass(frozen, module = "paxos._native")]
pub struct Client(Local<Arc<Mutex<State>>>);

struct State {
    /// After `close`, why it has ended.
    client: Result<paxos::Client, Fault>,
    last_ticket: u64,
    is_sealed: bool,
}

impl Client {
    pub fn of(client: paxos::Client) -> Client {
        Client(Local::new(Arc::new(Mutex::new(State {
            client: Ok(client),
            last_ticket: 0,
            is_sealed: false,
        }))))
    }
}

#[pymethods]
impl Client {
    #[new]
    fn new(py: Python<'_>, config: &Config, id: Option<u16>) -> Result<Client, Fault> {
        let open = || match id {
            Some(id) => paxos::Client::open(&config.0, id),
            None => paxos::Client::open_auto(&config.0),
        };
        Ok(Client::of(gate::detach(py, open)?))
    }

    fn id(&self) -> Result<Option<u16>, Fault> {
        Ok(lock(self.0.get()?).client.as_ref().ok().and_then(paxos::Client::id))
    }

    /// Returns the ticket, or `None` if too many values are in flight.
    fn try_submit(&self, value: &[u8]) -> Result<Option<u64>, Fault> {
        let mut state = lock(self.0.get()?);
        if state.is_sealed {
            return Err(Fault::ended("Closed", "the client is finished"));
        }
        let ticket = state.attempt(|client| client.try_submit(value))?.map(paxos::Ticket::number);
        state.last_ticket = ticket.unwrap_or(state.last_ticket);
        Ok(ticket)
    }

    /// Returns `None` while the cluster has not answered.
    fn try_resume_after(&self) -> Result<Option<u64>, Fault> {
        lock(self.0.get()?).attempt(|client| client.resume_after(Duration::ZERO))
    }

    fn decided(&self, ticket: u64) -> Result<Pending, Fault> {
        let state = Arc::clone(self.0.get()?);
        let decided = lock(&state).client.as_ref().map_err(Fault::clone)?.decided(ticket.into());
        Ok(Pending::new(Box::pin(async move {
            decided.await.map(|()| Vec::new()).map_err(|error| lock(&state).explain(error))
        })))
    }

    /// Refuses further values, and returns the last ticket.
    fn seal(&self) -> Result<u64, Fault> {
        let mut state = lock(self.0.get()?);
        state.is_sealed = true;
        Ok(state.last_ticket)
    }

    fn set_spin(&self, seconds: f64) -> Result<(), Fault> {
        let time = spin_time(seconds)?;
        lock(self.0.get()?).attempt(|client| client.set_spin(time)).map(drop)
    }

    fn reload_keys(&self) -> Result<(), Fault> {
        lock(self.0.get()?).attempt(paxos::Client::reload_keys).map(drop)
    }

    fn check(&self) -> Result<(), Fault> {
        let state = lock(self.0.get()?);
        state.client.as_ref().map_err(Fault::clone)?.failure().map_or(Ok(()), |failure| Err(failure.into()))
    }

    fn close(&self) {
        let Ok(state) = self.0.get() else { return };
        let fault = self.check().err().unwrap_or_else(Fault::closed);
        lock(state).client = Err(fault);
    }
}

impl State {
    /// Turns a timeout into `None`.
    fn attempt<T>(&self, work: impl FnOnce(&paxos::Client) -> Result<T, Error>) -> Result<Option<T>, Fault> {
        match work(self.client.as_ref().map_err(Fault::clone)?) {
            Err(Error::TimedOut) => Ok(None),
            result => result.map(Some).map_err(|error| self.explain(error)),
        }
    }

    fn explain(&self, error: Error) -> Fault {
        self.client.as_ref().map_or_else(Fault::clone, |client| Fault::of(error, || client.failure()))
    }
}
