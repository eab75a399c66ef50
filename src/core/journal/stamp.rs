//! Tells the sectors of a segment from those that the previous use of its file has left.
//!
//! From format 11 on, each sector of a frame ends with the stamp of its segment. Records flow around
//! the stamps, so no value ever stands where a stamp does.
//!
//! Recovery takes a sector for unwritten only if it recognizes the *stale* stamp of the previous
//! use. If any wrong stamp would do, damage to the last frame could pass for a power cut, and the
//! acceptor would forget a vote without knowing it.

use super::SECTOR;
use alloc::vec::Vec;
use zerocopy::byteorder::big_endian::U32;
use zerocopy::{FromBytes, Immutable, IntoBytes, KnownLayout, Unaligned};

/// The bytes of a sector before its stamp.
pub(super) const PAYLOAD: usize = SECTOR - size_of::<Stamp>();
/// The phase of a file's first use. Half its bits are set, so both phases are far from zeros.
const FIRST_PHASE: u32 = 0x5AC3_96E1;
/// A stale stamp is recognized with this many flipped bits, so that old damage does no new harm. The
/// current stamp differs in more than 32. Random bytes come this close once in 3 billion times.
const FLIPS_MAX: u32 = 8;
/// The same for a whole sector that was erased.
const ERASED_FLIPS_MAX: u32 = 128;

/// Names one use of a segment's file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, FromBytes, IntoBytes, Immutable, KnownLayout, Unaligned)]
#[repr(C)]
pub struct Stamp {
    /// Each use inverts it.
    phase: U32,
    /// The low half of the segment's number.
    segment: U32,
}

impl Stamp {
    /// Stands in the headers of segments and frames whose sectors have no stamps.
    pub const NONE: Stamp = Stamp { phase: U32::ZERO, segment: U32::ZERO };

    pub fn is_some(self) -> bool {
        self != Stamp::NONE
    }

    /// Returns whether a frame with this stamp may belong to that segment.
    pub fn fits(self, segment: u64) -> bool {
        !self.is_some() || self.segment.get() == segment as u32
    }

    /// Returns whether this is the stamp of a segment below that one.
    pub(super) fn is_below(self, segment: u64) -> bool {
        self.is_some() && (segment as u32).wrapping_sub(self.segment.get()).cast_signed() > 0
    }

    /// The stamp of a segment whose file had this stamp before.
    pub(super) fn next(self, segment: u64) -> Stamp {
        let phase = if self.is_some() { !self.phase.get() } else { FIRST_PHASE };
        Stamp { phase: phase.into(), segment: (segment as u32).into() }
    }

    /// The bytes of a frame that one sector holds.
    pub(super) fn payload(self) -> usize {
        if self.is_some() { PAYLOAD } else { SECTOR }
    }

    /// Returns whether a sector ends with this stamp, apart from a few flipped bits.
    pub(super) fn is_on(self, sector: &[u8]) -> bool {
        let own: u64 = zerocopy::transmute!(self);
        let found = sector.get(PAYLOAD..).and_then(|found| u64::read_from_bytes(found).ok());
        found.is_some_and(|found| (found ^ own).count_ones() <= FLIPS_MAX)
    }

    /// Zeroes the sectors that nobody has written since the use with this stamp.
    pub(super) fn hide(self, sectors: &mut [u8]) {
        let ones = |sector: &[u8]| sector.iter().map(|byte| byte.count_ones()).sum::<u32>();
        for sector in sectors.as_chunks_mut::<SECTOR>().0 {
            if self.is_on(sector) || Stamp::NONE.is_on(sector) && ones(sector) <= ERASED_FLIPS_MAX {
                sector.fill(0);
            }
        }
    }

    /// Spreads the front of `sectors` over all of them, and stamps each.
    pub(super) fn insert(self, sectors: &mut [u8]) {
        for sector in (0..sectors.len() / SECTOR).rev() {
            sectors.copy_within(sector * PAYLOAD..(sector + 1) * PAYLOAD, sector * SECTOR);
            sectors[sector * SECTOR..][PAYLOAD..SECTOR].copy_from_slice(self.as_bytes());
        }
    }

    /// Undoes [`Stamp::insert`]. Also returns whether all stamps were intact.
    pub(super) fn remove(self, sectors: &[u8]) -> (Vec<u8>, bool) {
        let (mut bytes, mut intact) = (Vec::with_capacity(sectors.len()), true);
        for sector in sectors.as_chunks::<SECTOR>().0 {
            bytes.extend_from_slice(&sector[..PAYLOAD]);
            intact &= sector[PAYLOAD..] == *self.as_bytes();
        }
        (bytes, intact)
    }
}
