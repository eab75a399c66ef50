//! Text and times, as all commands print them.

use std::fmt::{self, Write};

/// What a command says of a capture that has cut packets.
pub const CUT_ADVICE: &str =
    "the capture has cut long packets, with their values; record them whole (tcpdump -s 0, --trace-snap 0)";

/// Text that is printed when it is complete. `write!` into it cannot fail, so there is no error to
/// handle.
#[derive(Default)]
pub struct TextBuffer(pub String);

impl TextBuffer {
    pub fn write_fmt(&mut self, text: fmt::Arguments) {
        push(&mut self.0, text);
    }
}

/// Appends to a text.
pub fn push(to: &mut String, what: fmt::Arguments) {
    to.write_fmt(what).expect("a string takes it");
}

/// The ending of a noun that follows this number.
pub fn plural(count: u64) -> &'static str {
    if count == 1 { "" } else { "s" }
}

/// Text from a capture, with a dot for everything that is not printable ASCII.
pub fn printable(text: impl Iterator<Item = char>) -> String {
    text.map(|character| if matches!(character, ' '..='~') { character } else { '.' }).collect()
}

/// A duration with three significant digits, in a suitable unit.
pub fn short(ns: i128) -> String {
    let (value, unit) = match ns.unsigned_abs() {
        0..1_000 => return format!("{ns} ns"),
        1_000..1_000_000 => (ns as f64 / 1e3, "\u{b5}s"),
        1_000_000..1_000_000_000 => (ns as f64 / 1e6, "ms"),
        _ => (ns as f64 / 1e9, "s"),
    };
    let decimals = match value {
        100.0.. => 0,
        10.0.. => 1,
        _ => 2,
    };
    format!("{value:.decimals$} {unit}")
}

/// A difference of two times in ns. It prints as seconds, cut to the microsecond.
pub struct RelativeTime(pub i128);

impl fmt::Display for RelativeTime {
    fn fmt(&self, f: &mut fmt::Formatter) -> fmt::Result {
        // Two times of 64 bits are less than 2^64 ns apart.
        let us = (self.0.unsigned_abs() / 1000) as u64;
        let (seconds, us, sign) = (us / 1_000_000, us % 1_000_000, if self.0 <= -1000 { "-" } else { "" });
        let digits = seconds.checked_ilog10().unwrap_or(0) as usize + 1;
        let blanks = f.width().unwrap_or(0).saturating_sub(sign.len() + digits + ".000000".len());
        write!(f, "{:blanks$}{sign}{seconds}.{us:06}", "")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_aligned_and_may_run_backwards() {
        let told = |time_ns| format!("{:10}", RelativeTime(time_ns));
        assert_eq!(told(0), "  0.000000");
        assert_eq!(told(999_999_999_999), "999.999999");
        assert_eq!(told(1_229_567_891_234), "1229.567891");
        assert_eq!((told(-999), told(-2_000)), ("  0.000000".into(), " -0.000002".into()));
        assert_eq!(told(-12_000_000_000), "-12.000000");
        assert_eq!(told(i128::from(i64::MAX) - i128::from(i64::MIN)), "18446744073.709551");
        assert_eq!(RelativeTime(1_055_522_000).to_string(), "1.055522");
    }
}
