//! Request ids for a program that has no scheme of its own.

use super::RequestId;
use crate::embed::lock;
use crate::engine::clock;
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// Replicas forget the smallest client ids first, so a process that runs for long takes larger ones.
const CLIENT_LIFE: Duration = Duration::from_secs(60);

/// Returns a new id for [`super::Replica::call_once`]. Keep it for all tries of one command.
pub fn request_id() -> RequestId {
    /// The last id, since when its client is in use, and by which process: a fork needs its own.
    static LAST: Mutex<Option<(RequestId, Instant, u32)>> = Mutex::new(None);
    let (mut last, process) = (lock(&LAST), std::process::id());
    last.take_if(|(_, since, owner)| since.elapsed() >= CLIENT_LIFE || *owner != process);
    let (id, ..) = last
        .get_or_insert_with(|| (RequestId { client: new_client(), sequence: 0 }, Instant::now(), process));
    id.sequence += 1;
    *id
}

/// About the time in nanoseconds since 1970, as the documentation of [`RequestId`] suggests. The low 28
/// bits, a quarter of a second, are random.
fn new_client() -> u64 {
    clock::Clock::start().epoch() ^ (clock::random() >> 36)
}
