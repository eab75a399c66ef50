//! Tells a watcher whom it must have heard, so that it need not listen for whole periods.
//!
//! A watcher can ask for reports, but a deaf process misses the question, and a stranger ignores it. Only
//! their periodic packets show them. A proposer hears these all the time, so its status has a digest of the
//! processes that have reported lately. A watcher that has heard the same ones has nothing more to wait for.

use crate::limits::{MS, ROLL_MAX};
use crate::protocol::Nanos;
use wire::status::state;
use wire::{Body, Packet, ProcessId, RollDigest};

/// How long it takes to hear two reports of a process with this period.
pub fn warm_up(period: Nanos) -> Nanos {
    (period / 10).saturating_mul(22).saturating_add(200 * MS)
}

/// The processes that a watcher would have heard, if it had listened beside this proposer.
pub struct RollCall {
    me: ProcessId,
    cluster: u32,
    period: Nanos,
    /// Each process that has reported, and when it leaves the roll.
    heard: heapless::Vec<(ProcessId, Nanos), ROLL_MAX>,
    /// Before this time a watcher could hear more than the roll says.
    complete_from: Nanos,
}

impl RollCall {
    /// `period`: the time between two reports.
    pub fn new(now: Nanos, me: ProcessId, cluster: u32, period: Nanos) -> RollCall {
        let complete_from = now.saturating_add(warm_up(period));
        RollCall { me, cluster, period, heard: heapless::Vec::new(), complete_from }
    }

    /// Takes a packet that the proposer has seen.
    #[inline]
    pub fn on_packet(&mut self, now: Nanos, packet: &Packet<'_>) {
        if packet.header.cluster.get() != self.cluster {
            self.on_stranger(now);
        } else if let Body::ProcessStatus(status, _) = packet.body {
            self.heard.retain(|(known, until)| *known != packet.sender && now < *until);
            let until = now + warm_up(u64::from(status.period_ms.get()) * MS);
            if !status.is(state::ENDING) && self.heard.push((packet.sender, until)).is_err() {
                self.complete_from = self.complete_from.max(until);
            }
        }
    }

    /// The proposer has refused a packet, or seen one of another cluster.
    pub fn on_stranger(&mut self, now: Nanos) {
        self.complete_from = self.complete_from.max(now.saturating_add(warm_up(self.period)));
    }

    /// The digest of the roll, which includes the proposer. `None`: the roll is incomplete.
    pub fn digest(&self, now: Nanos) -> Option<RollDigest> {
        let others = self.heard.iter().filter(|(known, until)| *known != self.me && now < *until);
        (now >= self.complete_from).then(|| RollDigest::of(others.map(|(known, _)| *known).chain([self.me])))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use wire::{Layout, ProcessStatus, Role, Stamp};
    use zerocopy::FromZeros;

    const S: Nanos = 1_000 * MS;
    const CLUSTER: u32 = 0xC1;
    const ME: ProcessId = ProcessId { role: Role::Proposer, id: 1, incarnation: 7 };

    fn learner(id: u16) -> ProcessId {
        ProcessId { role: Role::Learner, id, incarnation: 9 }
    }

    fn report(roll: &mut RollCall, now: Nanos, (sender, cluster): (ProcessId, u32), bits: u32) {
        let status = ProcessStatus { period_ms: 1000.into(), state: bits.into(), ..FromZeros::new_zeroed() };
        let (mut bytes, layout) = ([0; 1472], Layout { packet: 1472, cluster, trailer: 0 });
        let length = wire::encode(&mut bytes, layout, sender, Stamp::default(), &status, &[]);
        roll.on_packet(now, &Packet::parse(&bytes[..length]).unwrap());
    }

    fn names(roll: &RollCall, now: Nanos, all: &[ProcessId]) -> bool {
        roll.digest(now).is_some_and(|roll| roll.digest == RollDigest::of(all.iter().copied()).digest)
    }

    #[test]
    fn a_process_is_on_the_roll_until_it_ends_or_misses_two_reports() {
        let mut roll = RollCall::new(0, ME, CLUSTER, S);
        (1..=2).for_each(|id| report(&mut roll, 2 * S, (learner(id), CLUSTER), 0));
        assert!(roll.digest(2 * S).is_none(), "a new proposer has not heard everybody yet");
        assert!(names(&roll, 3 * S, &[learner(2), ME, learner(1)]));
        assert!(!names(&roll, 3 * S, &[ME, learner(1)]));
        report(&mut roll, 3 * S, (learner(2), CLUSTER), state::ENDING);
        assert!(names(&roll, 4 * S, &[ME, learner(1)]));
        assert!(names(&roll, 5 * S, &[ME]));
    }

    #[test]
    fn there_is_no_digest_after_a_stranger_or_in_a_crowd() {
        let mut roll = RollCall::new(0, ME, CLUSTER, S);
        report(&mut roll, 10 * S, (learner(1), CLUSTER + 1), 0);
        assert!(roll.digest(12 * S).is_none() && names(&roll, 13 * S, &[ME]));
        (0..=ROLL_MAX as u16).for_each(|id| report(&mut roll, 20 * S, (learner(id), CLUSTER), 0));
        assert!(roll.digest(22 * S).is_none() && names(&roll, 23 * S, &[ME]));
    }
}
