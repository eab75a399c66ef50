//! Calls and reads in flight: when each is submitted, and who gets which reply.
//!
//! A call is a value in the session of the replica's client. Its number in that session identifies
//! the caller. A read waits for a *mark*, an entry that leaves after the read began. Everything that
//! was decided earlier precedes the mark in the order, so the read is linearizable [Ongaro14 §6.4].
//!
//! `W` stands for a waiting caller. The queues hold one element per caller, which bounds them.

use crate::protocol::client::Client;
use crate::protocol::safety::sessions::Session;
use crate::protocol::safety::value_list::ValueOrigin;
use alloc::collections::VecDeque;
use alloc::vec::Vec;

/// Identifies a call or a read, to cancel it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct CallId(u64);

/// Why a caller gets no reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoReply {
    /// The command never left this process. Reads fail this way, too.
    NotSubmitted,
    /// The command has this number in the session. It may be applied, or not.
    OutcomeUnknown(u64),
    /// The command is applied, typically in a state that came from a peer.
    Applied,
}

/// The reply to a call. That of a read is empty.
pub type Answer = Result<Vec<u8>, NoReply>;

pub struct Calls<W> {
    last_id: CallId,
    /// The client's session, once the replica has caught up with its first entry.
    session: Option<Session>,
    queued: VecDeque<Waiting<W, Vec<u8>>>,
    /// With the number of each command, from 1.
    submitted: VecDeque<Waiting<W, u64>>,
    /// Those without a mark come last.
    reads: VecDeque<Waiting<W, Option<u64>>>,
    /// How often the client had migrated when the marks were set.
    moves: u32,
    answers: VecDeque<Waiting<W, Answer>>,
}

struct Waiting<W, T> {
    id: CallId,
    waiter: W,
    data: T,
}

impl<W, T> Waiting<W, T> {
    fn with<U>(self, data: U) -> Waiting<W, U> {
        Waiting { id: self.id, waiter: self.waiter, data }
    }
}

impl<W> Default for Calls<W> {
    fn default() -> Calls<W> {
        Calls {
            last_id: CallId::default(),
            session: None,
            queued: VecDeque::new(),
            submitted: VecDeque::new(),
            reads: VecDeque::new(),
            moves: 0,
            answers: VecDeque::new(),
        }
    }
}

impl<W> Calls<W> {
    /// Queues a call, or a read if there is no command. [`Calls::submit`] should follow.
    pub fn push(&mut self, command: Option<Vec<u8>>, waiter: W) -> CallId {
        self.last_id.0 += 1;
        let waiting = Waiting { id: self.last_id, waiter, data: None };
        match command {
            Some(command) => self.queued.push_back(waiting.with(command)),
            None => self.reads.push_back(waiting),
        }
        self.last_id
    }

    /// Hands the client as much as it has room for. Returns whether the client should take a turn.
    pub fn submit(&mut self, client: &mut Client) -> bool {
        let mut has_offered = false;
        if self.session.is_some() {
            while let Some(call) = pop_if(&mut self.queued, |command| client.has_room_for(command.len())) {
                let taken = client.offer_value(&call.data);
                assert!(taken > call.data.len(), "there was room for it");
                self.submitted.push_back(call.with(client.progress().offered));
                has_offered = true;
            }
        } else if !self.queued.is_empty() {
            // A new replica may need a peer's state. If that held the command, its reply would be lost.
            client.begin_session();
            has_offered = client.former().is_none();
        }
        self.forget_stale_marks(client);
        for read in self.reads.iter_mut().rev().take_while(|read| read.data.is_none()) {
            read.data = client.mark();
            has_offered |= read.data.is_some();
        }
        has_offered
    }

    /// Takes the reply to a command with the replica's client id, if a caller waits for it.
    pub fn applied(&mut self, command: &ValueOrigin, reply: &mut Vec<u8>) {
        let Some(own) = self.session.filter(|own| own.incarnation == command.session) else { return };
        let number = command.sequence - own.former + 1;
        self.skip_through(number - 1);
        if let Some(call) = pop_if(&mut self.submitted, |waiting| *waiting == number) {
            self.answers.push_back(call.with(Ok(core::mem::take(reply))));
        }
    }

    /// The state holds this much of the latest session with the replica's client id.
    pub fn advance(&mut self, latest: &Session, client: &Client) {
        if client.certain_session() != Some(latest.incarnation) {
            return;
        }
        self.session = Some(*latest);
        self.skip_through(latest.values - latest.former);
        self.forget_stale_marks(client);
        while let Some(read) = pop_if(&mut self.reads, |mark| mark.is_some_and(|mark| mark < latest.next)) {
            self.answers.push_back(read.with(Ok(Vec::new())));
        }
    }

    /// The next caller to wake. Ask only while [`super::Replica::may_answer`].
    pub fn next_answer(&mut self) -> Option<(W, Answer)> {
        self.answers.pop_front().map(|answer| (answer.waiter, answer.data))
    }

    /// Withdraws a caller, and tells what became of its command. `None`: it was answered already.
    pub fn cancel(&mut self, id: CallId) -> Option<(W, NoReply)> {
        if let Some(call) = remove(&mut self.submitted, id) {
            return Some((call.waiter, NoReply::OutcomeUnknown(call.data)));
        }
        let queued = remove(&mut self.queued, id).map(|call| call.waiter);
        if let Some(waiter) = queued.or_else(|| remove(&mut self.reads, id).map(|read| read.waiter)) {
            return Some((waiter, NoReply::NotSubmitted));
        }
        let at = self.answers.iter().position(|answer| answer.id == id)?;
        self.answers.remove(at).map(|answer| (answer.waiter, NoReply::Applied))
    }

    /// Withdraws all callers.
    pub fn cancel_all(&mut self) -> Vec<(W, NoReply)> {
        let answers = self.answers.drain(..).map(|answer| (answer.waiter, NoReply::Applied));
        let submitted =
            self.submitted.drain(..).map(|call| (call.waiter, NoReply::OutcomeUnknown(call.data)));
        let queued = self.queued.drain(..).map(|call| (call.waiter, NoReply::NotSubmitted));
        let reads = self.reads.drain(..).map(|read| (read.waiter, NoReply::NotSubmitted));
        answers.chain(submitted).chain(queued).chain(reads).collect()
    }

    pub fn has_queued(&self) -> bool {
        !self.queued.is_empty()
    }

    pub fn has_answers(&self) -> bool {
        !self.answers.is_empty()
    }

    /// Whether no caller waits for the cluster.
    pub fn is_idle(&self) -> bool {
        self.queued.is_empty() && self.submitted.is_empty() && self.reads.is_empty()
    }

    /// Whether [`Calls::advance`] or [`Calls::submit`] may have work. A plain call needs neither.
    pub fn needs_client(&self, latest: &Session) -> bool {
        let is_skipped =
            self.submitted.front().is_some_and(|call| call.data <= latest.values - latest.former);
        is_skipped || !self.queued.is_empty() || !self.reads.is_empty()
    }

    /// Whether a caller waits for room in the client.
    pub fn needs_room(&self) -> bool {
        self.session.is_some() && !self.queued.is_empty()
            || self.reads.back().is_some_and(|read| read.data.is_none())
    }

    /// Commands up to this number are in the state. Those that still wait were not applied here.
    fn skip_through(&mut self, number: u64) {
        while let Some(call) = pop_if(&mut self.submitted, |waiting| *waiting <= number) {
            self.answers.push_back(call.with(Err(NoReply::Applied)));
        }
    }

    /// A client renumbers its entries when it migrates.
    fn forget_stale_marks(&mut self, client: &Client) {
        if core::mem::replace(&mut self.moves, client.moves()) != self.moves {
            self.reads.iter_mut().for_each(|read| read.data = None);
        }
    }
}

fn pop_if<W, T>(
    queue: &mut VecDeque<Waiting<W, T>>,
    is_ready: impl FnOnce(&T) -> bool,
) -> Option<Waiting<W, T>> {
    if is_ready(&queue.front()?.data) { queue.pop_front() } else { None }
}

fn remove<W, T>(queue: &mut VecDeque<Waiting<W, T>>, id: CallId) -> Option<Waiting<W, T>> {
    queue.remove(queue.binary_search_by_key(&id, |waiting| waiting.id).ok()?)
}
