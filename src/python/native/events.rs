//! The events of a typed service: where it emits them, and how a program follows them.

use crate::fault::Fault;
use crate::lock;
use crate::pending::Pending;
use crate::process::Local;
use crate::replica::{Replica, Shared};
use paxos::internal::Emission;
use paxos::{Error, Event, EventStart, ParseEventIdError};
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use std::sync::{Arc, Mutex};
use std::task::Poll;
use std::{future, mem};

/// An id, a key and a value as JSON.
pub type EventFields = (String, String, String);

/// Holds the events of the present command, so that the library takes them without a call into Python.
#[pyclass(frozen, module = "paxos._native")]
#[derive(Default)]
pub struct Emitter(pub Arc<Mutex<Vec<Emission>>>);

#[pyclass(frozen, module = "paxos._native")]
pub struct Events(Local<Arc<Subscription>>);

struct Subscription {
    replica: Shared,
    /// `None` until it is open, and after it is closed.
    events: Mutex<Option<paxos::Events>>,
}

#[pymethods]
impl Emitter {
    #[new]
    fn new() -> Emitter {
        Emitter::default()
    }

    fn emit(&self, key: &str, json: &str) {
        lock(&self.0).push(Emission { key: key.into(), json: json.into() });
    }

    fn take(&self) -> Vec<(String, String)> {
        mem::take(&mut *lock(&self.0))
            .into_iter()
            .map(|event| (event.key.into(), event.json.into()))
            .collect()
    }
}

#[pymethods]
impl Events {
    #[new]
    fn new(replica: &Replica) -> Result<Events, Fault> {
        Ok(Events(Local::new(Arc::new(Subscription { replica: replica.share()?, events: Mutex::default() }))))
    }

    fn open(&self, prefix: String, after: Option<&str>, oldest: bool) -> PyResult<Pending> {
        let invalid = |error: ParseEventIdError| PyValueError::new_err(error.to_string());
        let start = match after {
            Some(id) => EventStart::After(id.parse().map_err(invalid)?),
            None if oldest => EventStart::Oldest,
            None => EventStart::Now,
        };
        let own = Arc::clone(self.0.get()?);
        Ok(Pending::of(async move {
            let events = own.replica.events_async(&prefix, start).await;
            *lock(&own.events) = Some(events.map_err(|error| Fault::of(error, || own.replica.failure()))?);
            Ok(())
        }))
    }

    fn take(&self) -> Result<Option<EventFields>, Fault> {
        Ok(self.with(paxos::Events::try_receive_soon)?.as_ref().map(fields))
    }

    /// Is done when `take` has news. It takes nothing, so a cancelled wait loses no event.
    fn ready(&self) -> Result<Pending, Fault> {
        let own = Arc::clone(self.0.get()?);
        Ok(Pending::of(future::poll_fn(move |context| {
            let events = lock(&own.events);
            events.as_ref().map_or(Poll::Ready(()), |events| events.poll_ready(context.waker())).map(Ok)
        })))
    }

    fn bookmark(&self) -> Result<String, Fault> {
        Ok(self.with(|events| events.bookmark())?.to_string())
    }

    fn close(&self) {
        if let Ok(own) = self.0.get() {
            lock(&own.events).take();
        }
    }
}

impl Events {
    fn with<T>(&self, work: impl FnOnce(&mut paxos::Events) -> Result<T, Error>) -> Result<T, Fault> {
        let own = self.0.get()?;
        let result = work(lock(&own.events).as_mut().ok_or_else(Fault::closed)?);
        result.map_err(|error| Fault::of(error, || own.replica.failure()))
    }
}

pub fn fields(event: &Event) -> EventFields {
    (event.id().to_string(), event.key().into(), event.json().into())
}
