//! Answers what the gateway and the exporter ask about the cluster.

use super::watcher::Watcher;
use super::{json, metrics};
use paxos_core::health::cluster::ClusterView;
use paxos_core::health::judge::judge;
use paxos_core::health::readiness::{Demand, readiness};
use paxos_core::protocol::Nanos;
use paxos_gateway::{Report, ReportRequests};
use std::os::fd::AsFd;
use std::time::Duration;
use wire::Role;

/// How often the caller gets to check whether to stop.
const PAUSE: Duration = Duration::from_millis(100);

/// Listens for a moment, and answers what was asked meanwhile. `node` runs in this process.
pub fn answer(watcher: &mut Watcher, requests: &mut ReportRequests, node: Option<u16>) -> Result<(), String> {
    // Questions wait until every process had time to report, or the answer would call it missing.
    let is_warm = watcher.cluster().is_warm(watcher.listener.now());
    watcher.listen(PAUSE, is_warm.then(|| requests.as_fd()))?;
    let (cluster, now) = (watcher.cluster(), watcher.listener.now());
    if cluster.is_warm(now) {
        requests.answer(|report| match report {
            Report::Status => Ok(format!("{}\n", json::object(cluster, &judge(cluster, now), now))),
            Report::Members => Ok(format!("{}\n", members(cluster, now))),
            Report::Metrics => Ok(metrics::text(cluster, &judge(cluster, now), now)),
            Report::Readiness => any_ready(cluster, node, now).map(|()| String::new()),
        });
    }
    Ok(())
}

fn members(cluster: &ClusterView, now: Nanos) -> serde_json::Value {
    let leader = cluster.leader(now).map(|leader| leader.sender.id);
    let members = cluster.conf.acceptors.iter().map(|&id| {
        let running = cluster.running(Role::Acceptor, id, now);
        let address = running.or_else(|| cluster.starts(Role::Acceptor, id).last()).map(|one| cluster.place(one));
        serde_json::json!({ "id": id, "address": address, "live": running.is_some(), "leader": leader == Some(id) })
    });
    serde_json::json!({ "members": members.collect::<Vec<_>>() })
}

/// A node's gateway is ready with its node. Any other needs one acceptor that works in a quorum.
fn any_ready(cluster: &ClusterView, node: Option<u16>, now: Nanos) -> Result<(), String> {
    let check = |id: u16| {
        readiness(cluster, id, Demand::Quorum, now)
            .map_err(|reason| format!("node {id} is not ready: {reason}"))
    };
    match node {
        Some(id) => check(id),
        None if cluster.conf.acceptors.iter().any(|id| check(*id).is_ok()) => Ok(()),
        None => Err("no node is part of a working quorum; `paxos status` says why".into()),
    }
}
