//! With a disk: what an acceptor knows again after a restart.

use super::*;
use crate::journal::tests::memory_disk::MemoryDisk;
use crate::journal::{Frame, Journal, Owner};

const OWNER: Owner = Owner { cluster: 5, acceptor: 1 };

/// An acceptor whose journal lies on a disk in memory.
pub(super) struct Durable {
    pub bench: Bench,
    pub journal: Journal<MemoryDisk>,
}

impl Durable {
    /// With an empty disk; then a member.
    fn new() -> Durable {
        Durable::standing(&standing())
    }

    fn standing(standing: &LogMembership) -> Durable {
        Durable::with(MemoryDisk::new(16384), standing, usize::MAX)
    }

    /// A member that holds `cache` bytes in memory.
    pub(super) fn caching(cache: usize) -> Durable {
        Durable::with(MemoryDisk::new(64 << 10), &standing(), cache)
    }

    fn with(disk: MemoryDisk, standing: &LogMembership, cache: usize) -> Durable {
        let mut memory = Memory::default();
        let (journal, _) = Journal::open(disk, OWNER, 77, &mut memory).expect("it is new");
        memory.recall(LogRecord::Membership(standing.clone()));
        let mut durable = Durable { bench: Bench::caching(memory, true, cache), journal };
        let frame = durable.bench.out.journal().expect("it is durable");
        frame.standing(standing);
        durable.turn();
        durable
    }

    /// The process ends, and another one takes its place.
    pub(super) fn restarted(self) -> Durable {
        let mut memory = Memory::default();
        let (journal, _) =
            Journal::open(self.journal.into_medium(), OWNER, 78, &mut memory).expect("it is ours");
        let mut bench = Bench::caching(memory, true, 0);
        bench.role.start(0, &mut bench.out);
        Durable { bench, journal }
    }

    /// Ends a turn as the reactor does. Returns the packets that the role sends.
    pub(super) fn turn(&mut self) -> Vec<String> {
        self.bench.role.journal_space(self.journal.room(), self.journal.volume());
        self.bench.role.turn(self.bench.now, &mut self.bench.out);
        self.write();
        if let Some(instances) = self.bench.out.take_reads() {
            self.bench.role.old_batches(self.journal.read(instances), &mut self.bench.out);
            self.write();
        }
        self.bench.sent()
    }

    fn write(&mut self) {
        let mut frame = Frame::with_capacity(0);
        if self.bench.out.close_frame(&mut frame) {
            self.journal.commit(&mut frame).expect("the disk is sound");
            self.bench.out.frame_is_durable();
        }
    }

    fn confirm(&mut self) {
        (0..2).for_each(|_| self.bench.role.timer(0, AcceptorTimer::Confirm.into(), &mut self.bench.out));
        self.turn();
    }
}

/// Voted for six instances in two ballots, of which four are decided; promised a third ballot.
fn history() -> Durable {
    let mut durable = Durable::new();
    durable.bench.prepare(ballot(1, P1), 0);
    for instance in 0..4 {
        durable.bench.propose(ballot(1, P1), instance, 0, &format!("first {instance}"));
        durable.turn();
    }
    durable.bench.propose(ballot(2, P2), 2, 2, "second 2");
    durable.bench.propose(ballot(2, P2), 3, 2, "second 3");
    durable.turn();
    durable.bench.propose(ballot(2, P2), 4, 3, "second 4");
    durable.bench.propose(ballot(2, P2), 5, 3, "second 5");
    durable.turn();
    durable.bench.repair(ballot(1, P1), 0, "first 0");
    durable.bench.repair(ballot(1, P1), 1, "first 1");
    durable.bench.watermark(ballot(2, P2), 4);
    durable.bench.prepare(ballot(3, P1), 0);
    durable.turn();
    durable
}

/// An acceptor that came back must not speak as if it had not voted for what it voted for, or not
/// promised what it promised: it remembers, or says where it is blind, or is blank and no acceptor
/// at all yet.
fn speaks_no_less(before: &Acceptor, after: &Acceptor, what: &str) {
    if !after.is_member() {
        assert_eq!(after.store().top(), 0, "{what}: a blank one has nothing");
        return;
    }
    assert_eq!(after.promised(), before.promised(), "{what}");
    assert_eq!(after.life(), before.life(), "{what}");
    for instance in 0..before.store().top() {
        let (voted, tells) = (before.store().get(instance), after.store().get(instance));
        let same = voted.map(|at| (at.ballot, at.bytes)) == tells.map(|at| (at.ballot, at.bytes));
        assert!(same || instance < after.blind_until(), "{what}: instance {instance} is forgotten");
        assert!(tells.is_none() || same, "{what}: instance {instance} is another one");
        let decided =
            |at: Option<crate::protocol::safety::store::Accepted<'_>>| at.is_some_and(|at| at.decided);
        assert!(decided(voted) || !decided(tells), "{what}: instance {instance} is not known decided");
    }
    assert!(after.complete_until() <= before.complete_until(), "{what}");
}

#[test]
fn an_acceptor_remembers_all_that_it_promised_and_voted_for() {
    let mut durable = history();
    durable.confirm();
    let mut memory = Memory::default();
    let (_, report) =
        Journal::open(durable.journal.into_medium(), OWNER, 78, &mut memory).expect("it is ours");
    assert!(report.is_clean());
    let after = Bench::remembering(memory, true).role;
    assert_eq!((after.blind_until(), after.complete_until(), after.store().top()), (0, 4, 6));
    speaks_no_less(&durable.bench.role, &after, "nothing is damaged");
}

/// That it sees again lies in what it knows decided, which nothing else may have made it write.
#[test]
fn an_acceptor_that_saw_again_sees_after_another_start() {
    let mut durable = Durable::standing(&LogMembership { blind_until: 4, ..standing() });
    durable.bench.prepare(ballot(1, P1), 0);
    for instance in 0..4 {
        durable.bench.propose(ballot(1, P1), instance, 0, "x");
    }
    durable.turn();
    durable.confirm();
    assert_eq!(durable.bench.role.blind_until(), 4);
    durable.bench.watermark(ballot(1, P1), 4);
    durable.turn();
    assert_eq!(durable.bench.role.blind_until(), 0);
    let mut memory = Memory::default();
    Journal::open(durable.journal.into_medium(), OWNER, 78, &mut memory).expect("it is ours");
    let after = Bench::remembering(memory, true).role;
    assert_eq!((after.blind_until(), after.complete_until()), (0, 4));
}

/// At once, too, when nothing stands behind its last frame yet.
#[test]
fn whichever_byte_of_its_log_is_damaged_an_acceptor_never_speaks_as_if_it_knew_less_than_it_says() {
    for confirmed in 0..=2 {
        let mut durable = history();
        (0..confirmed).for_each(|_| durable.confirm());
        damage_every_byte(durable);
    }
}

fn damage_every_byte(durable: Durable) {
    let before = &durable.bench.role;
    let disk = durable.journal.into_medium();
    let used = disk.bytes(1).expect("it has one segment").iter().rposition(|byte| *byte != 0).unwrap_or(0);
    let (mut blind, mut blank, mut whole) = (0, 0, 0);
    for offset in 0..=used + 600 {
        for mask in [1, 0xFF] {
            let what = format!("byte {offset} turned by {mask:#x}");
            let mut disk = disk.clone();
            disk.flip(1, offset as u64, mask);
            let mut memory = Memory::default();
            let (_, report) = Journal::open(disk, OWNER, 78, &mut memory).expect("it is not refused");
            assert!(!report.is_clean(), "{what} is reported");
            let after = Bench::remembering(memory, true).role;
            speaks_no_less(before, &after, &what);
            match (after.is_member(), after.blind_until()) {
                (false, _) => blank += 1,
                (true, 0) => whole += 1,
                (true, _) => blind += 1,
            }
        }
    }
    assert!(blind > 200 && blank > 500 && whole > 500, "{blind} blind, {blank} blank, {whole} whole");
}

#[test]
fn an_instance_far_away_does_not_make_a_start_endless() {
    let mut memory = Memory::default();
    let ballot = ballot(1, P1);
    for instance in [0, 1 << 62, u64::MAX - 2] {
        memory.recall(LogRecord::Accepted { instance, ballot, decided: false, batch: Batch::NOOP });
    }
    memory.recall(LogRecord::Decided { until: 1 << 63 });
    let acceptor = Bench::remembering(memory, true).role;
    assert!(acceptor.store().decided(0) && acceptor.store().decided(1 << 62));
    assert!(acceptor.complete_until() == 1 && !acceptor.store().decided(u64::MAX - 2));
}

#[test]
fn endless_campaigns_on_a_full_disk_leave_space_for_promises_after_a_restart() {
    let mut durable = Durable::with(MemoryDisk::new(256 << 10), &standing(), usize::MAX);
    durable.journal.medium.full = true;
    let mut promised = Ballot::ZERO;
    for rounds in [1..600, 600..700, 700..800] {
        durable.turn();
        for round in rounds {
            durable.bench.now += 1_000 * crate::limits::MS; // No peer answers a start, so it waits for a while.
            durable.bench.prepare(ballot(round, P1), 0);
            durable.turn();
        }
        assert!(durable.journal.room() == 0 && durable.bench.role.promised() > promised);
        promised = durable.bench.role.promised();
        durable = durable.restarted();
    }
}

#[test]
fn a_decision_that_comes_long_after_the_last_vote_reaches_the_disk() {
    let idle = |durable: &mut Durable, until| {
        durable.turn();
        while durable.bench.fire_next_timer(until).is_some() {
            durable.turn();
        }
    };
    let mut durable = Durable::new();
    durable.bench.propose(ballot(1, P1), 0, 0, "a");
    idle(&mut durable, 10 * CONFIRM_AFTER);
    durable.bench.watermark(ballot(1, P1), 1);
    idle(&mut durable, 20 * CONFIRM_AFTER);
    assert_eq!(durable.restarted().bench.role.state.complete_until(), 1);
}

#[test]
fn an_empty_frame_does_not_follow_a_slow_write_at_once() {
    let mut durable = Durable::new();
    durable.bench.propose(ballot(1, P1), 0, 0, "a");
    durable.turn();
    let written = durable.bench.now + 2 * CONFIRM_AFTER;
    let mut asks_for_frame = |now: Nanos| {
        durable.bench.now = now;
        while durable.bench.fire_next_timer(now).is_some() {}
        durable.bench.out.journal().unwrap().wanted()
    };
    assert!(!asks_for_frame(written));
    assert!(asks_for_frame(written + CONFIRM_AFTER));
}

#[test]
fn a_write_waits_for_the_end_of_a_burst_but_not_for_a_lost_packet() {
    const MORE: u8 = flags::WAITING;
    let waits_after = |mut bench: Bench, proposals: &[(Nanos, u64, u8)]| {
        for &(now, instance, flags) in proposals {
            bench.hears_first(P1, flags, &Phase2a::new(instance, 0, 1), &batch("a"));
            bench.role.turn(now, &mut bench.out);
        }
        bench.role.awaits_burst().then_some(bench)
    };
    let durable = || Durable::new().bench;
    assert!(waits_after(durable(), &[(0, 0, MORE), (1, 1, 0)]).is_none());
    assert!(waits_after(durable(), &[(0, 1, 0), (1, 0, MORE)]).is_none(), "the end came first");
    assert!(waits_after(Bench::member(), &[(0, 0, MORE)]).is_none(), "there is no disk");
    let mut bench = waits_after(durable(), &[(0, 0, MORE), (MS / 2, 1, MORE)]).expect("more should follow");
    assert_eq!(bench.fire_next_timer(Nanos::MAX), Some(MS));
    assert!(bench.turn().iter().any(|packet| packet.contains("2b")) && !bench.role.awaits_burst());
}

#[test]
fn an_acceptor_that_lags_far_holds_a_bounded_backlog_of_proposals() {
    let mut memory = Memory::default();
    memory.recall(LogRecord::Membership(standing()));
    let (mut bench, text) = (Bench::caching(memory, false, 1 << 20), "x".repeat(1300));
    for instance in 10_000..70_000 {
        bench.propose(ballot(1, P1), instance, instance, &text);
    }
    let held = bench.role.store().proposal_bytes();
    assert!((crate::limits::BACKLOG..crate::limits::BACKLOG + (4 << 20)).contains(&held), "{held}");
    bench.propose(ballot(1, P1), 0, 0, &text);
    assert!(bench.accepted(0).is_some() && bench.accepted(69_999).is_none());
}
