//! Who should lead, who is offered the lead, and who is trusted no longer.

use super::*;
use crate::limits::MS;
use crate::protocol::tests::{LAYOUT, TestPacket};
use wire::{Heartbeat, Role, Stamp};

const SUSPECT: Nanos = 5_000 * MS;
const READY: u8 = flags::READY;
const LEADING: u8 = flags::LEADING | flags::READY;

/// Another proposer in its first start, or a later one.
fn proposer(id: u16, start: u64) -> ProcessId {
    ProcessId { role: Role::Proposer, id, incarnation: start }
}

struct Bench {
    election: Election,
    out: Outbox,
    now: Nanos,
    sequence: u64,
    /// It waits for somebody better to take the lead.
    waits: bool,
}

impl Bench {
    /// Of the proposer with this id.
    fn new(id: u16) -> Bench {
        let out = Outbox::new(LAYOUT, proposer(id, 9));
        let mut election = Election::new(id, SUSPECT);
        election.start(0);
        Bench { election, out, now: 0, sequence: 0, waits: false }
    }

    /// A heartbeat of a first start that knows of no ballot.
    fn hears(&mut self, id: u16, flags: u8) -> bool {
        self.hears_of(proposer(id, 1), flags, Ballot::ZERO)
    }

    /// Returns whether the sender is offered the lead.
    fn hears_of(&mut self, sender: ProcessId, flags: u8, ballot: Ballot) -> bool {
        let body = Heartbeat { ballot: ballot.into(), decided_until: 0.into() };
        self.sequence += 1;
        let stamp = Stamp { sequence: self.sequence, log: 0, flags };
        let packet = TestPacket::new(sender, stamp, &body, &[]);
        self.election.alive(self.now, sender, &mut self.out);
        self.election.hears(self.now, &packet.parse(), ballot);
        self.election.successor(self.now, None) == Some(sender.id)
    }

    /// Time passes as it does for a process that is awake.
    fn wait(&mut self, time: Nanos) -> bool {
        let end = self.now + time;
        let mut ask = false;
        while self.now < end {
            self.now = end.min(self.now + self.election.period());
            ask = self.election.look(self.now, self.waits, &mut self.out);
        }
        ask
    }

    /// The same while others send a heartbeat a second.
    fn wait_hearing(&mut self, time: Nanos, others: &[(ProcessId, u8, Ballot)]) -> bool {
        let end = self.now + time;
        let mut offered = false;
        while self.now < end {
            for &(sender, flags, ballot) in others {
                offered |= self.hears_of(sender, flags, ballot);
            }
            self.wait(1_000 * MS);
        }
        offered
    }

    fn notices(&mut self) -> Vec<Notice> {
        self.out.take_notices().into_iter().collect()
    }

    fn should_lead(&self) -> bool {
        self.election.cause_to_lead(self.now, false, true).is_some()
    }
}

// ---------------------------------------------------------------------- while nobody leads

#[test]
fn who_is_alone_should_lead_however_it_stands() {
    let bench = Bench::new(7);
    assert!(bench.election.alone());
    assert!(
        bench.election.cause_to_lead(0, false, true).is_some()
            && bench.election.cause_to_lead(0, true, false).is_some()
    );
}

#[test]
fn the_lowest_id_should_lead() {
    let (mut low, mut high) = (Bench::new(1), Bench::new(2));
    low.hears(2, READY);
    high.hears(1, READY);
    assert!(low.should_lead() && !high.should_lead());
}

#[test]
fn who_knows_all_that_is_decided_goes_before_a_lower_id_that_does_not() {
    let (mut low, mut high) = (Bench::new(1), Bench::new(2));
    low.hears(2, READY);
    high.hears(1, 0);
    assert!(low.election.cause_to_lead(0, false, false).is_none() && high.should_lead());
    high.hears(1, READY);
    assert!(!high.should_lead(), "it caught up");
}

#[test]
fn who_is_fit_goes_before_everybody_who_is_not() {
    let (mut low, mut high) = (Bench::new(1), Bench::new(2));
    low.hears(2, 0);
    high.hears(1, READY | flags::UNFIT);
    assert!(low.election.cause_to_lead(0, true, true).is_none(), "even one that lags is better");
    assert!(high.election.cause_to_lead(0, false, false).is_some());
}

#[test]
fn when_all_are_unfit_somebody_should_lead_all_the_same() {
    let (mut low, mut high) = (Bench::new(1), Bench::new(2));
    low.hears(2, READY | flags::UNFIT);
    high.hears(1, READY | flags::UNFIT);
    assert!(
        low.election.cause_to_lead(0, true, true).is_some()
            && high.election.cause_to_lead(0, true, true).is_none()
    );
}

#[test]
fn of_any_proposers_that_know_each_other_exactly_one_should_lead() {
    for states in 0..64_u32 {
        let state = |id: u16| (states >> (2 * (id - 1)) & 1 != 0, states >> (2 * (id - 1)) & 2 != 0);
        let leaders = (1..=3).filter(|id| {
            let mut bench = Bench::new(*id);
            for other in (1..=3).filter(|other| other != id) {
                let (unfit, ready) = state(other);
                bench.hears(other, if unfit { flags::UNFIT } else { 0 } | if ready { READY } else { 0 });
            }
            let (unfit, ready) = state(*id);
            bench.election.cause_to_lead(0, unfit, ready).is_some()
        });
        assert_eq!(leaders.count(), 1, "{states:b}");
    }
}

#[test]
fn who_has_just_started_does_not_hold_back_one_that_has_stayed_up() {
    let mut high = Bench::new(2);
    high.wait(SUSPECT);
    high.hears(1, READY);
    assert!(high.should_lead(), "it may be gone again in a moment");
    high.wait_hearing(SUSPECT, &[(proposer(1, 1), READY, Ballot::ZERO)]);
    high.hears(1, READY);
    assert!(!high.should_lead());
}

#[test]
fn who_should_lead_and_does_not_is_passed_over_after_half_the_suspicion_time() {
    let mut high = Bench::new(2);
    high.waits = true;
    high.hears(1, READY);
    high.wait(SUSPECT / 2 - 1);
    assert!(!high.should_lead());
    high.wait(1);
    assert!(high.should_lead());
}

// ---------------------------------------------------------------------- signs of life

#[test]
fn anything_from_a_proposer_is_a_sign_of_life() {
    let mut bench = Bench::new(2);
    assert!(!bench.election.alive(0, proposer(1, 1), &mut bench.out), "it was not known");
    assert!(bench.election.alive(0, proposer(1, 1), &mut bench.out));
    assert_eq!(bench.notices(), [Notice::Returned { proposer: 1 }]);
    assert!(!bench.should_lead(), "until it says otherwise it is fit");
}

#[test]
fn who_was_silent_for_the_suspicion_time_is_taken_for_dead_and_may_return() {
    let mut bench = Bench::new(2);
    bench.hears(1, READY);
    bench.notices();
    bench.wait(SUSPECT - 1);
    assert!(!bench.should_lead() && bench.notices().is_empty());
    bench.wait(1);
    assert!(bench.should_lead());
    assert_eq!(bench.notices(), [Notice::Suspected { proposer: 1 }]);
    bench.hears(1, READY);
    assert_eq!(bench.notices(), [Notice::Returned { proposer: 1 }]);
}

#[test]
fn who_was_silent_for_half_the_suspicion_time_is_asked_for_a_sign_of_life() {
    let mut bench = Bench::new(2);
    bench.hears(1, READY);
    assert!(!bench.wait(SUSPECT / 2 - 1));
    assert!(bench.wait(1));
    bench.hears(1, READY);
    assert!(!bench.wait(1));
}

#[test]
fn a_process_that_slept_does_not_judge_others_by_it() {
    let mut bench = Bench::new(2);
    bench.hears(1, READY);
    bench.wait(1_000 * MS);
    bench.now += 10 * SUSPECT;
    bench.election.look(bench.now, false, &mut bench.out);
    assert!(!bench.election.alone(), "it could not have heard anything");
    bench.wait(SUSPECT);
    assert!(bench.election.alone(), "now it could");
}

#[test]
fn a_process_that_sleeps_again_and_again_knows_it() {
    let mut bench = Bench::new(1);
    bench.wait(4 * SUSPECT);
    assert!(!bench.election.sleeps());
    for _ in 0..4 {
        bench.now += 2_000 * MS;
        bench.election.look(bench.now, false, &mut bench.out);
        bench.wait(100 * MS);
    }
    assert!(bench.election.sleeps());
    assert!(!bench.election.sleeps(), "what is known counts no more");
}

#[test]
fn more_proposers_than_there_is_room_for_are_not_watched() {
    let mut bench = Bench::new(1);
    for id in 0..PEERS_MAX as u16 + 10 {
        bench.hears(100 + id, READY);
    }
    assert!(bench.should_lead());
}

// ---------------------------------------------------------------------- while somebody leads

const BALLOT: Ballot = Ballot::new(3, 2, 1);

/// Proposer 1, which has stayed up, while proposer 2 leads.
fn led() -> Bench {
    let mut bench = Bench::new(1);
    bench.wait_hearing(2 * SUSPECT, &[(proposer(2, 1), LEADING, BALLOT)]);
    assert!(bench.election.is_led());
    bench
}

#[test]
fn a_leader_that_works_is_left_alone() {
    let mut bench = led();
    assert!(!bench.should_lead(), "though it has a higher id");
    bench.wait(SUSPECT);
    assert!(bench.should_lead(), "now it is silent");
}

#[test]
fn a_leader_leads_no_longer_once_it_says_so_or_ends_or_starts_anew() {
    for cause in [Cause::Unfit, Cause::Exited, Cause::Restarted] {
        let mut bench = led();
        match cause {
            Cause::Unfit => _ = bench.hears_of(proposer(2, 1), LEADING | flags::UNFIT, BALLOT),
            Cause::Exited => bench.election.ends(bench.now, proposer(2, 1)),
            _ => _ = bench.hears_of(proposer(2, 2), READY, Ballot::ZERO),
        }
        assert_eq!(bench.election.cause_to_lead(bench.now, false, true), Some(cause));
        bench.election.renew(bench.now, BALLOT);
        assert!(bench.should_lead(), "{cause:?}: a delayed packet");
    }
}

#[test]
fn a_candidate_has_a_term_for_as_long_as_it_is_fit() {
    let mut bench = Bench::new(1);
    bench.wait_hearing(3 * SUSPECT, &[(proposer(2, 1), READY, BALLOT)]);
    assert!(!bench.should_lead());
    bench.hears_of(proposer(2, 1), READY | flags::UNFIT, BALLOT);
    assert!(bench.should_lead());
}

#[test]
fn a_ballot_that_was_promised_must_be_led_within_half_the_suspicion_time() {
    let mut bench = Bench::new(1);
    bench.wait(SUSPECT);
    bench.election.campaign(bench.now, Ballot::new(2, 1, 9), Cause::NoLeader);
    bench.election.promised(bench.now, BALLOT);
    bench.wait(SUSPECT / 2 - 1);
    assert!(!bench.should_lead());
    bench.wait(1);
    assert!(bench.should_lead());
}

// ---------------------------------------------------------------------- offers

/// Proposer 2, which has stayed up and leads.
fn leading() -> Bench {
    let mut bench = Bench::new(2);
    bench.wait(SUSPECT);
    bench.election.campaign(bench.now, BALLOT, Cause::NoLeader);
    bench
}

#[test]
fn the_lead_is_offered_to_a_lower_id_that_has_stayed_up() {
    let better = |ballot| [(proposer(1, 1), READY, ballot)];
    let mut bench = leading();
    assert!(!bench.wait_hearing(SUSPECT, &better(BALLOT)), "it has only come");
    assert!(bench.wait_hearing(1_000 * MS, &better(BALLOT)));
    assert!(!bench.wait_hearing(SUSPECT, &[(proposer(3, 1), READY, BALLOT)]), "a higher id");
    for start in 2..9 {
        let again = [(proposer(1, start), READY, BALLOT)];
        assert!(!bench.wait_hearing(SUSPECT, &again), "it starts again and again");
    }
}

#[test]
fn who_fails_again_and_again_is_trusted_ever_more_rarely() {
    let mut bench = leading();
    let mut last = 0;
    for round in 4..9 {
        // It leads, and is unfit.
        bench.hears_of(proposer(1, 1), READY | flags::UNFIT, Ballot::new(round, 1, 1));
        bench.election.campaign(bench.now, Ballot::new(round, 2, 9), Cause::Unfit);
        let begun = bench.now;
        while !bench.wait_hearing(1_000 * MS, &[(proposer(1, 1), READY, BALLOT)]) {}
        assert!(bench.now - begun > last, "each time is longer");
        last = bench.now - begun;
    }
    assert!(last > 10 * SUSPECT);
}
