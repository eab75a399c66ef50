//! Answers what the gateway and the exporter ask about the cluster.

use crate::reports::{self, Reporter};
use crate::{Report, ReportRequests, StartError, refused, spawn};
use paxos_admin::health::cluster::ClusterView;
use paxos_admin::health::judge::judge;
use paxos_admin::health::readiness::{Demand, readiness};
use paxos_broadcast::Config;
use paxos_broadcast::internal::program_log as log;
use paxos_core::protocol::Nanos;
use paxos_watch::watcher::Watcher;
use paxos_watch::{json, metrics};
use std::os::fd::AsFd;
use std::path::PathBuf;
use std::sync::mpsc::{self, TryRecvError};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::thread::JoinHandle;
use std::time::Duration;

/// How often the caller gets to check whether to stop.
const PAUSE: Duration = Duration::from_millis(100);

/// Every process of a cluster reports to every watcher. So the gateways of one program share theirs, or the
/// traffic would grow with the square of its services.
static SHARED: Mutex<Vec<SharedWatch>> = Mutex::new(Vec::new());

struct SharedWatch {
    key: WatchKey,
    thread: Weak<WatchThread>,
}

#[derive(PartialEq)]
struct WatchKey {
    /// The child of a fork lacks the threads of its parent.
    process: u32,
    file: PathBuf,
    key_file: Option<PathBuf>,
    settings: String,
}

/// Watches the cluster for gateways whose program answers no reports. Dropping it ends the thread.
pub struct WatchThread {
    reporter: Reporter,
    running: Option<(mpsc::Sender<()>, JoinHandle<()>)>,
}

impl WatchThread {
    /// `None` if the cluster cannot be watched, as with `status off`. That must not stop a service.
    pub fn shared(config: &Config) -> Result<Option<(Arc<WatchThread>, Reporter)>, StartError> {
        let (conf, process) = (config.conf(), std::process::id());
        let key = WatchKey { process, file: conf.file(), key_file: conf.key_file(), settings: conf.text() };
        let all = || SHARED.lock().unwrap_or_else(PoisonError::into_inner);
        all().retain(|one| one.thread.strong_count() > 0);
        let found = all().iter().rfind(|one| one.key == key).and_then(|one| one.thread.upgrade());
        let mut thread = found.filter(|thread| thread.runs());
        if thread.is_none() {
            // Opening may wait for the resolver, so the list is not locked meanwhile.
            thread = WatchThread::start(config)?.map(Arc::new);
            all().extend(thread.as_ref().map(|thread| SharedWatch { key, thread: Arc::downgrade(thread) }));
        }
        Ok(thread.map(|thread| (thread.clone(), thread.reporter.clone())))
    }

    fn runs(&self) -> bool {
        self.running.as_ref().is_some_and(|(_, thread)| !thread.is_finished())
    }

    fn start(config: &Config) -> Result<Option<WatchThread>, StartError> {
        let mut watcher = match Watcher::open(config.conf().clone()) {
            Ok(watcher) => watcher,
            Err(error) => {
                log::info!(target: "paxos", "the gateway has no page: {error}");
                return Ok(None);
            }
        };
        let ((reporter, mut requests), (owner, stop)) =
            (reports::channel().map_err(refused)?, mpsc::channel());
        let thread = spawn("paxos reports", move || {
            while stop.try_recv() == Err(TryRecvError::Empty) {
                if let Err(error) = answer_reports(&mut watcher, &mut requests, None) {
                    return log::error!(target: "paxos", "the gateway no longer watches the cluster: {error}");
                }
            }
        })?;
        Ok(Some(WatchThread { reporter, running: Some((owner, thread)) }))
    }
}

impl Drop for WatchThread {
    fn drop(&mut self) {
        if let Some((owner, thread)) = self.running.take() {
            drop(owner);
            let _ = thread.join(); // A panic was reported when it happened.
        }
    }
}

/// Listens for a moment, and answers what was asked meanwhile. `node` runs in this process.
pub fn answer_reports(
    watcher: &mut Watcher,
    requests: &mut ReportRequests,
    node: Option<u16>,
) -> Result<(), String> {
    // Questions wait until every process had time to report, or the answer would call it missing.
    let is_warm = watcher.cluster().is_warm(watcher.listener.now());
    watcher.listen(PAUSE, is_warm.then(|| requests.as_fd()))?;
    let (cluster, now) = (watcher.cluster(), watcher.listener.now());
    if cluster.is_warm(now) {
        requests.answer(|report| match report {
            Report::Status => Ok(format!("{}\n", json::object(cluster, &judge(cluster, now), now))),
            Report::Members => Ok(format!("{}\n", json::members(cluster, now))),
            Report::Metrics => Ok(metrics::text(cluster, &judge(cluster, now), now)),
            Report::Readiness => any_ready(cluster, node, now).map(|()| String::new()),
        });
    }
    Ok(())
}

/// A node's gateway is ready with its node. Any other needs one acceptor that works in a quorum.
fn any_ready(cluster: &ClusterView, node: Option<u16>, now: Nanos) -> Result<(), String> {
    let check = |id: u16| {
        readiness(cluster, id, Demand::Service, now)
            .map_err(|reason| format!("node {id} is not ready: {reason}"))
    };
    match node {
        Some(id) => check(id),
        None if cluster.conf.acceptors.iter().any(|id| check(*id).is_ok()) => Ok(()),
        None => Err("no node is part of a working quorum; `paxos status` says why".into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_gateways_of_one_cluster_share_a_watcher_until_the_last_one_ends() {
        let node = std::net::UdpSocket::bind("127.0.0.1:0").unwrap();
        let watch = |name: &str| {
            let builder = Config::builder().cluster(name).node(1, &node.local_addr().unwrap().to_string());
            WatchThread::shared(&builder.build().unwrap()).unwrap().unwrap().0
        };
        let [first, second, other] = ["one", "one", "other"].map(watch);
        assert!(Arc::ptr_eq(&first, &second) && !Arc::ptr_eq(&first, &other));
        drop(first);
        assert!(second.runs() && Arc::into_inner(second).is_some());
        assert!(watch("one").runs());
    }
}
