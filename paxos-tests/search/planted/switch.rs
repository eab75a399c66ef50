//! Switches one planted bug on. This becomes `wire::planted` in the patched copy of the source,
//! followed by `BUGS`, the names and numbers of the patches that were applied.

use core::sync::atomic::{AtomicU32, Ordering};

static PLANTED: AtomicU32 = AtomicU32::new(0);

/// A bug that can be planted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bug(u32);

impl Bug {
    pub fn named(name: &str) -> Option<Bug> {
        BUGS.iter().find(|(known, _)| *known == name).map(|(_, number)| Bug(*number))
    }
}

/// Plants a bug in this process, in place of the previous one.
pub fn plant(bug: Bug) {
    PLANTED.store(bug.0, Ordering::Relaxed);
}

/// Whether the bug with this number is planted.
#[inline]
pub fn is_planted(number: u32) -> bool {
    PLANTED.load(Ordering::Relaxed) == number
}
