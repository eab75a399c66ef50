//! Brings the members in a file up to date, and keeps what its owner has written.
//!
//! A file may differ from the member list because it is outdated, or because its owner spells a host in
//! another way or has corrected an address. So a comment records the list's addresses at the last update,
//! and an entry changes only when the list has changed it since.

use super::members::{MEMBER_KEYS, key_of};
use super::{Conf, Member};
use crate::stdio::output_file::sync_parent;
use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, fchown};
use std::path::Path;
use wire::{ListedNode, MemberList, Role, Seat};

const NOTE: &str = "# The member list had these addresses at the last update:";

impl Conf {
    /// The same cluster with the nodes of this list, at the addresses that this file should have for them.
    pub fn following(&self, list: &MemberList) -> Conf {
        let (written, mut merged) = (self.nodes(), list.clone());
        let listed = self.with_members(list).group(Role::Acceptor).members().to_vec();
        for node in &mut merged.nodes {
            if let Some(own) = written.iter().find(|own| own.id == node.id && self.keeps(own, node)) {
                (node.host, node.ports) = (own.host.clone(), own.ports);
            }
        }
        Conf { listed, ..self.with_members(&merged) }
    }

    fn keeps(&self, written: &ListedNode, node: &ListedNode) -> bool {
        let is_unchanged = match self.listed.iter().find(|noted| noted.id == node.id) {
            Some(noted) => (&noted.host, noted.port) == (&node.host, node.ports[0]),
            None if (node.since, node.moved) == (0, 0) && node.seat != Seat::Replaced => true,
            None => written.ports == node.ports && differ_by_domain(&written.host, &node.host),
        };
        // A node must never take the address of its successor.
        is_unchanged || self.node == Some(node.id)
    }

    /// Lets the file of this configuration [follow](Conf::following) the list. Its other lines stay as they
    /// are now. Returns whether that has changed the file.
    pub fn save_members(&self, list: &MemberList) -> io::Result<bool> {
        let present = Conf::load(&self.file()).map_err(io::Error::other)?;
        if present.agreed() != self.agreed() {
            return Err(io::Error::other("the file describes another cluster now"));
        }
        present.following(list).save_nodes()
    }

    /// Writes exactly the nodes of this configuration into its file. Returns whether that has changed the file.
    pub fn save_nodes(&self) -> io::Result<bool> {
        self.save_lines(&MEMBER_KEYS)
    }

    pub(super) fn save_lines(&self, keys: &[&str]) -> io::Result<bool> {
        let path = fs::canonicalize(self.file())?;
        let old = wire::syntax::text::read(&path)?;
        let (before, after) = (Conf::parse(&old, "").map_err(io::Error::other)?.text(), self.text());
        let is_changed = |line: &&str| keys.contains(&key_of(line)) && before.lines().all(|old| old != *line);
        let mut lines: Vec<String> =
            old.lines().filter(|line| !line.starts_with(NOTE)).map(Into::into).collect();
        for new in after.lines().filter(is_changed) {
            match lines.iter_mut().find(|line| key_of(line) == key_of(new)) {
                Some(line) => {
                    *line = line.find('#').map_or(new.into(), |at| format!("{new} {}", &line[at..]))
                }
                None => lines.push(new.into()),
            }
        }
        let text = format!("{}\n{}", lines.join("\n"), self.note());
        Conf::parse(&text, "").map_err(io::Error::other)?;
        // The file keeps its encoding and its line ends until a line changes.
        Ok(text != *old && replace_file(&path, &text)?)
    }

    /// The line that [`read_note`] reads, or nothing.
    pub(super) fn note(&self) -> String {
        let members: String = self.listed.iter().map(|member| format!(" {member}")).collect();
        if members.is_empty() { members } else { format!("{NOTE}{members}\n") }
    }
}

pub(super) fn read_note(text: &str) -> Vec<Member> {
    let note = text.lines().find_map(|line| line.strip_prefix(NOTE)).unwrap_or_default();
    note.split_whitespace().filter_map(|word| Member::read(word).ok()).collect()
}

/// Leaves the old file or the whole new one, with the old one's permissions and owner. Returns false if the
/// file has this text already, which needs no space on the disk.
pub(crate) fn replace_file(path: &Path, text: &str) -> io::Result<bool> {
    if fs::read_to_string(path).is_ok_and(|old| old == text) {
        return Ok(false);
    }
    let draft = path.with_extension(format!("{}.new", std::process::id()));
    let write = || {
        let mut file = fs::File::create(&draft)?;
        if let Ok(old) = fs::metadata(path) {
            file.set_permissions(old.permissions())?;
            // The systemd unit forbids this call, even where it would change nothing.
            if file.metadata().map(|new| (new.uid(), new.gid()))? != (old.uid(), old.gid()) {
                fchown(&file, Some(old.uid()), Some(old.gid()))?;
            }
        } else {
            crate::disk::ownership::inherit(&draft);
        }
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        fs::rename(&draft, path)?;
        sync_parent(path).map(|()| true)
    };
    write().inspect_err(|_| drop(fs::remove_file(&draft)))
}

/// As `db4` and `db4.prod` do.
fn differ_by_domain(one: &str, other: &str) -> bool {
    let extends =
        |long: &str, short| long.strip_prefix(short).is_some_and(|rest: &str| rest.starts_with('.'));
    extends(one, other) || extends(other, one)
}

#[cfg(test)]
mod tests {
    use super::*;
    use paxos_core::protocol::members::founder;

    const FILE: &str = "# ours\nclients unicast\nproposers unicast 1=alias:7001\n\
                        acceptors unicast 1=alias:7000 # rack 4\nlearners unicast\ncluster orders\nkeep   all\n";

    /// Each node has a host, and the version that has given it its id.
    fn list(nodes: &[(&str, u32)]) -> MemberList {
        let node = |(id, &(host, since)): (u16, &(&str, u32))| ListedNode {
            since,
            ..founder(id, host.into(), [7000, 7001])
        };
        MemberList { version: 9, nodes: (1..).zip(nodes).map(node).collect(), ..MemberList::default() }
    }

    fn hosts(conf: &Conf) -> Vec<String> {
        conf.nodes().into_iter().map(|node| node.host).collect()
    }

    #[test]
    fn a_file_keeps_its_spelling_and_its_corrections_until_the_list_changes_that_node() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("paxos.conf");
        fs::write(&path, FILE).unwrap();
        let first = Conf::load(&path).unwrap();
        let save = |nodes: &[(&str, u32)]| {
            first.save_members(&list(nodes)).unwrap();
            hosts(&Conf::load(&path).unwrap())
        };
        assert_eq!(save(&[("db1", 0), ("db2", 1)]), ["alias", "db2"]);
        assert!(!first.save_members(&list(&[("db1", 0), ("db2", 1)])).unwrap());
        let text = fs::read_to_string(&path).unwrap();
        assert!(
            ["# ours\n", " # rack 4\n", "keep   all\nfounders 1\n"].iter().all(|part| text.contains(part)),
            "{text}"
        );
        fs::write(&path, text.replacen("db2", "corrected", 2)).unwrap();
        assert_eq!(save(&[("db1", 0), ("db2", 1), ("db3", 3)]), ["alias", "corrected", "db3"]);
        assert_eq!(save(&[("moved", 0), ("db5", 6)]), ["moved", "db5"]);
        assert_eq!(Conf::load(&path).unwrap().layout(), first.layout());
    }

    #[test]
    fn a_file_that_was_never_updated_learns_of_a_replacement() {
        let first = Conf::parse(FILE, "").unwrap();
        assert_eq!(hosts(&first.following(&list(&[("db7", 4)]))), ["db7"]);
        assert_eq!(hosts(&first.following(&list(&[("alias.prod", 4)]))), ["alias"]);
    }
}
