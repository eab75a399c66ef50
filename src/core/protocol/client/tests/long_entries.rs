//! When a client makes entries that span several packets.

use super::*;
use crate::limits::LONG_ENTRY_BACKLOG;

const LONG: usize = LAYOUT.span_room().unwrap() - wire::ENTRY_OVERHEAD;

impl Bench {
    /// One with a decided entry, and so many undecided ones, whose leader welcomes long ones.
    fn loaded(entries: usize) -> Bench {
        Bench::led().with_load(entries)
    }

    fn with_load(mut self, entries: usize) -> Bench {
        self.offers(1, 10);
        self.submits();
        self.ack(ballot(1, 1), 1, 1, PLENTY);
        self.role.allow_long_entries(Some(self.role.leader.log_id()));
        self.offers(entries, ROOM);
        self.submits();
        self
    }

    /// How long the next full entry is.
    fn next_length(&mut self) -> usize {
        let number = self.role.entries.closed_until();
        self.offers(1, 2 * LONG);
        self.role.entries.entry(number).piece.len()
    }
}

#[test]
fn entries_are_long_only_under_load_and_while_the_leader_of_their_log_welcomes_them() {
    assert_eq!(Bench::loaded(LONG_ENTRY_BACKLOG - 1).next_length(), ROOM);
    assert_eq!(Bench::loaded(LONG_ENTRY_BACKLOG).next_length(), LONG);
    for log_id in [None, Some(77)] {
        let mut bench = Bench::loaded(LONG_ENTRY_BACKLOG);
        bench.role.allow_long_entries(log_id);
        bench.submits();
        assert_eq!(bench.next_length(), ROOM);
    }
}

#[test]
fn long_entries_take_only_as_many_fragments_as_an_interval_needs_to_reach_keep() {
    let fragment = LAYOUT.room_behind(size_of::<wire::Phase2aFragment>());
    for (mebibytes, fragments) in [(16, 2), (64, 3), (100, 5), (1024, 6)] {
        let mut bench = Bench::led();
        bench.role.setup.sizes.keep = mebibytes << 20;
        let length = bench.with_load(LONG_ENTRY_BACKLOG).next_length();
        assert_eq!(length + wire::ENTRY_OVERHEAD, fragments * fragment, "keep {mebibytes}MiB");
    }
}

#[test]
fn no_entry_is_long_before_the_client_is_bound_to_a_log() {
    let mut bench = Bench::led();
    bench.role.allow_long_entries(Some(bench.role.leader.log_id()));
    bench.offers(2 * LONG_ENTRY_BACKLOG, ROOM);
    bench.submits();
    assert_eq!(bench.next_length(), ROOM);
}

#[test]
fn a_value_that_outgrows_the_long_entries_goes_on_in_short_ones_and_moves_whole() {
    let mut bench = Bench::loaded(LONG_ENTRY_BACKLOG);
    let (first, longs) = (bench.role.entries.closed_until(), bench.role.entries.capacity() / 4);
    let value: Vec<u8> = (0..longs * LONG + 5 * ROOM).map(|at| b'a' + (at % 23) as u8).collect();
    assert_eq!(bench.role.offer(&value), value.len());
    assert!(!bench.role.has_room_for(1) && !bench.role.has_much_room(), "callers wait for long entries");
    let bytes = |client: &Client| -> Vec<u8> {
        (first..client.entries.closed_until())
            .flat_map(|number| client.entries.entry(number).bytes().to_vec())
            .collect()
    };
    assert_eq!(bench.role.entries.closed_until() - first, longs as u64 + 5);
    assert!(bytes(&bench.role) == value);
    let mut moved = bench.role.in_successor(setup(Role::Client, 1, 9));
    moved.flush();
    assert!(bytes(&moved).ends_with(&value));
    assert!(
        (first..moved.entries.closed_until()).all(|number| moved.entries.entry(number).piece.len() <= ROOM)
    );
}
