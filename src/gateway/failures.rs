//! Counts and logs the requests that fail.

use crate::access::TokenName;
use crate::limits::LOG_LINES;
use crate::lock;
use crate::problem::ProblemSummary;
use axum::http::{Method, Uri};
use axum::response::Response;
use paxos_broadcast::internal::program_log as log;
use std::net::SocketAddr;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

#[derive(Default)]
pub struct FailureLog {
    /// Answers with a status of 4xx, and of 5xx.
    pub refused: AtomicU64,
    pub failed: AtomicU64,
    /// When the present second began, and how many lines it has had.
    lines: Mutex<Option<(Instant, u32)>>,
}

impl FailureLog {
    /// The line leaves out the query and the problem's detail, which may hold tokens and values.
    pub fn record(&self, peer: SocketAddr, method: &Method, uri: &Uri, response: &Response) {
        let Some(problem) = response.extensions().get::<ProblemSummary>() else { return };
        let (path, status) = (uri.path(), problem.status);
        if path == "/v1/ready" {
            return; // A probe has got the answer that it came for.
        }
        let (counter, level) = match status.is_server_error() {
            true => (&self.failed, log::Level::Warn),
            false => (&self.refused, log::Level::Info),
        };
        counter.fetch_add(1, Ordering::Relaxed);
        let mut lines = lock(&self.lines);
        lines.take_if(|(begun, _)| begun.elapsed() >= Duration::from_secs(1));
        let (_, count) = lines.get_or_insert_with(|| (Instant::now(), 0));
        if *count < LOG_LINES {
            *count += 1;
            let (request, status, code) =
                (format!("{:.10} {path:.80}", method.as_str()), status.as_u16(), problem.code);
            let name = response.extensions().get().map(|TokenName(name)| format!(" as {name:?}"));
            let peer = format!("{peer}{}", name.unwrap_or_default());
            log::log!(target: "paxos", level, "the gateway answered {request:?} from {peer} with {status} ({code})");
        }
    }
}
