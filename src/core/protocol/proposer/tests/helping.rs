//! What a proposer tells processes that miss something.

use super::super::repair::KEPT;
use super::*;

fn leader_that_has_decided(instances: u64) -> Bench {
    let mut bench = Bench::leading();
    for number in 0..instances {
        bench.submits(number);
        bench.turn();
        for acceptor in [1, 2] {
            bench.votes(acceptor, OWN, &[(number, number + 1)]);
        }
    }
    bench.says("");
    bench
}

#[test]
fn a_leader_tells_a_learner_that_asks_how_far_the_log_goes() {
    let mut bench = Bench::leading();
    bench.hears(Role::Learner, 4, flags::ASK, &Hello { answered: 0.into() }, &[]);
    assert_eq!(bench.says("watermark"), ["P1 watermark 1.P1 decided<0 proposed<0 (ask) → L4"]);
}

#[test]
fn a_leader_repairs_what_a_learner_lacks_for_all_learners_once() {
    let mut bench = Bench::leading();
    bench.submits(0);
    for acceptor in [1, 2] {
        bench.votes(acceptor, OWN, &[(0, 1)]);
    }
    bench.says("");
    bench.now += 5 * MS;
    let missing = RangeRecord::new(Range::new(0, 9));
    for learner in [1, 2] {
        bench.hears(Role::Learner, learner, 0, &wire::CatchUp { have_until: 0.into() }, missing.as_bytes());
    }
    assert_eq!(bench.says("value"), ["P1 value i0 of 1.P1: C1#0 6 B (decided) → learners"]);
}

#[test]
fn a_leader_hands_what_a_majority_has_to_an_acceptor_and_serves_the_rest_itself() {
    let end = NEARLY + 20;
    let mut bench = leader_that_has_decided(end);
    let lacks = |bench: &mut Bench, first: u64, until: u64| {
        bench.now += 5 * MS;
        let (have_until, missing) = (first.into(), RangeRecord::new(Range::new(first, until)));
        bench.hears(Role::Learner, 4, 0, &wire::CatchUp { have_until }, missing.as_bytes());
        let (fetches, others): (Vec<_>, Vec<_>) =
            bench.says("").into_iter().partition(|line| line.starts_with("P1 fetch"));
        (fetches, others.iter().filter(|line| line.starts_with("P1 value")).count())
    };
    assert_eq!(lacks(&mut bench, 0, 3), (vec![], 3), "no acceptor has it yet");
    bench.votes_with(2, OWN, (0, 10), &[]);
    assert_eq!(lacks(&mut bench, 0, 3), (vec![], 3), "one acceptor has it, which may have died");
    bench.votes_with(3, OWN, (0, end), &[]);
    for acceptor in [2, 2, 3] {
        let fetch = format!("P1 fetch [8..10) for 127.0.0.1:4004 → A{acceptor}");
        assert_eq!(lacks(&mut bench, 8, 13), (vec![fetch], 3), "a majority has two of them");
    }
    assert_eq!(lacks(&mut bench, 8, 13), (vec![], 5), "no acceptor has answered, time and again");
    assert_eq!(lacks(&mut bench, 7, 13), (vec![], 6), "nor would it now");
    bench.now += KEPT;
    bench.votes_with(2, OWN, (0, end), &[]);
    let (fetches, values) = lacks(&mut bench, 0, end);
    assert_eq!(fetches, ["P1 fetch [0..21) for 127.0.0.1:4004 → A2"]);
    assert_eq!(values as u64, NEARLY - 1, "the last ones come from the leader");
}

#[test]
fn a_follower_repairs_nothing() {
    let mut bench = Bench::new();
    let missing = RangeRecord::new(Range::new(0, 9));
    bench.hears(Role::Learner, 1, 0, &wire::CatchUp { have_until: 0.into() }, missing.as_bytes());
    assert!(bench.says("value").is_empty() && bench.says("fetch").is_empty());
}

#[test]
fn a_new_proposer_announces_itself_and_is_answered_at_once() {
    let mut bench = Bench::leading();
    bench.heartbeat_of(2, flags::ASK, Ballot::ZERO, 0);
    assert_eq!(bench.says("heartbeat"), ["P1 heartbeat 1.P1 decided<0 (leading) (ready) → P2"]);
}

#[test]
fn a_learner_that_was_failed_by_some_acceptors_stays_with_the_one_that_has_helped() {
    let end = NEARLY + 20;
    let mut bench = leader_that_has_decided(end);
    (1..=3).for_each(|acceptor| bench.votes_with(acceptor, OWN, (0, end), &[]));
    let helpers = [0, 1, 2, 2, 2, 3, 4].map(|first: u64| {
        bench.now += 5 * MS;
        let missing = RangeRecord::new(Range::new(first, first + 1));
        bench.hears(Role::Learner, 4, 0, &wire::CatchUp { have_until: first.into() }, missing.as_bytes());
        bench.says("fetch")[0].rsplit(' ').next().unwrap().to_owned()
    });
    assert_ne!(helpers[0], helpers[1], "acceptors that all help take turns");
    assert_ne!(helpers[3], helpers[4]);
    assert!(helpers[5..].iter().all(|helper| *helper == helpers[4]), "{helpers:?}");
}
