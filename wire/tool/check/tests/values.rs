//! What is proposed, voted for and chosen.

use super::*;

#[test]
fn two_values_in_one_ballot_are_a_violation_and_one_value_sent_twice_is_none() {
    let mut bench = Bench::new();
    let sent = bench.proposes(1, 1, 0, "a");
    bench.captured(&sent);
    bench.proposes(1, 1, 0, "a");
    bench.proposes(2, 2, 0, "b");
    bench.gives_no_alarm();

    let mut bench = Bench::new();
    bench.proposes(1, 1, 0, "a");
    bench.proposes(1, 1, 0, "b");
    bench.breaks(Rule::OneValue);
}

#[test]
fn a_repair_with_another_value_than_the_2a_of_its_ballot_is_a_violation() {
    let told = |text: &str| {
        let mut bench = Bench::with_one_decided();
        bench.acceptor(1, &value(0, ballot(1, 1)), &[&batch(0, text)]);
        bench
    };
    told("a").gives_no_alarm();
    told("b").breaks(Rule::OneValue);
}

#[test]
fn another_value_in_a_higher_ballot_than_the_chosen_one_is_a_violation_and_in_a_lower_one_it_is_not() {
    let mut bench = Bench::new();
    bench.proposes(1, 1, 0, "b");
    bench.proposes(2, 2, 0, "a");
    bench.votes(1, ballot(2, 2), &[(0, 1)]);
    bench.votes(2, ballot(2, 2), &[(0, 1)]);
    bench.proposes(3, 3, 0, "a");
    bench.gives_no_alarm();

    let mut bench = Bench::with_one_decided();
    bench.proposes(2, 2, 0, "b");
    bench.breaks(Rule::OneDecision);
}

#[test]
fn two_decided_values_are_a_violation_whoever_sends_them() {
    let mut bench = Bench::with_one_decided();
    let sender = |id| ProcessId { role: Role::Proposer, id, incarnation: FIRST };
    bench.sends(sender(2), flags::DECIDED, &value(0, ballot(1, 1)), &[&batch(0, "a")]);
    bench.sends(sender(2), flags::DECIDED, &value(0, ballot(1, 1)), &[&batch(0, "a")]);
    bench.gives_no_alarm();

    let mut bench = Bench::without_founding(Order::Unknown);
    bench.sends(sender(1), flags::DECIDED, &value(5, ballot(1, 1)), &[&batch(0, "a")]);
    bench.sends(sender(2), flags::DECIDED, &value(5, ballot(2, 1)), &[&batch(0, "b")]);
    bench.breaks(Rule::OneDecision);
}

#[test]
fn votes_of_a_life_that_another_voter_knows_to_be_over_choose_nothing() {
    let run = |known: u64| {
        let mut bench = Bench::new();
        bench.proposes(1, 1, 0, "a");
        bench.votes_as((1, FIRST), [0, 0, 0], ballot(1, 1), &[(0, 1)]);
        bench.votes_as((2, FIRST), [known, 0, 0], ballot(1, 1), &[(0, 1)]);
        bench.proposes(2, 2, 0, "b");
        bench
    };
    run(FIRST + 5).gives_no_alarm();
    run(0).breaks(Rule::OneDecision);
}

#[test]
fn a_vote_for_what_nobody_proposed_is_a_violation_only_when_all_of_the_proposer_was_captured() {
    let run = |missed: bool| {
        let mut bench = Bench::new();
        bench.proposes(1, 1, 0, "a");
        if missed {
            bench.misses(Role::Proposer, 1);
        }
        bench.votes(1, ballot(1, 1), &[(0, 2)]);
        bench
    };
    run(false).breaks(Rule::Proposed);
    run(true).cannot_judge(Rule::Proposed);
}

#[test]
fn a_vote_far_ahead_of_all_that_was_proposed_is_a_violation() {
    let run = |first: u64| {
        let mut bench = Bench::new();
        bench.proposes(1, 1, 0, "a");
        bench.proposes(1, 1, 1, "b");
        bench.votes(1, ballot(1, 1), &[(first, first + 1)]);
        bench
    };
    run(1).gives_no_alarm();
    run(1 << 33).breaks(Rule::Proposed);
}

#[test]
fn where_the_order_is_known_a_vote_comes_after_its_proposal() {
    let run = |mut bench: Bench| {
        bench.votes(1, ballot(1, 1), &[(0, 1)]);
        bench.proposes(1, 1, 0, "a");
        bench
    };
    run(Bench::new()).breaks(Rule::Proposed);
    run(Bench::founded(Order::Unknown)).gives_no_alarm();
}

#[test]
fn values_in_fragments_are_compared_once_they_are_whole() {
    use wire::{Piece, Spanning};
    let proposes = |letters: [&str; 2], captured: usize| {
        let mut bench = Bench::new();
        for (letter, pieces) in letters.into_iter().zip([3, captured]) {
            let batch = batch(0, &letter.repeat(3000));
            for index in 0..pieces {
                let (piece, bytes) = Piece::cut(&batch, 1200, index, 0);
                bench.proposer(1, &Phase2a::new(0, 0, 1).fragment(piece), &[bytes]);
            }
        }
        bench
    };
    proposes(["a", "a"], 3).gives_no_alarm();
    proposes(["a", "b"], 2).gives_no_alarm();
    proposes(["a", "b"], 3).breaks(Rule::OneValue);
}
