//! Ends the former nodes of a log that `paxos recover` has replaced.
//!
//! After a recovery with fewer nodes, the former ones may be a majority of the old log, which
//! nobody outvotes. So the nodes of the new log tell them (invariant 30). The
//! member list records the recovery, and every node makes that *claim*: to each acceptor of another
//! log that it hears, and to the former addresses. If the log was stored below level 5, only the
//! survivor knows, from a marker on its disk.
//!
//! A restore or a second log makes no claim.
//!
//! Two survivors of one log may both be recovered while they cannot hear each other. The later
//! recovery is the operator's last word, so it supersedes the earlier one too.
//!
//! The claim may also come from a recovered copy of a running node's disk. So a former node stops
//! voting at once, but ends only if the survivor's id then stays silent in the old log (invariant
//! 24).

use super::{Eligibility, Nanos};
use crate::limits::ACCEPTORS_MAX;
use crate::protocol::notice::Stop;
use crate::protocol::outbox::{Outbox, To};
use crate::protocol::safety::acceptor_state::AcceptorState;
use crate::protocol::safety::rights::Hold;
use core::net::SocketAddr;
use wire::{Body, Kind, Packet, RecoveryRecord, Role, SeatReport};
use zerocopy::FromZeros;

/// One run of `paxos recover`, by the ids of its logs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Supersession {
    pub old: u32,
    pub new: u32,
}

pub(super) type Claims = heapless::Vec<Claim, ACCEPTORS_MAX>;

/// An acceptor says that a recovery from the disk of `survivor` has superseded this one's log.
pub(super) struct Claim {
    survivor: u16,
    logs: Supersession,
    since: Nanos,
    /// When that id was last heard in the old log, if it was heard after the claim.
    contradicted: Option<Nanos>,
}

impl Supersession {
    /// Whether an acceptor sends this packet from a log that the markers on this disk name, perhaps
    /// in several steps.
    fn is_marked(packet: &Packet<'_>, out: &Outbox) -> bool {
        let recoveries = &out.host().recoveries;
        let predecessor = |log: &u32| recoveries.iter().find(|one| one.new == *log).map(|one| one.old);
        let oldest = record(out).map_or(out.log_id(), |record| record.logs[0]);
        let former_logs = core::iter::successors(predecessor(&oldest), predecessor);
        is_of_acceptor(packet, out)
            && former_logs.take(recoveries.len()).any(|log| log == packet.header.log.get())
    }

    /// Whether this may be the question of a former node, which believes a claim only after an
    /// answer. Its first questions name no log, and the next one would come after it has begun to
    /// vote.
    pub fn needs_answer(packet: &Packet<'_>, out: &Outbox) -> bool {
        let log = packet.header.log.get();
        let is_former = match record(out) {
            Some(record) => log == 0 || record.logs.contains(&log),
            None => log == 0 && !out.host().recoveries.is_empty(),
        };
        matches!(packet.body, Body::Hello(hello, _) if hello.asked().is_some())
            && (is_former && is_of_acceptor(packet, out) || Supersession::is_marked(packet, out))
    }

    /// Answers a greeting from another log. The driver calls this also for packets that it has
    /// refused, because a former node may take the survivor for a neighbour, and never answer its
    /// questions.
    #[cold]
    pub fn announce(from: SocketAddr, packet: &Packet<'_>, out: &mut Outbox) {
        let is_greeting = matches!(packet.kind, Kind::Hello | Kind::JoinAnswer);
        if !is_greeting || packet.header.log.get() == 0 || !is_of_acceptor(packet, out) {
            return;
        }
        if Supersession::is_marked(packet, out) {
            let report = SeatReport { supersedes: packet.header.log, ..SeatReport::new_zeroed() };
            out.send(To::Peer(from), &report, &[]);
        } else {
            claim(from, out);
        }
    }

    /// What an acceptor claims with this packet about the log `own`.
    #[inline]
    pub fn claimed(packet: &Packet<'_>, own: u32) -> Option<Supersession> {
        let Body::SeatReport(report, _) = packet.body else { return None };
        let (old, new) = (report.supersedes.get(), packet.header.log.get());
        let is_valid = packet.sender.role == Role::Acceptor && old != 0 && ![0, old].contains(&new);
        (is_valid && old == own).then_some(Supersession { old, new })
    }

    /// The same if the sender's log and the log `own` were recovered from one log, and the sender's
    /// was later.
    fn outdone(packet: &Packet<'_>, own: u32, record: &RecoveryRecord) -> Option<Supersession> {
        let Body::SeatReport(report, _) = packet.body else { return None };
        let Supersession { new, .. } =
            record.logs.iter().find_map(|old| Supersession::claimed(packet, *old))?;
        let is_later = (report.list_version.get(), new) > (record.time, own);
        (is_later && new != own && !record.logs.contains(&new)).then_some(Supersession { old: own, new })
    }
}

/// What the member list of this process's own log says about a recovery.
fn record(out: &Outbox) -> Option<&RecoveryRecord> {
    out.members().filter(|list| list.log == out.log_id())?.recovery.as_ref()
}

fn is_of_acceptor(packet: &Packet<'_>, out: &Outbox) -> bool {
    (packet.sender.role, packet.header.cluster.get()) == (Role::Acceptor, out.layout().cluster)
}

/// Makes the recorded claims. The receiver knows whether one of them concerns its log.
fn claim(to: SocketAddr, out: &mut Outbox) {
    let report = |out: &Outbox, at: usize| {
        let RecoveryRecord { survivor, time, logs, .. } = record(out)?;
        let (list_version, heard, supersedes) = ((*time).into(), (*survivor).into(), (*logs.get(at)?).into());
        Some(SeatReport { list_version, heard, supersedes, ..SeatReport::new_zeroed() })
    };
    for at in 0..wire::SUPERSEDED_MAX {
        if let Some(report) = report(out, at) {
            out.send(To::Peer(to), &report, &[]);
        }
    }
}

impl Eligibility {
    /// Notes a claim or its contradiction.
    #[cold]
    pub(super) fn update_claims(
        &mut self,
        now: Nanos,
        packet: &Packet<'_>,
        state: &AcceptorState,
        out: &mut Outbox,
    ) {
        let (membership, sender) = (state.membership(), packet.sender);
        let own = membership.bound_log().unwrap_or(0);
        let recorded_survivor = match packet.body {
            Body::SeatReport(report, _) if report.list_version.get() > 0 => Some(report.heard.get()),
            _ => None,
        };
        let is_credible = match (recorded_survivor, membership.list()) {
            (Some(survivor), _) => survivor != self.setup.me.id,
            (None, Some(list)) => list.node(sender.id).is_some(),
            (None, None) => membership.voters().contains(&sender.id),
        };
        let survivor = recorded_survivor.unwrap_or(sender.id);
        let outdone = || Supersession::outdone(packet, own, membership.list()?.recovery.as_ref()?);
        self.claims.retain(|claim| claim.logs.old == own);
        if let Some(logs) = Supersession::claimed(packet, own).or_else(outdone)
            && is_credible
            && self.claims.iter().all(|claim| claim.logs != logs)
        {
            if self.claims.is_full() {
                self.claims.remove(0);
            }
            self.claims.extend([Claim { survivor, logs, since: now, contradicted: None }]);
            self.ask_how_far(out); // A running holder of that id answers at once.
        } else if (sender.role, packet.header.log.get()) == (Role::Acceptor, own) {
            for claim in self.claims.iter_mut().filter(|claim| claim.survivor == sender.id) {
                claim.contradicted = Some(now);
            }
        }
        self.holds.set(Hold::Superseded, self.claims.iter().any(|claim| claim.contradicted.is_none()));
    }

    /// With each heartbeat. A former node looks for nobody but the nodes of its own log, and those
    /// may all be gone. They take turns, because packets for a host that is off use up the send
    /// buffer for seconds.
    pub(super) fn seek_former_nodes(&self, now: Nanos, out: &mut Outbox) {
        let Some(former) = record(out).map(|record| &record.former).filter(|former| !former.is_empty())
        else {
            return;
        };
        let address = former[(now / self.setup.heartbeat) as usize % former.len()].address;
        if address != self.setup.address {
            claim(address, out);
        }
    }

    /// With each heartbeat. No packet is late by the suspicion time, so a contradiction after that
    /// time is final.
    pub(super) fn review_claims(&self, now: Nanos, out: &mut Outbox) {
        for &Claim { survivor, logs, since, contradicted } in &self.claims {
            let heard = contradicted.unwrap_or(since);
            if heard < since + self.setup.suspect && now >= heard + self.setup.suspect {
                out.stop(Stop::Recovered { survivor, own: logs.old, new: logs.new });
            }
        }
    }
}
