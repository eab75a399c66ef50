//! Remembers outside a data directory why an empty node must not begin a log.
//!
//! A configuration without `founders` lets empty nodes begin a log. Once other hosts have joined, that would
//! be a second log, and its values would be lost. So the node leaves a marker beside its directory, and one
//! beside its file, which may be on another volume. Either keeps it from founding.
//!
//! The [markers of volumes](super::stamps) lie in the same places.

use super::ownership::inherit;
use crate::conf::Conf;
use crate::conf::package::Package;
use crate::stdio::output_file::{parent, sync_parent};
use std::fs::{self, File};
use std::io;
use std::path::{self, Path, PathBuf};
use twox_hash::XxHash3_64;

/// The package makes this folder in /etc/paxos, where its unit may write nothing else.
pub(crate) const FOLDER: &str = "paxos-founded";

/// The markers of one node.
pub struct FoundingMarkers(Vec<PathBuf>);

impl FoundingMarkers {
    pub fn of(conf: &Conf, id: u16, data: &Path) -> FoundingMarkers {
        FoundingMarkers(markers_beside(own_file(conf), conf, (id, data)))
    }

    /// Those that exist.
    pub fn found(&self) -> impl Iterator<Item = &PathBuf> {
        self.0.iter().filter(|marker| marker.exists())
    }

    /// Writes all that can be written. Returns whether there is one now.
    pub fn leave(&self) -> bool {
        self.0.iter().filter(|marker| marker.exists() || write(marker).is_ok()).count() > 0
    }
}

/// The paths of a node's volume markers, without their extension. A node without a file of its own uses the
/// places where that file usually is, so that it finds the same markers however it is started.
pub(super) fn marker_stems(conf: &Conf, id: u16, data: &Path) -> Vec<PathBuf> {
    let package = Package::installed();
    let is_packaged = absolute(data).starts_with(&package.state) && package.settings.join(FOLDER).is_dir();
    let file = own_file(conf).or_else(|| is_packaged.then(|| package.file())).or_else(|| conf.key_file());
    markers_beside(file, conf, (id, data))
}

/// Creates the folder of a marker, durably.
pub(super) fn make_folder(marker: &Path) -> io::Result<()> {
    let folder = parent(marker);
    if folder.is_dir() {
        return Ok(());
    }
    fs::create_dir_all(folder)?;
    inherit(folder);
    sync_parent(folder)
}

fn own_file(conf: &Conf) -> Option<PathBuf> {
    Some(conf.file()).filter(|file| file.is_file() && conf.home().is_none())
}

fn markers_beside(file: Option<PathBuf>, conf: &Conf, (id, data): (u16, &Path)) -> Vec<PathBuf> {
    let data = absolute(data);
    // Tests begin many clusters with one configuration, each in other directories.
    let place = XxHash3_64::oneshot(data.as_os_str().as_encoded_bytes()) as u32;
    let name = format!("node-{id}-{:08x}-{place:08x}", conf.layout().cluster);
    let beside = |path: &PathBuf| absolute(parent(path)).join(FOLDER).join(&name);
    let mut markers = Vec::from_iter(file.iter().chain([&data]).map(beside));
    markers.dedup();
    markers
}

fn absolute(path: &Path) -> PathBuf {
    path::absolute(path).unwrap_or_else(|_| path.into()).components().collect()
}

fn write(marker: &Path) -> io::Result<()> {
    make_folder(marker)?;
    File::create(marker)?.sync_all()?;
    sync_parent(marker)
}
