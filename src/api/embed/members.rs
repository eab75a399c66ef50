//! Lists and changes the nodes of a running cluster, as `paxos member` does.

use super::{Config, Error, lock};
use paxos_engine::conf::Conf;
use paxos_engine::logging as log;
use paxos_engine::members::{self, JoinRequest, MemberChange, MemberError};
use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

/// Lists and changes the nodes of a running cluster. Threads can share it.
///
/// Each method blocks until the change has taken effect, and can be repeated. All have these errors:
/// [`Error::Unsupported`] when the cluster refuses the change, [`Error::Configuration`] when the host or
/// the configuration does not allow it, and [`Error::TimedOut`] when it may still happen.
///
/// ```no_run
/// # use paxos_broadcast as paxos;
/// # let timeout = std::time::Duration::from_secs(30);
/// let members = paxos::Members::new(&paxos::Config::load("paxos.conf")?);
/// let added = members.add("db4", timeout)?;
/// println!("start node {:?} with the seeds {}", added.id, added.seeds);
/// # Ok::<(), paxos::Error>(())
/// ```
#[derive(Debug)]
pub struct Members(Mutex<Conf>);

/// The nodes of a cluster after a call of [`Members`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MemberList {
    /// By ascending id.
    pub nodes: Vec<Member>,
    /// `None` if no leader answers. The list may then be outdated.
    pub leader: Option<u16>,
    /// The node that the call was about.
    pub id: Option<u16>,
    /// A single address for [`Config::join`]. Prefer [`MemberList::seeds`].
    pub seed: String,
    /// What a new node passes to [`Config::join`]. It works while any other voter runs.
    pub seeds: String,
}

/// A node of a [`MemberList`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Member {
    /// Its id.
    pub id: u16,
    /// `HOST:PORT`. With multicast it is only a label, and may be empty.
    pub address: String,
    /// A new node votes once it has caught up.
    pub votes: bool,
}

impl Members {
    /// It finds the cluster while one node of this configuration runs.
    pub fn new(config: &Config) -> Members {
        Members(Mutex::new(config.0.anchored()))
    }

    /// The configuration with the nodes that the last call has found. No file is changed.
    pub fn config(&self) -> Config {
        Config(lock(&self.0).clone())
    }

    /// Lists the nodes.
    ///
    /// # Errors
    /// See [`Members`].
    pub fn list(&self, timeout: Duration) -> Result<MemberList, Error> {
        self.change(MemberChange::None, timeout)
    }

    /// Adds a node at `HOST` or `HOST:PORT`. Then start it there, with [`Config::join`].
    ///
    /// # Errors
    /// See [`Members`].
    pub fn add(&self, host: &str, timeout: Duration) -> Result<MemberList, Error> {
        let site = lock(&self.0).site(host).map_err(Error::Configuration)?;
        self.change(MemberChange::Add { id: None, site }, timeout)
    }

    /// Gives the id of a node to a new host. If the old one runs, it votes until the new one can. Then it ends.
    ///
    /// # Errors
    /// See [`Members`].
    pub fn replace(&self, id: u16, host: &str, timeout: Duration) -> Result<MemberList, Error> {
        let site = lock(&self.0).site(host).map_err(Error::Configuration)?;
        self.change(MemberChange::Replace { id, site }, timeout)
    }

    /// Removes a node. It ends, now or when it returns.
    ///
    /// # Errors
    /// See [`Members`].
    pub fn remove(&self, id: u16, timeout: Duration) -> Result<MemberList, Error> {
        self.change(MemberChange::Remove { id }, timeout)
    }

    /// Hands the lead to a node, which from then on leads whenever it can.
    ///
    /// # Errors
    /// See [`Members`].
    pub fn lead(&self, id: u16, timeout: Duration) -> Result<MemberList, Error> {
        self.change(MemberChange::Lead { id }, timeout)
    }

    /// Ends the preference of [`Members::lead`].
    ///
    /// # Errors
    /// See [`Members`].
    pub fn lead_any(&self, timeout: Duration) -> Result<MemberList, Error> {
        self.change(MemberChange::LeadAny, timeout)
    }

    fn change(&self, change: MemberChange, timeout: Duration) -> Result<MemberList, Error> {
        let Config(conf) = self.config();
        let outcome = members::change(&conf, change, false, timeout).map_err(error_of)?;
        if outcome.list.version > 0 {
            *lock(&self.0) = conf.following(&outcome.list);
        }
        let nodes = outcome.list.nodes.iter();
        let nodes = nodes.map(|node| Member {
            id: node.id,
            address: members::address(node),
            votes: node.seat.votes(),
        });
        let (seed, seeds) = (members::seed(&conf, &outcome), members::seeds(&conf, &outcome));
        Ok(MemberList { nodes: nodes.collect(), leader: outcome.leader, id: outcome.id, seed, seeds })
    }
}

impl Config {
    /// Gets the configuration of a new node from its cluster, as `paxos node --join` does. Pass it to
    /// [`Node::open`](super::Node::open) with the same id and directory.
    ///
    /// `seed` is the host of a running node, several hosts with commas, or [`MemberList::seeds`]. The
    /// directory keeps the result, so later starts do not need that host.
    ///
    /// # Errors
    /// [`Error::Configuration`] with the reason, also when the cluster has not listed the node in time.
    pub fn join(
        seed: &str,
        id: u16,
        directory: impl AsRef<Path>,
        key: Option<&Path>,
        timeout: Duration,
    ) -> Result<Config, Error> {
        let directory = &|_| directory.as_ref().into();
        let joined = members::join(&JoinRequest { seed, id: Some(id), key, directory, timeout });
        joined.map(|(_, conf)| Config(conf)).map_err(|error| Error::Configuration(error.to_string()))
    }
}

fn error_of(error: MemberError) -> Error {
    match error {
        MemberError::Refused(refusal) => Error::Unsupported(refusal.to_string()),
        MemberError::Configuration(sentence) => Error::Configuration(sentence),
        MemberError::Unmounted(absent) => Error::Ended(absent.to_string()),
        MemberError::System(sentence) => Error::Ended(sentence),
        MemberError::Timeout(sentence) => {
            log::warn!(target: "paxos", "{sentence}");
            Error::TimedOut
        }
    }
}
