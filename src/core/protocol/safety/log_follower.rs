//! Which log a process follows.
//!
//! When a majority of the acceptors has lost its memory they begin a new log, under a new random
//! number. Every packet names the log that it belongs to. A process that has delivered something of
//! the former log must stop, rather than mix two orders. Any other process goes over to the new
//! log. A single packet is not enough for either, since it may be old. A majority of the acceptors
//! must say so, each in its latest start.
//!
//! The latest start of an acceptor is the one with the highest number, which comes from its host's
//! clock. That clock may have been ahead once. So an earlier start counts as the latest after the
//! later one has been silent for the suspicion time: no packet of the network is that late.
//!
//! Once the members have changed, former hosts with outdated files may found a second log under the same ids.
//! After a recovery, former hosts may go on with the old one. So the roles of a durable or listed node follow their
//! own acceptor, and others stay with a log that is still heard.

use super::quorum::Acceptors;
use crate::limits::ACCEPTORS_MAX;
use crate::protocol::Nanos;
use crate::protocol::notice::{Notice, Stop};
use crate::protocol::outbox::Outbox;
use wire::{Body, Kind, MemberList, Packet, Role};

/// Whether a packet may pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PacketAdmission {
    /// It belongs to the log that is followed, or to no log at all.
    Granted,
    /// It belongs to another log, and must be ignored.
    Refused,
    /// It belongs to the log that is followed from now on. The process must forget what it knows of
    /// the former one.
    Restart,
}

/// How a packet's log relates to the one that is followed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LogRelation {
    Followed,
    Other,
    /// A majority of the acceptors follows another log.
    MajorityElsewhere(u32),
}

#[derive(Clone, Debug)]
pub struct LogFollower {
    log_id: u32,
    acceptors: Acceptors,
    suspect: Nanos,
    /// By acceptor.
    latest: [LatestPacket; ACCEPTORS_MAX],
    /// When an acceptor of the followed log, or an ack of its leader, was last heard.
    heard: Nanos,
}

/// The latest packet that was heard of an acceptor.
#[derive(Clone, Copy, Debug, Default)]
struct LatestPacket {
    /// The start of its sender, and its number.
    stamp: (u64, u64),
    /// The log that it named.
    log_id: u32,
    heard: Nanos,
    /// When its id was last heard in the followed log. A restored copy may use the id too.
    followed: Option<Nanos>,
}

impl LogFollower {
    /// `suspect`: after this silence an acceptor's start is over.
    pub fn new(acceptors: &Acceptors, suspect: Nanos) -> LogFollower {
        LogFollower {
            log_id: 0,
            acceptors: acceptors.clone(),
            suspect,
            latest: [LatestPacket::default(); ACCEPTORS_MAX],
            heard: 0,
        }
    }

    /// Follows this log from the beginning. 0: the first that is heard of.
    pub fn following(self, log_id: u32) -> LogFollower {
        LogFollower { log_id, ..self }
    }

    /// The log that this process follows; 0 while it knows of none.
    #[inline]
    pub fn log_id(&self) -> u32 {
        self.log_id
    }

    /// Decides whether a packet of another process may pass. If a majority of the acceptors follows
    /// another log, a process that has delivered something stops.
    #[inline]
    pub fn admit(
        &mut self,
        now: Nanos,
        packet: &Packet<'_>,
        has_delivered: bool,
        out: &mut Outbox,
    ) -> PacketAdmission {
        if out.refuses_log(packet) {
            return PacketAdmission::Refused;
        }
        if let Body::Members(..) = packet.body {
            out.hear_members(packet, out.host().home_log != 0 || self.hears_majority(now));
            out.members().into_iter().for_each(|list| self.follow_members(list));
        }
        let own = self.log_id;
        match self.judge(now, packet) {
            LogRelation::Followed => {
                out.set_log_id(self.log_id);
                PacketAdmission::Granted
            }
            LogRelation::Other => {
                out.count_packet_of_other_log();
                PacketAdmission::Refused
            }
            LogRelation::MajorityElsewhere(_)
                if now < self.heard + 2 * self.suspect
                    && out.members().is_some_and(|list| list.log == own && list.epoch > 0) =>
            {
                PacketAdmission::Refused
            }
            LogRelation::MajorityElsewhere(new) if has_delivered => {
                out.stop(Stop::OtherLog { own, new });
                PacketAdmission::Refused
            }
            LogRelation::MajorityElsewhere(new) => {
                self.log_id = new;
                out.set_log_id(new);
                out.notice(Notice::Moved { log_id: new });
                PacketAdmission::Restart
            }
        }
    }

    /// The voters of this list tell from now on which log the cluster has.
    pub fn follow_members(&mut self, list: &MemberList) {
        let (voters, mut latest) = (Acceptors::of(list), [LatestPacket::default(); ACCEPTORS_MAX]);
        for (packet, id) in latest.iter_mut().zip(voters.ids()) {
            *packet = self.acceptors.index(*id).map_or(*packet, |at| self.latest[at]);
        }
        (self.acceptors, self.latest) = (voters, latest);
    }

    /// Whether a majority of the acceptors was heard in the followed log lately.
    fn hears_majority(&self, now: Nanos) -> bool {
        let heard = self.latest.iter().filter_map(|latest| latest.followed);
        heard.filter(|at| now < at + self.suspect).count() >= self.acceptors.majority()
    }

    /// Compares the log in a packet's header.
    #[inline]
    fn judge(&mut self, now: Nanos, packet: &Packet<'_>) -> LogRelation {
        let log_id = packet.header.log.get();
        if log_id == 0 {
            return if packet.kind.info().names_log { LogRelation::Other } else { LogRelation::Followed };
        }
        // An acceptor may leave a log that came to nothing for another one without a restart. The
        // numbers of its packets tell the order.
        let stamp = (packet.sender.incarnation, packet.header.sequence());
        let place =
            if packet.sender.role == Role::Acceptor { self.acceptors.index(packet.sender.id) } else { None };
        if let Some(at) = place
            && (stamp >= self.latest[at].stamp || now.saturating_sub(self.latest[at].heard) >= self.suspect)
        {
            self.latest[at] = LatestPacket { stamp, log_id, heard: now, ..self.latest[at] };
        }
        if self.log_id == 0 && (packet.sender.role == Role::Acceptor || packet.kind.info().names_log) {
            self.log_id = log_id;
        }
        if log_id == self.log_id || self.log_id == 0 {
            if packet.sender.role == Role::Acceptor || packet.kind == Kind::Ack {
                self.heard = now;
            }
            if let Some(at) = place {
                self.latest[at].followed = Some(now);
            }
            return LogRelation::Followed;
        }
        let followers = self.latest.iter().filter(|latest| latest.log_id == log_id).count();
        if followers >= self.acceptors.majority() {
            LogRelation::MajorityElsewhere(log_id)
        } else {
            LogRelation::Other
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::tests::TestPacket;
    use wire::{FixedBody, Hello, Nack, ProcessId, Stamp};

    const SUSPECT: Nanos = 100;

    fn hears<B: FixedBody>(
        log_follower: &mut LogFollower,
        sender: (Role, u16, u64),
        log: u32,
        body: &B,
    ) -> LogRelation {
        hears_number(log_follower, 0, sender, (0, log), body)
    }

    fn hears_number<B: FixedBody>(
        log_follower: &mut LogFollower,
        now: Nanos,
        (role, id, incarnation): (Role, u16, u64),
        (sequence, log): (u64, u32),
        body: &B,
    ) -> LogRelation {
        let sender = ProcessId { role, id, incarnation };
        let packet = TestPacket::new(sender, Stamp { sequence, log, flags: 0 }, body, &[]);
        log_follower.judge(now, &packet.parse())
    }

    fn nack() -> Nack {
        Nack { refused: wire::Ballot::ZERO.into(), promised: wire::Ballot::new(1, 1, 1).into() }
    }

    fn acceptor(log_follower: &mut LogFollower, id: u16, incarnation: u64, log: u32) -> LogRelation {
        hears(log_follower, (Role::Acceptor, id, incarnation), log, &nack())
    }

    fn log_follower() -> LogFollower {
        LogFollower::new(&Acceptors::new(&[1, 2, 3]), SUSPECT)
    }

    #[test]
    fn the_first_log_that_is_heard_of_is_followed() {
        let mut log_follower = log_follower();
        assert_eq!(acceptor(&mut log_follower, 1, 1, 0), LogRelation::Other, "a claim about no log");
        let hello = Hello { answered: 0.into() };
        assert_eq!(hears(&mut log_follower, (Role::Learner, 1, 1), 0, &hello), LogRelation::Followed);
        assert_eq!((acceptor(&mut log_follower, 1, 1, 7), log_follower.log_id()), (LogRelation::Followed, 7));
        assert_eq!(acceptor(&mut log_follower, 2, 1, 8), LogRelation::Other);
        assert_eq!(log_follower.log_id(), 7);
    }

    #[test]
    fn a_majority_in_another_log_has_moved_and_one_acceptor_has_not() {
        let mut log_follower = log_follower();
        for id in [1, 2, 3] {
            acceptor(&mut log_follower, id, 1, 7);
        }
        assert_eq!(acceptor(&mut log_follower, 1, 2, 8), LogRelation::Other);
        assert_eq!(acceptor(&mut log_follower, 1, 2, 8), LogRelation::Other, "however often it says so");
        assert_eq!(acceptor(&mut log_follower, 2, 2, 8), LogRelation::MajorityElsewhere(8));
    }

    #[test]
    fn old_packets_of_a_former_log_move_nobody() {
        let mut log_follower = log_follower();
        for id in [1, 2, 3] {
            acceptor(&mut log_follower, id, 9, 7);
        }
        for id in [1, 2, 3] {
            assert_eq!(acceptor(&mut log_follower, id, 5, 6), LogRelation::Other);
        }
    }

    #[test]
    fn acceptors_whose_clocks_were_ahead_move_to_a_new_log_once_their_former_starts_are_silent() {
        let mut log_follower = log_follower();
        for id in [1, 2, 3] {
            acceptor(&mut log_follower, id, 1 << 63, 7);
        }
        let mut says =
            |now, id| hears_number(&mut log_follower, now, (Role::Acceptor, id, 5), (0, 8), &nack());
        assert_eq!([says(SUSPECT - 1, 1), says(SUSPECT - 1, 2)], [LogRelation::Other; 2]);
        assert_eq!(
            [says(SUSPECT, 1), says(SUSPECT, 2)],
            [LogRelation::Other, LogRelation::MajorityElsewhere(8)]
        );
    }

    #[test]
    fn old_packets_of_a_log_that_the_same_starts_left_move_nobody() {
        let mut log_follower = log_follower();
        for id in [1, 2, 3] {
            hears_number(&mut log_follower, 0, (Role::Acceptor, id, 9), (20, 7), &nack());
        }
        for id in [1, 2, 3] {
            let belongs = hears_number(&mut log_follower, 0, (Role::Acceptor, id, 9), (19, 6), &nack());
            assert_eq!(belongs, LogRelation::Other);
        }
    }
}
