//! How the reactor goes on or ends: in order, or with a failure that the user must hear about.

use paxos_core::protocol::{Nanos, Stop};
use std::fmt;
use std::io;
use std::path::PathBuf;

/// What a command wants after it has done its part of a turn: input, time limits, messages to the
/// user.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NextTurn {
    /// Continue, and call again at this time at the latest.
    Until(Nanos),
    /// Continue.
    Whenever,
    /// End the process.
    End,
}

/// Why the reactor ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// The role wanted to stop.
    Role(Stop),
    /// SIGTERM or SIGINT.
    Signal,
    /// The reader of the output has closed it.
    OutputClosed,
    /// The command wanted to stop.
    Command,
}

/// Why the reactor failed.
#[derive(Debug)]
pub enum ReactorError {
    /// A system call failed, other than by losing a packet.
    System(io::Error),
    /// The journal could not be written. Packets that depend on it were not sent.
    Data { directory: PathBuf, error: io::Error },
    /// The order goes on in another cluster, and this process cannot go there.
    Successor { path: PathBuf, sentence: String },
    /// Delivered values could not be written to stdout.
    Output(io::Error),
}

impl From<io::Error> for ReactorError {
    fn from(error: io::Error) -> ReactorError {
        ReactorError::System(error)
    }
}

impl fmt::Display for ReactorError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ReactorError::Successor { path, sentence } => write!(
                f,
                "the cluster has moved, and this process cannot follow: {sentence}; start it again with the new {}",
                path.display()
            ),
            ReactorError::System(error) => write!(f, "the system fails: {error}"),
            ReactorError::Output(error) => write!(
                f,
                "stdout: {error}: the values that come next are not printed; look after the file or device that stdout \
                 names, then start again"
            ),
            ReactorError::Data { directory, error } if error.kind() == io::ErrorKind::StorageFull => write!(
                f,
                "{}: {error}: not even a promise fits the log any more; make space, then start again",
                directory.display()
            ),
            ReactorError::Data { directory, error } => write!(
                f,
                "{}: {error}: votes could not be made durable, so none were sent; look after the disk, then \
                 start again",
                directory.display()
            ),
        }
    }
}

impl std::error::Error for ReactorError {}
