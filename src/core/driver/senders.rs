//! Places in a table of senders. Each role and id belongs to a set of places, which all starts of
//! the process share with some others.

use crate::limits::{GUEST_SENDERS, SENDERS, SENDERS_WAYS};
use core::ops::Range;
use wire::Role;

const _: () = assert!(SENDERS.is_power_of_two() && GUEST_SENDERS.is_power_of_two());

/// How many places the tables of a process with this role have.
pub fn table_len(role: Role) -> usize {
    if role.is_guest() { GUEST_SENDERS } else { SENDERS }
}

/// The places that a process may have, in any of its starts, in a table of this length.
#[inline]
pub fn places(role: Role, id: u16, len: usize) -> Range<usize> {
    let name = u32::from(id) | (role as u32) << 16;
    // Multiplying by the golden ratio spreads ids evenly, whether they are consecutive or lie in
    // steps.
    let first =
        (name.wrapping_mul(0x9E37_79B1) >> (32 - (len / SENDERS_WAYS).ilog2())) as usize * SENDERS_WAYS;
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
                taken[places(Role::Client, id * step, SENDERS).start] += 1;
            }
            assert!(taken.iter().all(|ids| *ids <= SENDERS_WAYS), "steps of {step}");
        }
    }
}
