//! How a new node gets its configuration from the cluster, and keeps it for its next start.

use super::MemberError;
use crate::clock::{self, Clock};
use crate::conf::description::{FILE, node_of};
use crate::conf::members::{JOINING_NOTE, read_host};
use crate::conf::{BUFFER_DEFAULT, Conf, duration_text};
use crate::disk::markers;
use crate::disk::volume::DataVolume;
use crate::logging as log;
use crate::net::interface::{self, IpVersion};
use crate::net::key_file::KeyFile;
use crate::net::{placement, sockets};
use paxos_core::settings_query::SettingsQuery;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs, UdpSocket};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{fs, io};
use wire::{Keys, MemberList, PACKET_MAX, Role};

/// In the file of a node that has asked for the id of a voter. Either that voter has lost its disk, or the
/// node was started before `paxos member replace`, and the file has the address of its predecessor.
const VOTER_NOTE: &str = "# This id had a vote then, so each start asks whether it has a new address.\n";
/// How long one address of the seed has to answer, and how often it is asked meanwhile.
const ATTEMPT: Duration = Duration::from_millis(500);
const REPEAT: Duration = Duration::from_millis(50);

/// What `paxos node --join` knows.
pub struct JoinRequest<'a> {
    /// `HOST` or `HOST:PORT`, several of them with commas, or with multicast `GROUP:PORT@INTERFACE`.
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
    let named = request.id.filter(|id| node_of(&(request.directory)(*id)) == Some(*id));
    let id = match named.or_else(|| only_stored_id(request)) {
        Some(id) => {
            refresh(request, id, key.as_deref())?;
            id
        }
        None => {
            let answer = fetch(request, key.as_deref())?;
            let id = answer.id;
            store(&(request.directory)(id), answer, key.as_deref())?;
            id
        }
    };
    let directory = (request.directory)(id);
    let mut conf =
        Conf::load(&directory).map_err(|problems| MemberError::Configuration(problems.to_string()))?;
    // A migration may have brought another key than the command line still names.
    let has_later_key =
        markers::successor(&directory).is_some() && conf.key_file().is_some_and(|file| file.exists());
    if let Some(key) = key.filter(|_| !has_later_key) {
        conf.use_key(&key);
    }
    Ok((id, conf))
}

/// Without an id: that of the only node that has joined with these directories before.
fn only_stored_id(request: &JoinRequest<'_>) -> Option<u16> {
    let any = std::path::absolute((request.directory)(0)).ok().filter(|_| request.id.is_none())?;
    let beside = fs::read_dir(any.parent()?).ok()?.flatten().filter_map(|entry| node_of(&entry.path()));
    let mut ids: Vec<u16> = beside.filter(|id| node_of(&(request.directory)(*id)) == Some(*id)).collect();
    ids.dedup();
    if let [id] = ids[..] { Some(id) } else { None }
}

/// Updates the members in a file with [`VOTER_NOTE`], if the cluster now waits for a new node with this id.
/// Without such an answer the file stays as it is.
fn refresh(request: &JoinRequest<'_>, id: u16, key: Option<&Path>) -> Result<(), MemberError> {
    let path = (request.directory)(id).join(FILE);
    if wire::syntax::text::read(&path).is_ok_and(|text| text.contains(VOTER_NOTE))
        && let Ok(stored) = Conf::load(&path)
        && let Ok(answer) = fetch(&JoinRequest { id: Some(id), timeout: ATTEMPT, ..*request }, key)
        && answer.is_joining
        && answer.conf.layout().cluster == stored.layout().cluster
    {
        let saved = stored
            .with_members(&MemberList { nodes: answer.conf.nodes(), ..MemberList::default() })
            .save_nodes();
        saved.map_err(|error| MemberError::System(format!("{}: {error}", path.display())))?;
    }
    Ok(())
}

/// Asks until the cluster lists a node for this host.
fn fetch(request: &JoinRequest<'_>, key: Option<&Path>) -> Result<Answer, MemberError> {
    let configuration = |problem: String| MemberError::Configuration(problem);
    let opened = key.map(|path| KeyFile::open(path.into(), false)).transpose();
    let keys = opened.map_err(|error| configuration(error.to_string()))?.map(|(_, keys)| keys);
    let (seeds, interface) = request.seed.split_once('@').map_or((request.seed, None), |(a, b)| (a, Some(b)));
    let read =
        |seed| read_host(seed).or_else(|problem| group(seed).ok_or(problem)).map(|(host, _)| (seed, host));
    let hosts: Vec<_> = seeds.split(',').map(read).collect::<Result<_, _>>().map_err(configuration)?;
    log::info!(target: "paxos", "asking {seeds} for the configuration of the cluster");
    let (begun, mut refusal, mut failure) = (Instant::now(), None, String::new());
    while begun.elapsed() < request.timeout {
        for (seed, host) in &hosts {
            let mut note = |error: io::Error| failure = format!(" ({seed}: {error})");
            let addresses = (&*host.host, host.port).to_socket_addrs().map_err(&mut note);
            for to in addresses.into_iter().flatten() {
                let Some(told) = ask(to, interface, keys.clone(), &mut note)? else { continue };
                let text = interface.map_or(told.clone(), |name| format!("{told}interface {name}\n"));
                let conf =
                    Conf::parse(&text, seed).map_err(|problems| configuration(problems.to_string()))?;
                match own_id(&conf, &told, request.id, begun.elapsed() > request.timeout / 2) {
                    Ok(id) => return Ok(Answer { id, conf, is_joining: joining(&told).contains(&id) }),
                    Err(reason) => refusal = Some(reason),
                }
            }
        }
        std::thread::sleep(REPEAT);
    }
    let problem = refusal.unwrap_or(format!(
        "{seeds} does not answer{failure}. Check that a node runs there, that `paxos member add` has run, that the \
         firewall lets UDP through, and that --key names the cluster's key"
    ));
    Err(MemberError::Timeout(format!("cannot join within {}: {problem}", duration_text(request.timeout))))
}

/// The address of a multicast group, in the form of a host.
fn group(seed: &str) -> Option<(crate::conf::Member, bool)> {
    let group = seed.parse::<SocketAddr>().ok().filter(|group| group.ip().is_multicast())?;
    Some((crate::conf::Member { id: 0, host: group.ip().to_string(), port: group.port() }, true))
}

/// `None`: no answer came. `note` gets the errors that count as lost packets.
fn ask(
    to: SocketAddr,
    interface: Option<&str>,
    keys: Option<Keys>,
    note: &mut impl FnMut(io::Error),
) -> Result<Option<String>, MemberError> {
    let socket = if to.ip().is_multicast() {
        let selector =
            crate::conf::interface(interface.unwrap_or("loopback")).map_err(MemberError::Configuration)?;
        let via = interface::find(&selector, IpVersion::of(to.ip())).map_err(MemberError::system)?;
        sockets::unicast(&via, 1, BUFFER_DEFAULT).map_err(MemberError::system)?
    } else {
        let any = if to.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        let socket = UdpSocket::bind(SocketAddr::new(any, 0)).map_err(MemberError::system)?;
        if socket.connect(to).map_err(&mut *note).is_err() {
            return Ok(None); // the network may not be up yet
        }
        socket
    };
    let ready = socket.set_nonblocking(false).and_then(|()| socket.set_read_timeout(Some(REPEAT)));
    let address = ready.and_then(|()| socket.local_addr()).map_err(MemberError::system)?;
    let mut query = SettingsQuery::new(clock::incarnation(), clock::random(), (address, to), keys);
    let (clock, mut bytes) = (Clock::start(), vec![0; PACKET_MAX]);
    while clock.now() < clock::nanos(ATTEMPT) {
        // macOS refuses an address for a connected socket.
        query.send(clock.now(), |peer, packet| {
            let sent =
                if to.ip().is_multicast() { socket.send_to(packet, peer) } else { socket.send(packet) };
            sent.map_or_else(&mut *note, drop);
        });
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

/// The node that this host is to run. An error says why the cluster lists none.
fn own_id(conf: &Conf, told: &str, wanted: Option<u16>, has_waited: bool) -> Result<u16, String> {
    let is_here = |id: &u16| placement::is_here(conf, Role::Acceptor, *id).unwrap_or(false);
    if let Some(id) = wanted {
        // A name may stand for an address that is translated on the way here. But if the id has a vote,
        // `paxos member replace` is more likely still to come.
        let is_named = conf.members().any(|(_, member)| member.id == id && member.ip().is_none());
        return match conf.is_acceptor(id) {
            true if is_named && (has_waited || joining(told).contains(&id)) || is_here(&id) => Ok(id),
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

fn store(
    directory: &Path,
    Answer { id, mut conf, is_joining }: Answer,
    key: Option<&Path>,
) -> Result<(), MemberError> {
    if let Some(other) = node_of(directory) {
        let path = directory.display();
        return Err(MemberError::Configuration(format!(
            "{path} belongs to node {other}; choose another directory"
        )));
    }
    conf.path = directory.join(FILE);
    key.into_iter().for_each(|key| conf.use_key(key));
    DataVolume::of(&conf, id, directory).check()?;
    let made = fs::DirBuilder::new().recursive(true).mode(0o700).create(directory);
    crate::disk::ownership::inherit(directory);
    let stored =
        made.and_then(|()| conf.describe((id, directory), None, if is_joining { "" } else { VOTER_NOTE }));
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
        let silent = UdpSocket::bind("127.0.0.1:0").unwrap();
        let seed = format!("{},{}", silent.local_addr().unwrap(), socket.local_addr().unwrap());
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
