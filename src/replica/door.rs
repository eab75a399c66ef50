//! A call is judged once, at the door (invariant 32).
//!
//! The *door* is the caller's own replica. It runs the program's validators before the command is
//! queued, and gives a [`Ruling`]. The log takes the result with a [`DoorMark`], and no replica
//! judges that command again. It prefers the call's [exact form](Command::exact) to the ruling.

use super::calls::Command;
use super::envelope::{DoorMark, OVERHEAD_MAX, Validation};
use super::service::Contract;
use crate::limits::VALUE_MAX;
use alloc::borrow::Cow;
use alloc::vec::Vec;

/// What the door has made of a call. `T` holds bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Ruling<T> {
    /// Each replica judges the command, as it does that of a plain client.
    #[default]
    Open,
    Accepted,
    /// The validators have changed the command to this one, or defaults were drawn for it.
    Normalized(T),
    /// Each replica validates this command, which has the defaults that the door has drawn.
    Completed(T),
    /// The caller gets this reply.
    Refused(T),
}

/// What the log takes for a call.
pub struct Passage<'a> {
    pub command: Cow<'a, [u8]>,
    pub validation: Option<Validation>,
}

impl<T> Ruling<T> {
    #[inline]
    pub fn map<'a, U>(&'a self, convert: impl FnOnce(&'a T) -> U) -> Ruling<U> {
        match self {
            Ruling::Open => Ruling::Open,
            Ruling::Accepted => Ruling::Accepted,
            Ruling::Normalized(command) => Ruling::Normalized(convert(command)),
            Ruling::Completed(command) => Ruling::Completed(convert(command)),
            Ruling::Refused(reply) => Ruling::Refused(convert(reply)),
        }
    }
}

/// Prepares a call for the log, or returns the reply that refuses it. `mark` is that of this
/// release, if its commands need one.
#[inline]
pub fn pass<'a>(
    contract: Option<&Contract>,
    mark: Option<Validation>,
    call: Command<'a>,
) -> Result<Passage<'a>, Vec<u8>> {
    if let Some((contract, mark)) = contract.zip(mark)
        && let Some(passage) = pass_judged(contract, mark, call)?
    {
        return Ok(passage);
    }
    let command = match (call.ruling, contract) {
        (Ruling::Refused(reply), _) => return Err(reply.into()),
        (_, Some(contract)) => contract.admit(call.bytes)?,
        (_, None) => call.bytes.into(),
    };
    let mark = mark.filter(|_| call.is_validated && has_room(&command));
    Ok(Passage { command, validation: mark.map(|mark| Validation { door: None, ..mark }) })
}

/// Returns `None` if the log does not take the ruling.
fn pass_judged<'a>(
    contract: &Contract,
    mark: Validation,
    call: Command<'a>,
) -> Result<Option<Passage<'a>>, Vec<u8>> {
    let ruling = if call.exact.is_empty() { call.ruling } else { Ruling::Normalized(call.exact) };
    let (command, is_refusal) = match ruling {
        Ruling::Accepted => (contract.admit(call.bytes)?, false),
        Ruling::Normalized(command) => (contract.admit(command)?, false),
        Ruling::Completed(command) => {
            let (command, validation) = (contract.admit(command)?, Some(Validation { door: None, ..mark }));
            return Ok(has_room(&command).then_some(Passage { command, validation }));
        }
        // An earlier try may have passed another door, and only the order knows its reply.
        Ruling::Refused(reply) if call.id.is_some() => (reply.into(), true),
        Ruling::Refused(_) | Ruling::Open => return Ok(None),
    };
    // Each try may draw other defaults, so a retry is recognized by what its caller has sent.
    let is_rewritten = call.id.is_some() && ruling != Ruling::Accepted;
    let identity = contract
        .active
        .as_ref()
        .filter(|_| is_rewritten)
        .map(|active| active.rules.identify(&contract.admit(call.bytes).unwrap_or(call.bytes.into())));
    let validation = Some(Validation { door: Some(DoorMark { is_refusal, identity }), ..mark });
    Ok(has_room(&command).then_some(Passage { command, validation }))
}

fn has_room(command: &[u8]) -> bool {
    command.len() + OVERHEAD_MAX <= VALUE_MAX
}
