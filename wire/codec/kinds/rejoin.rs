//! Rejoin: how an acceptor without memory becomes one that may vote.
//!
//! An acceptor answers from a *life*: a memory without a gap. An acceptor that starts without its
//! memory (a volatile start, a lost or damaged disk) begins a new life. First it finds out which
//! acceptors remember. If there are enough, it asks them to record its new life, which ends the
//! former one, and to promise it a ballot. If no acceptor remembers anything, several acceptors
//! found a new log together.

use super::Life;
use super::phase1::print_lives;
use super::{alone, demand, fixed, records};
use crate::layout::{body, record};
use crate::{Ballot, BallotField, LIVES_MAX, Packet, Refusal};
use core::fmt;
use zerocopy::byteorder::big_endian::{U16, U32, U64};

body! {
    KindInfo {
        name: "join",
        senders: &[Role::Acceptor],
        group: Some(Role::Acceptor),
        flags: flags::ASK | flags::DURABLE,
        names_log: false,
        topic: Topic::Membership,
    }
    /// An acceptor without memory → acceptors, repeatedly until it is a member. With the flag ASK
    /// it only asks who would help, and nobody records anything. With the flag DURABLE it keeps
    /// what it accepts on a disk.
    pub struct Join: 40 bytes {
        /// The life that it begins. It is larger than the numbers of its former lives.
        pub life: U64 as Hex,
        /// The life that it wants to continue, because it has all of that memory; 0 if it has
        /// forgotten something.
        pub remembers: U64 as Hex,
        /// The log of which it has decided values; 0 if it has none. Below level 7, 2 stands for `has_lost`.
        pub holds: U32 as Hex,
        /// 1 if it holds nothing, but knows that it has had a log; otherwise 0.
        pub has_lost: u8,
        /// Zero.
        pub reserved: [u8; 3] as Zero,
        /// The ballot that it wants a promise for. It is its own, and nobody ever proposes in it.
        pub ballot: BallotField,
    }
}

body! {
    KindInfo {
        name: "helped",
        senders: &[Role::Acceptor],
        group: Some(Role::Acceptor),
        flags: flags::ASK,
        names_log: true,
        topic: Topic::Membership,
    }
    /// Acceptor → the acceptor that wants to join. The lives that the sender knows of follow, its
    /// own included, in the order of the acceptors' ids. The answer helps if `ballot` and `joiner`
    /// are those of the request. Larger ones say why it does not help. With the flag ASK the sender
    /// would help, and has recorded nothing.
    ///
    /// With `joiner` 0 it goes to all acceptors with every heartbeat, and tells the state of the
    /// sender.
    pub struct JoinAnswer: 56 bytes, then LIVES {
        /// The life of the joining acceptor that the sender has recorded; 0 if nobody asked.
        pub joiner: U64 as Hex,
        /// The latest other life of the joining acceptor that began without memory and that the
        /// sender helped; 0 if there was none.
        pub former: U64 as Hex,
        /// The ballot promised. With the flag ASK, the lowest one of the sender's epoch, which is zero at first.
        pub ballot: BallotField,
        /// Of the sender.
        pub life: U64 as Hex,
        /// One past the highest instance accepted, or that may have been accepted in a former life.
        pub top: U64,
        /// The sender holds every instance below, and knows it decided.
        pub complete_until: U64,
    }
}

body! {
    KindInfo {
        name: "witness",
        senders: &[Role::Acceptor],
        group: None,
        flags: 0,
        names_log: false,
        topic: Topic::Membership,
    }
    /// Acceptor → the acceptor that wants to continue a former life: the sender never helped a life
    /// of it between that one and the new one, and never will. The lives that began without memory
    /// and that the sender helped follow, in the order of the acceptors' ids.
    ///
    /// If the header names no log, the sender is not a member itself. It wants to continue a former
    /// life, too.
    pub struct Witness: 24 bytes, then LIVES {
        /// The new life, which the sender has recorded.
        pub joiner: U64 as Hex,
        /// Of the sender; the former one if it wants to continue that.
        pub life: U64 as Hex,
        /// The log that the sender remembers.
        pub remembered: U32 as Hex,
        /// The epoch of the sender, whose voters the lives belong to.
        pub epoch: U16,
        /// Zero.
        pub reserved: [u8; 2] as Zero,
    }
}

body! {
    KindInfo {
        name: "found",
        senders: &[Role::Acceptor],
        group: Some(Role::Acceptor),
        flags: 0,
        names_log: true,
        topic: Topic::Membership,
    }
    /// Founder → acceptors: a new log begins, whose number is in the header. Its first members
    /// follow as [`FoundingMember`]s; they are acceptors without memory.
    pub struct NewLog: 16 bytes, then MEMBERS {
        /// The life of the founder.
        pub life: U64 as Hex,
        /// The log begins with what the founder recovered. The founder has every instance below,
        /// decided.
        pub recovered_until: U64,
    }
}

body! {
    KindInfo {
        name: "over",
        senders: &[Role::Proposer],
        group: None,
        flags: 0,
        names_log: true,
        topic: Topic::Refusal,
    }
    /// Proposer → an acceptor that uses a life that is over. Perhaps only the sender knows that.
    /// The acceptor must begin a larger life than this, or the sender never believes it.
    pub struct ExpiredLife: 16 bytes {
        /// The latest life of the acceptor that the sender knows of.
        pub life: U64 as Hex,
        /// The acceptor's id.
        pub acceptor: U16,
        /// Zero.
        pub reserved: [u8; 6] as Zero,
    }
}

record! {
    /// A founding member: the life in which it was blank.
    pub struct FoundingMember: 16 bytes {
        /// The id of the acceptor.
        pub id: U16,
        /// Zero.
        pub reserved: [u8; 6] as Zero,
        /// Its first life in the new log.
        pub life: U64 as Hex,
    }
}

impl FoundingMember {
    /// `life` is the one that the acceptor began without memory.
    pub fn new(id: u16, life: u64) -> FoundingMember {
        FoundingMember { id: id.into(), reserved: [0; 6], life: life.into() }
    }
}

impl Join {
    /// Of an acceptor that remembers and holds nothing.
    pub fn new(life: u64, ballot: Ballot) -> Join {
        Join {
            life: life.into(),
            remembers: 0.into(),
            holds: 0.into(),
            has_lost: 0,
            reserved: [0; 3],
            ballot: ballot.into(),
        }
    }

    pub(crate) fn parse(bytes: &[u8]) -> Result<&Join, Refusal> {
        let body = alone::<Join>(bytes, "join")?;
        demand(body.life.get() > 0, "a join without a life")?;
        demand(!body.ballot.get().is_zero(), "a join without a ballot")?;
        demand(body.remembers < body.life, "a join of a life that is over")?;
        demand(body.has_lost <= 1 && body.reserved == [0; 3], "reserved bits of a join")?;
        Ok(body)
    }

    pub(crate) fn print(&self, f: &mut fmt::Formatter, _: &Packet) -> fmt::Result {
        write!(f, " life {} asks for {}", Life(self.life.get()), self.ballot.get())?;
        if self.remembers.get() > 0 {
            write!(f, " remembers {}", Life(self.remembers.get()))?;
        }
        if self.has_lost_log() {
            f.write_str(" has lost its log")?;
        } else if self.holds.get() > 0 {
            write!(f, " holds log {:08x}", self.holds.get())?;
        }
        Ok(())
    }
}

impl JoinAnswer {
    pub(crate) fn parse(bytes: &[u8]) -> Result<(&JoinAnswer, &[U64]), Refusal> {
        let (body, tail) = fixed::<JoinAnswer>(bytes, "helped")?;
        let lives = records::<U64>(tail, "helped")?;
        demand(lives.len() <= LIVES_MAX, "more lives than acceptors")?;
        demand(body.complete_until <= body.top, "more complete than accepted")?;
        Ok((body, lives))
    }

    pub(crate) fn print(&self, f: &mut fmt::Formatter, _: &Packet, lives: &[U64]) -> fmt::Result {
        if self.joiner.get() > 0 {
            write!(f, " life {}", Life(self.joiner.get()))?;
        }
        if self.former.get() > 0 {
            write!(f, " after {}", Life(self.former.get()))?;
        }
        write!(f, " promised {}", self.ballot.get())?;
        write!(f, " complete<{} top {} life {}", self.complete_until, self.top, Life(self.life.get()))?;
        print_lives(f, lives)
    }
}

impl Witness {
    /// `joiner` is the new life of the receiver. `life` and `remembered` are the life and the log
    /// of the sender.
    pub fn new(joiner: u64, life: u64, remembered: u32) -> Witness {
        Witness {
            joiner: joiner.into(),
            life: life.into(),
            remembered: remembered.into(),
            epoch: 0.into(),
            reserved: [0; 2],
        }
    }

    pub(crate) fn parse(bytes: &[u8]) -> Result<(&Witness, &[U64]), Refusal> {
        let (body, tail) = fixed::<Witness>(bytes, "witness")?;
        let lives = records::<U64>(tail, "witness")?;
        demand(lives.len() <= LIVES_MAX, "more lives than acceptors")?;
        demand(body.reserved == [0; 2], "reserved bits of a witness")?;
        Ok((body, lives))
    }

    pub(crate) fn print(&self, f: &mut fmt::Formatter, packet: &Packet, lives: &[U64]) -> fmt::Result {
        write!(f, " life {} life {}", Life(self.joiner.get()), Life(self.life.get()))?;
        if packet.header.log.get() == 0 {
            write!(f, " remembers log {:08x}", self.remembered.get())?;
        }
        print_lives(f, lives)
    }
}

impl ExpiredLife {
    /// `life` is the latest one that the sender knows of this acceptor.
    pub fn new(acceptor: u16, life: u64) -> ExpiredLife {
        ExpiredLife { life: life.into(), acceptor: acceptor.into(), reserved: [0; 6] }
    }

    pub(crate) fn parse(bytes: &[u8]) -> Result<&ExpiredLife, Refusal> {
        let body = alone::<ExpiredLife>(bytes, "over")?;
        demand(body.reserved == [0; 6], "reserved bits of an over")?;
        Ok(body)
    }

    pub(crate) fn print(&self, f: &mut fmt::Formatter, _: &Packet) -> fmt::Result {
        write!(f, " A{} has had life {}", self.acceptor, Life(self.life.get()))
    }
}

impl NewLog {
    /// Of a log that begins with nothing.
    pub fn new(life: u64) -> NewLog {
        NewLog { life: life.into(), recovered_until: 0.into() }
    }

    pub(crate) fn parse(bytes: &[u8]) -> Result<(&NewLog, &[FoundingMember]), Refusal> {
        let (body, tail) = fixed::<NewLog>(bytes, "found")?;
        let members = records::<FoundingMember>(tail, "found")?;
        demand(members.len() <= LIVES_MAX, "more members than acceptors")?;
        demand(members.iter().all(|member| member.reserved == [0; 6]), "reserved bits of a member")?;
        Ok((body, members))
    }

    pub(crate) fn print(
        &self,
        f: &mut fmt::Formatter,
        packet: &Packet,
        members: &[FoundingMember],
    ) -> fmt::Result {
        write!(f, " log {:08x}", packet.header.log)?;
        if self.recovered_until.get() > 0 {
            write!(f, " recovered<{}", self.recovered_until)?;
        }
        f.write_str(" with")?;
        for member in members {
            write!(f, " A{} life {}", member.id, Life(member.life.get()))?;
        }
        Ok(())
    }
}
