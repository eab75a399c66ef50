//! The calls of `call_many`, whose outcome is a list.

use super::Shared;
use crate::fault::Fault;
use crate::lock;
use crate::pending::{Operation, Outcome, Pending};
use paxos::{PendingCalls, Replies};
use pyo3::prelude::*;
use pyo3::types::PyBytes;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};
use std::time::Duration;

/// It is filled when its [`Pending`] is done or withdrawn.
#[pyclass(frozen, module = "paxos._native")]
pub struct Results {
    replies: Arc<Mutex<Replies>>,
    replica: Shared,
}

struct Calls {
    calls: PendingCalls,
    replies: Arc<Mutex<Replies>>,
}

pub fn start(replica: Shared, commands: &[Bound<'_, PyBytes>]) -> (Pending, Results) {
    let calls = replica.call_many_async(commands.iter().map(|command| command.as_bytes()));
    let replies = Arc::default();
    (Pending::new(Calls { calls, replies: Arc::clone(&replies) }), Results { replies, replica })
}

#[pymethods]
impl Results {
    /// Returns the reply or the exception of each command, and whether all are replies.
    fn take<'py>(&self, py: Python<'py>) -> PyResult<(Vec<Bound<'py, PyAny>>, bool)> {
        let replies = std::mem::take(&mut *lock(&self.replies));
        let results = replies.iter().map(|reply| match reply {
            Ok(reply) => Ok(PyBytes::new(py, reply).into_any()),
            Err(error) => Fault::of_call(error, || self.replica.failure()).exception(py),
        });
        Ok((results.collect::<PyResult<_>>()?, replies.iter().all(|reply| reply.is_ok())))
    }
}

impl Operation for Calls {
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<Outcome> {
        Pin::new(&mut self.calls).poll(context).map(|replies| {
            *lock(&self.replies) = replies;
            Ok(Vec::new())
        })
    }

    fn withdraw(self: Box<Self>) -> Outcome {
        let replies = self.calls.wait(Duration::ZERO);
        *lock(&self.replies) = replies;
        Ok(Vec::new())
    }
}
