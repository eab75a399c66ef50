//! Every line comes once and in order.

use super::*;

use crate::poller::Events;
use std::io::Write;

fn read_all(source: &'static [u8], rate: Option<u32>) -> (Vec<u8>, Vec<u64>) {
    read_behind(source, rate, 0)
}

fn read_behind(source: &'static [u8], rate: Option<u32>, skip: u64) -> (Vec<u8>, Vec<u64>) {
    let mut taken = Taken::of(source, rate, skip);
    taken.until(|taken| taken.ended);
    (taken.bytes, taken.refused)
}

/// A reactor that keeps all input.
struct Taken {
    lines: Stdin,
    poller: Arc<Poller>,
    bytes: Vec<u8>,
    refused: Vec<u64>,
    ended: bool,
}

impl Taken {
    fn of(source: impl Read + Send + 'static, rate: Option<u32>, skip: u64) -> Taken {
        let poller = Arc::new(Poller::new().unwrap());
        let lines = start(source, rate, skip, Arc::clone(&poller));
        Taken { lines, poller, bytes: Vec::new(), refused: Vec::new(), ended: false }
    }

    /// Takes turns until this holds.
    fn until(&mut self, holds: impl Fn(&Taken) -> bool) {
        let begun = Instant::now();
        let mut events = Events::new();
        loop {
            while let Some(input) = self.lines.take() {
                self.take(input);
            }
            if holds(self) {
                return;
            }
            assert!(begun.elapsed() < Duration::from_secs(60), "it does not come");
            events.clear();
            self.poller.wait(&mut events, Some(Duration::from_secs(1))).unwrap();
        }
    }

    fn take(&mut self, input: StdinInput) {
        match input {
            StdinInput::Lines(chunk) => {
                assert_eq!(chunk.last(), Some(&b'\n'), "only whole lines");
                self.bytes.extend_from_slice(&chunk);
                self.lines.give_back(chunk);
            }
            StdinInput::Skipped(_) => {}
            StdinInput::TooLong { .. } => {
                let lines = memchr::memchr_iter(b'\n', &self.bytes).count() + self.refused.len();
                self.refused.push(lines as u64 + 1);
            }
            StdinInput::End(end) => {
                end.unwrap();
                self.ended = true;
            }
        }
    }
}

#[test]
fn a_line_comes_as_soon_as_it_is_whole() {
    let (source, mut writer) = io::pipe().unwrap();
    let mut taken = Taken::of(source, None, 0);
    for line in 0..100 {
        writer.write_all(b"line ").unwrap();
        writer.write_all(format!("{line}\nand ").as_bytes()).unwrap();
        let end = format!("{line}\n").into_bytes();
        taken.until(|taken| taken.bytes.ends_with(&end));
    }
    drop(writer);
    taken.until(|taken| taken.ended);
    assert!(taken.bytes.ends_with(b"and line 99\nand \n"));
}

#[test]
fn what_comes_now_in_plenty_and_now_in_bits_comes_in_order() {
    let (source, mut writer) = io::pipe().unwrap();
    let mut taken = Taken::of(source, None, 0);
    let mut all = Vec::new();
    for length in [1, READ, 100, 10 * READ, VALUE_MAX, VALUE_MAX + 1, 3, READ / 4, READ - 1, 2 * VALUE_MAX, 0]
    {
        let text = [&vec![b'0' + (length % 10) as u8; length][..], b"\nnext\n"].concat();
        let scope = std::thread::scope(|scope| {
            let written = scope.spawn(|| writer.write_all(&text));
            taken.until(|taken| taken.bytes.ends_with(b"\nnext\n") && written.is_finished());
            written.join().unwrap()
        });
        scope.unwrap();
        all.extend_from_slice(if length > VALUE_MAX { b"next\n" } else { &text });
    }
    drop(writer);
    taken.until(|taken| taken.ended);
    assert_eq!(taken.refused, [11, 19]);
    assert!(taken.bytes == all);
}

#[test]
fn the_last_line_needs_no_newline() {
    assert_eq!(read_all(b"a\n\nb", None).0, b"a\n\nb\n");
    assert_eq!(read_all(b"", None).0, b"");
    assert_eq!(read_all(b"\n", None).0, b"\n");
}

#[test]
fn a_line_of_the_longest_length_passes_and_a_longer_one_is_refused_by_number() {
    let longest = vec![b'x'; VALUE_MAX];
    let source = [b"one\n", &longest[..], b"\n", &longest, b"y\nfour\n", &longest, b"z"].concat();
    let (bytes, refused) = read_all(source.leak(), None);
    assert_eq!(refused, [3, 5]);
    assert_eq!(bytes, [b"one\n", &longest[..], b"\nfour\n"].concat());
}

#[test]
fn a_longer_line_is_refused_wherever_it_lies_in_what_is_read_at_once() {
    let longest = [&vec![b'x'; VALUE_MAX][..], b"\n"].concat();
    let source = [longest.repeat(6), [b"a\n", &longest[..VALUE_MAX], b"y\n"].concat().repeat(6)].concat();
    let (bytes, refused) = read_all(source.leak(), None);
    assert_eq!(refused, [8, 10, 12, 14, 16, 18]);
    assert!(bytes == [longest.repeat(6), b"a\n".repeat(6)].concat());
}

#[test]
fn a_rate_bounds_the_values_per_second() {
    let source = b"v\n".repeat(300).leak();
    let begun = Instant::now();
    assert_eq!(read_all(source, Some(1000)).0.len(), 600);
    assert!(begun.elapsed() >= Duration::from_millis(180), "300 values took {:?}", begun.elapsed());
}

#[test]
fn the_first_lines_can_be_left_out() {
    let source: &[u8] = b"one\ntwo\n\nfour";
    for (skip, rest) in [(0, source), (1, b"two\n\nfour"), (3, b"four"), (4, b""), (9, b"")] {
        for rate in [None, Some(1_000_000)] {
            let (bytes, refused) = read_behind(source, rate, skip);
            assert_eq!(bytes.strip_suffix(b"\n").unwrap_or(&bytes), rest, "{skip}");
            assert!(refused.is_empty());
        }
    }
}
