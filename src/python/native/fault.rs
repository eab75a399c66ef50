//! Turns the library's errors into the exceptions of `paxos._errors`.

use crate::{statics, value};
use paxos::{CallError, Error, Failure, Position};
use pyo3::prelude::*;

/// An error with all that is known about it. Any thread can make one, without the GIL.
#[derive(Clone)]
pub struct Fault {
    class: &'static str,
    sentence: String,
    /// A key of `paxos._errors.OUTCOMES`.
    outcome: Option<&'static str>,
    /// A key of `paxos._errors.KINDS`.
    kind: Option<String>,
    position: Option<Position>,
}

impl Fault {
    /// `failure` tells why the handle has ended, if it has.
    pub fn of(error: Error, failure: impl FnOnce() -> Option<Failure>) -> Fault {
        match failure() {
            Some(failure) if failure.clone().into_error() == error => failure.into(),
            _ => error.into(),
        }
    }

    pub fn of_call(error: CallError, failure: impl FnOnce() -> Option<Failure>) -> Fault {
        let outcome = match error {
            CallError::NotSubmitted(_) => "NotSubmitted",
            CallError::AppliedWithoutReply(_) => "Applied",
            CallError::Refused(_) => "Refused",
            _ => "Unknown",
        };
        Fault { outcome: Some(outcome), ..Fault::of(error.into_cause(), failure) }
    }

    pub fn ended(kind: &str, sentence: impl Into<String>) -> Fault {
        Fault { kind: Some(kind.into()), ..Error::Ended(sentence.into()).into() }
    }

    pub fn closed() -> Fault {
        Fault::ended("Closed", "it was closed")
    }

    pub fn forked() -> Fault {
        Fault::ended("Forked", "it belongs to the process that forked this one; open a new one here")
    }

    pub fn not_submitted(self) -> Fault {
        Fault { outcome: Some("NotSubmitted"), ..self }
    }

    /// Runs no Python code, which could give the GIL away outside the gate.
    pub fn exception<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyAny>> {
        let errors = statics::get(py).errors.bind(py);
        let exception = errors.getattr(self.class)?.call1((&self.sentence,))?;
        if let Some(outcome) = self.outcome {
            exception.setattr("outcome", errors.getattr("OUTCOMES")?.get_item(outcome)?)?;
        }
        if let Some(kind) = &self.kind {
            exception.setattr("kind", errors.getattr("KINDS")?.get_item(kind)?)?;
        }
        if let Some(position) = self.position {
            exception.setattr("position", value::position(py, position)?)?;
        }
        Ok(exception)
    }
}

impl From<Error> for Fault {
    fn from(error: Error) -> Fault {
        let class = match error {
            Error::TimedOut => "TimedOut",
            Error::TooLong => "TooLong",
            Error::Trimmed { .. } => "Trimmed",
            Error::Configuration(_) => "WrongConfiguration",
            Error::Reentrant => "Reentrant",
            Error::NotSaved(_) => "NotSaved",
            Error::Unsupported(_) => "Unsupported",
            Error::TooOld => "TooOld",
            Error::IdReused => "IdReused",
            Error::EventsLost => "EventsLost",
            Error::Overloaded => "Overloaded",
            Error::Failed(_) => "Failed",
            _ => "Ended",
        };
        Fault { class, sentence: error.to_string(), outcome: None, kind: None, position: None }
    }
}

impl From<Failure> for Fault {
    fn from(failure: Failure) -> Fault {
        Fault {
            sentence: failure.to_string(),
            kind: Some(format!("{:?}", failure.kind())),
            position: failure.position(),
            ..failure.into_error().into()
        }
    }
}

impl From<Fault> for PyErr {
    fn from(fault: Fault) -> PyErr {
        // The caller holds the GIL, so it must not sleep at the gate.
        Python::attach(|py| fault.exception(py).map_or_else(|error| error, PyErr::from_value))
    }
}
