//! The shape of a typed service. The library has Python judge a command within the call that submits it.

use crate::gate::{self, Held};
use paxos::internal::{Judgement, ProgramCode, Ruling, Shape};
use pyo3::exceptions::PyTypeError;
use pyo3::prelude::*;
use pyo3::types::PyBytes;
use std::cell::Cell;
use std::sync::Arc;

thread_local! {
    /// What has interrupted a validation in this thread, such as the `KeyboardInterrupt` of Ctrl-C.
    static INTERRUPTION: Cell<Option<PyErr>> = const { Cell::new(None) };
}

/// `judge` is `Door.judge` in Python. With `only_respells` its sole work is to remove the space before
/// the offset of a time, so other calls skip it. Entering Python would slow them by several percent.
pub fn parse((text, judge, only_respells): (String, Bound<'_, PyAny>, bool)) -> PyResult<Arc<Shape>> {
    let judge = Held::new(judge);
    let door = move |command: &[u8]| {
        // JSON may also escape the sign.
        let is_loose = |part: &[u8]| matches!(part, [b'0'..=b'9', b' ', b'+' | b'-' | b'Z' | b'z' | b'\\']);
        if only_respells && !command.windows(3).any(is_loose) {
            return Judgement::default();
        }
        let _code = ProgramCode::enter(); // for a call over HTTP, this is the gateway's thread
        gate::attach(|py| {
            let answer = judge.bind(py).call1((PyBytes::new(py, command),));
            answer.and_then(|answer| judgement(&answer)).unwrap_or_else(|error| {
                let refusal = Judgement::refusal(&format!("the command could not be validated: {error}"));
                INTERRUPTION.set(Some(error));
                Judgement { is_transient: true, ..refusal }
            })
        })
    };
    Shape::parse(&text, door).map_err(PyTypeError::new_err)
}

/// Reads a `paxos._typed._door.Judgement`.
fn judgement(answer: &Bound<'_, PyAny>) -> PyResult<Judgement> {
    let (kind, result, is_validated, exact): (u8, Bound<'_, PyBytes>, bool, Bound<'_, PyBytes>) =
        answer.extract()?;
    let ruling = match kind {
        0 => Ruling::Open,
        1 => Ruling::Accepted,
        2 => Ruling::Normalized(result.as_bytes().into()),
        4 => Ruling::Completed(result.as_bytes().into()),
        _ => Ruling::Refused(result.as_bytes().into()),
    };
    Ok(Judgement { is_validated, ruling, exact: exact.as_bytes().into(), is_transient: false })
}

/// Raises the exception that the library could not pass on. Ask after each call that may validate.
pub fn check_interruption() -> PyResult<()> {
    INTERRUPTION.take().map_or(Ok(()), Err)
}
