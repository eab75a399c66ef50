//! The thread that waits for the disk, so that the reactor never does.
//!
//! Linux AIO and io_uring would spare the thread's wake-ups. But on ext4 with a stalled disk, the call that
//! submits a write can block for the whole stall, even with `RWF_NOWAIT`. That would stop the node's leader.

use crate::clock::Clock;
use crate::disk::files::Files;
use crate::disk::long_wait;
use crate::disk::path_watch::PathWatch;
use crate::logging as log;
use crate::poller::Poller;
use crate::signals::spawn_thread;
use paxos_core::node::DiskJob;
use paxos_core::protocol::Nanos;
use std::io;
use std::panic::{self, AssertUnwindSafe};
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, SyncSender};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// A busy thread checks the paths of its files after a job, if it has not done so for this long.
const CHECKS_APART: Duration = Duration::from_millis(10);

/// A job for a journal thread.
pub trait DiskWork: Send + 'static {
    /// An idle thread wakes this often to check the paths.
    const IDLE_CHECKS_APART: Duration;

    /// Waits for the disk.
    fn run(&mut self);
}

impl DiskWork for DiskJob<Files> {
    const IDLE_CHECKS_APART: Duration = Duration::from_millis(250);

    fn run(&mut self) {
        DiskJob::run(self);
    }
}

/// A job that has run, and how long it took.
pub type Finished<W> = (W, Nanos);

fn run<W: DiskWork>(mut job: W) -> Finished<W> {
    let begun = Clock::start();
    job.run();
    (job, begun.now())
}

pub struct JournalThread<W> {
    /// `None` once it has stopped.
    running: Option<(SyncSender<W>, JoinHandle<()>)>,
    finished: Receiver<io::Result<thread::Result<Finished<W>>>>,
}

impl<W: DiskWork> JournalThread<W> {
    /// The thread notifies `poller` after each job.
    pub fn start(poller: Arc<Poller>, watch: PathWatch) -> io::Result<JournalThread<W>> {
        let (jobs, queue) = mpsc::sync_channel::<W>(1);
        let (done, finished) = mpsc::sync_channel(2); // for a job and a failed check
        let thread = spawn_thread("paxos journal", move || {
            let report = |outcome| {
                let _ = done.send(outcome); // the receiver outlives this thread
                let _ = poller.notify(); // otherwise the next heartbeat finds it
            };
            let mut checked = Instant::now();
            loop {
                let ran = match queue.recv_timeout(W::IDLE_CHECKS_APART) {
                    Ok(job) => Some(panic::catch_unwind(AssertUnwindSafe(|| run(job)))),
                    Err(RecvTimeoutError::Timeout) => None,
                    Err(RecvTimeoutError::Disconnected) => return,
                };
                if checked.elapsed() >= CHECKS_APART {
                    if let Err(error) = watch.check().and_then(|()| watch.rewrite_previous()) {
                        return report(Err(error));
                    }
                    if let Some(segment) = watch.take_missing() {
                        log::warn!(
                            target: "paxos",
                            "another program has deleted {}, so its values are lost on this disk. Keep that program out \
                             of the directory, and take a backup now. If the other acceptors have their files, restart \
                             this one, so that it fetches the values from them",
                            segment.display()
                        );
                    }
                    checked = Instant::now();
                }
                ran.into_iter().for_each(|ran| report(Ok(ran)));
            }
        })?;
        Ok(JournalThread { running: Some((jobs, thread)), finished })
    }

    /// A thread has only one job at a time.
    pub fn submit(&self, job: W) {
        let (jobs, _) = self.running.as_ref().expect("it has not stopped");
        let _ = jobs.send(job); // A thread that has ended has reported why.
    }

    /// A panic of the job continues here.
    ///
    /// # Errors
    /// When the next start would not find what the journal writes. No job comes back after that.
    pub fn take_finished(&self) -> io::Result<Option<Finished<W>>> {
        let ran = self.finished.try_recv().ok().transpose()?;
        Ok(ran.map(|ran| ran.unwrap_or_else(|panic| panic::resume_unwind(panic))))
    }
}

impl<W> JournalThread<W> {
    /// Waits for the last job, which [`JournalThread::take_finished`] returns afterwards.
    pub fn stop(&mut self) {
        if let Some((jobs, thread)) = self.running.take() {
            drop(jobs);
            await_last_write(|| _ = thread.join()); // it catches its panics
        }
    }
}

impl<W> Drop for JournalThread<W> {
    /// The last job holds the lock of the directory.
    fn drop(&mut self) {
        self.stop();
    }
}

pub fn await_last_write<T>(write: impl FnOnce() -> T) -> T {
    long_wait::announce("this acceptor is still waiting for its last write", write)
}
