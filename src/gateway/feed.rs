//! The gateway's own learner. It fills the recent values, and tells each submitter its positions.
//!
//! It never waits for a reader. In the gateway of a node it is a role of that node.
//!
//! A starting gateway is ready once it has caught up with the order, and requests wait until then. The
//! gateway of a node reads that node's own log. A separate one fetches up to 16,384 instances first, and
//! then the newest values in the background.
//!
//! A gateway that falls behind by over a million values and 2 s skips to the end of the log. Its readers
//! get the skipped values from the log.

mod end_requests;

use crate::backlog::BacklogGauge;
use crate::event::{Decision, Event, Origin};
use crate::life_cycle::{Component, LifeCycle, ServingPhase};
use crate::limits::{FAILOVER, HISTORY_LEARNERS, JOINS, PROBE_PERIOD, START, TIMEOUT};
use crate::pieces::PieceBudget;
use crate::recent::{Boundary, RecentValues};
use crate::retries::Searches;
use crate::{Problem, backfill, lock};
use end_requests::EndRequests;
use paxos_broadcast::internal::program_log as log;
use paxos_broadcast::internal::{ProgramMask, SharedNode};
use paxos_broadcast::{Config, Error, Learner, LearnerOptions, Position};
use paxos_core::protocol::safety::value_list::HEAD;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use std::{mem, thread};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch};
use tokio::time::timeout;

/// How often a waiting learner checks whether to stop.
pub const TICK: Duration = Duration::from_millis(100);
/// Values that are published together at most.
const GROUP: usize = 256;

pub struct Feed {
    /// That of the cluster in which the order goes on now, with its present members.
    config: Mutex<Config>,
    /// How long this learner and the gateway's clients may spin.
    pub spin: Duration,
    pub life: LifeCycle,
    pub recent: Mutex<RecentValues>,
    /// Changes with `recent`.
    pub changes: watch::Sender<()>,
    /// The submitted values that the learner has not delivered yet.
    pub awaited: Mutex<BTreeMap<Origin, mpsc::UnboundedSender<Decision>>>,
    /// Each request has at most one question here.
    questions: Mutex<Vec<(u16, oneshot::Sender<ClientRecord>)>>,
    pub ends: EndRequests,
    pub searches: Searches,
    /// One permit for each further learner that requests may open.
    pub learners: Arc<Semaphore>,
    pub pieces: PieceBudget,
    /// One permit for each client that may be joining the cluster.
    pub joins: Semaphore,
    pub must_stop: AtomicBool,
    pub must_reload: AtomicBool,
}

/// What the log says about a client id, up to the newest of the recent values.
pub struct ClientRecord {
    pub latest_session: u64,
    pub values: u64,
}

/// Notices when the learner no longer hears a working cluster.
#[derive(Default)]
struct ContactWatch {
    /// Counted in probes, so that a pause of this process does not add to it.
    silence: Duration,
    reached: u64,
    is_lost: bool,
}

impl Feed {
    pub fn new(config: Config, spin: Duration, life: LifeCycle) -> Feed {
        life.set(Component::Learner, ServingPhase::Starting);
        Feed {
            config: Mutex::new(config),
            spin,
            life,
            recent: Mutex::default(),
            changes: watch::Sender::new(()),
            awaited: Mutex::default(),
            questions: Mutex::default(),
            ends: EndRequests::new(),
            searches: Searches::default(),
            learners: Arc::new(Semaphore::new(HISTORY_LEARNERS)),
            pieces: PieceBudget::default(),
            joins: Semaphore::new(JOINS),
            must_stop: AtomicBool::new(false),
            must_reload: AtomicBool::new(false),
        }
    }

    pub fn config(&self) -> Config {
        lock(&self.config).clone()
    }

    /// The answer comes with the next values, or after a [`TICK`].
    pub async fn ask_about(&self, client: u16) -> Result<ClientRecord, Problem> {
        let (asker, answer) = oneshot::channel();
        lock(&self.questions).push((client, asker));
        Ok(answer.await.map_err(|_| Error::TimedOut)?)
    }

    /// Returns whether the recent values have met a condition in time.
    pub async fn wait_for(&self, most: Duration, condition: impl Fn(&RecentValues) -> bool) -> bool {
        timeout(most, self.changes.subscribe().wait_for(|()| condition(&lock(&self.recent)))).await.is_ok()
    }

    pub async fn reserve_learner(&self) -> Result<OwnedSemaphorePermit, Problem> {
        let permit = timeout(TIMEOUT, Arc::clone(&self.learners).acquire_owned()).await;
        permit
            .ok()
            .and_then(Result::ok)
            .ok_or_else(|| Problem::overloaded("too many requests read the log at once"))
    }

    /// Follows the order until the gateway stops. A learner that ends, as after a restore, is replaced.
    pub fn run(&self, node: Option<&SharedNode>) {
        let (mut reported, mut started) = (None, Instant::now());
        let (first_config, mut is_set_back) = (self.config(), false);
        while !self.must_stop.load(Ordering::Relaxed) {
            // Disks that went back may have undone the changes of members that the gateway has followed.
            let config = if mem::take(&mut is_set_back) { first_config.clone() } else { self.config() };
            let outcome = self.catch_up(&config, node).and_then(|(mut learner, end)| {
                let served = self.serve(&mut learner, end, node);
                (started, is_set_back) = (Instant::now(), learner.is_set_back());
                served
            });
            let Err(error) = outcome else { continue };
            if started.elapsed() > START {
                self.life.set(Component::Learner, ServingPhase::CutOff);
            }
            if error != Error::TimedOut {
                if reported.as_ref() != Some(&error) {
                    log::warn!(target: "paxos", "the gateway is restarting its learner: {error}");
                }
                reported = Some(error);
                thread::sleep(TICK);
            } else {
                thread::sleep(TICK / 20); // The node may not run yet.
            }
        }
    }

    /// Starts a learner, and returns it with the end of the order once it has come that far.
    fn catch_up(&self, config: &Config, node: Option<&SharedNode>) -> Result<(Learner, Position), Error> {
        let mut learner = match node {
            Some(node) => node.learner(config)?,
            None => open_learner(config, Some(HEAD))?,
        };
        learner.set_spin(self.spin)?;
        let end = learner.begin_at_end(10 * TICK, &|| !self.must_stop.load(Ordering::Relaxed))?;
        *lock(&self.config) = learner.config();
        Ok((learner, end))
    }

    /// Follows the order from `end` on, while another thread fetches the values before it.
    fn serve(&self, learner: &mut Learner, end: Position, node: Option<&SharedNode>) -> Result<(), Error> {
        self.restart(Some(Boundary { position: end, checksum: learner.batch_checksum(end) }));
        self.ends.attach(learner);
        thread::scope(|scope| {
            let thread = thread::Builder::new().name("paxos backfill".into());
            let mask = ProgramMask::for_new_thread();
            let fill = move || {
                mask.adopt();
                backfill::run(self, end, node)
            };
            let outcome = match thread.spawn_scoped(scope, fill) {
                Ok(_) => self.follow(learner, end.log_id),
                Err(error) => Err(Error::Ended(format!("cannot start a thread: {error}"))),
            };
            self.life.set(Component::Learner, ServingPhase::Starting);
            self.restart(None);
            outcome
        })
    }

    /// Also ends when the learner is so far behind that a new one should skip to the end of the log.
    fn follow(&self, learner: &mut Learner, mut log_id: u32) -> Result<(), Error> {
        self.life.set(Component::Learner, ServingPhase::Ready);
        let mut events = Vec::with_capacity(GROUP);
        let (mut contact, mut backlog) = (ContactWatch::default(), BacklogGauge::default());
        let (mut probed, mut measured) = (Instant::now(), Instant::now());
        let mut is_due = true;
        while !self.must_stop.load(Ordering::Relaxed) {
            if self.must_reload.swap(false, Ordering::Relaxed)
                && let Err(error) = learner.reload_keys()
            {
                log::warn!(target: "paxos", "the gateway keeps using the previous keys: {error}");
            }
            learner.take_turn(if is_due { Duration::ZERO } else { TICK })?;
            while events.len() < GROUP && learner.has_values() {
                events.push(Event::receive(learner, Duration::ZERO)?);
            }
            let (now, last_log) =
                (Instant::now(), events.last().map_or(log_id, |last| last.decision.position.log_id));
            if mem::replace(&mut log_id, last_log) != last_log || now >= probed + PROBE_PERIOD {
                let config = learner.config();
                contact.probe(learner, &config);
                (*lock(&self.config), probed) = (config, now);
            }
            backlog.values += events.len() as u64;
            self.publish(&mut events);
            is_due = self.answer(learner);
            if now >= measured + TICK {
                backlog.measure(learner.undelivered(), now - mem::replace(&mut measured, now));
                // A skip would lose the positions of the posts in flight, so new ones wait until none is left.
                if backlog.stays_behind() && lock(&self.awaited).is_empty() {
                    break;
                }
                let phase = if backlog.is_behind() { ServingPhase::Starting } else { ServingPhase::Ready };
                self.life.set(Component::Learner, if contact.is_lost { ServingPhase::CutOff } else { phase });
            }
        }
        Ok(())
    }

    fn publish(&self, events: &mut Vec<Event>) {
        if events.is_empty() {
            return;
        }
        let (mut recent, mut awaited) = (lock(&self.recent), lock(&self.awaited));
        for event in events.drain(..) {
            if let Some(submitter) = awaited.remove(&event.decision.origin) {
                let _ = submitter.send(event.decision); // it may be gone
            }
            recent.push(event);
        }
        drop((recent, awaited));
        self.changes.send_replace(());
    }

    /// Returns whether the learner's next turn is due at once.
    fn answer(&self, learner: &mut Learner) -> bool {
        if learner.has_values() {
            return true; // The answers would count values that are not published yet.
        }
        for (client, asker) in lock(&self.questions).drain(..) {
            if let Some((latest_session, values)) = learner.client_progress(client) {
                let _ = asker.send(ClientRecord { latest_session, values }); // it may be gone
            }
        }
        self.ends.serve(learner, || lock(&self.recent).before_last(0))
    }

    /// The new learner may skip values, so their submitters learn that the outcome is unknown.
    fn restart(&self, begin: Option<Boundary>) {
        lock(&self.recent).restart(begin);
        lock(&self.awaited).clear();
        self.searches.clear();
        self.changes.send_replace(());
    }
}

impl ContactWatch {
    fn probe(&mut self, learner: &mut Learner, config: &Config) {
        // Under load the leader's answer waits behind the proposals, which prove as much.
        let has_advanced = mem::replace(&mut self.reached, learner.undelivered().start) != self.reached;
        self.silence =
            if learner.probe_leader() || has_advanced { Duration::ZERO } else { self.silence + PROBE_PERIOD };
        self.is_lost = self.silence >= config.conf().suspect + FAILOVER;
    }
}

/// A learner that delays nobody. Without a position it begins with the oldest value that is kept.
pub fn open_learner(config: &Config, from: Option<Position>) -> Result<Learner, Error> {
    let options = LearnerOptions::new().passive(true);
    Learner::open_with(config, from.map_or(options.oldest(), |from| options.from(from)))
}
