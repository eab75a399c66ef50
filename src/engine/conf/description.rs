//! `cluster.conf`, with which a node's data directory describes itself.
//!
//! It is an ordinary configuration, and its comments hold what only a directory needs. So release 0.4,
//! which gave such a file to each node that joined, can still start from it.

use super::Conf;
use super::rewrite::replace_file;
use crate::disk::files::Segments;
use crate::disk::history;
use crate::stdio::output_file::parent;
use std::fs;
use std::io;
use std::path::{self, Path};
use wire::MemberList;

pub const FILE: &str = "cluster.conf";
/// How the first line begins. The id follows.
const HEAD: &str = "# The cluster gave this file to node ";
/// The directory of the original file follows. Its path may have spaces, which no setting can hold, and the
/// configurations of earlier and later clusters name their keys from there too.
const KEY_NOTE: &str = "# A relative `key` starts at ";

impl Conf {
    /// The id and the data directory of the node, if this configuration came from such a directory.
    pub fn home(&self) -> Option<(u16, &Path)> {
        Some((self.node?, parent(&self.path)))
    }

    /// Whether this configuration came from that data directory.
    pub fn is_from(&self, directory: &Path) -> bool {
        let own = self.node.and_then(|_| self.file().canonicalize().ok());
        own.is_some() && own == directory.join(FILE).canonicalize().ok()
    }

    /// Makes this configuration the description of a node's directory, with the nodes of `list` if there is
    /// one. `remark` has whole lines of comments.
    pub fn describe(
        &self,
        (id, directory): (u16, &Path),
        list: Option<&MemberList>,
        remark: &str,
    ) -> io::Result<()> {
        let path = directory.join(FILE);
        if fs::metadata(&path).is_ok_and(|file| file.len() > 0) && node_of(directory).is_none() {
            return Err(io::Error::other(format!(
                "no node has written the {FILE} there; give that file another name"
            )));
        }
        let own = Conf { node: Some(id), ..self.clone() };
        let mut conf = list.map(|list| own.following(list)).unwrap_or(own);
        let mut text = format!("{HEAD}{id}. The node keeps the members in it up to date.\n{remark}");
        if let Some(key) = self.key_file() {
            let base = path::absolute(self.key_directory().join("."))?;
            let key = path::absolute(key)?;
            let is_elsewhere = base != path::absolute(directory)?;
            let relative = key.strip_prefix(&base).ok();
            // A key within the directory moves with it.
            let forms = [relative.filter(|_| !is_elsewhere), Some(&*key), relative];
            conf.key = Some(forms.into_iter().flatten().find_map(as_word).unwrap_or("paxos.key").into());
            let base = base.to_str().filter(|base| is_elsewhere && !base.contains(['\n', '\r']));
            text.extend(base.map(|base| format!("{KEY_NOTE}{base}\n")));
        }
        replace_file(&path, &(text + &conf.text() + &conf.note())).map(drop)
    }

    /// Takes the key file that the operator names. A description remembers it, if it can.
    pub fn use_key(&mut self, file: &Path) {
        let file = path::absolute(file).unwrap_or_else(|_| file.into());
        if self.key_file().is_some_and(|present| present != file) {
            let name = file.file_name().and_then(|name| as_word(name.as_ref()));
            self.key =
                Some(as_word(&file).or(name).map_or_else(|| file.to_string_lossy().into(), Into::into));
            if as_word(&file).is_none() {
                self.key_base = file.parent().map(Into::into);
            } else if self.node.is_some() && file.exists() {
                let _ = self.save_lines(&["key"]); // the node runs without that
            }
        }
    }

    /// Reads the comments of a description. `is_named`: the user has named the directory, and not the file.
    pub(super) fn described_by(mut self, text: &str, is_named: bool) -> Conf {
        // Release 0.4 took the file for any other, and may have begun a log where such a file has its logs.
        let has_other_log = |id: &u16| {
            let data = self.data_of(*id).filter(|data| Segments::of(data).owner().is_some());
            data.is_some_and(|data| data.canonicalize().ok() != parent(&self.path).canonicalize().ok())
        };
        self.node = id_in(text).filter(|id| is_named || self.path.ends_with(FILE) && !has_other_log(id));
        self.key_base =
            self.node.and(text.lines().find_map(|line| line.strip_prefix(KEY_NOTE))).map(Into::into);
        self
    }
}

/// The node that this directory belongs to, if it has a description.
pub fn node_of(directory: &Path) -> Option<u16> {
    id_in(&wire::syntax::text::read(&directory.join(FILE)).ok()?)
}

/// What to do, if the description of a directory does not fit any of its logs.
pub fn damage(directory: &Path) -> Option<String> {
    let path = directory.join(FILE);
    let is_own = fs::read(&path).ok()?.iter().all(|byte| *byte == 0) || node_of(directory).is_some();
    let owners = Vec::from_iter(history::logs(directory).iter().filter_map(|log| Segments::of(log).owner()));
    // The file may be ready for a migration.
    let fits =
        |conf: Conf| conf.continues || owners.iter().any(|owner| owner.cluster == conf.layout().cluster);
    (is_own && !owners.is_empty() && !Conf::load(directory).is_ok_and(fits)).then(|| {
        format!(
            "{} does not describe the log beside it. If you have not edited it, it is damaged: delete it, and start \
             the node with the cluster's configuration file or with `--join`",
            path.display()
        )
    })
}

fn id_in(text: &str) -> Option<u16> {
    text.lines().find_map(|line| line.strip_prefix(HEAD))?.split('.').next()?.parse().ok()
}

/// `None`: no line of a configuration can hold this path.
fn as_word(path: &Path) -> Option<&str> {
    path.to_str()
        .filter(|text| !text.contains(|character: char| character.is_whitespace() || character == '#'))
}

#[cfg(test)]
mod tests {
    use super::*;
    use paxos_core::protocol::members::founder;

    const TEXT: &str = "clients unicast\nlearners unicast\nproposers unicast 1=db1:7001\n\
                        acceptors unicast 1=db1:7000\nkey keys/a\ndata data-%i\ncache 9MiB\n";

    #[test]
    fn a_directory_leads_to_its_node_its_key_and_itself_wherever_it_is_moved() {
        for prefix in ["plain", "with a space#"] {
            let top = tempfile::Builder::new().prefix(prefix).tempdir().unwrap();
            let [file, data, moved] = ["paxos.conf", "data-1", "moved"].map(|name| top.path().join(name));
            fs::write(&file, TEXT).unwrap();
            fs::create_dir(&data).unwrap();
            let first = Conf::load(&file).unwrap();
            let successor = wire::ListedNode { since: 3, ..founder(1, "db9".into(), [7000, 7001]) };
            let list = MemberList { nodes: vec![successor], ..MemberList::default() };
            first.describe((1, &data), Some(&list), "").unwrap();
            fs::rename(&data, &moved).unwrap();
            for conf in [&moved, &moved.join(FILE)].map(|path| Conf::load(path).unwrap()) {
                assert_eq!((conf.home(), conf.data_of(1)), (Some((1, &*moved)), Some(moved.clone())));
                assert_eq!(
                    (conf.key_file(), conf.layout(), conf.cache),
                    (first.key_file(), first.layout(), 9 << 20)
                );
                assert_eq!(conf.nodes(), first.nodes(), "the node stays where it runs");
            }
            let (mut rekeyed, key) = (first.clone(), top.path().join("other/b"));
            rekeyed.use_key(&key);
            assert!(rekeyed.key_file() == Some(key) && Conf::parse(&rekeyed.text(), "").is_ok());
            fs::copy(moved.join(FILE), &file).unwrap();
            assert_eq!(Conf::load(&file).unwrap().data_of(1), Some(data), "a copy is an ordinary file");
        }
    }

    #[test]
    fn a_description_that_is_cut_or_zeroed_is_damage() {
        let (data, conf) = (tempfile::tempdir().unwrap(), Conf::parse(TEXT, "").unwrap());
        let owner = paxos_core::journal::Owner { cluster: conf.layout().cluster, acceptor: 1 };
        crate::disk::storage::open(data.path(), owner, &mut Default::default()).unwrap();
        conf.describe((1, data.path()), None, "").unwrap();
        assert_eq!(damage(data.path()), None);
        let whole = fs::read_to_string(data.path().join(FILE)).unwrap();
        for text in ["", "\0\0\0", &whole[..whole.find("key ").unwrap()]] {
            fs::write(data.path().join(FILE), text).unwrap();
            assert!(damage(data.path()).is_some(), "{text:?}");
        }
    }

    #[test]
    fn a_file_of_the_user_is_never_overwritten() {
        let data = tempfile::tempdir().unwrap();
        fs::write(data.path().join(FILE), TEXT).unwrap();
        Conf::load(data.path()).unwrap().describe((1, data.path()), None, "").unwrap_err();
        assert_eq!(fs::read_to_string(data.path().join(FILE)).unwrap(), TEXT);
    }
}
