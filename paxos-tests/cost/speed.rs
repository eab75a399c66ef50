//! A role's turn takes no more than a few times as long as it takes to make and read the packets it handles.
//!
//! This finds what a turn must never do, such as searching a table for each packet. `cargo bench` finds smaller losses.
//! Every time is the fastest of many, so a busy machine gives the same figures as an idle one.

mod driven;
mod rounds;

use driven::LAYOUT;
use rounds::{PACKETS, ROLES, Rounds};
use std::hint::black_box;
use std::time::{Duration, Instant};
use wire::{Packet, ProcessId, Role, Stamp, Submit, encode};

/// How many times as long as the codec a role may take for the same number of packets. A release build takes about two
/// thirds of this, a test build a third, because it slows the codec down more than the roles.
const RATIO_MAX: [f64; ROLES.len()] = [3.3, 5.0, 3.3, 14.0, 3.3];
const ROUNDS: usize = 300;

/// How long it takes to make and check [`PACKETS`] full packets of one value each.
fn codec(buffer: &mut [u8], value: &[u8]) -> Duration {
    let client = ProcessId { role: Role::Client, id: 1, incarnation: 7 };
    let body = Submit::new(9, 9);
    let begun = Instant::now();
    for sequence in 0..PACKETS as u64 {
        let stamp = Stamp { sequence, log: 3, flags: 0 };
        let length = encode(buffer, LAYOUT, client, stamp, &body, &[black_box(value)]);
        assert!(Packet::parse(black_box(&buffer[..length])).is_ok());
    }
    begun.elapsed()
}

#[test]
fn no_role_takes_many_times_as_long_as_the_codec() {
    let (mut buffer, value) = (vec![0; LAYOUT.packet], vec![b'v'; LAYOUT.entry_room()]);
    let mut reference = Duration::MAX;
    let mut fastest = [Duration::MAX; ROLES.len()];
    let mut rounds = Rounds::new();
    for _ in 0..ROUNDS {
        for (fastest, time) in fastest.iter_mut().zip(rounds.round()) {
            *fastest = time.min(*fastest);
        }
        reference = reference.min(codec(&mut buffer, &value));
    }
    for ((role, time), ratio_max) in ROLES.into_iter().zip(fastest).zip(RATIO_MAX) {
        let ratio = time.as_secs_f64() / reference.as_secs_f64();
        println!("{role}: {time:?}, {ratio:.2} times the codec's {reference:?}");
        assert!(
            ratio <= ratio_max,
            "{role}: {time:?} for {PACKETS} packets, which the codec handles in {reference:?}"
        );
    }
}
