//! What a node sees of the world during a turn: a network and a journal thread, either of which a
//! crash may cut short.

use super::World;
use super::health::host_of;
use crate::disk::Disk;
use crate::process::{PendingJob, ProcessIo};
use crate::script::Moment;
use core::net::SocketAddr;
use paxos_core::driver::roster::is_proposal;
use paxos_core::driver::{Receipt, Transmit};
use paxos_core::journal::Append;
use paxos_core::limits::{MS, US};
use paxos_core::node::{DiskJob, Environment};
use paxos_core::protocol::notice::CampaignCause;
use paxos_core::protocol::{Nanos, Notice, Outbox, Process, To};
use wire::{Kind, Role, flags};

pub(super) struct Surroundings<'a> {
    pub world: &'a mut World,
    pub start: usize,
    pub io: &'a mut ProcessIo,
}

impl World {
    /// When a journal thread begins a job that it gets now, and how long the node takes to hear of its end.
    pub(super) fn draw_thread_delays(&mut self) -> (Nanos, Nanos) {
        let World { now, chance, round_costs, .. } = self;
        let longest = if round_costs.is_some() { US } else { chance.pick(&[50 * US, 50 * US, 2 * MS]) };
        (*now + chance.below(longest), chance.below(longest / 2))
    }
}

impl Surroundings<'_> {
    fn emit(&mut self, role: Role, run: &Transmit<'_>, bytes: &[u8], leaves: bool) {
        if !self.io.is_muted && self.io.verdict.is_ok() {
            self.io.verdict = self.world.send(self.start, self.io.sender(role), run, bytes, leaves);
        }
    }

    /// Begins the crash that waits for this role, if its turn does something.
    fn meet_doom(&mut self, role: Role, out: &mut Outbox) {
        // Scripts could not revive a process of the cluster that they do not mean.
        if self.world.is_in_other_cluster() {
            return;
        }
        let me = self.io.state(role).me;
        let Some(at) = self.world.doomed.iter().position(|crash| crash.who.is(me)) else { return };
        let writes = out.journal().map(|frame| frame.wanted());
        let acts = match (self.world.doomed[at].moment, writes) {
            (Moment::BeforeWriting | Moment::BeforeSyncing, Some(writes)) => writes,
            _ => !out.is_empty() || out.is_ahead_of_disk(),
        };
        if acts {
            let crash = self.world.doomed.remove(at);
            let how = if crash.power { "loses power" } else { "crashes" };
            self.world.tell(format_args!("--- {me} {how}: {:?}", crash.moment));
            self.io.doom = Some((role, crash));
        }
    }
}

impl Environment<Disk> for Surroundings<'_> {
    fn received(&mut self, role: Role, group: Option<Role>, receipt: &Receipt<'_>) {
        if let Some(refusal) = receipt.fault {
            self.world.counts.refused[refusal.index()] += 1;
        }
        if let Ok(packet) = receipt.packet
            && (group.is_some() || self.world.conditions.unicast)
        {
            let state = self.io.state(role);
            state.hearing.heard(self.world.now, (host_of(packet.sender), 0).into(), host_of(state.me));
        }
        if role == Role::Acceptor
            && receipt.packet.is_ok_and(|packet| packet.kind == Kind::Phase2a && packet.has(flags::ASK))
        {
            self.world.count("vote asked for");
        }
        if let (Ok(packet), Role::Acceptor | Role::Proposer) = (receipt.packet, role) {
            let state = self.io.state(role);
            let list = self.world.checker.list_of(packet);
            state.evidence.note_in(list, state.campaign, packet);
        }
    }

    fn acted(&mut self, role: Role, process: &dyn Process, out: &mut Outbox) {
        let state = self.io.state(role);
        state.is_unchecked = true;
        for notice in &out.take_notices() {
            match notice {
                Notice::Member { how, .. } => state.admitted = Some(*how),
                Notice::Campaign { cause, .. } => {
                    self.world.counts.campaigns += 1;
                    self.world.counts.rescues += u64::from(matches!(cause, CampaignCause::Unserved { .. }));
                }
                Notice::WentBack { .. } => state.has_met_objection = true,
                Notice::Moved { .. } | Notice::Blank => state.bond.leave(state.me),
                _ => {}
            }
            self.world.counts.warnings += u64::from(notice.is_warning(true));
            self.world.tell(format_args!("    {}: {notice}", state.me));
        }
        state.output.extend(out.output().joined(process.send_buffer()));
        out.output().printed(process.send_buffer());
        if role == Role::Learner {
            self.world.reverts.note_output(state.me.id, out.output());
        }
        if self.io.doom.is_none() && !self.io.is_muted {
            self.meet_doom(role, out);
        }
    }

    fn send<'a>(&mut self, role: Role, transmits: impl Iterator<Item = Transmit<'a>>) {
        let packets = transmits.flat_map(|run| run.bytes.chunks(run.segment).map(move |bytes| (run, bytes)));
        let Some((_, crash)) = self.io.doom.filter(|(doomed, _)| *doomed == role) else {
            return packets.for_each(|(run, bytes)| {
                if run.to == To::Group(Role::Acceptor) && is_proposal(bytes) {
                    self.world.counts.copies = run.addresses().count();
                }
                self.emit(role, &run, bytes, true);
            });
        };
        if crash.moment == Moment::WhileSending {
            let packets: Vec<_> = packets.collect();
            let leave = self.world.chance.below(packets.len() as u64 + 1) as usize;
            packets[..leave].iter().for_each(|(run, bytes)| self.emit(role, run, bytes, true));
        }
        self.io.is_muted = true;
    }

    /// A bundle would carry its packets past a fault that names their role or kind. Partitions part whole nodes.
    fn takes_bundles(&self) -> bool {
        let network = &self.world.network;
        network.cuts.is_empty() && network.holds.is_empty()
    }

    fn passed(&mut self, role: Role, _: SocketAddr, transmit: &Transmit<'_>) {
        // Packets for a group went through `send`, even if nobody else listens.
        if matches!(transmit.to, To::Peer(_)) {
            transmit.bytes.chunks(transmit.segment).for_each(|bytes| self.emit(role, transmit, bytes, false));
        }
    }

    fn start_job(&mut self, mut job: DiskJob<Disk>) {
        let (begun, return_time) = self.world.draw_thread_delays();
        let due = begun + if job.is_write() { job.medium().slow } else { 0 };
        if !job.is_write() {
            self.world.count("disk read");
        }
        let pending = PendingJob { job, has_run: false, begun, due, return_time };
        assert!(self.io.disk_due().is_none(), "a job runs beside another write or read");
        self.io.job = Some(pending);
    }

    /// A process may lack a thread or a descriptor.
    fn reserve_append(&mut self, _: &Disk, _: u64) -> bool {
        !self.world.chance.once_in(100)
    }

    fn start_append(&mut self, append: Append, disk: &Disk) {
        self.world.begin_append(self.io, disk, append);
    }
}
