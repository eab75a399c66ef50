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
use wire::{Keys, PACKET_MAX, Role};

/// The configuration in a node's data directory, and how its first line begins.
const FILE: &str = "cluster.conf";
const HEAD: &str = "# The cluster gave this file to node ";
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

/// Returns the node's id and its configuration. Only the first start asks the cluster, so later ones do not
/// depend on the seed.
///
/// # Errors
/// See [`MemberError`].
pub fn join(request: &JoinRequest<'_>) -> Result<(u16, Conf), MemberError> {
    let key = request.key.map(std::path::absolute).transpose().map_err(MemberError::system)?;
    let id = match request.id.filter(|id| stored_id(&(request.directory)(*id)) == Some(*id)) {
        Some(id) => id,
        None => match only_stored_id(request) {
            Some(id) => id,
            None => fetch(request, key.as_deref())?,
        },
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

/// Asks until the cluster lists a node for this host, stores its configuration, and returns its id.
fn fetch(request: &JoinRequest<'_>, key: Option<&Path>) -> Result<u16, MemberError> {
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
                Ok(id) => return store(&(request.directory)(id), id, &text).map(|()| id),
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
    let note = told.lines().find_map(|line| line.strip_prefix(JOINING_NOTE)).unwrap_or_default();
    let mut ids: Vec<u16> =
        note.split_whitespace().filter_map(|id| id.parse().ok()).filter(is_here).collect();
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

fn store(directory: &Path, id: u16, text: &str) -> Result<(), MemberError> {
    if let Some(other) = stored_id(directory) {
        let path = directory.display();
        return Err(MemberError::Configuration(format!(
            "{path} belongs to node {other}; choose another directory"
        )));
    }
    let text = format!("{HEAD}{id}. Settings of this host, such as `cache`, may follow.\n{text}");
    let made = fs::DirBuilder::new().recursive(true).mode(0o700).create(directory);
    let stored = made.and_then(|()| replace_file(&directory.join(FILE), &text));
    stored.map_err(|error| MemberError::System(format!("{}: {error}", directory.display())))
}
