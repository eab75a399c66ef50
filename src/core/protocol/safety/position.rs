//! A position names a place in the order, and proves which log leads there (invariant 40).

use core::cmp::Ordering;
use core::fmt;
use core::hash::{Hash, Hasher};
use core::str::FromStr;

/// The place of a value in the order, the same for all learners.
///
/// As text it is `LOG.INSTANCE.INDEX.DIGEST`, with the log and the digest in hexadecimal. A program that
/// stores the position of the last value that it has dealt with goes on behind it after a restart: with
/// [`Position::next`].
///
/// Equality, order and hashes ignore the digest.
#[derive(Clone, Copy, Debug, Default)]
pub struct Position {
    /// The log that the acceptors keep. A migration, a recovery and a restore begin another one, and
    /// learners translate positions to it. Positions of different logs do not compare. 0: any log.
    pub log_id: u32,
    /// The instance in which the value ends.
    pub instance: u64,
    /// How many values end in that instance before this one.
    pub index: u32,
    /// The digest of the log up to and including that instance. A learner that starts here stops if its log
    /// has another one, as after the acceptors' disks went back to snapshots. It is 0 for a value below
    /// protocol level 7, and then the text omits it and nobody checks it.
    pub digest: u64,
}

/// A learner that starts here delivers nothing. It only follows the state at the end of the log.
pub const HEAD: Position = Position::new(0, u64::MAX, 0);

/// A shorter digest is a position that was cut, which must not pass for another history.
const DIGEST_DIGITS: usize = 16;

impl Position {
    /// That of the first value of all.
    pub const START: Position = Position::new(0, 0, 0);

    /// A position without a digest.
    #[inline]
    pub const fn new(log_id: u32, instance: u64, index: u32) -> Position {
        Position { log_id, instance, index, digest: 0 }
    }

    /// Where the value behind this one is, or a later one.
    #[inline]
    #[must_use]
    pub fn next(self) -> Position {
        Position { index: self.index.saturating_add(1), ..self } // no instance has so many
    }

    /// The place within its log.
    #[doc(hidden)]
    pub fn offset(self) -> (u64, u32) {
        (self.instance, self.index)
    }

    #[inline]
    fn key(&self) -> (u32, u64, u32) {
        (self.log_id, self.instance, self.index)
    }
}

impl PartialEq for Position {
    #[inline]
    fn eq(&self, other: &Position) -> bool {
        self.key() == other.key()
    }
}

impl Eq for Position {}

impl PartialOrd for Position {
    #[inline]
    fn partial_cmp(&self, other: &Position) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Position {
    #[inline]
    fn cmp(&self, other: &Position) -> Ordering {
        self.key().cmp(&other.key())
    }
}

impl Hash for Position {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.key().hash(hasher);
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}.{}.{}", self.log_id, self.instance, self.index)?;
        if self.digest == 0 { Ok(()) } else { write!(f, ".{:0DIGEST_DIGITS$x}", self.digest) }
    }
}

/// A text is no [`Position`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NoPosition;

impl fmt::Display for NoPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a position looks like 5f3c09aa.17.3.9c1e44d07b52a6f8 or 5f3c09aa.17.3")
    }
}

impl core::error::Error for NoPosition {}

impl FromStr for Position {
    type Err = NoPosition;

    fn from_str(text: &str) -> Result<Position, NoPosition> {
        let mut parts = text.trim().splitn(4, '.');
        let mut part = || parts.next().ok_or(NoPosition);
        let log_id = u32::from_str_radix(part()?, 16).or(Err(NoPosition))?;
        let instance = part()?.parse().or(Err(NoPosition))?;
        let index = part()?.parse().or(Err(NoPosition))?;
        let digest = match parts.next() {
            None => 0,
            Some(digits) if digits.len() == DIGEST_DIGITS => {
                u64::from_str_radix(digits, 16).ok().filter(|digest| *digest != 0).ok_or(NoPosition)?
            }
            Some(_) => return Err(NoPosition),
        };
        Ok(Position { log_id, instance, index, digest })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_comes_back_from_its_text_and_other_texts_are_refused() {
        let last = Position { digest: u64::MAX, ..Position::new(u32::MAX, u64::MAX, u32::MAX) };
        for position in [Position::START, Position::new(0x5f, 17, 3), Position { digest: 1, ..HEAD }, last] {
            let parsed: Position = position.to_string().parse().unwrap();
            assert_eq!((parsed, parsed.digest), (position, position.digest));
            assert!(position.next() >= position);
        }
        let malformed =
            ["", "17", "17.3", "5f.17.3.", "5g.17.3", "5f.17.-3", "5f.17.4294967296", "100000000.1.1"];
        let cut_or_longer = ["5f.17.3.9c1e44d07b52a6f", "5f.17.3.9c1e44d07b52a6f8.1", "17.3.1-5f3c09aa"];
        for text in malformed.into_iter().chain(cut_or_longer) {
            assert_eq!(text.parse::<Position>(), Err(NoPosition), "{text}");
        }
    }

    #[test]
    fn the_digest_takes_no_part_in_equality_or_order() {
        let (bare, with_digest) = (Position::new(7, 8, 9), Position { digest: 5, ..Position::new(7, 8, 9) });
        assert_eq!((bare, bare.cmp(&with_digest)), (with_digest, Ordering::Equal));
        assert_eq!(with_digest.next().digest, 5);
    }
}
