//! Catch-up: a process asks for decided instances that it lacks. The leader may pass the request on
//! to an acceptor.

use super::{demand, fixed, records};
use crate::address::{AddressField, address_field, address_of};
use crate::layout::body;
use crate::ranges::{ascend, print};
use crate::{BallotField, Packet, RangeRecord, Refusal, Role};
use core::fmt;
use core::net::{IpAddr, Ipv4Addr, SocketAddr};
use zerocopy::byteorder::big_endian::{U16, U64};

body! {
    KindInfo {
        name: "catch-up",
        senders: &[Role::Proposer, Role::Acceptor, Role::Learner],
        group: Some(Role::Proposer),
        flags: 0,
        names_log: false,
        topic: Topic::Repair,
    }
    /// Acceptor or follower → proposers, or learner → learners: the sender lacks the instances in
    /// the ranges that follow (RFC 5401 §2). Proposers listen to both groups.
    pub struct CatchUp: 8 bytes, then RANGES {
        /// The sender has every instance below.
        pub have_until: U64,
    }
}

body! {
    KindInfo {
        name: "fetch",
        senders: &[Role::Proposer],
        group: None,
        flags: 0,
        names_log: true,
        topic: Topic::Repair,
    }
    /// Proposer → one acceptor: send the instances in the ranges that follow to `address:port`, as
    /// [`crate::Repair`]s.
    pub struct Fetch: 36 bytes, then RANGES {
        /// With a ballot: send what was accepted, decided or not, if the acceptor has promised this
        /// ballot. Without one: send only what is known to be decided.
        pub ballot: BallotField,
        /// Where to send them.
        pub address: AddressField as Address,
        /// Never 0.
        pub port: U16,
        /// Zero.
        pub reserved: U16 as Zero,
    }
}

impl CatchUp {
    pub(crate) fn parse(bytes: &[u8]) -> Result<(&CatchUp, &[RangeRecord]), Refusal> {
        let (body, tail) = fixed::<CatchUp>(bytes, "catch-up")?;
        let ranges = records::<RangeRecord>(tail, "catch-up")?;
        demand(ascend(ranges) && !ranges.is_empty(), "ranges that do not ascend")?;
        Ok((body, ranges))
    }

    /// Whether a learner asks only for instances that it has delivered. It does so after an election, to
    /// compare them with the new leader's. An acceptor that asks for such instances has lost them.
    #[doc(hidden)]
    pub fn is_comparison(&self, sender: Role, ranges: &[RangeRecord]) -> bool {
        sender == Role::Learner && RangeRecord::all(ranges).all(|range| range.until <= self.have_until.get())
    }

    pub(crate) fn print(
        &self,
        f: &mut fmt::Formatter,
        packet: &Packet,
        ranges: &[RangeRecord],
    ) -> fmt::Result {
        let verb = if self.is_comparison(packet.sender.role, ranges) { "compares" } else { "missing" };
        write!(f, " have<{} {verb} ", self.have_until)?;
        print(f, ranges)
    }
}

impl Fetch {
    /// `to` is where the acceptor sends the instances. It need not be the sender of this request.
    pub fn new(ballot: crate::Ballot, to: SocketAddr) -> Fetch {
        let (address, port) = (address_field(to.ip()), to.port().into());
        Fetch { ballot: ballot.into(), address, port, reserved: 0.into() }
    }

    /// Where the acceptor sends the instances: the address of one process, never a group.
    pub fn to(&self) -> SocketAddr {
        SocketAddr::new(address_of(self.address), self.port.get())
    }

    pub(crate) fn parse(bytes: &[u8]) -> Result<(&Fetch, &[RangeRecord]), Refusal> {
        let (body, tail) = fixed::<Fetch>(bytes, "fetch")?;
        let ranges = records::<RangeRecord>(tail, "fetch")?;
        demand(ascend(ranges) && !ranges.is_empty(), "ranges that do not ascend")?;
        demand(body.reserved.get() == 0, "reserved bits of a fetch")?;
        let ip = address_of(body.address);
        demand(body.port.get() != 0, "an answer to port 0")?;
        let is_group = ip.is_multicast() || ip == IpAddr::V4(Ipv4Addr::BROADCAST);
        demand(!is_group && !ip.is_unspecified(), "an answer to a group")?;
        Ok((body, ranges))
    }

    pub(crate) fn print(&self, f: &mut fmt::Formatter, _: &Packet, ranges: &[RangeRecord]) -> fmt::Result {
        if !self.ballot.get().is_zero() {
            write!(f, " {}", self.ballot.get())?;
        }
        write!(f, " ")?;
        print(f, ranges)?;
        write!(f, " for {}", self.to())
    }
}
