//! Why a role ignores a packet. It tells its [outbox](super::Outbox::ignore), and `-vv` logs the reason.

use super::safety::rights::Hold;
use core::fmt;

/// Why a role has not acted on a packet whose form and seal are right. Each prints as a clause after "because".
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IgnoreReason {
    /// The role has no use for this kind from this sender. The packet is for others in its group.
    ForOthers,
    FromObserver,
    OtherCluster,
    TooLong,
    ImplausibleBallot,
    OwnId,
    OtherLog,
    OtherEpoch,
    NoVoter,
    OutdatedSender,
    /// The acceptor lacks the [right](super::safety::rights) to take the packet.
    Held(Hold),
    NoMember,
    /// See [`HostFacts::withholds_log`](super::outbox::HostFacts::withholds_log).
    LogWithheld,
    OutOfReach,
    FrameFull,
    NoSpace,
    UnwantedRepair,
}

impl fmt::Display for IgnoreReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::ForOthers => "it is meant for other processes",
            Self::FromObserver => "its sender only observes the cluster",
            Self::OtherCluster => "its sender has another configuration",
            Self::TooLong => "it is longer than the configuration allows",
            Self::ImplausibleBallot => "no proposer can have reached its ballot",
            Self::OwnId => "its sender has the id of this process",
            Self::OtherLog => "it does not belong to the log that this process follows",
            Self::OtherEpoch => "its sender goes by another member list",
            Self::NoVoter => "its sender is no voter, or has restarted since",
            Self::OutdatedSender => "its sender is too old for the protocol level of the log",
            Self::Held(Hold::Settling) => {
                "this acceptor has just started, and listens for another with its id"
            }
            Self::Held(Hold::Restored) => {
                "this acceptor was restored, and listens for a cluster that still runs"
            }
            Self::Held(Hold::Superseded) => "another node claims that a recovery has replaced this log",
            Self::Held(Hold::Moved) => "this acceptor has a new address, and its disk may be a copy",
            Self::Held(Hold::Unmatched) => "the other acceptors have not confirmed this acceptor's log",
            Self::Held(Hold::Outsider) => "the member list gives this acceptor's id to another host",
            Self::Held(Hold::Unlisted) => "this acceptor waits for a member list",
            Self::NoMember => "this acceptor has not joined a log yet",
            Self::LogWithheld => "the disk of this node may hold another order than its peers do",
            Self::OutOfReach => "it names an instance far beyond the known end of the log",
            Self::FrameFull => "the journal is writing, and its next frame is full",
            Self::NoSpace => "this acceptor has no space to store it",
            Self::UnwantedRepair => "this acceptor has that instance already, or is far behind it",
        })
    }
}
