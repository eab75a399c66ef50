//! Remembers outside a data directory that its cluster has outgrown the node's configuration.
//!
//! A configuration without `founders` lets empty nodes begin a log. Once other hosts have joined, that would
//! be a second log, and its values would be lost. So the node leaves a marker beside its directory, and one
//! beside its file, which may be on another volume. Either keeps it from founding.

use crate::conf::Conf;
use crate::stdio::output_file::{parent, sync_parent};
use std::fs::{self, File};
use std::io;
use std::path::{self, Path, PathBuf};
use twox_hash::XxHash3_64;

/// The package makes this folder in /etc/paxos, where its unit may write nothing else.
const FOLDER: &str = "paxos-founded";

/// The markers of one node.
pub struct FoundingMarkers(Vec<PathBuf>);

impl FoundingMarkers {
    pub fn of(conf: &Conf, id: u16, data: &Path) -> FoundingMarkers {
        let data: PathBuf = path::absolute(data).unwrap_or_else(|_| data.into()).components().collect();
        // Tests begin many clusters with one configuration, each in other directories.
        let place = XxHash3_64::oneshot(data.as_os_str().as_encoded_bytes()) as u32;
        let name = format!("node-{id}-{:08x}-{place:08x}", conf.layout().cluster);
        let file = Some(conf.file()).filter(|file| file.is_file() && conf.home().is_none());
        FoundingMarkers(
            file.iter().chain([&data]).map(|path| parent(path).join(FOLDER).join(&name)).collect(),
        )
    }

    /// Those that exist.
    pub fn found(&self) -> impl Iterator<Item = &PathBuf> {
        self.0.iter().filter(|marker| marker.exists())
    }

    /// Writes all that can be written. Returns whether there is one now.
    pub fn leave(&self) -> bool {
        let write = |marker: &Path| -> io::Result<()> {
            fs::create_dir_all(parent(marker))?;
            File::create(marker)?;
            sync_parent(marker).and_then(|()| sync_parent(parent(marker)))
        };
        self.0.iter().filter(|marker| marker.exists() || write(marker).is_ok()).count() > 0
    }
}
