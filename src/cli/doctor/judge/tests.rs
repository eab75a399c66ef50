//! Whole examinations in simulated time: observers, the network between them, and what they find.

mod agreement;
mod direct;
mod host;
mod multicast;

use super::*;
use crate::doctor::course::{Course, CourseSetup, settings};
use crate::doctor::facts::{Bridge, Buffer, HostLink, Querier, Unsent};
use crate::doctor::kinds::KINDS;
use crate::doctor::plan;
use crate::finding::Severity;
use paxos_core::limits::MS;
use paxos_core::protocol::{Nanos, Outbox, To};
use paxos_engine::conf::Conf;
use paxos_engine::net::batch::SendMode;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use wire::{Hello, Layout, PACKET_MAX, Packet, ProcessId, Refusal, Role, Stamp, Tally, host_field};

const CONF: &str = "clients 239.0.0.1 5000\nproposers 239.0.0.1 6000\nacceptors 239.0.0.1 7000\n\
                    learners 239.0.0.1 8000\ninterface eth0\n";
const BROADCAST: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(10, 0, 0, 255)), 5000);
/// What the clocks showed at the start.
const BEGUN: u64 = 1_700_000_000_000_000_000;
const SECOND: Nanos = 1000 * MS;

/// How a packet travels.
#[derive(Clone, Copy)]
struct Travel {
    from: usize,
    to: usize,
    /// `None`: to one host, or to all by broadcast.
    group: Option<Role>,
    broadcast: bool,
    /// To the port of a group at one host.
    port: Option<u16>,
    /// Of the IP packet, bytes.
    length: usize,
    at: Nanos,
    /// Unlike that of any other packet.
    number: u64,
}

struct World {
    hosts: Vec<(Course, Outbox)>,
    conf: Conf,
    /// How far the clock of each is ahead.
    ahead: Vec<u64>,
    now: Nanos,
    sent: u64,
}

fn conf(more: &str) -> Conf {
    Conf::parse(&format!("{CONF}{more}"), "paxos.conf").expect("it is right")
}

fn address(host: usize) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::new(10, 0, 0, host as u8 + 1), 4000 + host as u16))
}

fn course(host: usize, conf: &Conf) -> (Course, Outbox) {
    let me = ProcessId { role: Role::Observer, id: host as u16 + 1, incarnation: 100 + host as u64 };
    let cluster = conf.layout().cluster;
    let name = host_field(&format!("h{}", host + 1));
    let tally = Tally { host: name, link_mtu: 1500.into(), ..settings(conf) };
    let broadcast = Some(BROADCAST);
    let setup = CourseSetup { me, address: address(host), cluster, sees_ports: true, broadcast, tally };
    (Course::new(setup, 0), Outbox::new(Layout { packet: PACKET_MAX, cluster, trailer: 0 }, me))
}

impl World {
    fn new(hosts: usize) -> World {
        World::with((0..hosts).map(|_| conf("")).collect())
    }

    /// A host for each configuration.
    fn with(confs: Vec<Conf>) -> World {
        let hosts: Vec<_> = confs.iter().enumerate().map(|(host, conf)| course(host, conf)).collect();
        World { ahead: vec![0; hosts.len()], hosts, conf: confs[0].clone(), now: 0, sent: 0 }
    }

    /// Lets time pass; what `arrives` says of a packet decides its fate.
    fn run(&mut self, time: Nanos, mut arrives: impl FnMut(Travel) -> bool) {
        let until = self.now + time;
        while self.now < until {
            for from in 0..self.hosts.len() {
                let (course, out) = &mut self.hosts[from];
                course.turn(self.now, BEGUN + self.ahead[from] + self.now, out);
                let packets: Vec<(To, Vec<u8>)> =
                    out.queued(&[]).map(|(to, bytes)| (to, bytes.to_vec())).collect();
                out.sent();
                for (to, bytes) in packets {
                    self.carry(from, to, &bytes, &mut arrives);
                }
            }
            self.now += plan::ROUND;
        }
    }

    fn carry(&mut self, from: usize, way: To, bytes: &[u8], arrives: &mut impl FnMut(Travel) -> bool) {
        for to in 0..self.hosts.len() {
            let (group, broadcast) = match way {
                To::Group(role) => (Some(role), false),
                To::Peer(at) if at == BROADCAST && to != from => (None, true),
                To::Peer(at) if at.ip() == address(to).ip() => (None, false),
                To::Peer(_) => continue,
            };
            let port = match way {
                To::Peer(at) if !broadcast && at != address(to) => Some(at.port()),
                _ => None,
            };
            self.sent += 1;
            let (length, at, number) = (bytes.len() + 28, self.now, self.sent);
            if arrives(Travel { from, to, group, broadcast, port, length, at, number }) {
                let clock = BEGUN + self.ahead[to] + self.now;
                let packet = Packet::parse(bytes).expect("a good one");
                self.hosts[to].0.packet(self.now, clock, address(from), &packet);
            }
        }
    }

    fn survey(&self, host: usize) -> Survey {
        Survey::of(&self.hosts[host].0, self.now)
    }

    /// What the doctor of a host finds.
    fn findings(&self, host: usize) -> Vec<Finding> {
        findings(&facts(&self.conf, host), &self.survey(host))
    }

    /// The names of these, and the text of the first.
    fn found(&self, host: usize) -> (Vec<&'static str>, String) {
        names_of(&self.findings(host))
    }
}

fn names_of(findings: &[Finding]) -> (Vec<&'static str>, String) {
    for Finding { kind, .. } in findings {
        assert!(KINDS.iter().any(|(name, _)| name == kind), "kinds.rs does not explain {kind}");
    }
    let message = findings.first().map_or(String::new(), |finding| finding.message.clone());
    (findings.iter().map(|finding| finding.kind).collect(), message)
}

/// A host of which nothing bad is known.
fn facts(conf: &Conf, host: usize) -> Facts {
    let buffer =
        |sysctl| Buffer { asked: conf.buffer, got: conf.buffer, sysctl, most: Some(conf.buffer as u64) };
    Facts {
        conf: conf.clone(),
        host: format!("h{}", host + 1),
        link: HostLink {
            name: "eth0".into(),
            index: 2,
            address: address(host).ip(),
            mask: Some([255, 255, 255, 0].into()),
            loopback: false,
            mtu: Some(1500),
            more: Vec::new(),
            choices: Vec::new(),
        },
        receive: buffer("net.core.rmem_max"),
        send: buffer("net.core.wmem_max"),
        sending: SendMode::Gso,
        gro: true,
        has_fast_cipher: true,
        coalesced: 1,
        reverse_path: Some(0),
        reverse_path_drops: Some(0),
        drops: 0,
        unsent: Vec::new(),
        bridge: None,
        querier: Querier::Heard([10, 0, 0, 254].into()),
        steps: Vec::new(),
        seconds: 3.0,
        expected: None,
    }
}

#[test]
fn every_finding_of_the_docs_exists() {
    let sources = [
        include_str!("mod.rs"),
        include_str!("agreement.rs"),
        include_str!("host.rs"),
        include_str!("network/direct.rs"),
        include_str!("network/loss.rs"),
        include_str!("network/presence.rs"),
        include_str!("network/silence.rs"),
        include_str!("../members/judge.rs"),
    ];
    for (kind, _) in KINDS {
        assert!(sources.iter().any(|source| source.contains(&format!("\"{kind}\""))), "{kind}");
    }
}
