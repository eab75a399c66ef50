//! The two ways to name a node on the command line: `DIR`, or `ID CONF`.

use super::{CommandError, load};
use clap::error::ErrorKind;
use paxos_engine::conf::Conf;
use paxos_roles::load_for;
use std::path::Path;

/// Returns the node's id and its configuration.
pub fn load_node(first: &Path, conf: Option<&Path>) -> Result<(u16, Conf), CommandError> {
    match conf {
        Some(conf) => {
            let id = demand_id(first);
            Ok((id, load_for(conf, Some(id))?))
        }
        None if first.exists() => {
            let conf = load(first)?;
            let Some((id, _)) = conf.home() else {
                refuse_usage("a configuration file needs the node's id before it")
            };
            Ok((id, conf))
        }
        None if read_id(first).is_some() => refuse_usage("the id needs a configuration file <CONF> after it"),
        None => Err(CommandError::configuration(format!(
            "{}: there is no such directory. Check that its volume is mounted. If the node has lost its disk, start it \
             with `paxos node ID CONF` or with --join",
            first.display()
        ))),
    }
}

pub fn read_id(word: &Path) -> Option<u16> {
    word.to_str()?.parse().ok()
}

pub fn demand_id(word: &Path) -> u16 {
    let refuse = || {
        refuse_usage(&format!("invalid value '{}' for <ID>: write a number from 0 to 65535", word.display()))
    };
    read_id(word).unwrap_or_else(refuse)
}

/// Exits as for any other wrong command line.
pub fn refuse_usage(problem: &str) -> ! {
    clap::Error::raw(ErrorKind::InvalidValue, format!("{problem}\n\nFor more information, try '--help'.\n"))
        .exit()
}
