//! Asks the thread that watches the cluster for its status, members, readiness and metrics.

use crate::Problem;
use crate::limits::CONNECTIONS;
use std::io::{self, Read, Write};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};

/// What the gateway wants to know.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Report {
    /// The object of `paxos status --json`.
    Status,
    /// The object of `paxos member list --json`.
    Members,
    /// Nothing, or the reason why requests should go elsewhere.
    Readiness,
    /// Prometheus' text format.
    Metrics,
}

/// A report, or the reason why there is none.
type Answer = Result<String, String>;
/// All who ask at the same time share one text.
type Question = (Report, oneshot::Sender<Result<Arc<str>, String>>);

/// The gateway's questions. The descriptor is readable while one waits.
#[derive(Debug)]
pub struct ReportRequests {
    questions: mpsc::Receiver<Question>,
    bell: UnixStream,
}

#[derive(Clone, Debug)]
pub(crate) struct Reporter {
    questions: mpsc::Sender<Question>,
    bell: Arc<UnixStream>,
}

pub(crate) fn channel() -> io::Result<(Reporter, ReportRequests)> {
    // The question of a client that has left stays in the queue.
    let ((sender, receiver), (ringer, bell)) = (mpsc::channel(CONNECTIONS), UnixStream::pair()?);
    ringer.set_nonblocking(true)?;
    bell.set_nonblocking(true)?;
    Ok((Reporter { questions: sender, bell: Arc::new(ringer) }, ReportRequests { questions: receiver, bell }))
}

impl ReportRequests {
    /// Answers all waiting questions. `make` runs at most once for each kind of report.
    pub fn answer(&mut self, mut make: impl FnMut(Report) -> Answer) {
        while self.bell.read(&mut [0; 256]).is_ok_and(|count| count > 0) {}
        let mut made = [const { None }; 4];
        for _ in 0..self.questions.len() {
            let Ok((report, asker)) = self.questions.try_recv() else { break };
            if !asker.is_closed() {
                let _ = asker
                    .send(made[report as usize].get_or_insert_with(|| make(report).map(Arc::from)).clone());
            }
        }
    }
}

impl AsFd for ReportRequests {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.bell.as_fd()
    }
}

impl Reporter {
    pub async fn ask(&self, report: Report) -> Result<Arc<str>, Problem> {
        let (asker, answer) = oneshot::channel();
        if self.questions.send((report, asker)).await.is_ok() {
            let _ = (&*self.bell).write(&[1]); // a full socket has rung already
        }
        answer
            .await
            .unwrap_or_else(|_| Err("the gateway is shutting down".into()))
            .map_err(Problem::unavailable)
    }
}
