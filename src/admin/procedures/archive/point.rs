//! Places in the history of an order.

use crate::protocol::safety::value_list::Position;
use core::fmt;

/// Milliseconds since 1970. As text it is a time in UTC, as in RFC 3339.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Timestamp(pub u64);

/// Where a restore or a replay stops.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Point {
    End,
    /// Just after the value at this position.
    After(Position),
    Before(Position),
    /// After all that the archiver had seen by then.
    Time(Timestamp),
}

/// A value's position, and its time if that is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Moment {
    pub position: Position,
    pub time: Option<Timestamp>,
}

/// A restore can stop after each value from `first` to `last`. Both are `None` if the log has no value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    pub first: Option<Moment>,
    pub last: Option<Moment>,
}

impl Timestamp {
    /// The milliseconds since an earlier time, or 0.
    pub fn since(self, earlier: Timestamp) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The calendar repeats itself after 400 years.
        const CYCLE_DAYS: u64 = 146_097;
        let (seconds, days) = (self.0 / 1000 % 86_400, self.0 / 86_400_000);
        let (mut year, mut month, mut day) = (1970 + days / CYCLE_DAYS * 400, 0, days % CYCLE_DAYS);
        let leap_day =
            |year: u64| u64::from(year.is_multiple_of(if year.is_multiple_of(100) { 400 } else { 4 }));
        while let Some(rest) = day.checked_sub(365 + leap_day(year)) {
            (year, day) = (year + 1, rest);
        }
        let months = [31, 28 + leap_day(year), 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];
        while let Some(rest) = day.checked_sub(months[month]) {
            (month, day) = (month + 1, rest);
        }
        write!(f, "{year}-{:02}-{:02}T", month + 1, day + 1)?;
        write!(f, "{:02}:{:02}:{:02}.{:03}Z", seconds / 3600, seconds / 60 % 60, seconds % 60, self.0 % 1000)
    }
}

impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Point::End => f.write_str("its end"),
            Point::After(position) => write!(f, "position {position}"),
            Point::Before(position) => write!(f, "the point before {position}"),
            Point::Time(time) => time.fmt(f),
        }
    }
}

impl fmt::Display for Moment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.position.fmt(f)?;
        self.time.map_or(Ok(()), |time| write!(f, " ({time})"))
    }
}

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.first.zip(self.last) {
            Some((first, last)) => write!(f, "from {first} to {last}"),
            None => f.write_str("a log without values"),
        }
    }
}
