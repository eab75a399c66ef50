//! Reads the [`super::facts`] from the system. A fact that cannot be read is unknown, never an
//! error.

use super::facts::{Bridge, Buffer, Facts, HostLink, Querier};
use paxos_engine::conf::Conf;
use paxos_engine::net::batch::BatchSender;
use paxos_engine::net::interface::{self, Interface};
use paxos_engine::net::sockets;
use std::fs;
use std::net::{IpAddr, UdpSocket};
use std::path::{Path, PathBuf};

pub fn name() -> String {
    let name = rustix::system::uname().nodename().to_string_lossy().into_owned();
    if name.is_empty() { "unnamed".into() } else { name }
}

/// What can be read at any time, as if nothing had happened yet. `own`: a socket like that of a process.
pub fn facts(conf: &Conf, via: &Interface, own: &UdpSocket) -> Facts {
    Facts {
        conf: conf.clone(),
        host: name(),
        link: link(via, interface::mtu(via, own)),
        receive: buffer(conf.buffer, sockets::receive_space(own), "net.core.rmem_max"),
        send: buffer(conf.buffer, sockets::send_space(own), "net.core.wmem_max"),
        sending: BatchSender::new(own).mode(),
        gro: sockets::coalesces(own),
        has_fast_cipher: crate::cipher::is_accelerated(),
        coalesced: 0,
        reverse_path: reverse_path(via),
        reverse_path_drops: None,
        drops: 0,
        unsent: Vec::new(),
        bridge: None,
        querier: Querier::NotNeeded,
        steps: Vec::new(),
        seconds: 0.0,
        expected: None,
    }
}

/// `mtu`: the longest packet of the interface, see [`interface::mtu`].
pub fn link(via: &Interface, mtu: Option<u32>) -> HostLink {
    let all = interface::addresses().unwrap_or_default();
    // A second address may have a label such as eth0:1.
    let of_it = || all.iter().filter(|interface| interface.index == via.index);
    let listed = of_it().find(|interface| interface.address == Some(via.address));
    let mut choices: Vec<_> = all
        .iter()
        .filter(|interface| interface.reaches_others())
        .filter_map(|interface| Some((interface.name.clone(), interface.address?)))
        .collect();
    choices.sort();
    // Every interface with IPv6 has a link-local address too.
    let is_link_local = |one: &IpAddr| matches!(one, IpAddr::V6(ip) if ip.is_unicast_link_local());
    let is_other =
        |one: &IpAddr| *one != via.address && one.is_ipv4() == via.address.is_ipv4() && !is_link_local(one);
    HostLink {
        name: via.name.clone(),
        index: via.index,
        address: via.address,
        mask: listed.and_then(|interface| interface.mask),
        loopback: via.loopback,
        mtu,
        more: of_it().filter_map(|interface| interface.address).filter(is_other).collect(),
        choices,
    }
}

/// The broadcast address of the interface's network; `None` in a network of two hosts.
pub fn broadcast(via: &Interface) -> Option<IpAddr> {
    let link = link(via, None);
    match (link.address, link.mask?) {
        (IpAddr::V4(address), IpAddr::V4(mask)) if !link.loopback && link.prefix() <= 30 => {
            Some((address | !mask).into())
        }
        _ => None,
    }
}

/// `space`: bytes that a socket has according to the kernel. `sysctl` limits them.
pub fn buffer(asked: usize, space: usize, sysctl: &'static str) -> Buffer {
    Buffer {
        asked,
        got: space / 2,
        sysctl,
        most: number(&Path::new("/proc/sys").join(sysctl.replace('.', "/"))),
    }
}

/// The effective `rp_filter`: the stricter of the values for all interfaces and for this one.
pub fn reverse_path(via: &Interface) -> Option<u8> {
    let of = |name: &str| number(&Path::new("/proc/sys/net/ipv4/conf").join(name).join("rp_filter"));
    let strictness = of("all")?.max(of(&via.name)?);
    u8::try_from(strictness).ok().filter(|_| via.address.is_ipv4()) // IPv6 has no such filter.
}

/// Packets that `rp_filter` has dropped since the host started.
pub fn reverse_path_drops() -> Option<u64> {
    counter(&fs::read_to_string("/proc/net/netstat").ok()?, "TcpExt:", "IPReversePathFilter")
}

/// The bridge that the interface is, or that it belongs to.
pub fn bridge(via: &Interface) -> Option<Bridge> {
    let own = class(&via.name);
    let (name, directory) = if own.join("bridge").is_dir() {
        (via.name.clone(), own)
    } else {
        let directory = fs::canonicalize(own.join("master")).ok()?;
        (directory.file_name()?.to_str()?.to_owned(), directory)
    };
    let set = |file: &str| number(&directory.join("bridge").join(file)).map(|value| value > 0);
    Some(Bridge { name, snooping: set("multicast_snooping")?, querier: set("multicast_querier")? })
}

fn class(interface: &str) -> PathBuf {
    // A label such as eth0:1 is no interface of its own.
    Path::new("/sys/class/net").join(interface.split(':').next().unwrap_or_default())
}

fn number(path: &Path) -> Option<u64> {
    fs::read_to_string(path).ok()?.trim().parse().ok()
}

/// Reads a counter from a file with a line of names above each line of values.
fn counter(text: &str, kind: &str, name: &str) -> Option<u64> {
    let mut lines = text.lines().filter(|line| line.starts_with(kind));
    let (names, values) = (lines.next()?, lines.next()?);
    let at = names.split_whitespace().position(|word| word == name)?;
    values.split_whitespace().nth(at)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_counter_is_found_by_the_name_above_it() {
        let text = "TcpExt: SyncookiesSent IPReversePathFilter PAWSActive\nTcpExt: 0 17 3\nIpExt: InNoRoutes\nIpExt: 5\n";
        assert_eq!(counter(text, "TcpExt:", "IPReversePathFilter"), Some(17));
        assert_eq!(counter(text, "IpExt:", "InNoRoutes"), Some(5));
        assert_eq!(counter(text, "TcpExt:", "Unknown"), None);
        assert_eq!(counter("", "TcpExt:", "PAWSActive"), None);
    }
}
