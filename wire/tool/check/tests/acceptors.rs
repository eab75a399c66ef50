//! Promises, lives and membership of acceptors.

use super::*;

#[test]
fn a_vote_or_promise_below_an_earlier_promise_is_a_violation_by_sequence_and_not_by_arrival() {
    let mut bench = Bench::new();
    bench.promises(1, ballot(2, 2), 0, &[]);
    bench.votes(1, ballot(1, 1), &[]);
    bench.breaks(Rule::Promises);

    let mut sender = Bench::without_founding(Order::Unknown);
    let earlier = sender.votes(1, ballot(1, 1), &[]);
    let later = sender.votes(1, ballot(2, 2), &[]);
    let mut bench = Bench::without_founding(Order::Unknown);
    bench.captured(&later);
    bench.captured(&earlier);
    bench.captured(&later);
    bench.gives_no_alarm();
}

#[test]
fn a_nack_names_a_promise_too() {
    let mut bench = Bench::new();
    let nack = Nack { refused: ballot(1, 1).into(), promised: ballot(3, 3).into() };
    bench.acceptor(1, &nack, &[]);
    bench.votes(1, ballot(2, 2), &[]);
    bench.breaks(Rule::Promises);
}

#[test]
fn a_promise_outlives_a_restart_in_one_life_and_not_the_beginning_of_another() {
    let run = |life: u64| {
        let mut bench = Bench::new();
        bench.votes(1, ballot(2, 2), &[]);
        let again = ProcessId { role: Role::Acceptor, id: 1, incarnation: FIRST + 1 };
        bench.sends(again, 0, &vote(ballot(1, 1), life, 0), &[]);
        bench.checker.finish()
    };
    assert!(run(FIRST).breaks(Rule::Promises));
    assert!(!run(FIRST + 1).breaks(Rule::Promises));
}

#[test]
fn who_promised_a_fence_keeps_that_promise() {
    let run = |vote: Ballot| {
        let mut bench = Bench::new();
        let body = JoinAnswer {
            joiner: 200.into(),
            ballot: Ballot::new(4, 2, 200).into(),
            life: FIRST.into(),
            ..JoinAnswer::new_zeroed()
        };
        bench.acceptor(1, &body, &[]);
        bench.votes(1, vote, &[]);
        bench
    };
    run(ballot(5, 1)).gives_no_alarm();
    run(ballot(3, 1)).breaks(Rule::Promises);
}

#[test]
fn a_1b_that_leaves_out_a_vote_or_names_a_lower_ballot_for_it_is_a_violation() {
    let run = |runs: &[Run]| {
        let mut bench = Bench::new();
        bench.proposes(2, 2, 0, "a");
        bench.votes(1, ballot(2, 2), &[(0, 1)]);
        bench.promises(1, ballot(3, 3), 1, runs);
        bench
    };
    run(&[Run::new(Range::new(0, 1), ballot(2, 2))]).gives_no_alarm();
    run(&[Run::new(Range::new(0, 1), ballot(3, 1))]).gives_no_alarm();
    run(&[]).breaks(Rule::Memory);
    run(&[Run::new(Range::new(0, 1), ballot(1, 1))]).breaks(Rule::Memory);
}

#[test]
fn who_knows_that_its_life_is_over_must_not_vote_from_it() {
    let mut bench = Bench::new();
    let lives = [FIRST + 9, 0, 0].map(U64::new);
    bench.acceptor(1, &vote(Ballot::ZERO, FIRST, 3), &[lives.as_bytes()]);
    bench.breaks(Rule::Lives);
}

#[test]
fn a_life_that_nobody_let_in_must_not_vote() {
    let run = |helpers: &[u16], witnesses: &[u16]| {
        let mut bench = Bench::new();
        (1..=3).for_each(|id| drop(bench.votes(id, ballot(1, 1), &[])));
        for id in witnesses {
            bench.acceptor(*id, &Witness::new(500, FIRST, LOG), &[]);
        }
        for id in helpers {
            let mut lives = [0, 0, 500].map(U64::new);
            lives[usize::from(*id) - 1] = FIRST.into();
            let body = JoinAnswer {
                joiner: 500.into(),
                ballot: ballot(1, 1).into(),
                life: FIRST.into(),
                ..JoinAnswer::new_zeroed()
            };
            bench.acceptor(*id, &body, &[lives.as_bytes()]);
        }
        let lives = [0, 0, 500].map(U64::new);
        let again = ProcessId { role: Role::Acceptor, id: 3, incarnation: 500 };
        bench.sends(again, 0, &vote(ballot(1, 1), 500, 3), &[lives.as_bytes()]);
        bench
    };
    run(&[1, 2], &[]).gives_no_alarm();
    run(&[1], &[]).breaks(Rule::Members);
    run(&[], &[2]).gives_no_alarm();
}

#[test]
fn more_acceptors_than_the_set_holds_are_a_violation() {
    let mut bench = Bench::new();
    (1..=3).for_each(|id| drop(bench.votes(id, ballot(1, 1), &[])));
    let lives = [FIRST, 0, 0].map(U64::new);
    bench.acceptor(4, &vote(Ballot::ZERO, FIRST, 3), &[lives.as_bytes()]);
    bench.breaks(Rule::Set);
}
