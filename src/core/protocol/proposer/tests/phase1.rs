//! Campaigns, and what is proposed again after them [Lamport01 §2.2, phase 1 (a)].

use super::*;

#[test]
fn a_proposer_that_hears_no_other_campaigns_after_a_moment() {
    let mut bench = Bench::new();
    bench.wait(SETTLE - 1);
    assert!(bench.says("1a").is_empty());
    bench.wait(1);
    assert_eq!(bench.says("1a"), ["P1 1a 1.P1 from 0 → acceptors"]);
}

#[test]
fn a_proposer_that_hears_a_better_one_follows() {
    let mut bench = Bench::new();
    bench.heartbeat_of(0, flags::READY, Ballot::ZERO, 0);
    bench.wait(1_000 * MS);
    assert!(bench.says("1a").is_empty());
    bench.wait(2 * SUSPECT);
    assert!(!bench.says("1a").is_empty(), "until that one is silent");
}

#[test]
fn a_leap_that_only_a_proposer_speaks_of_uses_up_no_rounds() {
    let mut bench = Bench::new();
    bench.heartbeat_of(2, flags::READY, Ballot::new(Ballot::ROUND_MAX - 1, 2, 2), 0);
    bench.wait(SETTLE);
    assert_eq!(bench.says("1a"), ["P1 1a 1.P1 from 0 → acceptors"]);
}

#[test]
fn a_campaign_goes_above_every_ballot_that_was_heard_of() {
    let mut bench = Bench::new();
    bench.heartbeat_of(2, flags::READY, Ballot::new(41, 3, 3), 0);
    bench.wait(SETTLE);
    assert_eq!(bench.says("1a"), ["P1 1a 42.P1 from 0 → acceptors"]);
}

#[test]
fn nothing_is_proposed_before_a_majority_of_acceptors_promised() {
    let mut bench = Bench::campaigning();
    bench.promises(1, OWN, 0..0, 0, &[]);
    bench.promises(1, OWN, 0..0, 0, &[]);
    bench.submits(0);
    bench.wait(10 * MS);
    assert!(bench.says("2a").is_empty() && !bench.role.leads(), "one acceptor, twice, is one");
    bench.promises(7, OWN, 0..0, 0, &[]);
    bench.promises(3, Ballot::new(1, 1, 8), 0..0, 0, &[]);
    bench.turn();
    assert!(!bench.role.leads(), "a stranger, and the ballot of a former life");
    bench.promises(3, OWN, 0..0, 0, &[]);
    bench.turn();
    assert!(bench.role.leads());
}

#[test]
fn acceptors_that_do_not_answer_are_asked_again() {
    let mut bench = Bench::campaigning();
    bench.promises(1, OWN, 0..0, 0, &[]);
    bench.wait(200 * MS);
    let again = bench.says("1a");
    let direct = again.iter().take_while(|line| *line == "P1 1a 1.P1 from 0 → acceptors").count();
    let shared = again[direct..].iter().all(|line| line == "P1 1a 1.P1 from 0 (ask) → acceptors");
    assert!(direct > 2 && direct < again.len() && shared, "in the end answers may go to all: {again:?}");
}

// [Lamport01 §2.2, phase 2 (a)]
#[test]
fn what_was_accepted_in_the_highest_ballot_is_proposed_again_and_holes_become_no_ops() {
    let (older, newer) = (Ballot::new(0, 2, 2), Ballot::new(0, 3, 3));
    let mut bench = Bench::campaigning();
    bench.promises(1, OWN, 0..3, 0, &[(0, older), (2, newer)]);
    bench.promises(2, OWN, 0..1, 0, &[(0, newer)]);
    let fetches = bench.says("fetch");
    assert_eq!(fetches.len(), 2, "{fetches:?}");
    assert!(fetches[0].ends_with("[2..3) for 127.0.0.1:2001 → A1"), "{fetches:?}");
    assert!(fetches[1].ends_with("[0..1) for 127.0.0.1:2001 → A2"), "{fetches:?}");
    bench.hears(
        Role::Acceptor,
        1,
        0,
        &Repair { instance: 0.into(), ballot: older.into() },
        &batch("outvoted"),
    );
    for (acceptor, instance, text) in [(2, 0, "first"), (1, 2, "third")] {
        assert!(bench.says("2a").is_empty(), "not all is at hand");
        let body = Repair { instance: instance.into(), ballot: newer.into() };
        bench.hears(Role::Acceptor, acceptor, 0, &body, &batch(text));
    }
    let proposed = [
        "P1 2a 1.P1 i0 decided<0: C1#0 5 B (waiting) → acceptors",
        "P1 2a 1.P1 i1 decided<0: no-op (waiting) → acceptors",
        "P1 2a 1.P1 i2 decided<0: C1#0 5 B → acceptors",
    ];
    assert_eq!(bench.says("2a"), proposed);
}

#[test]
fn a_proposer_that_moved_asks_for_batches_at_its_new_address() {
    let mut bench = Bench::campaigning();
    bench.role.address_changed(SocketAddr::from((Ipv4Addr::LOCALHOST, 2099)));
    bench.promises(1, OWN, 0..1, 0, &[(0, Ballot::new(0, 2, 2))]);
    bench.promises(2, OWN, 0..0, 0, &[]);
    let fetches = bench.says("fetch");
    assert!(fetches[0].ends_with("[0..1) for 127.0.0.1:2099 → A1"), "{fetches:?}");
}

#[test]
fn nothing_new_is_proposed_before_all_that_was_found_is_decided() {
    let mut bench = Bench::campaigning();
    let older = Ballot::new(0, 2, 2);
    bench.promises(1, OWN, 0..1, 0, &[(0, older)]);
    bench.promises(2, OWN, 0..0, 0, &[]);
    bench.turn();
    bench.hears(Role::Acceptor, 1, 0, &Repair { instance: 0.into(), ballot: older.into() }, &batch("found"));
    bench.turn();
    bench.submits(0);
    assert_eq!(bench.says("2a").len(), 1);
    assert!(!bench.role.leads());
    bench.votes(1, OWN, &[(0, 1)]);
    bench.votes(2, OWN, &[(0, 1)]);
    bench.turn();
    assert!(bench.role.leads());
    assert_eq!(bench.says("ack"), ["P1 ack 1.P1 heard 11 (leading) → clients"]);
    bench.submits(1); // what was found was its first
    assert_eq!(bench.says("2a"), ["P1 2a 1.P1 i1 decided<1: C1#1 6 B → acceptors"]);
}

#[test]
fn what_is_decided_is_learned_before_anything_is_proposed() {
    let mut bench = Bench::campaigning();
    bench.promises(
        1,
        OWN,
        0..3,
        2,
        &[(0, Ballot::new(0, 2, 2)), (1, Ballot::new(0, 2, 2)), (2, Ballot::new(0, 2, 2))],
    );
    bench.promises(2, OWN, 0..0, 0, &[]);
    bench.wait(5 * MS);
    let fetches = bench.says("fetch");
    assert!(fetches.iter().all(|line| line == "P1 fetch [0..2) for 127.0.0.1:2001 → A1"), "{fetches:?}");
    for instance in 0..2_u64 {
        let body = Repair { instance: instance.into(), ballot: Ballot::new(0, 2, 2).into() };
        bench.hears(Role::Acceptor, 1, flags::DECIDED, &body, &batch("decided"));
    }
    assert_eq!(bench.says("1a"), ["P1 1a 1.P1 from 2 → acceptors"], "the span begins where the log stands");
    assert_eq!(bench.role.decided_until(), 2);
}
