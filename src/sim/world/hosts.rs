//! The hosts of nodes. Each has its own name, addresses, configuration file and disk (invariant 24).
//!
//! An id has a *present* host, which scripts mean when they name a role. It may also have an *other* host: a successor
//! before it has the seat, and after that the retired one.

use super::World;
use crate::address;
use crate::check::Checked;
use crate::failure::{Failure, hold};
use crate::network::Who;
use crate::process::{Actor, Process, READ_ORDER, RoleView};
use crate::script::{DiskFate, HostStep};
use paxos_core::driver::ListedMember;
use paxos_core::protocol::Stop;
use paxos_core::protocol::acceptor::Supersession;
use paxos_core::protocol::members::{Location, Whereabouts};
use paxos_core::protocol::safety::epochs::epoch_of;
use std::collections::BTreeMap;
use wire::{Body, Kind, ListedNode, MemberList, Packet, ProcessId, Role};

#[derive(Clone, Debug)]
pub struct Host {
    name: String,
    /// The names that it had before it was renumbered.
    former_names: Vec<String>,
    /// The nodes in its configuration file.
    pub file: Vec<ListedNode>,
    /// That file has the line `founders`.
    pub names_founders: bool,
    /// A marker outside the data directory says that the cluster has outgrown the file.
    pub has_marker: bool,
    pub is_other: bool,
    /// Its disk is a stale copy, which cannot keep the promises of the original. It must only stay without a seat.
    pub is_copy: bool,
    /// It is a copy with an address of its own, which no command has named.
    is_clone: bool,
    /// The marker that `paxos recover` has left in its data directory.
    pub recovery: Option<Supersession>,
}

/// By id. Before the first change of members, each id has its first host.
#[derive(Default)]
pub(super) struct Hosts {
    present: BTreeMap<u16, Host>,
    others: BTreeMap<u16, Host>,
    /// The names that commands have given for nodes that have not started yet.
    planned: BTreeMap<u16, String>,
}

/// The key of the disk of an id's other host.
pub(super) fn other_disk(id: u16) -> u16 {
    id | 1 << 15
}

impl Host {
    /// The key of its acceptor's disk.
    pub fn disk(&self, id: u16) -> u16 {
        if self.is_other { other_disk(id) } else { id }
    }

    /// The number of the address that its file has for a role.
    pub fn address(&self, role: Role, id: u16) -> Option<usize> {
        let node = self.file.iter().find(|node| node.id == id);
        node.map_or(address::listed(role, id), |node| address::on_host(&node.host, role))
    }

    fn was_called(&self, name: &String) -> bool {
        self.name == *name || self.former_names.contains(name)
    }

    /// Whether the list has this host as the holder of an id, or as its successor.
    fn is_in(&self, list: &MemberList, id: u16) -> bool {
        let node = list.node(id);
        let nodes = [node.cloned(), node.and_then(ListedNode::next_node)];
        nodes.iter().flatten().any(|node| self.was_called(&node.host))
    }
}

/// Files and addresses.
impl World {
    /// Where a process starts. Only nodes keep files of their own.
    pub(super) fn host_for(&self, id: u16, is_node: bool) -> Host {
        self.hosts.present.get(&id).filter(|_| is_node).cloned().unwrap_or_else(|| Host {
            name: self.host_name(id),
            former_names: Vec::new(),
            file: self.current_file(),
            names_founders: self.have_members_changed(),
            has_marker: false,
            is_other: false,
            is_copy: false,
            is_clone: false,
            recovery: None,
        })
    }

    pub(super) fn host_name(&self, id: u16) -> String {
        self.hosts.present.get(&id).map_or_else(|| address::host_name(id.into()), |host| host.name.clone())
    }

    /// The nodes in the operator's file.
    pub(super) fn current_file(&self) -> Vec<ListedNode> {
        self.acceptors.iter().map(|id| ListedNode::founder(*id, self.host_name(*id), self.ports())).collect()
    }

    /// Every node gets the operator's file, and keeps it from now on. All other hosts are gone.
    pub(super) fn hand_out_files(&mut self) {
        let present = self.acceptors.iter().map(|id| (*id, self.host_for(*id, false))).collect();
        self.hosts = Hosts { present, ..Hosts::default() };
    }

    /// The members begin to change. Some founders cannot write their marker, but never so many that all founders
    /// could be empty at once.
    pub(super) fn leave_markers(&mut self) {
        let is_needed = self.acceptors.len() < 3;
        self.hosts
            .present
            .values_mut()
            .for_each(|host| host.has_marker = is_needed || self.chance.once_in(2));
    }

    /// Names the host on which this id starts next.
    pub(super) fn plan_host(&mut self, id: u16) -> String {
        let name = self.new_host_name();
        self.hosts.planned.insert(id, name.clone());
        name
    }

    fn new_host_name(&mut self) -> String {
        let number = self.homes.len().max(address::LISTED.end.into());
        self.homes.resize(number + 2, usize::MAX);
        address::host_name(number)
    }

    fn ports(&self) -> [u16; 2] {
        if self.conditions.unicast { [7000, 7001] } else { [0; 2] }
    }

    /// What a host has found out about the names in its node's listing.
    pub(super) fn whereabouts(&self, host: &Host, node: Option<&ListedNode>) -> Whereabouts {
        let successor = node.and_then(|node| node.successor.as_ref());
        let names = [Some(&host.name), node.map(|node| &node.host), successor.map(|next| &next.host)];
        let locate = |name: &String| {
            (name.clone(), if *name == host.name { Location::Here } else { Location::Elsewhere })
        };
        Whereabouts {
            site: self.conditions.unicast.then(|| (host.name.clone(), self.ports())),
            address: address::numbered(0).ip(),
            hosts: names.into_iter().flatten().map(locate).collect(),
        }
    }

    /// Each role looks for the others where its newest list has them, and where its file does.
    pub(super) fn follow_members(&self, process: &mut Process) {
        for role in READ_ORDER {
            let Some(driver) = process.node.driver_mut(role) else { continue };
            let Some(list) = driver.out.take_new_members() else { continue };
            let host = &process.io.host;
            driver.host_mut().whereabouts = Some(self.whereabouts(host, list.node(driver.me().id)));
            let differs =
                |node: &&ListedNode| list.node(node.id).is_some_and(|listed| listed.host != node.host);
            let listed = |role| {
                list.nodes.iter().chain(host.file.iter().filter(differs)).map(move |node| {
                    ListedMember::new(
                        role,
                        node.id,
                        address::on_host(&node.host, role).map(address::numbered),
                    )
                })
            };
            if self.conditions.unicast {
                driver.roster_mut().relist(listed(Role::Proposer).chain(listed(Role::Acceptor)).collect());
            }
        }
    }
}

/// Hosts come and go.
impl World {
    /// The host that the last command named for this id starts, with empty disks.
    pub(super) fn start_new_host(&mut self, id: u16) -> Checked {
        let Some(name) = self.hosts.planned.remove(&id) else {
            return Err(Failure::Script(format!("no command has named a new host for node {id}")));
        };
        self.discard_other_host(id)?;
        let mut host = Host { name, is_other: true, ..self.host_for(id, false) };
        host.file.iter_mut().filter(|node| node.id == id).for_each(|node| node.host = host.name.clone());
        self.hosts.others.insert(id, host);
        self.start_other_host(id)?;
        if self.hosts.present.contains_key(&id) { self.advance_hosts() } else { self.swap_hosts(id) }
    }

    pub(super) fn act_on_other_host(&mut self, id: u16, step: HostStep) -> Checked {
        if step != HostStep::Start {
            self.other_process(id).map_or(Ok(()), |start| self.bury(start, true))?;
        }
        if matches!(step, HostStep::LoseDisk | HostStep::LoseVolume) {
            self.members.has_lost |= self.has_successor(id);
            self.storage.forget(other_disk(id));
            self.hosts.others.entry(id).and_modify(|host| host.has_marker &= step == HostStep::LoseDisk);
        }
        if matches!(step, HostStep::RecoverCopy | HostStep::RestoreCopy) {
            let name = self.new_host_name();
            let file = vec![ListedNode::founder(id, name.clone(), self.ports())];
            self.storage.forget(other_disk(id));
            let (disk, recovery) = if step == HostStep::RecoverCopy {
                self.storage.copy(id, other_disk(id));
                self.fork_alone(file[0].clone(), &self.current_file())?
            } else {
                (self.restore_alone(file[0].clone())?, None)
            };
            self.shelve(other_disk(id), disk, false);
            let host = Host { name, file, recovery, names_founders: true, ..self.host_for(id, false) };
            self.hosts.others.insert(id, Host { is_other: true, is_copy: true, ..host });
        }
        match step {
            HostStep::Stop => Ok(()),
            HostStep::TakeClone => self.take_clone(id),
            _ => self.start_other_host(id),
        }
    }

    fn take_clone(&mut self, id: u16) -> Checked {
        self.storage.shelved(id)?;
        self.discard_other_host(id)?;
        self.storage.copy(id, other_disk(id));
        let host = Host { name: self.new_host_name(), ..self.host_for(id, false) };
        self.hosts.others.insert(id, Host { is_other: true, is_copy: true, is_clone: true, ..host });
        let mut file = self.current_file();
        for node in &mut file {
            let clone = self.hosts.others.get(&node.id).filter(|host| host.is_clone);
            clone.into_iter().for_each(|clone| node.host = clone.name.clone());
        }
        self.hosts.others.values_mut().filter(|host| host.is_clone).for_each(|host| host.file = file.clone());
        self.count("cloned");
        Ok(())
    }

    /// The node restarts with its disk under a new name, and all files get that name. A copy of the disk stays
    /// behind on its other host.
    pub(super) fn renumber(&mut self, id: u16) -> Checked {
        self.crash(Who { role: Role::Acceptor, id: Some(id) }, false)?;
        self.discard_other_host(id)?;
        self.storage.copy(id, other_disk(id));
        let (mut host, name) = (self.host_for(id, true), self.new_host_name());
        self.hosts.others.insert(id, Host { is_other: true, is_copy: true, ..host.clone() });
        host.former_names.push(core::mem::replace(&mut host.name, name));
        self.hosts.present.insert(id, host);
        let file = self.current_file();
        self.hosts
            .present
            .values_mut()
            .for_each(|host| (host.file, host.names_founders) = (file.clone(), true));
        self.count("renumbered");
        self.start(Role::Acceptor, id, None)
    }

    /// `paxos recover --alone`. Each former node stays behind as the other host of its id, with its disk and file.
    /// The same command has run on `rival` just before.
    pub(crate) fn recover_alone(&mut self, survivor: u16, rival: Option<u16>) -> Checked {
        self.stop_everything()?;
        let (mut former, nodes) = (Vec::new(), self.current_file());
        for node in nodes.iter().filter(|node| node.id != survivor) {
            let (mut host, mut detached) = (self.host_for(node.id, true), self.storage.take(node.id)?);
            if rival == Some(node.id) {
                (detached.disk, host.recovery) = self.fork_alone(node.clone(), &nodes)?;
                (host.file, host.names_founders) = (vec![node.clone()], true);
                self.count("two survivors recovered");
            }
            former.push((node.id, host, detached));
        }
        self.members.founders = Some((self.cluster, self.founders().to_vec()));
        self.acceptors = vec![survivor];
        self.budget.resize(1);
        let old = self.checker.current().id;
        let is_recorded = self.recover_among(survivor, &nodes)?;
        let recovery = (!is_recorded).then_some(Supersession { old, new: self.checker.current().id });
        self.hosts.present.entry(survivor).and_modify(|host| host.recovery = recovery);
        for (id, host, disk) in former {
            self.storage.give(other_disk(id), disk);
            self.hosts.others.insert(id, Host { is_other: true, is_copy: true, ..host });
        }
        Ok(())
    }

    /// Both hosts of this id are gone for good.
    pub(super) fn discard_hosts(&mut self, id: u16) -> Checked {
        self.hosts.present.remove(&id);
        self.storage.forget(id);
        self.discard_other_host(id)
    }

    /// A successor becomes the present host once some acceptor knows that it has the seat. The operator also switches
    /// off an empty node that waits for an id which the cluster has removed.
    pub(super) fn advance_hosts(&mut self) -> Checked {
        let Some(id) = self.members.subject else { return Ok(()) };
        let Some(list) = self.member_list() else { return Ok(()) };
        let Some(node) = list.node(id) else {
            let is_stranded = |role: RoleView<'_>| {
                matches!(role.actor, Actor::Acceptor(one) if role.me.id == id && one.log_id() == 0)
                    && self.now >= role.started + 2 * self.conditions.suspect
            };
            let is_removed = self.checker.current().epochs.last().is_some_and(|list| list.node(id).is_none());
            let must_end = is_removed && self.alive().any(is_stranded);
            return if must_end {
                self.crash(Who { role: Role::Acceptor, id: Some(id) }, false)
            } else {
                Ok(())
            };
        };
        let is_chosen =
            self.checker.current().epochs.last().and_then(|list| list.node(id)).is_some_and(|last| {
                last.since == node.since
                    && !self.hosts.present.get(&id).is_some_and(|host| host.was_called(&last.host))
            });
        let has_seat = is_chosen && self.hosts.others.get(&id).is_some_and(|other| other.name == node.host);
        if has_seat { self.swap_hosts(id) } else { Ok(()) }
    }

    /// Whether the log gives this id to its other host, now or after the next seal.
    pub(crate) fn has_successor(&self, id: u16) -> bool {
        let planned = self.checker.current().epochs.last().map(MemberList::planned);
        let node = planned.as_ref().and_then(|list| list.node(id));
        node.is_some_and(|node| !self.host_for(id, true).was_called(&node.host))
    }

    pub(crate) fn other_process(&self, id: u16) -> Option<usize> {
        let acceptor = Who { role: Role::Acceptor, id: Some(id) };
        let mut others = self.running_anywhere().filter(|(_, process)| process.io.host.is_other);
        others.find(|(_, process)| process.hosts(acceptor)).map(|(start, _)| start)
    }

    /// An id has one replica in the model, so that one goes over with the seat.
    fn swap_hosts(&mut self, id: u16) -> Checked {
        self.note("seat handed over", id);
        let (old, new) = (self.node_with(id).map(|(start, _)| start), self.other_process(id));
        if self.is_replica(id) {
            self.fail_replica(id)?;
            self.spoil_replica_disk(id, DiskFate::Empty)?;
        }
        for process in old.into_iter().chain(new) {
            self.processes[process].iter_mut().for_each(|process| process.io.host.is_other ^= true);
        }
        let host = self.hosts.others.remove(&id).expect("it takes the seat");
        let retired = self.hosts.present.insert(id, Host { is_other: false, ..host });
        self.hosts.others.extend(retired.map(|host| (id, Host { is_other: true, ..host })));
        self.storage.swap([id, other_disk(id)]);
        if new.is_none() || self.is_replica(id) {
            self.start(if self.is_replica(id) { Role::Learner } else { Role::Acceptor }, id, None)?;
        }
        Ok(())
    }

    fn start_other_host(&mut self, id: u16) -> Checked {
        let Some(host) = self.hosts.others.get(&id).filter(|_| self.other_process(id).is_none()).cloned()
        else {
            return Ok(());
        };
        let is_successor = self.has_successor(id);
        self.count(if is_successor { "new host started" } else { "retired host returned" });
        let has_learner = is_successor && self.places.contains(&(Role::Learner, id)) && !self.is_replica(id);
        let roles = &[Role::Proposer, Role::Acceptor, Role::Learner][..2 + usize::from(has_learner)];
        let start = self.spawn(id, roles)?;
        self.with_process(start, |world, process| {
            process.io.host = host;
            roles.iter().try_for_each(|role| world.start_in(start, process, (*role, id), None))
        })?;
        self.wake(start, self.now);
        Ok(())
    }

    fn discard_other_host(&mut self, id: u16) -> Checked {
        self.act_on_other_host(id, HostStep::Stop)?;
        self.storage.forget(other_disk(id));
        self.hosts.others.remove(&id);
        Ok(())
    }
}

/// Invariants 24 and 30.
impl World {
    /// Only the host that the list of an epoch names may promise, vote or help in it.
    pub(super) fn check_seat(&self, host: &Host, packet: &Packet<'_>) -> Checked {
        // Without a list, a clone cannot know that it has another address.
        if host.is_clone && self.checker.current().epochs.last().is_some() {
            return check_clone(packet);
        }
        let speaks = matches!(packet.kind, Kind::Phase1b | Kind::Phase2b | Kind::JoinAnswer);
        let log =
            self.checker.log(packet.header.log.get()).filter(|_| speaks && !self.checker.is_suspended());
        if let Some(node) = log.and_then(|log| log.epochs.of(epoch_of(packet))?.node(packet.sender.id)) {
            hold!(
                host.was_called(&node.host),
                Seats,
                "{packet}: {} takes the seat of {}",
                host.name,
                node.host
            );
        }
        Ok(())
    }

    /// An acceptor may end as removed only if the log has no place for its host.
    pub(super) fn judge_removal(&self, start: usize, who: ProcessId) -> Checked {
        hold!(
            self.is_retired(start) || self.checker.is_suspended(),
            Seats,
            "{who} ends as removed, and is a member"
        );
        Ok(())
    }

    /// A retired host may end for its id or for its log. So may an empty one that has heard only its namesake.
    pub(super) fn may_give_way(&self, start: usize, stop: Stop) -> bool {
        let is_uninformed = self.processes[start].as_ref().is_some_and(|process| {
            process.role(Role::Acceptor).is_some_and(|role| {
                // The namesake may have told it a list from before its own time.
                let is_listed = |list| process.io.host.is_in(list, role.me.id);
                !role.driver.out.members().is_some_and(is_listed) && self.other_process(role.me.id).is_some()
            })
        });
        if let Stop::LiveLog { .. } = stop {
            return self.processes[start].as_ref().is_some_and(|process| process.io.host.is_copy);
        }
        let is_retired = self.is_retired(start);
        matches!(stop, Stop::SameId { .. } | Stop::OtherLog { .. }) && (is_retired || is_uninformed)
            || matches!(stop, Stop::Recovered { .. } | Stop::Twin { .. } | Stop::StaleCopy { .. })
                && is_retired
    }

    fn is_retired(&self, start: usize) -> bool {
        let Some(process) = &self.processes[start] else { return false };
        if process.io.host.is_clone {
            return true;
        }
        let listed = process.role(Role::Acceptor).zip(self.checker.current().epochs.last());
        listed.is_some_and(|(role, list)| !process.io.host.is_in(list, role.me.id))
    }
}

/// A clone only says what its disk holds. Its proposer stays silent, because clients would find the cluster by it.
fn check_clone(packet: &Packet<'_>) -> Checked {
    let is_allowed = match packet.body {
        Body::JoinAnswer(answer, _) => answer.joiner.get() == 0,
        Body::Hello(..) | Body::Roster(..) | Body::Members(..) => true,
        _ => false,
    };
    hold!(is_allowed, OneOrder, "{packet}: a clone acts in the cluster of its original");
    Ok(())
}
