//! `paxos check`: prints a configuration, and checks whether this host can run a process with it.

use super::error::{CommandError, ExitStatus};
use super::{complain, load, print};
use crate::finding::Severity;
use paxos_engine::conf::Conf;
use paxos_engine::disk::files;
use paxos_engine::heap;
use paxos_engine::net::interface;
use paxos_roles::space;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use wire::{Keys, Role};

const KEEP_REMARK: &str =
    "# Without a `keep` line, a durable log also keeps every value that no saved state holds.\n";

/// Prints the configuration, then checks what it names on this host. Changes nothing.
pub fn run(path: &Path) -> Result<ExitCode, CommandError> {
    let conf = load(path)?;
    print(format!("{conf}{}", if conf.has_line("keep") { "" } else { KEEP_REMARK }).as_bytes())?;
    let place = conf.path.display();
    let mut problems = problems(&conf);
    for (severity, what) in shortages(&conf) {
        match severity {
            Severity::Problem => problems.push(what),
            Severity::Warning => complain(&format!("{place}: warning: {what}")),
        }
    }
    if interface::find(&conf.interface, conf.ip_version()).is_ok_and(|via| !via.loopback) {
        group_costs(&conf).iter().for_each(|what| complain(&format!("{place}: warning: {what}")));
    }
    if let Some((what, remedy)) = crate::cipher::slowness(&conf, crate::cipher::is_accelerated()) {
        complain(&format!("{place}: warning: {what}; {remedy}"));
    }
    if let Some(problem) = conf.key_problem().filter(|_| conf.data.is_some()) {
        complain(&format!("{place}: warning: {problem}"));
    }
    let problems: Vec<String> = problems.into_iter().map(|what| format!("{place}: {what}")).collect();
    if problems.is_empty() {
        return Ok(ExitCode::SUCCESS);
    }
    let sentence =
        format!("{}\n{place}: the file is well-formed, but does not fit this host", problems.join("\n"));
    Err(CommandError { status: ExitStatus::Failed, sentence })
}

fn problems(conf: &Conf) -> Vec<String> {
    let mut problems = paxos_engine::net::placement::problems(conf);
    if let Some(Err(error)) = conf.key_file().map(|path| Keys::load(&path)) {
        problems.push(format!("`key`: {error}"));
    }
    // Without `%i` all acceptors have one directory, and one line is enough.
    let mut directories = data_directories(conf);
    directories.dedup();
    let unusable = directories.iter().find_map(|path| Some((path, files::usable(path).err()?)));
    if let Some((path, error)) = unusable {
        problems.push(format!("`data`: {}: {error}", path.display()));
    }
    problems.extend(heap::unaffordable(conf.reserve).map(|what| format!("`reserve`: {what}")));
    problems
}

/// The acceptors' directories. A default one counts only if it exists, because this host may run no acceptor.
fn data_directories(conf: &Conf) -> Vec<PathBuf> {
    let all = conf.acceptor_ids.iter().filter_map(|id| conf.data_of(*id));
    all.filter(|directory| conf.has_line("data") || directory.exists()).collect()
}

/// Why the switches of a LAN would send a host more of these groups than it needs.
fn group_costs(conf: &Conf) -> Option<String> {
    let address = |role| conf.group(role).multicast().map(|group| group.ip());
    let addresses: Vec<IpAddr> = Role::GROUPS.into_iter().filter_map(address).collect();
    let is_shared = |one: &&IpAddr| addresses.iter().filter(|other| other == one).count() > 1;
    // Ethernet keeps only the last 23 bits, and 224.0.0.0/24 must be flooded (RFC 4541, 2.1.2).
    let is_flooded = |one: &&IpAddr| matches!(one, IpAddr::V4(ip) if ip.to_bits() & 0x007F_FF00 == 0);
    let has_values_for_clients =
        address(Role::Client).is_some_and(|own| Some(own) == address(Role::Acceptor));
    let shared = addresses.iter().find(is_shared).map(|address| {
        let example = if has_values_for_clients { ", and the host of a client gets every value" } else { "" };
        format!("several groups share {address}. A switch tells groups apart only by address, so a host in one gets the packets of all{example}")
    });
    let flooded = addresses.iter().find(is_flooded).map(|address| {
        format!("many switches send {address} to every port, because it has the Ethernet address of a control group")
    });
    let costs: Vec<String> = shared.into_iter().chain(flooded).collect();
    let prefix = if addresses.first()?.is_ipv4() { "239.255.0." } else { "ff15::70:" };
    (!costs.is_empty()).then(|| {
        format!(
            "{}. Give a new cluster four addresses, such as {prefix}1 to {prefix}4. A cluster with data changes \
             them with `paxos migrate`",
            costs.join(". Also, ")
        )
    })
}

/// What the acceptors of this host lack. They are those whose directories exist, or else the first.
fn shortages(conf: &Conf) -> Vec<(Severity, String)> {
    let all = data_directories(conf);
    if all.is_empty() && conf.data.is_some() {
        return Vec::new();
    }
    let here: Vec<_> = all.iter().filter(|directory| directory.exists()).collect();
    if here.is_empty() {
        return space::shortages(conf, all.first().map(AsRef::as_ref));
    }
    let mut found: Vec<_> =
        here.iter().flat_map(|directory| space::shortages(conf, Some(directory))).collect();
    found.sort();
    found.dedup();
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn costs(address: impl Fn(u8) -> String) -> Option<String> {
        let line = |(role, n): (Role, u8)| format!("{role}s {} 500{n}\n", address(n));
        let text: String = Role::GROUPS.into_iter().zip(1..).map(line).collect();
        group_costs(&Conf::parse(&(text + "interface eth0\n"), "paxos.conf").unwrap())
    }

    #[test]
    fn shared_and_flooded_addresses_are_explained_and_the_recommended_ones_cost_nothing() {
        let shipped = costs(|_| "239.0.0.1".into()).unwrap();
        assert!(
            shipped.contains("a client gets every value") && shipped.contains("to every port"),
            "{shipped}"
        );
        assert!(costs(|n| format!("239.128.0.{n}")).unwrap().starts_with("many switches send 239.128.0.1"));
        assert!(costs(|_| "ff15::1".into()).unwrap().contains("ff15::70:1 to ff15::70:4"));
        assert_eq!(costs(|n| format!("239.255.0.{n}")), None);
        assert_eq!(costs(|n| format!("ff15::70:{n}")), None);
    }
}
