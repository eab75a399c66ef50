//! Black holes: a process names the paths that carry its short packets, but not its long ones.

use super::fixed;
use super::roster::listeners;
use crate::layout::body;
use crate::{Listener, Packet, Refusal};
use core::fmt;
use zerocopy::byteorder::big_endian::U16;

body! {
    KindInfo {
        name: "holes",
        senders: &Role::GROUPS,
        group: Some(Role::Proposer),
        flags: 0,
        names_log: false,
        topic: Topic::Liveness,
    }
    /// Any process → watchers with each status, but only while some servers answer its short questions and
    /// none of its long ones: these servers. Releases below level 6 refuse it, which does no harm.
    pub struct BlackHoles: 2 bytes, then LISTENERS {
        /// Bytes of the long questions, without the IP and UDP headers.
        pub probe_bytes: U16,
    }
}

impl BlackHoles {
    pub(crate) fn parse(bytes: &[u8]) -> Result<(&BlackHoles, &[Listener]), Refusal> {
        let (body, tail) = fixed::<BlackHoles>(bytes, "holes")?;
        Ok((body, listeners(tail, "holes")?))
    }

    pub(crate) fn print(&self, f: &mut fmt::Formatter, _: &Packet, servers: &[Listener]) -> fmt::Result {
        write!(f, " for {} B:", self.probe_bytes)?;
        servers.iter().try_for_each(|one| write!(f, " {one}"))
    }
}
