//! Durations in the configuration, on the command line and in scenarios.

use std::time::Duration;

const SECOND: i128 = 1_000_000_000;
/// More digits than these are below a nanosecond in every unit, or longer than any clock runs.
const DIGITS_MAX: usize = 24;

/// A length of time as it was written. Each caller decides which ones it allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// Rounded towards zero. Saturates.
    pub nanos: i128,
    /// Whether nothing was rounded.
    pub is_exact: bool,
    /// A number without a unit counts seconds.
    pub has_unit: bool,
}

impl Span {
    /// Reads a decimal number, with an optional sign, exponent and unit: `1.5`, `1500ms`, `-2e3us`.
    /// It uses no floating point, so a time that a tool printed is read as exactly that time.
    ///
    /// # Errors
    /// A sentence for the user.
    pub fn parse(text: &str) -> Result<Span, String> {
        let number = text.trim_end_matches(|character: char| character.is_ascii_alphabetic());
        let scale = match &text[number.len()..] {
            "ns" => 1,
            "us" => 1_000,
            "ms" => 1_000_000,
            "" | "s" => SECOND,
            "m" | "min" => 60 * SECOND,
            "h" => 3_600 * SECOND,
            unit => return Err(format!("{unit:?} is not a unit of time; use h, min, s, ms, us or ns")),
        };
        let (nanos, is_exact) = scaled(number.strip_prefix(['+', '-']).unwrap_or(number), scale)
            .ok_or("a time is a number of seconds, or one with a unit, as in 1.5 or 1500ms")?;
        let nanos = if number.starts_with('-') { -nanos } else { nanos };
        Ok(Span { nanos, is_exact, has_unit: number.len() < text.len() })
    }

    /// `None` if it is negative. Saturates.
    pub fn duration(self) -> Option<Duration> {
        let seconds = u64::try_from(self.nanos / SECOND).unwrap_or(u64::MAX);
        (self.nanos >= 0).then(|| Duration::new(seconds, (self.nanos % SECOND) as u32))
    }
}

/// An unsigned decimal number times `scale`, rounded down, and whether that is exact.
fn scaled(number: &str, scale: i128) -> Option<(i128, bool)> {
    let (mantissa, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let digits = [whole, fraction].concat();
    if digits.is_empty() || !digits.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let digits = digits.trim_start_matches('0');
    let (kept, dropped) = digits.split_at(digits.len().min(DIGITS_MAX));
    let exponent = i64::from(exponent.parse::<i32>().ok()?) + dropped.len() as i64 - fraction.len() as i64;
    let power = 10_i128.saturating_pow(u32::try_from(exponent.abs()).unwrap_or(u32::MAX));
    let product = kept.parse::<i128>().unwrap_or(0) * scale;
    let (nanos, rest) =
        if exponent < 0 { (product / power, product % power) } else { (product.saturating_mul(power), 0) };
    Some((nanos, rest == 0 && dropped.bytes().all(|digit| digit == b'0')))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_spellings_of_a_time_are_equal() {
        let padded = format!("{0}90.{0}s", "0".repeat(50));
        for text in [
            "90",
            "+90s",
            "90.",
            "9e1",
            ".9E+2",
            "1.5m",
            "1.5min",
            "0.025h",
            "90000ms",
            "9e7us",
            "90000000000ns",
            &padded,
        ] {
            let span = Span::parse(text).unwrap();
            assert_eq!((span.duration(), span.is_exact), (Some(Duration::from_secs(90)), true), "{text}");
        }
    }

    #[test]
    fn extremes_are_rounded_and_nonsense_is_refused() {
        assert_eq!(Span::parse("-1.5ns"), Ok(Span { nanos: -1, is_exact: false, has_unit: true }));
        assert_eq!(Span::parse("1e-999"), Ok(Span { nanos: 0, is_exact: false, has_unit: false }));
        assert_eq!(Span::parse(&format!("{}h", "9".repeat(99))).unwrap().nanos, i128::MAX);
        for text in ["", ".", "s", "1e", "--1", "1.2.3", "1 s", "1d", "inf", "NaN", "١s"] {
            assert!(Span::parse(text).is_err(), "{text}");
        }
    }
}
