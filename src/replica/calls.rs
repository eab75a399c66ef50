//! Calls and reads in flight: when each is submitted, and who gets which reply.
//!
//! A call is a value in the session of the replica's client. Its number in that session identifies
//! the caller. Reads need no value: see `calls/reads.rs`.
//!
//! A command travels as it is, unless it needs an [`Envelope`] for the time or a request id. A *tick* is
//! an envelope without a command or a caller, which makes timers fire.
//!
//! Calls get consecutive ids, and are tracked and answered in ranges. So a call allocates nothing here.
//! [`Admission`] bounds the submitted calls, and [`CALL_QUEUE`] the others.

mod answer_mark;
mod group_commit;
mod queue;
mod reads;
mod reply_batch;
mod wait_list;

pub use answer_mark::{AnswerMark, UnansweredCalls};
pub use reply_batch::{ReplyBatch, ReplySlice};

use super::admission::Admission;
use super::door::{self, Passage, Ruling};
use super::envelope::{self, Context, Envelope, ShapeNote};
use super::replies::RequestId;
use super::rollout::ShapeNeed;
use super::service::TIME_TICK;
use super::status::{Briefing, Gate, Status};
use super::timeline;
use crate::limits::{CALL_QUEUE, MS, VALUE_MAX};
use crate::protocol::Nanos;
use crate::protocol::client::Client;
use crate::protocol::safety::sessions::Session;
use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::ops::{Deref, Range};
use group_commit::{Backlog, GroupCommit};
use queue::CommandQueue;
use reads::{Read, ReadState};
use reply_batch::{ReplyBuffer, ReplyRun};
use wait_list::WaitList;

/// The least time between two ticks of one replica.
const TICK_PAUSE: Nanos = 10 * MS;

/// Roughly what a waiting caller takes in memory beside its command, in bytes.
const CALLER_BYTES: usize = 256;

/// How much memory an empty buffer of commands or replies keeps for the next ones.
const KEPT_BYTES: usize = 1 << 20;

/// What a caller wants applied.
#[derive(Clone, Copy, Debug)]
pub struct Command<'a> {
    pub id: Option<RequestId>,
    pub bytes: &'a [u8],
    /// The typed state machine of this replica can decode it.
    pub is_validated: bool,
    pub ruling: Ruling<&'a [u8]>,
    /// A normal form that the log prefers to the ruling, or no bytes.
    pub exact: &'a [u8],
}

impl<'a> From<&'a [u8]> for Command<'a> {
    fn from(bytes: &'a [u8]) -> Command<'a> {
        Command { id: None, bytes, is_validated: false, ruling: Ruling::Open, exact: &[] }
    }
}

/// Identifies a call or a read. Each gets the number after that of the one before.
pub type CallId = u64;

/// Why a caller gets no reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoReply {
    /// The command never left this process. Reads fail this way, too.
    NotSubmitted,
    /// The command has this number in the session. It may be applied, or not.
    OutcomeUnknown(u64),
    /// The command is applied, typically in a state that came from a peer.
    Applied,
    /// This try has no effect.
    Refused(Refusal),
}

/// Why a command is not applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// It needs an envelope, and the state machine has a position but stores no records.
    Database,
    /// It leaves no room for its envelope.
    TooLong,
    /// The reply table no longer covers its request id. An earlier try may have been applied.
    TooOld,
    /// Its request id came with another command before.
    IdReused,
    /// Its request id is new, and too many others came within the window.
    TooManyIds,
}

/// What consecutive calls get. The reply to a read is empty, and a read is answered alone.
pub struct Answer<'a> {
    pub calls: Range<CallId>,
    pub replies: Result<ReplySlice<'a>, NoReply>,
}

#[derive(Default)]
pub struct Calls {
    next_id: CallId,
    /// The client's session, once the replica has caught up with its first entry.
    session: Option<Session>,
    queued: CommandQueue,
    /// Holds one command in its envelope, until the client has copied it.
    sealed: Vec<u8>,
    admission: Admission,
    group_commit: GroupCommit,
    /// The commands that await `apply`, also those whose callers have left.
    submitted: VecDeque<Span>,
    /// How many commands those are.
    unapplied: usize,
    /// Those without a mark come last.
    reads: WaitList<Read>,
    /// A read for the calls below its id, which the recorded shape would refuse. Their callers may have seen
    /// an upgrade that this replica has yet to apply.
    shape_read: Option<Read>,
    /// Such a read is complete for the calls below this one.
    refusable_until: CallId,
    read_state: ReadState,
    answers: VecDeque<HeldAnswer>,
    replies: ReplyBuffer,
    briefing: Briefing,
    /// The first queued command waits for the protocol level or the time, and not for room.
    is_gated: bool,
    /// A tick is due, which has seen this many timers.
    due_tick: Option<u64>,
    /// The number of the last tick in the session, and when it was submitted.
    last_tick: (u64, Nanos),
    /// The same for time ticks, which need no pause.
    is_time_tick_due: bool,
    last_time_tick: u64,
    /// [`Calls::clear`] has met submitted calls.
    has_cleared_calls: bool,
    is_abandoned: bool,
    /// The host sets this before the first call, if it can keep a mark.
    pub answer_mark: Option<Box<dyn Deref<Target = AnswerMark> + Send>>,
}

/// Consecutive calls whose commands are also consecutive in the session.
struct Span {
    calls: Range<CallId>,
    /// The number of the first command in the session, from 1.
    number: u64,
}

/// An [`Answer`] that the host has not taken yet.
struct HeldAnswer {
    calls: Range<CallId>,
    /// The index of the first reply in [`Calls::replies`].
    first: Result<usize, NoReply>,
}

impl Calls {
    /// Whether the queue has room for this many more calls or reads, with this many bytes of commands.
    /// Otherwise the host refuses them as an overload.
    #[inline]
    pub fn has_room_for(&self, callers: usize, bytes: usize) -> bool {
        (self.queued.len() + self.reads.len() + callers) * CALLER_BYTES + self.queued.bytes() + bytes
            <= CALL_QUEUE
    }

    /// The id that the next call or read gets.
    #[inline]
    pub fn next_id(&self) -> CallId {
        self.next_id
    }

    /// Queues a call, or a read if there is no command. [`Calls::submit`] should follow.
    #[inline]
    pub fn push(&mut self, command: Option<Command<'_>>) -> CallId {
        let id = self.next_id;
        self.next_id += 1;
        match command {
            Some(command) => {
                self.queued.push(id, command);
                self.group_commit.note_command();
            }
            None => self.reads.push(id, Read::new(id)),
        }
        id
    }

    /// Takes the replica's news. `latest` is as for [`super::Replica::advance`], which comes after this.
    /// Returns when the host should come back for a tick.
    pub fn brief(&mut self, now: Nanos, briefing: Briefing, latest: &Session) -> Option<Nanos> {
        let (number, submitted) = self.last_tick;
        // A service that nobody has used leaves the order empty.
        let is_unused =
            briefing.status.applied.is_none() && self.queued.is_empty() && !briefing.wants_upgrade;
        let tick = briefing.tick.filter(|_| briefing.shape_need == ShapeNeed::Settled || !is_unused);
        let tick = tick.filter(|_| number <= latest.values - latest.former);
        let tick = tick.map(|(due, seen)| (due.max(submitted + TICK_PAUSE), seen));
        let time_tick = briefing.time_tick.filter(|_| self.last_time_tick <= latest.values - latest.former);
        self.briefing = briefing;
        self.queued.release_spare(now);
        self.due_tick = tick.filter(|(due, _)| now >= *due).map(|(_, seen)| seen);
        self.is_time_tick_due = time_tick.is_some_and(|due| now >= due);
        tick.map(|(due, _)| due).into_iter().chain(time_tick).filter(|due| now < *due).min()
    }

    /// As of the last briefing, and of the last command that a caller has sent.
    pub fn status(&self) -> Status {
        self.briefing.status
    }

    /// Whether a tick will soon start timers. Without a replica they would wait for the next one to
    /// start.
    pub fn awaits_timer_start(&self) -> bool {
        self.briefing.has_unstarted_timers && self.briefing.status.is_ready && self.briefing.offset.is_some()
    }

    /// The replica's estimate of cluster time, if it needs one and has one.
    pub fn cluster_time(&self, now: &dyn Fn() -> Nanos) -> Option<Nanos> {
        self.briefing.time(now)
    }

    /// Hands the client as much as it has room for. Returns whether the client should take a turn.
    /// `now` reads the clock of [`Calls::brief`]; a plain command does not need it.
    #[inline]
    pub fn submit(&mut self, client: &mut Client, now: &dyn Fn() -> Nanos) -> bool {
        let backlog = Backlog {
            queued: self.queued.len(),
            queued_bytes: self.queued.bytes(),
            unapplied: self.unapplied,
            has_reader: self.has_queued() && self.has_unplaced_read(),
            is_decided: client.progress().decided == client.progress().offered,
        };
        self.group_commit.writes_overlap = client.writes_overlap;
        let has_work = !self.group_commit.holds(backlog, now) && self.has_queued()
            || !self.reads.is_empty()
            || self.is_tick_due();
        has_work && self.offer_all(client, now)
    }

    /// The acceptors have no disks, so commands never wait to share a sync.
    pub fn disable_group_commit(&mut self) {
        self.group_commit.is_disabled = true;
    }

    /// New commands wait to share a sync. The host must call [`Calls::submit`] again by this time.
    #[inline]
    pub fn held_until(&self) -> Option<Nanos> {
        self.group_commit.deadline()
    }

    /// How many more commands would end that wait.
    #[inline]
    pub fn awaited_callers(&self) -> Option<usize> {
        self.group_commit.awaited(self.unapplied, self.queued.len())
    }

    fn offer_all(&mut self, client: &mut Client, now: &dyn Fn() -> Nanos) -> bool {
        let mut has_offered = false;
        if let Some(session) = self.session {
            let before = client.progress().offered;
            if self.has_queued() && self.held_until().is_none() {
                self.submit_commands(&session, client, now);
            }
            if self.briefing.has_level
                && let Some(tick) = self.due_tick.map(|seen| self.briefing.tick(seen, now))
                && client.has_room_for(envelope::OVERHEAD_MAX + tick.command.len())
            {
                self.due_tick = None;
                let value = tick.seal(session.incarnation, session.former + client.progress().offered);
                self.last_tick = (offer(client, &value), now());
            }
            if self.is_time_tick_due && client.has_room_for(envelope::OVERHEAD_MAX + TIME_TICK.len()) {
                let value = self
                    .briefing
                    .time_tick(now)
                    .seal(session.incarnation, session.former + client.progress().offered);
                (self.is_time_tick_due, self.last_time_tick) = (false, offer(client, &value));
            }
            has_offered = client.progress().offered > before;
            if has_offered && !self.has_queued() && !self.group_commit.is_disabled {
                client.flush(); // Otherwise the last calls would need a sync of their own.
            }
        } else if !self.queued.is_empty() || self.is_tick_due() {
            // A new replica may need a peer's state. If that held the command, its reply would be lost.
            has_offered = client.begin_session();
        }
        let has_reads = !self.reads.is_empty() || self.shape_read.is_some();
        has_reads && self.place_reads(client) || has_offered
    }

    /// Empties the batch, and keeps the replies that belong to calls.
    pub fn applied(&mut self, batch: &mut ReplyBatch) {
        let Some(last) = batch.last.take() else { return };
        self.briefing.status.applied = Some(last);
        self.briefing.has_unstarted_timers = self.briefing.has_timers; // until the next briefing knows
        let mut index = self.next_reply_index();
        self.replies.append(&mut batch.replies);
        for ReplyRun { session, sequences, verdict } in batch.runs.drain(..) {
            let count = sequences.end - sequences.start;
            if let Some(own) = self.session.filter(|own| own.incarnation == session) {
                let first = sequences.start - own.former + 1;
                self.skip_through(first - 1);
                self.answer_through(first + count - 1, |number| {
                    verdict.map(|()| index + (number - first) as usize).map_err(NoReply::Refused)
                });
            }
            index += count as usize;
        }
    }

    /// The state machine has applied this many commands, of any client, in this time.
    #[inline]
    pub fn measure(&mut self, commands: u64, took: Nanos) {
        self.admission.measure(commands, took);
    }

    /// A command has failed, so few calls may be in flight until [`Calls::measure`] allows more.
    pub fn throttle(&mut self) {
        self.admission.close_down();
    }

    /// The state holds this much of the client's session.
    pub(super) fn advance(&mut self, latest: &Session, client: &Client) {
        let is_new =
            self.session.replace(*latest).is_none_or(|known| known.incarnation != latest.incarnation);
        if let Some(mark) = self.answer_mark.as_ref().filter(|_| is_new) {
            mark.begin(latest.incarnation, latest.former);
        }
        self.skip_through(latest.values - latest.former);
        self.pass_marks(latest, client);
    }

    /// The next callers to wake. Ask only while [`super::Replica::may_answer`].
    #[inline]
    pub fn next_answer(&mut self) -> Option<Answer<'_>> {
        let HeldAnswer { calls, first } = self.answers.pop_front()?;
        let count = (calls.end - calls.start) as usize;
        Some(Answer { calls, replies: first.map(|first| self.replies.slice(first, count)) })
    }

    /// What to tell a caller that has no answer yet, and is about to be withdrawn.
    pub fn outcome(&self, id: CallId) -> NoReply {
        let span = self.submitted.get(self.submitted.partition_point(|span| span.calls.end <= id));
        if let Some(span) = span.filter(|span| span.calls.contains(&id)) {
            return NoReply::OutcomeUnknown(span.number + id - span.calls.start);
        }
        let answer = self.answers.iter().find(|answer| answer.calls.contains(&id));
        answer.map_or(NoReply::NotSubmitted, |answer| answer.first.err().unwrap_or(NoReply::Applied))
    }

    /// Removes those of these calls and reads that are still queued, and returns how many that were. Each
    /// of the others is still part of an [`Answer`] later.
    pub fn withdraw(&mut self, calls: Range<CallId>) -> usize {
        self.group_commit.is_deserted = true;
        self.reads.remove(&calls, drop) + self.queued.remove(&calls)
    }

    /// Forgets all calls and reads. None of them gets an answer.
    pub fn clear(&mut self) {
        self.withdraw(0..self.next_id);
        self.submitted.clear();
        self.answers.clear();
        self.has_cleared_calls |= core::mem::take(&mut self.unapplied) > 0;
    }

    /// No call gets an answer any more. The first time, this returns whether some were submitted and not applied.
    pub(super) fn abandon(&mut self) -> bool {
        !core::mem::replace(&mut self.is_abandoned, true) && (self.has_cleared_calls || self.unapplied > 0)
    }

    #[inline]
    pub fn has_queued(&self) -> bool {
        !self.queued.is_empty()
    }

    #[inline]
    pub fn has_answers(&self) -> bool {
        !self.answers.is_empty()
    }

    /// How many calls are not submitted yet.
    pub fn queue_length(&self) -> usize {
        self.queued.len()
    }

    /// Whether no call or read waits for the cluster.
    #[inline]
    pub fn is_idle(&self) -> bool {
        self.queued.is_empty() && self.submitted.is_empty() && self.reads.is_empty()
    }

    /// Whether [`super::Replica::advance`] or [`Calls::submit`] may have work. A plain call needs neither.
    pub fn needs_client(&self, latest: &Session) -> bool {
        let is_skipped =
            self.submitted.front().is_some_and(|span| span.number <= latest.values - latest.former);
        is_skipped || !self.queued.is_empty() || self.reads_need_client() || self.is_tick_due()
    }

    /// Whether a caller waits for the host to catch up, to brief, or to hand out a refusal.
    #[inline]
    pub fn needs_host(&self) -> bool {
        self.has_queued() && (self.session.is_none() || self.is_gated) || self.has_answers()
    }

    #[inline]
    fn is_tick_due(&self) -> bool {
        self.due_tick.is_some() || self.is_time_tick_due
    }

    fn submit_commands(&mut self, session: &Session, client: &mut Client, now: &dyn Fn() -> Nanos) {
        // A log at its bound takes few batches, so calls would keep the time tick out that the next save needs.
        if self.briefing.shape_need != ShapeNeed::Settled || self.briefing.is_undated && client.awaits_save()
        {
            self.is_gated = true;
            return;
        }
        if client.awaits_save() {
            self.admission.narrow();
        }
        let contract = self.briefing.contract.as_deref();
        self.queued.take_while(|call, command @ Command { id, .. }| {
            let passage = door::pass(contract, self.briefing.validation, command);
            let (bytes, note) = match &passage {
                Ok(Passage { command, validation }) => (&**command, validation.map(ShapeNote::Validated)),
                Err(_) if call >= self.refusable_until => {
                    self.shape_read.get_or_insert(Read::new(self.next_id));
                    self.is_gated = true;
                    return false;
                }
                Err(reply) => {
                    if self.answers.is_empty() {
                        self.replies.clear();
                    }
                    self.answers
                        .push_back(HeldAnswer { calls: call..call + 1, first: Ok(self.replies.len()) });
                    self.replies.push(reply);
                    return true;
                }
            };
            let has_room = bytes.len() + envelope::OVERHEAD_MAX <= VALUE_MAX;
            let sequence = session.former + client.progress().offered;
            let must_wrap = id.is_some()
                || note.is_some()
                || Envelope::open(session.incarnation, sequence, bytes).is_some();
            let fits = bytes.len() + envelope::OVERHEAD <= VALUE_MAX;
            let gate = match self.briefing.gate {
                // A translation may be longer than the command that the caller has passed.
                _ if !fits && (must_wrap || bytes.len() > VALUE_MAX) => Gate::Refuse(Refusal::TooLong),
                gate if must_wrap || self.briefing.gates_all => gate,
                _ => Gate::Open,
            };
            self.is_gated = gate == Gate::Wait;
            if let Gate::Refuse(refusal) = gate {
                let first = Err(NoReply::Refused(refusal));
                self.answers.push_back(HeldAnswer { calls: call..call + 1, first });
                return true;
            }
            if self.is_gated
                || !client.has_room_for(bytes.len() + envelope::OVERHEAD_MAX)
                || !self.admission.admits(self.unapplied)
            {
                return false;
            }
            let number = match (fits && (must_wrap || self.briefing.has_timers))
                .then(|| self.briefing.time(now))
                .flatten()
            {
                None if !must_wrap => offer(client, bytes),
                time => {
                    let context = has_room.then_some(Context { change: None, ..self.briefing.context });
                    let envelope = Envelope { time, id, tick: None, context, note, command: bytes };
                    envelope.seal_into(session.incarnation, sequence, &mut self.sealed);
                    offer(client, &self.sealed)
                }
            };
            self.unapplied += 1;
            match self.submitted.back_mut() {
                Some(span) if span.calls.end == call && span.number + span.len() == number => {
                    span.calls.end += 1
                }
                _ => self.submitted.push_back(Span { calls: call..call + 1, number }),
            }
            true
        });
    }

    /// Commands up to this number are in the state. Those that still wait were not applied here.
    fn skip_through(&mut self, last: u64) {
        self.answer_through(last, |_| Err(NoReply::Applied));
    }

    /// Answers the calls whose commands have numbers up to `last`. `first` maps a number to its reply.
    fn answer_through(&mut self, last: u64, first: impl Fn(u64) -> Result<usize, NoReply>) {
        while let Some(span) = self.submitted.front_mut().filter(|span| span.number <= last) {
            let count = span.len().min(last + 1 - span.number);
            let calls = span.calls.start..span.calls.start + count;
            if let (Some(mark), Some(session)) = (&self.answer_mark, &self.session) {
                mark.answer_below(session.former + span.number - 1 + count);
            }
            self.answers.push_back(HeldAnswer { calls, first: first(span.number) });
            span.calls.start += count;
            span.number += count;
            self.unapplied -= count as usize;
            self.group_commit.note_replies(count as usize);
            if span.calls.is_empty() {
                self.submitted.pop_front();
            }
        }
    }

    /// The index that the next reply gets. Replies that the host has taken are dropped first.
    fn next_reply_index(&mut self) -> usize {
        if self.answers.is_empty() {
            self.replies.clear();
        }
        self.replies.len()
    }
}

impl Span {
    fn len(&self) -> u64 {
        self.calls.end - self.calls.start
    }
}

impl Briefing {
    /// The tick of a replica that has seen this many timers.
    fn tick(&self, seen: u64, now: &dyn Fn() -> Nanos) -> Envelope<'_> {
        let tick = Envelope { tick: Some(seen), ..Envelope::default() };
        match (self.shape_need, &self.contract) {
            (ShapeNeed::Due { declaration, is_own }, Some(contract)) => {
                let command = if is_own { &contract.own[..] } else { &[] };
                let context =
                    timeline::is_late(self.context.seen).then_some(Context { change: None, ..self.context });
                Envelope { context, note: Some(ShapeNote::Declares(declaration)), command, ..tick }
            }
            (ShapeNeed::Begin, _) => Envelope { context: Some(self.context), ..tick },
            (ShapeNeed::Name { service, outcomes }, _) => {
                Envelope { note: Some(ShapeNote::TakesName { service, outcomes }), ..tick }
            }
            _ => Envelope { time: self.time(now), context: Some(self.context), ..tick },
        }
    }

    fn time_tick(&self, now: &dyn Fn() -> Nanos) -> Envelope<'static> {
        let context = Some(Context { change: None, ..self.context });
        Envelope { time: self.time(now), tick: Some(0), context, command: TIME_TICK, ..Envelope::default() }
    }

    /// The cluster time, if the replica needs it and knows it.
    fn time(&self, now: &dyn Fn() -> Nanos) -> Option<Nanos> {
        self.offset.map(|offset| offset.saturating_add(now()))
    }
}

/// Returns the value's number in the session.
#[inline]
fn offer(client: &mut Client, value: &[u8]) -> u64 {
    client.offer_listed(value);
    client.progress().offered
}
