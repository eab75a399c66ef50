//! Clients, learners and replicas inside a program.
//!
//! A [`Client`] submits values, and a [`Learner`] gets all values of the cluster in their order. A
//! [`Replica`] does both for a [`StateMachine`], and returns what that replies. They touch neither the
//! signals of the program nor its stdin and stdout, and log through the crate `log` with the target
//! `paxos`.
//!
//! ```no_run
//! use paxos::{Client, Config, Learner, Position};
//! use std::time::Duration;
//!
//! # fn main() -> Result<(), paxos::Error> {
//! let config = Config::load("paxos.conf")?;
//! let client = Client::open(&config, 1)?;
//! let mut learner = Learner::open(&config, 1, Position::START)?;
//! let ticket = client.submit(b"any bytes")?;
//! client.wait(ticket, Duration::from_secs(10))?;
//! let value = learner.receive(Duration::from_secs(10))?;
//! println!("{:?}: {} bytes", value.position, value.bytes.len());
//! # Ok(())
//! # }
//! ```

mod client;
mod learner;
mod replica;
mod snapshot;
mod transfer;

pub use crate::protocol::safety::value_list::{NoPosition, Position};
pub use client::{Client, Ticket};
pub use learner::{Learner, Value};
pub use replica::{Replica, Snapshot, StateMachine};

use crate::conf::Conf;
use crate::engine::reactor::{End, ReactorError};
use crate::protocol::Stop;
use std::fmt;
use std::path::Path;
use std::thread::{self, JoinHandle};

/// The configuration that all processes of a cluster share: `paxos.conf`.
#[derive(Clone, Debug)]
pub struct Config(Conf);

impl Config {
    #[cfg(feature = "cli")]
    pub(crate) fn of(conf: Conf) -> Config {
        Config(conf)
    }

    /// Reads a file.
    ///
    /// # Errors
    /// [`Error::Configuration`] with a line for each problem.
    pub fn load(path: impl AsRef<Path>) -> Result<Config, Error> {
        let conf = Conf::load(path.as_ref());
        conf.map(Config).map_err(|problems| Error::Configuration(problems.to_string()))
    }
}

/// Why a client or a learner could not do what it was asked to.
///
/// After all but [`Error::TooLong`] and [`Error::TimedOut`] it does nothing any more, and every later
/// call returns the same error.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Error {
    /// The configuration is wrong. Each line names a place and a problem.
    Configuration(String),
    /// A value is longer than 1 MiB. It was not submitted.
    TooLong,
    /// Nothing came in the given time. It still may.
    TimedOut,
    /// The acceptors no longer keep what this learner needs next. They keep the log from this
    /// instance on.
    Trimmed {
        /// Where a learner can begin.
        kept_from: u64,
    },
    /// The client or learner has ended. The sentence says why, and what to do.
    Ended(String),
}

/// Starts a thread. Its name begins with that of this crate.
fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> Result<JoinHandle<()>, Error> {
    let thread = thread::Builder::new().name(format!("paxos {name}")).spawn(work);
    thread.map_err(|error| Error::Ended(format!("the system refuses a thread: {error}")))
}

fn system_fails(error: std::io::Error) -> Error {
    Error::Ended(format!("the system fails: {error}"))
}

/// Why a reactor has ended in this turn, if it has.
fn ended(turn: Result<Option<End>, ReactorError>) -> Option<Error> {
    Some(match turn {
        Ok(None) => return None,
        Ok(Some(End::Role(Stop::Trimmed { kept_from, .. }))) => Error::Trimmed { kept_from },
        Ok(Some(End::Role(Stop::Missed { .. }))) => Error::Trimmed { kept_from: 0 },
        Ok(Some(End::Role(stop))) => Error::Ended(stop.to_string()),
        Ok(Some(End::Signal | End::OutputClosed | End::Command)) => Error::Ended("it was closed".into()),
        Err(error) => Error::Ended(error.to_string()),
    })
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Configuration(sentence) | Error::Ended(sentence) => f.write_str(sentence),
            Error::TooLong => f.write_str("a value is longer than 1 MiB"),
            Error::TimedOut => f.write_str("nothing came in time"),
            Error::Trimmed { kept_from } => write!(
                f,
                "the acceptors keep the log from instance {kept_from} on, and this learner needs what came before"
            ),
        }
    }
}

impl std::error::Error for Error {}
