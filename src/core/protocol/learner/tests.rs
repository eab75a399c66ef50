use super::super::safety::checkpoint::CheckpointWriter;
use super::super::tests::{Driver, LOG, setup};
use super::*;
use wire::{Ballot, Checkpoint, EntryHeader, JoinAnswer, ProcessId, Repair, Retention};
use zerocopy::FromZeros;

const FIRST: Ballot = Ballot::new(1, 1, 1);
const SECOND: Ballot = Ballot::new(2, 1, 2);

fn learner(from: Position) -> Driver<Learner> {
    Driver::new(setup(Role::Learner, 1, 1), |setup| Learner::new(setup, ValueFormat::Value, Some(from)))
}

fn acceptor(id: u16) -> ProcessId {
    ProcessId { role: Role::Acceptor, id, incarnation: 1 }
}

/// A batch in which this client submits its id.
fn value(client: u16) -> Vec<u8> {
    let header = EntryHeader { ends: 1.into(), ..EntryHeader::new(client, 1, 0, 2) };
    [header.as_bytes(), format!("{client}\n").as_bytes()].concat()
}

/// Returns all that is printed after this decision.
fn decide(learner: &mut Driver<Learner>, instance: u64, ballot: Ballot, batch: &[u8]) -> Vec<u8> {
    learner.hears(
        acceptor(1),
        flags::DECIDED,
        &Repair { instance: instance.into(), ballot: ballot.into() },
        batch,
    );
    learner.turn();
    learner.out.output().joined(learner.role.send_buffer())
}

#[test]
fn a_new_ballot_is_delivered_only_if_it_continues_the_same_history() {
    for (again, printed, stop) in
        [(1, &b"1\n3\n"[..], None), (2, b"1\n", Some(Stop::Conflict { instance: 0 }))]
    {
        let mut learner = learner(Position::START);
        decide(&mut learner, 0, FIRST, &value(1));
        decide(&mut learner, 1, FIRST, &[]);
        // This one takes the window's slot of instance 0.
        decide(&mut learner, 2 * crate::limits::PIPELINE, SECOND, &[]);
        assert_eq!(decide(&mut learner, 2, SECOND, &value(3)), b"1\n");
        assert_eq!(decide(&mut learner, 0, SECOND, &value(again)), printed);
        assert_eq!(learner.out.stopping(), stop);
    }
}

#[test]
fn a_replica_still_saves_on_demand_after_it_has_heard_of_a_release() {
    let mut learner = learner(Position::START);
    (0..3).for_each(|instance| drop(decide(&mut learner, instance, FIRST, &[])));
    learner.role.set_saved(Position::START);
    let leader = ProcessId { role: Role::Proposer, id: 1, incarnation: 1 };
    for (newest, is_wanted) in [(u64::MAX, false), (0, true)] {
        let waiting =
            Retention { newest: newest.into(), level: 2, holds_clients: 1, ..Retention::new_zeroed() };
        learner.hears(leader, 0, &waiting, &[]);
        assert_eq!(learner.role.is_save_wanted(), is_wanted);
    }
}

#[test]
fn a_position_below_the_trim_point_serves_if_no_value_lies_in_between() {
    let mut state = LogState::new(4);
    for batch in [value(1), value(2), Vec::new(), Vec::new()] {
        state.instance(Batch::parse(&batch).unwrap(), 0, |_, _| {});
    }
    let mut writer = CheckpointWriter::new(1000);
    writer.begin(FIRST, 4, &state);
    let (headers, bytes) = writer.piece(0);
    let piece = [&headers[..], bytes].concat();
    let kept: Checkpoint = zerocopy::transmute!([4, 4, 5, 4, 4, 5].map(u64::to_be_bytes));
    for (instance, printed, stop) in
        [(1, &b"3\n"[..], None), (0, b"", Some(Stop::Trimmed { next: 0, kept_from: 4 }))]
    {
        let mut learner = learner(Position { log_id: LOG, instance, index: 1 });
        (1..=3).for_each(|id| learner.hears(acceptor(id), 0, &kept, &[]));
        decide(&mut learner, 4, FIRST, &piece);
        learner.hears(acceptor(1), 0, &kept, &[]);
        assert_eq!(decide(&mut learner, 5, FIRST, &value(3)), printed);
        assert_eq!(learner.out.stopping(), stop);
    }
}

#[test]
fn a_learner_that_trimming_overtakes_goes_on_if_it_misses_no_value() {
    let (mut state, batches) = (LogState::new(4), [value(1), value(2), Vec::new(), Vec::new()]);
    batches.iter().for_each(|batch| state.instance(Batch::parse(batch).unwrap(), 0, |_, _| {}));
    let mut writer = CheckpointWriter::new(1000);
    writer.begin(FIRST, 4, &state);
    let (headers, bytes) = writer.piece(0);
    let piece = [&headers[..], bytes].concat();
    let kept: Checkpoint = zerocopy::transmute!([4, 4, 5, 4, 4, 5].map(u64::to_be_bytes));
    for (from, reached, printed, stop) in [
        (2, 3, &b"3\n"[..], None),
        (0, 2, b"1\n2\n3\n", None),
        (0, 1, b"1\n", Some(Stop::Trimmed { next: 1, kept_from: 4 })),
    ] {
        let mut learner = learner(Position { log_id: LOG, instance: from, index: 0 });
        (0..reached).for_each(|at| _ = decide(&mut learner, at as u64, FIRST, &batches[at]));
        (1..=3).for_each(|id| learner.hears(acceptor(id), 0, &kept, &[]));
        decide(&mut learner, 4, FIRST, &piece);
        learner.hears(acceptor(1), 0, &kept, &[]);
        assert_eq!(decide(&mut learner, 5, FIRST, &value(3)), printed);
        assert_eq!(learner.out.stopping(), stop);
    }
}

#[test]
fn a_value_that_is_unfinished_at_such_a_checkpoint_is_printed_once() {
    let part = |number, text: &str| {
        let ends = u16::from(text.ends_with('\n')).into();
        [EntryHeader { ends, ..EntryHeader::new(1, 1, number, text.len()) }.as_bytes(), text.as_bytes()]
            .concat()
    };
    let (mut state, batches) = (LogState::new(2), [part(0, "a"), part(1, "b")]);
    batches.iter().for_each(|batch| state.instance(Batch::parse(batch).unwrap(), 1, |_, _| {}));
    let mut writer = CheckpointWriter::new(1000);
    writer.begin(FIRST, 2, &state);
    let (headers, bytes) = writer.piece(0);
    let kept: Checkpoint = zerocopy::transmute!([2, 2, 3, 2, 2, 3].map(u64::to_be_bytes));
    let mut learner = learner(Position { log_id: LOG, ..Position::START });
    decide(&mut learner, 0, FIRST, &batches[0]);
    (1..=3).for_each(|id| learner.hears(acceptor(id), 0, &kept, &[]));
    decide(&mut learner, 2, FIRST, &[&headers[..], bytes].concat());
    assert_eq!(decide(&mut learner, 3, FIRST, &part(2, "c\n")), b"abc\n");
}

#[test]
fn only_fresh_words_of_a_majority_put_a_position_into_the_future() {
    let position = Position { log_id: LOG, instance: 10, index: 1 };
    let mut learner = learner(position);
    let heartbeat =
        JoinAnswer { ballot: FIRST.into(), life: 1.into(), top: 10.into(), ..JoinAnswer::new_zeroed() };
    let later = learner.role.setup.suspect;
    for (now, id) in [(0, 1), (0, 2), (later, 1), (later, 1), (later, 2)] {
        assert_eq!(learner.out.stopping(), None);
        learner.now = now;
        learner.hears(acceptor(id), 0, &heartbeat, [1_u64.to_be_bytes(); 3].as_bytes());
        learner.turn();
    }
    assert_eq!(learner.out.stopping(), Some(Stop::Misplaced { position, place: Place::Future }));
}

#[test]
fn a_replica_that_begins_after_a_change_of_members_listens_to_the_new_voters() {
    let mut learner = learner(Position::START);
    learner.role.end.change_set(super::super::safety::quorum::Acceptors::new(&[7, 8]));
    assert_eq!(learner.role.link().acceptors(), 2);
}
