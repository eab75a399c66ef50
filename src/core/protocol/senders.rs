//! Places in a table of senders. Each role and id belongs to a set of places, which all starts of
//! the process share with some others.

use crate::limits::{SENDERS, SENDERS_WAYS};
use core::ops::Range;
use wire::Role;

const SETS: usize = SENDERS / SENDERS_WAYS;
const _: () = assert!(SETS.is_power_of_two() && SETS * SENDERS_WAYS == SENDERS);

/// The places that a process may have, in any of its starts.
pub fn places(role: Role, id: u16) -> Range<usize> {
    let name = u32::from(id) | (role as u32) << 16;
    // Multiplying by the golden ratio spreads ids evenly, whether they are consecutive or lie in
    // steps.
    let first = (name.wrapping_mul(0x9E37_79B1) >> (32 - SETS.ilog2())) as usize * SENDERS_WAYS;
    first..first + SENDERS_WAYS
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_in_a_row_or_in_steps_spread_over_the_sets() {
        for step in [1, 2, 16, 100] {
            let mut taken = vec![0; SENDERS];
            for id in 0..256 {
                taken[places(Role::Client, id * step).start] += 1;
            }
            assert!(taken.iter().all(|ids| *ids <= SENDERS_WAYS), "steps of {step}");
        }
    }
}
