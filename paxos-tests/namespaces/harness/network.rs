//! A network namespace for each host, one snooping switch between them, and rules that drop packets.

use crate::process::{command, output, wait_for};
use rustix::thread::{LinkNameSpaceType, UnshareFlags, move_into_link_name_space, unshare_unsafe};
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::net::IpAddr;
use std::os::fd::{AsFd, AsRawFd};

pub fn address(host: usize, ipv6: bool) -> IpAddr {
    format!("{}{}", if ipv6 { "fd00:77::" } else { "10.77.0." }, host + 1).parse().unwrap()
}

/// The port of a role's group, or with unicast of each process of that role.
pub fn port(role: &str) -> u16 {
    match role {
        "client" => 5100,
        "proposer" => 6100,
        "acceptor" => 7100,
        _ => 8100,
    }
}

pub struct Namespace(File);

impl Namespace {
    fn new() -> Namespace {
        let create = || {
            // SAFETY: only a thread with a descriptor table of its own would be unsound.
            unsafe { unshare_unsafe(UnshareFlags::NEWNET) }.unwrap();
            // A host announces a new card, as network managers do. Otherwise its neighbours would
            // send to the former one for some seconds.
            fs::write("/proc/sys/net/ipv4/conf/all/arp_notify", "1").unwrap();
            fs::write("/proc/sys/net/ipv6/conf/all/ndisc_notify", "1").ok(); // IPv6 may be off.
            Namespace(File::open("/proc/thread-self/ns/net").unwrap())
        };
        std::thread::spawn(create).join().unwrap()
    }

    /// Sockets and processes that `work` creates belong to this namespace.
    pub fn within<T>(&self, work: impl FnOnce() -> T) -> T {
        let enter = |file: &File| move_into_link_name_space(file.as_fd(), Some(LinkNameSpaceType::Network));
        let former = File::open("/proc/thread-self/ns/net").unwrap();
        enter(&self.0).unwrap();
        let result = work();
        enter(&former).unwrap();
        result
    }
}

pub struct Network {
    pub namespaces: &'static [Namespace],
    ipv6: bool,
    with_rules: BTreeSet<usize>,
    /// Datagrams that the removed rules have dropped.
    pub dropped: u64,
}

impl Network {
    pub fn new(hosts: usize, ipv6: bool) -> Network {
        fs::write("switch.sh", include_str!("../../lib/switch.sh")).unwrap();
        output("sh switch.sh br0");
        let namespaces = (0..hosts).map(|_| Namespace::new()).collect::<Vec<_>>().leak();
        let network = Network { namespaces, ipv6, with_rules: BTreeSet::new(), dropped: 0 };
        (0..hosts).for_each(|host| network.plug_in(host));
        // The kernel may take a second to notice a link, and would drop the first reports meanwhile.
        for (host, namespace) in namespaces.iter().enumerate() {
            let is_up = |link: &str| output(&format!("ip link show dev {link}")).contains("state UP");
            let are_up = || is_up(&format!("port{host}")) && namespace.within(|| is_up("eth0"));
            wait_for("the links to come up", || are_up().then_some(()));
        }
        network
    }

    /// Runs `ip` commands, separated by semicolons, on a host.
    fn ip(&self, host: usize, commands: &str) {
        fs::write("ip-commands", commands.replace("; ", "\n") + "\n").unwrap();
        self.namespaces[host].within(|| output("ip -batch ip-commands"));
    }

    fn plug_in(&self, host: usize) {
        let namespace = format!("/proc/{}/fd/{}", std::process::id(), self.namespaces[host].0.as_raw_fd());
        output(&format!("ip link add port{host} master br0 up type veth peer name eth0 netns {namespace}"));
        // Every other host cuts what it sends in one call into datagrams, so that each is lost by itself.
        let segments = if host % 2 == 1 { "gso_max_segs 1" } else { "" };
        let address = self.assign(host);
        self.ip(host, &format!("link set lo up; {address}; link set eth0 {segments} up; {ROUTE}"));
    }

    fn assign(&self, number: usize) -> String {
        let rest = if self.ipv6 { "64 dev eth0 nodad" } else { "24 dev eth0" };
        format!("address add {}/{rest}", address(number, self.ipv6))
    }

    /// The new card has the same name and address.
    pub fn replace_card(&self, host: usize) {
        self.ip(host, "link delete eth0");
        self.plug_in(host);
    }

    /// Changes the switch's ports of these hosts at once, as in `down`.
    pub fn set_ports(&self, hosts: &[usize], setting: &str) {
        let commands = String::from_iter(hosts.iter().map(|host| format!("link set port{host} {setting}\n")));
        fs::write("ip-commands", commands).unwrap();
        output("ip -batch ip-commands");
    }

    /// Makes the switch pass IPv6 neighbour solicitations to a host, as the manual asks of one that may forget
    /// groups. Only the kernel could renew these groups, and it waits for the next query.
    pub fn pass_solicitations(&self, host: usize) {
        if !self.ipv6 {
            return;
        }
        let groups = self.namespaces[host].within(|| output("ip -6 maddress show dev eth0"));
        for group in groups.split_whitespace().filter(|word| word.starts_with("ff02::1:ff")) {
            let entry = format!("dev br0 port port{host} grp {group}");
            // This fails if the host has just reported the group itself.
            command(&format!("bridge mdb add {entry} permanent")).output().unwrap();
            assert!(output("bridge mdb show").contains(&entry), "the switch lacks `{entry}`");
        }
    }

    /// Gives a host the address that the host `number` would have, like a new DHCP lease.
    pub fn renumber(&self, host: usize, number: usize) {
        self.ip(host, &format!("address flush dev eth0 scope global; {}; {ROUTE}", self.assign(number)));
    }

    fn iptables(&self, host: usize, arguments: &str) -> String {
        let program = if self.ipv6 { "ip6tables" } else { "iptables" };
        self.namespaces[host].within(|| output(&format!("{program} -w {arguments}")))
    }

    /// Drops the packets for a host that match an iptables rule.
    pub fn block(&mut self, host: usize, rule: &str) {
        self.iptables(host, &format!("-A INPUT -i eth0 {rule} -j DROP"));
        self.with_rules.insert(host);
    }

    /// The listeners hear nothing from the senders that matches the rule. A host still hears itself.
    pub fn cut(&mut self, listeners: &[usize], senders: &[usize], rule: &str) {
        for &listener in listeners {
            let others = senders.iter().filter(|sender| **sender != listener);
            let sources: Vec<String> = others.map(|host| address(*host, self.ipv6).to_string()).collect();
            if !sources.is_empty() {
                self.block(listener, &format!("-s {} {rule}", sources.join(",")));
            }
        }
    }

    pub fn remove_rules(&mut self) {
        for host in std::mem::take(&mut self.with_rules) {
            let rules = self.iptables(host, "-nvxL INPUT");
            let counts = rules.lines().filter_map(|rule| rule.split_whitespace().next()?.parse::<u64>().ok());
            self.dropped += counts.sum::<u64>();
            self.iptables(host, "-F INPUT");
        }
    }
}

const ROUTE: &str = "route replace 224.0.0.0/4 dev eth0";
