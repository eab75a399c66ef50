//! What the door of a release says of a call, in any language.

use super::reply::{MALFORMED, refuse};
use crate::embed::RequestId;
use paxos_replica::calls::Command;
pub use paxos_replica::door::Ruling;

/// What a release says of a call.
#[derive(Debug, Default, PartialEq)]
pub struct Judgement {
    /// The release also decodes the caller's own bytes, which the log takes if it has no ruling.
    pub is_validated: bool,
    /// What the log takes.
    pub ruling: Ruling<Vec<u8>>,
    /// What the log takes instead, or no bytes.
    pub exact: Vec<u8>,
    /// The door itself has failed, so a retry with the same request id must not get this refusal.
    pub is_transient: bool,
}

impl Judgement {
    /// The caller gets `Malformed` with this reason.
    pub fn refusal(reason: &str) -> Judgement {
        let mut reply = Vec::new();
        refuse(&mut reply, MALFORMED, reason);
        Judgement { ruling: Ruling::Refused(reply), ..Judgement::default() }
    }

    pub(crate) fn command<'a>(&'a self, id: Option<RequestId>, bytes: &'a [u8]) -> Command<'a> {
        let id = id.filter(|_| !self.is_transient);
        let ruling = self.ruling.map(Vec::as_slice);
        Command { id, bytes, is_validated: self.is_validated, ruling, exact: &self.exact }
    }
}
