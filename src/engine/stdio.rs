//! The standard streams: a client's input and a learner's output.

mod checksum_file;
pub mod output_file;
pub mod stdin;
pub mod stdout;

use paxos_core::limits::PIPE;
use std::os::fd::AsFd;

/// Gives a pipe a larger buffer, if the file is a pipe and the system allows it.
pub fn widen_pipe(fd: impl AsFd) {
    crate::system::pipes::widen(fd, PIPE);
}
