//! When only `paxos recover` can help.

use super::ClusterView;
use crate::health::process::ObservedProcess;
use crate::protocol::Nanos;
use alloc::format;
use alloc::string::String;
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

    /// What to do then.
    pub fn recovery_advice(&self, survivor: u16) -> String {
        format!(
            "if their disks are only not mounted, mount them and restart. Otherwise stop all processes, and run {}",
            self.recover_command(survivor, "")
        )
    }

    /// What to do if a majority of the hosts never returns. A member change needs a majority, so it cannot help.
    pub fn lost_hosts_advice(&self, now: Nanos) -> String {
        let running = self.conf.acceptors.iter().filter_map(|id| self.running(Role::Acceptor, *id, now));
        let best = running
            .filter(|one| one.is(state::MEMBER) && one.is(state::DURABLE))
            .max_by_key(|one| (!one.is(state::BLIND), one.last.status.decided_until.get()));
        match best.map(|survivor| survivor.sender.id).filter(|id| self.is_node(*id)) {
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
