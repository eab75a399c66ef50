//! A cluster that has grown with the previous release is upgraded under load.

use super::{Node, Operator, data};
use serde_json::Value;

impl Operator<'_> {
    /// Node 1 runs the previous release. Afterwards three nodes run this one.
    pub(super) fn grow_and_upgrade(&mut self) {
        let mut upgraded = vec![(1, format!("harness serve node 1 first.conf {}", data(1)))];
        for id in 2..=3 {
            let host = usize::from(id);
            let add =
                format!("old-paxos member add paxos.conf {} --json --timeout 10s", self.scenario.host(host));
            let outcome: Value = serde_json::from_str(&self.repeat(&add)).unwrap();
            let (seed, data) = (outcome["join"].as_str().unwrap(), data(host));
            let line = format!("old-paxos node {id} --join {seed} --key paxos.key --data {data}");
            self.nodes.insert(id, Node::start(self.network, host, line));
            self.repeat(&format!("{add} --wait"));
            upgraded.push((id, format!("harness serve node {id} {seed} {data} --join")));
        }
        // A node that has rewritten its description can still go back.
        let rollback = (2, self.nodes[&2].line.clone());
        upgraded.extend([rollback, upgraded[1].clone()]);
        for (id, line) in upgraded {
            self.nodes.remove(&id);
            self.nodes.insert(id, Node::start(self.network, id.into(), line));
            self.repeat(&format!("paxos ready {id} paxos.conf --spare --wait 10s"));
            self.await_calls();
        }
        self.check_directories();
    }
}
