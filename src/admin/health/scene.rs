//! A cluster for the tests of the judge and of the tools that show its findings. The test decides what
//! the processes report and how time passes.

use super::cluster::{ClusterView, HeardPacket, ViewConf};
use super::judge::judge;
use super::kinds::kinds_of;
use super::process::ProcessKey;
use crate::health::finding::{Finding, Severity};
use crate::protocol::Nanos;
use crate::protocol::kinship::NodeTag;
use crate::protocol::members::founder;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::vec;
use alloc::vec::Vec;
use core::net::{Ipv4Addr, SocketAddr};
use core::time::Duration;
use wire::status::{HEARS_LEADER, NEVER, state};
use wire::{Ballot, Layout, Packet, PositionField, ProcessId, ProcessStatus, ReplicaReport, Role, Stamp};
use wire::{Extensions, HeldKey, KeyList, ReplicaCondition, ReplicaHealth};
use zerocopy::{FromZeros, IntoBytes};

pub const S: Nanos = 1_000_000_000;
pub const ID: u32 = 0xC1;
pub const LOG: u32 = 0x10;

pub struct Scene {
    pub now: Nanos,
    pub cluster: ClusterView,
    /// What each process says, as long as it is not silent.
    says: BTreeMap<ProcessKey, ProcessStatus>,
    /// Each id has a host of its own, `10.0.0.ID`; or else all have one.
    hosts: bool,
    /// The first byte of the processes' addresses.
    network: u8,
    /// What seals the packets of a role.
    pub keys: BTreeMap<Role, u8>,
    /// By id: the log that its processes follow in place of [`LOG`].
    pub logs: BTreeMap<u16, u32>,
}

impl Scene {
    /// Nobody is there.
    pub fn empty() -> Scene {
        let conf = ViewConf {
            path: "paxos.conf".into(),
            is_unicast: false,
            id: ID,
            acceptors: vec![1, 2, 3],
            heartbeat: Duration::from_secs(2),
            suspect: Duration::from_secs(5),
            period: Duration::from_secs(1),
            keys: Vec::new(),
        };
        Scene {
            now: S,
            cluster: ClusterView::new(conf, S),
            says: BTreeMap::new(),
            hosts: false,
            network: 10,
            keys: BTreeMap::new(),
            logs: BTreeMap::new(),
        }
    }

    /// Three acceptors, two proposers of which the first leads, two learners, a client; heard
    /// twice.
    pub fn healthy() -> Scene {
        Scene::full(Scene::empty())
    }

    /// The same on loopback.
    pub fn on_loopback() -> Scene {
        Scene::full(Scene { network: 127, ..Scene::empty() })
    }

    /// The same, with a host for each id.
    pub fn healthy_hosts() -> Scene {
        Scene::full(Scene { hosts: true, ..Scene::empty() })
    }

    /// So many nodes with replicas, each on its own host. The first one leads.
    pub fn nodes(count: u16) -> Scene {
        let mut scene = Scene { hosts: true, ..Scene::empty() };
        (scene.cluster.conf.acceptors, scene.cluster.conf.is_unicast) = ((1..=count).collect(), true);
        scene.cluster.local.nodes =
            (1..=count).map(|id| founder(id, format!("10.0.0.{id}"), [4000, 4001])).collect();
        for id in 1..=count {
            let mut tag = NodeTag::new(id.into());
            let proposer = state::READY | if id == 1 { state::LEADING } else { 0 };
            let acceptor = state::MEMBER | state::DURABLE;
            for (role, bits) in [(Role::Acceptor, acceptor), (Role::Proposer, proposer), (Role::Learner, 0)] {
                scene.join((role, id, tag.stamp(0)), |status| {
                    (status.ballot, status.state) = (Ballot::new(1, 1, 11).into(), bits.into());
                    status.heard = (((1 << count) - 1) | HEARS_LEADER).into();
                    status.free = (1 << 40).into();
                });
            }
            scene.replica(id, |_| ());
        }
        scene.pass(9 * S);
        scene
    }

    /// One of [`Scene::nodes`] dies, and the listener has the time to notice.
    pub fn kill(&mut self, id: u16) {
        self.says.retain(|key, _| key.1 != id);
        self.pass(5 * S);
    }

    /// The listener refuses a packet from this host.
    pub fn refuse(&mut self, host: u8, refusal: wire::Refusal) {
        let from = SocketAddr::from(([10, 0, 0, host], 4000));
        self.cluster.packet(HeardPacket { at: self.now, from, key: None, packet: Err(refusal) });
    }

    fn full(mut scene: Scene) -> Scene {
        let ballot = Ballot::new(1, 1, 11);
        for (role, ids) in
            [(Role::Acceptor, 1..=3), (Role::Proposer, 1..=2), (Role::Learner, 1..=2), (Role::Client, 1..=1)]
        {
            for id in ids {
                scene.join((role, id, 10 + u64::from(id)), |status| {
                    status.ballot = ballot.into();
                    status.state = match (role, id) {
                        (Role::Acceptor, _) => state::MEMBER,
                        (Role::Proposer, 1) => state::LEADING | state::READY,
                        (Role::Proposer, _) => state::READY,
                        _ => 0,
                    }
                    .into();
                    status.heard = if role == Role::Proposer { 0b111 } else { 0 }.into();
                });
            }
        }
        scene.pass(3 * S);
        scene
    }

    /// A process starts.
    pub fn join(&mut self, key: ProcessKey, change: impl FnOnce(&mut ProcessStatus)) {
        let mut status = ProcessStatus::new_zeroed();
        status.up_ms = 10.into();
        status.period_ms = 1000.into();
        (status.heartbeat_us, status.suspect_us) = (2_000_000.into(), 5_000_000.into());
        status.version_minor = 1.into();
        (status.decided_until, status.known_until) = (1000.into(), 1000.into());
        let digests = matches!(key.0, Role::Learner | Role::Proposer);
        status.digest = if digests { 0xD1 } else { 0 }.into();
        status.space = 212_992.into();
        status.dropped_s = NEVER.into();
        status.memory = 30_000_000.into();
        change(&mut status);
        self.says.insert(key, status);
        self.send(key);
    }

    pub fn key(&self, role: Role, id: u16) -> ProcessKey {
        *self.says.keys().find(|key| (key.0, key.1) == (role, id)).expect("it is there")
    }

    /// A process says something new, and goes on to.
    pub fn say(&mut self, key: ProcessKey, change: impl FnOnce(&mut ProcessStatus)) {
        let status = self.says.get_mut(&key).expect("it is there");
        status.up_ms = (status.up_ms.get() + 1000).into();
        change(status);
        self.send(key);
    }

    /// It says the same, with this change, from its next packet on.
    pub fn change(&mut self, key: ProcessKey, change: impl FnOnce(&mut ProcessStatus)) {
        change(self.says.get_mut(&key).expect("it is there"));
    }

    /// The replica of this learner reports. Without a change it is ready.
    pub fn replica(&mut self, id: u16, change: impl FnOnce(&mut ReplicaReport)) {
        let at =
            |instance: u64| PositionField { log: LOG.into(), instance: instance.into(), index: 0.into() };
        let mut report =
            ReplicaReport { applied: at(999), saved: at(700), is_ready: 1, ..ReplicaReport::new_zeroed() };
        change(&mut report);
        let (role, id, incarnation) = self.key(Role::Learner, id);
        self.packet(ProcessId { role, id, incarnation }, ID, LOG, &report);
    }

    /// The proposer with this id reports on the replica of its node. A running one with a reason refuses transfers.
    pub fn pulse(&mut self, id: u16, condition: ReplicaCondition, reason: &str) {
        let refuses_transfers = (condition == ReplicaCondition::Running && !reason.is_empty()).into();
        let health = ReplicaHealth { age_ms: 7_000.into(), condition: condition as u8, refuses_transfers };
        self.detail(self.key(Role::Proposer, id), &health, reason.as_bytes());
    }

    /// An acceptor lists the ids and fingerprints of its keys.
    pub fn key_list(&mut self, id: u16, keys: &[(u8, u32)]) {
        let keys: Vec<_> =
            keys.iter().map(|(id, print)| HeldKey { id: *id, fingerprint: (*print).into() }).collect();
        self.detail(self.key(Role::Acceptor, id), &KeyList { sealing: keys[0] }, keys[1..].as_bytes());
    }

    pub fn detail(&mut self, (role, id, incarnation): ProcessKey, body: &impl wire::FixedBody, tail: &[u8]) {
        let (mut bytes, layout) = ([0; 1472], Layout { packet: 1472, cluster: ID, trailer: 0 });
        let length = wire::encode(
            &mut bytes,
            layout,
            ProcessId { role, id, incarnation },
            Stamp::default(),
            body,
            &[tail],
        );
        self.bytes(&bytes[..length]);
    }

    /// It says nothing any more.
    pub fn silence(&mut self, key: ProcessKey) {
        self.says.remove(&key);
    }

    /// Time passes, and everybody says how it is every second.
    pub fn pass(&mut self, time: Nanos) {
        for _ in 0..time / S {
            self.now += S;
            for key in self.says.keys().copied().collect::<Vec<_>>() {
                self.say(key, |_| {});
            }
            self.cluster.tick(self.now);
        }
    }

    /// A watcher asks, and some processes answer a moment later. The proposers have all on their rolls that are
    /// not silent.
    pub fn answer(&mut self, answers: impl Fn(Role, u16) -> bool) {
        self.now += S / 10;
        let all: Vec<ProcessKey> = self.says.keys().copied().collect();
        let roll = wire::RollDigest::of(all.iter().map(|&(role, id, incarnation)| ProcessId {
            role,
            id,
            incarnation,
        }));
        for key in all.into_iter().filter(|key| answers(key.0, key.1)) {
            self.change(key, |status| status.up_ms += 100);
            let mut status = self.says[&key];
            status.mark(state::ANSWER, true);
            let roll = (key.0 == Role::Proposer).then_some(roll);
            self.extended(key, &status, Extensions { roll, ..Extensions::default() });
        }
    }

    fn send(&mut self, (role, id, incarnation): ProcessKey) {
        let status = self.says[&(role, id, incarnation)];
        let log = self.logs.get(&id).copied().unwrap_or(LOG);
        self.packet(ProcessId { role, id, incarnation }, ID, log, &status);
    }

    /// Any packet without a tail.
    pub fn packet(&mut self, sender: ProcessId, cluster: u32, log: u32, body: &impl wire::FixedBody) {
        self.packet_with(sender, cluster, log, body, &[]);
    }

    /// A report with extensions.
    pub fn extended(
        &mut self,
        (role, id, incarnation): ProcessKey,
        body: &impl wire::FixedBody,
        more: Extensions,
    ) {
        self.packet_with(ProcessId { role, id, incarnation }, ID, LOG, body, &more.to_bytes());
    }

    fn packet_with(
        &mut self,
        sender: ProcessId,
        cluster: u32,
        log: u32,
        body: &impl wire::FixedBody,
        tail: &[u8],
    ) {
        let mut bytes = [0; 1472];
        let layout = Layout { packet: 1472, cluster, trailer: 0 };
        let length =
            wire::encode(&mut bytes, layout, sender, Stamp { log, ..Stamp::default() }, body, &[tail]);
        let key = self.keys.get(&sender.role).copied();
        self.bytes_from(if self.hosts { sender.id as u8 } else { 1 }, key, &bytes[..length]);
    }

    pub fn bytes(&mut self, bytes: &[u8]) {
        self.bytes_from(1, None, bytes);
    }

    fn bytes_from(&mut self, host: u8, key: Option<u8>, bytes: &[u8]) {
        let from = SocketAddr::from((Ipv4Addr::new(self.network, 0, 0, host), 4000));
        self.cluster.packet(HeardPacket { at: self.now, from, key, packet: Packet::parse(bytes) });
    }

    pub fn findings(&self) -> Vec<Finding> {
        let findings = judge(&self.cluster, self.now);
        let is_known =
            |finding: &Finding| kinds_of(finding.severity).iter().any(|(name, _)| *name == finding.kind);
        assert!(findings.iter().all(is_known), "{findings:?}");
        findings
    }

    /// The kinds of the problems.
    pub fn problems(&self) -> Vec<&'static str> {
        self.kinds(Severity::Problem)
    }

    pub fn warnings(&self) -> Vec<&'static str> {
        self.kinds(Severity::Warning)
    }

    fn kinds(&self, severity: Severity) -> Vec<&'static str> {
        let findings = self.findings();
        findings.iter().filter(|finding| finding.severity == severity).map(|finding| finding.kind).collect()
    }

    /// Message and advice of the finding of this kind.
    pub fn told(&self, kind: &str) -> (String, String) {
        let finding = self.findings().into_iter().find(|finding| finding.kind == kind).expect("it is found");
        (finding.message, finding.advice)
    }
}
