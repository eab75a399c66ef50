//! The configuration of a node that is restored with nothing but a backup and a key.

use crate::commands::error::CommandError;
use crate::commands::recover::new_cluster::{alone, names, with_voters};
use clap::Args;
use paxos_admin::procedures::restore::VerifiedBackup;
use paxos_engine::conf::{Conf, description};
use paxos_engine::net::placement::is_here;
use std::path::{Path, PathBuf};
use wire::syntax::shell::quoted;
use wire::{Keys, MemberList, Role};

#[derive(Args, Debug)]
pub struct SettingsArgs {
    /// After a directory: the key file of the new cluster, because a backup holds no key
    #[arg(long, value_name = "FILE", conflicts_with = "file")]
    key: Option<PathBuf>,
    /// After a directory: the id of the node [default: the first that the backup lists on this host]
    #[arg(long, conflicts_with = "file")]
    id: Option<u16>,
    /// With --alone: the node's new HOST or HOST:PORT
    #[arg(long, requires = "alone", conflicts_with = "file")]
    host: Option<String>,
}

/// The configuration of the cluster from which the backup at `path` was taken, with its last voters.
pub fn former_cluster(backup: &VerifiedBackup, path: &Path) -> Result<Conf, CommandError> {
    let Some(origin) = backup.contents.origin.as_ref().filter(|origin| !origin.settings.is_empty()) else {
        return Err(CommandError::configuration(format!(
            "{}: an earlier release wrote this backup, so it holds no settings; run `paxos restore ID CONF FILE`",
            path.display()
        )));
    };
    let conf = Conf::parse(&origin.settings, &path.to_string_lossy());
    let conf = conf.map_err(|problems| CommandError::configuration(problems.to_string()))?;
    Ok(with_last_voters(conf, backup.log.sessions.members.as_ref()))
}

/// The same cluster with the voters of this list, or of the change that it has sealed.
pub fn with_last_voters(conf: Conf, list: Option<&MemberList>) -> Conf {
    match list {
        Some(list) => with_voters(&conf, None, &list.successor().unwrap_or_else(|| list.clone())),
        None => conf,
    }
}

/// Warns if the file lists other nodes than the [`former_cluster`]. An outdated file brings removed nodes back.
pub fn members_warning(former: &Conf, file: &Conf, data: &Path) -> Option<String> {
    let (recorded, listed) = (names(&former.nodes()), names(&file.nodes()));
    let (data, backup) = (quoted(data.display()), quoted(former.path.display()));
    let key = file.key_file().map_or_else(|| "FILE".into(), |key| quoted(key.display()));
    let key = if former.key.is_some() { format!(" --key {key}") } else { String::new() };
    (recorded != listed).then(|| {
        format!(
            "warning: the restored cluster has the nodes of {}, but the backup records others.\n\
             backup  {recorded}\n\
             file    {listed}\n\
             If the file is outdated, do not start the node. Move {data} aside, and run this command,\n\
             adding any --before, --until or --state that you gave:\n\n    \
             paxos restore {data} {backup}{key}",
            file.path.display()
        )
    })
}

impl SettingsArgs {
    /// Returns the id and the configuration of the node in `data`.
    pub fn apply(&self, mut conf: Conf, data: &Path, is_alone: bool) -> Result<(u16, Conf), CommandError> {
        let backup = conf.path.display().to_string();
        let refuse = |problem: &str| CommandError::configuration(format!("{backup}: {problem}"));
        match (&self.key, &conf.key) {
            (Some(key), Some(_)) => {
                Keys::load(key).map_err(|error| CommandError::configuration(error.to_string()))?;
                conf.use_key(key);
            }
            (None, Some(_)) => {
                return Err(refuse(
                    "the cluster had a key. Name its file with --key, or a new one from `paxos keygen`",
                ));
            }
            (Some(_), None) => return Err(refuse("the cluster had no key; leave out --key")),
            (None, None) => {}
        }
        let may_run = |id: &u16| self.host.is_some() || is_here(&conf, Role::Acceptor, *id).unwrap_or(false);
        let id = self.id.or_else(|| conf.acceptor_ids.iter().copied().find(may_run));
        let Some(id) = id.filter(|id| conf.is_acceptor(*id)) else {
            return Err(refuse(&format!(
                "the cluster had the nodes {}. Choose one with --id, or begin on another host with --alone --host HOST",
                names(&conf.nodes())
            )));
        };
        if is_alone {
            conf = alone(&conf, id, self.host.as_deref())?;
        } else if conf.member_problem().is_none() {
            // The other hosts may have no file, and `--join` gets its answer from a member list.
            conf = conf.with_members(&MemberList { nodes: conf.nodes(), ..MemberList::default() });
        }
        conf.path = data.join(description::FILE);
        Ok((id, conf))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_with_other_members_than_the_backup_gets_a_warning() {
        let conf = |node: &str, path: &str| {
            let servers = format!("proposers unicast {node}:7001\nacceptors unicast {node}:7000\n");
            Conf::parse(&format!("clients unicast\nlearners unicast\n{servers}"), path).unwrap()
        };
        let warn = |node| {
            members_warning(&conf("4=127.0.0.4", "archive"), &conf(node, "paxos.conf"), "data".as_ref())
        };
        assert_eq!(warn("4=127.0.0.4"), None);
        let warning = warn("1=127.0.0.1").unwrap();
        assert!(warning.contains("backup  4=127.0.0.4:7000\nfile    1=127.0.0.1:7000\n"), "{warning}");
        assert!(warning.ends_with("paxos restore data archive"), "{warning}");
    }
}
