//! What lets a later run of a client verify the input that it skips.
//!
//! The client hashes its input, and appends the digest of all whole values so far to each entry. The
//! session table copies these eight bytes, and checkpoints carry them. So the digest always matches
//! the count of decided values, it survives trimming, and no server hashes anything.

use super::super::outbox::{Outbox, To};
use super::super::safety::sessions::{InputNote, OMITTED_DIGEST};
use super::{Client, Nanos, QUESTION};
use alloc::boxed::Box;
use core::hash::Hasher;
use wire::{AckRecord, DIGESTED, Role, Submit};

/// Hashes values, each with the newline after it.
pub type InputHasher = twox_hash::XxHash3_64;

/// Bytes of a digest in an entry.
const DIGEST: usize = size_of::<u64>();

/// What the earlier sessions of a client have got decided.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ResumePoint {
    pub values: u64,
    /// `None` if the last of them came without a digest.
    pub digest: Option<u64>,
    /// The last of them is from level 1, so it could have none.
    pub predates_digests: bool,
}

#[derive(Default)]
pub(super) struct Resumption {
    is_asking: bool,
    ask_at: Nanos,
    answer: Option<InputNote>,
    hashers: Option<Box<Hashers>>,
}

struct Hashers {
    closed: InputHasher,
    /// A client that moves cuts its undecided entries anew, and hashes them again from here.
    decided: InputHasher,
}

impl Resumption {
    /// Bytes that each entry must leave free.
    pub fn reserved(&self) -> usize {
        if self.hashers.is_some() { DIGEST } else { 0 }
    }

    /// The same before any undecided entry was closed.
    pub fn rewound(mut self) -> Resumption {
        if let Some(hashers) = &mut self.hashers {
            hashers.closed = hashers.decided.clone();
        }
        self
    }
}

impl Client {
    /// Ends the earlier sessions, and asks what they have got decided. Call it until it answers, and
    /// offer nothing before.
    pub fn resume_point(&mut self) -> Option<ResumePoint> {
        self.begin_session();
        self.resumption.is_asking = self.resumption.answer.is_none();
        let noted = self.resumption.answer?.digest.get();
        let digest = (noted > OMITTED_DIGEST).then_some(noted);
        Some(ResumePoint { values: self.former, digest, predates_digests: noted == 0 })
    }

    /// Sends digests from now on, if the log's protocol level allows it. `skipped` has hashed the
    /// values up to the [`ResumePoint`].
    pub fn resume(&mut self, skipped: InputHasher) {
        assert_eq!(self.progress.offered, 0, "digests cover the input from its start");
        if self.resumption.answer.is_some_and(|answer| answer.takes_digests != 0) {
            self.resumption.hashers = Some(Box::new(Hashers { closed: skipped.clone(), decided: skipped }));
        }
    }

    /// Repeats the question for the latest session, whose answer has the digest.
    pub(super) fn ask_for_digest(&mut self, now: Nanos, out: &mut Outbox) {
        if self.resumption.is_asking && self.former().is_some() && now >= self.resumption.ask_at {
            out.send(To::Group(Role::Proposer), &Submit::new(self.session, 0), &[]);
            self.resumption.ask_at = now + self.sender.timeout();
            self.sender.back_off();
            out.arm(QUESTION, self.resumption.ask_at);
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

    /// Hashes the entry that is being closed, and appends the digest if a value ends in it.
    pub(super) fn append_digest(&mut self) {
        let Some(mut hashers) = self.resumption.hashers.take() else { return };
        let entry = self.entry(self.closed_until);
        let (whole, rest) = entry.bytes().split_at(entry.whole());
        hashers.closed.write(whole);
        let digest = hashers.closed.finish().to_be_bytes();
        hashers.closed.write(rest);
        self.resumption.hashers = Some(hashers);
        let at = self.slot(self.closed_until);
        let slot = &mut self.slots[at];
        if slot.values > 0 {
            self.bytes[slot.end()..][..DIGEST].copy_from_slice(&digest);
            slot.length += DIGEST;
            slot.ends |= DIGESTED;
        }
    }

    /// Hashes the oldest entry, which is now decided.
    pub(super) fn hash_decided(&mut self) {
        if let Some(mut hashers) = self.resumption.hashers.take() {
            hashers.decided.write(self.entry(self.decided_until).bytes());
            self.resumption.hashers = Some(hashers);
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
    use wire::{Batch, EntryHeader, level};
    use zerocopy::IntoBytes;

    #[test]
    fn the_log_has_the_digest_of_the_decided_lines_after_every_entry_checkpoint_and_move() {
        let mut random = Random::new(1);
        let lines: Vec<_> =
            (0..60).map(|at| format!("{at}").repeat(random.between(0, 1500) as usize) + "\n").collect();
        let (mut client, mut state) = (Client::new(setup(Role::Client, 1, 5)), LogState::new(1));
        state.sessions.level = level::CONTROLS;
        client.resumption.answer = Some(zerocopy::transmute!(state.sessions.input_note(1)));
        client.resume(InputHasher::default());
        client.offer(lines.concat().as_bytes());
        while client.progress.decided < 60 {
            if client.decided_until % 7 == 6 {
                let mut setup = setup(Role::Client, 1, 5);
                setup.layout.packet = random.between(1252, 3000) as usize;
                client = client.in_successor(setup);
            }
            if client.open() {
                client.close_entry();
            }
            let entry = client.entry(client.decided_until);
            assert!(entry.piece.len() <= client.room);
            let bytes = [EntryHeader::of(&entry).as_bytes(), entry.piece].concat();
            state.instance(Batch::parse(&bytes).unwrap(), tail(&entry), |_, _| {});
            client.advance(client.decided_until + 1);
            let mut checkpoint = Vec::new();
            state.copy_to(&mut checkpoint);
            state = LogState::from_bytes(&checkpoint, 1).unwrap();
            let (session, decided) =
                (state.sessions.get(1), lines[..client.progress.decided as usize].concat());
            assert_eq!(
                session.input_digest,
                if decided.is_empty() { 0 } else { InputHasher::oneshot(decided.as_bytes()) }
            );
        }
    }
}
