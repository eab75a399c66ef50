//! Other senders to the groups: processes of clusters, and foreign programs.

use paxos_admin::health::strangers::{self, Stranger, StrangerReason};
use paxos_core::limits::DOCTOR_PROCESSES;
use paxos_core::protocol::Nanos;
use std::net::SocketAddr;
use wire::{Packet, ProcessId, Refusal};

#[derive(Clone, Copy, Debug)]
pub struct HeardProcess {
    pub sender: ProcessId,
    pub at: SocketAddr,
    pub cluster: u32,
    /// The log that it follows; 0 while it knows none.
    pub log: u32,
    pub packets: u64,
    first: Nanos,
    last: Nanos,
}

/// All senders that are no doctors.
#[derive(Debug, Default)]
pub struct Strangers {
    processes: Vec<HeardProcess>,
    pub refused: Vec<Stranger>,
    /// Packets of processes for which there was no room.
    pub unlisted: u64,
}

impl HeardProcess {
    /// Whether this and another process have one role and id in one cluster, and ran at the same
    /// time.
    pub fn shares_id(&self, other: &HeardProcess) -> bool {
        (self.sender.role, self.sender.id, self.cluster)
            == (other.sender.role, other.sender.id, other.cluster)
            && self.sender.incarnation != other.sender.incarnation
            && self.first.max(other.first) < self.last.min(other.last)
    }
}

impl Strangers {
    pub fn heard(&mut self, now: Nanos, from: SocketAddr, packet: &Packet<'_>) {
        let (cluster, log) = (packet.header.cluster.get(), packet.header.log.get());
        let known = self.processes.iter_mut().find(|process| {
            process.sender == packet.sender && process.cluster == cluster && process.at == from
        });
        if let Some(process) = known {
            process.packets += 1;
            process.last = now;
            process.log = if log > 0 { log } else { process.log };
        } else if self.processes.len() < DOCTOR_PROCESSES {
            let sender = packet.sender;
            self.processes.push(HeardProcess {
                sender,
                at: from,
                cluster,
                log,
                packets: 1,
                first: now,
                last: now,
            });
        } else {
            self.unlisted += 1;
        }
    }

    pub fn refused(&mut self, now: Nanos, from: SocketAddr, refusal: Refusal) {
        strangers::note(&mut self.refused, now, from, StrangerReason::Refused(refusal));
    }

    /// The processes, by role and id.
    pub fn processes(&self) -> Vec<HeardProcess> {
        let mut all = self.processes.clone();
        all.sort_by_key(|process| (process.sender.role, process.sender.id, process.sender.incarnation));
        all
    }
}
