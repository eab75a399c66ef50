//! What is said to be decided needs its proof.

use super::*;

#[test]
fn a_watermark_needs_a_majority_in_one_ballot_for_all_below_it() {
    let mut bench = Bench::with_one_decided();
    bench.decided(1, 1, 1);
    bench.gives_no_alarm();

    let mut bench = Bench::with_one_decided();
    bench.decided(1, 1, 2);
    bench.breaks(Rule::Decided);

    let mut bench = Bench::new();
    bench.proposes(1, 1, 0, "a");
    bench.proposes(2, 2, 0, "a");
    bench.votes(1, ballot(1, 1), &[(0, 1)]);
    bench.votes(2, ballot(2, 2), &[(0, 1)]);
    bench.votes(3, ballot(2, 2), &[]);
    bench.decided(1, 1, 1);
    bench.breaks(Rule::Decided);
}

#[test]
fn a_watermark_over_a_hole_is_a_violation() {
    let mut bench = Bench::with_one_decided();
    bench.proposes(1, 1, 1, "b");
    bench.proposes(1, 1, 2, "c");
    (1..=3).for_each(|id| drop(bench.votes(id, ballot(1, 1), &[(2, 3)])));
    bench.decided(1, 1, 3);
    bench.breaks(Rule::Decided);
}

#[test]
fn one_acceptor_that_votes_twice_is_one_voter() {
    let mut bench = Bench::new();
    bench.proposes(1, 1, 0, "a");
    let vote = bench.votes(1, ballot(1, 1), &[(0, 1)]);
    bench.captured(&vote);
    bench.votes(1, ballot(1, 1), &[(0, 1)]);
    bench.votes(2, ballot(1, 1), &[]);
    bench.votes(3, ballot(1, 1), &[]);
    bench.decided(1, 1, 1);
    bench.breaks(Rule::Decided);
}

#[test]
fn the_votes_of_an_acceptor_that_starts_again_and_again_hide_nobody_elses() {
    let mut bench = Bench::new();
    bench.proposes(1, 1, 0, "a");
    let lives = [FIRST, 0, 0].map(U64::new);
    let range = RangeRecord::new(Range::new(0, 1));
    let ballot = ballot(1, 1);
    let body = vote(ballot, FIRST, 3);
    for start in 0..50 {
        let acceptor = ProcessId { role: Role::Acceptor, id: 1, incarnation: FIRST + start };
        bench.sends(acceptor, 0, &body, &[lives.as_bytes(), range.as_bytes()]);
    }
    bench.votes(2, ballot, &[(0, 1)]);
    bench.votes(3, ballot, &[]);
    bench.decided(1, 1, 1);
    bench.gives_no_alarm();
}

#[test]
fn a_claim_before_its_proof_is_a_violation_only_where_the_order_is_known() {
    let run = |order| {
        let mut bench = Bench::with_one_vote(order);
        bench.decided(1, 1, 1);
        bench.votes(2, ballot(1, 1), &[(0, 1)]);
        bench
    };
    run(Order::AsHappened).breaks(Rule::Decided);
    run(Order::Unknown).gives_no_alarm();
}

#[test]
fn a_claim_without_proof_is_a_violation_in_any_order_too() {
    let mut bench = Bench::with_one_vote(Order::Unknown);
    bench.decided(1, 1, 1);
    bench.breaks(Rule::Decided);
}

#[test]
fn a_missing_packet_of_an_acceptor_may_have_been_the_vote() {
    let mut bench = Bench::with_one_vote(Order::AsHappened);
    bench.misses(Role::Acceptor, 2);
    bench.decided(1, 1, 1);
    bench.cannot_judge(Rule::Decided);
}

#[test]
fn the_last_packets_of_one_that_is_not_heard_any_more_may_be_missing() {
    let mut bench = Bench::with_one_vote(Order::AsHappened);
    bench.decided(1, 1, 1);
    let report = bench.checker.finish();
    assert!(report.is_fine() && !report.unjudged.is_empty(), "{}", report.text(&[]));
}

#[test]
fn a_long_silence_is_one_only_where_the_capture_misses_nothing() {
    let silent = || {
        let mut bench = Bench::with_one_vote(Order::AsHappened);
        bench.frame += 11_000; // 11 s
        bench
    };
    let mut whole = silent();
    whole.decided(1, 1, 1);
    assert!(!whole.checker.finish().is_fine());
    let mut with_a_hole = silent();
    with_a_hole.misses(Role::Proposer, 1); // perhaps that of votes, too
    with_a_hole.decided(1, 1, 1);
    let report = with_a_hole.checker.finish();
    assert!(report.is_fine() && !report.unjudged.is_empty(), "{}", report.text(&[]));
}

#[test]
fn of_a_log_that_began_before_the_capture_decisions_without_votes_are_not_judged() {
    let mut bench = Bench::without_founding(Order::AsHappened);
    bench.proposes(1, 1, 900, "a");
    bench.votes(1, ballot(1, 1), &[(900, 901)]);
    bench.decided(1, 1, 900);
    bench.cannot_judge(Rule::Decided);
}

#[test]
fn a_repair_called_decided_needs_a_majority() {
    let sender = ProcessId { role: Role::Acceptor, id: 1, incarnation: FIRST };
    let mut bench = Bench::with_one_decided();
    bench.sends(sender, flags::DECIDED, &value(0, ballot(1, 1)), &[&batch(0, "a")]);
    bench.gives_no_alarm();

    let mut bench = Bench::with_one_decided();
    bench.proposes(1, 1, 1, "b");
    bench.votes(1, ballot(1, 1), &[(1, 2)]);
    bench.sends(sender, flags::DECIDED, &value(1, ballot(1, 1)), &[&batch(1, "b")]);
    bench.breaks(Rule::Decided);
}

#[test]
fn an_ack_before_the_decision_of_its_entry_is_a_violation() {
    let run = |until: u64| {
        let mut bench = Bench::with_one_decided();
        bench.proposes(1, 1, 1, "b");
        bench.votes(2, ballot(1, 1), &[(1, 2)]);
        bench.proposer(1, &Ack::new_zeroed(), &[acknowledgement(9, until).as_bytes()]);
        bench
    };
    run(1).gives_no_alarm();
    run(2).breaks(Rule::Acknowledged);
}

#[test]
fn where_packets_are_cut_a_missing_payload_is_no_other_payload() {
    let mut bench = Bench::new();
    bench.snap = 64;
    bench.proposes(1, 1, 0, "a");
    bench.proposes(1, 1, 0, "b");
    bench.snap = usize::MAX;
    (1..=3).for_each(|id| drop(bench.votes(id, ballot(1, 1), &[(0, 1)])));
    bench.decided(1, 1, 1);
    bench.gives_no_alarm();

    let mut bench = Bench::new();
    bench.proposes(1, 1, 0, "a");
    bench.snap = 50;
    (1..=3).for_each(|id| drop(bench.votes(id, ballot(1, 1), &[(0, 1)])));
    bench.snap = usize::MAX;
    bench.votes(1, ballot(1, 1), &[(0, 1)]);
    bench.decided(1, 1, 1);
    bench.cannot_judge(Rule::Decided);
}
