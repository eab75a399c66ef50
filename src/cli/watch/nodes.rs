//! The table of `paxos status` that has one row for each node.

use super::columns::{TableColumn, fit, number, words};
use super::table::{bound_cell, key_cell, service_cell};
use paxos_admin::health::cluster::ObservedNode;
use paxos_core::protocol::Nanos;
use paxos_core::text::{bytes, grouped, span};
use std::time::Duration;
use wire::status::state;

const COLUMNS: [TableColumn; 14] = [
    words("NODE", 9),
    words("ADDRESS", 9),
    words("STATE", 9),
    words("VOTE", 9),
    words("REPLICA", 9),
    words("SERVICE", 7),
    number("DECIDED", 6),
    number("LAG", 8),
    number("KEEPS", 4),
    number("BOUND", 3),
    number("FREE", 3),
    number("UP", 5),
    number("VERSION", 2),
    number("KEY", 1),
];

pub fn node_lines(nodes: &[ObservedNode<'_>], width: Option<usize>, now: Nanos) -> Vec<String> {
    fit(&COLUMNS, &nodes.iter().map(|node| cells(node, now)).collect::<Vec<_>>(), width)
}

fn cells(node: &ObservedNode<'_>, now: Nanos) -> [String; COLUMNS.len()] {
    let acceptor = node.acceptor.filter(|acceptor| !acceptor.is_silent(now));
    let status = acceptor.map(|acceptor| &acceptor.last.status);
    let leads = node.proposer.is_some_and(|proposer| !proposer.is_silent(now) && proposer.is(state::LEADING));
    let cells = [
        Some(node.id.to_string()),
        node.address.clone(),
        Some(if leads && acceptor.is_none() { format!("leads, {}", node.state) } else { node.state.into() }),
        Some(node.vote.into()),
        node.replica.map(String::from),
        node.learner.and_then(|learner| service_cell(learner.replica.as_ref()?.service?)),
        status.map(|status| grouped(status.decided_until.get())),
        acceptor.map(|acceptor| grouped(acceptor.lag())),
        status.map(|status| bytes(status.kept_bytes.get())),
        status.map(bound_cell),
        status.map(|status| bytes(status.free.get())),
        status.map(|status| span(Duration::from_millis(status.up_ms.get()))),
        acceptor.map(|acceptor| acceptor.version()),
        acceptor.and_then(key_cell),
    ];
    cells.map(|cell| cell.unwrap_or_else(|| "-".into()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use paxos_admin::health::scene::{S, Scene};

    #[test]
    fn a_leader_whose_acceptor_is_not_heard_still_leads() {
        let mut scene = Scene::nodes(3);
        scene.silence(scene.key(wire::Role::Acceptor, 1));
        scene.pass(5 * S);
        assert_eq!(cells(&scene.cluster.node(1, scene.now), scene.now)[2], "leads, partly heard");
    }
}
