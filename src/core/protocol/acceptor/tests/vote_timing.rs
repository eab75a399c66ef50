//! When an acceptor votes, and who hears that.

use super::super::vote_timing::QUEUE_LONG;
use super::*;
use crate::protocol::transport::flow::cost;

/// A long queue: everything up to here was accepted and voted for at time 0, and nothing is
/// decided.
fn queue(room: u32) -> Bench {
    let mut bench = Bench::member();
    bench.role.receive_space(room, 0);
    for instance in 0..=QUEUE_LONG {
        bench.propose(ballot(1, P1), instance, 0, "x");
    }
    assert_eq!(bench.turn().len(), 1);
    bench
}

#[test]
fn each_turn_votes_once_on_what_has_come() {
    let mut bench = queue(1 << 20);
    (129..135).for_each(|instance| bench.propose(ballot(1, P1), instance, 0, "x"));
    let answers = bench.turn();
    assert!(answers.len() == 1 && answers[0].starts_with("A1 2b 1.P1 [0..135)"), "{answers:?}");
    assert_eq!(bench.turn(), [""; 0], "a vote is owed once");
}

#[test]
fn where_little_may_be_unread_a_short_queue_is_long() {
    let packet = cost(LAYOUT.packet) as u32;
    let mut bench = Bench::member();
    bench.role.receive_space(50 * packet, 0); // of which 31 may be unread
    for (instance, is_for_all) in [(0, true), (1, true), (6, true), (7, false)] {
        for missing in bench.role.vote_timing.read_until..=instance {
            bench.propose(ballot(1, P1), missing, 0, "x");
        }
        assert_eq!(bench.turn()[0].ends_with("learners"), is_for_all, "{instance} are under way");
    }
}

#[test]
fn a_vote_on_the_latest_of_a_long_queue_goes_to_the_leader_alone_unless_it_is_asked_for() {
    let mut bench = queue(1 << 20);
    let mut goes_to = |what: &mut dyn FnMut(&mut Bench)| {
        what(&mut bench);
        let mut answers = bench.turn();
        answers.retain(|answer| !answer.starts_with("A1 hello"));
        assert_eq!(answers.len(), 1, "{answers:?}");
        answers[0].split(" → ").last().map(str::to_owned).expect("it goes somewhere")
    };
    assert_eq!(goes_to(&mut |bench| bench.propose(ballot(1, P1), 129, 0, "x")), "P1");
    let hello = Hello { answered: 0.into() };
    assert_eq!(goes_to(&mut |bench| bench.hears_first(P2, flags::ASK, &hello, &[])), "learners");
    assert_eq!(goes_to(&mut |bench| bench.propose(ballot(1, P1), 131, 0, "130 is missing")), "learners");
    assert_eq!(goes_to(&mut |bench| bench.propose(ballot(2, P2), 300, 0, "another leader")), "learners");
}

#[test]
fn a_vote_that_shows_a_loss_waits_for_nothing() {
    let mut bench = queue(1 << 20);
    bench.propose(ballot(1, P1), 130, 0, "129 is missing");
    assert_eq!(bench.turn().len(), 1);
    bench.propose(ballot(1, P1), 131, 0, "still");
    assert_eq!(bench.turn().len(), 1);
    bench.propose(ballot(1, P1), 129, 0, "comes late");
    assert_eq!(bench.turn().len(), 1);
    bench.propose(ballot(1, P1), 30, 0, "x");
    assert_eq!(bench.turn().len(), 1, "what comes again was asked for: the vote on it is lost");
}

#[test]
fn a_vote_tells_how_far_the_leader_of_its_ballot_was_heard() {
    let mut bench = Bench::member();
    let heard = |bench: &mut Bench| {
        let vote = bench.turn().into_iter().find(|line| line.contains(" 2b ")).expect("it votes");
        vote.split_once("heard<").and_then(|(_, after)| after.split(' ').next()).unwrap().to_owned()
    };
    let propose = |bench: &mut Bench, sequence, ballot: Ballot, instance| {
        let body = Phase2a::new(instance, 0, ballot.round());
        bench.hears_numbered(sequence, ballot.proposer(), 0, &body, &batch("a"));
    };
    propose(&mut bench, 41, ballot(1, P1), 0);
    assert_eq!(heard(&mut bench), "42");
    propose(&mut bench, 40, ballot(1, P1), 1);
    assert_eq!(heard(&mut bench), "42", "one that was overtaken");
    let body = Watermark { ballot: ballot(1, P1).into(), decided_until: 0.into(), proposed_until: 2.into() };
    bench.hears_numbered(50, P1, flags::ASK, &body, &[]);
    assert_eq!(heard(&mut bench), "51");
    propose(&mut bench, 7, ballot(2, P2), 0);
    assert_eq!(heard(&mut bench), "8", "of another leader");
    propose(&mut bench, 60, ballot(1, P1), 2);
    bench.hears_first(P2, 0, &Hello { answered: 0.into() }, &[]);
    bench.watermark(ballot(2, P2), 1);
    propose(&mut bench, 8, ballot(2, P2), 3);
    assert_eq!(heard(&mut bench), "9", "a deposed one does not count");
}

#[test]
fn a_vote_goes_to_the_leader_alone_and_at_once_only_if_each_new_proposal_asks_for_it() {
    let (mut bench, mut instance) = (Bench::member(), 0);
    bench.role.receive_space(1 << 20, 0);
    let mut goes_to = |proposals: &[u8]| {
        for flags in proposals {
            bench.hears_first(P1, *flags, &Phase2a::new(instance, 0, 1), &batch("x"));
            instance += 1;
        }
        bench.turn().concat().split(" → ").last().map(str::to_owned).expect("a split yields something")
    };
    assert_eq!(goes_to(&[0]), "learners");
    assert_eq!(goes_to(&[flags::ASK; 2]), "P1");
    assert_eq!(goes_to(&[0, flags::ASK]), "learners");
    assert_eq!(goes_to(&[flags::ASK; QUEUE_LONG as usize]), "P1");
}
