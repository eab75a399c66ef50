//! Records operations, and has porcupine-rs check that they are linearizable.

use crate::process::TIMEOUT;
use porcupine_rs::{CheckResult, Model, Operation};
use std::sync::atomic::{AtomicI64, Ordering::SeqCst};

/// Ticks at each request and reply, so it orders them as real time does. It is never 0.
pub fn tick() -> i64 {
    static CLOCK: AtomicI64 = AtomicI64::new(1);
    CLOCK.fetch_add(1, SeqCst)
}

/// An operation that ends now. One without an answer may take effect at any later time.
pub fn operation<M: Model>(call_time: i64, op: M::Op, is_answered: bool) -> Operation<M> {
    let return_time = if is_answered { tick() } else { i64::MAX };
    Operation { client_id: None, call_time, return_time, op, metadata: None }
}

/// Splits a history whose operations each concern one key.
pub fn by_key<M: Model>(history: &[Operation<M>], key: fn(&M::Op) -> usize) -> Vec<Vec<Operation<M>>> {
    let keys = 0..=history.iter().map(|each| key(&each.op)).max().unwrap_or(0);
    keys.map(|wanted| history.iter().filter(|each| key(&each.op) == wanted).cloned().collect()).collect()
}

/// Panics unless the checker comes to this verdict, and then leaves a picture in `history.html`.
#[track_caller]
pub fn assert_verdict<M: Model>(history: &[Operation<M>], expected: CheckResult) {
    let verdict = porcupine_rs::check_operations_timeout(history, TIMEOUT);
    if verdict != expected {
        let (_, info) = porcupine_rs::check_operations_info_timeout(history, TIMEOUT);
        porcupine_rs::visualize_path(&info, "history.html".as_ref()).unwrap();
        panic!("the history is {verdict:?}, not {expected:?}; see history.html");
    }
}
