//! What all measured systems share, and how the benchmark talks to their processes.
//!
//! A member is one process of a cluster. It gets its [`Setup`] as JSON in its only argument, and
//! answers each [`Request`] on stdin with one line on stdout. It exits when stdin ends.

mod load;
mod log_file;
mod machine;

pub use load::{Load, Report, Shape};
pub use log_file::LogFile;
pub use machine::{Machine, Reply};

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

pub const IDS: [u16; 3] = [1, 2, 3];

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Setup {
    pub id: u16,
    pub job: Job,
    /// Shared by the cluster. Ours finds `paxos.conf` there.
    pub directory: PathBuf,
    pub is_durable: bool,
    /// A peer listens at this port plus its id.
    pub port: u16,
}

/// What a process runs. The peers only have the first.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Job {
    Replica,
    /// A replica that starts its calls with `call_many`.
    BatchingReplica,
    /// A node with a learner, and a client when it is asked to stream.
    StreamingNode,
    Learner,
    Client,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Request {
    /// Answers with a [`Status`].
    Status,
    /// Answers with a [`Report`].
    Call(Shape),
    /// Submits values without replies, and answers with their number when all are decided.
    Stream { size: usize, time: Duration },
    /// Delays each later sync, and answers with the number of syncs delayed since the last request.
    DelaySyncs(Duration),
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Status {
    pub leads: bool,
    pub machine: Machine,
}

impl Setup {
    pub fn from_argument() -> Result<Setup> {
        let argument = std::env::args().nth(1).context("only the program `calls` starts this one")?;
        Ok(serde_json::from_str(&argument)?)
    }

    pub fn address_of(&self, id: u16) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.port + id).into()
    }

    /// A peer's log file, if it is durable.
    pub fn log_file(&self) -> io::Result<Option<LogFile>> {
        let path = self.directory.join(format!("log-{}", self.id));
        self.is_durable.then(|| LogFile::create(&path)).transpose()
    }
}

/// Waits for the next request. `None`: the benchmark has ended.
pub fn next_request() -> Result<Option<Request>> {
    let line = io::stdin().lines().next().transpose()?;
    Ok(line.map(|line| serde_json::from_str(&line)).transpose()?)
}

pub fn answer(answer: impl Serialize) -> Result<()> {
    println!("{}", serde_json::to_string(&answer)?);
    Ok(())
}
