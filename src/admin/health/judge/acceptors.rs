//! Acceptors that are missing, forgetful, full or slow.

use super::ClusterJudge;
use crate::health::finding::Remedy;
use crate::health::process::ObservedProcess;
use crate::text::{bytes, grouped, list, micros, span};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;
use wire::Role;
use wire::status::state;

/// A disk is slow if 1 of 100 writes takes longer than this, µs.
const SYNC_SLOW_US: u32 = 100_000;
/// It is also slow if half of the writes take this long, µs, and this many times as long as on the
/// fastest majority.
const SYNC_MEDIAN_SLOW_US: u32 = 5_000;
const SYNC_MEDIAN_RATIO: u32 = 5;

const STALL_ADVICE: &str = "check that disk, the kernel's log of its host, and what else uses the disk. Voting \
                            resumes by itself when the write ends";

const DISPUTE_ADVICE: &str = "disks went back to snapshots or copies. Start all members and submit a value: a \
                              log that a majority contradicts is then set aside. If the dispute lasts, or to \
                              keep the disputed log, follow \"Disks that went back\" in docs/operate/recovery.md";

/// A log that will not fit is worth a warning so long before.
const FILLS_SOON: Duration = Duration::from_secs(7 * 24 * 3600);

impl ClusterJudge<'_> {
    /// The acceptors of the configuration that can vote, and those that cannot.
    fn voters(&self) -> (Vec<u16>, Vec<u16>) {
        let votes = |id: &u16| {
            let mut live = self.cluster.live(Role::Acceptor, self.now);
            live.any(|process| {
                process.sender.id == *id && process.is(state::MEMBER) && process.stall().is_none()
            })
        };
        self.cluster.conf.acceptors.iter().partition(|id| votes(id))
    }

    pub(super) fn has_majority(&self) -> bool {
        self.voters().0.len() > self.cluster.conf.acceptors.len() / 2
    }

    /// Acceptors that run, but have no memory of a log.
    fn blank(&self) -> Vec<u16> {
        let live = self.cluster.live(Role::Acceptor, self.now);
        live.filter(|process| !process.is(state::MEMBER) && !self.cluster.is_newcomer(process))
            .map(|process| process.sender.id)
            .collect()
    }

    fn is_disputed(&self, id: u16) -> bool {
        self.cluster.running(Role::Acceptor, id, self.now).is_some_and(|one| one.is(state::DISPUTED))
    }

    /// Whether this acceptor's disk holds decided values, although it is no member.
    fn is_unconfirmed(&self, id: u16) -> bool {
        let acceptor = self.cluster.running(Role::Acceptor, id, self.now);
        acceptor.is_some_and(|one| {
            one.is(state::DURABLE) && !one.is(state::MEMBER) && one.last.status.decided_until.get() > 0
        })
    }

    /// For how long this acceptor has waited for its disk, if that is why it does not vote.
    fn stall(&self, id: u16) -> Option<Duration> {
        self.cluster.running(Role::Acceptor, id, self.now)?.stall()
    }

    pub(super) fn majority(&mut self) {
        if self.has_majority() {
            return;
        }
        let (voters, missing) = self.voters();
        let (all, blank) = (self.cluster.conf.acceptors.len(), self.blank());
        let message = format!(
            "{} of {all} {}s can vote, but a majority needs {}; {}",
            voters.len(),
            self.cluster.member_noun(),
            all / 2 + 1,
            list(&missing.iter().map(|id| self.absence(*id)).collect::<Vec<_>>())
        );
        if let Some(survivor) = self.cluster.sole_survivor(self.now) {
            return self.findings.problem("no-majority", message, self.cluster.recovery_advice(survivor));
        }
        let (stalled, missing): (Vec<u16>, Vec<u16>) =
            missing.iter().partition(|id| self.stall(**id).is_some());
        let absent: Vec<u16> = missing.into_iter().filter(|id| !blank.contains(id)).collect();
        if !stalled.is_empty() {
            let start = format!("; and start the missing ones: {}", self.start_commands(&absent));
            let advice = format!("{STALL_ADVICE}{}", if absent.is_empty() { "" } else { &start });
            self.findings.problem("no-majority", message, advice);
            self.findings.suggest(absent.iter().map(|id| Remedy::Start(Role::Acceptor, *id)));
            return self.findings.suggest(stalled.into_iter().map(Remedy::RepairDisk));
        }
        let advice = if !absent.is_empty() {
            let network = self.network_advice(match self.cluster.conf.is_unicast {
                true => {
                    "let their answers into this host: docs/operate/networks.md has a rule for its firewall"
                }
                false => "check the network between their hosts and this one",
            });
            format!(
                "start the missing ones: {}. If they run, {network}{}. {}",
                self.start_commands(&absent),
                self.key_hint(),
                self.cluster.lost_hosts_advice(self.now)
            )
        } else if blank.iter().any(|id| self.is_disputed(*id)) {
            DISPUTE_ADVICE.into()
        } else if voters.is_empty() && blank.iter().any(|id| self.is_unconfirmed(*id)) {
            "a restored or recovered log begins once it hears a majority in which all others are empty. So \
             restore only one member, and check the network. If their messages say that the directories are old \
             copies, mount the right volumes and restart. To go on with a copy instead, stop everything and run \
             `paxos recover` on the newest one"
                .into()
        } else if voters.is_empty() {
            format!(
                "new {}s create a log once they all hear each other, so check the network. If they had one, \
                 mount their disks and restart them. If all disks are lost, stop everything and run \
                 `paxos restore`",
                self.cluster.member_noun()
            )
        } else {
            let wait = "they rejoin once they hear those that still have the log. If that takes more \
                        than a minute, check the network, and read their logs";
            self.cluster.lost_disks_advice(self.now).map_or(wait.into(), |advice| format!("{wait}. {advice}"))
        };
        self.findings.problem("no-majority", message, advice);
        self.findings.suggest(absent.iter().map(|id| Remedy::Start(Role::Acceptor, *id)));
        self.findings.suggest([Remedy::RepairNetwork]);
    }

    /// Replaces the usual advice if multicast runs on loopback, which is the default.
    fn network_advice(&self, usual: &str) -> String {
        let mut heard = Role::GROUPS.into_iter().flat_map(|role| self.cluster.live(role, self.now));
        if self.cluster.conf.is_unicast || !heard.any(|process| process.address.ip().is_loopback()) {
            return usual.into();
        }
        format!("set `interface` in {} on each host, because loopback reaches no other host", self.conf())
    }

    pub(super) fn recovery(&mut self) {
        let Some(survivor) = self.cluster.sole_survivor(self.now) else { return };
        let noun = self.cluster.member_noun();
        let message =
            format!("a majority of the {noun}s has lost its data, so the cluster cannot heal by itself");
        self.findings.problem("needs-recovery", message, self.cluster.recovery_advice(survivor));
        self.findings.suggest([Remedy::Recover(survivor)]);
    }

    /// `acceptor 2 is not heard`
    fn absence(&self, id: u16) -> String {
        if self.is_partly_heard(id) {
            return format!("{} runs, but its acceptor is not heard", self.node_name(id));
        }
        let starts = self.cluster.starts(Role::Acceptor, id);
        let Some(process) = starts.max_by_key(|process| process.last.at) else {
            let name = if self.cluster.is_node(id) { self.node_name(id) } else { format!("acceptor {id}") };
            return format!("{name} is not responding");
        };
        let name = self.full_name(process);
        if process.has_ended() {
            format!("{name} was stopped")
        } else if process.is_silent(self.now) {
            format!("{name} has been silent for {}", span(process.silence(self.now)))
        } else if let Some(lasted) = process.stall() {
            format!("{name} has waited {} for its disk", span(lasted))
        } else if self.is_unconfirmed(id) {
            format!("{name} has a log that its peers have not confirmed")
        } else {
            format!("{name} has no log")
        }
    }

    /// The roles of a dying node fall silent within one period, so its proposer must have outlived that.
    fn is_partly_heard(&self, id: u16) -> bool {
        let proposer = self.cluster.running(Role::Proposer, id, self.now).filter(|_| self.is_absent_node(id));
        proposer.is_some_and(|proposer| {
            self.cluster
                .starts(Role::Acceptor, id)
                .all(|acceptor| acceptor.last.at + self.cluster.period() < proposer.last.at)
        })
    }

    pub(super) fn acceptors(&mut self) {
        for process in self.cluster.live(Role::Acceptor, self.now) {
            let name = self.name(process);
            if process.is(state::DISPUTED) {
                let until = grouped(process.last.status.decided_until.get());
                let message = format!(
                    "{name} does not vote, because its peers do not hold the same order below instance {until}"
                );
                self.findings.problem("log-disputed", message, DISPUTE_ADVICE);
            }
            if process.is(state::FULL) {
                self.findings.problem(
                    "disk-full",
                    format!("{name} has no space left and takes no more values"),
                    "free space or inodes on its disk, or give it more memory or open files; it then \
                     continues by itself. If nobody needs the oldest values, write a `keep` line and restart it",
                );
                self.findings.suggest([Remedy::FreeSpace(Role::Acceptor, process.sender.id)]);
            }
            let is_blind = process.is(state::BLIND) && !self.cluster.is_newcomer(process);
            if is_blind && !self.is_outdated(process) && !self.findings.has("needs-recovery") {
                self.findings.warning(
                    "acceptor-blind",
                    format!(
                        "{name} still lacks a part of the log, after a loss of data or a change of members"
                    ),
                    "it catches up by itself; do not restart another one before it has",
                );
            }
        }
        if !self.has_majority() {
            return; // `no-majority` names them.
        }
        let ((_, missing), noun) = (self.voters(), self.cluster.member_noun());
        let left = match self.cluster.tolerance(self.now).voters {
            None | Some(0) => format!("no other {noun} may fail now"),
            Some(spare) => format!("{spare} more may fail"),
        };
        for id in missing {
            if self.stall(id).is_some() {
                self.findings.problem(
                    "acceptor-missing",
                    format!("{}; {left}", self.absence(id)),
                    STALL_ADVICE,
                );
                self.findings.suggest([Remedy::RepairDisk(id)]);
                continue;
            }
            let advice = if self.is_disputed(id) {
                "settle the dispute about its log".into()
            } else if self.blank().contains(&id) {
                "it rejoins automatically through the others. If it does not, read its log and \
                 check the network"
                    .into()
            } else if self.cluster.has_moved(self.now) {
                "the order has left this cluster, so its members can no longer change. Restart it only if the \
                 migration has not finished, or somebody still needs the earlier values"
                    .into()
            } else if self.is_partly_heard(id) {
                format!(
                    "open both UDP ports of the node in the firewall of its host; `paxos doctor {}` on all hosts \
                     at once tests them. If that host runs separate roles, start its acceptor",
                    self.conf()
                )
            } else if self.cluster.is_node(id) {
                format!(
                    "restart it on its host: {}. If it ends again, its log says why. If it runs, {}{}. If its host is lost for good, run \
                     `paxos member replace {} {id} HOST`",
                    self.start_commands(&[id]),
                    self.network_advice("check the network"),
                    self.key_hint(),
                    self.conf()
                )
            } else {
                format!(
                    "restart it: {}. If it runs, {}{}. If its host is lost for good, start the same id on another host with an empty \
                     directory; it joins by itself",
                    self.command(Role::Acceptor, id),
                    self.network_advice("check the network"),
                    self.key_hint()
                )
            };
            self.findings.problem("acceptor-missing", format!("{}; {left}", self.absence(id)), advice);
            self.findings.suggest([Remedy::Start(Role::Acceptor, id), Remedy::RepairNetwork]);
        }
    }

    /// Acceptors that run, but that the leader does not hear, or that do not hear it.
    pub(super) fn unheard(&mut self) {
        let leader = self.cluster.leader(self.now);
        let Some(leader) = leader.filter(|leader| leader.leads_steadily() && !self.is_deaf(leader)) else {
            return;
        };
        let reports = [Some(&leader.last), leader.before.as_ref()];
        for (at, id) in self.cluster.conf.acceptors.iter().enumerate() {
            let should_be_heard = |process: &&ObservedProcess| {
                let status = &process.last.status;
                let is_settled = status.up_ms.get() > u64::from(status.suspect_us.get()) / 1000;
                let can_vote =
                    process.is(state::MEMBER) && !process.is(state::FULL) && process.stall().is_none();
                can_vote && is_settled && !self.is_deaf(process) && !self.is_outdated(process)
            };
            let Some(acceptor) = self.cluster.running(Role::Acceptor, *id, self.now).filter(should_be_heard)
            else {
                continue;
            };
            // The lead moves away from a broken link, which must not hide it.
            let has_yielded = |proposer: &&ObservedProcess| {
                let reports = [Some(&proposer.last), proposer.before.as_ref()];
                proposer.sender.id < leader.sender.id
                    && !proposer.is(state::UNFIT)
                    && reports.iter().all(|one| one.is_some_and(|one| one.status.heard.get() & 1 << at == 0))
            };
            let former = self.cluster.live(Role::Proposer, self.now).find(has_yielded);
            let (leader, name) = (self.name(leader), self.full_name(acceptor));
            let message = if reports.iter().flatten().all(|report| report.status.heard.get() & 1 << at == 0) {
                format!("the leader, {leader}, does not hear {name}, though it runs")
            } else if acceptor.misses_leader() && acceptor.before.is_some_and(|before| before.misses_leader())
            {
                format!("{name} does not hear the leader, {leader}")
            } else if let Some(former) = former {
                format!("{} does not hear {name}, and leaves the lead to {leader}", self.name(former))
            } else {
                continue;
            };
            let advice = format!(
                "check the network between the two: run `paxos doctor {}` on both hosts at once",
                self.conf()
            );
            self.findings.problem("acceptor-unheard", message, advice);
            self.findings.suggest([Remedy::RepairNetwork]);
        }
    }

    /// Acceptors whose logs will not fit.
    pub(super) fn filling(&mut self) {
        for process in self.cluster.live(Role::Acceptor, self.now) {
            let free = process.last.status.free.get();
            if process.is(state::DURABLE) && !process.is(state::FULL) && free < crate::limits::SEGMENT {
                let message = format!(
                    "{} has only {} free on its disk, so it votes only until the space that it has reserved is used",
                    self.name(process),
                    bytes(free)
                );
                self.findings.warning(
                    "filling",
                    message,
                    "free space there before you stop or remove another one",
                );
                continue;
            }
            let Some((most, time)) = process.is_full_after().filter(|(_, time)| *time < FILLS_SOON) else {
                continue;
            };
            let status = &process.last.status;
            let message = format!(
                "{} keeps {} of the order and has room for {} more: at the present rate it is full in {}",
                self.name(process),
                bytes(status.kept_bytes.get()),
                bytes(status.free.get()),
                span(time)
            );
            let advice = match most {
                None => {
                    "give it more room. If nobody needs the oldest values, write a size after `keep`".into()
                }
                Some(most) => {
                    format!("write a smaller `keep`, or give it more room: it may keep {}", bytes(most))
                }
            };
            self.findings.warning("filling", message, advice);
        }
        let holders = self.cluster.live(Role::Acceptor, self.now);
        if let Some(instance) = holders.filter_map(|process| process.last.stray_value).min() {
            self.findings.warning(
                "stray-value",
                format!("the log is not trimmed, because no service takes a value in instance {instance} as a command"),
                "the log is its only copy, and grows until the disks are full. If nobody needs the old values, write a \
                 `keep` line, and restart one node at a time",
            );
        }
    }

    pub(super) fn disks(&mut self) {
        let cluster = self.cluster;
        let median = |process: &ObservedProcess| process.last.status.sync_p50_us.get();
        let mut medians: Vec<u32> =
            cluster.live(Role::Acceptor, self.now).map(median).filter(|us| *us > 0).collect();
        medians.sort_unstable();
        // Values are decided at the pace of the fastest majority.
        let majority = medians.get(cluster.conf.acceptors.len() / 2).copied().unwrap_or(u32::MAX);
        let slow_median = SYNC_MEDIAN_SLOW_US.max(majority.saturating_mul(SYNC_MEDIAN_RATIO));
        for process in cluster.live(Role::Acceptor, self.now) {
            let status = &process.last.status;
            let is_slow = median(process) >= slow_median || status.sync_p99_us.get() > SYNC_SLOW_US;
            if is_slow && process.stall().is_none() {
                let times = match status.running_write_us() {
                    Some(lasted) => format!("a write has been running for {}", micros(lasted)),
                    None => format!(
                        "half of the writes took {} or longer, 1% took {} or longer, and the longest took {}",
                        micros(median(process)),
                        micros(status.sync_p99_us.get()),
                        micros(status.sync_max_us.get())
                    ),
                };
                let message = format!("the disk of {} is slow: {times}", self.name(process));
                let advice = "find what else uses it; values wait for the disks of a majority";
                self.findings.warning("disk-slow", message, advice);
            }
        }
    }
}
