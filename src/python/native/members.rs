//! The members of a cluster. Each call runs in a thread, because it blocks.

use crate::config::Config;
use crate::fault::Fault;
use crate::lock;
use crate::pending::Pending;
use crate::process::Local;
use paxos::{Error, MemberList};
use pyo3::prelude::*;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

#[pyclass(frozen, module = "paxos._native")]
pub struct Members(Local<Arc<paxos::Members>>);

/// Holds the result of a call, once its [`Pending`] has succeeded.
#[pyclass(frozen, module = "paxos._native")]
#[derive(Default)]
pub struct Answer(Arc<Mutex<(Option<MemberList>, Option<paxos::Config>)>>);

/// The nodes as id, address and vote; the leader; the id of the call; one seed; and all seeds.
type ListFields = (Vec<(u16, String, bool)>, Option<u16>, Option<u16>, String, String);
type Call = Result<(Pending, Answer), Fault>;

impl Members {
    pub fn of(members: paxos::Members) -> Members {
        Members(Local::new(Arc::new(members)))
    }

    fn call(&self, work: impl FnOnce(&paxos::Members) -> Result<MemberList, Error> + Send + 'static) -> Call {
        let (members, answer) = (Arc::clone(self.0.get()?), Answer::default());
        let slot = Arc::clone(&answer.0);
        let work = move || Ok(work(&members).map(|list| lock(&slot).0 = Some(list))?);
        Ok((Pending::in_thread("members", work), answer))
    }
}

#[pymethods]
impl Members {
    #[new]
    fn new(config: &Config) -> Members {
        Members::of(paxos::Members::new(&config.0))
    }

    fn config(&self) -> Result<Config, Fault> {
        Ok(Config(self.0.get()?.config()))
    }

    fn list(&self, seconds: f64) -> Call {
        self.call(move |members| members.list(timeout(seconds)))
    }

    fn add(&self, host: String, seconds: f64) -> Call {
        self.call(move |members| members.add(&host, timeout(seconds)))
    }

    fn replace(&self, id: u16, host: String, seconds: f64) -> Call {
        self.call(move |members| members.replace(id, &host, timeout(seconds)))
    }

    fn remove(&self, id: u16, seconds: f64) -> Call {
        self.call(move |members| members.remove(id, timeout(seconds)))
    }

    fn lead(&self, id: u16, seconds: f64) -> Call {
        self.call(move |members| members.lead(id, timeout(seconds)))
    }

    #[staticmethod]
    fn join(
        seed: String,
        id: u16,
        directory: PathBuf,
        key: Option<PathBuf>,
        seconds: f64,
    ) -> (Pending, Answer) {
        let answer = Answer::default();
        let slot = Arc::clone(&answer.0);
        let work = move || {
            let config = paxos::Config::join(&seed, id, directory, key.as_deref(), timeout(seconds))?;
            lock(&slot).1 = Some(config);
            Ok(())
        };
        (Pending::in_thread("join", work), answer)
    }
}

#[pymethods]
impl Answer {
    fn list(&self) -> Result<ListFields, Fault> {
        let MemberList { nodes, leader, id, seed, seeds, .. } =
            lock(&self.0).0.take().ok_or(Error::TimedOut)?;
        let nodes = nodes.into_iter().map(|node| (node.id, node.address, node.votes));
        Ok((nodes.collect(), leader, id, seed, seeds))
    }

    fn config(&self) -> Result<Config, Fault> {
        Ok(Config(lock(&self.0).1.take().ok_or(Error::TimedOut)?))
    }
}

fn timeout(seconds: f64) -> Duration {
    Duration::try_from_secs_f64(seconds.max(0.0)).unwrap_or(Duration::MAX)
}
