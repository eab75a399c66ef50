//! A cluster without a leader, or with two.

use super::ClusterJudge;
use crate::health::finding::Remedy;
use crate::health::process::ObservedProcess;
use crate::text::list;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use wire::Role;
use wire::status::state;

impl ClusterJudge<'_> {
    pub(super) fn leaders(&mut self) {
        let live: Vec<&ObservedProcess> = self.cluster.live(Role::Proposer, self.now).collect();
        if live.is_empty() && self.cluster.has_only_nodes() && !self.has_majority() {
            return; // `no-majority` names the nodes.
        } else if live.is_empty() {
            let advice =
                format!("start one: {}. If one runs, check the network", self.command(Role::Proposer, 1));
            self.findings.problem("no-leader", "no proposer is responding", advice);
            return self.findings.suggest([Remedy::Start(Role::Proposer, 1), Remedy::RepairNetwork]);
        }
        let leaders: Vec<&ObservedProcess> =
            live.iter().copied().filter(|process| process.is(state::LEADING)).collect();
        if !leaders.is_empty() {
            return self.rivals(leaders);
        }
        let full = self.cluster.live(Role::Acceptor, self.now).filter(|one| one.is(state::FULL)).count();
        let lacks_space = 2 * full >= self.cluster.conf.acceptors.len();
        if !self.has_majority() || lacks_space || self.findings.has("needs-recovery") {
            return; // Nobody can lead then, and those findings say what to do.
        }
        let is_unanswered = live.iter().any(|process| process.is(state::PREPARING) && !self.is_deaf(process));
        let reason = match is_unanswered {
            _ if self.cluster.has_only_nodes() => {
                "check that every node reaches both UDP ports of the others"
            }
            true => {
                "the answers of the acceptors do not reach the proposer. They go to its own address, which a \
                 firewall may block"
            }
            false => "check the network between proposers and acceptors",
        };
        let advice = format!(
            "if this lasts longer than `suspect`, {reason}: run `paxos doctor {}` on all hosts at once",
            self.conf()
        );
        let states: Vec<String> = live.iter().map(|process| self.proposer_state(process)).collect();
        self.findings.problem("no-leader", format!("nobody leads; {}", list(&states)), advice);
        self.findings.suggest([Remedy::RepairNetwork]);
    }

    /// Reports several proposers that lead at the same time.
    fn rivals(&mut self, mut leaders: Vec<&ObservedProcess>) {
        if self.cluster.live_logs(self.now).len() > 1 {
            return; // That is no dispute about the lead, and `logs-differ` says so.
        }
        leaders.retain(|process| process.leads_steadily() && !self.is_deaf(process));
        let highest = leaders.iter().max_by_key(|process| process.last.status.ballot.get());
        let Some(since) = highest.and_then(|process| process.before.as_ref()).map(|before| before.at) else {
            return;
        };
        // A leader that died reported last before the next one led in two reports.
        leaders.retain(|process| process.last.at > since);
        if leaders.len() > 1 {
            let name = |process: &&ObservedProcess| match self.is_server_of_node(process) {
                true => format!("node {} at {}", process.sender.id, self.cluster.place(process)),
                false => format!("{} in ballot {}", self.name(process), process.last.status.ballot.get()),
            };
            let names: Vec<String> = leaders.iter().map(name).collect();
            let noun = if self.cluster.has_only_nodes() { "nodes" } else { "proposers" };
            self.findings.problem(
                "two-leaders",
                format!("{} {noun} claim to lead: {}", leaders.len(), list(&names)),
                "they do not hear each other: check the network between them. Clients of the one without a \
                 majority wait",
            );
            self.findings.suggest([Remedy::RepairNetwork]);
        }
    }

    /// `P1 prepares ballot 3.P1 and hears acceptors 1 and 2`
    fn proposer_state(&self, process: &ObservedProcess) -> String {
        let status = &process.last.status;
        let state = match () {
            () if process.is(state::PREPARING) && self.is_server_of_node(process) => {
                "asks for the lead".into()
            }
            () if process.is(state::PREPARING) => {
                format!("is campaigning with ballot {}", status.ballot.get())
            }
            () if process.is(state::UNFIT) => "has declared itself unable to lead".into(),
            () if !process.is(state::READY) => "catches up".into(),
            () => "follows".into(),
        };
        let acceptors = self.cluster.conf.acceptors.iter().enumerate();
        let heard = acceptors.filter(|(at, _)| status.heard.get() & 1 << at != 0).map(|(_, id)| *id);
        let heard: Vec<u16> = heard.collect();
        let noun = self.cluster.member_noun();
        let voters = match heard.len() {
            0 => format!("no {noun}"),
            1 => format!("{noun} {}", heard[0]),
            _ => format!("{noun}s {}", list(&heard)),
        };
        format!("{} {state} and hears {voters}", self.label(process))
    }
}
