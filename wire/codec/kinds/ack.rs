//! Ack: the leader tells clients which entries are decided or have arrived, and how much more they
//! may send.

use super::{demand, fixed, records};
use crate::header::sequence;
use crate::layout::{body, record};
use crate::{BallotField, Packet, Refusal};
use core::fmt;
use zerocopy::byteorder::big_endian::{U16, U32, U64};

/// How many entries after the first missing one an [`AckRecord`] can acknowledge.
pub const BEYOND_BITS: usize = 256;

body! {
    KindInfo {
        name: "ack",
        senders: &[Role::Proposer],
        group: Some(Role::Client),
        flags: flags::LEADING,
        names_log: false,
        topic: Topic::Acknowledgement,
    }
    /// Leader → clients: which entries are decided, which have arrived, and how much more a client
    /// may send, in an [`AckRecord`] per session. An ack without records announces the leader.
    /// Without the LEADING flag and without records, a proposer that wants to lead explains why it
    /// does not lead yet.
    pub struct Ack: 20 bytes, then ACKS {
        /// The ballot that the sender leads.
        pub ballot: BallotField,
        /// Bit i is set if the sender recently heard the acceptor that is i-th in the
        /// configuration.
        pub heard: U16 as Bits,
        /// Bit i is set if that acceptor was heard but has no memory yet, so that it cannot vote.
        pub blank: U16 as Bits,
    }
}

/// The state of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum SessionStatus {
    /// The leader serves it.
    Open = 0,
    /// A later session of the same client has replaced it. Nothing more of it will be delivered.
    Superseded = 1,
    /// It broke a limit (a value of more than 1 MiB). Nothing more of it will be delivered.
    Ended = 2,
}

impl SessionStatus {
    #[doc(hidden)]
    pub const ALL: [SessionStatus; 3] =
        [SessionStatus::Open, SessionStatus::Superseded, SessionStatus::Ended];

    #[doc(hidden)]
    pub const fn name(self) -> &'static str {
        match self {
            SessionStatus::Open => "open",
            SessionStatus::Superseded => "superseded",
            SessionStatus::Ended => "ended",
        }
    }
}

record! {
    /// What the leader says about one session.
    pub struct AckRecord: 78 bytes {
        /// The id of the client.
        pub client: U16,
        /// A [`SessionStatus`].
        pub status: u8 as Status,
        /// Zero.
        pub reserved: u8 as Zero,
        /// How many bytes may be on their way to the leader, as the kernel counts them. With 0 the client
        /// should pause while it has undecided entries.
        pub credit: U32,
        /// The number of the session. If the session is superseded, the number of its successor.
        pub incarnation: U64 as Hex,
        /// Every entry below is decided.
        pub decided_until: U64,
        /// How many values of the client's earlier sessions are in the order. 0 until an entry of this
        /// session is decided, because that is what ends the earlier ones.
        pub former_values: U64,
        /// The leader has every entry below, but not the entry `received_until` itself.
        pub received_until: U64,
        /// One past the sequence number of the latest packet of this session that brought an entry,
        /// 48 bits; 0 if there was none. Entries that the client sent earlier and that have not
        /// arrived were lost (RFC 9002 §6.1.1).
        pub heard_until: [u8; 6] as Number,
        /// Bit i (bit i % 8 of byte i / 8) is set if entry `received_until + 1 + i` has arrived,
        /// too. For a superseded session, byte 0 is 1 if the log takes input digests, and bytes 8 to 15 are
        /// the client's latest one.
        pub beyond: [u8; BEYOND_BITS / 8] as Set,
    }
}

impl AckRecord {
    /// Never `None` in a packet that [`crate::Packet::parse`] accepted.
    pub fn status(&self) -> Option<SessionStatus> {
        SessionStatus::ALL.into_iter().find(|s| *s as u8 == self.status)
    }

    /// How far the leader has heard this session: see the field.
    pub fn heard_until(&self) -> u64 {
        sequence(self.heard_until)
    }

    /// Whether the leader has this entry.
    #[inline]
    pub fn has(&self, number: u64) -> bool {
        let received = self.received_until.get();
        number < received
            || number.checked_sub(received + 1).is_some_and(|bit| {
                bit < BEYOND_BITS as u64 && self.beyond[bit as usize / 8] & 1 << (bit % 8) != 0
            })
    }

    /// The highest entry that the leader has, plus one.
    #[inline]
    pub fn top(&self) -> u64 {
        let received = self.received_until.get();
        if self.beyond == [0; BEYOND_BITS / 8] {
            return received;
        }
        let last = self.beyond.iter().rposition(|byte| *byte != 0);
        last.map_or(received, |at| {
            received + 1 + at as u64 * 8 + (8 - self.beyond[at].leading_zeros() as u64)
        })
    }
}

impl Ack {
    pub(crate) fn parse(bytes: &[u8]) -> Result<(&Ack, &[AckRecord]), Refusal> {
        let (body, tail) = fixed::<Ack>(bytes, "ack")?;
        let acks = records::<AckRecord>(tail, "ack")?;
        demand(body.blank.get() & !body.heard.get() == 0, "an acceptor that is blank and not heard")?;
        for ack in acks {
            demand(ack.status().is_some(), "an unknown session status")?;
            demand(ack.reserved == 0, "reserved bits of an ack")?;
            let (decided, received) = (ack.decided_until.get(), ack.received_until.get());
            demand(decided <= received && received < 1 << 48, "an ack of more than has come")?;
        }
        Ok((body, acks))
    }

    pub(crate) fn print(&self, f: &mut fmt::Formatter, _: &Packet, acks: &[AckRecord]) -> fmt::Result {
        write!(f, " {} heard {:b}", self.ballot.get(), self.heard)?;
        if self.blank.get() != 0 {
            write!(f, " blank {:b}", self.blank)?;
        }
        for (at, ack) in acks.iter().enumerate() {
            let comma = if at == 0 { "" } else { "," };
            write!(f, "{comma} C{}", ack.client)?;
            if let Some(status @ (SessionStatus::Superseded | SessionStatus::Ended)) = ack.status() {
                write!(f, " {}", status.name())?;
            }
            write!(f, " decided<{} received<{}", ack.decided_until, ack.received_until)?;
            let beyond: u32 = ack.beyond.iter().map(|byte| byte.count_ones()).sum();
            if beyond > 0 && ack.status() != Some(SessionStatus::Superseded) {
                write!(f, "+{beyond}")?;
            }
            write!(f, " heard<{} credit {}", ack.heard_until(), ack.credit)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zerocopy::FromZeros;

    #[test]
    fn an_ack_tells_what_came_beyond_the_first_gap() {
        let mut ack = AckRecord::new_zeroed();
        ack.received_until = 10.into();
        assert_eq!(ack.top(), 10);
        ack.beyond[0] = 0b0000_0101;
        ack.beyond[31] = 0x80;
        assert!(ack.has(9) && !ack.has(10) && ack.has(11) && !ack.has(12) && ack.has(13));
        assert!(ack.has(10 + 256) && !ack.has(10 + 255) && !ack.has(10 + 257) && !ack.has(u64::MAX));
        assert_eq!(ack.top(), 10 + 257);
    }
}
