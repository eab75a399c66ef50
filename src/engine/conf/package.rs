//! Gives a host with the package one description of its cluster.
//!
//! All units name `/etc/paxos/paxos.conf`, where the package puts a sample. A node that has joined or was
//! restored has its configuration in its data directory instead. So the sample stands for that directory,
//! unless somebody has changed its settings or has stored values in its cluster.

use super::description::{FILE, node_of};
use super::{Conf, DATA_DEFAULT, data_directory};
use crate::disk::files::Segments;
use crate::disk::founded::FOLDER;
use crate::disk::markers::has_held_log;
use crate::disk::stamps::VolumeMarker;
use std::fs;
use std::path::{Path, PathBuf};

/// The settings of `scripts/debian/paxos.conf`.
const SAMPLE: &str = "clients 239.0.0.1 5000\nproposers 239.0.0.1 6000\nacceptors 239.0.0.1 7000\n\
                      learners 239.0.0.1 8000\ndata /var/lib/paxos/acceptor-%i\n";
/// `scripts/debian/postinst` adds this line at the first installation.
const SAMPLE_KEY: &str = "key sample.key\n";
/// The names that the manual and the defaults give to data directories. Any other may have been moved aside.
const DATA_NAMES: [&str; 3] = ["%i", DATA_DEFAULT, "acceptor-%i"];

/// The directories of the package.
pub struct Package {
    pub settings: PathBuf,
    /// The units work in this directory.
    pub state: PathBuf,
}

/// Why the sample stands for no directory now.
#[derive(Debug, thiserror::Error)]
pub enum UnknownNode {
    #[error(
        "{0} cannot be read. Start that node, check that its volume is mounted, and run this as a user who may read there"
    )]
    Unreadable(PathBuf),
    #[error(
        "is missing, although {0} records it. Mount its volume, or let the node join again with `--join`. \
         To use the sample cluster instead, delete that file"
    )]
    Missing(PathBuf),
    #[error(
        "could be {0} or {1}, which belong to different clusters. Name one of them, or move the other aside"
    )]
    Ambiguous(PathBuf, PathBuf),
}

impl Package {
    pub fn installed() -> Package {
        Package { settings: "/etc/paxos".into(), state: "/var/lib/paxos".into() }
    }

    /// The file that the units name.
    pub fn file(&self) -> PathBuf {
        self.settings.join("paxos.conf")
    }

    /// The file with the variables of a node's unit.
    pub fn environment_file(&self, id: u16) -> PathBuf {
        self.settings.join(format!("node-{id}.env"))
    }

    pub fn is_unused_sample(&self, conf: &Conf) -> bool {
        let is_used = |id: &u16| {
            let data = self.state.join(format!("acceptor-{id}"));
            has_held_log(&data)
                && Segments::of(&data).owner().is_none_or(|owner| owner.cluster == conf.layout().cluster)
        };
        conf.path == self.file() && is_sample(conf) && !conf.acceptor_ids.iter().any(is_used)
    }

    /// The data directory for which `conf` stands, if any. Among several nodes, the one with this id counts.
    pub fn resolve(&self, conf: &Conf, id: Option<u16>) -> Result<Option<PathBuf>, UnknownNode> {
        if !self.is_unused_sample(conf) {
            return Ok(None);
        }
        let (declared, stored) = (self.declared_nodes(), self.stored_nodes());
        let own = declared.iter().chain(&stored).find(|(node, _)| Some(*node) == id).cloned();
        let nodes = own.map_or(if declared.is_empty() { stored } else { declared }, |own| vec![own]);
        let Some((_, first)) = nodes.first() else {
            return self.foreign_marker(conf).map_or(Ok(None), |marker| Err(UnknownNode::Missing(marker)));
        };
        let mut described: Vec<_> =
            nodes.iter().map(|(_, data)| data).filter(|data| node_of(data).is_some()).collect();
        // A node that was removed no longer updates its members.
        described.sort_by_cached_key(|data| data.join(FILE).metadata().and_then(|file| file.modified()).ok());
        let newest = described.pop().ok_or_else(|| UnknownNode::Unreadable(first.clone()))?;
        let cluster = |data: &Path| Conf::load(data).ok().map(|conf| conf.agreed());
        match described.into_iter().find(|other| cluster(other) != cluster(newest)) {
            Some(other) => Err(UnknownNode::Ambiguous(other.clone(), newest.clone())),
            None => Ok(Some(newest.clone())),
        }
    }

    /// The data directory that the line `CLUSTER=` of a node's unit names.
    pub fn declared_directory(&self, id: u16) -> Option<PathBuf> {
        let text = wire::syntax::text::read(&self.environment_file(id)).ok()?;
        let words = |name| {
            let value =
                text.lines().rev().find_map(|line| line.trim().strip_prefix(name)).unwrap_or_default();
            value.split([' ', '\t', '=', '"', '\'']).filter(|word| !word.is_empty())
        };
        let mut options = words("CLUSTER=").chain(words("OPTIONS=")).skip_while(|word| *word != "--data");
        if words("CLUSTER=").any(|word| word == "--join") {
            return Some(self.state.join(data_directory(options.nth(1).unwrap_or(DATA_DEFAULT), id)));
        }
        Some(self.state.join(words("CLUSTER=").next()?)).filter(|path| !path.is_file())
    }

    fn declared_nodes(&self) -> Vec<(u16, PathBuf)> {
        let node = |file: PathBuf| {
            let id = file.file_name()?.to_str()?.strip_prefix("node-")?.strip_suffix(".env")?.parse().ok()?;
            Some((id, self.declared_directory(id)?))
        };
        entries(&self.settings).filter_map(node).collect()
    }

    fn stored_nodes(&self) -> Vec<(u16, PathBuf)> {
        let node = |data: PathBuf| {
            let id = node_of(&data)?;
            let is_in_place =
                data == self.state || DATA_NAMES.iter().any(|name| data.ends_with(data_directory(name, id)));
            (is_in_place && !Conf::load(&data).is_ok_and(|conf| is_sample(&conf))).then_some((id, data))
        };
        entries(&self.state).chain([self.state.clone()]).filter_map(node).collect()
    }

    /// A marker that a node of another cluster than the sample's has left.
    fn foreign_marker(&self, sample: &Conf) -> Option<PathBuf> {
        let own = format!("-{:08x}-", sample.layout().cluster);
        let stems = Vec::from_iter(
            entries(&self.settings.join(FOLDER)).filter(|file| !file.to_string_lossy().contains(&own)),
        );
        VolumeMarker::find(&stems).into_iter().next().map(|marker| marker.path)
    }
}

fn is_sample(conf: &Conf) -> bool {
    // A description names the key by its whole path.
    let name = conf.key.as_ref().and_then(|key| Some(Path::new(key).file_name()?.to_str()?.into()));
    let text = Conf { key: name, ..conf.clone() }.text();
    let is_same = |key| Conf::parse(&format!("{SAMPLE}{key}"), "").is_ok_and(|sample| sample.text() == text);
    is_same("") || is_same(SAMPLE_KEY)
}

fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path())
}

#[cfg(test)]
mod tests {
    use super::*;
    use tempfile::{TempDir, tempdir};

    fn install() -> (Package, TempDir) {
        let root = tempdir().unwrap();
        let package = Package { settings: root.path().join("etc"), state: root.path().join("state") };
        fs::create_dir_all(package.settings.join(FOLDER)).unwrap();
        fs::copy(concat!(env!("CARGO_MANIFEST_DIR"), "/../../scripts/debian/paxos.conf"), package.file())
            .unwrap();
        (package, root)
    }

    fn add_node(package: &Package, (id, name): (u16, &str), line: &str) -> Option<PathBuf> {
        let data = package.state.join(name);
        fs::create_dir_all(&data).unwrap();
        Conf::parse(&format!("{SAMPLE}{line}"), "").unwrap().describe((id, &data), None, "").unwrap();
        Some(data)
    }

    fn resolve(package: &Package, id: Option<u16>) -> Result<Option<PathBuf>, UnknownNode> {
        package.resolve(&Conf::load(&package.file()).unwrap(), id)
    }

    #[test]
    fn the_sample_stands_for_the_node_of_the_host() {
        let (package, _root) = install();
        add_node(&package, (1, "acceptor-1"), "");
        add_node(&package, (1, "1.old"), "cluster former");
        assert_eq!(resolve(&package, None).unwrap(), None);
        let first = add_node(&package, (1, "1"), "cluster orders");
        assert_eq!(resolve(&package, None).unwrap(), first);
        add_node(&package, (2, "data-2"), "cluster other");
        assert!(matches!(resolve(&package, None), Err(UnknownNode::Ambiguous(..))));
        assert_eq!(resolve(&package, Some(1)).unwrap(), first);
    }

    #[test]
    fn the_sample_with_its_key_stands_for_the_node_too() {
        let (package, _root) = install();
        assert!(include_str!("../../../scripts/debian/postinst").contains(SAMPLE_KEY.trim_end()));
        fs::write(package.file(), format!("{SAMPLE}{SAMPLE_KEY}")).unwrap();
        add_node(&package, (2, "acceptor-2"), SAMPLE_KEY);
        let own = add_node(&package, (1, "1"), "cluster orders");
        assert_eq!(resolve(&package, None).unwrap(), own);
    }

    #[test]
    fn a_sample_that_is_edited_or_used_stands_for_itself() {
        for file in ["etc/paxos.conf", "state/acceptor-2/used"] {
            let (package, root) = install();
            add_node(&package, (1, "1"), "cluster orders");
            add_node(&package, (2, "acceptor-2"), "");
            fs::write(root.path().join(file), format!("{SAMPLE}interface eth0")).unwrap();
            assert_eq!(resolve(&package, Some(1)).unwrap(), None);
        }
    }

    #[test]
    fn nothing_runs_in_the_sample_cluster_while_the_node_is_still_to_come() {
        for (value, name) in
            [("--join db1", "data-3"), ("\"--join db1 --data=x/%i\"", "x/3"), ("mine", "mine")]
        {
            let (package, _root) = install();
            fs::write(package.settings.join(FOLDER).join("node-3-1-2.volume"), "/no/volume\n/\n").unwrap();
            assert!(matches!(resolve(&package, None), Err(UnknownNode::Missing(_))));
            fs::write(package.environment_file(3), format!("CLUSTER={value}\n")).unwrap();
            assert!(matches!(resolve(&package, None), Err(UnknownNode::Unreadable(_))));
            let data = add_node(&package, (3, name), "cluster orders");
            assert_eq!(resolve(&package, None).unwrap(), data);
        }
    }
}
