//! Submit: a client sends the next piece of its stream to the leader.

use super::{demand, fixed};
use crate::layout::body;
use crate::{Entry, Packet, Refusal};
use core::fmt;
use zerocopy::byteorder::big_endian::{U16, U64};

body! {
    KindInfo {
        name: "submit",
        senders: &[Role::Client],
        group: Some(Role::Proposer),
        flags: 0,
        names_log: false,
        topic: Topic::Submission,
    }
    /// Client → proposers: the next piece of its stream, which follows as bytes. Without bytes and
    /// ends, and with the number 0, the client asks which session of its id is the latest. The answer is an
    /// `AckRecord` that names the latest session. Its status is superseded, which means nothing bad
    /// here.
    pub struct Submit: 16 bytes, then BYTES {
        /// The client's session. Later sessions of a client have larger numbers. The number is the
        /// client's incarnation, or more if an earlier start had a clock that was ahead.
        pub session: U64 as Hex,
        /// The number of the entry in its session, from 0; 48 bits.
        pub number: [u8; 6] as Number,
        /// The values that end in the entry, as in the header of an entry in a batch.
        pub ends: U16,
    }
}

impl Submit {
    /// Of an entry in which no value ends.
    ///
    /// # Panics
    /// When `number` takes more than 48 bits.
    #[inline]
    pub fn new(session: u64, number: u64) -> Submit {
        assert!(number < 1 << 48);
        Submit { session: session.into(), number: crate::header::sequence_field(number), ends: 0.into() }
    }

    /// Decodes the 48 bits of the field `number`.
    #[inline]
    pub fn number(&self) -> u64 {
        crate::header::sequence(self.number)
    }

    /// What this client submits. `None`: it asks for the latest session of its id.
    #[inline]
    pub fn entry<'a>(&self, client: u16, piece: &'a [u8]) -> Option<Entry<'a>> {
        let (incarnation, ends) = (self.session.get(), self.ends.get());
        let entry = Entry { client, incarnation, number: self.number(), ends, piece };
        (!piece.is_empty() || ends != 0).then_some(entry)
    }

    #[inline]
    pub(crate) fn parse(bytes: &[u8]) -> Result<(&Submit, &[u8]), Refusal> {
        let (body, piece) = fixed::<Submit>(bytes, "submit")?;
        let is_sound = match body.entry(0, piece) {
            Some(entry) => entry.is_well_formed(),
            None => body.number() == 0,
        };
        demand(is_sound, "a submit without a well-formed entry")?;
        Ok((body, piece))
    }

    pub(crate) fn print(&self, f: &mut fmt::Formatter, _: &Packet, piece: &[u8]) -> fmt::Result {
        write!(f, " #{} {} B", self.number(), piece.len())
    }
}
