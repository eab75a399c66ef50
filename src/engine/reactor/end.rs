//! How the reactor goes on or ends: in order, or with a failure that the user must hear about.

use crate::conf::Diagnostics;
use crate::disk::storage::Unopened;
use crate::net::NetError;
use crate::net::key_file::KeyFileError;
use paxos_core::protocol::{Nanos, Stop};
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

/// Why a reactor or one of its roles cannot start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("cannot {doing}: {error}")]
    System { doing: &'static str, error: io::Error },
    #[error(transparent)]
    Network(#[from] NetError),
    #[error(transparent)]
    Keys(#[from] KeyFileError),
    #[error(transparent)]
    Journal(#[from] Unopened),
    /// A migration has described a cluster that this release does not understand.
    #[error(transparent)]
    Configuration(#[from] Diagnostics),
    /// The directory of a log cannot take the note that names the next cluster.
    #[error("{directory}: {error}")]
    Marker { directory: PathBuf, error: io::Error },
    #[error("the node serves too many earlier clusters; restart it with the newest file")]
    TooManyClusters,
}

impl StartError {
    pub(crate) fn system(doing: &'static str) -> impl Fn(io::Error) -> StartError {
        move |error| StartError::System { doing, error }
    }
}

/// Why the reactor failed.
#[derive(Debug, thiserror::Error)]
pub enum ReactorError {
    /// A system call failed, other than by losing a packet.
    #[error("a system call failed: {0}")]
    System(#[from] io::Error),
    /// The journal could not be written. Packets that depend on it were not sent.
    #[error("{directory}: {error}: {}, then start again", remedy(error))]
    Data { directory: PathBuf, error: io::Error },
    /// The order goes on in another cluster, and this process cannot go there.
    #[error(
        "the cluster has moved, and this process cannot follow: {cause}; start it again with the new {path}"
    )]
    Successor { path: PathBuf, cause: StartError },
    /// Delivered values could not be written to stdout, or to the file of `--output`.
    #[error("{}", explain_output(.0))]
    Output(io::Error),
}

fn explain_output(error: &io::Error) -> String {
    match error.kind() {
        // The learner has refused the file's content, and the error names the remedy.
        io::ErrorKind::InvalidData => format!("--output: {error}"),
        _ => format!(
            "stdout: {error}: the learner cannot print any more values; check the file or device behind \
             stdout, then start again"
        ),
    }
}

fn remedy(journal_error: &io::Error) -> &'static str {
    match journal_error.kind() {
        io::ErrorKind::StorageFull => "the log has no room even for a promise; free some space",
        io::ErrorKind::NotFound => {
            "the acceptor has stopped, because its next start would not find its votes; check the mounts, and keep \
             other programs away from its files"
        }
        _ => "votes could not be made durable, so none were sent; check the disk",
    }
}
