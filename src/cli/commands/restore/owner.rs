//! Gives the files that root writes in a restore or a recovery to the user of the service.

use paxos_engine::conf::Conf;
use rustix::process::geteuid;
use std::fs::{self, DirBuilder};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, lchown};
use std::path::{self, Path};
use std::str::FromStr;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FileOwner {
    user: u32,
    group: u32,
}

impl FileOwner {
    /// The owner of a directory, if root writes to it for somebody else.
    pub fn of(directory: &Path) -> Option<FileOwner> {
        let owner =
            fs::metadata(directory).ok().map(|file| FileOwner { user: file.uid(), group: file.gid() });
        owner.filter(FileOwner::is_other)
    }

    fn is_other(&self) -> bool {
        geteuid().is_root() && self.user != 0 && self.user != overflow_user()
    }

    /// Who will use this directory, if root is about to write it for somebody else. That is its owner, the
    /// owner of the directory in which it will be made, or the user for whom the key file is meant.
    pub fn guess(directory: &Path, conf: &Conf) -> Option<FileOwner> {
        let nearest = path::absolute(directory).ok()?.ancestors().find_map(|path| fs::metadata(path).ok());
        let key = conf.key_file().and_then(|file| fs::metadata(file).ok());
        let owners = nearest.iter().chain(&key).map(|file| FileOwner { user: file.uid(), group: file.gid() });
        // The package lends a key that belongs to root to the group of its user.
        let lent = key
            .as_ref()
            .filter(|key| key.mode() & 0o040 != 0)
            .and_then(|key| account(|_, user| user.group == key.gid()));
        owners.chain(lent).find(FileOwner::is_other)
    }
}

/// Takes `NAME`, `UID` or `UID:GID`.
impl FromStr for FileOwner {
    type Err = String;

    fn from_str(text: &str) -> Result<FileOwner, String> {
        let numbers =
            text.split_once(':').and_then(|(user, group)| user.parse().ok().zip(group.parse().ok()));
        numbers
            .map(|(user, group)| FileOwner { user, group })
            .or_else(|| account(|name, owner| name == text || text.parse() == Ok(owner.user)))
            .ok_or_else(|| "/etc/passwd has no such user; write the numbers as UID:GID".into())
    }
}

/// Makes a private directory and its missing parents, durably.
pub fn make_directory(directory: &Path, owner: Option<FileOwner>) -> io::Result<()> {
    let directory = path::absolute(directory)?;
    let missing: Vec<&Path> = directory.ancestors().take_while(|path| !path.exists()).collect();
    for path in missing.into_iter().rev() {
        match DirBuilder::new().mode(0o700).create(path) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => continue,
            made => made?,
        }
        owner.map_or(Ok(()), |owner| give(path, owner))?;
        fs::File::open(path.join(".."))?.sync_all()?;
    }
    Ok(())
}

/// Gives away a directory and the files in it, as far as they belong to root.
pub fn hand_over(directory: &Path, owner: Option<FileOwner>) -> io::Result<()> {
    let Some(owner) = owner else { return Ok(()) };
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        // A second link could be one to a file elsewhere.
        let file = entry.metadata()?;
        if file.uid() == 0 && file.nlink() == 1 && !file.is_dir() {
            give(&entry.path(), owner)?;
        }
    }
    if fs::metadata(directory)?.uid() == 0 { give(&directory.join("."), owner) } else { Ok(()) }
}

fn give(path: &Path, FileOwner { user, group }: FileOwner) -> io::Result<()> {
    lchown(path, Some(user), Some(group))
        .map_err(|error| io::Error::new(error.kind(), format!("cannot give it to user {user}: {error}")))
}

/// The first user in `/etc/passwd` for whom this holds.
fn account(is_meant: impl Fn(&str, FileOwner) -> bool) -> Option<FileOwner> {
    wire::syntax::text::read("/etc/passwd".as_ref()).ok()?.lines().find_map(|line| {
        let [name, _, user, group, ..] = line.split(':').collect::<Vec<_>>()[..] else { return None };
        let owner = FileOwner { user: user.parse().ok()?, group: group.parse().ok()? };
        is_meant(name, owner).then_some(owner)
    })
}

/// In a user namespace, files of users from outside seem to belong to this one, who cannot own any.
fn overflow_user() -> u32 {
    let is_whole = fs::read_to_string("/proc/self/uid_map").map_or(true, |map| map.contains("4294967295"));
    if is_whole { 0 } else { 65_534 }
}
