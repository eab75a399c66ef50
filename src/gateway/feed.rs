//! The gateway's own learner. It fills the recent values, and tells each submitter its positions.

use crate::limits::TIMEOUT;
use crate::recent::{Event, Origin, RecentValues};
use crate::{Problem, lock};
use paxos_broadcast::{Config, Error, Learner, LearnerOptions, Position};
use std::collections::HashMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::{mpsc, watch};

/// How often a waiting learner checks whether to stop.
pub const TICK: Duration = Duration::from_millis(100);
/// Values that are published together at most.
const GROUP: usize = 256;

/// The origin of a submitted value, where it was decided, and the digest of what stands there.
pub type Decision = (Origin, Position, u64);

pub struct Feed {
    /// That of the cluster in which the order goes on now.
    config: Mutex<Config>,
    pub recent: Mutex<RecentValues>,
    /// The submitted values that the learner has not delivered yet.
    pub awaited: Mutex<HashMap<Origin, mpsc::UnboundedSender<Decision>>>,
    /// Changes with `recent`. It holds whether the learner follows the order.
    pub is_live: watch::Sender<bool>,
    pub must_stop: AtomicBool,
    pub must_reload: AtomicBool,
}

impl Feed {
    pub fn new(config: Config) -> Feed {
        Feed {
            config: Mutex::new(config),
            recent: Mutex::default(),
            awaited: Mutex::default(),
            is_live: watch::Sender::new(false),
            must_stop: AtomicBool::new(false),
            must_reload: AtomicBool::new(false),
        }
    }

    pub fn config(&self) -> Config {
        lock(&self.config).clone()
    }

    /// Waits until the learner follows the order. Values that are submitted later reach it.
    pub async fn wait_until_live(&self) -> Result<(), Problem> {
        let mut changes = self.is_live.subscribe();
        let is_live = tokio::time::timeout(TIMEOUT, changes.wait_for(|is_live| *is_live)).await.is_ok();
        if is_live { Ok(()) } else { Err(Error::TimedOut.into()) }
    }

    /// Follows the order until the gateway stops. A learner that ends, as after a restore, is replaced.
    pub fn run(&self) {
        let mut reported = None;
        while !self.must_stop.load(Ordering::Relaxed) {
            let Err(error) = self.follow() else { return };
            self.restart(None);
            if error != Error::TimedOut {
                if reported.as_ref() != Some(&error) {
                    log::warn!(target: "paxos", "the gateway is restarting its learner: {error}");
                }
                reported = Some(error);
                std::thread::sleep(TICK);
            }
        }
    }

    fn follow(&self) -> Result<(), Error> {
        let end = Learner::find_end(&self.config(), 10 * TICK)?;
        let mut learner = open_learner(&self.config(), Some(end))?;
        let mut log_id = end.log_id;
        self.restart(Some(end));
        let mut events = Vec::with_capacity(GROUP);
        while !self.must_stop.load(Ordering::Relaxed) {
            if self.must_reload.swap(false, Ordering::Relaxed)
                && let Err(error) = learner.reload_keys()
            {
                log::warn!(target: "paxos", "the gateway keeps using the previous keys: {error}");
            }
            while events.len() < GROUP {
                match learner.receive(if events.is_empty() { TICK } else { Duration::ZERO }) {
                    Ok(value) => events.push(Event::of(&value)),
                    Err(error) if events.is_empty() && error != Error::TimedOut => return Err(error),
                    Err(_) => break,
                }
            }
            if events.last().is_none_or(|last| std::mem::replace(&mut log_id, last.position.log_id) != log_id)
            {
                *lock(&self.config) = learner.config();
            }
            self.publish(&mut events);
        }
        Ok(())
    }

    fn publish(&self, events: &mut Vec<Event>) {
        if events.is_empty() {
            return;
        }
        let (mut recent, mut awaited) = (lock(&self.recent), lock(&self.awaited));
        for event in events.drain(..) {
            if let Some(submitter) = awaited.remove(&event.origin) {
                let _ = submitter.send((event.origin, event.position, event.digest)); // it may be gone
            }
            recent.push(event);
        }
        drop((recent, awaited));
        self.is_live.send_replace(true);
    }

    /// The new learner may skip values, so their submitters learn that the outcome is unknown.
    fn restart(&self, begin: Option<Position>) {
        lock(&self.recent).restart(begin);
        lock(&self.awaited).clear();
        self.is_live.send_replace(begin.is_some());
    }
}

/// A learner that delays nobody. Without a position it begins with the oldest value that is kept.
pub fn open_learner(config: &Config, from: Option<Position>) -> Result<Learner, Error> {
    let options = LearnerOptions::new().passive(true);
    Learner::open_with(config, from.map_or(options.oldest(), |from| options.from(from)))
}
