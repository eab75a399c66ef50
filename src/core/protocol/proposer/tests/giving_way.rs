//! Who leads when several could.

use super::*;
use crate::protocol::round_limit::{LEAP, PLAUSIBLE};

#[test]
fn an_acceptor_that_promised_a_higher_ballot_ends_a_leadership() {
    let higher = Ballot::new(2, 2, 2);
    for by_vote in [true, false] {
        let mut bench = Bench::leading();
        if by_vote {
            bench.votes(3, higher, &[]);
        } else {
            bench.hears(Role::Acceptor, 3, 0, &Nack { refused: OWN.into(), promised: higher.into() }, &[]);
        }
        bench.turn();
        assert!(!bench.role.leads());
        bench.submits(0);
        assert!(bench.says("2a").is_empty());
        bench.wait(3_000 * MS);
        assert_eq!(
            bench.says("1a")[0],
            "P1 1a 3.P1 from 0 → acceptors",
            "nobody better is there, so it tries again"
        );
    }
}

#[test]
fn a_nack_for_another_ballot_changes_nothing() {
    let mut bench = Bench::leading();
    let former = Ballot::new(1, 1, 8);
    bench.hears(
        Role::Acceptor,
        3,
        0,
        &Nack { refused: former.into(), promised: Ballot::new(2, 2, 2).into() },
        &[],
    );
    bench.turn();
    assert!(bench.role.leads());
}

#[test]
fn a_leader_with_a_higher_ballot_is_followed() {
    let mut bench = Bench::leading();
    let body =
        Watermark { ballot: Ballot::new(2, 2, 2).into(), decided_until: 0.into(), proposed_until: 0.into() };
    bench.hears(Role::Proposer, 2, 0, &body, &[]);
    bench.turn();
    assert!(!bench.role.leads());
}

#[test]
fn a_campaign_of_another_or_its_heartbeat_alone_end_no_leadership() {
    let mut bench = Bench::leading();
    let higher = Ballot::new(2, 2, 2);
    bench.hears(Role::Proposer, 2, 0, &Phase1a { ballot: higher.into(), from: 0.into() }, &[]);
    bench.heartbeat_of(0, flags::READY, higher, 0);
    bench.turn();
    assert!(bench.role.leads(), "only acceptors make a ballot count");
    assert_eq!(bench.role.highest(), higher);
}

#[test]
fn what_is_decided_while_following_is_not_submitted_again_by_the_next_leadership() {
    let mut bench = Bench::leading();
    bench.submits(0);
    bench.votes(3, Ballot::new(2, 2, 2), &[]);
    bench.turn();
    let header = EntryHeader::new(1, 1, 0, 6);
    let entry = [header.as_bytes(), b"value\n"].concat();
    let body = Repair { instance: 0.into(), ballot: Ballot::new(2, 2, 2).into() };
    bench.hears(Role::Proposer, 2, flags::DECIDED, &body, &entry);
    bench.wait(20_000 * MS);
    let again = bench.role.highest();
    assert!(
        again > Ballot::new(2, 2, 2) && bench.says("1a").last().is_some_and(|line| line.contains("from 1"))
    );
    for acceptor in [1, 2] {
        bench.promises(acceptor, again, 1..1, 1, &[]);
    }
    bench.turn();
    bench.submits(0);
    bench.submits(1);
    let proposed = bench.says("2a");
    assert!(proposed.len() == 1 && proposed[0].contains("i1 decided<1: C1#1 6 B"), "{proposed:?}");
}

#[test]
fn who_has_work_and_no_quorum_for_the_suspicion_time_says_that_it_is_unfit() {
    let mut bench = Bench::leading();
    bench.heartbeat_of(2, flags::READY, Ballot::ZERO, 0);
    bench.submits(0);
    for _ in 0..12 {
        bench.wait(500 * MS);
        bench.heartbeat_of(2, flags::READY, Ballot::ZERO, 0);
    }
    assert!(bench.says("heartbeat").iter().any(|line| line.contains("(unfit)")));
    assert!(!bench.role.leads(), "the other one may try");
}

#[test]
fn who_hears_no_majority_of_the_acceptors_does_not_campaign() {
    let mut bench = Bench::new();
    bench.answered = false;
    bench.wait(SUSPECT); // what was heard at the start counts no more
    let Driver { role, out, now, .. } = &mut bench.driver;
    role.step_down(*now, CampaignCause::Retry, out);
    bench.says("");
    bench.wait(SUSPECT);
    assert!(bench.says("1a").is_empty());
    bench.answered = true;
    bench.wait(SETTLE);
    assert!(!bench.says("1a").is_empty());
}

#[test]
fn an_idle_leader_that_hears_no_majority_for_the_suspicion_time_gives_up_the_lead() {
    let mut bench = Bench::leading();
    bench.wait(4 * SUSPECT);
    assert!(bench.role.leads());
    bench.answered = false;
    bench.wait(SUSPECT + SUSPECT / 10);
    assert!(!bench.role.leads());
    assert!(bench.says("heartbeat").last().is_some_and(|line| line.contains("(unfit)")));
}

#[test]
fn a_lower_id_leads_when_the_leader_offers_it_the_lead() {
    let mut bench = Bench::new();
    let ballot = Ballot::new(2, 2, 2);
    bench.heartbeat_of(2, flags::READY | flags::LEADING, ballot, 0);
    bench.wait(1_000 * MS);
    assert!(bench.says("1a").is_empty(), "the other one works");
    bench.heartbeat_of(2, flags::READY | flags::LEADING | flags::WAITING, ballot, 0);
    assert_eq!(bench.says("1a"), ["P1 1a 3.P1 from 0 → acceptors"]);
}

#[test]
fn the_lead_is_offered_only_to_a_proposer_that_hears_the_leader() {
    for (ballot, is_offered) in [(Ballot::ZERO, false), (OWN, true)] {
        let mut bench = Bench::leading();
        for _ in 0..7 {
            bench.heartbeat_of(0, flags::READY, ballot, 0);
            bench.wait(1_000 * MS);
        }
        assert_eq!(bench.says("heartbeat").iter().any(|line| line.contains("(waiting)")), is_offered);
    }
}

#[test]
fn a_leader_that_says_farewell_is_followed_by_the_next_at_once() {
    let mut bench = Bench::new();
    bench.heartbeat_of(2, flags::READY | flags::LEADING, Ballot::new(2, 2, 2), 0);
    bench.wait(1_000 * MS);
    bench.hears(Role::Proposer, 2, 0, &Hello { answered: 2.into() }, &[]);
    assert_eq!(bench.says("1a"), ["P1 1a 3.P1 from 0 → acceptors"]);
}

#[test]
fn votes_show_that_a_leader_lives_whom_we_do_not_hear() {
    let mut bench = Bench::leading();
    let other = Ballot::new(2, 2, 2);
    bench.votes_having_heard(10, 3, other, &[]);
    for heard_until in 11..40 {
        bench.wait(1_000 * MS);
        bench.votes_having_heard(heard_until, 3, other, &[]);
    }
    assert!(bench.says("1a").is_empty());
    bench.wait(SUSPECT + SUSPECT / 10);
    assert!(!bench.says("1a").is_empty(), "now it does not");
}

#[test]
fn a_ballot_far_above_its_own_deposes_a_leader_when_others_have_used_it() {
    let mut bench = Bench::leading();
    bench.submits(0);
    bench.turn();
    let jump = |times: u64| Ballot::new(PLAUSIBLE + times * LEAP, 2, 2);
    // Heard of only: that is no reason to give way.
    bench.hears(Role::Proposer, 2, 0, &Phase1a { ballot: jump(1).into(), from: 0.into() }, &[]);
    assert!(bench.role.leads());
    let value = Repair { instance: 0.into(), ballot: jump(2).into() };
    bench.hears(Role::Acceptor, 1, flags::DECIDED, &value, &batch("other"));
    bench.turn();
    assert!(!bench.role.leads());
}
