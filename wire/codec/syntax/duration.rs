//! Durations in the configuration, on the command line and in scenarios.

use jiff::{SignedDuration, Span, SpanRelativeTo};
use std::time::Duration;

/// The units that a message suggests.
pub const UNITS: &str = "us, ms, s, m, h or d";

/// Reads a duration with its units, such as `50ms`, `1.5s` or `1d 2h`.
pub fn parse(text: &str) -> Option<Duration> {
    parse_signed(text)?.try_into().ok()
}

/// The same for an option, where a number without a unit counts seconds.
pub fn parse_seconds(text: &str) -> Option<Duration> {
    text.parse().map_or_else(|_| parse(text), |seconds| Duration::try_from_secs_f64(seconds).ok())
}

/// Like [`parse`], but also reads `-10m` and `10 minutes ago`. A day has 24 hours.
pub fn parse_signed(text: &str) -> Option<SignedDuration> {
    // Some write `1,000ms` for a second, and others for a millisecond.
    if text.contains(',') {
        return None;
    }
    let zero = if text.starts_with('.') { "0" } else { "" };
    format!("{zero}{text}").parse::<Span>().ok()?.to_duration(SpanRelativeTo::days_are_24_hours()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_spellings_of_a_duration_are_equal() {
        let expected = Some(Duration::from_secs(90));
        for text in
            ["+90s", "90 s", "1.5m", "1.5min", "1m 30s", ".025h", "90000ms", "90000000us", "90000000000ns"]
        {
            assert_eq!((parse(text), parse_seconds(text)), (expected, expected), "{text}");
        }
        for text in ["90", "+90", "90.", "9e1", "90.00000000000001"] {
            assert_eq!((parse(text), parse_seconds(text)), (None, expected), "{text}");
        }
        assert_eq!(parse("1w 1d"), Some(Duration::from_secs(8 * 24 * 3600)));
    }

    #[test]
    fn what_is_negative_ambiguous_or_nonsense_is_refused() {
        for text in ["", ".", "s", "-1", "-1s", "1s ago", "1.2.3", "1,000ms", "6M", "6mo", "inf", "NaN", "١s"]
        {
            assert_eq!(parse_seconds(text), None, "{text}");
        }
    }
}
