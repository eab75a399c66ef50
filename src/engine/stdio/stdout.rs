//! Standard output of a learner. It waits while the disk is full, and notices when its reader has
//! gone.

use super::output_file::OutputFile;
use crate::poller::Poller;
use paxos_core::protocol::safety::output::LineOutput;
use polling::{Event, PollMode};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::fs::File;
use std::io::{self, ErrorKind, IoSlice, Write};
use std::os::fd::AsFd;
use std::path::{self, Path};
use std::time::Duration;

/// How many pieces one write takes.
const WRITE_PIECES: usize = 256;
/// How long to wait before another attempt to write to a full disk.
pub const FULL_DISK_PAUSE: Duration = Duration::from_millis(100);
/// The same for a non-blocking output whose reader is busy.
const BUSY_READER_PAUSE: Duration = Duration::from_millis(1);

/// How a write ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Written {
    All,
    /// The reader of the output has gone.
    Closed,
    /// A signal asked the process to end while the output was blocked.
    Interrupted,
}

/// The output that delivered values go to.
pub struct Stdout {
    file: File,
    /// The last attempt found the disk full.
    is_full: bool,
    /// With `--output`: keeps track of where the file ends.
    tracker: Option<OutputFile>,
    /// A turn was not written whole, so no later position describes the file.
    is_cut: bool,
}

impl Stdout {
    pub fn open() -> io::Result<Stdout> {
        super::widen_pipe(io::stdout());
        // `io::Stdout` would copy everything and look for newlines.
        Ok(Stdout::new(File::from(io::stdout().as_fd().try_clone_to_owned()?)))
    }

    fn new(file: File) -> Stdout {
        Stdout { file, is_full: false, tracker: None, is_cut: false }
    }

    /// Prints to this file instead.
    pub fn to_file(file: OutputFile) -> io::Result<Stdout> {
        let mut stdout = Stdout::new(file.handle()?);
        stdout.tracker = Some(file);
        Ok(stdout)
    }

    /// Makes the poller report this key when the reader goes away. The system refuses to watch
    /// regular files and `/dev/null`, which have no reader.
    pub fn watch(&self, poller: &Poller, key: usize) {
        // Edge-triggered, because waiting input at a terminal or a socket would wake the process
        // again and again.
        // SAFETY: `self` owns the file, and the reactor removes it from the poller in `drop`.
        let _ = unsafe { poller.add_with_mode(&self.file, Event::readable(key), PollMode::Edge) };
    }

    pub fn unwatch(&self, poller: &Poller) {
        let _ = poller.delete(&self.file); // it may never have been watched
    }

    /// Whether the reader has gone: it has closed the other end of the pipe or socket, or the
    /// terminal was hung up.
    pub fn is_closed(&self) -> bool {
        crate::system::pipes::is_reader_gone(&self.file)
    }

    /// Prints the values of one turn. `held` is the memory that holds their batches.
    pub fn print(
        &mut self,
        output: &LineOutput,
        held: &[u8],
        pause: impl FnMut(Duration) -> bool,
    ) -> io::Result<Written> {
        let Some(tracker) = self.tracker.as_mut().filter(|_| !self.is_cut) else {
            return self.write_all(output.whole(held), pause);
        };
        if tracker.follow_rotation()? {
            self.file = tracker.handle()?;
        }
        self.is_cut = true;
        let mut present = if output.is_empty() { 0 } else { tracker.begin(output.whole(held))? };
        let missing = output.whole(held).filter_map(|piece| {
            let skipped = present.min(piece.len());
            present -= skipped;
            (skipped < piece.len()).then(|| &piece[skipped..])
        });
        let written = self.write_all(missing, pause)?;
        if let (Written::All, Some(tracker)) = (written, &mut self.tracker) {
            if let Some((position, checksum)) = output.position.zip(output.checksum) {
                tracker.note_checksum(position, checksum);
            }
            tracker.commit(output.len(), output.position)?;
            self.is_cut = false;
        }
        Ok(written)
    }

    /// Writes all pieces. While the output is blocked or its disk is full, `pause` waits for the
    /// given time. It returns false when the process shall end.
    pub fn write_all<'a>(
        &mut self,
        mut pieces: impl Iterator<Item = &'a [u8]>,
        mut pause: impl FnMut(Duration) -> bool,
    ) -> io::Result<Written> {
        loop {
            let mut slices: heapless::Vec<IoSlice<'_>, WRITE_PIECES> =
                pieces.by_ref().take(WRITE_PIECES).map(IoSlice::new).collect();
            if slices.is_empty() {
                return Ok(Written::All);
            }
            let mut left = &mut slices[..];
            while !left.is_empty() {
                let again = match self.file.write_vectored(left) {
                    Ok(0) => return Err(ErrorKind::WriteZero.into()),
                    Ok(written) => {
                        IoSlice::advance_slices(&mut left, written);
                        if std::mem::take(&mut self.is_full) {
                            log::info!(target: "paxos", "{} has space again, so the learner continues", self.name());
                        }
                        continue;
                    }
                    Err(error) if error.kind() == ErrorKind::Interrupted => continue,
                    Err(error) if error.kind() == ErrorKind::WouldBlock => BUSY_READER_PAUSE,
                    Err(error) if lacks_space(&error) => {
                        if !std::mem::replace(&mut self.is_full, true) {
                            log::warn!(
                                target: "paxos",
                                "{}: {error}; the learner is waiting for space, and then resumes where \
                                 it stopped",
                                self.name()
                            );
                        }
                        FULL_DISK_PAUSE
                    }
                    Err(error) if self.means_closed(&error) => return Ok(Written::Closed),
                    Err(error) => return Err(error),
                };
                if !pause(again) {
                    self.is_cut = true;
                    return Ok(Written::Interrupted);
                }
                if let Some(tracker) = &mut self.tracker
                    && tracker.follow_removal()?
                {
                    self.file = tracker.handle()?;
                }
            }
        }
    }

    /// Makes the file of `--output` durable. Returns how many bytes it has after the last printed value.
    pub fn close(self) -> io::Result<u64> {
        self.tracker.map_or(Ok(0), |mut tracker| tracker.sync().map(|()| tracker.surplus()))
    }

    /// Whether a signal has interrupted a write that no later run will complete.
    pub fn is_torn(&self) -> bool {
        self.is_cut && self.tracker.is_none()
    }

    fn name(&self) -> path::Display<'_> {
        self.tracker.as_ref().map_or(Path::new("stdout"), OutputFile::path).display()
    }

    fn means_closed(&self, error: &io::Error) -> bool {
        match error.kind() {
            ErrorKind::BrokenPipe | ErrorKind::ConnectionReset | ErrorKind::ConnectionAborted => true,
            // A terminal that was hung up reports this error. For a file it means a broken disk.
            _ => error.raw_os_error() == Some(libc::EIO) && self.is_closed(),
        }
    }
}

/// Whether a write failed because the disk or a quota is full, which the user can change.
pub fn lacks_space(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
}

/// Waits for this long. Returns false as soon as `signals` becomes readable.
pub fn pause(signals: Option<&impl AsFd>, time: Duration) -> bool {
    let timeout = Timespec::try_from(time).expect("a fraction of a second fits");
    let mut polled: heapless::Vec<PollFd<'_>, 1> =
        signals.iter().map(|signals| PollFd::new(signals, PollFlags::IN)).collect();
    // After an interruption the wait is just shorter.
    !matches!(poll(&mut polled, Some(&timeout)), Ok(ready) if ready > 0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Read;
    use std::os::unix::net::UnixStream;

    fn pair() -> (Stdout, UnixStream) {
        let (ours, reader) = UnixStream::pair().unwrap();
        (Stdout::new(File::from(std::os::fd::OwnedFd::from(ours))), reader)
    }

    #[test]
    fn a_reader_that_goes_wakes_the_poller_and_one_that_stays_does_not() {
        let (pipe_reader, pipe_writer) = io::pipe().unwrap();
        let (socket, socket_reader) = pair();
        let pipe = Stdout::new(File::from(std::os::fd::OwnedFd::from(pipe_writer)));
        let readers: [Box<dyn Read>; 2] = [Box::new(pipe_reader), Box::new(socket_reader)];
        for (stdout, reader) in [pipe, socket].into_iter().zip(readers) {
            let (poller, mut events) = (Poller::new().unwrap(), crate::poller::Events::new());
            stdout.watch(&poller, 7);
            poller.wait(&mut events, Some(Duration::ZERO)).unwrap();
            assert!(events.keys().is_empty() && !stdout.is_closed());
            drop(reader);
            poller.wait(&mut events, Some(Duration::from_secs(10))).unwrap();
            assert!(events.keys().contains(&7) && stdout.is_closed());
            stdout.unwatch(&poller);
        }
    }

    #[test]
    fn files_and_dev_null_are_never_closed() {
        let poller = Poller::new().unwrap();
        for path in ["/dev/null".into(), std::env::current_exe().unwrap()] {
            let stdout = Stdout::new(File::open(&path).unwrap());
            stdout.watch(&poller, 7);
            assert!(!stdout.is_closed(), "{path:?}");
        }
    }

    #[test]
    fn a_reader_that_sends_nothing_back_is_still_there() {
        let (stdout, reader) = pair();
        reader.shutdown(std::net::Shutdown::Write).unwrap();
        assert!(!stdout.is_closed());
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_full_disk_is_tried_again_until_the_process_is_told_to_end() {
        // /dev/full is a disk without space.
        let mut full = Stdout::new(File::options().write(true).open("/dev/full").unwrap());
        let mut pauses = 0;
        let written = full.write_all([&b"a\n"[..]].into_iter(), |time| {
            assert_eq!(time, FULL_DISK_PAUSE);
            pauses += 1;
            pauses < 3
        });
        assert_eq!((written.unwrap(), pauses), (Written::Interrupted, 3));
        assert!(full.is_torn());
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn a_file_that_is_moved_off_a_full_disk_is_continued_under_its_name() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("order");
        let format = paxos_core::protocol::safety::deliver::ValueFormat::Value;
        let mut stdout = Stdout::to_file(OutputFile::open(&path, format, false).unwrap()).unwrap();
        stdout.file = File::options().write(true).open("/dev/full").unwrap();
        let written = stdout.write_all([&b"a\n"[..]].into_iter(), |_| std::fs::remove_file(&path).is_ok());
        assert_eq!((written.unwrap(), std::fs::read(&path).unwrap()), (Written::All, b"a\n".into()));
    }

    #[test]
    fn a_busy_reader_is_waited_for_until_the_process_is_told_to_end() {
        let (mut stalled, _reader) = pair();
        rustix::io::ioctl_fionbio(&stalled.file, true).unwrap();
        let written = stalled.write_all(std::iter::repeat(&[b'x'; 4096][..]), |_| false);
        assert_eq!(written.unwrap(), Written::Interrupted);

        let (mut busy, mut reader) = pair();
        rustix::io::ioctl_fionbio(&busy.file, true).unwrap();
        let line = vec![b'x'; 1 << 20];
        let (mut came, mut buffer) = (0, vec![0; 1 << 16]);
        let written = busy.write_all([&line[..], &line[..]].into_iter(), |_| {
            came += reader.read(&mut buffer).unwrap();
            true
        });
        assert_eq!(written.unwrap(), Written::All);
        drop(busy);
        came += reader.read_to_end(&mut Vec::new()).unwrap();
        assert_eq!(came, 2 << 20, "nothing is lost or written twice");
    }

    #[test]
    fn a_signal_ends_a_pause() {
        let (signals, mut sender) = UnixStream::pair().unwrap();
        assert!(pause(Some(&signals), Duration::from_millis(1)));
        sender.write_all(b"x").unwrap();
        assert!(!pause(Some(&signals), Duration::from_secs(60)));
    }
}
