//! A thread that deletes trimmed segments, for which a file system takes milliseconds.

use super::files::{Segments, sync_directory};
use super::segment_allocator::path;
use paxos_core::journal::SegmentSource;
use std::path::Path;
use std::sync::mpsc::{Sender, channel};
use std::thread::JoinHandle;
use std::{fs, io};

/// The reactor's end of the thread. There is only one, so that segments go in ascending order, and
/// a crash leaves no gap.
#[derive(Debug)]
pub struct SegmentDeleter(Option<(Sender<u64>, JoinHandle<()>)>);

impl SegmentDeleter {
    pub fn start(directory: &Path) -> io::Result<SegmentDeleter> {
        let (requests, wanted) = channel();
        let directory = directory.to_path_buf();
        let thread = std::thread::Builder::new().name("trim".into()).spawn(move || {
            for below in wanted {
                if let Err(error) = delete(&directory, below) {
                    let directory = directory.display();
                    log::warn!(target: "paxos", "{directory}: cannot delete a trimmed segment: {error}");
                }
            }
        })?;
        Ok(SegmentDeleter(Some((requests, thread))))
    }

    /// Begins to delete all segments below this number, also those that an earlier error left.
    pub fn delete(&self, below: u64) {
        if let Some((requests, _)) = &self.0 {
            let _ = requests.send(below); // the thread ends only after the sender
        }
    }
}

/// Waits for the thread, so that the next owner of the directory sees no segment vanish.
impl Drop for SegmentDeleter {
    fn drop(&mut self) {
        if let Some((requests, thread)) = self.0.take() {
            drop(requests);
            let _ = thread.join(); // the next start deletes what is left
        }
    }
}

fn delete(directory: &Path, below: u64) -> io::Result<()> {
    for segment in Segments::of(directory).segments()?.into_iter().take_while(|segment| *segment < below) {
        fs::remove_file(path(directory, segment))?;
        sync_directory(directory)?;
    }
    Ok(())
}
