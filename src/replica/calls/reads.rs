//! The reads that wait at a replica.
//!
//! The learner *confirms* a read with a [quorum](crate::protocol::safety::read_quorum) of the voters.
//! Where it cannot, the read also gets a *mark*, an entry that leaves after the read began. Everything that
//! was decided earlier precedes the mark in the order, so that is linearizable too [Ongaro14 §6.4].

use super::{CallId, Calls, HeldAnswer};
use crate::limits::READ_OVERTAKES;
use crate::protocol::Nanos;
use crate::protocol::client::Client;
use crate::protocol::learner::Learner;
use crate::protocol::safety::sessions::Session;

pub(super) struct Read {
    pub id: CallId,
    mark: Option<u64>,
    /// How many values the client had taken when it first met this read.
    follows: Option<u64>,
}

/// What the reads of a replica share.
#[derive(Default)]
pub(super) struct ReadState {
    /// The learner was told of the reads below.
    told_until: CallId,
    needs_marks: bool,
    /// How often the client had migrated when the marks were set.
    moves: u32,
    /// The client's session, and whether the log is too full for its values.
    session: Option<u64>,
    is_log_full: bool,
    /// How many of its values were applied when they last held a read back, and since when.
    obstacle: Option<(u64, Nanos)>,
}

impl Read {
    pub(super) fn new(id: CallId) -> Read {
        Read { id, mark: None, follows: None }
    }
}

impl ReadState {
    /// A program may submit values and then read without awaiting them. Linearizability allows the read to
    /// overtake those values, but it does so only when they are stuck.
    fn awaits_values(&mut self, now: Nanos, values: u64, latest: &Session) -> bool {
        let applied =
            if self.session == Some(latest.incarnation) { latest.values - latest.former } else { 0 };
        if applied >= values || self.is_log_full {
            return false;
        }
        self.obstacle.take_if(|(before, _)| *before != applied);
        let (_, since) = *self.obstacle.get_or_insert((applied, now));
        now < since + READ_OVERTAKES
    }
}

impl Calls {
    /// Whether a read waits, or the learner still believes so.
    #[inline]
    pub fn has_reads(&self) -> bool {
        !self.reads.is_empty() || self.read_state.told_until > 0
    }

    /// Whether a read waits for [`Calls::request_reads`].
    #[inline]
    pub fn has_new_reads(&self) -> bool {
        self.reads.back().is_some_and(|read| read.id >= self.read_state.told_until)
    }

    /// Tells the learner which reads wait. Returns whether it should take a turn. [`Calls::submit`] should follow.
    pub fn request_reads(&mut self, learner: &mut Learner) -> bool {
        let ends = self.reads.front().zip(self.reads.back());
        let waiting = ends.map_or(0..0, |(first, last)| first.id..last.id + 1);
        (self.read_state.told_until, self.read_state.needs_marks) = (waiting.end, learner.needs_read_marks());
        learner.await_reads(waiting)
    }

    /// Whether [`Calls::complete_reads`] may have work.
    pub fn has_confirmed_reads(&self, learner: &Learner) -> bool {
        self.reads.front().is_some_and(|read| read.id < learner.confirmed_reads())
    }

    /// Answers the reads that the learner has confirmed. The replica must be
    /// [current](crate::Replica::is_current), and have applied all delivered values.
    pub fn complete_reads(&mut self, now: Nanos, learner: &Learner) {
        self.complete_reads_below(learner.confirmed_reads(), now, learner.session(learner.id()));
    }

    /// The same for the confirmed reads below this id, for which the state has all values.
    pub(crate) fn complete_reads_below(&mut self, until: CallId, now: Nanos, session: &Session) {
        while let Some(&Read { id, follows: Some(values), .. }) = self.reads.front()
            && id < until
            && !self.briefing.awaits_time
            && !self.read_state.awaits_values(now, values, session)
        {
            self.answer_first_read();
        }
    }

    /// Whether a read has yet to meet the client, has a mark, or needs one.
    pub(super) fn reads_need_client(&self) -> bool {
        self.reads.back().is_some_and(|read| read.follows.is_none() || self.read_state.needs_marks)
            || self.reads.front().is_some_and(|read| read.mark.is_some())
    }

    #[inline]
    pub(super) fn has_unplaced_read(&self) -> bool {
        self.reads.back().is_some_and(|read| read.follows.is_none())
    }

    /// Places new reads behind the client's values. Returns whether the client should take a turn.
    pub(super) fn place_reads(&mut self, client: &mut Client) -> bool {
        (self.read_state.session, self.read_state.is_log_full) =
            (client.certain_session(), client.awaits_save());
        for read in self.reads.iter_mut().rev().take_while(|read| read.follows.is_none()) {
            read.follows = Some(client.progress().offered);
        }
        self.forget_stale_marks(client);
        let (needs_marks, mut has_marked) = (self.read_state.needs_marks, false);
        let unmarked = self.reads.iter_mut().rev().take_while(|read| needs_marks && read.mark.is_none());
        for read in unmarked.chain(self.shape_read.as_mut().filter(|read| read.mark.is_none())) {
            read.mark = client.mark();
            has_marked |= read.mark.is_some();
        }
        has_marked
    }

    /// Completes the reads whose marks are in the state.
    pub(super) fn pass_marks(&mut self, latest: &Session, client: &Client) {
        self.forget_stale_marks(client);
        if let Some(read) = self.shape_read.take_if(|read| read.mark.is_some_and(|mark| mark < latest.next)) {
            self.refusable_until = read.id;
        }
        while let Some(&Read { mark: Some(mark), .. }) = self.reads.front()
            && mark < latest.next
            && !self.briefing.awaits_time
        {
            self.answer_first_read();
        }
    }

    fn answer_first_read(&mut self) {
        let Read { id, .. } = self.reads.pop_front().expect("the caller has looked at it");
        let first = Ok(self.next_reply_index());
        self.replies.push(&[]);
        self.answers.push_back(HeldAnswer { calls: id..id + 1, first });
    }

    /// A client renumbers its entries when it migrates.
    fn forget_stale_marks(&mut self, client: &Client) {
        if core::mem::replace(&mut self.read_state.moves, client.moves()) != client.moves() {
            self.reads.iter_mut().chain(&mut self.shape_read).for_each(|read| read.mark = None);
        }
    }
}
