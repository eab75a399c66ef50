//! Reads a capture that another process is still writing.

use super::reopened::identity;
use crate::capture::{Capture, CaptureError, CaptureGaps, SkippedFrames};
use crate::dump::{DatagramStream, StreamItem};
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The file at a path while it grows, and the files that replace it, until `ended` is set.
///
/// It reads the file again and again. inotify would not notice what other hosts write to a network
/// file system.
#[derive(Default)]
pub struct Followed {
    path: PathBuf,
    capture: Option<Capture<Growing>>,
    /// The frames skipped in earlier files.
    skipped: SkippedFrames,
    /// The gaps in and between earlier files.
    gaps: CaptureGaps,
    ended: Arc<AtomicBool>,
}

impl Followed {
    pub fn new(path: PathBuf, ended: Arc<AtomicBool>) -> Followed {
        Followed { path, ended, ..Followed::default() }
    }
}

impl DatagramStream for Followed {
    fn next(&mut self, spare: &mut Vec<u8>) -> StreamItem {
        while !self.ended.load(Ordering::Relaxed) {
            let Some(capture) = &mut self.capture else {
                match File::open(&self.path) {
                    Ok(file) => self.capture = Some(Capture::new(Growing::new(file))),
                    Err(error) if error.kind() == io::ErrorKind::NotFound => return StreamItem::Pending,
                    Err(error) => {
                        self.ended = Arc::new(true.into());
                        return StreamItem::Failed(CaptureError::Io(error));
                    }
                }
                continue;
            };
            match capture.next_with(spare) {
                Some(Ok(datagram)) => return StreamItem::Datagram(datagram),
                // If a replaced file ends with an error, it is reported once. Then the next file is read.
                Some(Err(error)) if !error.is_pending() => return StreamItem::Failed(error),
                _ if capture.reader().replaced => {
                    self.skipped = self.skipped + capture.skipped();
                    self.gaps = self.gaps + capture.gaps();
                    // Opening comes first, so that no rotation can pass between the check and the opening.
                    let newest = File::open(&self.path).ok();
                    let missed = capture.reader().missed_successor(&self.path);
                    self.gaps.overruns += u64::from(missed.is_some());
                    self.capture = missed.or(newest).map(|file| Capture::new(Growing::new(file)));
                }
                // The file was replaced just now. Its last bytes may have come since the last read.
                _ if capture.reader().is_replaced_at(&self.path) => {}
                _ => return StreamItem::Pending,
            }
        }
        StreamItem::End
    }

    fn skipped(&self) -> SkippedFrames {
        self.capture.as_ref().map_or(self.skipped, |capture| self.skipped + capture.skipped())
    }

    fn gaps(&self) -> CaptureGaps {
        self.capture.as_ref().map_or(self.gaps, |capture| self.gaps + capture.gaps())
    }
}

/// A file whose end only means that there is no data yet, until another file replaces it.
struct Growing {
    file: File,
    /// How many bytes were read.
    position: u64,
    replaced: bool,
}

impl Growing {
    fn new(file: File) -> Growing {
        Growing { file, position: 0, replaced: false }
    }

    /// Whether another file is at the path now, or this one was truncated. If there is no file at
    /// the path, this one may still grow.
    fn is_replaced_at(&mut self, path: &PathBuf) -> bool {
        if let (Ok(ours), Ok(there)) = (self.file.metadata(), fs::metadata(path)) {
            self.replaced = identity(&ours) != identity(&there) || ours.len() < self.position;
        }
        self.replaced
    }

    /// `FILE.1`, if it was written after this file. Any files between the two are gone.
    fn missed_successor(&self, path: &Path) -> Option<File> {
        let ours = self.file.metadata().ok()?;
        // If this file was truncated in place, `FILE.1` is at most a copy of it.
        if ours.len() < self.position {
            return None;
        }
        let mut name = fs::canonicalize(path).unwrap_or_else(|_| path.into()).into_os_string();
        name.push(".1");
        let file = File::open(name).ok()?;
        let theirs = file.metadata().ok()?;
        (identity(&theirs) != identity(&ours) && theirs.modified().ok()? >= ours.modified().ok()?)
            .then_some(file)
    }
}

impl Read for Growing {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.file.read(buffer)?;
        self.position += count as u64;
        if count == 0 && !self.replaced { Err(io::ErrorKind::WouldBlock.into()) } else { Ok(count) }
    }
}

#[cfg(test)]
mod tests;
