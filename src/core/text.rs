//! Numbers as a person reads them.

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt::Display;
use core::time::Duration;

/// `1,234,567`
pub fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let groups = digits.as_bytes().rchunks(3).map(|group| str::from_utf8(group).expect("digits"));
    let mut groups: Vec<&str> = groups.collect();
    groups.reverse();
    groups.join(",")
}

/// A rate per second: `0`, `0.4`, `12`, `1,234`.
pub fn rate(rate: f64) -> String {
    if rate > 0.0 && rate < 10.0 { format!("{rate:.1}") } else { grouped(rate.round() as u64) }
}

/// `7 s`, `12 min`, `3 h 20 min`, `5 d 3 h`
pub fn span(span: Duration) -> String {
    let seconds = span.as_secs();
    let (minutes, hours, days) = (seconds / 60, seconds / 3600, seconds / 86_400);
    match () {
        () if days > 0 => format!("{days} d {} h", hours % 24),
        () if hours > 0 => format!("{hours} h {} min", minutes % 60),
        () if minutes > 0 => format!("{minutes} min"),
        () => format!("{seconds} s"),
    }
}

/// A duration as a configuration writes it, in the largest unit that leaves no fraction.
pub fn duration_text(duration: Duration) -> String {
    const TIME_UNITS: [(&str, u64); 4] = [("m", 60_000_000), ("s", 1_000_000), ("ms", 1000), ("us", 1)];
    let micros = duration.as_micros();
    let exact = TIME_UNITS.iter().find(|(_, scale)| micros.is_multiple_of(u128::from(*scale)));
    let (unit, scale) = exact.unwrap_or(&("us", 1));
    format!("{}{unit}", micros / u128::from(*scale))
}

/// `512 B`, `30.1 MiB`
pub fn bytes(bytes: u64) -> String {
    const UNITS: [&str; 5] = ["B", "KiB", "MiB", "GiB", "TiB"];
    let mut value = bytes as f64;
    let mut unit = 0;
    while value >= 1024.0 && unit + 1 < UNITS.len() {
        (value, unit) = (value / 1024.0, unit + 1);
    }
    if unit == 0 { format!("{bytes} B") } else { format!("{value:.1} {}", UNITS[unit]) }
}

/// Microseconds: `136 µs`, `2.5 ms`, `1.2 s`
pub fn micros(us: u32) -> String {
    match us {
        0..1000 => format!("{us} µs"),
        1000..1_000_000 => format!("{:.1} ms", f64::from(us) / 1e3),
        _ => format!("{:.1} s", f64::from(us) / 1e6),
    }
}

/// `1`, `1 and 2`, `1, 2 and 3`
pub fn list<T: Display>(words: &[T]) -> String {
    match words {
        [] => String::new(),
        [word] => word.to_string(),
        [words @ .., last] => {
            let words: Vec<String> = words.iter().map(T::to_string).collect();
            format!("{} and {last}", words.join(", "))
        }
    }
}

/// A [`list`] that stays readable: `1, 2, … 12 and 988 more`.
pub fn abridged<T: Display>(words: &[T]) -> String {
    const SHOWN: usize = 12;
    if words.len() <= SHOWN + 1 {
        return list(words);
    }
    let shown: Vec<String> = words[..SHOWN].iter().map(T::to_string).collect();
    format!("{} and {} more", shown.join(", "), grouped((words.len() - SHOWN) as u64))
}

/// Rows of a table as lines. Each column is as wide as its widest cell, and `is_left` says which ones align left.
pub fn align(rows: &[Vec<String>], gap: usize, is_left: impl Fn(usize) -> bool) -> Vec<String> {
    let mut widths: Vec<usize> = Vec::new();
    for row in rows {
        widths.resize(widths.len().max(row.len()), 0);
        for (width, cell) in widths.iter_mut().zip(row) {
            *width = cell.chars().count().max(*width);
        }
    }
    let line = |row: &Vec<String>| {
        let cells = row.iter().zip(&widths).enumerate().map(|(at, (cell, &width))| match is_left(at) {
            true => format!("{cell:<width$}"),
            false => format!("{cell:>width$}"),
        });
        cells.collect::<Vec<_>>().join(&" ".repeat(gap)).trim_end().to_owned()
    };
    rows.iter().map(line).collect()
}

/// Breaks a text into lines of at most `width` characters. All but the first are indented.
pub fn wrap(text: &str, width: Option<usize>, indent: usize) -> String {
    let width = width.unwrap_or(usize::MAX).max(indent + 20);
    let (mut lines, mut length) = (String::new(), 0);
    let mut rest = text;
    for (at, word) in text.split(' ').enumerate() {
        let word_length = word.chars().count();
        // A command that is broken into lines cannot be pasted.
        let needed = quoted_length(rest).filter(|quoted| indent + quoted <= width).unwrap_or(word_length);
        rest = rest.get(word.len() + 1..).unwrap_or_default();
        if length > indent && length + 1 + needed > width {
            lines.push('\n');
            lines.extend(core::iter::repeat_n(' ', indent));
            length = indent;
        } else if at > 0 {
            lines.push(' ');
            length += 1;
        }
        lines.push_str(word);
        length += word_length;
    }
    lines
}

/// The characters of the command in backticks with which a text begins, and of the punctuation after it.
fn quoted_length(text: &str) -> Option<usize> {
    let (command, rest) = text.strip_prefix('`')?.split_once('`')?;
    Some(command.chars().count() + 2 + rest.chars().take_while(|char| *char != ' ').count())
}

/// `1 process`, `2 processes`
pub fn counted(number: u64, one: &str, many: &str) -> String {
    format!("{} {}", grouped(number), if number == 1 { one } else { many })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_stays_on_one_line() {
        assert_eq!(wrap("then run `paxos node data-1`.", Some(24), 2), "then run\n  `paxos node data-1`.");
    }

    #[test]
    fn numbers_read_as_a_person_writes_them() {
        assert_eq!([grouped(0), grouped(999), grouped(1_234_567)], ["0", "999", "1,234,567"]);
        assert_eq!([rate(0.0), rate(0.44), rate(12.6), rate(1234.2)], ["0", "0.4", "13", "1,234"]);
        let spans = [7, 720, 12_000, 442_800].map(|s| span(Duration::from_secs(s)));
        assert_eq!(spans, ["7 s", "12 min", "3 h 20 min", "5 d 3 h"]);
        assert_eq!([bytes(512), bytes(31_562_138), bytes(1 << 40)], ["512 B", "30.1 MiB", "1.0 TiB"]);
        assert_eq!([micros(136), micros(2_500), micros(1_200_000)], ["136 µs", "2.5 ms", "1.2 s"]);
        let words = ["1", "2", "3"].map(str::to_owned);
        assert_eq!([list(&words[..1]), list(&words[..2]), list(&words)], ["1", "1 and 2", "1, 2 and 3"]);
        assert_eq!(list::<u8>(&[]), "");
        assert!(abridged(&Vec::from_iter(1..=2000)).ends_with("11, 12 and 1,988 more"));
    }

    #[test]
    fn columns_are_as_wide_as_their_widest_cell() {
        let rows = [["name", "µs"], ["a", "12345"]].map(|row| row.map(str::to_owned).to_vec());
        assert_eq!(align(&rows, 2, |column| column == 0), ["name     µs", "a     12345"]);
    }
}
