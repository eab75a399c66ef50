//! What is wrong with this host.

use crate::doctor::facts::{Buffer, Facts, Querier};
use crate::doctor::survey::Survey;
use crate::finding::{Findings, Severity};
use paxos_engine::conf::{BUFFER_DEFAULT, InterfaceSelector};
use paxos_engine::net::batch::SendMode;
use paxos_engine::text::list;
use std::net::IpAddr;

pub(super) const LET_IGMP_PASS: &str =
    "as root on this host: `iptables -I INPUT -p igmp -j ACCEPT; iptables -I OUTPUT -p igmp -j ACCEPT`";

pub fn judge(facts: &Facts, findings: &mut Findings) {
    interface(facts, findings);
    buffers(facts, findings);
    speed(facts, findings);
    reverse_path(facts, findings);
    unsent(facts, findings);
    clock(facts, findings);
}

fn interface(facts: &Facts, findings: &mut Findings) {
    let link = &facts.link;
    let is_named = facts.conf.uses_interface();
    if is_named && facts.conf.interface == InterfaceSelector::Loopback {
        let choices: Vec<String> =
            link.choices.iter().map(|(name, address)| format!("`interface {name}` ({address})")).collect();
        let advice = if choices.is_empty() {
            "no interface of this host supports multicast; bring one up, and name it in the configuration"
                .into()
        } else {
            format!("for a cluster of several hosts write one of these: {}", choices.join(", "))
        };
        let message = format!(
            "nothing leaves this host, because the configuration names no `interface` and {} is used",
            link.name
        );
        let is_wrong = facts.expected.is_some_and(|expected| expected > 1);
        let severity = if is_wrong { Severity::Problem } else { Severity::Warning };
        return findings.add(severity, "loopback-only", message, advice);
    }
    if is_named && !link.more.is_empty() && !matches!(facts.conf.interface, InterfaceSelector::Address(_)) {
        findings.warning(
            "several-addresses",
            format!(
                "{} has several addresses; packets carry {}, not {}",
                link.name,
                link.address,
                list(&link.more)
            ),
            format!("to use another one, name it: `interface {}`", link.more[0]),
        );
    }
    let mtu = facts.conf.mtu;
    if let Some(link_mtu) = link.mtu
        && link_mtu < u32::from(mtu)
    {
        findings.problem(
            "link-mtu-small",
            format!(
                "`mtu` is {mtu}, but {} takes packets of {link_mtu} bytes: longer ones are sent as \
                 fragments, each of which can be lost, and without segmentation offload",
                link.name
            ),
            format!(
                "raise the limit on all hosts and switches: `ip link set {} mtu {mtu}`. In a new cluster you can \
                 instead write `mtu {}` in the configuration of every process; acceptors refuse logs that were \
                 written with another `mtu`",
                link.name,
                link_mtu.max(1280)
            ),
        );
    }
}

pub(super) fn other_network(facts: &Facts, survey: &Survey, findings: &mut Findings) {
    let link = &facts.link;
    let others = survey.hosts.iter().skip(1).filter(|host| !link.is_near(host.address));
    let others: Vec<IpAddr> = others.map(|host| host.address).collect();
    if others.is_empty() {
        return;
    }
    let ttl = facts.conf.ttl;
    let effect =
        if ttl == 1 { "stops packets at the first router" } else { "needs routers that pass multicast" };
    findings.warning(
        "other-network",
        format!(
            "{} is not in the network of {}, {}/{}; `ttl {ttl}` {effect}",
            list(&others),
            link.name,
            link.address,
            link.prefix(),
        ),
        "give all hosts addresses of one network. If there are routers between them, let these route multicast \
         (PIM), and set `ttl` to one more than the number of routers",
    );
}

fn buffers(facts: &Facts, findings: &mut Findings) {
    for (name, Buffer { asked, got, sysctl, .. }) in [("receive", facts.receive), ("send", facts.send)] {
        if got >= asked {
            continue;
        }
        // The default is a wish; an explicit `buffer` is an order.
        let severity = if asked == BUFFER_DEFAULT { Severity::Warning } else { Severity::Problem };
        findings.add(
            severity,
            "buffer-small",
            format!("the {name} buffers should have {asked} bytes (`buffer`), but the kernel gave {got}"),
            format!(
                "as root: `sysctl -w {sysctl}={asked}`; to keep it: \
                 `echo {sysctl}={asked} > /etc/sysctl.d/60-paxos-{name}.conf`"
            ),
        );
    }
    if facts.drops > 0 {
        findings.problem(
            "receive-drops",
            format!(
                "the receive buffers of this doctor dropped {} packets: this host is too busy to read them in \
                 time, or the buffers are too small",
                facts.drops
            ),
            format!(
                "find what keeps its processors busy, or allow larger buffers: `sysctl -w {}={}`",
                facts.receive.sysctl,
                facts.receive.asked.max(BUFFER_DEFAULT)
            ),
        );
    }
}

fn speed(facts: &Facts, findings: &mut Findings) {
    if let Some((message, advice)) = crate::cipher::slowness(&facts.conf, facts.has_fast_cipher) {
        findings.warning("slow-cipher", message, advice);
    }
    if facts.sending != SendMode::Gso {
        let name = &facts.link.name;
        findings.warning(
            "segmentation-off",
            "the kernel sends packets one by one without segmentation offload (UDP_SEGMENT), which costs \
             several times the processor time",
            format!(
                "use Linux 4.18 or later and an `mtu` that {name} can take, and let {name} compute checksums: \
                 `ethtool -K {name} tx on`"
            ),
        );
    }
    if !facts.gro {
        findings.warning(
            "coalescing-off",
            "the kernel delivers packets one by one without receive offload (UDP_GRO)",
            "use Linux 5.0 or later",
        );
    }
}

/// Comes after the network's findings, which may already have shown the effect of this.
pub(super) fn snooping(facts: &Facts, survey: &Survey, findings: &mut Findings) {
    if survey.hosts.len() < 2 || findings.has("snooping-without-querier") {
        return;
    }
    match facts.querier {
        Querier::Silent => findings.warning(
            "no-querier",
            "no IGMP querier answers on this network: a switch that snoops on IGMP may cut multicast off every \
             few minutes, though it works now",
            "if a switch between the hosts snoops, turn on its querier (\"IGMP snooping querier\") or turn its \
             snooping off. Without snooping, or with a Linux bridge, there is nothing to do",
        ),
        Querier::Filtered => findings.warning(
            "no-querier",
            "this host's firewall drops IGMP, so no querier is answered: a switch that snoops on IGMP will not \
             keep this host in its groups",
            LET_IGMP_PASS,
        ),
        _ => {}
    }
}

fn reverse_path(facts: &Facts, findings: &mut Findings) {
    let strict = facts.reverse_path.unwrap_or(0);
    // With 0 the drops belong to another interface.
    let Some(drops) = facts.reverse_path_drops.filter(|drops| *drops > 0 && strict > 0) else { return };
    let name = &facts.link.name;
    findings.problem(
        "reverse-path",
        format!(
            "this host dropped {drops} packets because its route to their sender leads through another interface \
             (rp_filter {strict})"
        ),
        format!(
            "give {name} a route to the senders (`ip route`), or loosen the check: `sysctl -w \
             net.ipv4.conf.all.rp_filter=0 net.ipv4.conf.{name}.rp_filter=0`"
        ),
    );
}

fn unsent(facts: &Facts, findings: &mut Findings) {
    let name = &facts.link.name;
    for unsent in &facts.unsent {
        let advice = match unsent.code {
            Some(libc::EPERM) => {
                "a rule of this host's firewall refuses them: see `nft list ruleset` and `iptables -S OUTPUT`"
                    .into()
            }
            Some(libc::ENETUNREACH | libc::EHOSTUNREACH) => format!(
                "there is no route: give {name} an address with the prefix of its network (`ip address`), or add a \
                 route (`ip route add {} dev {name}`)",
                unsent.to.ip()
            ),
            Some(libc::EMSGSIZE) => {
                format!("lower `mtu`, or raise that of the interface: `ip link set {name} mtu …`")
            }
            Some(libc::ENETDOWN | libc::ENODEV | libc::EADDRNOTAVAIL) => {
                format!("bring the interface up and keep it up: `ip link set {name} up`")
            }
            _ => format!("check {name} and its driver: `ip -s link show {name}`"),
        };
        let message =
            format!("{} packets to {} could not be sent: {}", unsent.packets, unsent.to, unsent.error);
        findings.problem("cannot-send", message, advice);
    }
}

fn clock(facts: &Facts, findings: &mut Findings) {
    for step in &facts.steps {
        let direction = if *step < 0 { "back" } else { "forward" };
        findings.problem(
            "clock-step",
            format!(
                "the clock of this host was set {direction} by {:.3} s meanwhile. A process that starts \
                 after a step back looks older than its predecessor: a client's values are refused, and of \
                 two processes with one id the wrong one exits",
                step.unsigned_abs() as f64 / 1e9
            ),
            "let only one service set the clock, and slowly (chrony, with `makestep` for the start only); on a \
             virtual machine turn off the time synchronisation of its host",
        );
    }
}
