//! Which leader a client follows, in which log, and what that leader has said last.

use crate::limits::MS;
use crate::protocol::guest::leader_lag::LeaderLag;
use crate::protocol::transport::flow::cost;
use crate::protocol::{Nanos, Notice, Outbox, Setup, Stop};
use wire::{Ack, AckRecord, Ballot, Packet, ProcessId, Retention, flags};
use zerocopy::FromZeros;

/// How many entries may be in flight to a leader that has not granted a credit yet.
const FIRST_CREDIT: u64 = 2;
/// The shortest `suspect` that a client assumes a leader to have, which is the default. A deposed leader steps down
/// after its own `suspect`, which may be longer than the client's. The client hears no acceptors, so it cannot
/// tell sooner that the leader is deposed.
const LEADER_SUSPECT: Nanos = 5_000 * MS;

/// The acceptors that a proposer hears. Bit i: the i-th of the configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AcceptorsHeard {
    pub heard: u16,
    /// Those of them that have no memory yet, so that they cannot vote.
    pub blank: u16,
}

/// What a client knows about the leader.
pub(super) struct LeaderView {
    /// The log in which the values are decided, and when a leader in it was heard last.
    log_id: u32,
    log_heard: Nanos,
    ballot: Option<Ballot>,
    /// The highest ballot of the leaders before that one.
    former_ballot: Option<Ballot>,
    /// What the leader said last about this client, and the incarnation and sequence number of that packet.
    ack: AckRecord,
    ack_sequence: (u64, u64),
    lag: LeaderLag,
    /// Only an answer to this packet or a later one shows that the leader still lags.
    lag_asked_from: u64,
    /// When a proposer was heard last that leads or wants to, and which acceptors it hears.
    heard: Option<(Nanos, AcceptorsHeard)>,
    /// How many entries were decided when the leader last said that it holds clients back until a replica saves.
    held_at: Option<u64>,
}

impl LeaderView {
    pub(super) fn new() -> LeaderView {
        LeaderView {
            log_id: 0,
            log_heard: 0,
            ballot: None,
            former_ballot: None,
            ack: AckRecord::new_zeroed(),
            ack_sequence: (0, 0),
            lag: LeaderLag::default(),
            lag_asked_from: 0,
            heard: None,
            held_at: None,
        }
    }

    /// The log in which the values are decided, or 0.
    #[inline]
    pub(super) fn log_id(&self) -> u32 {
        self.log_id
    }

    /// Whether a leader in that log was heard within this time.
    #[inline]
    pub(super) fn hears_log(&self, now: Nanos, within: Nanos) -> bool {
        self.log_id != 0 && now < self.log_heard + within
    }

    #[inline]
    pub(super) fn ballot(&self) -> Option<Ballot> {
        self.ballot
    }

    /// Whether the leader has received this entry.
    #[inline]
    pub(super) fn has(&self, number: u64) -> bool {
        self.ack.has(number)
    }

    /// The leader has received every entry below.
    #[inline]
    pub(super) fn received_until(&self) -> u64 {
        self.ack.received_until.get()
    }

    /// One past the last entry that the leader has received.
    #[inline]
    pub(super) fn top(&self) -> u64 {
        self.ack.top()
    }

    /// The leader has heard the packets below this sequence number, or they are lost.
    #[inline]
    pub(super) fn heard_until(&self) -> u64 {
        self.ack.heard_until()
    }

    /// The credit in the leader's last record.
    pub(super) fn granted(&self) -> u32 {
        self.ack.credit.get()
    }

    /// When any proposer was heard last, with the acceptors that it hears.
    pub(super) fn heard(&self) -> Option<(Nanos, AcceptorsHeard)> {
        self.heard
    }

    /// What the entries in flight may cost, if a full packet has this length.
    #[inline]
    pub(super) fn credit(&self, packet: usize) -> u64 {
        self.ballot.map_or_else(|| FIRST_CREDIT * cost(packet), |_| self.ack.credit.get().into())
    }

    /// Whether the leader has taken all credit away.
    #[inline]
    pub(super) fn refuses_entries(&self) -> bool {
        self.ack.credit == 0 && self.ballot.is_some()
    }

    /// Whether the leader holds clients back until a replica saves, and has decided nothing since.
    #[inline]
    pub(super) fn awaits_save(&self, decided_until: u64) -> bool {
        self.held_at == Some(decided_until)
    }

    /// Notes an `ack` packet, and returns whether it is of the log in which this client's values are decided.
    ///
    /// Until the first value is decided, any log will do. Later the client `is_bound`. It then stops if a leader
    /// in another log is heard, and none in its own for `suspect`, because the rest of its values cannot follow
    /// those in the former log.
    #[inline]
    pub(super) fn admit(
        &mut self,
        now: Nanos,
        (packet, ack): (&Packet<'_>, &Ack),
        is_bound: bool,
        suspect: Nanos,
        out: &mut Outbox,
    ) -> bool {
        let log_id = packet.header.log.get();
        if log_id != 0 && packet.has(flags::LEADING) {
            if log_id != self.log_id && (!is_bound || self.log_id == 0) {
                (self.log_id, self.ballot) = (log_id, None); // The ballots of two logs do not compare.
                out.set_log_id(log_id);
            }
            if log_id != self.log_id {
                if now.saturating_sub(self.log_heard) >= suspect {
                    out.stop(Stop::OtherLog { own: self.log_id, new: log_id });
                }
                return false;
            }
            self.log_heard = now;
        }
        self.heard = Some((now, AcceptorsHeard { heard: ack.heard.get(), blank: ack.blank.get() }));
        true
    }

    /// Follows a new leader, which knows only the decided entries.
    pub(super) fn follow(&mut self, leader: ProcessId, ballot: Ballot, decided_until: u64, setup: &Setup) {
        self.former_ballot = self.former_ballot.max(self.ballot);
        self.ballot = Some(ballot);
        self.ack = AckRecord::new_zeroed();
        self.ack.credit = ((FIRST_CREDIT * cost(setup.layout.packet)) as u32).into();
        self.ack.received_until = decided_until.into();
        self.ack_sequence = (leader.incarnation, 0);
    }

    /// Follows no leader and no log any more.
    pub(super) fn forget(&mut self) {
        (self.ballot, self.log_id) = (None, 0);
    }

    /// Notes a packet with a record for this session, and returns whether a later one has overtaken it.
    #[inline]
    pub(super) fn is_overtaken(&mut self, packet: &Packet<'_>) -> bool {
        let sequence = (packet.sender.incarnation, packet.header.sequence());
        let is_overtaken = sequence < self.ack_sequence;
        if !is_overtaken {
            self.ack_sequence = sequence;
        }
        is_overtaken
    }

    /// Believes this record from now on.
    #[inline]
    pub(super) fn on_record(&mut self, record: &AckRecord) {
        self.ack = *record;
    }

    /// The leader lacks an entry that this client has forgotten, so it can decide no later one. Stops the client
    /// if that is final (invariant 40).
    ///
    /// A leader acknowledges nothing before it has learned all that lower ballots have decided. So
    /// one that outranks all former leaders has lost that entry for certain. Any other may just be
    /// deposed.
    #[cold]
    pub(super) fn on_lag(
        &mut self,
        now: Nanos,
        record: &AckRecord,
        decided_until: u64,
        setup: &Setup,
        out: &mut Outbox,
    ) {
        let mut is_lost = self.former_ballot.is_some() && self.former_ballot < self.ballot;
        if record.heard_until() > self.lag_asked_from {
            self.lag_asked_from = out.sequence();
            is_lost |= self.lag.note(now, decided_until, setup.suspect.max(LEADER_SUSPECT)).is_some();
        }
        if is_lost {
            out.stop(Stop::SetBack);
        }
    }

    /// The leader tells whether it holds clients back.
    pub(super) fn on_retention(&mut self, body: &Retention, decided_until: u64, out: &mut Outbox) {
        let holds = body.holds_clients == 1;
        if holds != self.held_at.is_some() {
            out.notice(if holds { Notice::AwaitsSave } else { Notice::SaveArrived });
        }
        self.held_at = holds.then_some(decided_until);
    }
}
