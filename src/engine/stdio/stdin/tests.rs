//! Every line comes once and in order, whoever reads the pipe.

use super::*;

use crate::poller::Events;
use std::io::Write;

fn read_all(source: &'static [u8], rate: Option<u32>) -> (Vec<u8>, Vec<u64>) {
    read_behind(source, rate, 0)
}

fn read_behind(source: &'static [u8], rate: Option<u32>, skip: u64) -> (Vec<u8>, Vec<u64>) {
    let mut taken = Taken::of(StdinSource::Waiting(Box::new(source)), rate, skip);
    taken.until(|taken| taken.ended);
    (taken.bytes, taken.refused)
}

/// A reactor that keeps all input.
struct Taken {
    lines: Stdin,
    bytes: Vec<u8>,
    refused: Vec<u64>,
    ended: bool,
}

impl Taken {
    fn of(source: StdinSource, rate: Option<u32>, skip: u64) -> Taken {
        let lines = start(source, rate, skip, Arc::new(Poller::new().unwrap()));
        Taken { lines, bytes: Vec::new(), refused: Vec::new(), ended: false }
    }

    /// Takes turns until this holds.
    fn until(&mut self, holds: impl Fn(&Taken) -> bool) {
        let begun = Instant::now();
        let mut events = Events::new();
        loop {
            self.lines.turn();
            while let Some(input) = self.lines.take() {
                self.take(input);
            }
            if holds(self) {
                return;
            }
            assert!(begun.elapsed() < Duration::from_secs(60), "it does not come");
            events.clear();
            self.lines.poller.wait(&mut events, Some(Duration::from_secs(1))).unwrap();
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

    /// Whether the reactor reads.
    fn reads(&self) -> bool {
        self.lines.reader.is_some()
    }
}

/// A pipe like that of stdin.
fn pipe() -> (StdinSource, io::PipeWriter) {
    let (reader, writer) = io::pipe().unwrap();
    (StdinSource::Pipe(reopen_nonblocking(reader).expect("it is a pipe")), writer)
}

#[test]
fn of_a_pipe_that_is_quiet_the_reactor_reads_lines_by_itself() {
    let (source, mut writer) = pipe();
    let mut taken = Taken::of(source, None, 0);
    taken.until(Taken::reads);
    for line in 0..100 {
        writer.write_all(b"line ").unwrap();
        writer.write_all(format!("{line}\nand ").as_bytes()).unwrap();
        let end = format!("{line}\n").into_bytes();
        taken.until(|taken| taken.bytes.ends_with(&end));
        assert!(taken.reads());
    }
    drop(writer);
    taken.until(|taken| taken.ended);
    assert!(taken.bytes.ends_with(b"and line 99\nand \n"));
    assert!(!taken.reads());
}

#[test]
fn what_comes_now_in_plenty_and_now_in_bits_comes_in_order() {
    let (source, mut writer) = pipe();
    let mut taken = Taken::of(source, None, 0);
    let mut all = Vec::new();
    for length in
        [1, READ, 100, 10 * READ, VALUE_MAX, VALUE_MAX + 1, 3, BUSY_READ, BUSY_READ - 1, 2 * VALUE_MAX, 0]
    {
        taken.until(Taken::reads);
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
fn while_no_more_can_be_taken_the_thread_has_the_pipe() {
    let (source, mut writer) = pipe();
    let mut taken = Taken::of(source, None, 0);
    taken.until(Taken::reads);
    taken.lines.full();
    assert!(!taken.reads());
    writer.write_all(b"a line\n").unwrap();
    taken.until(|taken| taken.bytes == b"a line\n");
}

#[test]
fn with_a_rate_and_of_what_is_no_pipe_the_thread_reads() {
    let (source, writer) = pipe();
    let mut taken = Taken::of(source, Some(1000), 0);
    std::thread::sleep(Duration::from_millis(20));
    taken.until(|_| true);
    assert!(!taken.reads());
    drop(writer);
    taken.until(|taken| taken.ended);
    assert!(reopen_nonblocking(File::open("/dev/null").unwrap()).is_none());
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("named");
    rustix::fs::mknodat(rustix::fs::CWD, &path, rustix::fs::FileType::Fifo, 0o600.into(), 0).unwrap();
    let named = File::options().read(true).write(true).open(path).unwrap();
    assert!(reopen_nonblocking(named).is_none());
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
