//! The key of `Config::single_node()`, which keeps the other users of the host out.
//!
//! The node's directory holds the key, so the directory opens on any host. A client names no directory. It
//! reads a copy that the node leaves in a private folder of their user. Whoever starts first draws that
//! copy, and a new node adopts it, so the two can start in any order.
//!
//! A key is part of a cluster's id. So a log that began without one stays open, and its node leaves a marker
//! in the user's folder instead.

use super::Conf;
use crate::clock::random;
use crate::disk::files::Segments;
use crate::disk::history;
use crate::disk::volume::DataVolume;
use crate::keygen;
use crate::stdio::output_file::sync_parent;
use rustix::fs::{Access, access};
use rustix::process::geteuid;
use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use wire::Keys;

const KEY_FILE: &str = "single-node.key";
const KEYLESS_MARKER: &str = "single-node.keyless";

impl Conf {
    /// Leaves it to the node's directory whether this cluster has a key.
    pub fn into_single_node(self) -> Conf {
        Conf { is_single_node: true, ..self }
    }

    fn settled(&self, key_base: Option<&Path>) -> Conf {
        let mut conf = Conf { is_single_node: false, ..self.clone() };
        if let Some(base) = key_base {
            (conf.key, conf.key_base, conf.encrypt) = (Some(KEY_FILE.into()), Some(base.into()), true);
            conf.written.push("key");
        }
        conf
    }
}

/// The start of a single node.
pub struct SingleNode {
    /// It has a key unless the directory began without one.
    pub conf: Conf,
    folder: UserFolder,
}

impl SingleNode {
    /// Returns `None` for any other configuration. It writes nothing into the directory.
    pub fn of(conf: &Conf, id: u16, data: &Path) -> Option<SingleNode> {
        conf.is_single_node.then(|| SingleNode { conf: settle(conf, id, data), folder: UserFolder::find() })
    }

    /// Gives the directory a key, unless it has a usable one. Call this once the directory is locked.
    ///
    /// Nothing stored depends on the key. So a file that others can read, as after a careless copy, is replaced.
    pub fn provide_key(&self) -> io::Result<()> {
        let Some(own) = self.conf.key_file().filter(|own| Keys::load(own).is_err()) else { return Ok(()) };
        let shared = self.folder.key_file();
        let source = Some(&*shared).filter(|shared| Keys::load(shared).is_ok());
        install(source, &own, |draft| fs::rename(draft, &own))
    }

    /// Tells this user's clients how to reach the node. Call this once the node has its ports.
    pub fn publish(&self) -> io::Result<()> {
        let (shared, marker) = (self.folder.0.join(KEY_FILE), self.folder.0.join(KEYLESS_MARKER));
        let Some(own) = self.conf.key_file() else { return File::create(marker).map(drop) };
        if fs::read(&own).ok() != fs::read(&shared).ok() || Keys::load(&shared).is_err() {
            install(Some(&own), &shared, |draft| fs::rename(draft, &shared))?;
        }
        if marker.exists() { fs::remove_file(marker) } else { Ok(()) }
    }
}

/// The configuration with which a process without the directory reaches this user's single node.
pub(super) fn for_guest(conf: &Conf) -> Conf {
    UserFolder::find().guest(conf)
}

/// Keeps the id of whatever the directory has held, also while its volume is not mounted.
fn settle(conf: &Conf, id: u16, data: &Path) -> Conf {
    let (keyless, sealed) = (conf.settled(None), conf.settled(Some(data)));
    let owner = Segments::of(data).owner().map(|owner| owner.cluster);
    let stored = owner.or_else(|| Some(Conf::load(data).ok()?.layout().cluster));
    let has_held =
        |conf: &Conf| stored == Some(conf.layout().cluster) || history::was_of(data, conf.layout().cluster);
    let is_new = stored.is_none() && !has_held(&keyless) && !DataVolume::of(&keyless, id, data).is_recorded();
    if is_new || has_held(&sealed) { sealed } else { keyless }
}

/// A folder that only this user can enter.
struct UserFolder(PathBuf);

impl UserFolder {
    /// Prefers the home directory, which nobody cleans. Services and containers often have none. The variables
    /// of XDG and `TMPDIR` are ignored, because they differ between a user's shell and the same user's jobs.
    fn find() -> UserFolder {
        let me = geteuid().as_raw();
        let home = std::env::home_dir().filter(|home| home.metadata().is_ok_and(|home| home.uid() == me));
        let shared = ["/tmp", "/dev/shm"].map(|top| Path::new(top).join(format!("paxos-{me}")));
        // Another user may have taken the name in a shared directory.
        let is_usable = |folder: &PathBuf| {
            DirBuilder::new().recursive(true).mode(0o700).create(folder).is_ok()
                && folder.symlink_metadata().is_ok_and(|found| found.uid() == me && found.mode() & 0o077 == 0)
                && access(folder, Access::WRITE_OK).is_ok()
        };
        let found =
            home.map(|home| home.join(".local/state/paxos")).into_iter().chain(shared).find(is_usable);
        // Nobody can plant a key below this path, and the error of a client names it.
        UserFolder(found.unwrap_or_else(|| "/dev/null/no-writable-home-or-tmp".into()))
    }

    /// Draws the key if there is none. A failure shows when somebody loads the file.
    fn key_file(&self) -> PathBuf {
        let file = self.0.join(KEY_FILE);
        if !file.exists() {
            // Unlike a rename, a link leaves the key of a quicker process in place.
            let _ = install(None, &file, |draft| fs::hard_link(draft, &file));
        }
        file
    }

    fn guest(&self, conf: &Conf) -> Conf {
        if self.0.join(KEYLESS_MARKER).exists() {
            return conf.settled(None);
        }
        // The text of this configuration must name the key wherever it is saved.
        let mut conf = conf.settled(Some(Path::new("")));
        conf.use_key(&self.key_file());
        conf
    }
}

/// Lets `place` put a whole key file at `path`: a copy of `source`, or else a new key.
fn install(
    source: Option<&Path>,
    path: &Path,
    place: impl FnOnce(&Path) -> io::Result<()>,
) -> io::Result<()> {
    let draft = path.with_extension(format!("{:016x}.new", random()));
    let written = match source {
        Some(source) => fs::copy(source, &draft).and_then(|_| File::open(&draft)?.sync_all()),
        None => keygen::create(&draft, None).map(drop).map_err(io::Error::other),
    };
    let placed = written.and_then(|()| place(&draft)).and_then(|()| sync_parent(path));
    let _ = fs::remove_file(&draft);
    placed
}

#[cfg(test)]
mod tests {
    use super::*;
    use paxos_core::journal::Owner;
    use std::os::unix::fs::PermissionsExt;
    use tempfile::{TempDir, tempdir};

    fn single() -> Conf {
        let text = "clients unicast\nlearners unicast\nproposers unicast 1=127.0.0.1:7001\n\
                    acceptors unicast 1=127.0.0.1:7000\ncluster single-node\n";
        Conf::parse(text, "").unwrap().into_single_node()
    }

    fn store(conf: &Conf, data: &Path) {
        let owner = Owner { cluster: conf.layout().cluster, acceptor: 1 };
        crate::disk::storage::open(data, owner, &mut Default::default()).unwrap();
        conf.describe((1, data), None, "").unwrap();
    }

    /// Returns the id and the key of a node that has started.
    fn start(user: &TempDir, data: &Path) -> (u32, Option<Vec<u8>>) {
        let node = SingleNode { conf: settle(&single(), 1, data), folder: UserFolder(user.path().into()) };
        store(&node.conf, data);
        node.provide_key().and_then(|()| node.publish()).unwrap();
        identity(&node.conf)
    }

    fn client(user: &TempDir) -> (u32, Option<Vec<u8>>) {
        identity(&UserFolder(user.path().into()).guest(&single()))
    }

    fn identity(conf: &Conf) -> (u32, Option<Vec<u8>>) {
        let key = conf.key_file().inspect(|file| drop(Keys::load(file).unwrap()));
        (conf.layout().cluster, key.map(|file| fs::read(file).unwrap()))
    }

    #[test]
    fn only_the_clients_of_its_user_have_the_key_of_a_new_node() {
        let [user, other, data] = [(); 3].map(|()| tempdir().unwrap());
        let early = client(&user);
        let node = start(&user, data.path());
        assert!(node.1.is_some() && node == early && node == client(&user));
        assert_ne!(client(&other), node);
    }

    #[test]
    fn a_directory_takes_its_key_to_another_host() {
        let [user, elsewhere, top] = [(); 3].map(|()| tempdir().unwrap());
        let [data, moved] = ["data", "moved"].map(|name| top.path().join(name));
        let node = start(&user, &data);
        fs::rename(&data, &moved).unwrap();
        assert_eq!(identity(&Conf::load(&moved).unwrap()), node);
        assert_ne!(client(&elsewhere), node);
        assert!(start(&elsewhere, &moved) == node && client(&elsewhere) == node);
    }

    #[test]
    fn a_key_that_others_can_read_is_replaced() {
        let [user, elsewhere, data] = [(); 3].map(|()| tempdir().unwrap());
        let first = start(&user, data.path());
        fs::set_permissions(data.path().join(KEY_FILE), PermissionsExt::from_mode(0o664)).unwrap();
        let second = start(&elsewhere, data.path());
        assert!(second.0 == first.0 && second.1 != first.1 && second == client(&elsewhere));
    }

    #[test]
    fn a_log_that_began_without_a_key_keeps_its_id_and_its_clients() {
        let [user, old, new] = [(); 3].map(|()| tempdir().unwrap());
        store(&single(), old.path());
        let keyless = (single().layout().cluster, None);
        assert!(start(&user, old.path()) == keyless && client(&user) == keyless);
        let node = start(&user, new.path());
        assert!(node.1.is_some() && node == client(&user));
    }
}
