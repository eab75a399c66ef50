//! The logs that a node's data directory holds after migrations.
//!
//! The first log lies in the directory itself, and each later one in a folder `cluster-ID`. Markers link
//! them: a log names its successor, and keeps the configuration with which it can be served again.

use super::files::Segments;
use super::markers;
use super::segment_names::path;
use crate::conf::Conf;
use paxos_core::journal::SegmentSource;
use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use wire::Role;

/// The directories of all logs that are not freed. Each comes after those that it continues.
pub fn logs(data: &Path) -> Vec<PathBuf> {
    let mut logs = directories(data);
    // Damage may hide whose log it is.
    logs.retain(|log| {
        !markers::is_freed(log) && Segments::of(log).segments().is_ok_and(|all| !all.is_empty())
    });
    logs.sort_by_cached_key(|log| Segments::of(log).owner().map(|owner| earlier(data, owner.cluster).len()));
    logs
}

/// The logs that the one of this cluster continues and that are not freed, the oldest first.
pub fn earlier(data: &Path, mut cluster: u32) -> Vec<PathBuf> {
    let (mut left, mut chain) = (directories(data), Vec::new());
    while let Some(at) = left.iter().position(|log| cluster_in(markers::successor(log)) == Some(cluster)) {
        let log = left.swap_remove(at);
        let Some(owner) = Segments::of(&log).owner().filter(|_| !markers::is_freed(&log)) else { break };
        cluster = owner.cluster;
        chain.insert(0, log);
    }
    chain
}

/// A log into which the order has moved, if `conf` is its file with an edited setting. Such a file still
/// says `continues yes`, and would otherwise begin an empty log beside the real one.
pub fn edited(data: &Path, conf: &Conf) -> Option<PathBuf> {
    let (mut logs, cluster) = (logs(data), conf.layout().cluster);
    logs.retain(|log| Segments::of(log).owner().is_some());
    let is_known = |log: &PathBuf| {
        Segments::of(log).owner().is_some_and(|owner| owner.cluster == cluster)
            || cluster_in(markers::successor(log)) == Some(cluster)
    };
    let resembles = |stored: Conf| {
        stored.continues
            && (stored.cluster.is_some() && stored.cluster == conf.cluster
                || stored.group(Role::Acceptor) == conf.group(Role::Acceptor))
    };
    if logs.iter().any(is_known) {
        return None;
    }
    logs.into_iter().rfind(|log| parse(markers::configuration(log)).is_some_and(resembles))
}

/// Whether this directory held the log of that cluster before it was freed.
pub fn was_of(directory: &Path, cluster: u32) -> bool {
    markers::is_freed(directory) && cluster_in(markers::configuration(directory)) == Some(cluster)
}

/// Deletes a log that nobody needs. Its markers stay, so that the old file still leads to the next log.
pub fn free(directory: &Path) -> io::Result<()> {
    markers::mark_freed(directory)?;
    for segment in Segments::of(directory).segments()? {
        match fs::remove_file(path(directory, segment)) {
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    Ok(())
}

/// Finishes what a crash has interrupted in [`free`].
pub fn finish_freeing(data: &Path) {
    for directory in directories(data).iter().filter(|directory| markers::is_freed(directory)) {
        let _ = free(directory); // the files only take room, and the next start tries again
    }
}

fn directories(data: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(data).into_iter().flatten().flatten();
    let folders = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with("cluster-"));
    let mut directories: Vec<_> = folders.map(|entry| entry.path()).chain([data.into()]).collect();
    directories.sort();
    directories
}

fn parse(text: Option<String>) -> Option<Conf> {
    Conf::parse(&text?, "").ok()
}

fn cluster_in(text: Option<String>) -> Option<u32> {
    parse(text).map(|conf| conf.layout().cluster)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_with_a_destroyed_header_is_not_passed_over() {
        let data = tempfile::tempdir().unwrap();
        let later = data.path().join("cluster-00000007");
        fs::create_dir(&later).unwrap();
        fs::write(path(&later, 1), [b'y'; 4096]).unwrap();
        assert_eq!(logs(data.path()), [later]);
    }
}
