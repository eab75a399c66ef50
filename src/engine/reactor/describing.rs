//! How a node keeps the [description](crate::conf::description) of its directory current, and leaves its
//! [markers](crate::disk::founded). The reactor never waits for the disk, so another thread writes them.

use super::Reactor;
use crate::conf::Conf;
use crate::disk::acceptor_start::log_directory;
use crate::disk::founded::FoundingMarkers;
use crate::disk::history;
use crate::logging as log;
use crate::net::placement::is_here;
use crate::signals::spawn_thread;
use paxos_core::limits::MS;
use paxos_core::protocol::Nanos;
use std::path::PathBuf;
use std::thread::JoinHandle;
use std::{io, mem};
use wire::{ListedNode, MemberList, Role};

/// A full disk may get room, and the operator may correct the file.
const ATTEMPTS_APART: Nanos = 3000 * MS;

#[derive(Default)]
pub struct Describer {
    /// The cluster's key, and the log and version of its list, at the last update.
    subject: Option<(usize, Option<(u32, u32)>)>,
    writer: Option<JoinHandle<UpdateOutcome>>,
    next_attempt: Option<Nanos>,
    has_failed: bool,
    /// How many updates in a row have found that the configuration could begin a second log.
    hazards: u32,
}

struct Update {
    id: u16,
    data: PathBuf,
    conf: Conf,
    list: Option<MemberList>,
}

struct UpdateOutcome {
    failure: Option<String>,
    /// The warning for a configuration that could begin a second log.
    hazard: Option<String>,
    is_corrected: bool,
}

impl Reactor {
    /// Whether the cluster has outgrown the node's configuration, and that still lacks `founders`.
    pub fn could_found_again(&self) -> bool {
        self.describer.hazards > 0
    }

    /// Brings the description up to date, and waits for that. It is for the node's start and end.
    pub(super) fn describe_now(&mut self) {
        let now = self.event_loop.clock.now();
        self.collect_update(now);
        if let Some(update) = self.take_update(now) {
            self.note_update(now, update.run());
        }
    }

    pub(super) fn review_description(&mut self, now: Nanos) {
        if self.describer.writer.as_ref().is_some_and(|writer| !writer.is_finished()) {
            return;
        }
        self.collect_update(now);
        if let Some(update) = self.take_update(now) {
            self.describer.writer = spawn_thread("paxos describe", || update.run()).ok();
            self.describer.next_attempt = Some(now + ATTEMPTS_APART); // in case the thread has not started
        }
    }

    fn collect_update(&mut self, now: Nanos) {
        if let Some(Ok(outcome)) = self.describer.writer.take().map(JoinHandle::join) {
            self.note_update(now, outcome);
        }
    }

    fn note_update(&mut self, now: Nanos, outcome: UpdateOutcome) {
        let corrected = self.describer.subject.filter(|_| outcome.is_corrected).map(|(key, _)| key);
        if let Some(cluster) = self.clusters.iter_mut().find(|cluster| Some(cluster.first_key) == corrected) {
            cluster.node.expect_list(); // so that `paxos status` stops warning without a restart
        }
        self.describer.note(now, outcome);
    }

    fn take_update(&mut self, now: Nanos) -> Option<Update> {
        let cluster = &self.clusters[self.current()?];
        let list = cluster.acceptor()?.state().membership().list();
        let subject = (cluster.first_key, list.map(|list| (list.log, list.version)));
        let is_due = self.describer.next_attempt.take_if(|due| *due <= now).is_some();
        if self.describer.subject.replace(subject) == Some(subject) && !is_due {
            return None;
        }
        Some(Update {
            id: self.id,
            data: (self.data)(&cluster.conf)?,
            conf: cluster.conf.clone(),
            list: list.cloned(),
        })
    }
}

impl Describer {
    fn note(&mut self, now: Nanos, UpdateOutcome { failure, hazard, .. }: UpdateOutcome) {
        self.next_attempt = (failure.is_some() || hazard.is_some()).then_some(now + ATTEMPTS_APART);
        self.hazards = if hazard.is_some() { self.hazards.saturating_add(1) } else { 0 };
        let had_failed = mem::replace(&mut self.has_failed, failure.is_some());
        // At the first look, `paxos member` may be about to correct the file.
        for warning in failure.filter(|_| !had_failed).into_iter().chain(hazard.filter(|_| self.hazards == 2))
        {
            log::warn!(target: "paxos", "{warning}");
        }
    }
}

impl Update {
    fn run(self) -> UpdateOutcome {
        let hazard = self.guard_founding();
        let explain = |error| {
            format!(
                "data: {}: the node cannot update the description of its directory: {error}",
                self.data.display()
            )
        };
        let (failure, is_corrected) = (self.describe().err().map(explain), self.is_corrected());
        UpdateOutcome { failure, hazard: hazard.filter(|_| !is_corrected), is_corrected }
    }

    fn describe(&self) -> io::Result<()> {
        let Update { id, data, conf, list } = self;
        let (present, is_source) = (Conf::load(data), conf.is_from(data));
        match (present, list) {
            // The node has started with the file from before a migration.
            (Ok(present), _)
                if history::earlier(data, present.layout().cluster)
                    .contains(&log_directory(data, conf, *id)) =>
            {
                Ok(())
            }
            // The operator may have edited the file for the next start.
            (Err(problems), _) if is_source => Err(io::Error::other(problems)),
            (Ok(present), list) if is_source && present.agreed() == conf.agreed() => {
                list.iter().try_for_each(|list| present.save_members(list).map(drop))
            }
            // The journal is lost, so the description knows more than the first file.
            (Ok(present), None)
                if present.agreed() == conf.agreed() && conf.founders.len() < present.founders.len() =>
            {
                Ok(())
            }
            _ => {
                let remark = match is_source {
                    true => "",
                    false => "# It is overwritten while the node runs with another configuration.\n",
                };
                self.with_listed_host().as_ref().unwrap_or(conf).describe((*id, data), list.as_ref(), remark)
            }
        }
    }

    /// The configuration with this node at its listed host, if that is this one and the file names another.
    /// Such a file dates from before a restore or a replacement.
    fn with_listed_host(&self) -> Option<Conf> {
        let with = |nodes| self.conf.with_members(&MemberList { nodes, ..MemberList::default() });
        let runs_at = |node: &ListedNode| is_here(&with(vec![node.clone()]), Role::Acceptor, self.id).ok();
        let (listed, mut nodes) = (self.list.as_ref()?.node(self.id)?, self.conf.nodes());
        let written = nodes.iter_mut().find(|node| node.id == self.id && node.host != listed.host)?;
        if runs_at(written)? || !runs_at(listed)? {
            return None;
        }
        written.host.clone_from(&listed.host);
        Some(with(nodes))
    }

    /// Whether the configuration of the next start has `founders`, although the present one has not.
    fn is_corrected(&self) -> bool {
        let is_guarded = |file: Conf| !file.founders.is_empty() && file.agreed() == self.conf.agreed();
        let file = self.conf.file(); // a pipe cannot be read again
        self.conf.founders.is_empty() && file.is_file() && Conf::load(&file).is_ok_and(is_guarded)
    }

    /// Leaves the markers once another host than the founders is listed. Returns a warning if the log could
    /// outlive the disks of all founders.
    fn guard_founding(&self) -> Option<String> {
        let Update { id, data, conf, list } = self;
        let nodes = list.as_ref()?.planned().nodes;
        let first =
            nodes.iter().filter(|node| node.since == 0 && conf.founder_ids().contains(&node.id)).count();
        // A founder that loses the directory from which it starts will get its first file again.
        let is_exposed = conf.founders.is_empty() || conf.is_from(data) && conf.founders.contains(id);
        if !is_exposed || first == nodes.len() {
            return None;
        }
        let is_marked = FoundingMarkers::of(conf, *id, data).leave();
        if conf.is_from(data) || 2 * first > nodes.len() {
            return None;
        }
        let loss = if is_marked { "its whole volume" } else { "its data directory" };
        let founders = Vec::from_iter(conf.founder_ids().iter().map(u16::to_string)).join(",");
        Some(format!(
            "{}: node {id} could begin a second log if it lost {loss}, because its cluster has grown. Add the \
             setting `founders {founders}` to its configuration",
            conf.path.display()
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use paxos_core::protocol::members::founder;

    #[test]
    fn the_description_has_this_host_whether_the_file_or_the_list_names_it() {
        for [written, listed] in [["192.0.2.1", "127.0.0.1"], ["127.0.0.1", "192.0.2.1"]] {
            let data = tempfile::tempdir().unwrap();
            let servers = format!("acceptors unicast 1={written}:7000\nproposers unicast 1={written}:7001");
            let conf = Conf::parse(&format!("clients unicast\nlearners unicast\n{servers}"), "").unwrap();
            let list =
                MemberList { nodes: vec![founder(1, listed.into(), [7000, 7001])], ..MemberList::default() };
            Update { id: 1, data: data.path().into(), conf, list: Some(list) }.describe().unwrap();
            assert_eq!(Conf::load(data.path()).unwrap().nodes()[0].host, "127.0.0.1");
        }
    }
}
