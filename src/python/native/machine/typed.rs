//! The part of a state machine that only a typed service has. It calls a `paxos._typed._adapter.ServiceAdapter`.

use super::Machine;
use crate::events::Emitter;
use crate::lock;
use crate::shape;
use crate::state::StateCopy;
use crate::timers::Access;
use paxos::{DigestJob, DigestScope, Emission, Recorded, Shape, TypedMachine, Value};
use pyo3::prelude::*;
use std::sync::{Arc, Mutex};
use std::{io, mem};

/// The attributes of a service's adapter that the library uses without a call into Python.
pub struct ServiceParts {
    shape: Option<Arc<Shape>>,
    event_bytes: Option<usize>,
    emitted: Arc<Mutex<Vec<Emission>>>,
}

impl ServiceParts {
    pub fn of(adapter: &Bound<'_, PyAny>) -> PyResult<ServiceParts> {
        Ok(ServiceParts {
            shape: adapter.getattr("shape")?.extract::<Option<_>>()?.map(shape::parse).transpose()?,
            event_bytes: adapter.getattr("event_bytes")?.extract()?,
            emitted: Arc::clone(&adapter.getattr("emitter")?.cast::<Emitter>()?.get().0),
        })
    }
}

impl TypedMachine for Machine {
    fn shape(&self) -> Option<Arc<Shape>> {
        self.service.as_ref()?.shape.clone()
    }

    fn set_recorded_shape(&mut self, recorded: Recorded<'_>) -> Result<DigestScope, String> {
        let arguments = match recorded {
            Recorded::Nothing => (false, None),
            Recorded::Unknown => (true, None),
            Recorded::Shape(shape) => (true, Some(shape)),
        };
        let scheme = self.call_or_end(Access::Read, |adapter| {
            let scheme = adapter.call_method1("set_recorded_shape", arguments).and_then(|one| one.extract());
            Ok(scheme.map_err(|error| error.value(adapter.py()).to_string()))
        })?;
        Ok(DigestScope { scheme, new_fields: Vec::new() })
    }

    fn apply_judged(&mut self, command: &Value<'_>, reply: &mut Vec<u8>) {
        self.run(command, true, reply);
    }

    fn event_bytes_kept(&self) -> Option<usize> {
        self.service.as_ref()?.event_bytes
    }

    fn take_emitted(&mut self) -> Vec<Emission> {
        self.service.as_ref().map(|service| mem::take(&mut *lock(&service.emitted))).unwrap_or_default()
    }

    fn digest_job(&self) -> Option<DigestJob> {
        let start = |adapter: &Bound<'_, PyAny>| {
            Ok(match adapter.call_method0("start_digest") {
                Ok(copy) => copy.cast::<StateCopy>().ok().map(|copy| copy.get().digest_job()),
                Err(error) => {
                    let error = io::Error::other(error.to_string());
                    Some(Box::new(|| Err(error)) as DigestJob)
                }
            })
        };
        self.call(Access::Read, start)?
    }
}
