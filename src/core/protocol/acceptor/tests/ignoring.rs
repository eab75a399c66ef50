//! An acceptor gives a reason when it ignores a packet.

use super::*;
use crate::protocol::IgnoreReason;

/// Why the acceptor ignores a phase 1a of this round. If it gives a reason, it has promised nothing.
fn reason_against(mut bench: Bench, round: u64) -> Option<IgnoreReason> {
    bench.prepare(ballot(round, P1), 0);
    let reason = bench.out.take_ignore_reason();
    assert_eq!(bench.role.promised() == ballot(round, P1), reason.is_none());
    reason
}

fn member_of(log: u32) -> Memory {
    let mut memory = Memory::default();
    memory.recall(LogRecord::Membership(LogMembership { log, ..standing() }));
    memory
}

#[test]
fn an_acceptor_says_why_it_does_not_promise() {
    assert_eq!(reason_against(Bench::member(), 2), None);
    let new = Driver::new(setup(Role::Acceptor, 1, 9), |setup| Acceptor::remembering(setup, member_of(LOG)));
    assert_eq!(reason_against(new, 2), Some(IgnoreReason::Held(Hold::Settling)));
    assert_eq!(reason_against(Bench::remembering(Memory::default(), false), 2), Some(IgnoreReason::NoMember));
    assert_eq!(
        reason_against(Bench::remembering(member_of(LOG + 2), false), 2),
        Some(IgnoreReason::OtherLog)
    );
    assert_eq!(reason_against(Bench::member(), Ballot::floor(1).round() + 1), Some(IgnoreReason::OtherEpoch));
}

#[test]
fn an_acceptor_says_why_it_does_not_store_a_batch() {
    let mut bench = Bench::member();
    bench.propose(ballot(1, P1), 0, 0, "a\n");
    assert_eq!(bench.out.take_ignore_reason(), None);
    bench.propose(ballot(1, P1), 1 << 30, 0, "b\n");
    assert_eq!(bench.out.take_ignore_reason(), Some(IgnoreReason::OutOfReach));
    bench.repair(ballot(1, P1), 2 * SCAN, "c\n");
    assert_eq!(bench.out.take_ignore_reason(), Some(IgnoreReason::UnwantedRepair));
    assert_eq!(bench.role.store().top(), 1);
}
