//! The file of `--acked`.

use paxos_core::protocol::Nanos;
use paxos_engine::clock;
use paxos_engine::reactor::NextTurn;
use paxos_engine::stdio::stdout::{FULL_DISK_PAUSE, lacks_space};
use paxos_engine::text::counted;
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Shortest time between two lines, except for the last.
const PERIOD: Nanos = 5_000_000;

/// How many values are decided, one number a line.
///
/// Each line is one write, so a crash leaves only whole lines. On a full disk the line waits.
pub struct AckedFile {
    path: PathBuf,
    file: File,
    /// When the last line was written, and its number.
    written: (Nanos, u64),
    /// The part of the last line that found no space on the disk.
    rest: Vec<u8>,
    /// The user knows that the disk is full.
    warned: bool,
    error: Option<io::Error>,
}

impl AckedFile {
    pub fn open(path: &Path) -> Result<AckedFile, String> {
        let file = File::options().append(true).create(true).open(path);
        let mut file = file.map_err(|error| format!("{}: {error}", path.display()))?;
        reset_count(&mut file, path).map_err(|error| {
            format!(
                "{}: {error}; nothing was submitted, and the file still counts an earlier run",
                path.display()
            )
        })?;
        Ok(AckedFile {
            path: path.into(),
            file,
            written: (0, 0),
            rest: Vec::new(),
            warned: false,
            error: None,
        })
    }

    /// Writes the number if it is new and a line is due.
    pub fn update(&mut self, now: Nanos, decided: u64) -> NextTurn {
        let period = if self.rest.is_empty() { PERIOD } else { clock::nanos(FULL_DISK_PAUSE) };
        let due = self.written.0 + period;
        if self.is_written(decided) {
            return NextTurn::Whenever;
        }
        if now < due {
            return NextTurn::Until(due);
        }
        self.written.0 = now;
        match self.write(decided) {
            Ok(()) => NextTurn::Whenever,
            Err(error) => {
                self.error = Some(error);
                NextTurn::End
            }
        }
    }

    /// Writes the last number, unless the file has it. `pause` waits between two attempts on a full
    /// disk, and returns false once a signal has told the process to end.
    pub fn finish(&mut self, decided: u64, pause: impl Fn(Duration) -> bool) -> Result<(), String> {
        let mut result = self.error.take().map_or(Ok(()), Err);
        while result.is_ok() && !self.is_written(decided) {
            result = self.write(decided);
            if result.is_ok() && !self.rest.is_empty() && !pause(FULL_DISK_PAUSE) {
                result = Err(ErrorKind::StorageFull.into());
            }
        }
        result.map_err(|error| {
            format!("{}: {error}; {} decided", self.path.display(), counted(decided, "value", "values"))
        })
    }

    fn is_written(&self, decided: u64) -> bool {
        self.rest.is_empty() && decided == self.written.1
    }

    /// Writes the rest of the last line, or else this number, as far as there is space.
    fn write(&mut self, decided: u64) -> io::Result<()> {
        if self.rest.is_empty() {
            self.written.1 = decided;
            self.rest.extend_from_slice(format!("{decided}\n").as_bytes());
        }
        while !self.rest.is_empty() {
            match self.file.write(&self.rest) {
                Ok(written) => drop(self.rest.drain(..written)),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if lacks_space(&error) => {
                    if !std::mem::replace(&mut self.warned, true) {
                        log::warn!(
                            target: "paxos",
                            "{}: {error}; the client is waiting for space",
                            self.path.display()
                        );
                    }
                    return Ok(());
                }
                Err(error) => return Err(error),
            }
        }
        self.warned = false;
        Ok(())
    }
}

/// Appends a durable 0 to the numbers of an earlier run, which say nothing about this run's input.
fn reset_count(file: &mut File, path: &Path) -> io::Result<()> {
    let metadata = file.metadata()?;
    if !metadata.is_file() || metadata.len() == 0 {
        return Ok(());
    }
    // A full disk may have cut the last line, and a 0 at its end would multiply that number by ten.
    let mut last = [0];
    let read = File::open(path).and_then(|file| file.read_exact_at(&mut last, metadata.len() - 1));
    file.write_all(if read.is_ok() && last == *b"\n" { b"0\n" } else { b"\n0\n" })?;
    file.sync_data()
}
