//! The invariants, held against every packet, every turn and every line of output.
//!
//! The checker stands outside the roles. It sees every packet that leaves a process, and believes no
//! role's count. [`wire::judge`] applies the rules that packets can show, as `wire check` does: from 2a
//! and 2b alone it knows what is chosen, before any process does. Here stands what only the simulator can
//! see: disks, what roles hold, what learners print, how much is sent. The checker stops the run at the
//! first packet that claims too much.
//!
//! | invariant | where |
//! |---|---|
//! | 1 total order, only chosen values, no gaps | judge, [`delivery`], [`logs`], [`evidence`] |
//! | 2 one value per ballot, ballots of one start | judge |
//! | 3 promises never fall, nothing accepted below | judge, [`promises`] |
//! | 4 durable before it is said | [`durable`] |
//! | 5 quorums count distinct acceptors | judge, [`claims`] |
//! | 6 nothing forgotten silently | judge, [`acceptors`] |
//! | 7 acknowledged is delivered | judge, [`claims`], [`delivery`] |
//! | 8 bounds | [`bounds`], [`batches`] |
//! | 9 bytes | the turn of a process, where damaged packets are read |
//! | 10 the same seed, the same run | [`super::World::digest`] |
//! | 12 the log is kept as promised | [`retention`] |
//! | 18 a client or learner costs a constant | [`contacts`] |
//! | 21 no quorum mixes two sets | [`epochs`] |
//! | 24 a seat belongs to one host | [`epochs`], and the hosts of the world |
//! | 25 the failure tolerance | the probes of the world |
//! | 28 a slow disk only slows | the expectations of the adversary |
//! | 29 lost data is never taken for no data | [`durable`], and the disks of the world |
//! | 34 only the order of the peers is served | [`reverts`] |
//! | 40 nobody waits on a log that went back, or skips its values | [`reverts`], and the world's reverts |

pub mod acceptors;
pub mod batches;
pub mod bounds;
pub mod claims;
pub mod contacts;
pub mod delivery;
pub mod durable;
pub mod epochs;
pub mod evidence;
pub mod forks;
mod json;
pub mod logs;
pub mod promises;
pub mod retention;
pub mod reverts;

use super::failure::{Failure, Rule, hold};
use super::process::{Actor, RoleState, RoleView};
use super::stream::Stream;
use acceptors::VotingRecord;
use batches::Batches;
use delivery::{Delivery, Legacy};
use durable::Shadow;
use evidence::Evidence;
use paxos_core::protocol::safety::deliver::ValueFormat;
use paxos_core::protocol::safety::epochs::epoch_of;
use paxos_core::protocol::safety::value_list::{Position, ValueOrigin};
use paxos_core::protocol::{MembershipOrigin, Nanos};
use promises::Promises;
use retention::ChosenControls;
use std::collections::BTreeMap;
use wire::judge::{self, Judge, Place};
use wire::{Body, MemberList, Packet, Role};

/// What a check says.
pub type Checked = Result<(), Failure>;

/// One log of the acceptors: instances begin anew in each, and nothing of one has to do with another.
#[derive(Default)]
pub struct CheckedLog {
    /// As it stands in the headers; 0: what is said of no log.
    pub id: u32,
    pub batches: Batches,
    pub delivery: Delivery,
    controls: ChosenControls,
    ballots: bounds::BallotPace,
    pub epochs: epochs::Epochs,
    /// By the id and the [`wire::ListedNode::since`] of a node.
    records: BTreeMap<(u16, u32), VotingRecord>,
    /// By acceptor: it has said that it trimmed the instances below.
    kept_from: BTreeMap<u16, u64>,
    /// The lives that have founded it with recovered instances. They need no help.
    founders: Vec<u64>,
    cluster: u32,
    /// A recovered or restored log has taken its place.
    is_abandoned: bool,
}

/// All that is known of a run, and what must be true of it.
pub struct Checker {
    judge: Judge,
    /// Packets that the judge has seen.
    judged: u64,
    logs: Vec<CheckedLog>,
    /// The log in which something was chosen last.
    current: usize,
    promises: Promises,
    /// Of the log that ended last, when the order moved to another cluster.
    legacy: Legacy,
    /// Nothing holds any more.
    suspended: bool,
}

/// The fields of [`Checker`] that belong to one cluster.
pub struct ClusterFocus {
    current: usize,
    promises: Promises,
}

impl Checker {
    /// For this set of acceptors.
    pub fn new(acceptors: &[u16]) -> Checker {
        let mut checker = Checker {
            judge: Judge::exact(),
            judged: 0,
            logs: Vec::new(),
            current: 0,
            promises: Promises::new(acceptors),
            legacy: Legacy::default(),
            suspended: false,
        };
        checker.place(0);
        checker
    }

    /// Instances below are chosen in the log in which something was chosen last.
    pub fn frontier(&self) -> u64 {
        self.judge.frontier(self.current().id)
    }

    /// The log in which something was chosen last.
    pub fn current(&self) -> &CheckedLog {
        &self.logs[self.current]
    }

    /// A log, if anything was heard of it.
    pub fn log(&self, id: u32) -> Option<&CheckedLog> {
        self.logs.iter().find(|log| log.id == id)
    }

    /// How many values of one of the world's streams came out of a log, and of those from which the order has
    /// come there.
    pub fn delivered(&self, log: u32, stream: usize) -> u64 {
        let here = self.log(log).map_or(0, |log| log.delivery.delivered(stream));
        here.max(self.legacy.delivered(stream))
    }

    /// For another cluster with these acceptors, in which nothing is chosen yet.
    pub fn new_focus(&mut self, acceptors: &[u16]) -> ClusterFocus {
        ClusterFocus { current: self.place(0), promises: Promises::new(acceptors) }
    }

    /// Watches the other cluster from now on, and leaves this one in its place.
    pub fn swap_focus(&mut self, other: &mut ClusterFocus) {
        core::mem::swap(&mut self.current, &mut other.current);
        core::mem::swap(&mut self.promises, &mut other.promises);
    }

    /// Stops checking: after what has happened the cluster promises nothing.
    pub fn suspend(&mut self) {
        self.suspended = true;
    }

    pub fn is_suspended(&self) -> bool {
        self.suspended
    }

    /// How many logs were founded.
    pub fn log_count(&self) -> usize {
        self.logs.iter().filter(|log| log.id != 0).count()
    }

    /// Values that came out of all logs.
    pub fn lines(&self) -> u64 {
        self.logs.iter().filter(|log| !log.is_abandoned).map(|log| log.delivery.lines()).sum()
    }

    fn place(&mut self, id: u32) -> usize {
        self.logs.iter().position(|log| log.id == id).unwrap_or_else(|| {
            self.logs.push(CheckedLog { id, ..CheckedLog::default() });
            self.logs.len() - 1
        })
    }

    /// Checks that a process has received what it needs to send this packet.
    ///
    /// # Errors
    /// When it has not.
    pub fn is_justified(&self, packet: &Packet<'_>, evidence: &Evidence) -> Checked {
        let log = self.log(packet.header.log.get()).filter(|_| !self.suspended);
        log.map_or(Ok(()), |log| evidence.of(epoch_of(packet)).allows_proposal(packet, &log.batches))
    }

    /// The member list of a packet's epoch, unless that is the first.
    pub fn list_of(&self, packet: &Packet<'_>) -> Option<&MemberList> {
        let epoch = Some(epoch_of(packet)).filter(|epoch| *epoch > 0)?;
        self.current().epochs.of(epoch)
    }

    /// An acceptor has become a member.
    ///
    /// # Errors
    /// When it had no right to.
    pub fn admit(&mut self, role: RoleView<'_>, how: MembershipOrigin) -> Checked {
        let Some(acceptor) = role.member().filter(|_| !self.suspended) else { return Ok(()) };
        let at = self.place(acceptor.log_id());
        if let MembershipOrigin::Seated { .. } = how {
            self.logs[at].epochs.seated(role.me, acceptor)?;
        }
        let is_founder = matches!(how, MembershipOrigin::Joined { .. })
            && self.logs[at].founders.contains(&acceptor.life());
        let how = if is_founder { MembershipOrigin::Founded } else { how };
        let record = self.logs[at].records.entry(acceptors::node_of(role.me, acceptor)).or_default();
        record.admit(role.me, acceptor, (how, role.life), role.evidence.of(acceptor.promised().epoch()))
    }

    /// Looks at more of a process than each turn can afford.
    ///
    /// # Errors
    /// When it holds something wrong.
    pub fn audit(&self, role: RoleView<'_>) -> Checked {
        let Some(log) = self.log(role.driver.out.log_id()).filter(|_| !self.suspended) else { return Ok(()) };
        match role.actor {
            Actor::Acceptor(acceptor) if log.id != 0 => log.audit(role.me, acceptor),
            Actor::Proposer(proposer) => {
                let proposals = proposer.proposals();
                log.delivery.check_sessions(role.me, proposals.sessions(), proposals.digest().until())
            }
            Actor::Learner(learner) => {
                log.delivery.check_sessions(role.me, learner.sessions(), learner.delivered_until())
            }
            _ => Ok(()),
        }
    }

    /// A packet leaves a process. `durable`: what its disk holds, if it keeps one.
    ///
    /// # Errors
    /// What it violates.
    pub fn sent(
        &mut self,
        now: Nanos,
        packet: &Packet<'_>,
        durable: Option<&Shadow>,
        streams: &[Stream],
    ) -> Checked {
        if self.suspended {
            return Ok(());
        }
        if let Some(shadow) = durable {
            shadow.covers(packet)?;
        }
        let id = packet.header.log.get();
        let at = self.place(id);
        self.logs[at].ballots.sent(now, packet)?;
        // After a migration, a replica that starts from its snapshot names the old log in the new cluster.
        if packet.sender.role == Role::Acceptor {
            self.logs[at].cluster = packet.header.cluster.get();
        }
        // A retired founder with its first file may begin a second log, which does not replace the cluster's.
        let is_second =
            self.current().cluster == self.logs[at].cluster && self.current().epochs.last().is_some();
        let CheckedLog { batches, delivery, records, kept_from, founders, controls, epochs, .. } =
            &mut self.logs[at];
        controls.sent(packet)?;
        epochs.sent(packet)?;
        if let Body::Phase2a(body, batch) = packet.body {
            batches.propose(now, packet, body, batch, delivery.applied())?;
        }
        let place = Place { ordinal: self.judged, time_ns: now as i64, frame: 0, input: 0, part: 0 };
        self.judged += 1;
        self.judge.packet(place, packet);
        if let Some(breach) = self.judge.breach() {
            let text = format!("{packet}: {}", breach.text);
            return Err(Failure::Violation { rule: invariant(breach.rule), text });
        }
        match packet.body {
            Body::Phase2a(body, _) => {
                batches.check_watermark(packet, body.ballot(packet.sender), body.decided_until.get())?
            }
            Body::Watermark(body) => {
                batches.check_watermark(packet, body.ballot.get(), body.decided_until.get())?
            }
            Body::Checkpoint(body) => {
                let kept_from = kept_from.entry(packet.sender.id).or_default();
                *kept_from = body.kept_from.get().max(*kept_from);
            }
            Body::Phase2b(body, _, ranges) => {
                let node = epochs.of(body.ballot.get().epoch()).and_then(|list| list.node(packet.sender.id));
                let node = (packet.sender.id, node.map_or(0, |node| node.since));
                records.entry(node).or_default().note_votes(body, ranges)
            }
            Body::NewLog(body, members) if body.recovered_until.get() > 0 => {
                founders.extend(members.iter().map(|member| member.life.get()))
            }
            _ => {}
        }
        let frontier = self.judge.frontier(id);
        while delivery.applied() < frontier {
            let instance = delivery.applied();
            let ballot = self.judge.chosen(id, instance).expect("it lies below the frontier");
            let batch = batches.choose(ballot);
            controls.choose(instance, batch);
            epochs.choose(batch)?;
            delivery.deliver(batch, streams, &mut self.legacy)?;
            if !is_second {
                self.current = at;
            }
        }
        Ok(())
    }

    /// A role has taken a turn in this log, and all that it sent was seen. `volume`: the bytes that an
    /// acceptor has stored in all, unless its journal is busy.
    ///
    /// # Errors
    /// What it violates.
    pub fn turned(
        &mut self,
        role: &mut RoleState,
        (actor, log_id): (Actor<'_>, u32),
        volume: Option<u64>,
        streams: &[Stream],
    ) -> Checked {
        if self.suspended {
            return Ok(());
        }
        let id = match actor {
            Actor::Acceptor(acceptor) => acceptor.log_id(),
            _ => log_id,
        };
        let at = self.place(id);
        let (delivery, frontier) = (&self.logs[at].delivery, self.judge.frontier(id));
        match actor {
            Actor::Acceptor(acceptor) if acceptor.has_outdated_life() => Ok(()),
            Actor::Acceptor(acceptor) => {
                self.promises.promised(role.me, acceptor.life(), acceptor.promised())?;
                if acceptor.is_member() {
                    bounds::store(role.me, acceptor.store().top(), frontier)?;
                    let from = core::mem::replace(&mut role.checked_until, acceptor.complete_until());
                    self.logs[at].check_complete(role.me, acceptor, from)?;
                    self.logs[at].controls.check_trimming(role.me, acceptor.store().kept_from())?;
                    if role.keeps_only_copy {
                        self.logs[at].controls.check_only_copy(role.me, acceptor.store().kept_from())?;
                    }
                    volume.map_or(Ok(()), |volume| role.kept.check(role.me, acceptor, volume))?;
                    role.life = acceptor.life();
                }
                Ok(())
            }
            Actor::Proposer(proposer) => claims::decided(role.me, proposer.decided_until(), frontier),
            Actor::Learner(learner) => claims::decided(role.me, learner.delivered_until(), frontier),
            Actor::Client(client) => {
                claims::former(role.me, client.former(), delivery.former(role.me.id, client.session()))?;
                let stream = role.feed.as_ref().expect("a client has input").stream;
                let delivered = self.delivered(id, stream).min(streams[stream].offered);
                claims::acknowledged(role.me, client.progress().decided, delivered)
            }
        }
    }

    /// A learner hands a program this value.
    ///
    /// # Errors
    /// When another one was chosen there.
    pub fn delivered_value(&self, origin: &ValueOrigin, value: &[u8]) -> Checked {
        let chosen = self.log(origin.position.log_id).and_then(|log| log.delivery.value(origin));
        hold!(
            self.suspended || chosen == Some(value),
            TotalOrder,
            "a program gets a wrong value: {origin:?}"
        );
        Ok(())
    }

    /// A learner prints `new`. Advances [`RoleState::printed`].
    ///
    /// # Errors
    /// When that is not what was chosen there.
    pub fn printed(&mut self, role: &mut RoleState, log_id: u32, new: &[u8]) -> Checked {
        let me = role.me;
        let at = self.place(log_id);
        let delivery = &self.logs[at].delivery;
        if role.view.format != ValueFormat::Json || self.suspended {
            let before = role.printed;
            role.printed += new.len();
            return if self.suspended { Ok(()) } else { delivery.printed(me.id, before, new) };
        }
        for line in new.split_inclusive(|byte| *byte == b'\n') {
            let in_log = |origin: ValueOrigin| ValueOrigin {
                position: Position { log_id, ..origin.position },
                ..origin
            };
            let right = delivery.origin(role.printed).map(in_log);
            let value = json::parse(line).filter(|(origin, _)| Some(*origin) == right);
            hold!(
                value.is_some(),
                TotalOrder,
                "{me} prints {:.200} for {right:?}",
                String::from_utf8_lossy(line)
            );
            let mut bytes = value.map(|(_, bytes)| bytes).unwrap_or_default();
            bytes.push(b'\n');
            delivery.printed(me.id, role.printed, &bytes)?;
            role.printed += bytes.len();
        }
        Ok(())
    }
}

/// The invariant that a rule of the judge is part of.
fn invariant(rule: judge::Rule) -> Rule {
    match rule {
        judge::Rule::OneValue | judge::Rule::Starts => Rule::OneValuePerBallot,
        judge::Rule::OneDecision | judge::Rule::Proposed => Rule::TotalOrder,
        judge::Rule::Decided | judge::Rule::Set | judge::Rule::Lives | judge::Rule::Members => Rule::Quorums,
        judge::Rule::Acknowledged => Rule::Acknowledged,
        judge::Rule::Promises => Rule::Promises,
        judge::Rule::Memory | judge::Rule::Watermarks | judge::Rule::Checkpoints => Rule::Memory,
    }
}

#[cfg(test)]
pub(crate) mod forge;
