//! When a client addresses its leader, and when all proposers.

use super::super::route::{DETOUR_TIME, DIRECT_FAILURES};
use super::*;

#[derive(Clone, Copy, PartialEq)]
enum Fate {
    Prompt,
    /// The entry arrives, but the client's timer fires before the decision.
    SlowDisk,
    /// The same, after the leader has confirmed the entry.
    ConfirmedFirst,
    /// Only packets to the group arrive.
    Blocked,
}

/// Submits lone entries that meet these fates. Returns whether the next one goes to the leader alone.
fn goes_direct_after(fates: &[Fate]) -> bool {
    goes_direct_later(fates, 0)
}

/// The same, if the next entry comes after this pause.
fn goes_direct_later(fates: &[Fate], pause: Nanos) -> bool {
    let (mut bench, mut heard_until) = (Bench::led(), 0);
    for (number, &fate) in (0..).zip(fates) {
        let mut arrives = |bench: &mut Bench| {
            let submits = bench.submits();
            let lost = submits.iter().rev().take_while(|(_, to)| fate == Fate::Blocked && *to != 0).count();
            if lost < submits.len() {
                heard_until = bench.out.sequence() - lost as u64;
            }
            (!submits.is_empty(), heard_until)
        };
        bench.offers(1, 10);
        let mut heard = arrives(&mut bench).1;
        if fate == Fate::ConfirmedFirst {
            bench.ack(ballot(1, 1), number, number + 1, PLENTY);
        }
        let mut has_probed = fate == Fate::Prompt;
        while !has_probed {
            bench.timeout();
            (has_probed, heard) = arrives(&mut bench);
        }
        let record = Bench::record_heard(number + 1, &[], heard);
        bench.acks(ballot(1, 1), &[AckRecord { decided_until: (number + 1).into(), ..record }]);
    }
    bench.now += pause;
    bench.offers(1, 10);
    let [(_, to)] = bench.submits()[..] else { panic!("one entry leaves") };
    to != 0
}

const TIMES: usize = DIRECT_FAILURES as usize;

#[test]
fn only_losses_in_a_row_make_the_client_address_all_proposers() {
    assert!(!goes_direct_after(&[Fate::Blocked; TIMES]));
    assert!(goes_direct_after(&[Fate::Blocked; TIMES - 1]));
    assert!(goes_direct_after(&[Fate::Blocked, Fate::Prompt].repeat(TIMES)));
}

#[test]
fn a_slow_disk_is_not_taken_for_a_blocked_path() {
    assert!(goes_direct_after(&[Fate::SlowDisk; 2 * TIMES]));
    assert!(goes_direct_after(&[Fate::ConfirmedFirst; 2 * TIMES]));
}

#[test]
fn the_next_timeout_finds_that_the_path_is_open_again() {
    assert!(goes_direct_after(&[&[Fate::Blocked; TIMES][..], &[Fate::SlowDisk]].concat()));
}

#[test]
fn a_client_without_timeouts_tries_a_blocked_path_again() {
    assert!(!goes_direct_later(&[Fate::Blocked; TIMES], DETOUR_TIME / 2));
    assert!(goes_direct_later(&[Fate::Blocked; TIMES], DETOUR_TIME));
}
