//! Relay: in a network without multicast the leader asks others to pass its proposals on.

use super::{Listener, demand, fixed, listeners};
use crate::layout::body;
use crate::{Packet, Refusal};
use core::fmt;
use zerocopy::byteorder::big_endian::U32;

body! {
    KindInfo {
        name: "relay",
        senders: &[Role::Proposer, Role::Acceptor, Role::Learner],
        group: None,
        flags: flags::ASK,
        names_log: false,
        topic: Topic::Liveness,
    }
    /// Leader → a process that it sends proposals to: pass them on to these processes, for a moment. The
    /// answer names the same arrangement and no processes. While all answer, the leader sends only one or
    /// two copies of each proposal itself.
    pub struct Relay: 8 bytes, then LISTENERS {
        /// Tells the questions of the leader apart.
        pub arrangement: U32,
        /// Zero.
        pub reserved: U32 as Zero,
    }
}

impl Relay {
    pub(crate) fn parse(bytes: &[u8]) -> Result<(&Relay, &[Listener]), Refusal> {
        let (body, tail) = fixed::<Relay>(bytes, "relay")?;
        demand(body.reserved.get() == 0, "reserved bits of a relay")?;
        Ok((body, listeners(tail, "relay")?))
    }

    pub(crate) fn print(&self, f: &mut fmt::Formatter, _: &Packet, to: &[Listener]) -> fmt::Result {
        write!(f, " #{}", self.arrangement)?;
        to.iter().try_for_each(|one| write!(f, " {one}"))
    }
}
