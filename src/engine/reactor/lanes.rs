//! The further journal threads of an acceptor whose writes overlap. Each waits for one write and its sync.
//!
//! They start when they are first needed, so an acceptor with a quick disk has none.

use super::journal_thread::{DiskWork, Finished, JournalThread};
use crate::disk::files::{Files, SegmentWriter};
use crate::poller::Poller;
use paxos_core::journal::Append;
use std::io;
use std::sync::Arc;
use std::time::Duration;

pub struct Lanes {
    poller: Arc<Poller>,
    /// The last one is next, because its stack is still in the cache.
    idle: Vec<(JournalThread<LaneWork>, Option<SegmentWriter>)>,
    busy: Vec<JournalThread<LaneWork>>,
}

struct LaneWork {
    append: Append,
    writer: SegmentWriter,
    result: io::Result<()>,
}

impl DiskWork for LaneWork {
    /// The journal's own thread checks the paths while nothing is written.
    const IDLE_CHECKS_APART: Duration = Duration::MAX;

    fn run(&mut self) {
        self.result = self.writer.write_durably(self.append.bytes(), self.append.place.offset);
    }
}

impl Lanes {
    /// A thread notifies `poller` after each write.
    pub fn new(poller: Arc<Poller>) -> Lanes {
        Lanes { poller, idle: Vec::new(), busy: Vec::new() }
    }

    /// Makes sure that the next [`Lanes::submit`] has a thread and a descriptor.
    pub fn reserve(&mut self, files: &Files, segment: u64) -> io::Result<()> {
        let (thread, writer) = match self.idle.pop() {
            Some(lane) => lane,
            None => (JournalThread::start(Arc::clone(&self.poller), files.watch())?, None),
        };
        let (_, place) = self.idle.push_mut((thread, None));
        *place = Some(writer.map_or_else(|| files.open_writer(segment), Ok)?);
        Ok(())
    }

    pub fn submit(&mut self, append: Append) {
        let Some((thread, Some(writer))) = self.idle.pop() else { unreachable!("a lane was reserved") };
        assert_eq!(writer.segment, append.place.segment, "only a job begins another segment");
        thread.submit(LaneWork { append, writer, result: Ok(()) });
        self.busy.push(thread);
    }

    /// Closes the descriptors before a job that may change the segment. No lane is busy then.
    pub fn close_writers(&mut self) {
        self.idle.iter_mut().for_each(|(_, writer)| *writer = None);
    }

    /// Waits for all writes, which [`Lanes::take_finished`] returns afterwards.
    pub fn stop(&mut self) {
        self.busy.iter_mut().for_each(JournalThread::stop);
    }

    /// Returns any append whose write has ended, or its error.
    ///
    /// # Errors
    /// See [`JournalThread::take_finished`].
    pub fn take_finished(&mut self) -> io::Result<Option<Finished<io::Result<Append>>>> {
        for at in 0..self.busy.len() {
            if let Some((LaneWork { append, writer, result }, took)) = self.busy[at].take_finished()? {
                self.idle.push((self.busy.remove(at), Some(writer)));
                return Ok(Some((result.map(|()| append), took)));
            }
        }
        Ok(None)
    }
}
