//! Progress on stderr: one changing line on a terminal, and otherwise a log line now and then.

use indicatif::{HumanBytes, ProgressBar, ProgressFinish};
use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::time::{Duration, Instant};

const TERMINAL_PERIOD: Duration = Duration::from_millis(100);
const LOG_PERIOD: Duration = Duration::from_secs(2);

pub struct Progress {
    bar: ProgressBar,
    next_at: Instant,
}

impl Progress {
    pub fn new() -> Progress {
        Progress {
            bar: ProgressBar::new_spinner().with_finish(ProgressFinish::AndClear),
            next_at: Instant::now(),
        }
    }

    /// Shows a line, if one is due.
    pub fn show(&mut self, line: impl FnOnce() -> String) {
        let now = Instant::now();
        if now < self.next_at || log::max_level() < log::Level::Info {
            return;
        }
        if self.bar.is_hidden() {
            self.next_at = now + LOG_PERIOD;
            log::info!(target: "paxos", "{}", line());
        } else {
            self.next_at = now + TERMINAL_PERIOD;
            self.bar.set_message(line());
        }
    }
}

/// A file that shows how far it is read.
pub struct ProgressFile {
    file: File,
    activity: &'static str,
    read: u64,
    length: u64,
    progress: Progress,
}

impl ProgressFile {
    pub fn new(file: File, activity: &'static str) -> io::Result<ProgressFile> {
        Ok(ProgressFile {
            length: file.metadata()?.len(),
            file,
            activity,
            read: 0,
            // A pass that is over at once is not worth a line.
            progress: Progress { next_at: Instant::now() + TERMINAL_PERIOD, ..Progress::new() },
        })
    }
}

impl Read for ProgressFile {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        self.progress
            .show(|| format!("{}: {} of {}", self.activity, HumanBytes(self.read), HumanBytes(self.length)));
        self.file.read(to).inspect(|length| self.read += *length as u64)
    }
}

impl Seek for ProgressFile {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.file.seek(to).inspect(|offset| self.read = *offset)
    }
}
