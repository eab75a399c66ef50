//! Remembers which sequence numbers were seen, and counts the missing ones, in constant memory.

/// How many of the latest numbers are remembered.
const REACH: u64 = 1 << 14;

/// Whether a number was seen before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Novelty {
    New,
    Again,
    /// Too old to be known.
    Old,
}

/// The numbers of one sender in one capture. A later incarnation begins anew.
pub struct SequenceWindow {
    pub incarnation: u64,
    bits: Box<[u64]>,
    /// The lowest and the highest number of this incarnation.
    span: Option<(u64, u64)>,
    /// Distinct numbers of this incarnation.
    seen: u64,
    /// The counts of earlier incarnations.
    missing: u64,
    spanned: u64,
}

impl SequenceWindow {
    pub fn new(incarnation: u64) -> SequenceWindow {
        let bits = vec![0; (REACH / 64) as usize].into();
        SequenceWindow { incarnation, bits, span: None, seen: 0, missing: 0, spanned: 0 }
    }

    /// What [`SequenceWindow::see`] would return.
    pub fn novelty(&self, incarnation: u64, number: u64) -> Novelty {
        let high = self.span.map(|(_, high)| high);
        if (incarnation, Some(number)) > (self.incarnation, high) {
            Novelty::New
        } else if incarnation < self.incarnation || Some(number.saturating_add(REACH)) <= high {
            Novelty::Old
        } else if self.bits[word(number)] & bit(number) == 0 {
            Novelty::New
        } else {
            Novelty::Again
        }
    }

    pub fn see(&mut self, incarnation: u64, number: u64) -> Novelty {
        let novelty = self.novelty(incarnation, number);
        if novelty != Novelty::New {
            return novelty;
        }
        if incarnation > self.incarnation {
            (self.missing, self.spanned) = (self.missing(), self.spanned());
            self.bits.fill(0);
            (self.incarnation, self.span, self.seen) = (incarnation, None, 0);
        }
        let (low, high) = self.span.unwrap_or((number, number));
        if number > high {
            if number - high >= REACH {
                self.bits.fill(0);
            } else {
                (high + 1..=number).for_each(|passed| self.bits[word(passed)] &= !bit(passed));
            }
        }
        self.span = Some((low.min(number), high.max(number)));
        self.bits[word(number)] |= bit(number);
        self.seen += 1;
        Novelty::New
    }

    /// How many numbers lie between the first and the last seen.
    pub fn spanned(&self) -> u64 {
        self.spanned.saturating_add(self.span.map_or(0, |(low, high)| high - low + 1))
    }

    /// How many of those were not seen.
    pub fn missing(&self) -> u64 {
        let now = self.span.map_or(0, |(low, high)| (high - low + 1).saturating_sub(self.seen));
        self.missing.saturating_add(now)
    }
}

fn word(number: u64) -> usize {
    (number % REACH / 64) as usize
}

fn bit(number: u64) -> u64 {
    1 << (number % 64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gaps_are_counted_and_late_numbers_fill_them() {
        let mut window = SequenceWindow::new(1);
        for number in [10, 11, 14] {
            assert_eq!(window.see(1, number), Novelty::New);
        }
        assert_eq!((window.missing(), window.spanned()), (2, 5));
        assert_eq!(
            (window.see(1, 12), window.see(1, 14), window.see(1, 9)),
            (Novelty::New, Novelty::Again, Novelty::New)
        );
        assert_eq!((window.missing(), window.spanned()), (1, 6));
        assert_eq!(window.see(2, 0), Novelty::New);
        assert_eq!((window.see(1, 13), window.see(2, 1)), (Novelty::Old, Novelty::New));
        assert_eq!((window.missing(), window.spanned()), (1, 8));
    }

    #[test]
    fn a_jump_forgets_what_was_seen_and_nothing_else_does() {
        let mut window = SequenceWindow::new(0);
        for number in 0..3 * REACH {
            assert_eq!(window.see(0, number), Novelty::New);
        }
        assert_eq!((window.missing(), window.see(0, 2 * REACH)), (0, Novelty::Again));
        assert_eq!(window.see(0, 2 * REACH - 1), Novelty::Old);
        assert_eq!(window.see(0, (1 << 48) - 1), Novelty::New);
        assert_eq!(window.missing(), (1 << 48) - 1 - 3 * REACH);
        assert_eq!(window.see(0, (1 << 48) - 2), Novelty::New);
    }
}
