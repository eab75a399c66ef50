//! Why the members do not change.

use core::fmt;
use wire::Members;
use zerocopy::FromZeros;

/// Why a command or the leader refuses a change. The members are as before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeRefusal {
    Level,
    Moved,
    /// Too few of the remaining voters could go on. This is one of the others.
    NoMajority {
        silent: u16,
    },
    LastState {
        id: u16,
    },
    /// An acceptor or a proposer runs without the other.
    NoNode {
        id: u16,
    },
    Silent {
        id: u16,
    },
    Unknown {
        id: u16,
    },
    NoVoter {
        id: u16,
    },
    LastVoter,
    IdTaken {
        id: u16,
    },
    PortTaken {
        id: u16,
    },
    TooMany,
    /// The command waited for a new node, which the list no longer has.
    Overtaken,
}

impl ChangeRefusal {
    /// How a leader refuses the list with this version.
    pub(crate) fn to_packet(self, version: u32) -> Members {
        let (cause, culprit) = self.to_wire();
        Members { declined: version.into(), cause, culprit: culprit.into(), ..Members::new_zeroed() }
    }

    /// The cause and the culprit. Only a leader's refusals have a cause.
    fn to_wire(self) -> (u8, u16) {
        match self {
            ChangeRefusal::Level => (1, 0),
            ChangeRefusal::Moved => (2, 0),
            ChangeRefusal::NoMajority { silent } => (3, silent),
            ChangeRefusal::LastState { id } => (4, id),
            ChangeRefusal::NoNode { id } => (5, id),
            ChangeRefusal::Silent { id } => (6, id),
            ChangeRefusal::IdTaken { id } => (7, id),
            ChangeRefusal::TooMany => (8, 0),
            _ => (0, 0),
        }
    }

    pub(super) fn from_wire(cause: u8, id: u16) -> Option<ChangeRefusal> {
        use ChangeRefusal::{IdTaken, LastState, Level, Moved, NoMajority, NoNode, Silent, TooMany};
        let all = [
            Level,
            Moved,
            NoMajority { silent: id },
            LastState { id },
            NoNode { id },
            Silent { id },
            IdTaken { id },
            TooMany,
        ];
        all.into_iter().find(|refusal| refusal.to_wire().0 == cause)
    }
}

impl fmt::Display for ChangeRefusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ChangeRefusal::Level => {
                f.write_str("the protocol level of the log is too low for this change; run `paxos upgrade`")
            }
            ChangeRefusal::Moved => f.write_str(
                "the order has moved to another cluster, or has not arrived here yet; finish `paxos migrate`, and \
                 use the new file",
            ),
            ChangeRefusal::NoMajority { silent } => write!(
                f,
                "no majority of the remaining nodes would run, because node {silent} does not answer, lags \
                 behind, has a disk that is full or hangs, or cannot reach the others; repair it, or remove or \
                 replace it first"
            ),
            ChangeRefusal::LastState { id } => write!(
                f,
                "node {id} has the only recent state of a service; start your program with a replica on another \
                 node and let it save, or run `paxos release` if the service is retired"
            ),
            ChangeRefusal::NoNode { id } => write!(
                f,
                "members change only in a cluster of nodes, and only one role of id {id} is heard. If it runs as a \
                 separate role, run `paxos node {id}` in its place. If it is a node, open the proposers' UDP port on \
                 its host, or stop it"
            ),
            ChangeRefusal::Silent { id } => write!(f, "node {id} does not answer; start it first, or check its disk"),
            ChangeRefusal::Unknown { id } => write!(f, "there is no node {id}; `paxos member list` shows the ids"),
            ChangeRefusal::NoVoter { id } => write!(f, "node {id} is still joining, and cannot lead before it votes"),
            ChangeRefusal::LastVoter => f.write_str("that is the only node that votes and is not being replaced; add another one first"),
            ChangeRefusal::IdTaken { id } => {
                write!(f, "node {id} runs on another host; choose another id, or use `paxos member replace`")
            }
            ChangeRefusal::PortTaken { id } => {
                write!(f, "node {id} uses these ports of that host; name others, as HOST:PORT")
            }
            ChangeRefusal::Overtaken => f.write_str(
                "another command has removed or replaced the new node before it voted; see `paxos member list`",
            ),
            ChangeRefusal::TooMany => f.write_str(
                "the member list has no room for that: it takes 15 nodes, and 1,024 bytes with their host names; \
                 remove a node, or use a shorter name",
            ),
        }
    }
}

impl core::error::Error for ChangeRefusal {}
