//! Admission: the leader tells a client or learner whether it may use its id.

use super::demand;
use crate::address::{AddressField, address_field, address_of};
use crate::extensions::extended;
use crate::layout::body;
use crate::{Packet, ProcessId, Refusal};
use core::fmt;
use core::net::SocketAddr;
use zerocopy::byteorder::big_endian::{U16, U64};

body! {
    KindInfo {
        name: "admission",
        senders: &[Role::Proposer],
        group: None,
        flags: 0,
        names_log: false,
        topic: Topic::Liveness,
    }
    /// Leader → a client or learner that has greeted it with level 3 or higher.
    pub struct Admission: 30 bytes, then EXTENSIONS {
        /// The start that has greeted.
        pub incarnation: U64 as Hex,
        /// 0: it is admitted. 1: the leader still asks the holder of its id whether that one runs.
        /// 2: the id is taken. 3: the cluster is full.
        pub verdict: u8,
        /// Bit 0: there are too many clients and learners to greet each other. Bit 1: a proposer or
        /// acceptor is below level 3, and needs a greeting with every heartbeat. Bit 2: flow control
        /// has no room for this learner, so it need not report. Bit 3: the receiver is a replica, and no
        /// other one runs.
        pub terms: u8 as Bits,
        /// How many clients and learners the cluster serves at most.
        pub limit: U16,
        /// The address of the holder of the id, or else that of the receiver.
        pub address: AddressField as Address,
        /// The port at that address.
        pub port: U16,
    }
}

/// What an [`Admission`] says about the id of its receiver.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum IdVerdict {
    /// The receiver holds it.
    Granted = 0,
    /// Another start holds it, and may have died.
    Pending = 1,
    /// Another start holds it.
    Taken = 2,
    /// The cluster has room for no further id.
    Full = 3,
}

impl IdVerdict {
    const ALL: [IdVerdict; 4] = [IdVerdict::Granted, IdVerdict::Pending, IdVerdict::Taken, IdVerdict::Full];

    /// In lower case, as it is printed.
    pub const fn name(self) -> &'static str {
        ["granted", "pending", "taken", "full"][self as usize]
    }
}

impl crate::Extensible for Admission {}

impl Admission {
    /// The bits of [`Admission::terms`] that are in use, in the order in which that field lists them.
    pub const CROWDED: u8 = 1;
    /// See [`Admission::CROWDED`].
    pub const UNWATCHED: u8 = 4;
    /// See [`Admission::CROWDED`].
    pub const ALONE: u8 = 8;

    /// Without terms.
    pub fn new(guest: ProcessId, verdict: IdVerdict, holder: SocketAddr, limit: u16) -> Admission {
        Admission {
            incarnation: guest.incarnation.into(),
            verdict: verdict as u8,
            terms: 0,
            limit: limit.into(),
            address: address_field(holder.ip()),
            port: holder.port().into(),
        }
    }

    /// Never `None` in a packet that [`Packet::parse`] accepted.
    pub fn verdict(&self) -> Option<IdVerdict> {
        IdVerdict::ALL.get(usize::from(self.verdict)).copied()
    }

    /// Where the holder of the id is.
    pub fn holder(&self) -> SocketAddr {
        SocketAddr::new(address_of(self.address), self.port.get())
    }

    pub(crate) fn parse(bytes: &[u8]) -> Result<(&Admission, &[u8]), Refusal> {
        let (body, extensions) = extended::<Admission>(bytes, "admission")?;
        demand(body.verdict().is_some(), "an unknown verdict")?;
        demand(!body.holder().ip().is_multicast(), "a group that holds an id")?;
        Ok((body, extensions))
    }

    pub(crate) fn print(&self, f: &mut fmt::Formatter, _: &Packet, _: &[u8]) -> fmt::Result {
        let verdict = self.verdict().ok_or(fmt::Error)?.name();
        write!(
            f,
            " {verdict} for {:016x}, held at {} terms {:b}",
            self.incarnation,
            self.holder(),
            self.terms
        )
    }
}
