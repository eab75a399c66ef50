//! Switches one planted bug on. This becomes `paxos::planted` in the patched copy of the source,
//! followed by a call of `bugs!` with the patches that were applied.

use core::sync::atomic::{AtomicU16, Ordering};

static PLANTED: AtomicU16 = AtomicU16::new(u16::MAX);

/// Plants a bug in this process, in place of the previous one.
pub fn plant(bug: Bug) {
    PLANTED.store(bug as u16, Ordering::Relaxed);
}

/// Whether this bug is planted.
#[inline]
pub fn planted(bug: Bug) -> bool {
    PLANTED.load(Ordering::Relaxed) == bug as u16
}

impl Bug {
    pub fn named(name: &str) -> Option<Bug> {
        Bug::ALL.iter().find(|(known, _)| *known == name).map(|(_, bug)| *bug)
    }
}

macro_rules! bugs {
    ($($bug:ident = $name:literal,)*) => {
        /// A bug that can be planted.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Bug {
            $($bug,)*
        }

        impl Bug {
            pub const ALL: &[(&str, Bug)] = &[$(($name, Bug::$bug),)*];
        }
    };
}
