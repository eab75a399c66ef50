//! What replicas write into the log about a callback that has failed, and to ask for a comparison.
//!
//! A note is a tick with a text. Release 0.9 and other services ignore the text, so it needs no protocol level.

use crate::calls::UnansweredCalls;
use crate::envelope::{Envelope, put_numbers, take_number};
use crate::protocol::safety::value_list::{Position, ValueOrigin};
use crate::service::{Step, ValueId};
use alloc::vec::Vec;
use wire::ServiceName;

const MAGIC: &[u8] = b"failure\n";
const FAILED: u64 = 0;
const REJECTED: u64 = 1;
const LEFT: u64 = 2;
const PASSED: u64 = 3;
const VOID: u64 = 4;
const COMPARE: u64 = 5;
const UNANSWERED: u64 = 6;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Note<'a> {
    /// A vote: the step has failed in this run of the sender, which goes on only if the step is void.
    Failed(Step),
    /// A vote: the sender's release rejects the command.
    Rejected(Step),
    /// A vote on all later values: this run of the sender ends with the value at this position.
    Left(Position),
    /// A vote for an earlier run of the sender, which was killed.
    Unanswered(UnansweredCalls),
    /// A verdict: the sender has applied the step.
    Passed(Step),
    /// A verdict: the step has no effect, and its caller gets this reply.
    Void { step: Step, first_vote: ValueId, reply: &'a [u8] },
    /// The sender has started, and asks all replicas for a digest of the state after this note.
    Compare,
}

impl<'a> Note<'a> {
    /// `None`: the value is no note of this service.
    #[inline]
    pub fn read(service: ServiceName, origin: &ValueOrigin, value: &'a [u8]) -> Option<Note<'a>> {
        Note::parse(service, Envelope::text_of_tick(origin.session, origin.sequence, value)?)
    }

    /// Reads the note of any service.
    pub fn read_any(origin: &ValueOrigin, value: &'a [u8]) -> Option<Note<'a>> {
        let text = Envelope::text_of_tick(origin.session, origin.sequence, value)?;
        Note::parse(ServiceName::from_be_bytes(*text.strip_prefix(MAGIC)?.first_chunk()?), text)
    }

    #[cold]
    fn parse(service: ServiceName, text: &'a [u8]) -> Option<Note<'a>> {
        let from = &mut text.strip_prefix(MAGIC)?.strip_prefix(&service.to_be_bytes())?;
        Some(match take_number(from)? {
            FAILED => Note::Failed(take_step(from)?),
            REJECTED => Note::Rejected(take_step(from)?),
            LEFT => Note::Left(Position::new(
                take_number(from)?.try_into().ok()?,
                take_number(from)?,
                take_number(from)?.try_into().ok()?,
            )),
            PASSED => Note::Passed(take_step(from)?),
            VOID => Note::Void { step: take_step(from)?, first_vote: take_id(from)?, reply: from },
            UNANSWERED => {
                Note::Unanswered(UnansweredCalls { session: take_number(from)?, from: take_number(from)? })
            }
            COMPARE => Note::Compare,
            _ => return None,
        })
    }

    /// The text of its tick.
    pub(super) fn write(self, service: ServiceName) -> Vec<u8> {
        let mut text = [MAGIC, &service.to_be_bytes()].concat();
        match self {
            Note::Failed(step) => put_step(&mut text, FAILED, step),
            Note::Rejected(step) => put_step(&mut text, REJECTED, step),
            Note::Left(Position { log_id, instance, index, .. }) => {
                put_numbers(&mut text, [LEFT, log_id.into(), instance, index.into()]);
            }
            Note::Unanswered(calls) => put_numbers(&mut text, [UNANSWERED, calls.session, calls.from]),
            Note::Compare => put_numbers(&mut text, [COMPARE]),
            Note::Passed(step) => put_step(&mut text, PASSED, step),
            Note::Void { step, first_vote, reply } => {
                put_step(&mut text, VOID, step);
                put_id(&mut text, first_vote);
                text.extend_from_slice(reply);
            }
        }
        text
    }
}

fn put_id(to: &mut Vec<u8>, id: ValueId) {
    put_numbers(to, [id.client.into(), id.session, id.sequence]);
}

fn put_step(to: &mut Vec<u8>, kind: u64, step: Step) {
    put_numbers(to, [kind]);
    put_id(to, step.value);
    put_numbers(to, [step.number]);
}

fn take_id(from: &mut &[u8]) -> Option<ValueId> {
    let client = take_number(from)?.try_into().ok()?;
    Some(ValueId { client, session: take_number(from)?, sequence: take_number(from)? })
}

fn take_step(from: &mut &[u8]) -> Option<Step> {
    Some(Step { value: take_id(from)?, number: take_number(from)? })
}

#[cfg(test)]
mod tests {
    use super::*;

    const STEP: Step = Step { value: ValueId { client: 1, session: 2, sequence: 3 }, number: 4 };
    const VOID_NOTE: Note<'_> =
        Note::Void { step: STEP, first_vote: ValueId { client: 5, session: 6, sequence: 7 }, reply: b"why" };

    #[test]
    fn only_its_own_service_reads_a_note_and_only_a_whole_one() {
        let (own, other) = ("shop".parse().unwrap(), ServiceName::NONE);
        let left = Note::Left(Position::new(8, 9, 10));
        let unanswered = Note::Unanswered(UnansweredCalls { session: 2, from: 3 });
        for note in [
            Note::Failed(STEP),
            Note::Rejected(STEP),
            left,
            unanswered,
            Note::Passed(STEP),
            VOID_NOTE,
            Note::Compare,
        ] {
            let text = note.write(own);
            assert_eq!((Note::parse(own, &text), Note::parse(other, &text)), (Some(note), None));
            assert!((0..text.len() - b"why".len()).all(|cut| Note::parse(own, &text[..cut]).is_none()));
        }
    }

    /// Logs and archives keep notes, and a replay must never change.
    #[test]
    fn a_verdict_keeps_its_bytes() {
        let numbers = [4_u64, 1, 2, 3, 4, 5, 6, 7].map(u64::to_be_bytes).concat();
        let text = [b"failure\n", &[0; ServiceName::LENGTH][..], &numbers, b"why"].concat();
        assert_eq!(VOID_NOTE.write(ServiceName::NONE), text);
    }
}
