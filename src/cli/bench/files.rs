//! The configuration of a cluster that runs on this machine for a while: for the bench, and for
//! tests of real processes.

use super::temporary_directory;
use std::fs;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU16, Ordering};
use tempfile::TempDir;
use wire::Role;

/// The ports that groups may have.
const PORTS: std::ops::Range<u16> = 20_000..30_000;

/// A directory with a `paxos.conf`, and room for everything that the processes write.
pub struct ClusterFiles {
    pub directory: TempDir,
    pub conf: PathBuf,
    /// The groups of the clients, proposers, acceptors and learners. Nobody else on this host uses
    /// them.
    pub groups: [SocketAddr; 4],
}

impl ClusterFiles {
    /// With multicast groups. `ids`: the acceptors, or an empty text for the default. `more`: the other
    /// lines.
    pub fn create(ids: &str, more: &str) -> Result<ClusterFiles, String> {
        let groups = free_groups()?;
        ClusterFiles::write(groups, |files| files.text(ids, more))
    }

    /// With unicast groups. `members`: the proposers and acceptors, each with the address of its host.
    /// `more`: the other lines.
    pub fn unicast(members: &[(Role, u16, String)], more: &str) -> Result<ClusterFiles, String> {
        let mut ports = free_ports(members.len())?.into_iter();
        let mut text = String::from("clients unicast\nlearners unicast\n");
        for role in [Role::Proposer, Role::Acceptor] {
            text += &format!("{role}s unicast");
            for (_, id, host) in members.iter().filter(|member| member.0 == role) {
                text += &format!(" {id}={host}:{}", ports.next().expect("there is one for each"));
            }
            text += "\n";
        }
        let nowhere = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0);
        ClusterFiles::write([nowhere; 4], |_| text + more)
    }

    fn write(
        groups: [SocketAddr; 4],
        text: impl FnOnce(&ClusterFiles) -> String,
    ) -> Result<ClusterFiles, String> {
        let directory = temporary_directory(&std::env::temp_dir())?;
        let files = ClusterFiles { conf: directory.path().join("paxos.conf"), directory, groups };
        let written = fs::write(&files.conf, text(&files));
        written.map_err(|error| format!("{}: {error}", files.conf.display()))?;
        Ok(files)
    }

    /// The text of a configuration with these groups.
    pub fn text(&self, ids: &str, more: &str) -> String {
        let [clients, proposers, acceptors, learners] =
            self.groups.map(|group| format!("{} {}", group.ip(), group.port()));
        format!(
            "clients {clients}\nproposers {proposers}\nacceptors {acceptors} {ids}\nlearners {learners}\n{more}"
        )
    }
}

/// Ports of loopback that nobody on this host uses now, and that no other call returns soon.
fn free_ports(count: usize) -> Result<Vec<u16>, String> {
    let is_free = |port: &u16| UdpSocket::bind((Ipv4Addr::LOCALHOST, *port)).is_ok();
    let found: Vec<u16> = PORTS.map(|_| next_port()).filter(is_free).take(count).collect();
    if found.len() == count { Ok(found) } else { Err(format!("no {count} free ports")) }
}

fn next_port() -> u16 {
    static NEXT: AtomicU16 = AtomicU16::new(0);
    // Programs that start together have neighbouring ids, and the factor moves their ports far apart.
    let first = (std::process::id() as u16).wrapping_mul(1009);
    PORTS.start + first.wrapping_add(NEXT.fetch_add(1, Ordering::Relaxed)) % PORTS.len() as u16
}

/// Groups that nobody on this host uses, and that no other call returns soon.
pub fn free_groups<const N: usize>() -> Result<[SocketAddr; N], String> {
    let [_, high, mid, low] = std::process::id().to_be_bytes();
    let address = Ipv4Addr::new(239, 192 | high & 63, mid, low);
    let mut found = Vec::new();
    for _ in PORTS {
        let group = SocketAddr::from((address, next_port()));
        // Without SO_REUSEADDR this fails if any program uses the group's port. The socket receives
        // nothing, because it does not join the group.
        if UdpSocket::bind(group).is_ok() {
            found.push(group);
        }
        if let Ok(groups) = <[SocketAddr; N]>::try_from(found.as_slice()) {
            return Ok(groups);
        }
    }
    Err(format!("no {N} free ports for groups of {address}"))
}
