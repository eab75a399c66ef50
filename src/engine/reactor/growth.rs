//! How a running node joins the cluster that continues its own.
//!
//! `paxos migrate` invites the nodes, because the new cluster must run before the old log ends. A node
//! that has missed the invitation reads the same text at the end of the log. Only a configuration that
//! says `continues yes` is joined, because other migrations reuse the ids on other hosts.

use super::cluster::ClusterRuntime;
use super::{Reactor, StartError, successor_of};
use crate::conf::Conf;
use crate::disk::acceptor_start::{AcceptorStart, log_directory};
use crate::disk::markers;
use crate::logging as log;
use crate::net::placement;
use crate::signals::spawn_thread;
use paxos_core::limits::MS;
use paxos_core::protocol::Nanos;
use std::mem;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, Receiver, TryRecvError};
use wire::Role;

const ATTEMPTS_APART: Nanos = 5000 * MS;

/// Reading a log or a name may take long, so another thread prepares the acceptor.
pub type Preparation = Receiver<Result<Option<AcceptorStart>, StartError>>;

/// What that thread needs.
struct Admission {
    id: u16,
    conf: Conf,
    text: String,
    /// The directories of the log in this cluster and in the next.
    present: Option<PathBuf>,
    next: Option<PathBuf>,
    /// The configuration of this cluster.
    present_text: String,
}

impl Reactor {
    /// Starts the roles that were prepared, and acts on the next invitation.
    pub(super) fn review_growth(&mut self, now: Nanos) {
        match self.preparation.as_ref().map(Receiver::try_recv) {
            Some(Err(TryRecvError::Empty)) => return,
            Some(Ok(prepared)) => {
                let started =
                    prepared.and_then(|start| start.map_or(Ok(()), |start| self.start_members(start)));
                started.unwrap_or_else(|error| self.postpone(now, &error));
            }
            Some(Err(TryRecvError::Disconnected)) | None => {}
        }
        self.preparation = None;
        if self.next_attempt.take_if(|due| *due <= now).is_some() {
            self.clusters.iter_mut().for_each(ClusterRuntime::recall_successor);
        }
        let invited = self
            .clusters
            .iter_mut()
            .enumerate()
            .find_map(|(at, cluster)| Some((at, cluster.take_successor()?)));
        if let Some((at, text)) = invited {
            self.join(at, text).unwrap_or_else(|error| self.postpone(now, &error));
        }
    }

    /// A disk may get room, a name an address, and a port free.
    fn postpone(&mut self, now: Nanos, error: &StartError) {
        log::error!(target: "paxos", "this node cannot join the next cluster: {error}");
        self.next_attempt = Some(now + ATTEMPTS_APART);
    }

    fn join(&mut self, at: usize, text: String) -> Result<(), StartError> {
        let conf = successor_of(&self.clusters[at].conf, &text)?;
        let is_member = |cluster: &ClusterRuntime| cluster.node.has(Role::Acceptor) && cluster.is_of(&conf);
        if !conf.continues || !conf.is_acceptor(self.id) || self.clusters.iter().any(is_member) {
            return Ok(());
        }
        // An operator may correct the file after a first try. The cluster of that try holds no order.
        let is_abandoned = |cluster: &ClusterRuntime| {
            cluster.node.proposer().is_some_and(|proposer| proposer.awaits_migration())
        };
        if let Some(abandoned) = self.clusters.iter().skip(at + 1).position(is_abandoned) {
            self.leave(at + 1 + abandoned, "another cluster already continues the order");
        }
        let next = (self.data)(&conf).map(|data| log_directory(&data, &conf, self.id));
        let admission = Admission {
            id: self.id,
            conf,
            text,
            present: self.clusters[at].directory.clone(),
            next,
            present_text: self.clusters[at].conf.text(),
        };
        let ((done, preparation), poller) = (mpsc::channel(), self.poller());
        let prepare = move || {
            let _ = done.send(admission.prepare()); // the node may have ended
            let _ = poller.notify(); // otherwise the next heartbeat finds it
        };
        spawn_thread("paxos join", prepare).map_err(StartError::system("start a thread"))?;
        self.preparation = Some(preparation);
        Ok(())
    }
}

impl Admission {
    /// `None`: the next cluster has this id on another host.
    fn prepare(self) -> Result<Option<AcceptorStart>, StartError> {
        if !placement::is_here(&self.conf, Role::Acceptor, self.id)? {
            return Ok(None);
        }
        let start = AcceptorStart::recover(&self.conf, self.id, self.next.as_deref())?;
        // Before the first vote there, so that a restart with either file brings both acceptors back.
        if let Some(present) = &self.present {
            if let Err(error) = markers::note_configuration(present, &self.present_text) {
                log::warn!(target: "paxos", "data: {}: {error}; only the old file can serve this log", present.display());
            }
            markers::note_successor(present, &self.text)
                .map_err(|error| StartError::Marker { directory: present.clone(), error })?;
        }
        let place = self.next.as_deref().unwrap_or(Path::new("memory")).display();
        log::info!(target: "paxos", "joining cluster {:08x}, with the log in {place}", self.conf.layout().cluster);
        Ok(Some(start))
    }
}

impl ClusterRuntime {
    /// The configuration of a cluster that may continue this one, if there is news of it. A separate
    /// acceptor or proposer never joins one.
    fn take_successor(&mut self) -> Option<String> {
        let invitation = self.take_invitation();
        match self.node.proposer().filter(|_| self.node.has(Role::Acceptor))?.ended_with() {
            Some(_) if mem::replace(&mut self.has_ended, true) => None,
            Some(text) => Some(text.into()),
            None => invitation,
        }
    }
}
