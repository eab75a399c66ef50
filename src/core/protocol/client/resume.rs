//! What a client learns about its earlier sessions, so that it can resume its input behind their values.

use super::{Client, ClientTimer, InputHasher, Nanos};
use crate::protocol::Outbox;
use crate::protocol::safety::sessions::{InputNote, OMITTED_DIGEST};
use wire::AckRecord;

/// What the earlier sessions of a client have got decided.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ResumePoint {
    pub values: u64,
    /// `None` if the last of them came without a digest.
    pub digest: Option<u64>,
    /// The last of them is from level 1, so it could have none.
    pub predates_digests: bool,
}

/// What a leader has told about the earlier sessions.
#[derive(Default)]
pub(super) struct Resumption {
    /// Their values in the order. Known once an entry of this session is decided.
    former: u64,
    /// The client waits for their digest, and asks again at this time.
    is_asking: bool,
    ask_at: Nanos,
    answer: Option<InputNote>,
}

impl Resumption {
    /// The earlier sessions have ended with so many values in the order.
    #[inline]
    pub(super) fn set_former(&mut self, values: u64) {
        self.former = values;
    }
}

impl Client {
    /// Begins this session in the log, if it has not begun. That ends the earlier ones of this client
    /// id. Returns whether there is a new entry to send.
    pub fn begin_session(&mut self) -> bool {
        let before = self.entries.closed_until();
        if before == 0 {
            self.mark();
        }
        self.entries.closed_until() > before
    }

    /// How many values of the earlier sessions of this client id are in the order. `None`: this one has
    /// not begun, so there may be more.
    #[inline]
    pub fn former(&self) -> Option<u64> {
        (self.decided_until() > 0).then_some(self.resumption.former)
    }

    /// Ends the earlier sessions, and asks what they have got decided. Call it until it answers, and
    /// offer nothing before.
    pub fn resume_point(&mut self) -> Option<ResumePoint> {
        self.begin_session();
        self.resumption.is_asking = self.resumption.answer.is_none();
        let noted = self.resumption.answer?.digest.get();
        let digest = (noted > OMITTED_DIGEST).then_some(noted);
        Some(ResumePoint { values: self.resumption.former, digest, predates_digests: noted == 0 })
    }

    /// Sends digests from now on, if the log's protocol level allows it. `skipped` has hashed the
    /// values up to the [`ResumePoint`].
    pub fn resume(&mut self, skipped: InputHasher) {
        assert_eq!(self.progress().offered, 0, "digests cover the input from its start");
        if self.resumption.answer.is_some_and(|answer| answer.takes_digests != 0) {
            self.entries.begin_digests(skipped);
        }
    }

    /// Repeats the question for the latest session, whose answer has the digest.
    pub(super) fn ask_for_digest(&mut self, now: Nanos, out: &mut Outbox) {
        if self.resumption.is_asking && self.former().is_some() && now >= self.resumption.ask_at {
            self.session.ask(out);
            self.resumption.ask_at = now + self.sender.estimate().timeout;
            self.sender.back_off();
            out.arm(ClientTimer::Question, self.resumption.ask_at);
        }
    }

    /// Takes such an answer, unless it is from before the earlier sessions ended.
    pub(super) fn hears_digest(&mut self, record: &AckRecord) {
        let note: InputNote = zerocopy::transmute!(record.beyond);
        let is_current = self.former().is_some_and(|former| note.takes_digests == 0 || note.values == former);
        if self.resumption.is_asking && is_current {
            self.resumption.answer = Some(note);
            self.sender.end_back_off();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::random::Random;
    use crate::protocol::safety::log_state::LogState;
    use crate::protocol::safety::sessions::tail;
    use crate::protocol::tests::setup;
    use wire::{Batch, Entry, EntryHeader, Role, level};
    use zerocopy::IntoBytes;

    #[test]
    fn the_log_has_the_digest_of_the_decided_lines_after_every_entry_checkpoint_and_move() {
        let mut random = Random::new(1);
        let lines: Vec<_> =
            (0..60).map(|at| format!("{at}").repeat(random.between(0, 1500) as usize) + "\n").collect();
        let (mut client, mut state) = (Client::new(setup(Role::Client, 1, 5)), LogState::new(1));
        state.sessions.level = level::stored::CONTROLS;
        client.resumption.answer = Some(zerocopy::transmute!(state.sessions.input_note(1)));
        client.resume(InputHasher::default());
        client.offer(lines.concat().as_bytes());
        while client.progress().decided < 60 {
            if client.decided_until() % 7 == 6 {
                let mut setup = setup(Role::Client, 1, 5);
                setup.layout.packet = random.between(1252, 3000) as usize;
                client = client.in_successor(setup);
            }
            client.flush();
            let entry = Entry {
                client: 1,
                incarnation: client.session(),
                ..client.entries.entry(client.decided_until())
            };
            assert!(entry.piece.len() <= client.setup.fill().entry_room());
            let bytes = [EntryHeader::of(&entry).as_bytes(), entry.piece].concat();
            state.instance(Batch::parse(&bytes).unwrap(), tail(&entry), |_, _| {});
            client.advance(client.decided_until() + 1);
            let mut checkpoint = Vec::new();
            state.copy_to(&mut checkpoint);
            state = LogState::from_bytes(&checkpoint, 1).unwrap();
            let (session, decided) =
                (state.sessions.get(1), lines[..client.progress().decided as usize].concat());
            assert_eq!(
                session.input_digest,
                if decided.is_empty() { 0 } else { InputHasher::oneshot(decided.as_bytes()) }
            );
        }
    }
}
