use super::super::safety::checkpoint::CheckpointWriter;
use super::super::tests::{Driver, LOG, setup};
use super::*;
use wire::{Ballot, Checkpoint, EntryHeader, JoinAnswer, ProcessId, Repair, Retention, Watermark};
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
    for (again, printed, stop) in [
        ([value(1), Vec::new()], &b"1\n3\n"[..], None),
        ([value(2), Vec::new()], b"1\n", Some(Stop::Conflict { instance: 0 })),
        ([value(1), value(2)], b"1\n", Some(Stop::Conflict { instance: 1 })),
    ] {
        let mut learner = learner(Position::START);
        decide(&mut learner, 0, FIRST, &value(1));
        decide(&mut learner, 1, FIRST, &[]);
        // These take the window's slots of instances 0 and 1.
        (0..2).for_each(|at| _ = decide(&mut learner, 2 * crate::limits::PIPELINE + at, SECOND, &[]));
        assert_eq!(decide(&mut learner, 2, SECOND, &value(3)), b"1\n");
        assert_eq!(decide(&mut learner, 1, SECOND, &again[1]), b"1\n");
        assert_eq!(decide(&mut learner, 0, SECOND, &again[0]), printed);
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
        let mut learner = learner(Position::new(LOG, instance, 1));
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
        let mut learner = learner(Position::new(LOG, from, 0));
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
    let position = Position::new(LOG, 10, 1);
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

/// For four suspicion times the leader of `FIRST` says that its log ends at `end`. Two acceptors
/// have this promise and top.
fn hear_leader(learner: &mut Driver<Learner>, end: u64, (promised, top): (Ballot, u64)) {
    let leader = ProcessId { role: Role::Proposer, id: 1, incarnation: FIRST.incarnation() };
    let watermark = Watermark { ballot: FIRST.into(), decided_until: end.into(), proposed_until: end.into() };
    let heartbeat =
        JoinAnswer { ballot: promised.into(), life: 1.into(), top: top.into(), ..JoinAnswer::new_zeroed() };
    for _ in 0..8 {
        learner.now += learner.role.setup.suspect / 2;
        (1..=2)
            .for_each(|id| learner.hears(acceptor(id), 0, &heartbeat, [1_u64.to_be_bytes(); 3].as_bytes()));
        learner.hears(leader, 0, &watermark, &[]);
        learner.turn();
    }
}

#[test]
fn a_leader_that_stays_behind_stops_a_learner_only_if_a_majority_confirms_it_and_its_end() {
    for (majority, stop) in [((FIRST, 1), Some(Stop::SetBack)), ((FIRST, 2), None), ((SECOND, 1), None)] {
        let mut learner = learner(Position::START);
        (0..2).for_each(|instance| _ = decide(&mut learner, instance, FIRST, &[]));
        learner.role.ask_for_end();
        hear_leader(&mut learner, 1, majority);
        assert_eq!((learner.out.stopping(), learner.role.has_read_to_end()), (stop, false));
    }
}

#[test]
fn a_leader_with_a_lower_ballot_is_followed_only_if_a_majority_has_lost_the_higher_one() {
    for (promised, is_followed) in [(FIRST, true), (SECOND, false)] {
        let mut learner = learner(Position::START);
        learner.role.reader.heard(SECOND, super::super::tests::address(Role::Proposer, 1));
        hear_leader(&mut learner, 0, (promised, 0));
        assert_eq!((learner.out.stopping(), learner.role.has_read_to_end()), (None, is_followed));
    }
}

#[test]
fn an_earlier_run_counts_only_in_its_own_log() {
    use super::super::safety::{continuity::EarlierRun, last_batch::BatchChecksum};
    let last_batch = Some(BatchChecksum { instance: 0, checksum: BatchChecksum::of(&value(1)) });
    for (log_id, until, batch, stop) in [
        (LOG, 1, 1, None),
        (LOG, 1, 2, Some(Stop::SetBack)),
        (LOG, 2, 1, Some(Stop::SetBack)),
        (LOG + 2, 2, 2, None),
    ] {
        let run = EarlierRun { log_id, until, last_batch, digest: None };
        let make = |setup| Learner::new(setup, ValueFormat::Value, Some(Position::START)).continuing(run);
        let mut learner = Driver::new(setup(Role::Learner, 1, 1), make);
        decide(&mut learner, 0, FIRST, &value(batch));
        hear_leader(&mut learner, 1, (FIRST, 1));
        assert_eq!(learner.out.stopping(), stop);
    }
}

#[test]
fn a_position_beyond_the_end_is_refused_although_an_acceptor_with_another_order_has_reached_it() {
    let mut learner = learner(Position::new(LOG, 0, 1));
    learner.role.learned.hears_decided(9);
    hear_leader(&mut learner, 0, (FIRST, 0));
    assert_eq!(learner.out.stopping(), Some(Stop::SetBack));
}

#[test]
fn a_learner_that_has_caught_up_from_the_head_delivers_only_what_follows() {
    let part = |number, text: &str| {
        let ends = (text.matches('\n').count() as u16).into();
        [EntryHeader { ends, ..EntryHeader::new(1, 1, number, text.len()) }.as_bytes(), text.as_bytes()]
            .concat()
    };
    let mut learner = learner(super::super::safety::value_list::HEAD);
    decide(&mut learner, 0, FIRST, &part(0, "a\nb"));
    assert_eq!(learner.role.begin_at_end(), None, "no leader has told the end");
    hear_leader(&mut learner, 2, (FIRST, 2));
    assert_eq!(learner.role.begin_at_end(), None, "an instance is missing");
    assert_eq!(decide(&mut learner, 1, FIRST, &[]), b"");
    let end = Some(Position::new(LOG, 0, 1));
    assert_eq!([learner.role.begin_at_end(), learner.role.position()], [end; 2]);
    assert_eq!(decide(&mut learner, 2, FIRST, &part(1, "c\n")), b"bc\n");
}

#[test]
fn a_leader_of_an_earlier_epoch_stops_a_learner_only_if_its_log_has_no_seal() {
    let nodes = Vec::from_iter((1..=3).map(|id| crate::protocol::members::founder(id, "db".into(), [0, 0])));
    let first = wire::MemberList { log: LOG, version: 1, nodes, ..Default::default() };
    let seal = wire::MemberList { version: 2, ends: Some(5), ..first.clone() }.to_bytes().unwrap();
    let leader = ProcessId { role: Role::Proposer, id: 1, incarnation: FIRST.incarnation() };
    let watermark = Watermark { ballot: FIRST.into(), decided_until: 5.into(), proposed_until: 5.into() };
    for (begins, acceptors, top, shows_seal, stop) in [
        (7, 2, 5, false, Some(Stop::SetBack)),
        (5, 2, 5, false, None),
        (7, 2, 5, true, None),
        (7, 2, 6, false, None),
        (7, 1, 5, false, None),
    ] {
        let mut learner = learner(Position::START);
        (0..9).for_each(|instance| _ = decide(&mut learner, instance, FIRST, &[]));
        learner.role.learned.adopt(wire::MemberList { version: 5, epoch: 2, begins, ..first.clone() });
        let heartbeat =
            JoinAnswer { ballot: FIRST.into(), life: 1.into(), top: top.into(), ..JoinAnswer::new_zeroed() };
        for _ in 0..16 {
            learner.now += learner.role.setup.suspect / 2;
            for id in 1..=acceptors {
                learner.hears(acceptor(id), 0, &heartbeat, [1_u64.to_be_bytes(); 3].as_bytes());
            }
            learner.hears(leader, 0, &watermark, &[]);
            if shows_seal {
                learner.hears(leader, 0, &wire::Members::new_zeroed(), seal.as_bytes());
            }
        }
        assert_eq!(learner.out.stopping(), stop, "{begins} {acceptors} {top} {shows_seal}");
    }
}

#[test]
fn a_learner_says_why_it_ignores_a_packet() {
    let mut learner = learner(Position::START);
    assert_eq!(decide(&mut learner, 0, FIRST, &value(1)), b"1\n");
    assert_eq!(learner.out.take_ignore_reason(), None);

    let leader = ProcessId { role: Role::Proposer, id: 1, incarnation: 1 };
    let ballot = Ballot::new(Ballot::floor(1).round() + 1, 1, 1).into();
    learner.hears(leader, 0, &Watermark { ballot, ..Watermark::new_zeroed() }, &[]);
    assert_eq!(learner.out.take_ignore_reason(), Some(IgnoreReason::OtherEpoch));

    learner.out.host_mut().withholds_log = true;
    assert_eq!(decide(&mut learner, 1, FIRST, &value(2)), b"1\n");
    assert_eq!(learner.out.take_ignore_reason(), Some(IgnoreReason::LogWithheld));

    learner.out.host_mut().home_log = LOG + 2;
    assert_eq!(decide(&mut learner, 1, FIRST, &value(2)), b"1\n");
    assert_eq!(learner.out.take_ignore_reason(), Some(IgnoreReason::OtherLog));
}
