//! What belongs to one start of a process.

use super::*;

#[test]
fn a_watermark_that_falls_is_a_violation_and_one_that_was_overtaken_is_not() {
    let mut bench = Bench::without_founding(Order::Unknown);
    bench.decided(1, 1, 5);
    bench.decided(1, 1, 4);
    bench.breaks(Rule::Watermarks);

    let mut sender = Bench::without_founding(Order::Unknown);
    let (four, five) = (sender.decided(1, 1, 4), sender.decided(1, 1, 5));
    let mut bench = Bench::without_founding(Order::Unknown);
    bench.captured(&five);
    bench.captured(&four);
    assert!(bench.checker.finish().is_fine());
}

#[test]
fn a_ballot_of_another_start_is_a_violation() {
    let asks = |ballot: Ballot| {
        let mut bench = Bench::new();
        bench.proposer(1, &Phase1a { ballot: ballot.into(), from: 0.into() }, &[]);
        bench
    };
    asks(ballot(1, 1)).gives_no_alarm();
    asks(ballot(1, 2)).breaks(Rule::Starts);
    asks(Ballot::new(1, 1, FIRST - 1)).breaks(Rule::Starts);
}

#[test]
fn a_fence_of_another_life_is_a_violation() {
    let asks = |life: u64| {
        let mut bench = Bench::new();
        bench.acceptor(1, &Join::new(50, Ballot::new(1, 1, life)), &[]);
        bench
    };
    asks(50).gives_no_alarm();
    asks(51).breaks(Rule::Starts);
}

#[test]
fn an_incarnation_that_two_starts_use_is_a_violation() {
    let mut bench = Bench::new();
    bench.proposes(1, 1, 0, "a");
    bench.sequences.remove(&(Role::Proposer as u8, 1, FIRST));
    bench.proposes(1, 1, 1, "b");
    bench.breaks(Rule::Starts);
}
