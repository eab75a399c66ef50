//! Planted bugs, which the simulator must find to show that it would find similar ones.
//!
//! Each bug is one line beside the correct code, and stays off until `paxos sim --planted NAME` turns it
//! on. Only debug builds and those with `--cfg planted` can do that. In a release build [`planted`] is
//! the constant `false`. docs/internals/planted.md says how soon each bug is found.

macro_rules! bugs {
    ($($(#[$doc:meta])* $bug:ident = $name:literal,)*) => {
        /// A bug that can be planted.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Bug {
            $($(#[$doc])* $bug,)*
        }

        impl Bug {
            pub const ALL: &[(&str, Bug)] = &[$(($name, Bug::$bug),)*];
        }
    };
}

impl Bug {
    pub fn named(name: &str) -> Option<Bug> {
        Bug::ALL.iter().find(|(known, _)| *known == name).map(|(_, bug)| *bug)
    }
}

bugs! {
    /// Packets are sent before the data that they report is durable.
    VoteBeforeFsync = "vote-before-fsync",
    /// A promise is not written to the journal.
    PromiseNotPersisted = "promise-not-persisted",
    /// A quorum counts packets, not acceptors.
    QuorumCountsPackets = "quorum-counts-packets",
    /// A restarted proposer reuses the ballots of its former start.
    BallotReused = "ballot-reused",
    /// A new ballot proposes the value of the latest 1b, not that of the highest ballot.
    ValueByArrival = "value-by-arrival",
    /// `>` instead of `>=`: a lost promise is not repeated.
    PromiseOnce = "promise-once",
    /// Votes of different ballots add up.
    VotesWithoutBallot = "votes-without-ballot",
    /// A value that was submitted twice is delivered twice.
    DeliveredTwice = "delivered-twice",
    /// Catch-up reports accepted values as decided.
    UndecidedRepairs = "undecided-repairs",
    /// Nobody hears that the last instance is decided.
    NoTailRepair = "no-tail-repair",
    /// A failed sync is repeated, and the second result is trusted.
    FsyncRetried = "fsync-retried",
    /// An acceptor without memory votes at once.
    EmptyDiskVotes = "empty-disk-votes",
    /// An instance far ahead of everything decided is stored.
    FarAheadStored = "far-ahead-stored",
    /// A leader that hears no quorum still considers itself fit, and nobody deposes it.
    HalfDeafLeader = "half-deaf-leader",
    /// An acceptor that joined again counts for instances that it has forgotten.
    NotBlind = "not-blind",
    /// Helpers of a joining acceptor promise it nothing.
    NoFence = "no-fence",
    /// Quorums count votes of lives that are over.
    DeadLivesCount = "dead-lives-count",
    /// Damage in the middle of a journal is cut off like a torn tail.
    DamageCutOff = "damage-cut-off",
    /// A segment whose header and frames are all damaged passes for one that was never used.
    SpoiledUnused = "spoiled-unused",
    /// The acceptor accepts a proposal below its promise.
    AcceptBelowPromise = "accept-below-promise",
    /// An acceptor continues with an old memory although a later life of it may have voted.
    MemoryTrusted = "memory-trusted",
    /// A failed leader gets the lead back as soon as it is heard again.
    TrustsRelapses = "trusts-relapses",
    /// A leader that does not serve clients is followed as long as it claims to lead.
    DeafLeaderFollowed = "deaf-leader-followed",
    /// Acceptors whose later lives are known vouch for each other unconditionally.
    DoubtersTrusted = "doubters-trusted",
    /// A checkpoint is copied before its last instance is applied.
    CheckpointEarly = "checkpoint-early",
    /// A learner begins with the sessions of a checkpoint, and without its unfinished values.
    UnfinishedForgotten = "unfinished-forgotten",
    /// A process takes from a checkpoint only the sessions that are in the middle of a value.
    SessionsForgotten = "sessions-forgotten",
    /// A learner goes on behind the pieces of a checkpoint, not where the checkpoint ends.
    GapPassedOver = "gap-passed-over",
    /// What an acceptor has trimmed counts as "nothing accepted".
    TrimmedIsNothing = "trimmed-is-nothing",
    /// An acceptor trims its log up to the pieces of its oldest checkpoint.
    TrimmedTooFar = "trimmed-too-far",
    /// An acceptor gives up what it holds for a checkpoint that only another one holds.
    TrimmedUnheld = "trimmed-unheld",
    /// A segment is deleted that holds the first instance that is still needed.
    NeededDeleted = "needed-deleted",
    /// The only record of the membership is deleted with an old segment.
    MembershipDeleted = "membership-deleted",
    /// The summary of a log leaves out what was promised.
    PromiseLeftOut = "promise-left-out",
    /// The summary of a log leaves out where undecided instances are.
    UndecidedLeftOut = "undecided-left-out",
    /// An acceptor reads from its disk what it accepted first, not what it accepted in the highest
    /// ballot.
    OutvotedRead = "outvoted-read",
    /// A client that resumes is told too little if the leader began with a checkpoint.
    ValuesForgotten = "values-forgotten",
    /// An entry that waited in the leader's queue no longer lists where its values end.
    EndsForgotten = "ends-forgotten",
    /// Whoever has another address now is not believed there, though it answers.
    MovedUnheard = "moved-unheard",
    /// A process that missed how others came to believe a high ballot never believes it.
    LeftBehind = "left-behind",
    /// What is decided behind the end of a log counts.
    EndIgnored = "end-ignored",
    /// The sessions of a log that has ended do not go on in the next one.
    SessionsEnded = "sessions-ended",
    /// The next log begins without the values that were unfinished at the end of the former one.
    UnfinishedEnded = "unfinished-ended",
    /// A candidate proposes old instances again and again to acceptors that do not take them.
    RewoundAtOnce = "rewound-at-once",
    /// A candidate asks an acceptor only where that was when it answered.
    AskedWhereItWas = "asked-where-it-was",
    /// An acceptor forgets its checkpoints when it holds another one's, although it needs no other one.
    CheckpointsDropped = "checkpoints-dropped",
    /// An acceptor refuses the watermark that covers the farthest instance that it accepts.
    WatermarkOutOfReach = "watermark-out-of-reach",
    /// A candidate without a quorum waits for ever for decisions that only a dead acceptor knew.
    DeadSourceAwaited = "dead-source-awaited",
    /// A learner waits for ever for the rest of a checkpoint that the acceptors have trimmed.
    TrimmedCheckpointAwaited = "trimmed-checkpoint-awaited",
    /// The leader waits for a learner whose last report came behind its farewell.
    EndedReceiverAwaited = "ended-receiver-awaited",
    /// A heartbeat from the time of a campaign makes followers ignore that the campaign succeeded.
    CandidateWrittenOff = "candidate-written-off",

    /// A follower that was cut off deposes the leader as soon as it hears the acceptors again.
    ReturnsAsRival = "returns-as-rival",
    /// Of two followers that were cut off together, only the better one gives the leader another chance.
    SecondReturnsAsRival = "second-returns-as-rival",
    /// A candidate asks for more batches at once than its receive buffer holds.
    CandidateFloodsItself = "candidate-floods-itself",
    /// An acceptor trims its log to a checkpoint that it cannot offer, because a gap precedes the pieces.
    TrimmedBeforeGap = "trimmed-before-gap",
    /// An ack for many clients leaves no room for the seal.
    AckWithoutTrailer = "ack-without-trailer",
    /// An acceptor asks for all pieces of a checkpoint at once, and ever more rarely.
    CheckpointAskedAtOnce = "checkpoint-asked-at-once",

    /// Resent proposals count as load, so a leader keeps a chain of relays with a broken link.
    BrokenChainKept = "broken-chain-kept",
    /// A candidate waits for ever for the rest of a checkpoint that only a dead acceptor knew decided.
    DeadCheckpointAwaited = "dead-checkpoint-awaited",
    /// After a pause a follower reads old packets of a dead leader, and waits for as long again.
    PauseCountedTwice = "pause-counted-twice",
    /// A new leader waits for ever for the vote of an acceptor that has moved the instance to disk.
    DecidedVoteAwaited = "decided-vote-awaited",
    /// A leader that proposes old instances again and again serves no request for repairs in between.
    NoRepairsBetweenSpans = "no-repairs-between-spans",
}

/// Whether this bug is planted.
#[cfg(not(any(planted, debug_assertions)))]
#[inline(always)]
pub const fn planted(_: Bug) -> bool {
    false
}

/// Whether this bug is planted.
#[cfg(any(planted, debug_assertions))]
pub fn planted(bug: Bug) -> bool {
    PLANTED.load(core::sync::atomic::Ordering::Relaxed) == bug as u16
}

#[cfg(any(planted, debug_assertions))]
static PLANTED: core::sync::atomic::AtomicU16 = core::sync::atomic::AtomicU16::new(u16::MAX);

/// Plants a bug in this process.
#[cfg(any(planted, debug_assertions))]
pub fn plant(bug: Bug) {
    PLANTED.store(bug as u16, core::sync::atomic::Ordering::Relaxed);
}
