//! What a proposer shares with the acceptor and the learner of its node.

use super::*;
use crate::protocol::learner::Learner;
use crate::protocol::safety::deliver::ValueFormat;
use crate::protocol::safety::shared_run::SharedRun;
use crate::protocol::safety::store::Store;
use crate::protocol::safety::value_list::{Position, ValueCursor};
use crate::protocol::tests::{LOG, TestPacket, address};
use wire::{Phase2a, Stamp};

const LEADER: ProcessId = ProcessId { role: Role::Proposer, id: 2, incarnation: 2 };
const THEIRS: Ballot = Ballot::new(1, 2, 2);

fn learner(format: ValueFormat) -> Driver<Learner> {
    Driver::new(setup(Role::Learner, 1, 9), |setup| Learner::new(setup, format, Some(Position::START)))
}

/// A batch with one entry.
fn entry(client: u16, session: u64, number: u64, text: &str) -> Vec<u8> {
    let ends = (text.matches('\n').count() as u16).into();
    [
        EntryHeader { ends, ..EntryHeader::new(client, session, number, text.len()) }.as_bytes(),
        text.as_bytes(),
    ]
    .concat()
}

fn proposal(instance: u64, batch: &[u8]) -> TestPacket {
    let stamp = Stamp { sequence: instance, log: LOG, flags: 0 };
    TestPacket::new(LEADER, stamp, &Phase2a::new(instance, 0, THEIRS.round()), batch)
}

fn watermark(until: u64) -> Watermark {
    Watermark { ballot: THEIRS.into(), decided_until: until.into(), proposed_until: until.into() }
}

/// The role hears of these proposals, and that they are decided.
fn decide(driver: &mut Driver<impl Process>, first: u64, batches: &[Vec<u8>]) {
    for (instance, batch) in (first..).zip(batches) {
        driver.role.packet(
            0,
            address(Role::Proposer, 2),
            &proposal(instance, batch).parse(),
            &mut driver.out,
        );
    }
    driver.hears(LEADER, 0, &watermark(first + batches.len() as u64), &[]);
}

/// What the proposer would write into a checkpoint.
fn state(bench: &Bench) -> Vec<u8> {
    let mut bytes = Vec::new();
    bench.role.proposals.state().copy_to(&mut bytes);
    bytes
}

/// What the acceptor shares after it has stored these batches.
fn shared(store: &mut Store, first: u64, batches: &[Vec<u8>]) -> Option<SharedRun> {
    let proposals: Vec<_> =
        (first..).zip(batches).map(|(instance, batch)| proposal(instance, batch)).collect();
    let (packets, before): (Vec<_>, _) =
        (proposals.iter().map(TestPacket::parse).collect(), store.appended());
    for (instance, batch) in (first..).zip(batches) {
        store.put(instance, THEIRS, wire::Batch::again(batch), false).unwrap();
    }
    store.share(before, &packets)
}

/// Three full batches, with values that straddle them.
fn run_of_batches() -> Vec<Vec<u8>> {
    (0..3)
        .map(|number| entry(1, 1, number, &format!("{}\n", number.to_string().repeat(499)).repeat(3)[..1200]))
        .collect()
}

#[test]
fn a_proposer_copies_the_learners_state_only_for_open_sessions_and_always_comes_to_its_own() {
    let steps = [
        (vec![entry(1, 1, 0, "a\n"), entry(2, 1, 0, "b\nbegun")], false),
        (vec![entry(1, 1, 1, "c\nhalf"), Vec::new(), entry(2, 1, 1, " and more")], true),
        (vec![entry(1, 1, 1, "c\nhalf"), entry(1, 1, 5, "gap\n"), entry(2, 1, 2, " done\n")], true),
        (vec![entry(1, 1, 2, " again"), entry(1, 2, 0, "a later session\n")], false),
        (vec![entry(1, 1, 3, "superseded\n")], false),
        (vec![Vec::new()], true),
    ];
    let (mut copier, mut alone, mut learner) = (Bench::new(), Bench::new(), learner(ValueFormat::List));
    let mut next = 0;
    for (batches, is_copied) in steps {
        decide(&mut copier, next, &batches);
        decide(&mut alone, next, &batches);
        decide(&mut learner, next, &batches);
        next += batches.len() as u64;
        learner.turn();
        copier.driver.role.copy_applied(0, &learner.role, &mut copier.driver.out);
        assert_eq!(copier.role.decided_until() == next, is_copied, "{next}");
        copier.turn();
        alone.turn();
        assert_eq!((copier.role.decided_until(), state(&copier)), (next, state(&alone)));
    }
}

#[test]
fn a_proposer_copies_nothing_that_it_does_not_know_decided_or_that_the_learner_has_handed_to_its_output() {
    for (format, hears_it) in [(ValueFormat::List, false), (ValueFormat::Value, true)] {
        let (mut bench, mut learner) = (Bench::new(), learner(format));
        let batches = [entry(1, 1, 0, "a\n"), entry(1, 1, 1, "b\nunfinished")];
        decide(&mut bench, 0, &batches[..1]);
        bench.turn();
        bench.driver.hears(LEADER, 0, &Phase2a::new(1, 0, THEIRS.round()), &batches[1]);
        if hears_it {
            bench.driver.hears(LEADER, 0, &watermark(2), &[]);
        }
        decide(&mut learner, 0, &batches);
        learner.turn();
        bench.driver.role.copy_applied(0, &learner.role, &mut bench.driver.out);
        assert_eq!((learner.role.delivered_until(), bench.role.decided_until()), (2, 1));
    }
}

#[test]
fn a_learner_delivers_what_its_leader_has_counted_and_still_gets_a_vote_of_each_acceptor() {
    let (mut bench, mut learner) = (Bench::leading(), learner(ValueFormat::List));
    bench.submits(0);
    bench.turn();
    let me = ProcessId { role: Role::Proposer, id: 1, incarnation: 9 };
    learner.hears(me, 0, &Phase2a::new(0, 0, OWN.round()), bench.role.proposals.window().bytes(0).unwrap());
    let mut vote = |id: u16| {
        bench.votes(id, OWN, &[(0, 1)]);
        let (sender, stamp) =
            (ProcessId { role: Role::Acceptor, id, incarnation: 1 }, Stamp { log: LOG, ..Stamp::default() });
        let packet =
            TestPacket::new(sender, stamp, &Phase2b { ballot: OWN.into(), ..Phase2b::new_zeroed() }, &[]);
        let is_enough = bench.role.count_for(0, &packet.parse(), &mut learner.role);
        learner.turn();
        (is_enough, learner.role.delivered_until())
    };
    assert_eq!([vote(1), vote(1), vote(3), vote(3)], [(false, 0), (true, 0), (false, 1), (true, 1)]);
}

#[test]
fn an_acceptor_shares_only_a_regular_run_of_which_it_has_just_stored_everything() {
    let batches = run_of_batches();
    assert_eq!(*shared(&mut Store::default(), 0, &batches).unwrap().bytes(), batches.concat());
    let mut store = Store::default();
    assert!(shared(&mut store, 1, &batches[1..2]).is_none(), "it is short");
    assert!(shared(&mut store, 0, &batches).is_none(), "one batch was there before");
    let uneven = [batches[0].clone(), entry(1, 1, 1, "short"), batches[2].clone()];
    assert!(shared(&mut Store::default(), 0, &uneven).is_none());
}

#[test]
fn a_learner_delivers_from_a_shared_run_after_the_acceptor_has_forgotten_it() {
    let (batches, mut learners) = (run_of_batches(), [(); 2].map(|()| learner(ValueFormat::List)));
    learners[0].role.point_into(shared(&mut Store::default(), 0, &batches).as_ref());
    let values = learners.each_mut().map(|learner| {
        decide(learner, 0, &batches);
        learner.role.point_into(None);
        decide(learner, 3, &[entry(1, 1, 3, "end\nnot shared\n")]);
        learner.turn();
        let ((list, held), mut cursor) = (learner.role.values(), ValueCursor::default());
        let next = || list.next(&mut cursor, held).map(|(origin, bytes)| (origin, bytes.to_vec()));
        core::iter::from_fn(next).collect::<Vec<_>>()
    });
    assert_eq!(learners.map(|learner| learner.role.learned().window().run(1).is_some()), [true, false]);
    assert_eq!((values[0].len(), &values[0]), (8, &values[1]));
}

#[test]
fn a_new_leader_proposes_shared_batches_again_and_then_lets_go_of_their_run() {
    let (mut bench, batches) = (Bench::new(), run_of_batches());
    let run = shared(&mut Store::default(), 0, &batches).unwrap();
    bench.role.point_into(Some(&run));
    for (instance, batch) in (0..).zip(&batches) {
        bench.driver.hears(LEADER, 0, &Phase2a::new(instance, 0, THEIRS.round()), batch);
    }
    bench.role.point_into(None);
    assert!(!run.bytes().is_unique());
    let proposals = &mut bench.role.proposals;
    proposals.heard_of(THEIRS);
    let ballot = proposals.campaign().unwrap();
    for acceptor in [1, 2] {
        bench.promises(acceptor, ballot, 0..3, 0, &[(0, THEIRS), (1, THEIRS), (2, THEIRS)]);
    }
    let proposals = &mut bench.role.proposals;
    assert_eq!(proposals.prepared(false), crate::protocol::safety::proposals::Preparation::Leads);
    for (instance, batch) in (0..).zip(&batches) {
        assert_eq!(proposals.proposal(instance).1[wire::BATCH_AT..], batch[..]);
    }
    assert!(run.bytes().is_unique());
}
