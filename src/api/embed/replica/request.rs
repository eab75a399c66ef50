//! Request ids for a program that has no scheme of its own.

use paxos_engine::clock;
use paxos_replica::RequestId;
use std::cell::RefCell;
use std::sync::Mutex;
use std::time::{Duration, Instant};

/// Replicas forget the smallest client ids first, so a process that runs for long takes larger ones.
const CLIENT_LIFE: Duration = Duration::from_secs(60);

/// The last id, since when its client is in use, and by which process: a fork needs its own.
type Last = Option<(RequestId, Instant, u32)>;

/// Returns a new id for [`super::Replica::call_once`]. Keep it for all tries of one command.
pub fn request_id() -> RequestId {
    static SHARED: Mutex<Last> = Mutex::new(None);
    thread_local!(static OWN: RefCell<Last> = const { RefCell::new(None) });
    // No waiting: in a forked child, the lock may belong to a thread that no longer exists.
    match SHARED.try_lock() {
        Ok(mut last) => next(&mut last),
        Err(_) => OWN.with_borrow_mut(next),
    }
}

fn next(last: &mut Last) -> RequestId {
    let process = std::process::id();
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
