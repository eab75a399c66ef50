//! Processes that are set up differently, or that share an id.

use super::ClusterJudge;
use crate::health::process::ObservedProcess;
use crate::protocol::kinship::are_siblings;
use crate::text::{abridged, duration_text};
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;
use wire::Role;

impl ClusterJudge<'_> {
    pub(super) fn settings(&mut self) {
        let mut times: BTreeMap<(Duration, Duration), Vec<String>> = BTreeMap::new();
        let mut versions: BTreeMap<String, Vec<String>> = BTreeMap::new();
        let is_own_program = |process: &&ObservedProcess| {
            let acceptor = self.cluster.running(Role::Acceptor, process.sender.id, self.now);
            acceptor.is_none_or(|one| one.key() == process.key() || !are_siblings(one.sender, process.sender))
        };
        let running = self.cluster.processes().filter(|process| !process.is_silent(self.now));
        for process in running.filter(is_own_program) {
            let (status, name) = (&process.last.status, self.label(process));
            let [heartbeat, suspect] =
                [status.heartbeat_us, status.suspect_us].map(|us| Duration::from_micros(us.get().into()));
            times.entry((heartbeat, suspect)).or_default().push(name.clone());
            versions.entry(process.version()).or_default().push(name);
        }
        times.entry((self.cluster.conf.heartbeat, self.cluster.conf.suspect)).or_default().push(self.conf());
        if times.len() > 1 {
            let side = |((heartbeat, suspect), who): (&(Duration, Duration), &Vec<String>)| {
                let (heartbeat, suspect) = (duration_text(*heartbeat), duration_text(*suspect));
                format!("heartbeat {heartbeat}, suspect {suspect} in {}", abridged(who))
            };
            self.findings.problem(
                "settings-differ",
                times.iter().map(side).collect::<Vec<_>>().join("; "),
                "use the same values everywhere, and restart the processes that have others: with different times, \
                 processes suspect each other too soon",
            );
        }
        if versions.len() > 1 {
            let sides = versions.iter().map(|(version, who)| format!("{version} in {}", abridged(who)));
            self.findings.warning(
                "versions-differ",
                format!("processes run different releases: {}", sides.collect::<Vec<_>>().join("; ")),
                "this is fine during an upgrade; upgrade the rest when you are done",
            );
        }
    }

    pub(super) fn same_ids(&mut self) {
        // A start that has ended was last heard before the next one began.
        let overlap = |one: &ObservedProcess, other: &ObservedProcess| {
            !other.is_silent(self.now) && other.since < one.last.at && one.since < other.last.at
        };
        let mut pairs: BTreeMap<String, [core::net::SocketAddr; 2]> = BTreeMap::new();
        for process in self.cluster.processes().filter(|process| !process.is_silent(self.now)) {
            if let Some(other) = self.cluster.other_starts(process).find(|other| overlap(process, other)) {
                pairs.entry(self.label(process)).or_insert([process.address, other.address]);
            }
        }
        for (name, [one, other]) in pairs {
            self.findings.problem(
                "same-id",
                format!("two processes are {name}: one at {one}, one at {other}"),
                "stop one of them, or give it another id: ids within a role must differ",
            );
        }
    }
}
