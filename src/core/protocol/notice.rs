//! What a role tells a person, and why it wants its process to end.

use super::safety::lineage::Place;
use super::safety::value_list::Position;
use core::fmt;
use core::net::SocketAddr;
use wire::{Ballot, Life, ProcessId, Role};

/// Why a role wants its process to end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stop {
    /// A client: everything is decided.
    Done,
    /// A client or learner: the order goes on in another cluster, see [`super::Process::successor`].
    Moved,
    /// Another process with the same role and id was here first.
    SameId { at: SocketAddr },
    /// A new client or learner: the cluster has this many already.
    Full { limit: u16 },
    /// A client: a later start of the same id has replaced the session.
    Superseded,
    /// A client: the session broke a limit.
    Ended,
    /// Two values came for one instance that cannot both be right. A process broke the protocol, or
    /// two clusters were mixed.
    Conflict { instance: u64 },
    /// A proposer: no acceptor of a majority remembers what was decided for this instance.
    Forgotten { instance: u64 },
    /// A learner: the acceptors keep the log from `kept_from` on, and this process has delivered it up
    /// to `next`.
    Trimmed { next: u64, kept_from: u64 },
    /// A learner: the order has moved here from an earlier cluster, and the process lacks values that only that one has.
    Missed { own: u32 },
    /// A learner: its start position is lost, foreign or in the future.
    Misplaced { position: Position, place: Place },
    /// An acceptor: the member list no longer has its node.
    Removed,
    /// This start has sent as many packets as it can number.
    Numbers,
    /// The acceptors began a new log, and this process belongs to the former one.
    OtherLog { own: u32, new: u32 },
}

/// Something worth telling a person.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Notice {
    /// This proposer asks the acceptors for promises.
    Campaign { ballot: Ballot },
    /// It leads.
    Leading { ballot: Ballot, from: u64 },
    /// It follows another proposer.
    Following { ballot: Ballot },
    /// A rival has a higher ballot.
    Deposed { own: Ballot, by: Ballot },
    /// An acceptor without memory joins, with a ballot above this proposer's own.
    Fenced { acceptor: u16, own: Ballot },
    /// Another proposer is silent.
    Suspected { proposer: u16 },
    /// Another proposer is heard, for the first time or again.
    Returned { proposer: u16 },
    /// Another proposer should have taken the lead by now, and has not.
    PassedOver { proposer: u16 },
    /// The leader does not serve everybody.
    Unserved { proposer: u16 },
    /// No quorum answers this proposer.
    Unfit,
    /// This proposer hears no clients, though others do.
    Deaf,
    /// This process was not running for much of the time.
    Asleep,
    /// This proposer may lead again.
    Fit,
    /// This process lacks many decided instances.
    CatchingUp { from: u64, until: u64 },
    /// It lacks none any more.
    CaughtUp { until: u64 },
    /// A process with other groups, acceptors or MTU was heard.
    OtherConfiguration { sender: ProcessId, at: SocketAddr },
    /// The leader no longer waits for a receiver, which reads too slowly.
    Slow { role: Role, id: u16 },
    /// The leader no longer waits for a receiver, which is silent.
    Silent { role: Role, id: u16 },
    /// The leader waits for the receiver again.
    Keeping { role: Role, id: u16 },
    /// An acceptor has no space for another batch.
    Full,
    /// It has space again.
    Room,
    /// An acceptor cannot read from its disk what this instance decided.
    Unreadable { instance: u64 },
    /// Nothing is missing any more in what its disk keeps.
    Healed,
    /// A client broke a limit.
    SessionEnded { client: u16 },
    /// A client abandoned an unfinished value.
    SessionExpired { client: u16 },
    /// Clients wait until a replica saves its state.
    AwaitsSave,
    /// They wait no longer.
    SaveArrived,
    /// An acceptor has no memory.
    Blank,
    /// An acceptor has its memory, but others helped a later start of it that had none.
    Doubted,
    /// An acceptor still has no memory. This many of the `others` are `blank` too, and `helpers` of
    /// the `needed` ones would help.
    StillBlank { others: usize, blank: usize, helpers: usize, needed: usize },
    /// An acceptor is a member of this log: it may promise and vote.
    Member { log_id: u32, life: u64, how: MembershipOrigin },
    /// A member knows again everything that it may have accepted.
    Sees { until: u64 },
    /// A process that had delivered nothing yet goes over to another log.
    Moved { log_id: u32 },
    /// A learner has started in a log that continues this one, whose values it does not deliver.
    EarlierValues { log_id: u32 },
    /// The member list has no node with the id of this acceptor, which has no log.
    Unlisted,
    /// The acceptors have replaced a log that had moved to another cluster by an empty one.
    MoveForgotten,
}

/// How an acceptor became a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MembershipOrigin {
    /// The log is new.
    Founded,
    /// The others helped. It is blind below this instance.
    Joined { blind_until: u64 },
    /// Its disk remembers.
    Remembered { complete_until: u64, blind_until: u64 },
    /// A later start without its memory never voted, so its memory counts again.
    Resumed,
    /// The member list gives it a seat in this epoch.
    Seated { epoch: u16, votes: bool },
}

impl Notice {
    /// Whether a person may have to do something. `durable`: the process keeps a log on a disk.
    pub fn is_warning(self, durable: bool) -> bool {
        match self {
            Notice::Suspected { .. }
            | Notice::PassedOver { .. }
            | Notice::Unserved { .. }
            | Notice::Unfit
            | Notice::Deaf
            | Notice::Asleep
            | Notice::Doubted
            | Notice::OtherConfiguration { .. }
            | Notice::Slow { .. }
            | Notice::Silent { .. }
            | Notice::Full
            | Notice::Unreadable { .. }
            | Notice::SessionEnded { .. }
            | Notice::AwaitsSave
            | Notice::MoveForgotten
            | Notice::Unlisted
            | Notice::EarlierValues { .. }
            | Notice::StillBlank { .. } => true,
            // The others remember what its disk does not. The disk may not be mounted.
            Notice::Member { how: MembershipOrigin::Joined { blind_until }, .. } => {
                durable && blind_until > 0
            }
            _ => false,
        }
    }

    /// Whether it says that this warning is over.
    pub fn ends(self, warning: Notice) -> bool {
        match (self, warning) {
            (Notice::Returned { proposer }, Notice::Suspected { proposer: suspected }) => {
                proposer == suspected
            }
            (Notice::Fit, Notice::Unfit | Notice::Deaf | Notice::Asleep)
            | (Notice::SaveArrived, Notice::AwaitsSave)
            | (Notice::Room, Notice::Full)
            | (Notice::Healed, Notice::Unreadable { .. })
            | (Notice::Member { .. }, Notice::StillBlank { .. } | Notice::Doubted)
            | (Notice::Sees { .. }, Notice::Member { .. }) => true,
            (
                Notice::Keeping { role, id },
                Notice::Slow { role: left, id: left_id } | Notice::Silent { role: left, id: left_id },
            ) => (role, id) == (left, left_id),
            _ => false,
        }
    }

    /// Whether it tells a new state of this process, rather than what the process saw of others.
    pub fn is_state_change(self) -> bool {
        matches!(
            self,
            Notice::Campaign { .. }
                | Notice::Leading { .. }
                | Notice::Following { .. }
                | Notice::Unfit
                | Notice::Deaf
                | Notice::Asleep
                | Notice::CatchingUp { .. }
                | Notice::CaughtUp { .. }
                | Notice::Full
                | Notice::Room
                | Notice::Blank
                | Notice::Doubted
                | Notice::StillBlank { .. }
                | Notice::Member { .. }
                | Notice::Sees { .. }
        )
    }
}

/// Why a role stopped, and what to do about it.
impl fmt::Display for Stop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Stop::Done => f.write_str("done"),
            Stop::Moved => f.write_str("the order goes on in another cluster"),
            Stop::SameId { at } => write!(
                f,
                "another process with this role and id runs at {at}: give this one another id, or stop the other. \
                 With the id `auto`, a client or learner takes a free one"
            ),
            Stop::Full { limit } => write!(
                f,
                "the cluster has {limit} clients and learners already, which is its limit; stop some, or let threads \
                 share one. Those that have crashed count for 15 s more"
            ),
            Stop::Superseded => f.write_str(
                "a newer client with this id has taken over, and the remaining values of this one are not submitted; \
                 give each client an id of its own, or `auto`",
            ),
            Stop::Ended => f.write_str(
                "the proposers ended this session: a value is longer than 1 MiB, too many clients are sending long \
                 values at once, or this client was silent for too long in the middle of a value",
            ),
            Stop::Trimmed { next, kept_from } => write!(
                f,
                "the acceptors keep the log from instance {kept_from} on, and this learner needs it from instance \
                 {next} on. A larger `keep` in the configuration gives slow learners more time. If a gap is \
                 acceptable, `--from oldest` prints what is left"
            ),
            Stop::Removed => f.write_str(
                "this node was removed from the cluster, or replaced by another host. To use this host again, move \
                 its data directory aside and run `paxos member add`",
            ),
            Stop::Numbers => f.write_str("this process has used up its 2^48 packet numbers; restart it"),
            Stop::OtherLog { own: 0, new } => write!(
                f,
                "this acceptor was recovered or restored, but a majority of the acceptors runs log {new:08x}. To \
                 replace that log, stop them, move their data directories aside, and start all acceptors again. To \
                 keep it, move this acceptor's directory aside instead"
            ),
            Stop::OtherLog { own, new } => write!(
                f,
                "the acceptors began a new log, {new:08x}, because they lost their memory or were recovered or restored; \
                 this process belongs to the old log, {own:08x}. Restart it to follow the new one. An acceptor needs an \
                 empty data directory for that: move the present one aside and keep it, as it may be the last copy of \
                 the old log"
            ),
            Stop::Conflict { instance } => write!(
                f,
                "instance {instance} has two different values, which must never happen; this process stops before it \
                 spreads a wrong order. Check whether two clusters share these groups, and whether an acceptor lost \
                 its memory or had its disk set back to a copy"
            ),
            Stop::Missed { own } => write!(
                f,
                "the order has come here from another cluster, and this learner has not printed all that was decided there, \
                 in log {own:08x}. Start it with the old configuration, or with `--from oldest` to print what came after"
            ),
            Stop::Misplaced { position, place: Place::Lost { kept_until } } => write!(
                f,
                "position {position} was lost in a recovery or a restore, which vouches for that log only below instance \
                 {kept_until}. Keep what was delivered from there on: it may be the last copy of those values"
            ),
            Stop::Misplaced { position, place: Place::Future } => write!(
                f,
                "position {position} lies beyond the end of the log. Check the position, and whether the acceptors' \
                 disks were set back to copies"
            ),
            Stop::Misplaced { position, .. } => write!(
                f,
                "position {position} belongs to a log that this cluster does not continue. Either the configuration \
                 is that of another cluster, or the acceptors lost their memory and began a new log"
            ),
            Stop::Forgotten { instance } => write!(
                f,
                "a majority of the acceptors has forgotten what was decided for instance {instance}; this process \
                 stops rather than decide it anew. Check whether acceptors were restored from old copies, or lost \
                 their memory at the same time"
            ),
        }
    }
}

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Notice::Campaign { ballot } => write!(f, "campaigning with ballot {ballot}"),
            Notice::Leading { ballot, from } => {
                write!(f, "leading in ballot {ballot}, from instance {from} on")
            }
            Notice::Following { ballot } => write!(f, "following P{} in ballot {ballot}", ballot.proposer()),
            Notice::Deposed { own, by } => write!(f, "ballot {own} gives way to {by}"),
            Notice::Fenced { acceptor, own } => {
                write!(
                    f,
                    "acceptor {acceptor} has lost its memory and joins: ballot {own} gives way to a higher one"
                )
            }
            Notice::Suspected { proposer } => write!(f, "nothing heard from P{proposer}: taking it for dead"),
            Notice::Returned { proposer } => write!(f, "P{proposer} is there"),
            Notice::PassedOver { proposer } => {
                write!(f, "P{proposer} should lead and does not: the next one may try")
            }
            Notice::Unserved { proposer } => {
                write!(f, "P{proposer} leads, but a client or learner asks it in vain: the next one may try")
            }
            Notice::Asleep => f.write_str(
                "this process was stopped for much of the time: unfit to lead, the next one may try",
            ),
            Notice::Unfit => f.write_str("no quorum answers: unfit to lead, the next one may try"),
            Notice::Deaf => {
                f.write_str("others hear clients, and we hear none: unfit to lead, the next one may try")
            }
            Notice::Fit => f.write_str("a quorum answers again: fit to lead"),
            Notice::CatchingUp { from, until } => write!(f, "catching up on instances {from}..{until}"),
            Notice::CaughtUp { until } => write!(f, "caught up with instance {until}"),
            Notice::OtherConfiguration { sender, at } => {
                write!(f, "{sender} at {at} has another configuration: its groups, acceptors or mtu differ")
            }
            Notice::Slow { role, id } => {
                write!(f, "{role} {id} does not keep up: going on without waiting for it, it will catch up")
            }
            Notice::Silent { role, id } => write!(
                f,
                "{role} {id} is silent: going on without it; start it again if it has ended, or look at its host and network"
            ),
            Notice::Keeping { role, id } => write!(f, "{role} {id} keeps up again"),
            Notice::Full => f.write_str("no space is left for accepted values: refusing new ones"),
            Notice::Unreadable { instance } => write!(
                f,
                "the disk has lost old values, the first in instance {instance}: asking the others for them; check the disk"
            ),
            Notice::Healed => f.write_str("the log on the disk is whole again"),
            Notice::Room => f.write_str("there is space again: accepting values"),
            Notice::Blank => {
                f.write_str("without memory of a log: not voting before the other acceptors have helped")
            }
            Notice::Doubted => f.write_str(
                "another start of this acceptor ran without this memory: asking the others whether it voted",
            ),
            Notice::StillBlank { others, blank, helpers, needed } => {
                write!(
                f,
                "still without memory of a log: of {others} other acceptors {blank} have none either, {helpers} of \
                 {needed} needed help"
            )?;
                if blank + needed > others && helpers > 0 {
                    f.write_str(". If a majority has lost its disks, only `paxos recover` helps; see `paxos status`")?;
                }
                Ok(())
            }
            Notice::Member { log_id, life, how } => {
                write!(f, "member of log {log_id:08x} in life {}: ", Life(life))?;
                match how {
                    MembershipOrigin::Founded => f.write_str("the log is new"),
                    MembershipOrigin::Seated { epoch, votes: true } => write!(f, "voting in epoch {epoch}"),
                    MembershipOrigin::Seated { .. } => f.write_str("copying the log, and voting once it has caught up"),
                    MembershipOrigin::Resumed => {
                        f.write_str("its memory counts, for the start in between never voted")
                    }
                    MembershipOrigin::Joined { blind_until: 0 } => f.write_str("joined, nothing was missed"),
                    MembershipOrigin::Joined { blind_until } => write!(
                        f,
                        "joined without a memory of its own; catching up below instance {blind_until}. If its disk should \
                         remember, see that it is mounted"
                    ),
                    MembershipOrigin::Remembered { complete_until, blind_until } => {
                        write!(f, "remembered, complete below instance {complete_until}")?;
                        if blind_until > complete_until {
                            write!(f, "; catching up below instance {blind_until}")?;
                        }
                        Ok(())
                    }
                }
            }
            Notice::Sees { until } => {
                write!(f, "caught up with instance {until}: everything that was forgotten is known again")
            }
            Notice::EarlierValues { log_id } => write!(
                f,
                "the order has migrated here: its earlier values are only in the old cluster, in log {log_id:08x}"
            ),
            Notice::Unlisted => f.write_str("the cluster has no node with this id: waiting for `paxos member add`"),
            Notice::MoveForgotten => f.write_str(
                "the acceptors have forgotten the move to another cluster: still sending clients there. Stop this \
                 cluster, or restart all its proposers to begin a separate order",
            ),
            Notice::Moved { log_id } => write!(f, "the acceptors follow log {log_id:08x}: following it too"),
            Notice::SessionExpired { client } => {
                write!(f, "client {client} went silent in the middle of a value: session ended")
            }
            Notice::AwaitsSave => f.write_str(
                "clients wait, because the log is at its limit and no replica has saved a newer state. Start a \
                 replica, or check its disk; if the service is retired for good, run `paxos release`",
            ),
            Notice::SaveArrived => f.write_str("the log has room again: clients continue"),
            Notice::SessionEnded { client } => {
                write!(f, "client {client} sent a value over 1 MiB: session ended")
            }
        }
    }
}
