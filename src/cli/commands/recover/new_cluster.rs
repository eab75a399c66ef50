//! The nodes of a cluster after `paxos recover` or `paxos restore`, and how to start them.

use super::stopped::StoppedAcceptor;
use crate::commands::error::CommandError;
use paxos_engine::conf::package::Package;
use paxos_engine::conf::{Conf, description};
use paxos_engine::members::{self, MemberOutcome, address};
use paxos_engine::net::lookup::Lookup;
use paxos_engine::net::placement::Placement;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use wire::syntax::shell::quoted;
use wire::{ListedNode, MemberList, Role};

/// The same cluster with only this node. `host` is its new `HOST` or `HOST:PORT`.
pub fn alone(conf: &Conf, id: u16, host: Option<&str>) -> Result<Conf, CommandError> {
    let mut nodes = conf.nodes();
    nodes.retain(|node| node.id == id);
    if let Some((host, node)) = host.zip(nodes.first_mut()) {
        // No other node is left that the host would have to reach.
        let site =
            conf.with_members(&MemberList::default()).site(host).map_err(CommandError::configuration)?;
        (node.host, node.ports) = (site.host, site.ports.unwrap_or(node.ports));
    }
    let single = conf.with_members(&MemberList { nodes, ..MemberList::default() });
    if !single.is_acceptor(id) || single.members().any(|(_, member)| member.port == 0) {
        let path = conf.path.display();
        return Err(CommandError::configuration(format!(
            "{path}: {id} cannot run alone, because it is not listed as both an acceptor and a proposer"
        )));
    }
    Ok(single)
}

/// The same cluster with this node and the voters of a list. The others may never have run.
pub fn with_voters(conf: &Conf, id: Option<u16>, list: &MemberList) -> Conf {
    let mut list = list.clone();
    list.nodes.retain(|node| node.seat.votes() || Some(node.id) == id);
    conf.following(&list)
}

/// Finds the acceptors of these nodes. A name that does not resolve within a moment has no address.
pub fn locator(conf: &Conf, nodes: &[ListedNode]) -> impl Fn(&ListedNode) -> Option<SocketAddr> + use<> {
    let nodes = nodes.iter().filter(|node| !node.host.is_empty()).cloned().collect();
    let conf = conf.with_members(&MemberList { nodes, ..MemberList::default() });
    let lookup = Lookup::start(&conf, Duration::from_secs(3)).ok();
    let placed = lookup.and_then(|lookup| Placement::find(&conf, &lookup, (Role::Observer, 0)).ok());
    move |node| {
        let at = conf.members().position(|(role, member)| (role, member.id) == (Role::Acceptor, node.id))?;
        match node.host.parse::<IpAddr>() {
            Ok(ip) => Some((ip, node.ports[0]).into()),
            Err(_) => placed.as_ref()?.members[at].first().copied(),
        }
    }
}

/// `1=db1:7000 2=db2:7000`. With multicast a host is only a label, and is left out.
pub fn names(nodes: &[ListedNode]) -> String {
    let name = |node: &ListedNode| match node.ports[0] {
        0 => node.id.to_string(),
        _ => format!("{}={}", node.id, address(node)),
    };
    nodes.iter().map(name).collect::<Vec<_>>().join(" ")
}

/// How to start the cluster whose log this acceptor holds.
pub fn next_steps(acceptor: &StoppedAcceptor<'_>, log_id: u32) -> String {
    let (conf, id, data) = (acceptor.conf, acceptor.id, quoted(acceptor.data.display()));
    let start = format!(
        "Now start node {id}, which begins log {log_id:08x}:\n\n    paxos node {data}\n\n\
         With systemd, run `systemctl start paxos-node@{id}` instead. If your program embeds the node, or the\n\
         roles run separately, start those as usual.\n{}",
        unit_steps(acceptor).unwrap_or_default()
    );
    let (own, others): (Vec<_>, Vec<_>) = conf.nodes().into_iter().partition(|node| node.id == id);
    if others.is_empty() {
        return format!(
            "{start}The node serves alone. Never start a former node with its old directory. Add each further node with:\n\n    \
             paxos member add {data} HOST\n"
        );
    }
    let list = MemberList { nodes: own, ..MemberList::default() };
    let seed = members::seed(conf, &MemberOutcome::of(&list));
    let key = if conf.key.is_some() { " --key FILE" } else { "" };
    let join = match conf.founders[..] {
        [] => String::new(),
        _ => format!("A host without the configuration runs `paxos node ID --join {}{key}`.\n", quoted(seed)),
    };
    format!(
        "{start}It waits for a majority, so start the other nodes with empty data directories: {}\n\
         Do not repeat this command for them. If they have old directories, move those aside and keep them,\n\
         because a folder `replica` may hold the last copy of a state. Empty replicas fetch the state.\n\
         {join}If those hosts are gone, stop node {id} and run:\n\n    paxos recover {data} --alone --yes\n",
        names(&others)
    )
}

/// What the package's units need to find this node. Returns `None` on a host without the package.
fn unit_steps(acceptor: &StoppedAcceptor<'_>) -> Option<String> {
    let (package, id, data) = (Package::installed(), acceptor.id, acceptor.data.canonicalize().ok()?);
    let (file, mut text) = (Conf::load(&package.file()).ok()?, String::new());
    let is_outdated = !package.is_unused_sample(&file)
        && (file.agreed() != acceptor.conf.agreed()
            || acceptor.conf.nodes().iter().all(|node| !file.nodes().contains(node)));
    let found = package.declared_directory(id).or_else(|| package.resolve(&file, Some(id)).ok()?);
    let found = found.or_else(|| file.data_of(id).filter(|_| !is_outdated));
    if found.and_then(|found| found.canonicalize().ok()).as_ref() != Some(&data) {
        text += &format!(
            "The unit first needs this line in {}:\n\n    CLUSTER={}\n\n",
            package.environment_file(id).display(),
            data.display()
        );
    }
    if is_outdated {
        text += &format!(
            "The other units read {}, which does not lead to this node.\nIf they shall use it, replace that file with a copy of {}.\n\n",
            file.path.display(),
            data.join(description::FILE).display()
        );
    }
    Some(text)
}
