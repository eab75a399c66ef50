//! The services that the log records. A service exists until it is released, also while no replica runs.
//!
//! The leader reports only how many replicas have saved. While that many are heard, their reports name all
//! services. Otherwise somebody must read the names from the log.

use super::ClusterView;
use crate::health::process::ObservedProcess;
use crate::protocol::Nanos;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use wire::{Role, ServiceName, level};

/// The service of each replica that has saved, by the replica's id.
pub type ReplicaServices = BTreeMap<u16, ServiceName>;

/// Asks for the names in the log. Its answer is ignored if the records change meanwhile.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ServiceQuery(Nanos);

#[derive(Debug, Default)]
pub(super) struct RecordedServices {
    pub replicas: ReplicaServices,
    /// The log and its number of records, while a proposer reports them.
    records: Option<(u32, usize)>,
    /// When `records` last changed.
    changed: Nanos,
    /// `replicas` is known to describe the present `records`.
    is_current: bool,
}

impl ClusterView {
    /// Updates the recorded services. Returns a query while their names must be read from the log.
    pub fn update_services(&mut self, now: Nanos) -> Option<ServiceQuery> {
        let reported = self.retention.filter(|_| self.is_warm(now) && self.retention(now).is_some());
        let records = reported.map(|(log, retention)| (log, usize::from(retention.replicas.get())));
        if records != self.services.records {
            (self.services.records, self.services.changed, self.services.is_current) = (records, now, false);
        }
        let (_, count) = records?;
        let running =
            || self.live(Role::Learner, now).filter_map(|one| Some((one, self.saved_service_of(one)?)));
        let heard: ReplicaServices = running().map(|(one, name)| (one.sender.id, name)).collect();
        // A replica that was killed just before its release still seems to run.
        let is_confirmed = running().all(|(one, _)| one.last.at > self.services.changed);

        let services = &mut self.services;
        if services.is_current {
            // A replica may move to another service, which leaves the number of records as it is.
            services.replicas.iter_mut().for_each(|(id, name)| *name = *heard.get(id).unwrap_or(name));
        } else if heard.len() >= count {
            (services.is_current, services.replicas) = (is_confirmed && heard.len() == count, heard);
        } else {
            return Some(ServiceQuery(services.changed));
        }
        // Nobody misses the replicas of a service that was released.
        let is_released = |name| self.services.replicas.values().all(|recorded| *recorded != name);
        let silent = self.of_role(Role::Learner).filter(|one| one.is_silent(now));
        let released = silent.filter(|one| self.saved_service_of(one).is_some_and(is_released));
        for key in released.map(ObservedProcess::key).collect::<Vec<_>>() {
            self.observed.remove(&key);
        }
        None
    }

    /// The recorded services of which no replica is heard. It is empty while their names are unknown.
    pub fn silent_services(&self, now: Nanos) -> BTreeSet<ServiceName> {
        let recorded = &self.services.replicas;
        let mut silent: BTreeSet<_> =
            recorded.values().copied().filter(|_| self.services.is_current).collect();
        let replicas = self.live(Role::Learner, now).filter(|learner| learner.replica.is_some());
        // A new replica has no record yet, and one that starts or is stuck does not name its service.
        let names =
            replicas.map(|replica| self.service_of(replica).or(recorded.get(&replica.sender.id).copied()));
        for name in names.chain(self.pulses().map(|pulse| recorded.get(&pulse.sender.id).copied())).flatten()
        {
            silent.remove(&name);
        }
        silent
    }

    /// Takes the names that were read from the log for this query.
    pub fn set_services(&mut self, query: ServiceQuery, replicas: ReplicaServices) {
        if query == ServiceQuery(self.services.changed) {
            (self.services.replicas, self.services.is_current) = (replicas, true);
        }
    }

    /// The service of this process's replica. A replica names it only once it has learned the log's level, so
    /// one that is starting has none yet.
    pub(super) fn service_of(&self, process: &ObservedProcess) -> Option<ServiceName> {
        let has_names =
            self.retention.is_some_and(|(_, retention)| retention.level >= level::stored::MEMBERS);
        let replica = process.replica.as_ref().filter(|replica| replica.service.is_some() || !has_names)?;
        Some(replica.service_facts().0)
    }

    /// The same for a replica that has saved. The log has no record of any other replica.
    fn saved_service_of(&self, process: &ObservedProcess) -> Option<ServiceName> {
        process.replica.as_ref().filter(|replica| replica.report.saved.log != 0).and(self.service_of(process))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::scene::{ID, LOG, S, Scene};
    use alloc::format;
    use alloc::string::String;
    use wire::{ProcessId, ReplicaReport, Retention, ServiceReport};
    use zerocopy::FromZeros;

    fn start(scene: &mut Scene, id: u16, service: &str) {
        scene.replica(id, |_| ());
        let report =
            ServiceReport { service: service.parse().unwrap(), ..ReplicaReport::new_zeroed().into() };
        scene.detail(scene.key(Role::Learner, id), &report, &[]);
    }

    fn record(scene: &mut Scene, count: u16) -> Option<ServiceQuery> {
        scene.pass(S);
        let (as_of, replicas) = (scene.now.into(), count.into());
        let retention = Retention { as_of, replicas, level: 6, ..Retention::new_zeroed() };
        let (role, id, incarnation) = scene.key(Role::Proposer, 1);
        scene.packet(ProcessId { role, id, incarnation }, ID, LOG, &retention);
        scene.cluster.update_services(scene.now)
    }

    fn names(records: &[(u16, &str)]) -> ReplicaServices {
        records.iter().map(|(id, name)| (*id, name.parse().unwrap())).collect()
    }

    fn down(scene: &Scene) -> Vec<String> {
        let services = scene.cluster.tolerance(scene.now).services;
        services.iter().filter(|(_, spare)| spare.is_none()).map(|(name, _)| format!("{name}")).collect()
    }

    #[test]
    fn a_service_stays_down_long_after_its_last_replica_is_forgotten() {
        let mut scene = Scene::healthy();
        start(&mut scene, 1, "orders");
        start(&mut scene, 2, "stock");
        assert_eq!([record(&mut scene, 2), record(&mut scene, 2)], [None; 2]);
        scene.silence(scene.key(Role::Learner, 1));
        scene.pass(700 * S);
        assert_eq!(record(&mut scene, 2), None, "the replicas have told all names");
        assert_eq!(down(&scene), ["orders"]);
    }

    #[test]
    fn a_new_listener_reads_the_names_once_and_again_when_their_number_changes() {
        let mut scene = Scene::healthy();
        start(&mut scene, 2, "stock");
        let first = record(&mut scene, 3).unwrap();
        let all = names(&[(2, "stock"), (8, "stock"), (9, "orders")]);
        scene.cluster.set_services(first, all.clone());
        assert_eq!(record(&mut scene, 3), None);
        assert_eq!(down(&scene), ["orders"]);

        let second = record(&mut scene, 2).unwrap();
        scene.cluster.set_services(first, all);
        assert_eq!(record(&mut scene, 2), Some(second), "that answer was out of date");
        scene.cluster.set_services(second, names(&[(2, "stock"), (8, "stock")]));
        assert!(record(&mut scene, 2).is_none() && down(&scene).is_empty());
    }

    #[test]
    fn a_service_without_a_running_replica_is_a_problem_while_another_service_runs() {
        let is_found = |scene: &Scene| scene.problems().contains(&"no-replica");
        let mut scene = Scene::healthy();
        start(&mut scene, 2, "stock");
        let query = record(&mut scene, 3).unwrap();
        assert!(!is_found(&scene), "the missing replicas may be those of the running service");
        scene.cluster.set_services(query, names(&[(2, "stock"), (8, "stock"), (9, "orders")]));
        let (message, advice) = scene.told("no-replica");
        assert!(message.contains("service `orders`") && advice.contains(" --service orders`"), "{advice}");

        start(&mut scene, 1, "orders");
        assert!(!is_found(&scene), "a replica with another id has taken over");
    }

    #[test]
    fn a_released_service_leaves_no_problem_even_if_its_replica_was_killed() {
        let mut scene = Scene::healthy();
        start(&mut scene, 1, "orders");
        scene.silence(scene.key(Role::Learner, 1));
        scene.pass(5 * S);
        record(&mut scene, 1);
        assert!(down(&scene) == ["orders"] && scene.problems().contains(&"silent"));
        record(&mut scene, 0);
        assert!(down(&scene).is_empty() && !scene.problems().contains(&"silent"));
    }

    #[test]
    fn a_replica_that_was_killed_just_before_its_release_stands_for_no_record() {
        let mut scene = Scene::healthy();
        start(&mut scene, 1, "orders");
        scene.silence(scene.key(Role::Learner, 1));
        assert_eq!([record(&mut scene, 1), record(&mut scene, 1)], [None; 2]);
        scene.pass(5 * S);
        assert!(record(&mut scene, 1).is_some());
    }

    #[test]
    fn a_replica_that_restarts_is_not_taken_for_a_service_without_a_name() {
        let mut scene = Scene::healthy();
        start(&mut scene, 1, "orders");
        assert_eq!([record(&mut scene, 1), record(&mut scene, 1)], [None; 2]);
        scene.silence(scene.key(Role::Learner, 1));
        scene.join((Role::Learner, 1, 99), |_| ());
        scene.replica(1, |report| report.is_ready = 0);
        scene.pass(5 * S);
        record(&mut scene, 1);
        assert_eq!(down(&scene), ["orders"]);
    }

    #[test]
    fn a_replica_that_never_saves_hides_no_recorded_one() {
        let mut scene = Scene::healthy();
        start(&mut scene, 1, "cache");
        scene.replica(1, |report| report.saved = FromZeros::new_zeroed());
        assert!(record(&mut scene, 1).is_some());
    }
}
