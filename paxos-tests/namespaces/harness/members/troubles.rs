//! Every host is replaced while one node is faulty, and the retired hosts return.
//!
//! Calls must be answered at each step while the fault lasts. If the cluster has no node to spare, it may
//! refuse a change or put it off. A change that replaces the faulty node itself must succeed.

use super::{Node, Operator, REMOVED, data};
use crate::network::Network;
use crate::process::{append, command, output};
use crate::sandbox::say;
use rustix::process::Signal;
use serde_json::Value;
use std::fs;

#[derive(Clone, Copy, Debug)]
enum Trouble {
    Paused,
    Unplugged,
    /// The node sends, and receives nothing.
    Deaf,
    /// A firewall closes the acceptors' port.
    DeafAcceptor,
}

impl Operator<'_> {
    pub(super) fn exchange_hosts_in_trouble(&mut self) {
        let count = if self.scenario.seed % 5 == 4 { 5 } else { 3 };
        self.grow_to(count);
        let mut ids = Vec::from_iter(1..=count);
        self.random.shuffle(&mut ids);
        let mut retired = Vec::new();
        for (id, host) in ids.into_iter().zip(6..) {
            let former = self.replace_in_trouble(id, host);
            retired.push((former.host, self.bring_back(id, former)));
        }
        // Together they were a majority once. They may find no present node, so they need not end.
        let _ghosts =
            Vec::from_iter(retired.into_iter().map(|(host, line)| Node::start(self.network, host, line)));
        (0..5).for_each(|_| self.await_calls());
    }

    /// Returns the former node.
    fn replace_in_trouble(&mut self, id: u16, host: usize) -> Node {
        self.await_spare();
        let victim = *self.random.choice(self.nodes.keys()).unwrap();
        let troubles = [Trouble::Paused, Trouble::Unplugged, Trouble::Deaf, Trouble::DeafAcceptor];
        let (trouble, must_succeed) =
            (self.random.choice(troubles).unwrap(), victim == id || self.nodes.len() > 3);
        say(&format!("replacing node {id} while node {victim} is {trouble:?}"));
        self.nodes.get_mut(&victim).unwrap().suffer(self.network, trouble, true);
        self.await_calls();
        let mut former = self.nodes.remove(&id).unwrap();
        let line =
            format!("paxos member replace paxos.conf {id} {} --json --timeout 8s", self.scenario.host(host));
        let attempt = |operator: &mut Self, line: &str| match must_succeed {
            true => Some(operator.repeat(line)),
            false => {
                let ended = command(line).stderr(append("logs/commands.log")).output().unwrap();
                ended.status.success().then(|| String::from_utf8(ended.stdout).unwrap())
            }
        };
        if let Some(outcome) = attempt(self, &line) {
            self.await_calls();
            self.start_successor(id, host, &outcome);
            attempt(self, &format!("{line} --wait"));
        }
        self.await_calls();
        let faulty = if victim == id { &mut former } else { self.nodes.get_mut(&victim).unwrap() };
        faulty.suffer(self.network, trouble, false);
        if !self.nodes.contains_key(&id) {
            let outcome = self.repeat(&line);
            self.start_successor(id, host, &outcome);
        }
        self.repeat(&format!("{line} --wait"));
        self.load.await_state(id, true);
        self.longest_pause = self.longest_pause.max(self.load.take_pause());
        former
    }

    fn start_successor(&mut self, id: u16, host: usize, outcome: &str) {
        let outcome: Value = serde_json::from_str(outcome).unwrap();
        let line =
            format!("harness serve node {id} {} {} --join", outcome["seeds"].as_str().unwrap(), data(host));
        self.nodes.insert(id, Node::start(self.network, host, line));
    }

    /// A retired host returns with its disk or without it, while its successor is down. Returns a command
    /// that starts it again.
    fn bring_back(&mut self, id: u16, Node { host, process, .. }: Node) -> String {
        drop(process);
        self.await_spare();
        let (file, data) = (format!("host{host}.conf"), data(host));
        fs::copy(format!("{data}/cluster.conf"), &file).unwrap();
        if self.random.bool() {
            fs::remove_dir_all(&data).unwrap();
        }
        let successor = self.nodes.remove(&id).unwrap();
        drop(successor.process);
        let line = |file: &str| format!("paxos node {id} {file} --data {data}");
        let mut returned = Node::start(self.network, host, line(&file)).process;
        assert_eq!(
            returned.wait().code(),
            Some(REMOVED),
            "the former node {id} has ended so: {}",
            returned.messages()
        );
        self.nodes.insert(id, Node::start(self.network, successor.host, successor.line));
        line(if host == 1 { "first.conf" } else { &file })
    }

    fn await_spare(&mut self) {
        for id in Vec::from_iter(self.nodes.keys().copied()) {
            self.repeat(&format!("paxos ready {id} paxos.conf --spare --wait 10s"));
        }
    }
}

impl Node {
    fn suffer(&mut self, network: &Network, trouble: Trouble, begins: bool) {
        let rules: &[&str] = match trouble {
            Trouble::Paused => return self.process.signal(if begins { Signal::STOP } else { Signal::CONT }),
            Trouble::Unplugged => &["INPUT -i eth0", "OUTPUT -o eth0"],
            Trouble::Deaf => &["INPUT -i eth0"],
            Trouble::DeafAcceptor => {
                &["INPUT -i eth0 -p udp --dport 7000", "INPUT -i eth0 -p udp --dport 7100"]
            }
        };
        for rule in rules {
            let line = format!("iptables -w {} {rule} -j DROP", if begins { "-A" } else { "-D" });
            network.namespaces[self.host].within(|| output(&line));
        }
    }
}
