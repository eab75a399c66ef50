//! The configuration that a migration hands to clients and learners.
//!
//! It is the file of the host that ran `paxos migrate`, and some settings differ from host to host.
//! A comment names those that the migration does not change, and each process keeps its own.

use crate::conf::{Conf, Diagnostics};
use paxos_core::protocol::safety::succession::SUCCESSOR_MAX;

const HOST_KEYS: [&str; 8] = ["interface", "buffer", "rate", "key", "data", "keep", "cache", "reserve"];
const LOCAL_NOTE: &str = "#local";

impl Conf {
    /// The text that tells the processes of the cluster `old` how to reach this one.
    pub fn successor_text(&self, old: &Conf) -> String {
        // A data directory has its own way to name the key file and itself.
        let key_file = |conf: &Conf| conf.key_file().and_then(|file| file.canonicalize().ok());
        let has_same_key = key_file(old).is_some_and(|file| Some(file) == key_file(self));
        let is_kept = |key: &str| old.node.is_some() && (key == "data" || key == "key" && has_same_key);
        let (text, old) = (self.text(), old.text());
        let unchanged: Vec<_> =
            HOST_KEYS.into_iter().filter(|key| is_kept(key) || line(&text, key) == line(&old, key)).collect();
        let noted = format!("{text}{LOCAL_NOTE} {}\n", unchanged.join(" "));
        if noted.len() <= SUCCESSOR_MAX { noted } else { text }
    }

    /// Merges such a text with the settings of this host. The process also keeps its interface if
    /// `has_interface` denies that this host has the new one.
    pub fn successor(&self, text: &str, has_interface: impl Fn(&Conf) -> bool) -> Result<Conf, Diagnostics> {
        let mut local: Vec<_> = line(text, LOCAL_NOTE).unwrap_or_default().split(' ').skip(1).collect();
        let merged = self.merge(text, &local)?;
        if !self.names_interface() || !merged.names_interface() || has_interface(&merged) {
            return Ok(merged);
        }
        local.push("interface");
        self.merge(text, &local)
    }

    fn merge(&self, text: &str, local: &[&str]) -> Result<Conf, Diagnostics> {
        let (own, is_local) = (self.text(), |line: &&str| local.contains(&key_of(line)));
        let lines: Vec<_> =
            text.lines().filter(|line| !is_local(line)).chain(own.lines().filter(is_local)).collect();
        let mut conf = Conf::parse(&lines.join("\n"), &self.path.to_string_lossy())?;
        conf.path.clone_from(&self.path);
        conf.origin.clone_from(&self.origin);
        Ok(Conf { node: self.node, key_base: self.key_base.clone(), ..conf })
    }
}

fn key_of(line: &str) -> &str {
    line.split_once(' ').map_or(line, |(key, _)| key)
}

fn line<'a>(text: &'a str, key: &str) -> Option<&'a str> {
    text.lines().find(|line| key_of(line) == key)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn conf(group: u8, more: &str) -> Conf {
        let roles = ["clients", "proposers", "acceptors", "learners"].into_iter().zip(5000..);
        let groups: String = roles.map(|(role, port)| format!("{role} 239.0.0.{group} {port}\n")).collect();
        Conf::parse(&(groups + more), "paxos.conf").unwrap()
    }

    #[test]
    fn a_host_keeps_the_settings_that_the_migration_leaves_alone() {
        let text =
            conf(2, "interface eno1\nkey /a\nmtu 9000").successor_text(&conf(1, "interface eno1\nkey /a"));
        let merged = conf(1, "interface eth0\nkey /b\nkeep all\nrate 5").successor(&text, |_| true).unwrap();
        assert_eq!(merged, conf(2, "interface eth0\nkey /b\nkeep all\nrate 5\nmtu 9000"));
    }

    #[test]
    fn a_migration_can_change_the_key_and_the_network() {
        let text = conf(2, "interface eth1\nkey new").successor_text(&conf(1, "interface eno1"));
        let merged = |exists| conf(1, "interface eth0").successor(&text, |_| exists).unwrap();
        assert_eq!(merged(true), conf(2, "interface eth1\nkey new"));
        assert_eq!(merged(false), conf(2, "interface eth0\nkey new"));
    }
}
