//! The shape of a model: how many processes there are, what may happen to them, and which fault is
//! planted.

use wire::Ballot;

/// Upper bounds for all shapes.
pub const SLOTS: usize = 6;
pub const BALLOTS: usize = 3;
pub const INSTANCES: usize = 2;

/// How often an acceptor with a disk crashes and recovers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Restarts {
    Never,
    /// Any number of times. All starts have the same number, so that a restart does not make a new
    /// state. Only liveness depends on that number while a life lasts.
    Often,
    /// Once for each acceptor. The second start has its own number.
    Once,
    /// Like `Once`, but only for an acceptor that lost its memory and is a member again.
    AfterRejoin,
}

/// The ids of the acceptors that packets reach. Unlike [`crate::reduction`], this may hide
/// violations. Packets without a list reach everybody.
#[derive(Clone, Copy, Debug)]
pub struct Reach {
    /// For each ballot, the receivers of its 1a.
    pub phase1: &'static [&'static [usize]],
    /// For each ballot, the receivers of its 2a.
    pub phase2: &'static [&'static [usize]],
    /// For each acceptor, the receivers of its requests for help.
    pub joins: &'static [&'static [usize]],
}

impl Reach {
    pub const ALL: Reach = Reach { phase1: &[], phase2: &[], joins: &[] };
}

#[derive(Clone, Debug)]
pub struct Shape {
    pub acceptors: usize,
    /// The number of ballots that may be led. See [`Shape::ballot`].
    pub ballots: usize,
    pub instances: usize,
    /// The acceptors keep logs on disks.
    pub durable: bool,
    /// An acceptor takes packets during a write, and may crash before, between and after two frames.
    pub writes_take_time: bool,
    pub restarts: Restarts,
    /// For each acceptor how often it may lose its memory.
    pub losses: &'static [u8],
    /// The disks of so many acceptors go away once, and are back later. In between these acceptors
    /// start without memory.
    pub returns: usize,
    /// Several acceptors may be without memory at once, and one may lose it again before it is a
    /// member.
    pub together: bool,
    /// The clock of an acceptor that starts without memory is behind. So its new life is below its
    /// former one.
    pub behind: bool,
    /// The highest number of lives of each acceptor. Without it two processes with one id could end
    /// each other's lives for ever.
    pub lives: u64,
    /// The highest round that is promised. Without it two blank acceptors could ask for ever higher
    /// fences, each above the other's.
    pub rounds: u64,
    /// A second process runs with the id of the first acceptor, and starts without memory.
    pub zombie: bool,
    /// Proposers send watermarks and repairs, and phase 1 may begin above what is decided.
    pub decisions: bool,
    /// The second instance decides a checkpoint of the first. Acceptors that hold both forget the first.
    pub trims: bool,
    /// A replica reads. Such a shape has one instance.
    pub reads: bool,
    pub reach: Reach,
    pub plant: Plant,
}

/// A planted fault that the model must find.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Plant {
    Nothing,
    /// Helpers do not say how far they accepted, so whoever joins does not know that it is blind.
    HelpersTellNoTop,
    /// Like `HelpersTellNoTop`, but only for helpers that rejoined. It takes two losses to show.
    RejoinedHelpersTellNoTop,
    /// A 1b does not say that its sender is blind.
    BlindnessUntold,
    /// A 1b of an acceptor that has trimmed its log says that nothing was accepted there.
    TrimmedIsNothing,
    /// Helpers note the life of a joining acceptor, but do not promise its fence.
    NoFence,
    /// A new leader counts promises of lives that are over.
    PromisesOfAnyLife,
    /// A learner counts votes of lives that are over.
    VotesOfAnyLife,
    /// A learner counts two votes of one acceptor twice.
    VotersCountTwice,
    /// A new leader proposes the value of the last answer, not that of the highest ballot.
    LastAnswerWins,
    /// A new leader does not ask what was accepted.
    OwnValueAlways,
    /// A restarted acceptor has forgotten what it promised.
    PromisesForgotten,
    /// A restarted acceptor has forgotten what it accepted.
    VotesForgotten,
    /// A restarted acceptor has forgotten that it is blind.
    BlindnessForgotten,
    /// Packets leave before the state that they report is durable.
    SentBeforeDurable,
    /// The end of a write also lets the packets of the next frame go, and that frame is lost.
    NextFrameTakenForDurable,
    /// An acceptor that lost its memory is a member at once, as if it had never had any.
    Amnesia,
    /// A helper of a later life lets an acceptor continue with the memory of an earlier one.
    MemoryTrusted,
    /// An acceptor tells a reader only what it has accepted in its present life.
    ReadsIgnoreBlindness,
    /// A reader counts answers of lives that are over.
    ReadsOfAnyLife,
}

impl Shape {
    /// Three acceptors that never fail, one instance, two ballots.
    pub const SMALL: Shape = Shape {
        acceptors: 3,
        ballots: 2,
        instances: 1,
        durable: false,
        writes_take_time: false,
        restarts: Restarts::Never,
        losses: &[],
        returns: 0,
        together: false,
        behind: false,
        lives: 3,
        rounds: BALLOTS as u64 + 2, // more than any shape comes to in which one at a time is blank
        zombie: false,
        decisions: false,
        trims: false,
        reads: false,
        reach: Reach::ALL,
        plant: Plant::Nothing,
    };

    /// The ballots of two proposers. A fence above one of them is below the next. The first fence
    /// that an acceptor asks for is below all of them.
    pub fn ballot(at: usize) -> Ballot {
        let proposer = [7, 8][at % 2];
        Ballot::new(at as u64 + 1, proposer, u64::from(proposer))
    }

    /// The index of a ballot. `None`: it is a fence.
    pub fn place(&self, ballot: Ballot) -> Option<usize> {
        (0..self.ballots).find(|at| Shape::ballot(*at) == ballot)
    }

    pub fn ids(&self) -> Vec<u16> {
        (1..=self.acceptors as u16).collect()
    }

    /// The place among the acceptors of the process in this slot.
    pub fn acceptor(&self, slot: usize) -> usize {
        if slot == self.acceptors { 0 } else { slot }
    }

    /// Whether the `at`-th of these lists of a [`Reach`] includes the process in this slot.
    pub fn reaches(&self, lists: &[&[usize]], at: usize, slot: usize) -> bool {
        lists.get(at).is_none_or(|ids| ids.contains(&(self.acceptor(slot) + 1)))
    }

    /// The number of processes.
    pub fn slots(&self) -> usize {
        self.acceptors + usize::from(self.zombie)
    }
}
