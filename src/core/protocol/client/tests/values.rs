//! Values that may have any bytes.

use super::*;
use wire::Submit;

/// The values in everything that was offered.
fn values(client: &Client) -> Vec<Vec<u8>> {
    let (mut values, mut unfinished) = (Vec::new(), Vec::new());
    for number in client.decided_until()..client.entries.closed_until() + u64::from(client.open()) {
        let Entry { ends, piece, .. } = client.entries.entry(number);
        let entry = Submit { ends: ends.into(), ..Submit::new(1, number) }.entry(1, piece).expect("an entry");
        for value in entry.values() {
            unfinished.extend_from_slice(value);
            values.push(core::mem::take(&mut unfinished));
        }
        unfinished.extend_from_slice(&entry.bytes()[entry.whole()..]);
    }
    assert!(unfinished.is_empty());
    values
}

#[test]
fn values_of_any_bytes_and_lines_come_out_of_their_entries_as_they_went_in() {
    let mut client = Bench::told().role;
    let mut expected = Vec::new();
    for length in [0, 1, 2, ROOM - 4, ROOM - 3, ROOM - 2, ROOM - 1, ROOM, ROOM + 1, 2 * ROOM, 0, 5, 5000] {
        for bytes in [vec![b'\n'; length], vec![b'x'; length]] {
            assert_eq!(client.offer_value(&bytes), length + 1);
            expected.push(bytes);
        }
        client.offer(b"one line\nand another\n");
        expected.extend([&b"one line"[..], b"and another"].map(<[u8]>::to_vec));
    }
    assert_eq!(client.progress().offered, expected.len() as u64);
    client.flush();
    assert!(values(&client) == expected);
}

#[test]
fn values_with_newlines_fill_their_entries() {
    let mut client = Bench::told().role;
    let value = vec![b'\n'; ROOM + 100];
    for _ in 0..4 {
        client.offer_value(&value);
    }
    let lengths = (0..client.entries.closed_until()).map(|number| client.entries.length(number));
    assert_eq!(lengths.collect::<Vec<_>>(), [ROOM; 4]);
}

#[test]
fn a_value_for_which_there_is_no_room_is_taken_in_parts() {
    let mut bench = Bench::told();
    let value = vec![b'\n'; ROOM * 2000];
    let taken = bench.role.offer_value(&value);
    assert!(taken > 0 && taken < value.len() && bench.role.entries.is_full());
    assert_eq!((bench.role.offer_value(&value[taken..]), bench.role.progress().offered), (0, 0));
}

#[test]
fn equally_long_values_seldom_end_a_run() {
    for length in 60..70 {
        let mut client = Bench::told().role;
        while client.entries.closed_until() < 400 {
            client.offer_listed(&vec![b'\n'; length]);
        }
        let short = (0..400).filter(|number| client.entries.length(*number) < ROOM).count();
        assert!(short <= 400 / 8, "{short} of 400 entries with values of {length} bytes are not full");
        client.flush();
        assert!(values(&client) == vec![vec![b'\n'; length]; client.progress().offered as usize]);
    }
}
