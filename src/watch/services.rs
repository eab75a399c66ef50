//! Reads the names of services from the log when a view asks for them.

use crate::log_head;
use paxos_core::health::cluster::{ClusterView, ReplicaServices, ServiceQuery};
use paxos_core::limits::MS;
use paxos_core::protocol::Nanos;
use paxos_core::protocol::learner::Learner;
use paxos_engine::conf::Conf;
use paxos_engine::logging as log;
use paxos_engine::signals::spawn_thread;
use std::thread::JoinHandle;

/// The pause after a read that has failed.
const RETRY: Nanos = 10_000 * MS;

/// Reads on a thread of its own. That can take seconds, in which scrapers must get their answers.
#[derive(Default)]
pub struct ServiceReader {
    reading: Option<(ServiceQuery, JoinHandle<Result<ReplicaServices, String>>)>,
    /// When to try again. `None` unless the last read has failed.
    retry: Option<Nanos>,
}

impl ServiceReader {
    /// Updates the services of a view. It starts a read if the view needs one, and never waits.
    pub fn update(&mut self, conf: &Conf, cluster: &mut ClusterView, now: Nanos) {
        if let Some((query, thread)) = self.reading.take_if(|(_, thread)| thread.is_finished()) {
            match thread.join().unwrap_or_else(|_| Err("the reader has panicked".into())) {
                Ok(replicas) => {
                    cluster.set_services(query, replicas);
                    self.retry = None;
                }
                Err(error) => {
                    if self.retry.replace(now + RETRY).is_none() {
                        log::warn!(target: "paxos", "the metrics may lack a service that is down: {error}");
                    }
                }
            }
        }
        if let Some(query) = cluster.update_services(now)
            && self.reading.is_none()
            && self.retry.is_none_or(|retry| now >= retry)
        {
            // The nodes of the file may all have been replaced.
            let conf = cluster.members.as_ref().map_or_else(|| conf.clone(), |list| conf.with_members(list));
            self.reading = spawn_thread("paxos services", move || read(&conf)).ok().map(|one| (query, one));
        }
    }
}

fn read(conf: &Conf) -> Result<ReplicaServices, String> {
    let names = |learner: &Learner| {
        let saved = &learner.sessions().saved;
        let replicas = saved.services().flat_map(|name| saved.of(name).map(move |(id, _)| (id, name)));
        learner.has_read_to_end().then(|| replicas.collect())
    };
    log_head::read(conf, names)?.ok_or_else(|| {
        "the cluster does not send the end of its log; if it is healthy, let the learners' ports through this host's \
         firewall"
            .into()
    })
}
