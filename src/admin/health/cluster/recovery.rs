//! When only `paxos recover` can help.

use super::ClusterView;
use crate::health::process::ObservedProcess;
use crate::protocol::Nanos;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use wire::Role;
use wire::status::state;

impl ClusterView {
    /// The acceptor that remembers most, if a majority has lost its disks. Those cannot join, because
    /// each needs help from more acceptors than remember. Starting absent ones does not change that.
    pub fn sole_survivor(&self, now: Nanos) -> Option<u16> {
        let acceptors = || self.conf.acceptors.iter().filter_map(|id| self.running(Role::Acceptor, *id, now));
        // A blind acceptor catches up through a proposer, unless it needs an election for that.
        let is_deadlocked = self.leader(now).is_none() && self.live(Role::Proposer, now).next().is_some();
        let is_lost = |acceptor: &&ObservedProcess| {
            let status = &acceptor.last.status;
            let is_blank =
                !acceptor.is(state::MEMBER) && status.ballot.get().is_zero() && status.decided_until == 0;
            let stands_still =
                acceptor.before.is_some_and(|before| before.status.decided_until == status.decided_until);
            stands_still && (is_blank || acceptor.is(state::BLIND) && is_deadlocked)
        };
        if acceptors().filter(is_lost).count() <= self.conf.acceptors.len() / 2 {
            return None;
        }
        let remembers = |one: &&ObservedProcess| {
            one.is(state::MEMBER) && one.is(state::DURABLE) && one.last.status.decided_until.get() > 0
        };
        let best = acceptors()
            .filter(remembers)
            .max_by_key(|one| (!one.is(state::BLIND), one.last.status.decided_until.get()));
        best.map(|survivor| survivor.sender.id)
    }

    /// The voters that run with all their data of this log, if they are a majority. The log then needs no recovery.
    pub fn intact_majority(&self, log: u32, now: Nanos) -> Option<Vec<u16>> {
        // The operator may have deleted nodes from the file, but a log without a member list has its founders.
        let has_founders = self.members.is_none() && !self.local.founders.is_empty();
        let voters = if has_founders { &self.local.founders } else { &self.conf.acceptors };
        let running = voters.iter().filter_map(|id| self.running(Role::Acceptor, *id, now));
        let intact =
            running.filter(|one| one.last.log == log && one.is(state::MEMBER) && !one.is(state::BLIND));
        let ids: Vec<u16> = intact.map(|one| one.sender.id).collect();
        (ids.len() > voters.len() / 2).then_some(ids)
    }

    /// What to do if there is a [sole survivor](Self::sole_survivor).
    pub fn recovery_advice(&self, survivor: u16) -> String {
        format!(
            "if their disks are only not mounted, mount them and restart. Otherwise stop all processes, and run {}",
            self.recover_command(survivor, "")
        )
    }

    /// What to do if a majority of the hosts never returns. A member change needs a majority, so it cannot help.
    pub fn lost_hosts_advice(&self, now: Nanos) -> String {
        match self.best_survivor(now).filter(|id| self.is_node(*id)) {
            Some(id) => format!(
                "Only if their hosts are lost for good, stop the remaining nodes, and run {}",
                self.recover_command(id, " --alone")
            ),
            None => {
                "If their hosts are lost for good, docs/operate/recovery.md says how to recover from one \
                     disk or a backup"
                    .into()
            }
        }
    }

    /// The same for lost disks, while it is unclear whether they are lost. A survivor that has decided nothing looks
    /// like the founder of a new log.
    pub fn lost_disks_advice(&self, now: Nanos) -> Option<String> {
        let command = self.recover_command(self.best_survivor(now)?, "");
        Some(format!(
            "Check that every host has mounted its data volume. Only if a majority has lost its disks for good, \
             or they have gone back to snapshots, stop all processes, and run {command}"
        ))
    }

    fn best_survivor(&self, now: Nanos) -> Option<u16> {
        let running = self.conf.acceptors.iter().filter_map(|id| self.running(Role::Acceptor, *id, now));
        let best = running
            .filter(|one| one.is(state::MEMBER) && one.is(state::DURABLE))
            .max_by_key(|one| (!one.is(state::BLIND), one.last.status.decided_until.get()));
        best.map(|survivor| survivor.sender.id)
    }

    fn recover_command(&self, id: u16, options: &str) -> String {
        let (words, note) = match self.node_words(id) {
            Some(words) => (words, ""),
            None => ("DIR".into(), ", with its data directory as DIR"),
        };
        format!(
            "`paxos recover {words}{options}` on the host of {} {id}{note}. It changes nothing without --yes; \
             docs/operate/recovery.md has the steps",
            if self.is_node(id) { "node" } else { "acceptor" }
        )
    }
}
