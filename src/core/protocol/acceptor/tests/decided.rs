//! What an acceptor knows decided, what it refuses to store, and whom it tells.

use super::*;
use crate::limits::{FETCH_BURST, FETCH_BURST_DURABLE, PIPELINE, REACH};
use zerocopy::FromZeros;
use zerocopy::byteorder::big_endian::U64;

/// How far ahead an acceptor believes in instances.
const REACH_INSTANCES: u64 = REACH * PIPELINE;

#[test]
fn a_watermark_of_the_promised_ballot_decides_what_was_accepted_in_it() {
    let mut bench = Bench::member();
    for instance in [0, 1, 3] {
        bench.propose(ballot(1, P1), instance, 0, "x");
    }
    bench.watermark(ballot(1, P1), 4);
    assert_eq!(bench.turn()[0], format!("A1 2b 1.P1 [] decided<4 complete<2 heard<1 read<4 {ROOM}"));
    assert!(bench.role.store().decided(3) && bench.accepted(2).is_none());
}

#[test]
fn a_watermark_of_another_ballot_decides_nothing() {
    for other in [ballot(1, P1), ballot(3, P1)] {
        let mut bench = Bench::member();
        bench.propose(ballot(2, P2), 0, 0, "x");
        bench.watermark(other, 1);
        assert!(!bench.role.store().decided(0), "by {other}");
    }
}

#[test]
fn a_watermark_does_not_decide_what_was_accepted_in_a_lower_ballot() {
    let mut bench = Bench::member();
    bench.propose(ballot(1, P1), 0, 0, "outvoted");
    bench.propose(ballot(2, P2), 1, 0, "x");
    bench.watermark(ballot(2, P2), 2);
    assert!(!bench.role.store().decided(0) && bench.role.store().decided(1));
}

#[test]
fn an_instance_far_ahead_is_dropped() {
    let mut bench = Bench::member();
    for instance in [REACH_INSTANCES + 1, u64::MAX - 2] {
        for decided_until in [0, instance] {
            bench.propose(ballot(1, P1), instance, decided_until, "far");
            assert_eq!(bench.accepted(instance), None);
        }
    }
    assert_eq!(bench.role.promised(), Ballot::ZERO, "nothing of such a packet is believed");
    bench.propose(ballot(1, P1), REACH_INSTANCES, 0, "near");
    assert!(bench.accepted(REACH_INSTANCES).is_some());
}

#[test]
fn an_acceptor_that_was_away_votes_once_another_one_tells_how_far_it_is() {
    let mut bench = Bench::member();
    let far = 10 * REACH_INSTANCES;
    bench.propose(ballot(1, P1), far, far, "far");
    assert_eq!(bench.accepted(far), None);
    bench.hears_of_complete(far);
    bench.propose(ballot(1, P1), far, far, "far");
    assert!(bench.accepted(far).is_some());
}

#[test]
fn an_instance_that_would_take_one_range_too_many_is_as_good_as_lost() {
    let mut bench = Bench::member();
    for at in 0..RANGES_MAX as u64 + 1 {
        bench.propose(ballot(1, P1), 2 * at, 0, "x");
    }
    assert_eq!(bench.accepted(2 * RANGES_MAX as u64), None);
    bench.turn();
    bench.propose(ballot(1, P1), 1, 0, "x");
    bench.propose(ballot(1, P1), 2 * RANGES_MAX as u64, 0, "x");
    assert!(bench.accepted(2 * RANGES_MAX as u64).is_some(), "where two ranges became one there is room");
}

#[test]
fn a_repaired_decision_is_kept_and_is_no_vote() {
    let mut bench = Bench::member();
    bench.prepare(ballot(3, P1), 0);
    bench.turn();
    bench.repair(ballot(2, P2), 0, "decided");
    assert_eq!(bench.accepted(0), Some((ballot(2, P2), true, batch("decided"))));
    bench.watermark(ballot(3, P1), 0);
    bench.hears_first(P1, flags::ASK, &Hello { answered: 0.into() }, &[]);
    assert_eq!(bench.turn()[1], format!("A1 2b 3.P1 [] decided<0 complete<1 heard<1 read<0 {ROOM}"));
}

#[test]
fn the_proposal_of_an_outvoted_leader_does_not_touch_a_decision() {
    let mut bench = Bench::member();
    bench.propose(ballot(1, P1), 1, 0, "x");
    bench.repair(ballot(2, P2), 0, "decided");
    bench.propose(ballot(1, P1), 0, 0, "late");
    bench.turn();
    assert_eq!(bench.out.stopping(), None);
    assert_eq!(bench.accepted(0).map(|(_, decided, bytes)| (decided, bytes)), Some((true, batch("decided"))));
}

#[test]
fn a_promise_can_be_read_whatever_was_repaired() {
    let mut bench = Bench::member();
    bench.repair(ballot(2, P2), 0, "decided");
    bench.prepare(ballot(1, P1), 0);
    bench.turn();
    bench.prepare(ballot(3, P1), 0);
    assert!(bench.turn()[0].starts_with("A1 1b 3.P1 page [0..1)"));
}

#[test]
fn two_values_in_one_ballot_end_the_process() {
    let mut bench = Bench::member();
    bench.propose(ballot(1, P1), 0, 0, "one");
    bench.propose(ballot(1, P1), 0, 0, "one");
    bench.turn();
    assert_eq!(bench.out.stopping(), None, "the same value twice is no conflict");
    bench.propose(ballot(1, P1), 0, 0, "two");
    bench.turn();
    assert_eq!(bench.out.stopping(), Some(Stop::Conflict { instance: 0 }));
}

#[test]
fn what_is_accepted_is_told_to_whom_it_was_promised_and_what_is_decided_to_anybody() {
    let mut bench = Bench::member();
    bench.propose(ballot(1, P1), 0, 0, "a");
    bench.propose(ballot(1, P1), 1, 1, "b");
    bench.turn();
    let all = RangeRecord::new(Range::new(0, 9));
    bench.hears_first(P2, 0, &Fetch::new(Ballot::ZERO, address(Role::Proposer, P2)), all.as_bytes());
    assert_eq!(bench.turn(), ["A1 value i0 of 1.P1: C1#0 1 B (decided) → P2"]);
    bench.hears_first(P2, 0, &Fetch::new(ballot(2, P2), address(Role::Proposer, P2)), all.as_bytes());
    assert_eq!(bench.turn(), [""; 0], "nothing was promised in this ballot");
    bench.prepare(ballot(2, P2), 0);
    bench.turn();
    bench.hears_first(P2, 0, &Fetch::new(ballot(2, P2), address(Role::Proposer, P2)), all.as_bytes());
    let both = ["A1 value i0 of 1.P1: C1#0 1 B (decided) → P2", "A1 value i1 of 1.P1: C1#0 1 B → P2"];
    assert_eq!(bench.turn(), both);
}

#[test]
fn a_long_fetch_is_served_in_bursts_and_in_full() {
    for (durable, burst) in [(false, FETCH_BURST), (true, FETCH_BURST_DURABLE)] {
        let mut memory = Memory::default();
        memory.recall(LogRecord::Membership(standing()));
        let mut bench = Bench::remembering(memory, durable);
        for instance in 0..600 {
            bench.propose(ballot(1, P1), instance, instance, "x");
        }
        bench.watermark(ballot(1, P1), 600);
        bench.turn();
        let all = RangeRecord::new(Range::new(0, 1000));
        bench.hears_first(P2, 0, &Fetch::new(Ballot::ZERO, address(Role::Proposer, P2)), all.as_bytes());
        let mut served = Vec::new();
        loop {
            served.push(bench.turn().len() as u64);
            if !bench.out.take_again() {
                break;
            }
        }
        assert_eq!((served[0], served.iter().sum()), (burst, 600_u64));
    }
}

#[test]
fn what_was_missed_is_asked_for_after_a_moment() {
    let mut bench = Bench::member();
    bench.propose(ballot(1, P1), 0, 0, "x");
    bench.propose(ballot(1, P1), 2, 0, "x");
    bench.watermark(ballot(1, P1), 3);
    bench.turn();
    assert_eq!(bench.turn_at(10_000_000), ["A1 catch-up have<1 missing [1..2) → proposers"]);
}

/// A member that keeps this many bytes of what is decided.
fn keeping(bytes: u64) -> Driver<Acceptor> {
    let mut memory = Memory::default();
    memory.recall(LogRecord::Membership(standing()));
    let mut setup = setup(Role::Acceptor, 1, 9);
    setup.sizes.keep = bytes;
    let mut bench = Driver::new(setup, |setup| Acceptor::remembering(setup, memory));
    bench.role.timer(0, AcceptorTimer::Settle.into(), &mut bench.out);
    bench.turn();
    bench
}

/// Another acceptor.
const OTHER: ProcessId = ProcessId { role: Role::Acceptor, id: 2, incarnation: 8 };

impl Driver<Acceptor> {
    /// Another acceptor has every instance below.
    fn hears_of_complete(&mut self, until: u64) {
        let said = wire::JoinAnswer {
            ballot: ballot(1, P1).into(),
            life: 8.into(),
            top: until.into(),
            complete_until: until.into(),
            ..FromZeros::new_zeroed()
        };
        let lives = [9u64, 8, 8].map(U64::new);
        self.hears(OTHER, 0, &said, lives.as_bytes());
    }

    /// A checkpoint of the log below `at` is decided for this instance, in one piece. No learner needs what
    /// comes before `needed_from`.
    fn checkpoint(&mut self, instance: u64, at: u64, needed_from: u64) {
        let piece =
            [&at.to_be_bytes()[..], &1_u32.to_be_bytes(), &needed_from.to_be_bytes(), b"state"].concat();
        let piece = [EntryHeader::new(0, CHECKPOINT, 0, piece.len()).as_bytes(), &piece].concat();
        let body = Repair { instance: instance.into(), ballot: ballot(1, P1).into() };
        self.hears_first(P2, flags::DECIDED, &body, &piece);
    }
}

/// The votes stay until the watermark of the ballot comes, and it may come when all of it is trimmed.
#[test]
fn a_watermark_that_comes_late_finds_no_vote_on_what_is_trimmed() {
    let mut bench = keeping(0);
    bench.propose(ballot(1, P1), 0, 0, "a");
    bench.repair(ballot(1, P1), 0, "a");
    bench.checkpoint(1, 1, u64::MAX);
    assert_eq!(bench.role.store().kept_from(), 1);
    bench.watermark(ballot(1, P1), 1);
    assert_eq!(bench.role.complete_until(), 2);
}

/// It would have begun with another acceptor's checkpoint, and then gets the log before that, too.
#[test]
fn an_acceptor_that_needs_no_other_checkpoint_keeps_its_own() {
    let mut bench = keeping(1000);
    bench.repair(ballot(1, P1), 0, "a");
    bench.checkpoint(1, 1, u64::MAX);
    bench.repair(ballot(1, P1), 2, &"b".repeat(1100));
    bench.checkpoint(3, 3, u64::MAX);
    assert_eq!(bench.role.store().kept_from(), 1);
    let told = Checkpoint {
        kept_from: 5.into(),
        oldest_first: 7.into(),
        oldest_until: 8.into(),
        latest: 5.into(),
        latest_first: 7.into(),
        latest_until: 8.into(),
    };
    bench.hears_of_complete(8);
    bench.hears(OTHER, 0, &told, &[]);
    for instance in 4..7 {
        bench.repair(ballot(1, P1), instance, "c");
    }
    bench.checkpoint(7, 5, 0);
    bench.turn();
    let first = RangeRecord::new(Range::new(0, 1));
    bench.hears_first(P2, 0, &Fetch::new(Ballot::ZERO, address(Role::Proposer, P2)), first.as_bytes());
    assert_eq!(bench.turn(), ["A1 checkpoint of i5 in [7..8) kept from i1 → P2"]);
}

#[test]
fn logs_with_equal_last_batches_have_different_digests() {
    use crate::protocol::safety::matching::RangeDigest;
    let digest = |first: &str, round: u64| {
        let mut bench = Bench::member();
        (0..).zip([first, "b", "c"]).for_each(|(at, text)| bench.repair(ballot(round, P1), at, text));
        let mut digest = RangeDigest::new(Range::new(0, 9), &bench.role.state);
        assert_eq!(digest.advance(&bench.role.state, &OldBatches::default()), None);
        digest.result().expect("all batches are in memory")
    };
    assert_eq!(digest("a", 1).0, Range::new(0, 3));
    assert_eq!(digest("a", 1), digest("a", 2), "a batch may be decided in several ballots");
    assert_ne!(digest("the first of two orders", 1), digest("the first in two orders", 1));
}
