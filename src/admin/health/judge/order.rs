//! Whether all processes have the same order, and how far behind they are.

use super::ClusterJudge;
use crate::health::finding::Remedy;
use crate::health::process::{LAG_MAX, ObservedProcess};
use crate::text::{abridged, counted, grouped, list, rate, span};
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;
use wire::Role;

impl ClusterJudge<'_> {
    /// Whether all follow one log, and found the same in it.
    pub(super) fn order(&mut self) {
        if let Some((until, digests)) = self.cluster.difference() {
            let mut sides: BTreeMap<u64, Vec<String>> = BTreeMap::new();
            for ((role, id, _), digest) in digests {
                sides.entry(*digest).or_default().push(format!("{}{id}", role.letter()));
            }
            let sides: Vec<String> =
                sides.iter().map(|(digest, who)| format!("{} has {digest:016x}", abridged(who))).collect();
            self.findings.problem(
                "learners-differ",
                format!("processes have different values below instance {until}: {}", list(&sides)),
                "this must never happen. Stop using their output, keep their logs and the acceptors' data, and look \
                 for a damaged or foreign data directory (`paxos log verify DIR`) or for another program in these \
                 groups",
            );
        }
        self.logs();
    }

    fn logs(&mut self) {
        let mut logs: BTreeMap<u32, Vec<&ObservedProcess>> = BTreeMap::new();
        let is_heard = |process: &&ObservedProcess| !process.is_silent(self.now) && process.last.log != 0;
        for process in self.cluster.processes().filter(is_heard) {
            logs.entry(process.last.log).or_default().push(process);
        }
        if logs.len() < 2 {
            return;
        }
        let side = |(log, who): (&u32, &Vec<&ObservedProcess>)| {
            format!("{} in log {log:08x}", self.labels(who.iter().copied()))
        };
        let sides = logs.iter().map(side).collect::<Vec<_>>().join("; ");
        let (what, advice) = if self.cluster.live_logs(self.now).len() > 1 {
            (
                "more than one log takes writes, and each lacks those of the others",
                "choose the log to keep, and stop the processes of every other one now. After a recovery or a \
                 restore, keep the log that the command has named. Move the other data directories aside and keep \
                 them, because they hold acknowledged values",
            )
        } else {
            (
                "processes follow different logs",
                "restart the processes of the log that has no majority. If the cluster was recovered or restored, \
                 they need empty data directories. Move the old ones aside and keep them, because they may hold the \
                 last copy of that log",
            )
        };
        self.findings.problem("logs-differ", format!("{what}: {sides}"), advice);
    }

    pub(super) fn lag(&mut self) {
        let (cluster, now, pace) = (self.cluster, self.now, self.cluster.rate(self.now));
        if !self.has_majority() || self.findings.has("needs-recovery") {
            return; // Nobody can catch up then.
        }
        let roles = [Role::Learner, Role::Proposer, Role::Acceptor];
        for process in roles.into_iter().flat_map(|role| cluster.live(role, now)) {
            let is_acceptor = process.sender.role == Role::Acceptor;
            if self.is_deaf(process) || self.is_outdated(process) || is_acceptor && !process.is_full_member()
            {
                continue; // Other findings say so.
            }
            let acceptor = cluster.running(Role::Acceptor, process.sender.id, now);
            let lags_too = acceptor.is_some_and(|one| one.is_full_member() && one.lag() > LAG_MAX);
            if !is_acceptor && lags_too && self.is_server_of_node(process) && !process.is_stuck() {
                continue; // One finding about the node is enough.
            }
            let lag = process.lag();
            let (name, instances) = (self.full_name(process), counted(lag, "instance", "instances"));
            if process.is_stuck() && !is_acceptor {
                let group = match cluster.conf.is_unicast {
                    true => "",
                    false => {
                        ". A switch may also have forgotten one of its groups, which it cannot renew while a stopped \
                         process on its host holds that group: resume or end that process"
                    }
                };
                let at = grouped(process.last.status.decided_until.get());
                self.findings.problem(
                    "learner-stuck",
                    format!("{name} is stuck at instance {at}, {instances} behind"),
                    format!(
                        "it hears the others, but not the values that it requests, which go to its own address: check its \
                         firewall and its log. For a learner, check that the reader of its output keeps up{group}"
                    ),
                );
                self.findings.suggest([Remedy::RepairNetwork]);
            } else if lag > LAG_MAX {
                let gain = process.rates().unwrap_or_default().decided - pace;
                let outlook = if gain > 0.0 {
                    let time = Duration::from_secs_f64((lag as f64 / gain).min(1e9));
                    format!("it gains {}/s and will catch up in {}", rate(gain), span(time))
                } else {
                    "it is not catching up".into()
                };
                let advice = match (gain > 0.0, is_acceptor) {
                    (true, _) => "wait: it started late or was cut off for a while",
                    (false, true) if process.is_stuck() => {
                        "it gets none of the values that it requests from the others: check its firewall \
                         and its log. None of the others may fail meanwhile"
                    }
                    (false, true) => {
                        "its disk or its host is too slow for the load. The others do not wait for it, but none of \
                         them may fail meanwhile"
                    }
                    (false, false) => {
                        "its host, or the reader of its output, is too slow for the load: check its processor and its \
                         pipe"
                    }
                };
                let kind = if is_acceptor { "acceptor-lags" } else { "learner-lags" };
                self.findings.problem(kind, format!("{name} is {instances} behind; {outlook}"), advice);
                if process.is_stuck() {
                    self.findings.suggest([Remedy::RepairNetwork]);
                }
            }
        }
    }
}
