//! The kinds of fault: what each can hit, how it strikes, and how it is repaired.

pub mod lasting;
pub mod nemesis;
pub mod plan;

use crate::cluster::{Cluster, Host};
use crate::layout::Roles;
use crate::network::port;
use crate::options::{Disks, Options, Workload};
use Kind::*;
use clap::ValueEnum;
use rustix::process::Signal;

/// The comments complete "one process …" in the help text and in the table of `mishaps`. The order
/// matters: first come the kinds that kill, and last those of the network.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Kind {
    /// is killed
    Kill,
    /// is killed, and has no disk
    Forget,
    /// loses its power
    PowerCut,
    /// loses its disk
    LoseDisk,
    /// dies 3 s after each start
    #[value(name = "restart-3s")]
    Restart3s,
    /// dies 0.7 s after each start
    #[value(name = "restart-700ms")]
    Restart700ms,
    /// dies 60 ms after each start
    #[value(name = "restart-60ms")]
    Restart60ms,
    /// starts once with a clock 10 years ahead
    Clock,
    /// runs a tenth of the time
    Slow,
    /// its output is read slowly
    SlowReader,
    /// its disk is full
    #[value(alias = "full")]
    FillDisk,
    /// is stopped
    #[value(alias = "paused")]
    Pause,
    /// gets another address
    Address,
    /// gets another network card
    Card,
    /// loses its link, and the switch forgets its groups
    Unplug,
    /// is behind a switch that restarts, and keeps its own link
    Switch,
    /// hears nothing
    Deaf,
    /// is not heard
    Mute,
    /// is cut off
    Isolate,
    /// is cut off, with the others that are hit
    Partition,
    /// hears only the others that are hit
    PartitionOneWay,
    /// loses 5 to 50 % of its packets
    Loss,
    /// hears only some of the others
    HalfDeaf,
    /// hears no client
    NoClients,
    /// only multicast passes
    NoDirect,
    /// its own group's port is blocked
    Port,
    /// the port of the votes is blocked
    Votes,
}

impl Kind {
    pub fn name(self) -> String {
        self.to_possible_value().expect("none is hidden").get_name().into()
    }

    pub fn is_of_network(self) -> bool {
        self >= Address
    }

    /// Whether its rules are certain to meet packets.
    pub fn drops_packets(self) -> bool {
        (Deaf..=Loss).contains(&self)
    }

    /// Whether the switch has forgotten the groups of the hosts after the repair.
    pub fn loses_groups(self) -> bool {
        matches!(self, Unplug | Switch)
    }

    fn kills(self) -> bool {
        self <= Clock
    }

    /// Whether the host's acceptor comes back without its memory.
    pub fn wipes_acceptor(self, roles: &Roles, options: &Options) -> bool {
        roles.is("acceptor") && (self == LoseDisk || self.kills() && options.disks == Disks::None)
    }

    /// Why it cannot hit this host, if so.
    pub fn obstacle(self, roles: &Roles, options: &Options) -> Option<&'static str> {
        let has_output = options.stay.is_some() && (roles.is("learner") || roles.is("client"));
        let is_server = roles.is("acceptor") || roles.is("proposer");
        Some(match self {
            Forget if options.has_data(roles) => "a process with a disk does not forget",
            PowerCut | LoseDisk if !options.has_data(roles) => "the process has no disk",
            PowerCut if options.disks != Disks::Ext4 => "only ext4 disks lose what was not synced",
            FillDisk if !options.has_data(roles) && !has_output => "the process writes nothing to a disk",
            SlowReader if !roles.is("learner") => "only learners print",
            SlowReader if options.stay.is_none() => "it takes the bursts of --stay to fill the pipe",
            NoClients if !roles.is("proposer") => "clients send only to proposers",
            Votes if !["proposer", "learner", "replica"].iter().any(|role| roles.is(role)) => {
                "only proposers and learners listen there"
            }
            NoDirect | Port | Votes if options.unicast => "it needs multicast",
            Address if options.unicast && is_server => "with unicast the configuration has its address",
            _ if options.workload == Workload::Kv && self.wipes_acceptor(roles, options) => {
                "the key-value example does not log when its acceptor has rejoined"
            }
            _ => return None,
        })
    }
}

pub struct Fault {
    pub kind: Kind,
    pub hosts: Vec<usize>,
    /// The share of the packets that `loss` drops.
    pub percent: u8,
}

impl Fault {
    /// Begins the fault, and does not wait.
    pub fn strike(&self, cluster: &mut Cluster) {
        let (hit, all) = (&self.hosts[..], Vec::from_iter(0..cluster.hosts.len()));
        let others: Vec<usize> = all.iter().copied().filter(|at| !hit.contains(at)).collect();
        match self.kind {
            // First the power, then the process: it may see its writes fail, and must not report them.
            PowerCut => {
                hit.iter().flat_map(|at| &cluster.hosts[*at].disk).for_each(|d| d.cut_power().unwrap())
            }
            Unplug => cluster.network.set_ports(hit, "down"),
            Switch => cluster.network.set_ports(hit, "nomaster"),
            Deaf | Isolate => cluster.network.cut(hit, &all, ""),
            Partition | PartitionOneWay => cluster.network.cut(hit, &others, ""),
            HalfDeaf if cluster.hosts[hit[0]].roles.is("leader") => {
                cluster.network.cut(hit, &cluster.find("acceptor")[1..], "");
            }
            HalfDeaf => cluster.network.cut(hit, &cluster.find("leader"), ""),
            NoClients => {
                cluster.network.cut(hit, &[cluster.find("client"), cluster.find("replica")].concat(), "")
            }
            NoDirect => {
                let rule = if cluster.options.ipv6 { "! -d ff00::/8" } else { "! -d 224.0.0.0/4" };
                hit.iter().for_each(|at| cluster.network.block(*at, rule));
                cluster.network.cut(&others, hit, rule);
            }
            _ => {}
        }
        if matches!(self.kind, Mute | Isolate | Partition) {
            cluster.network.cut(&others, hit, "");
        }
        if self.kind.kills() {
            cluster.kill(hit);
        }
        hit.iter().for_each(|at| self.strike_host(cluster, *at));
    }

    fn strike_host(&self, cluster: &mut Cluster, at: usize) {
        let (host, network) = (&mut cluster.hosts[at], &mut cluster.network);
        match self.kind {
            LoseDisk => {
                host.disk.iter().for_each(|disk| disk.erase());
                host.membership.lose_memory();
            }
            Restart3s => keep_dying(host, 3000),
            Restart700ms => keep_dying(host, 700),
            Restart60ms => keep_dying(host, 60),
            // A board without a battery, before it has heard a time server.
            Clock => {
                host.skew = Some("+10y");
                host.start();
            }
            Slow => crawl(host),
            SlowReader => std::fs::write(crate::workload::lines::READ_SLOWLY, "").unwrap(),
            FillDisk => host.disk.iter().for_each(|disk| disk.fill()),
            Pause => host.signal(Signal::STOP),
            Address => network.renumber(at, at + 100),
            Card => network.replace_card(at),
            Loss => {
                network.block(at, &format!("-m statistic --mode random --probability 0.{:02}", self.percent))
            }
            Votes => network.block(at, &format!("-p udp --dport {}", port("learner"))),
            Port => {
                for member in &host.roles.0 {
                    network.block(at, &format!("-p udp --dport {}", port(member.role_and_id().0)));
                }
                // Whoever knows its address goes on as before. After a pause they must ask the group.
                host.signal(Signal::STOP);
                host.after(500, |host| host.signal(Signal::CONT));
            }
            _ => {}
        }
    }

    pub fn repair(&self, cluster: &mut Cluster) {
        if self.kind.is_of_network() {
            cluster.network.remove_rules();
        }
        if self.kind.loses_groups() {
            cluster.network.set_ports(&self.hosts, "master br0 up");
        }
        for &at in &self.hosts {
            let host = &mut cluster.hosts[at];
            match self.kind {
                PowerCut => host.disk.iter().for_each(|disk| disk.restore_power()),
                FillDisk => host.disk.iter().for_each(|disk| disk.make_room()),
                Address => cluster.network.renumber(at, at),
                Switch => cluster.network.pass_solicitations(at),
                Clock => {
                    host.skew = cluster.options.skew_of(&host.roles);
                    host.kill();
                }
                _ => {}
            }
            if !self.kind.is_of_network() {
                host.revive();
            }
        }
    }
}

fn crawl(host: &mut Host) {
    host.signal(Signal::STOP);
    host.after(85, |host| {
        host.signal(Signal::CONT);
        host.after(0, crawl); // That is the next tick.
    });
}

/// The service manager restarts the process after 0.4 of the suspicion time, as our units do by
/// default. So the others have no time to take it for dead.
fn keep_dying(host: &mut Host, lifetime: u64) {
    host.kill();
    host.after(400, move |host| {
        host.start();
        live(host, lifetime, 20);
    });
}

/// On a busy machine a program takes a while to begin. Its life counts from its first message, or
/// after some ticks, because clients say nothing.
fn live(host: &mut Host, lifetime: u64, ticks: u32) {
    if ticks > 0 && host.process.as_ref().is_some_and(|process| process.messages().is_empty()) {
        host.after(0, move |host| live(host, lifetime, ticks - 1));
    } else {
        host.after(lifetime, move |host| keep_dying(host, lifetime));
    }
}
