//! How a new node gets its configuration from the cluster, and keeps it for its next start.

use super::MemberError;
use crate::clock::{self, Clock};
use crate::conf::members::{JOINING_NOTE, read_host, replace_file};
use crate::conf::{BUFFER_DEFAULT, Conf, duration_text};
use crate::net::interface::{self, IpVersion};
use crate::net::key_file::KeyFile;
use crate::net::{placement, sockets};
use paxos_core::members::SettingsQuery;
use std::fs;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs, UdpSocket};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use wire::{Keys, MemberList, PACKET_MAX, Role};

/// The configuration in a node's data directory, and how its first line begins.
const FILE: &str = "cluster.conf";
const HEAD: &str = "# The cluster gave this file to node ";
/// In the file of a node that has asked for the id of a voter. Either that voter has lost its disk, or the
/// node was started before `paxos member replace`, and the file has the address of its predecessor.
const VOTER_NOTE: &str = "# This id had a vote then, so each start asks whether it has a new address.\n";
/// How long one address of the seed has to answer, and how often it is asked meanwhile.
const ATTEMPT: Duration = Duration::from_millis(500);
const REPEAT: Duration = Duration::from_millis(50);

/// What `paxos node --join` knows.
pub struct JoinRequest<'a> {
    /// `HOST`, `HOST:PORT`, or with multicast `GROUP:PORT@INTERFACE`.
    pub seed: &'a str,
    /// `None`: that of the node which the cluster expects on this host.
    pub id: Option<u16>,
    pub key: Option<&'a Path>,
    /// The data directory for an id.
    pub directory: &'a dyn Fn(u16) -> PathBuf,
    pub timeout: Duration,
}

/// What the cluster has said about this node.
struct Answer {
    id: u16,
    /// The configuration for this host.
    text: String,
    conf: Conf,
    is_joining: bool,
}

/// Returns the node's id and its configuration. Only the first start needs an answer from the cluster, so
/// later ones do not depend on the seed.
///
/// # Errors
/// See [`MemberError`].
pub fn join(request: &JoinRequest<'_>) -> Result<(u16, Conf), MemberError> {
    let key = request.key.map(std::path::absolute).transpose().map_err(MemberError::system)?;
    let named = request.id.filter(|id| stored_id(&(request.directory)(*id)) == Some(*id));
    let id = match named.or_else(|| only_stored_id(request)) {
        Some(id) => {
            refresh(request, id, key.as_deref())?;
            id
        }
        None => {
            let answer = fetch(request, key.as_deref())?;
            store(&(request.directory)(answer.id), &answer)?;
            answer.id
        }
    };
    let path = (request.directory)(id).join(FILE);
    let mut conf = Conf::load(&path).map_err(|problems| MemberError::Configuration(problems.to_string()))?;
    if let Some(key) = key.filter(|_| conf.key.is_some()) {
        conf.key = Some(key.to_string_lossy().into());
    }
    Ok((id, conf))
}

fn stored_id(directory: &Path) -> Option<u16> {
    let text = fs::read_to_string(directory.join(FILE)).ok()?;
    text.strip_prefix(HEAD)?.split('.').next()?.parse().ok()
}

/// Without an id: that of the only node that has joined with these directories before.
fn only_stored_id(request: &JoinRequest<'_>) -> Option<u16> {
    let any = std::path::absolute((request.directory)(0)).ok().filter(|_| request.id.is_none())?;
    let beside = fs::read_dir(any.parent()?).ok()?.flatten().filter_map(|entry| stored_id(&entry.path()));
    let mut ids: Vec<u16> = beside.filter(|id| stored_id(&(request.directory)(*id)) == Some(*id)).collect();
    ids.dedup();
    if let [id] = ids[..] { Some(id) } else { None }
}

/// Updates the members in a file with [`VOTER_NOTE`], if the cluster now waits for a new node with this id.
/// Without such an answer the file stays as it is.
fn refresh(request: &JoinRequest<'_>, id: u16, key: Option<&Path>) -> Result<(), MemberError> {
    let path = (request.directory)(id).join(FILE);
    if fs::read_to_string(&path).is_ok_and(|text| text.contains(VOTER_NOTE))
        && let Ok(stored) = Conf::load(&path)
        && let Ok(answer) = fetch(&JoinRequest { id: Some(id), timeout: ATTEMPT, ..*request }, key)
        && answer.is_joining
        && answer.conf.layout().cluster == stored.layout().cluster
    {
        let saved = stored.save_members(&MemberList { nodes: answer.conf.nodes(), ..MemberList::default() });
        saved.map_err(|error| MemberError::System(format!("{}: {error}", path.display())))?;
    }
    Ok(())
}

/// Asks until the cluster lists a node for this host.
fn fetch(request: &JoinRequest<'_>, key: Option<&Path>) -> Result<Answer, MemberError> {
    let configuration = |problem: String| MemberError::Configuration(problem);
    let opened = key.map(|path| KeyFile::open(path.into(), false)).transpose();
    let keys = opened.map_err(|error| configuration(error.to_string()))?.map(|(_, keys)| keys);
    let (seed, interface) = request.seed.split_once('@').map_or((request.seed, None), |(a, b)| (a, Some(b)));
    let (host, _) = read_host(seed).or_else(|problem| group(seed).ok_or(problem)).map_err(configuration)?;
    let mut problem = format!(
        "{seed} does not answer. Check that a node runs there, that `paxos member add` has run, that the firewall \
         lets UDP through, and that --key names the cluster's key"
    );
    log::info!(target: "paxos", "asking {seed} for the configuration of the cluster");
    let begun = Instant::now();
    while begun.elapsed() < request.timeout {
        let addresses = (&*host.host, host.port).to_socket_addrs();
        let addresses = addresses.map_err(|error| problem = format!("{seed}: {error}"));
        for to in addresses.into_iter().flatten() {
            let Some(told) = ask(to, interface, keys.clone())? else { continue };
            let text = local_text(&told, key, interface);
            let conf = Conf::parse(&text, seed).map_err(|problems| configuration(problems.to_string()))?;
            match own_id(&conf, &told, request.id) {
                Ok(id) => return Ok(Answer { id, text, conf, is_joining: joining(&told).contains(&id) }),
                Err(reason) => problem = reason,
            }
        }
        std::thread::sleep(REPEAT);
    }
    Err(MemberError::Timeout(format!("cannot join within {}: {problem}", duration_text(request.timeout))))
}

/// The address of a multicast group, in the form of a host.
fn group(seed: &str) -> Option<(crate::conf::Member, bool)> {
    let group = seed.parse::<SocketAddr>().ok().filter(|group| group.ip().is_multicast())?;
    Some((crate::conf::Member { id: 0, host: group.ip().to_string(), port: group.port() }, true))
}

/// `None`: no answer came.
fn ask(to: SocketAddr, interface: Option<&str>, keys: Option<Keys>) -> Result<Option<String>, MemberError> {
    let socket = if to.ip().is_multicast() {
        let selector =
            crate::conf::interface(interface.unwrap_or("loopback")).map_err(MemberError::Configuration)?;
        let via = interface::find(&selector, IpVersion::of(to.ip())).map_err(MemberError::system)?;
        sockets::unicast(&via, 1, BUFFER_DEFAULT).map_err(MemberError::system)?
    } else {
        let any = if to.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        let socket = UdpSocket::bind(SocketAddr::new(any, 0)).map_err(MemberError::system)?;
        if socket.connect(to).is_err() {
            return Ok(None); // the network may not be up yet
        }
        socket
    };
    let ready = socket.set_nonblocking(false).and_then(|()| socket.set_read_timeout(Some(REPEAT)));
    let address = ready.and_then(|()| socket.local_addr()).map_err(MemberError::system)?;
    let mut query = SettingsQuery::new(clock::incarnation(), clock::random(), (address, to), keys);
    let (clock, mut bytes) = (Clock::start(), vec![0; PACKET_MAX]);
    while clock.now() < clock::nanos(ATTEMPT) {
        // Errors are lost packets.
        query.send(clock.now(), |to, packet| _ = socket.send_to(packet, to));
        match socket.recv_from(&mut bytes) {
            Ok((length, from)) => match query.receive(from, &mut bytes[..length]) {
                Some(text) => return Ok(Some(text)),
                None => continue,
            },
            Err(_) => std::thread::sleep(REPEAT / 10),
        }
    }
    Ok(None)
}

/// The shared settings, with this host's key file and interface.
fn local_text(told: &str, key: Option<&Path>, interface: Option<&str>) -> String {
    let own_key = key.and_then(Path::to_str).filter(|path| !path.contains([' ', '\t', '#']));
    let line = |line: &str| match own_key {
        Some(path) if line.starts_with("key ") => format!("key {path}\n"),
        _ => format!("{line}\n"),
    };
    let shared = told.lines().filter(|line| !line.starts_with(JOINING_NOTE)).map(line);
    shared.chain(interface.map(|name| format!("interface {name}\n"))).collect()
}

/// The node that this host is to run. An error says why the cluster lists none.
fn own_id(conf: &Conf, told: &str, wanted: Option<u16>) -> Result<u16, String> {
    let is_here = |id: &u16| placement::is_here(conf, Role::Acceptor, *id).unwrap_or(false);
    if let Some(id) = wanted {
        // A name may stand for an address that is translated on the way here.
        let is_named = conf.members().any(|(_, member)| member.id == id && member.ip().is_none());
        return match conf.is_acceptor(id) {
            true if is_named || is_here(&id) => Ok(id),
            true => {
                Err(format!("the cluster has node {id} on another host; run `paxos member replace` first"))
            }
            false => Err(format!("the cluster has no node {id}; run `paxos member add` first")),
        };
    }
    let mut ids: Vec<u16> = joining(told).into_iter().filter(is_here).collect();
    // A voter that has lost its disk. With multicast nothing tells where that one runs.
    if ids.is_empty() && conf.group(Role::Acceptor).multicast().is_none() {
        ids = conf.acceptor_ids.iter().copied().filter(is_here).collect();
    }
    match ids[..] {
        [id] => Ok(id),
        [] => Err("the cluster expects no node on this host; run `paxos member add` first".into()),
        _ => Err("several nodes may run on this host; name the id, as in `paxos node ID --join HOST`".into()),
    }
}

/// The ids of the nodes that have no vote yet.
fn joining(told: &str) -> Vec<u16> {
    let note = told.lines().find_map(|line| line.strip_prefix(JOINING_NOTE)).unwrap_or_default();
    note.split_whitespace().filter_map(|id| id.parse().ok()).collect()
}

fn store(directory: &Path, Answer { id, text, is_joining, .. }: &Answer) -> Result<(), MemberError> {
    if let Some(other) = stored_id(directory) {
        let path = directory.display();
        return Err(MemberError::Configuration(format!(
            "{path} belongs to node {other}; choose another directory"
        )));
    }
    let note = if *is_joining { "" } else { VOTER_NOTE };
    let text = format!("{HEAD}{id}. Settings of this host, such as `cache`, may follow.\n{note}{text}");
    let made = fs::DirBuilder::new().recursive(true).mode(0o700).create(directory);
    let stored = made.and_then(|()| replace_file(&directory.join(FILE), &text));
    stored.map_err(|error| MemberError::System(format!("{}: {error}", directory.display())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use wire::{Body, Layout, Packet, ProcessId, Stamp};

    /// Joins as node 2. The seed lists that node at this port, or without one does not answer.
    fn join_with(directory: &Path, port: Option<u16>, joining: &str) -> Conf {
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        socket.set_read_timeout(Some(REPEAT)).unwrap();
        let seed = socket.local_addr().unwrap().to_string();
        let node = || {
            let (directory, timeout) = (&|_: u16| directory.to_path_buf(), Duration::from_secs(60));
            join(&JoinRequest { seed: &seed, id: Some(2), key: None, directory, timeout }).unwrap().1
        };
        let Some(port) = port else { return node() };
        let text = format!(
            "clients unicast\nlearners unicast\ncluster orders\nfounders 1\n\
             acceptors unicast 1=127.0.0.1:7000 2=127.0.0.1:{port}\n\
             proposers unicast 1=127.0.0.1:7001 2=127.0.0.1:{}\n{JOINING_NOTE}{joining}\n",
            port + 1
        );
        let layout = Layout { packet: 1472, cluster: 0, trailer: 0 };
        let me = ProcessId { role: Role::Acceptor, id: 1, incarnation: 1 };
        std::thread::scope(|scope| {
            let (node, mut question, mut answer) = (scope.spawn(node), vec![0; PACKET_MAX], [0; 1472]);
            while !node.is_finished() {
                let Ok((length, from)) = socket.recv_from(&mut question) else { continue };
                if let Body::Settings(body, _) = Packet::parse(&question[..length]).unwrap().body {
                    let tail = [text.as_bytes()];
                    let length = wire::encode(&mut answer, layout, me, Stamp::default(), body, &tail);
                    socket.send_to(&answer[..length], from).unwrap();
                }
            }
            node.join().unwrap()
        })
    }

    #[test]
    fn a_node_that_was_started_before_the_replacement_gets_its_new_address() {
        let directory = std::env::temp_dir().join(format!("paxos-join-{}", std::process::id()));
        let port = |conf: &Conf| conf.nodes()[1].ports[0];
        assert_eq!(port(&join_with(&directory, Some(7002), "")), 7002);
        let path = directory.join(FILE);
        fs::write(&path, fs::read_to_string(&path).unwrap() + "keep all\n").unwrap();
        assert_eq!(port(&join_with(&directory, None, "")), 7002, "it does not depend on the seed");
        assert_eq!(port(&join_with(&directory, Some(7004), "")), 7002, "that is a successor which votes");
        let conf = join_with(&directory, Some(7004), " 2");
        fs::remove_dir_all(&directory).unwrap();
        assert_eq!((port(&conf), conf.keep), (7004, u64::MAX));
    }
}
