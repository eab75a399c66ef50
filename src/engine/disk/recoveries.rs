//! The markers that `paxos recover` leaves on each former node that hears of it, and on a survivor whose log
//! cannot record the recovery.
//!
//! They are empty files, so that a full disk takes them. Each names its log, and means nothing in any other.
//! Backups do not carry them.

use super::files::sync_directory;
use crate::logging as log;
use paxos_core::protocol::acceptor::Supersession;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

/// Notes a recovery, durably. This must precede the recovery, so that a crash leaves no new log without its marker.
pub fn note(directory: &Path, Supersession { old, new }: Supersession) -> io::Result<()> {
    File::create(directory.join(format!("recovered-{old:08x}-as-{new:08x}")))?;
    sync_directory(directory)
}

/// What [`note`] has written.
pub fn list(directory: &Path) -> Vec<Supersession> {
    let parse = |name: &str| {
        let (old, new) = name.strip_prefix("recovered-")?.split_once("-as-")?;
        let [old, new] = [old, new].map(|log| u32::from_str_radix(log, 16).ok());
        Some(Supersession { old: old?, new: new? })
    };
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.filter_map(|entry| parse(entry.file_name().to_str()?)).collect()
}

/// Notes, durably, that another node has recovered this log. The node ends in any case, so a failure is only logged.
pub fn mark_superseded(directory: &Path, log: u32) {
    let marker = superseded(directory, log);
    if let Err(error) = File::create(&marker).and_then(|_| sync_directory(directory)) {
        let marker = marker.display();
        log::error!(target: "paxos", "cannot create {marker}: {error}. Make sure that this node stays off");
    }
}

/// Whether [`mark_superseded`] has marked any log here.
pub fn has_superseded(directory: &Path) -> bool {
    let mut entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.any(|entry| entry.file_name().as_encoded_bytes().starts_with(b"superseded-"))
}

/// Refuses a log that [`mark_superseded`] has marked.
pub fn check_current(directory: &Path, log: u32) -> Result<(), String> {
    let marker = superseded(directory, log);
    if !marker.exists() {
        return Ok(());
    }
    Err(format!(
        "{}: `paxos recover` on another node has superseded this log. Move the data directory aside and keep it, \
         as it may hold values that the new log lacks. Then let this host join the recovered cluster. If the \
         recovery was a mistake, stop the recovered cluster for good and delete this file",
        marker.display()
    ))
}

fn superseded(directory: &Path, log: u32) -> PathBuf {
    directory.join(format!("superseded-{log:08x}"))
}
