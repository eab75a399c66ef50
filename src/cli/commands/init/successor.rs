//! `paxos init --continues`: the configuration that a running cluster grows or shrinks into.

use super::{HEAD, build, create};
use crate::commands::error::CommandError;
use crate::commands::load;
use paxos_broadcast::Config;
use paxos_engine::conf::{Conf, Member, duration_text};
use std::io::ErrorKind;
use std::path::Path;
use wire::Role;
use wire::syntax::shell::quoted;

const NEW_FILE: &str = "paxos-new.conf";

/// Writes the file beside the old one, so that relative paths stay valid. Returns what to do next.
pub fn write(old_path: &Path, name: &str, hosts: &[String]) -> Result<String, CommandError> {
    let old = load(old_path)?;
    let new = successor(&old, name, hosts)?;
    let path = old.home().map_or(old_path, |(_, home)| home).with_file_name(NEW_FILE);
    create(&path, &format!("{HEAD}{new}")).map_err(|error| match error.kind() {
        ErrorKind::AlreadyExists => {
            format!("{} exists, and a cluster may need it; rename it", path.display())
        }
        _ => format!("{}: {error}", path.display()),
    })?;
    Ok(next_steps(&old, new.conf(), &path))
}

fn successor(old: &Conf, name: &str, hosts: &[String]) -> Result<Config, CommandError> {
    if old.cluster.as_deref() == Some(name) {
        return Err(CommandError::configuration(format!(
            "the old cluster is called {name}; choose a new name"
        )));
    }
    // Ports only rise, because a node may still serve clusters before the old one.
    let group_ports = old.groups.iter().filter_map(|group| Some(group.multicast()?.port()));
    let mut highest = old.members().map(|(_, member)| member.port).chain(group_ports).max().unwrap_or(0);
    let mut builder = Config::builder();
    // A node holds the ports of the old multicast groups, which the usual ones may equal.
    for (key, role) in [("clients", Role::Client), ("learners", Role::Learner)] {
        if old.group(role).multicast().is_some() {
            highest = highest.saturating_add(1);
            builder = builder.set(key, format!("unicast {highest}"));
        }
    }
    builder = builder.first_port(highest.saturating_add(1));
    let numbered =
        build((1..).zip(hosts).fold(builder.clone(), |builder, (id, host)| builder.node(id, host)))?;
    let places = numbered.conf().group(Role::Acceptor).members();
    for (id, place) in ids(old, places).into_iter().zip(places) {
        let address = place.to_string();
        let address = address.split_once('=').map_or("", |(_, address)| address);
        let is_taken =
            |used: &Member| used.host == place.host && (place.port..=place.port + 1).contains(&used.port);
        if old.members().any(|(_, used)| is_taken(used)) {
            let sentence =
                format!("the old cluster uses {address} or the next port; name another port, or none");
            return Err(CommandError::configuration(sentence));
        }
        builder = builder.node(id, address);
    }
    for (key, value) in old.text().lines().filter_map(|line| line.split_once(' ')) {
        let is_new = matches!(key, "proposers" | "acceptors" | "founders")
            || matches!(key, "clients" | "learners") && !value.starts_with("unicast");
        if !is_new {
            builder = builder.set(key, value);
        }
    }
    builder =
        builder.set("heartbeat", duration_text(old.heartbeat)).set("suspect", duration_text(old.suspect));
    build(builder.cluster(name).set("continues", "yes"))
}

/// A host keeps its id. A new host gets a new one, because a running node joins whatever lists its id.
/// If the old file does not say where its nodes are, they are the first hosts.
fn ids(old: &Conf, places: &[Member]) -> Vec<u16> {
    let is_anywhere =
        |member: &Member| member.host == "localhost" || member.ip().is_some_and(|ip| ip.is_loopback());
    let mut listed: Vec<&Member> = old.group(Role::Acceptor).members().iter().collect();
    let kept: Vec<Option<u16>> = if listed.iter().all(|member| is_anywhere(member)) {
        (0..places.len()).map(|at| old.acceptor_ids.get(at).copied()).collect()
    } else {
        let take = |place: &Member| {
            let at = listed.iter().position(|member| member.host == place.host)?;
            Some(listed.remove(at).id)
        };
        places.iter().map(take).collect()
    };
    let highest = old.acceptor_ids.last().copied().unwrap_or(0);
    let mut fresh = (highest..u16::MAX).chain(1..highest).filter(|id| !old.is_acceptor(*id));
    kept.into_iter().map(|id| id.or_else(|| fresh.next()).expect("a cluster has few ids")).collect()
}

fn next_steps(old: &Conf, new: &Conf, path: &Path) -> String {
    let (old_path, path) = (quoted(old.path.display()), quoted(path.display()));
    let line = |Member { id, host, .. }: &Member| match old.is_acceptor(*id) {
        true => format!("    # node {id} on {host} keeps running, and joins by itself\n"),
        false => format!("    paxos node {id} {path}    # on {host}\n"),
    };
    let starts: String = new.group(Role::Acceptor).members().iter().map(line).collect();
    let files = if new.key.is_some() { "it and the key" } else { "it" };
    // A node updates the description in its directory by itself.
    let replaced =
        if old.home().is_some() { "the old configuration file".into() } else { old_path.to_string() };
    format!(
        "Wrote {path}. Copy {files} to every host, and let in the UDP ports that it lists, and TCP to the\n\
         learners' port. Then:\n\n\
         {starts}    paxos migrate {old_path} {path}\n\n\
         When that has succeeded, replace {replaced} with {path} on every host. Keep the old file\n\
         for learners that need the earlier values.\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn next(old: &str, hosts: &str) -> Result<String, String> {
        let old = Conf::parse(&format!("clients unicast\nlearners unicast\n{old}"), "old").unwrap();
        let hosts: Vec<String> = hosts.split(' ').map(Into::into).collect();
        successor(&old, "new", &hosts).map(|new| new.to_string()).map_err(|error| error.sentence)
    }

    #[test]
    fn hosts_keep_their_ids_and_settings_and_get_new_ports() {
        let old = "acceptors unicast 0=a:7000 4=b:7000\nproposers unicast 0=a:7001\nkey k\nheartbeat 1s";
        let new = next(old, "c B d").unwrap();
        for line in
            ["unicast 4=b:7002 5=c:7002 6=d:7002", "key k", "suspect 5s", "continues yes", "cluster new"]
        {
            assert!(new.contains(&format!("{line}\n")), "{new}");
        }
        assert!(next(old, "a:6999").unwrap_err().contains("the old cluster uses a:6999"));
        assert!(next(&format!("{old}\ncluster new"), "a").unwrap_err().contains("choose a new name"));
        assert!(next(&format!("{old}\ndata /data"), "a a").unwrap_err().contains("cannot share"));
    }

    #[test]
    fn nodes_without_an_address_are_the_first_hosts() {
        let alone = "acceptors unicast 1=127.0.0.1:7000\nproposers unicast 1=127.0.0.1:7001";
        assert!(next(alone, "a b c").unwrap().contains("1=a:7002 2=b:7002 3=c:7002\n"));
        let multicast = "acceptors 239.0.0.1 7000 3 8\nproposers 239.0.0.1 6000";
        assert!(next(multicast, "a b c").unwrap().contains("3=a:7001 8=b:7001 9=c:7001\n"));
    }
}
