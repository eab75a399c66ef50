//! Tells why a node is silent while it starts or stops beside a slow disk.

use crate::logging as log;
use crate::signals::ProgramMask;
use std::fmt::Display;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

const PATIENCE: Duration = Duration::from_secs(3);

/// Runs `work`, and says in the log what it waits for if that takes long.
pub fn announce<T>(what: impl Display + Sync, work: impl FnOnce() -> T) -> T {
    let (running, ended) = mpsc::channel::<()>();
    let (what, mask) = (&what, ProgramMask::for_new_thread());
    thread::scope(|scope| {
        let watch = move || {
            mask.adopt();
            if ended.recv_timeout(PATIENCE) == Err(RecvTimeoutError::Timeout) {
                log::info!(target: "paxos", "{what}; if this goes on, check the disk");
            }
        };
        let _ = thread::Builder::new().name("paxos wait".into()).spawn_scoped(scope, watch); // only the line is lost
        let _running = running;
        work()
    })
}
