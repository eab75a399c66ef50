//! Request: a learner asks the leader to propose a control entry.

use super::{demand, fixed};
use crate::layout::body;
use crate::{Batch, Packet, Refusal};
use core::fmt;
use zerocopy::byteorder::big_endian::U64;

body! {
    KindInfo {
        name: "request",
        senders: &[Role::Learner],
        group: Some(Role::Proposer),
        flags: 0,
        names_log: true,
        topic: Topic::Submission,
    }
    /// Learner → proposers, level 2: a control entry follows. The learner repeats the request until
    /// the log shows its effect. Requests need no session, so they pass while clients must wait.
    pub struct Request: 8 bytes, then ENTRIES {
        /// The sender has applied every instance below.
        pub applied_until: U64,
    }
}

impl Request {
    pub(crate) fn parse(bytes: &[u8]) -> Result<(&Request, Batch<'_>), Refusal> {
        let (body, tail) = fixed::<Request>(bytes, "request")?;
        let batch = Batch::parse(tail).ok_or(Refusal::Body("request"))?;
        demand(batch.control().is_some() || batch.members().is_some(), "a request without a control entry")?;
        Ok((body, batch))
    }

    pub(crate) fn print(&self, f: &mut fmt::Formatter, _: &Packet, batch: Batch) -> fmt::Result {
        write!(f, " applied<{}: {batch}", self.applied_until)
    }
}
