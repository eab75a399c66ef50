//! Hello: a process announces itself to its own group, so that two processes with one id notice
//! each other.

use super::{demand, fixed};
use crate::layout::body;
use crate::{Packet, ProcessId, Refusal, Role, level};
use core::fmt;
use zerocopy::byteorder::big_endian::U64;

body! {
    KindInfo {
        name: "hello",
        senders: &Role::ALL,
        group: None,
        flags: flags::ASK,
        names_log: false,
        topic: Topic::Liveness,
    }
    /// A server or a replica sends it to the group of its own role, at its start and with every
    /// heartbeat. Clients and learners send it to the servers, and rarely to their own group. A
    /// process that hears a later start under its own id answers and names that start. The later
    /// process then ends. The answer must name it, because a delayed packet of a dead predecessor
    /// must not end its successor.
    ///
    /// With the flag ASK, a hello to the acceptors' group asks for their votes at once. A learner
    /// that sends ASK to the proposers asks the leader for the watermark. An observer that greets
    /// with ASK asks for the receiver's status, which goes to the proposers' group from level 7 on.
    ///
    /// With the flag ASK and a number it asks one process whether it runs now. That process sends
    /// the number back without the flag. A recording cannot, so the answer proves that its sender
    /// is alive. The question may be padded, the answer never is.
    pub struct Hello: 8 bytes, then PADDING {
        /// The incarnation of the later start that this packet answers; the sender's own
        /// incarnation if the sender is about to end; the number of a question (role, id, 39 random
        /// bits, and 1 to be answered through the group); or, below 16, the highest protocol level of
        /// the sender. Level 1 is written as 0, and programs of that level ignore the others. From level 3
        /// on, the byte above the level holds the traits of a client or learner.
        pub answered: U64 as Hex,
    }
}

/// What the number in a [`Hello`] says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HelloMeaning {
    /// The sender says that it is there.
    Greeting {
        /// The highest protocol level that it supports.
        level: u8,
        /// Its [`traits`].
        traits: u8,
    },
    /// With the flag ASK it asks a process whether it runs now. Without the flag it is the answer.
    Question {
        /// The role of the process that is asked.
        role: Role,
        /// The id of that process.
        id: u16,
    },
    /// It answers a later start of the sender's id. If it names the sender's own start, the sender
    /// [ends](Hello::ends).
    Start {
        /// The start that it names.
        incarnation: u64,
    },
}

/// A greeting can name the protocol levels below this one.
const LEVELS: u8 = 16;

/// What a client or learner says about itself in a greeting. Programs below level 3 take such a
/// greeting for a sign of life without a level.
pub mod traits {
    /// It needs no other client or learner, unlike a replica or a backup.
    pub const PLAIN: u8 = 1;
    /// It greets rarely, and needs few heartbeats.
    pub const QUIET: u8 = 2;
    /// Nobody should wait for it.
    pub const PASSIVE: u8 = 4;
    /// It has drawn its id, and draws another one if that is taken.
    pub const AUTO: u8 = 8;
}

impl Hello {
    pub(crate) fn parse(bytes: &[u8]) -> Result<(&Hello, &[u8]), Refusal> {
        let (hello, padding) = fixed::<Hello>(bytes, "hello")?;
        demand(padding.is_empty() || hello.asked().is_some(), "a padded hello that asks nobody")?;
        Ok((hello, padding))
    }

    /// The plain hello of a process that supports protocol levels up to this one.
    pub fn greeting(level: u8) -> Hello {
        Hello { answered: if level == level::stored::BASE { 0 } else { u64::from(level) }.into() }
    }

    /// The greeting of a client or learner with these [`traits`], if its level has any.
    pub fn with_traits(level: u8, traits: u8) -> Hello {
        match level < level::stored::MEMBERS {
            true => Hello::greeting(level),
            false => Hello { answered: u64::from(u16::from_be_bytes([traits, level])).into() },
        }
    }

    /// Decodes the number.
    #[inline]
    pub fn meaning(&self) -> HelloMeaning {
        let number = self.answered.get();
        if let Ok([traits, level]) = u16::try_from(number).map(u16::to_be_bytes)
            && level < LEVELS
            && (traits == 0 || level >= level::stored::MEMBERS)
        {
            return HelloMeaning::Greeting { level: level.max(level::stored::BASE), traits };
        }
        match Role::from_wire((number >> 56) as u8) {
            Some(role) => HelloMeaning::Question { role, id: (number >> 40) as u16 },
            None => HelloMeaning::Start { incarnation: number },
        }
    }

    /// The highest protocol level of the sender, if this is a [greeting](Hello::greeting).
    pub fn level(&self) -> Option<u8> {
        if let HelloMeaning::Greeting { level, .. } = self.meaning() { Some(level) } else { None }
    }

    /// The [`traits`] in a greeting.
    pub fn traits(&self) -> u8 {
        if let HelloMeaning::Greeting { traits, .. } = self.meaning() { traits } else { 0 }
    }

    /// The last packet of a process, so that nobody waits for it any more.
    pub fn farewell(sender: ProcessId) -> Hello {
        Hello { answered: sender.incarnation.into() }
    }

    /// Whether the sender says that it ends.
    pub fn ends(&self, sender: ProcessId) -> bool {
        self.answered.get() == sender.incarnation && sender.incarnation != 0
    }

    /// Asks the process with this role and id whether it runs now. The answer comes to the sender's
    /// address, or `through_group` to the group of the sender's role.
    pub fn question(role: Role, id: u16, random: u64, through_group: bool) -> Hello {
        let number = random << 25 >> 24 | u64::from(through_group);
        Hello { answered: ((role as u64) << 56 | u64::from(id) << 40 | number).into() }
    }

    /// Which process a question asks, and its answer speaks of. None: this is neither, but names a
    /// start.
    pub fn asked(&self) -> Option<(Role, u16)> {
        if let HelloMeaning::Question { role, id } = self.meaning() { Some((role, id)) } else { None }
    }

    /// Whether this packet asks its receiver for a status.
    #[inline]
    pub fn asks_for_status(packet: &Packet<'_>) -> bool {
        packet.sender.role == Role::Observer
            && packet.has(crate::flags::ASK)
            && matches!(packet.body, crate::Body::Hello(hello, _) if hello.level().is_some())
    }

    /// Whether the answer to this question goes to the group of whoever asks.
    pub fn wants_group(&self) -> bool {
        self.answered.get() & 1 != 0
    }

    pub(crate) fn print(
        &self,
        f: &mut fmt::Formatter<'_>,
        packet: &Packet<'_>,
        padding: &[u8],
    ) -> fmt::Result {
        let sender = packet.sender;
        match self.meaning() {
            _ if self.answered == 0 => {}
            _ if self.ends(sender) => f.write_str(" for the last time")?,
            HelloMeaning::Greeting { level, traits: 0 } => write!(f, " level {level}")?,
            HelloMeaning::Greeting { level, traits } => write!(f, " level {level} traits {traits:b}")?,
            HelloMeaning::Question { role, id } if (role, id) == (sender.role, sender.id) => {
                f.write_str(", which runs now")?
            }
            HelloMeaning::Question { role, id } => write!(f, " to {role} {id}: does it run now?")?,
            HelloMeaning::Start { incarnation } => {
                write!(f, " to the start {incarnation:016x} of the same id")?
            }
        }
        if !padding.is_empty() {
            write!(f, " ({} B of padding)", padding.len())?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use zerocopy::IntoBytes;

    #[test]
    fn each_hello_means_what_it_was_made_for() {
        let greeting = |level, traits| HelloMeaning::Greeting { level, traits };
        assert_eq!(Hello::greeting(level::stored::BASE).meaning(), greeting(level::stored::BASE, 0));
        assert_eq!(Hello::with_traits(2, traits::QUIET).meaning(), greeting(2, 0));
        assert_eq!(Hello::with_traits(3, traits::QUIET).meaning(), greeting(3, traits::QUIET));
        let (role, id, incarnation) = (Role::Client, 7, 1_780_000_000_000 << 22);
        assert_eq!(Hello::question(role, id, 5, true).meaning(), HelloMeaning::Question { role, id });
        let farewell = Hello::farewell(ProcessId { role, id, incarnation });
        assert_eq!(farewell.meaning(), HelloMeaning::Start { incarnation });
    }

    #[test]
    fn only_a_question_is_padded() {
        let padded = |hello: Hello| {
            Hello::parse(&[hello.as_bytes(), &[0; 9]].concat()).map(|(_, padding)| padding.len())
        };
        assert_eq!(padded(Hello::question(Role::Acceptor, 1, 7, false)), Ok(9));
        assert!(padded(Hello { answered: 0.into() }).is_err());
    }

    #[test]
    fn a_question_names_whom_it_asks_and_no_start_of_today_looks_like_one() {
        for through_group in [false, true] {
            let question = Hello::question(Role::Learner, 65_535, u64::MAX, through_group);
            assert_eq!(question.asked(), Some((Role::Learner, 65_535)));
            assert_eq!(question.wants_group(), through_group);
        }
        let numbers =
            [1, 2, 1 << 39].map(|random| Hello::question(Role::Proposer, 1, random, false).answered.get());
        assert!(
            numbers[0] != numbers[1]
                && numbers[2] == Hello::question(Role::Proposer, 1, 0, false).answered.get()
        );
        let in_2026 = 1_780_000_000_000 << 22;
        assert_eq!(Hello { answered: in_2026.into() }.asked(), None);
    }
}
