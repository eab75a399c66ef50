//! The kinds of packets. To add one, declare its body with `body!` in a file of its own, and name
//! it in the list below.

mod ack;
mod admission;
mod black_holes;
mod bundle;
mod catch_up;
mod checkpoint;
mod comparison;
mod fragment;
mod health;
mod heartbeat;
mod hello;
mod hold;
mod invite;
mod log_digest;
mod members;
mod nack;
mod objection;
mod phase1;
mod phase2;
mod prefix;
mod probe;
mod reach;
mod read;
mod rejoin;
mod relay;
mod repair;
mod replica;
mod report;
mod request;
mod retention;
mod roster;
pub mod status;
mod submit;
mod successor;
mod tally;
mod upgrade;
mod watermark;

pub use ack::{Ack, AckRecord, BEYOND_BITS, SessionStatus};
pub use admission::{Admission, IdVerdict};
pub use black_holes::BlackHoles;
pub use bundle::{Bundle, BundledPacket};
pub use catch_up::{CatchUp, Fetch};
pub use checkpoint::Checkpoint;
pub use comparison::{ComparisonReport, RecentDigests};
pub use fragment::{
    FRAGMENTS_MAX, Fragment, Phase2aFragment, Piece, RepairFragment, SPAN_MAX, Spanning, SubmitFragment,
    TailName,
};
pub use health::{HeldKey, KeyList, ReplicaCondition, ReplicaHealth};
pub use heartbeat::Heartbeat;
pub use hello::{Hello, HelloMeaning, traits};
pub use hold::Hold;
pub use invite::Invite;
pub use log_digest::LogDigest;
pub(crate) use members::LIST_ENTRY;
pub use members::{FormerNode, RecoveryRecord, SUPERSEDED_MAX};
pub use members::{LIST_MAX, ListedNode, MemberList, Members, NextHost, Seat, SeatReport, Settings};
pub use nack::Nack;
pub use objection::Objection;
pub use phase1::{Life, Phase1a, Phase1b, RUNS_MAX, Run};
pub use phase2::{Phase2a, Phase2b};
pub use prefix::Prefix;
pub use probe::{Probe, ProbeTarget, Purpose};
pub use reach::Reach;
pub use read::{ReadIndex, ReadRequest};
pub use rejoin::{ExpiredLife, FoundingMember, Join, JoinAnswer, NewLog, Witness};
pub use relay::Relay;
pub use repair::Repair;
pub use replica::{Agreement, ClockReading, PositionField, ReplicaReport, ServiceReport, StateDigest};
pub use report::{Report, Room};
pub use request::Request;
pub use retention::{Pressure, Retention};
use roster::listeners;
pub use roster::{LISTENERS_MAX, Listener, Roster};
pub use status::ProcessStatus;
pub use submit::Submit;
pub use successor::Successor;
pub use tally::{Endpoint, HEARD_MAX, HOST_MAX, Heard, Tally, host_field};
pub use upgrade::Upgrade;
pub use watermark::Watermark;

use crate::layout::Parts;
use crate::{Batch, Layout, Packet, ProcessId, RangeRecord, Refusal, Role, Stamp};
use core::fmt;
use zerocopy::byteorder::big_endian::U64;
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

/// Makes [`Kind`] and [`Body`] of one list. In parentheses stands what follows the fixed body, as
/// its parser returns it.
macro_rules! kinds {
    ($($(#[doc = $doc:literal])+ $name:ident = $number:literal $(($($part:ident: $type:ty),+))?,)+) => {
        /// The kinds, with their numbers on the wire.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[repr(u8)]
        pub enum Kind {
            $($(#[doc = $doc])+ $name = $number,)+
        }

        /// The checked body of a packet, by kind, and what follows it.
        #[derive(Clone, Copy, Debug)]
        pub enum Body<'a> {
            $(
                $(#[doc = $doc])+
                $(#[doc = concat!("Its parts are the fixed body", $(", `", stringify!($part), "`",)+ ".")])?
                $name(&'a $name $($(, $type)+)?),
            )+
        }

        impl Kind {
            /// By number.
            pub const ALL: [Kind; [$($number),+].len()] = [$(Kind::$name),+];

            /// The kind of this number.
            #[inline]
            pub const fn from_wire(number: u8) -> Option<Kind> {
                match number {
                    $($number => Some(Kind::$name),)+
                    _ => None,
                }
            }

            /// What its declaration says of it.
            #[inline]
            pub const fn info(self) -> &'static KindInfo {
                match self {
                    $(Kind::$name => &<$name as FixedBody>::INFO,)+
                }
            }

            /// Its layout.
            #[doc(hidden)]
            pub const fn parts(self) -> Parts {
                match self {
                    $(Kind::$name => Parts::of::<$name>(),)+
                }
            }
        }

        impl<'a> Body<'a> {
            #[allow(unused_parens, reason = "most kinds have one part")]
            #[inline(always)] // its only caller would stall while it copies the result
            pub(crate) fn parse(kind: Kind, bytes: &'a [u8]) -> Result<Body<'a>, Refusal> {
                Ok(match kind {
                    $(Kind::$name => {
                        let (body $($(, $part)+)?) = $name::parse(bytes)?;
                        Body::$name(body $($(, $part)+)?)
                    })+
                })
            }

            /// What `packet`, whose body this is, says beside its sender, kind and flags.
            pub(crate) fn print(&self, f: &mut fmt::Formatter<'_>, packet: &Packet<'_>) -> fmt::Result {
                match *self {
                    $(Body::$name(body $($(, $part)+)?) => body.print(f, packet $($(, $part)+)?),)+
                }
            }

            /// The bytes of the fixed body.
            #[doc(hidden)]
            pub fn fixed_bytes(&self) -> &'a [u8] {
                match *self {
                    $(Body::$name(body, ..) => body.as_bytes(),)+
                }
            }

            /// Hands `look` the bytes of each tail.
            #[doc(hidden)]
            pub fn with_tails(&self, look: impl FnOnce(&[&[u8]])) {
                match *self {
                    $(Body::$name(_ $($(, $part)+)?) => look(&[$($($part.as_bytes()),+)?]),)+
                }
            }

            /// Writes a packet with this body: see [`crate::encode`].
            pub fn encode(&self, buffer: &mut [u8], layout: Layout, sender: ProcessId, stamp: Stamp) -> usize {
                match *self {
                    $(Body::$name(body $($(, $part)+)?) => {
                        crate::encode(buffer, layout, sender, stamp, body, &[$($($part.as_bytes()),+)?])
                    })+
                }
            }
        }
    };
}

kinds! {
    /// A process announces itself to its group, or asks whether another one runs.
    Hello = 1 (padding: &'a [u8]),
    /// A client sends the next piece of its stream.
    Submit = 2 (piece: &'a [u8]),
    /// The leader tells clients which entries have arrived, and which are decided.
    Ack = 3 (acks: &'a [AckRecord]),
    /// A proposer asks the acceptors to promise its ballot.
    Phase1a = 4,
    /// An acceptor promises a ballot, and tells what it has accepted.
    Phase1b = 5 (lives: &'a [U64], runs: &'a [Run]),
    /// The leader proposes a batch for an instance.
    Phase2a = 6 (batch: Batch<'a>),
    /// An acceptor votes, for many instances at once.
    Phase2b = 7 (lives: &'a [U64], ranges: &'a [RangeRecord]),
    /// An acceptor refuses a ballot, because it has promised a higher one.
    Nack = 8,
    /// A proposer tells the others how fit it is to lead.
    Heartbeat = 9,
    /// The leader tells how far the log is decided.
    Watermark = 10,
    /// A process asks for decided instances that it lacks.
    CatchUp = 11 (ranges: &'a [RangeRecord]),
    /// A proposer has an acceptor send instances to whoever lacks them.
    Fetch = 12 (ranges: &'a [RangeRecord]),
    /// The batch of one instance, for a process that lacks it.
    Repair = 13 (batch: Batch<'a>),
    /// A learner or follower tells the leader how far it has read.
    Report = 14,
    /// An acceptor that may not vote yet asks the others to let it.
    Join = 15,
    /// An acceptor helps another one to join, or tells why it does not.
    JoinAnswer = 16 (lives: &'a [U64]),
    /// An acceptor founds a new log, and names its first members.
    NewLog = 17 (members: &'a [FoundingMember]),
    /// A proposer tells an acceptor that its life is over.
    ExpiredLife = 18,
    /// A process reports its state to tools that watch the cluster.
    ProcessStatus = 19 (extensions: &'a [u8]),
    /// An observer sends numbered packets for others to count.
    Probe = 20 (filling: &'a [u8]),
    /// An observer tells the others which of their probes came.
    Tally = 21 (heard: &'a [Heard]),
    /// An acceptor confirms that another one may go on with an old memory.
    Witness = 22 (lives: &'a [U64]),
    /// An acceptor tells where a process that needs old instances can begin instead.
    Checkpoint = 23,
    /// A proposer tells where processes are that the configuration does not list.
    Roster = 24 (listeners: &'a [Listener]),
    /// The leader has others pass its proposals on, or they say that they do.
    Relay = 25 (listeners: &'a [Listener]),
    /// A proposer tells clients that the log has ended, and where it goes on.
    Successor = 26 (conf: &'a [u8]),
    /// A learner asks the leader to propose a control entry.
    Request = 27 (batch: Batch<'a>),
    /// A proposer tells how much of the log replicas need.
    Retention = 28 (extensions: &'a [u8]),
    /// An acceptor tells how far it wants to trim the log.
    Pressure = 29 (extensions: &'a [u8]),
    /// A replica asks for the acceptors' clocks, or one of them answers.
    ClockReading = 30,
    /// A replica reports on itself.
    ReplicaReport = 31 (problem: &'a [u8]),
    /// Nodes shall join the cluster that will continue theirs.
    Invite = 32 (conf: &'a [u8]),
    /// A process tells whether its replica runs, is stuck or has failed.
    ReplicaHealth = 33 (reason: &'a [u8]),
    /// A process tells which keys it holds.
    KeyList = 34 (accepted: &'a [HeldKey]),
    /// An acceptor or a proposer tells who the members are.
    Members = 35 (list: &'a [u8]),
    /// A new node asks for the configuration, or a node answers.
    Settings = 36 (conf: &'a [u8]),
    /// A replica tells about its service.
    ServiceReport = 37 (extensions: &'a [u8]),
    /// The leader tells a client or learner whether it may use its id.
    Admission = 38 (extensions: &'a [u8]),
    /// A piece of a 2a that spans several packets.
    Phase2aFragment = 39 (bytes: &'a [u8]),
    /// A piece of a value that spans several packets.
    RepairFragment = 40 (bytes: &'a [u8]),
    /// A piece of a submit that spans several packets.
    SubmitFragment = 41 (bytes: &'a [u8]),
    /// A replica of a typed service tells its shape and its hashes.
    ComparisonReport = 42 (extensions: &'a [u8]),
    /// A node tells whom it hears, and where its configuration places it.
    SeatReport = 43 (host: &'a [u8]),
    /// A replica asks the voters how far a read must wait.
    ReadRequest = 44,
    /// A voter tells a replica how far it may have accepted.
    ReadIndex = 45 (lives: &'a [U64]),
    /// An idle node sends another one the heartbeats of all its roles.
    Bundle = 46 (packets: &'a [u8]),
    /// Two voters compare their decided logs.
    LogDigest = 47,
    /// A proposer tells the others whom it hears.
    Reach = 48 (extensions: &'a [u8]),
    /// A process names the servers that get only its short packets.
    BlackHoles = 49 (listeners: &'a [Listener]),
    /// The leader and the acceptors count the time until the log rises to the next level.
    Upgrade = 50,
    /// A voter tells another one that its disk has gone back.
    Objection = 51,
    /// A learner asks the leader whether it continues the log that was delivered.
    Prefix = 52,
}

/// What a kind's declaration says beside its fields.
#[derive(Clone, Copy, Debug)]
pub struct KindInfo {
    /// The name that is printed; that of the literature, where it has one.
    pub name: &'static str,
    /// The roles that send it.
    pub senders: &'static [Role],
    /// Whose group a multicast packet of this kind goes to; none where several are possible.
    pub group: Option<Role>,
    /// The flags that it may have: see [`flags`].
    pub flags: u8,
    /// Whether it says something about the log, so that its header must name the log.
    pub names_log: bool,
    /// What it is about. Kinds of one topic have one colour.
    #[doc(hidden)]
    pub topic: Topic,
}

/// What a kind is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum Topic {
    Submission,
    Acknowledgement,
    Proposal,
    Vote,
    Election,
    Refusal,
    Repair,
    Liveness,
    Membership,
    Survey,
}

impl Kind {
    /// As it is printed.
    pub const fn name(self) -> &'static str {
        self.info().name
    }

    /// Whether processes of this role send this kind.
    #[inline]
    pub fn sent_by(self, role: Role) -> bool {
        self.info().senders.contains(&role)
    }

    /// The flags that this kind may have.
    #[inline]
    pub const fn flags(self) -> u8 {
        self.info().flags
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Declares the flags once, for the code and for all that prints them.
macro_rules! flags {
    ($($(#[doc = $doc:literal])+ $name:ident = $bit:literal $word:literal,)+) => {
        $($(#[doc = $doc])+ pub const $name: u8 = $bit;)+

        /// A flag: its bit, the word that it is printed as, and its doc comment.
        #[doc(hidden)]
        pub struct Flag {
            pub bit: u8,
            pub word: &'static str,
            pub doc: &'static str,
        }

        #[doc(hidden)]
        pub const ALL: &[Flag] =
            &[$(Flag { bit: $bit, word: $word, doc: concat!($($doc, "\n"),+) }),+];
    };
}

/// Bits of [`crate::Header::flags`].
pub mod flags {
    flags! {
        /// The sender wants an answer at once.
        ASK = 1 "ask",
        /// Heartbeat, ack: the sender leads.
        LEADING = 2 "leading",
        /// Heartbeat: the sender had work, but no quorum for the suspicion time. Others should not
        /// follow it.
        UNFIT = 4 "unfit",
        /// Heartbeat: the sender knows everything that is decided, and could lead.
        READY = 8 "ready",
        /// Value: its batch is decided, not only accepted.
        DECIDED = 16 "decided",
        /// Heartbeat: the sender wants another leader. Either it follows, and hears a process that
        /// the leader does not serve; or it leads, and offers the lead to the receiver. Report: the
        /// sender waits for a slow disk. 2a: another proposal follows at once.
        WAITING = 32 "waiting",
        /// 2b, nack: an acceptor asked for the promised ballot in order to join. Nobody leads it.
        FENCE = 64 "fence",
        /// Join, members: the sender keeps on a disk what it accepts.
        DURABLE = 128 "durable",
    }
}

/// The fixed body of a kind.
pub trait FixedBody: IntoBytes + Immutable {
    /// The kind that the header of a packet with this body names.
    const KIND: Kind;
    /// What [`Kind::info`] returns for it.
    const INFO: KindInfo;
}

/// A view over packet bytes: any bytes are valid, at any address.
pub(crate) trait View: FromBytes + KnownLayout + Immutable + Unaligned {}
impl<T: FromBytes + KnownLayout + Immutable + Unaligned> View for T {}

/// Splits the bytes after the header into the fixed body and its tail.
pub(crate) fn fixed<'a, T: View>(bytes: &'a [u8], name: &'static str) -> Result<(&'a T, &'a [u8]), Refusal> {
    T::ref_from_prefix(bytes).map_err(|_| Refusal::Body(name))
}

/// The tail as a whole number of records.
pub(crate) fn records<'a, T: View>(tail: &'a [u8], name: &'static str) -> Result<&'a [T], Refusal> {
    <[T]>::ref_from_bytes(tail).map_err(|_| Refusal::Body(name))
}

/// Splits a tail into the lives of acceptors at its front and the rest.
pub(crate) fn lives<'a>(
    tail: &'a [u8],
    count: u16,
    name: &'static str,
) -> Result<(&'a [U64], &'a [u8]), Refusal> {
    demand(usize::from(count) <= crate::LIVES_MAX, "more lives than acceptors")?;
    <[U64]>::ref_from_prefix_with_elems(tail, count.into()).map_err(|_| Refusal::Body(name))
}

/// The fixed body of a kind without a tail: the packet ends where it ends.
pub(crate) fn alone<'a, T: View>(bytes: &'a [u8], name: &'static str) -> Result<&'a T, Refusal> {
    T::ref_from_bytes(bytes).map_err(|_| Refusal::Body(name))
}

/// `Ok` when the claim holds, else the refusal that names it.
pub(crate) fn demand(claim: bool, what: &'static str) -> Result<(), Refusal> {
    if claim { Ok(()) } else { Err(Refusal::Field(what)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kinds_keep_their_numbers() {
        for (number, kind) in (1..).zip(Kind::ALL) {
            assert_eq!(kind as u8, number);
            assert_eq!(Kind::from_wire(kind as u8), Some(kind));
        }
        assert_eq!(Kind::from_wire(0), None);
        assert_eq!(Kind::from_wire(Kind::ALL.len() as u8 + 1), None);
    }
}
