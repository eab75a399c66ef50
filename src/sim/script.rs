//! The language of the scenarios: sentences, parted by semicolons, that happen one after the other.
//!
//! ```text
//! within what is claimed        beyond what is claimed       (how many acceptors lose their memory at once)
//! 3 acceptors                   3 acceptors without 2 3      (2 and 3 may start later)
//! 2 proposers                   2 learners
//! client 1 submits 100 values   client 2 submits 9 odd values at 50/s
//! 64 clients submit 10 values of 700 bytes
//! 9 auto learners               9 auto clients submit 2 values             (they draw their ids)
//! 9 auto clients submit 2 values and stay                    ids are drawn from 900 to 919
//! learners are passive          learners are active          (for those who start from now on)
//! start learner 3               start another proposer 1     crash proposer 1      restart client 1
//! revive acceptor 2                                          (starts it unless it runs)
//! crash acceptor 2 before sending                            (the next time that it sends: nothing leaves)
//! crash acceptor 2 while sending                             (the next time that it sends: a part leaves)
//! 3 durable acceptors           segments of 128 KiB          cut the power of acceptors
//! crash acceptor 2 before writing                            cut the power of acceptor 2 before syncing
//! restart acceptor 2 with an empty disk                      revive acceptor 2 with 3 flipped bits
//! restart acceptor 2 with its newest segment missing         (or its oldest or middle one, or its spare)
//! restart replica 2 with its previous snapshot cut           (also: empty, unreadable)
//! restart replica 2 with its snapshot zeroed in its last block   (also: garbage, stale; first, middle)
//! acceptor 2 takes a snapshot   restart acceptor 2 with an older disk   (then only one order is claimed)
//! acceptor 2 goes back alone                                 (to its snapshot, if all its peers can notice that)
//! acceptor 2 is emptied unless it has noticed                (that it went back)
//! expect one order within 9s                                 (restarts the servers that end meanwhile)
//! expect nobody stranded within 9s                           (each client and learner follows that order, or ends)
//! learners resume                                            (from their next start on, as with `--output`)
//! restart acceptor 2 without its disk                        (an empty one is mounted in its place)
//! restart acceptor 2 with its former disk                    (it is mounted again; the other one is gone)
//! restart acceptor 2 on a new volume                         (the old copy stays under the mount point)
//! restart acceptor 2 before its volume is mounted            (it waits; the next start has the volume)
//! restart acceptor 2 with an old copy of its volume          (as it was before the move)
//! disk of acceptor 2 is full    disk of acceptor 2 has space   disk of acceptor 2 fails
//! disk of acceptors takes 5ms   disks have large sectors     (4 KiB, from their next start on)
//! disk of acceptor 2 hangs                                   (until it `takes` a time again)
//! turns of learner 2 take 20ms  turns of proposers take 0ms  (each time that it acts it is busy for so long)
//! pause learner 2 for 3s        learners have 32 KiB         packets of 1252 bytes
//! move acceptor 3                                            (it has another address, and all that it knows)
//! there is no multicast                                      (the first sentence: everybody gets copies)
//! all clients make long entries                              (not only those in the node of the leader)
//! end proposer 1                                             (as SIGTERM does: it takes its leave)
//! proposer 1 restarts every 2s after 60ms                    (starts every 2 s, and crashes 60 ms later)
//! proposer 1 sleeps 3s of every 4s
//! packets come alone            clocks drift 5%              (for those who start from now on)
//! timers late by 3ms            suspicion after 400ms        (5 s if nothing is said)
//! heartbeats every 100ms                                     (2/5 of the suspicion time if nothing is said)
//! checkpoints every 64 instances                             acceptors keep 20 KiB  (for those who start from now on)
//! acceptors keep the only copy  acceptors have a keep line   (from their next start on; the latter is the default)
//! leaders propose 16 instances ahead                         (at most; 2,048 if nothing is said)
//! acceptors hold 20 KiB                                      (in memory, and read the rest from their disks)
//! clocks are set back                                        (each acceptor or client that starts begins earlier than all before it)
//! lose 30%                      lose 10% in bursts of 20     duplicate 10%         reorder 20%
//! replay 1%                     damage 2%                    delay 3ms
//! links carry 10 Mbit/s                                      (from each process, behind a queue of 1 MB)
//! links carry 20 Mbit/s behind 64 KiB                        acceptor 3 receives 5 Mbit/s behind 64 KiB
//! links carry 20 Mbit/s behind a policer                     (which has no queue, and allows bursts of 64 KiB)
//! links take 15ms                                            (each way)
//! learner 1 hears nothing       proposer 1 hears no 2b       nobody hears acceptor 3
//! acceptors hear no proposer 1  learner 1 hears again        group learners is deaf
//! host 2 loses packets above 1000 bytes
//! acceptor 1 hears no group acceptors                        (nor does any other role of its node)
//! acceptor 1, proposer 2 are cut off                         (from all others, not from each other)
//! nobody is cut off
//! host 1 hears no host 2        hosts 1 and 2 are 40ms apart  (each way, and a host has all roles with that id)
//! hold 1b from acceptor 1       hold all from proposer 2 to acceptor 1         release
//! acceptors hear of an instance far ahead
//! acceptors hear of ballots far above
//! the cluster moves                                          (to new acceptors and proposers, with `paxos migrate`)
//! packets are sealed                                         (before anybody starts: the cluster has a key)
//! learners print json           learners print lines         (for those who start from now on)
//! learners begin at instance 7 value 2                       learners begin as usual
//! rehearse a restart of acceptors with 3 flipped bits        (from copies of their disks)
//! acceptor 1, proposer 2, clients recover                    (they are well and hear each other; other faults stay)
//! waits end after 500 events    pass 2s                      (a wait that never ends early)
//! programs have level 5         programs have levels 3 to 6  (the live levels of those who start from now on)
//! rollbacks are possible for 9s                              (then the level rises; for those who start from now on)
//! programs have any level                                    (each start draws between those and the usual ones)
//! learner 1 raises the level    learner 1 releases the log   (as `paxos upgrade` and `paxos release` do)
//! learner 1 saves               learners save on demand      (as replicas; the latter from their next start on)
//! nodes 1 2 3                                                (before anybody starts: the roles with each id share a process)
//! 3 replicas                    3 replicas with request ids  3 replicas with timers   (in place of learners 1 to 3)
//! replicas get 20 calls         replica 2 gets 5 reads       replicas get 9 calls and reads
//! end replica 1                 replica 1 saves              disk of replicas is full
//! restart replica 2 with an empty disk                       (or with 1 flipped bit; only if a peer has saved as much)
//! program of learner 1 takes 50ms                            (to consume what a node's or a replica's learner delivers)
//! clock of acceptor 2 is 3600s fast                          clock of acceptor 2 is 5s slow       clocks jump 60s
//! back up                       restore                      recover from acceptor 2  (the last two stop everybody)
//! a backup begins               the backup is killed         the next backup meets a stuck replica
//! the archiver starts           the archiver stops           the archiver dies while it writes
//! the archiver has a full disk  the archiver catches up      (ends its faults, and checks the archive)
//! the archiver keeps 2 seconds  the archive is damaged       the archive sees the service take a name
//! the archive has a bad newest backup
//! the archive is restored       (to a random point)          the archive was restored exactly
//! back up the disk of acceptor 2                             (stops that acceptor)
//! there are two services        clocks may step              (before the replicas; the even ones are the second service)
//! services are typed                                         (before the replicas; they record shapes, and releases add commands)
//! state machines have no digest                              (before the replicas)
//! the second service comes late                              (before the replicas; its own start only with the next sentence)
//! the second service arrives
//! clocks are 60s fast           clocks are 3s slow           clocks are right         (all of them, from now on)
//! state machines have version 2   (and all below, from their next start on)           replica 1 upgrades
//! state machines change without a version                    (from their next start on)
//! state machines behave as before                            new fields change before the upgrade
//! replica 2 drifts by 3         (at the next value, as on a host with a wrong setting; equal amounts give equal states)
//! the next value repairs all states                          expect one state answers within 9s   (and no other from then on)
//! commands may fail until a release rejects them             (or applies them; before the replicas, which are typed)
//! replica 1 gets 2 bad calls    replicas get 9 mixed calls   (or delicate ones, which fail only with a typo)
//! replica 1 gets 2 late calls   replicas get 1 harmless call  (they reject after a write, or fail before one)
//! replica 2 has a typo          replicas have the fix        (or no fix; from their next start on)
//! the next 3 plain values and ticks fail                     expect 2 void steps
//! replicas must go on           replicas may stop            (otherwise one that stops restarts with the fix)
//! expect replicas answer within 9s                           expect replicas rest within 9s
//! judge the verdicts            follow the advice            (of `status` and `ready`; both end all but the lasting faults)
//! expect status finds no-leader                              expect status finds no problem
//! expect node 2 ready           expect node 2 not ready      replica 2 fails
//! node 4 is added               node 2 is replaced           node 1 is removed     node 3 takes the lead
//! node 4 joins                  the member command is killed  (it starts again)    the member command gives up
//! node 2 is renumbered          any node takes the lead      expect the other host of node 2 ended within 5s
//! the other host of node 2 starts   (its successor, or its retired host; also: stops, loses its disk, loses its volume)
//! the other host of node 2 is a clone    recover node 1 alone    recover node 1 alone after node 2
//! the other host of node 2 restores a copy                   (or recovers one, from the stopped node's disk)
//! probe the cluster             judge the change             judge the tolerance
//! expect the members changed within 9s                       expect the change refused within 9s
//! expect 5 voters within 9s     the cluster has a name       (without multicast, before anybody starts)
//! heal                          calm
//! wait 2s                       after 20ms crash proposer 1  wait for 1b at most 30us   (until one is sent)
//! expect all delivered within 20s        expect nothing delivered        expect 50 delivered within 3s
//! expect 50 more delivered within 3s     (than when this sentence is reached)
//! expect proposer 2 leads within 8s      expect one leader within 8s     expect proposer 1 ended
//! expect ballots still for 10s within 60s                        expect acceptors whole within 5s
//! expect clients done within 3s          expect everybody caught up within 3s    (acceptors and proposers)
//! expect level 2 within 3s               expect clients wait within 3s           expect 90 instances within 1s
//! begin counting                         expect at most 90 packets      (or campaigns, rescues, overflows, drops)
//! expect the cluster moved within 5s                             (at once if it does not move)
//! ```
//!
//! `hold` keeps packets on their way until `release`. `heal` ends losses and mends what is cut;
//! `calm` ends everything that goes wrong: what the network does, pauses, crashes that are still to
//! come, once or again and again.
//!
//! `replica` is another name for `learner`. What happens to a role happens to its whole process, so
//! `crash proposer 1` ends node 1. Only a node's plain learner and its client come and go alone.

mod parse;

use super::failure::Failure;
use super::file_faults::{DataFile, FileFault};
use super::links::LinkShape;
use super::network::{Cut, Who};
pub use super::service::failing::{Conduct, Flaw};
use super::stream::Shape;
use crate::world::archive::ArchiveStep;
use core::fmt;
use paxos_core::protocol::Nanos;
use paxos_core::protocol::safety::deliver::ValueFormat;
use paxos_core::protocol::safety::value_list::Position;
use wire::{Kind, Role};

/// One process.
pub type One = (Role, u16);

/// What a client submits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Input {
    pub values: u64,
    pub shape: Shape,
    pub per_second: Option<u64>,
}

/// Something about the network that is worse than fair.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Turn {
    Lose(u64),
    LoseInBursts(u64, u64),
    Duplicate(u64),
    Reorder(u64),
    Replay(u64),
    Damage(u64),
    Delay(Nanos),
    Uplinks(LinkShape),
    Downlink(Who, LinkShape),
    Latency(Nanos),
}

/// Where in its turn a process crashes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Moment {
    /// Between two turns.
    Now,
    /// The role has acted, but the process has neither written nor sent anything.
    BeforeWriting,
    /// The process has written its journal, but not synced it.
    BeforeSyncing,
    /// The process has synced its journal, but not sent any packet.
    BeforeSending,
    /// The process has sent some of its packets.
    WhileSending,
}

/// How a process crashes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Crash {
    pub who: Who,
    pub moment: Moment,
    /// The power fails, too, so the process loses what it has not synced.
    pub power: bool,
}

/// What becomes of a disk between two starts of its acceptor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskFate {
    /// Nothing.
    Same,
    /// It is replaced by an empty one.
    Empty,
    /// It is as it was at the last start.
    Older,
    /// This many of its bits flip.
    Rotten(u64),
    /// One of its files is damaged.
    Spoiled(DataFile, FileFault),
    /// The acceptor starts with an empty disk, and may get this one back later.
    Aside,
    /// The acceptor gets back the disk that was put aside, in place of the one that it used since.
    Back,
    /// Something happens to the volume that holds it.
    Volume(VolumeFate),
}

/// What becomes of a volume between two starts of its acceptor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VolumeFate {
    /// The data is copied to a new volume, which is mounted over the old directory.
    Moved,
    /// It is not mounted at this start.
    Late,
    /// It holds what it held at the last move.
    SetBack,
}

/// What a disk does from now on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskTrouble {
    /// Its next write or sync fails.
    Fails,
    /// It has, or has no, space for another segment.
    Full(bool),
    /// Each sync takes this long.
    Slow(Nanos),
}

impl DiskTrouble {
    /// A sync outlasts any run.
    pub const HANGS: DiskTrouble = DiskTrouble::Slow(1 << 56);
}

/// What happens to a process again and again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Habit {
    pub one: One,
    pub every: Nanos,
    pub fault: Fault,
}

/// See [`Habit`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// It starts, and crashes after this time.
    Restarts(Nanos),
    /// It is paused for this time.
    Sleeps(Nanos),
}

/// What the callers and the state machine of a service use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServiceKind {
    Plain,
    RequestIds,
    /// Request ids, too.
    Timers,
}

/// What happens to services over the years.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Evolve {
    TwoServices,
    TypedServices,
    NoDigests,
    LateService,
    ServiceArrives,
    ClocksMayStep,
    /// All wall clocks are ahead by so many nanoseconds.
    ClocksStep(i64),
    /// State machines that start from now on have this highest version.
    Deploy(u32),
    /// State machines that start from now on compute something else, without a version.
    BehaviourChanges,
    BehaviourReturns,
    FieldsChangeEarly,
    /// The next value changes the state of the replica with this id by this amount, and those of the others not.
    Drift(u16, u64),
    /// The next value overwrites what has drifted.
    Repair,
    /// These replicas try to switch their service to their highest version.
    Upgrade(Who),
}

/// What happens to a service whose commands may fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failing {
    /// With the release that fixes them.
    Begin(Conduct),
    /// These replicas have this release from their next start on. `None`: the fix.
    Deploy(Who, Option<Conduct>),
    /// So many of the next values that are no calls have a flaw.
    Values(u64),
    MustGoOn(bool),
    ExpectVoids(u64),
}

/// Calls and reads, a few milliseconds apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Requests {
    pub to: Who,
    pub count: u64,
    pub calls_percent: u64,
    /// `None`: each call draws its own.
    pub flaw: Option<Flaw>,
}

/// What an operator does about the members.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberStep {
    Add(u16),
    Replace(u16),
    Remove(u16),
    Lead(Option<u16>),
    /// It restarts with its disk at a new address.
    Renumber(u16),
    OtherHost(u16, HostStep),
    /// A new host starts with this id.
    Join(u16),
    Interrupt,
    GiveUp,
}

/// What happens to the successor of a node, or to its retired host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HostStep {
    Start,
    Stop,
    /// It restarts with an empty data directory.
    LoseDisk,
    /// The same, and its founding marker is gone too.
    LoseVolume,
    /// A new host takes a copy of the stopped node's disk, and does not start yet. The files of all such clones
    /// name each other.
    TakeClone,
    /// A new host takes a copy of the stopped node's disk, and recovers it as a cluster of one.
    RecoverCopy,
    /// A new host restores a backup of the log as a cluster of one.
    RestoreCopy,
}

/// What a script can set a bound on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Counter {
    Packets,
    Campaigns,
    /// Campaigns for a client or learner that the leader does not answer.
    Rescues,
    /// Packets that a full receive buffer dropped.
    Overflows,
    /// Packets that the full queue of a link dropped.
    Drops,
}

/// What must have come about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expectation {
    OneOrder {
        within: Nanos,
    },
    NobodyStranded {
        within: Nanos,
    },
    AllDelivered {
        within: Nanos,
    },
    Delivered {
        values: u64,
        within: Nanos,
    },
    /// More than were delivered when it is said.
    MoreDelivered {
        values: u64,
        within: Nanos,
    },
    NothingDelivered,
    Leads {
        proposer: u16,
        within: Nanos,
    },
    OneLeader {
        within: Nanos,
    },
    /// No acceptor promises anything new for so long.
    BallotsStill {
        time: Nanos,
        within: Nanos,
    },
    /// Every acceptor that runs is a member, and blind nowhere.
    Whole {
        within: Nanos,
    },
    /// Every acceptor and proposer that is not cut off has all of the log.
    CaughtUp {
        within: Nanos,
    },
    /// No client runs any more.
    ClientsDone {
        within: Nanos,
    },
    /// Since [`Sentence::BeginCounting`].
    AtMost(u64, Counter),
    Ended(Who),
    /// A proposer knows the log at this protocol level.
    Level {
        level: u8,
        within: Nanos,
    },
    /// A client is told to wait until a replica saves.
    ClientsWait {
        within: Nanos,
    },
    Instances {
        count: u64,
        within: Nanos,
    },
    Moved {
        within: Nanos,
    },
    OtherHostEnded {
        id: u16,
        within: Nanos,
    },
    /// The command has succeeded.
    MembersChanged {
        within: Nanos,
    },
    ChangeRefused {
        within: Nanos,
    },
    /// So many nodes vote with their whole memory, and no other one runs.
    Voters {
        count: u16,
        within: Nanos,
    },
    /// Each replica that runs answers a new read, and a learner that stores its position catches up.
    ReplicasAnswer {
        within: Nanos,
    },
    /// Some replica answers a new read. From then on only the state answers that the rule for disputes chooses.
    OneStateAnswers {
        within: Nanos,
    },
    /// They say that they are ready, all timers have fired, and nothing more is written.
    ReplicasRest {
        within: Nanos,
    },
}

/// What a script does with `paxos status` and `paxos ready`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Examination {
    /// As many nodes stop as `paxos status` says may fail.
    Tolerance,
    /// Notes whether the cluster serves, and how many nodes may fail.
    Probe,
    /// A change of members has kept both.
    Change,
    Verdicts,
    Advice,
    /// A finding of this kind. `None`: no problem.
    Finds(Option<String>),
    /// On the host of this acceptor.
    Ready {
        id: u16,
        is_ready: bool,
    },
    ReplicaFails(u16),
}

/// A sentence, understood.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Sentence {
    After(Nanos, Box<Sentence>),
    Wait(Nanos),
    /// A wait that never ends early.
    Pass(Nanos),
    /// Waits until a packet of this kind is sent, or so long.
    WaitFor(Kind, Nanos),
    Expect(Expectation),
    /// No more acceptors are lost at once than the engine claims to survive: else the script is
    /// wrong.
    WithinClaims,
    /// More may be.
    BeyondClaims,
    /// The set of acceptors, and who of them does not start yet.
    Acceptors {
        count: u16,
        absent: Vec<u16>,
        durable: bool,
    },
    Several {
        count: u16,
        role: Role,
    },
    Start {
        one: One,
        another: bool,
    },
    Revive(One, DiskFate),
    Restart(One, DiskFate),
    Crash(Crash),
    Disk(Who, DiskTrouble),
    SegmentLength(u64),
    /// Disks have physical sectors of 4 KiB from their next start on.
    LargeSectors,
    Pause(Who, Nanos),
    Relocate(Who),
    End(Who),
    Habit(Habit),
    /// From now on each turn of the process takes this much longer.
    SlowTurns(Who, Nanos),
    Submit {
        first: u16,
        last: u16,
        input: Input,
    },
    /// So many clients with this input, or learners, start with drawn ids.
    Auto {
        count: u16,
        input: Option<Input>,
        stays: bool,
    },
    AutoIds(core::ops::Range<u16>),
    /// For learners that start from now on.
    Passive(bool),
    Space(Who, u32),
    PacketLength(usize),
    PacketsAlone,
    ClocksDrift(u64),
    ClocksSetBack,
    TimersLate(Nanos),
    /// The suspicion time of those who start from now on.
    Suspicion(Nanos),
    /// Leaders write a checkpoint after this many instances.
    Checkpoints(u64),
    /// Undecided instances that a leader may have proposed, for those who start from now on.
    Pipeline(u64),
    /// Acceptors keep this many bytes of what is decided.
    Keep(u64),
    /// They keep this many while no replica has saved.
    KeepOnlyCopy(bool),
    /// Acceptors with disks hold this many bytes in memory.
    Cache(usize),
    Weather(Turn),
    Cut(Cut),
    Hold(Cut),
    /// The roles with this id exchange no packets above this length with other hosts.
    Tunnel(u16, usize),
    Release,
    CutOff(Vec<Who>),
    NobodyCutOff,
    /// No role with the id `to` hears a role with the id `from`.
    CutHosts {
        from: u16,
        to: u16,
    },
    /// Packets between the roles with these two ids take so much longer.
    Distance([u16; 2], Nanos),
    /// The period of the heartbeat for those who start from now on.
    Heartbeat(Nanos),
    HearsAgain(Who),
    FarAhead,
    FarAbove,
    Migrate,
    NoMulticast,
    LongEntries,
    Sealed,
    BeginCounting,
    /// Waits end early after this many events.
    WaitLimit(u64),
    /// Restarts acceptors from copies of their disks, in which this many bits are flipped.
    Rehearse(Who, u64),
    /// For learners that start from now on.
    Format(ValueFormat),
    From(Option<Position>),
    /// The faults of these processes end, and those of the links between them. All others stay.
    Recover(Vec<Who>),
    /// The live protocol levels of those who start from now on.
    Levels(core::ops::RangeInclusive<u8>),
    AnyLevel,
    RollbackWindow(Nanos),
    RaiseLevel(Who),
    ReleaseLog(Who),
    Save(Who),
    SaveOnDemand,
    /// The roles with each of these ids share a process.
    Nodes(Vec<u16>),
    Replicas(u16, ServiceKind),
    Requests(Requests),
    SlowProgram(Who, Nanos),
    /// The wall clock of this acceptor is ahead by so many nanoseconds.
    WrongClock(u16, i64),
    /// All wall clocks jump ahead.
    ClocksJump(Nanos),
    Evolve(Evolve),
    Failing(Failing),
    RecoverFrom(u16),
    RecoverAlone {
        survivor: u16,
        /// This node was recovered a moment earlier, out of the survivor's reach.
        rival: Option<u16>,
    },
    Archive(ArchiveStep),
    BackUp,
    BeginBackup,
    KillBackup,
    StickReplica,
    BackUpDisk(u16),
    /// The machine of this acceptor takes a snapshot of its disk.
    Snapshot(u16),
    /// It goes back to that snapshot, while the other machines go on.
    GoBack(u16),
    EmptyIfUnnoticed(u16),
    LearnersResume,
    Restore,
    Examine(Examination),
    Members(MemberStep),
    Named,
    Heal,
    Calm,
}

/// A script, understood.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Script {
    /// Each sentence as it was written, and what it means.
    pub sentences: Vec<(String, Sentence)>,
}

impl Script {
    /// # Errors
    /// A [`Failure::Script`] that quotes what is not understood.
    pub fn parse(text: &str) -> Result<Script, Failure> {
        let mut sentences = Vec::new();
        for sentence in text.split([';', '\n']) {
            let words: Vec<&str> = sentence.split_whitespace().collect();
            if !words.is_empty() {
                let meaning = parse::sentence(&words).map_err(Failure::Script)?;
                sentences.push((words.join(" "), meaning));
            }
        }
        Ok(Script { sentences })
    }
}

/// The script on one line, as `--script` takes it.
impl fmt::Display for Script {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (at, (text, _)) in self.sentences.iter().enumerate() {
            write!(f, "{}{text}", if at == 0 { "" } else { "; " })?;
        }
        Ok(())
    }
}
