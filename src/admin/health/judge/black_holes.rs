//! Paths that carry short packets but not long ones, as the [probes](paxos_core::driver::mtu_probes) find them.

use super::ClusterJudge;
use crate::health::finding::Remedy;
use crate::text::abridged;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use wire::{Listener, Role};

impl ClusterJudge<'_> {
    /// One finding for all, because a tunnel usually carries several paths.
    pub(super) fn black_holes(&mut self) {
        // Each pair of hosts is named once in each direction, by a server if there is one.
        let mut paths = BTreeMap::new();
        let roles = [Role::Proposer, Role::Acceptor, Role::Learner, Role::Client];
        for process in roles.into_iter().flat_map(|role| self.cluster.live(role, self.now)) {
            for server in process.servers_behind_black_holes() {
                let path = || format!("from {} to {}", self.name(process), self.server_name(server));
                paths.entry((process.address.ip(), server.at().ip())).or_insert_with(path);
            }
        }
        let paths: Vec<String> = paths.into_values().collect();
        if paths.is_empty() {
            return;
        }
        self.findings.problem(
            "path-mtu",
            format!("short packets arrive, but those of `mtu` bytes do not, {}", abridged(&paths)),
            format!(
                "long values get stuck there, usually in a tunnel. Run `paxos doctor {}` on these hosts to find the \
                 longest packet that passes. Set their interfaces to that length (`ip link set NAME mtu BYTES`), so that \
                 they fragment longer packets. Then move to a smaller `mtu` with `paxos migrate`",
                self.conf()
            ),
        );
        self.findings.suggest([Remedy::RepairNetwork]);
    }

    fn server_name(&self, server: &Listener) -> String {
        let id = server.id.get();
        if self.cluster.is_node(id) { self.node_name(id) } else { server.to_string() }
    }
}
