//! Protocol levels: what the processes of a log may send and store.
//!
//! The packet version stays the same, so that any two releases find each other. A higher level adds
//! packet kinds and [control entries](crate::Control). A program cannot parse a batch above its own
//! level. So it never reads past the entry that raises the log's level, and never misreads it.

use crate::{Body, MemberList, Packet, Role};

/// The level of release 0.2, and of every log until an entry raises it.
pub const BASE: u8 = 1;
/// The level of release 0.3. It adds control entries, and with them the saved positions of replicas.
pub const CONTROLS: u8 = 2;
/// The level of release 0.4. It adds changes of members, named services with versions, and fragments.
pub const MEMBERS: u8 = 3;
/// The level of release 0.5. It adds the recorded shapes of typed services.
pub const SHAPES: u8 = 4;
/// The same level adds successors and addresses to the member list.
pub const SEATS: u8 = SHAPES;
/// The same level adds reads that need no entry.
pub const READS: u8 = SHAPES;
/// It also lets idle nodes bundle their heartbeats.
pub const BUNDLES: u8 = SHAPES;
/// The level of release 0.6. It adds the record of a recovery to the log.
pub const RECOVERIES: u8 = 5;
/// It also lets a replica mark the calls that it has judged for all others.
pub const DOORS: u8 = RECOVERIES;
/// It also gives each service its own request ids, lets a service begin late, and puts the keys of
/// events into their ids.
pub const SERVICES: u8 = RECOVERIES;
/// It also lets an acceptor report while it waits for its disk.
pub const BUSY_DISKS: u8 = RECOVERIES;
/// The level of release 0.7.
pub const RULES: u8 = 6;
/// It lets proposers tell each other whom they hear.
pub const REACH: u8 = RULES;
/// Acceptors that greet with this level compare their logs, whatever the level of the log is.
pub const LOG_DIGESTS: u8 = RULES;
/// It lets a door send the arguments of a command as a snapshot would store them.
pub const EXACT_ARGUMENTS: u8 = RULES;
/// It lets a proposal say that another one follows at once.
pub const BURSTS: u8 = RULES;
/// The highest level that this program supports.
pub const HIGHEST: u8 = RULES;

/// The highest level that this program shares with the release `major.minor`.
pub fn of_release(major: u16, minor: u16) -> u8 {
    match (major, minor) {
        (0, ..=2) => BASE,
        (0, 3) => CONTROLS,
        (0, 4) => MEMBERS,
        (0, 5) => SHAPES,
        (0, 6) => RECOVERIES,
        _ => RULES,
    }
}

/// The level that a program needs to parse this packet.
pub fn of_packet(packet: &Packet<'_>) -> u8 {
    match packet.body {
        Body::Phase2a(..) | Body::Phase2aFragment(..) if packet.has(crate::flags::WAITING) => BURSTS,
        Body::Phase2a(_, batch) if packet.has(crate::flags::ASK) => batch.level().max(MEMBERS),
        Body::Phase2a(_, batch) | Body::Repair(_, batch) => batch.level(),
        Body::Request(_, batch) => batch.level().max(CONTROLS),
        Body::Retention(_) | Body::Pressure(_) => CONTROLS,
        Body::ClockReading(_) | Body::ReplicaReport(..) | Body::Invite(..) => CONTROLS,
        Body::ReplicaHealth(..) | Body::KeyList(..) => MEMBERS,
        Body::Members(_, list) => MemberList::level_of(list),
        Body::Report(_) if packet.has(crate::flags::WAITING) => BASE, // its sender may not know the level
        Body::Report(_) if packet.sender.role == Role::Acceptor => BUSY_DISKS,
        Body::Bundle(..) => BUNDLES,
        Body::LogDigest(_) => LOG_DIGESTS,
        Body::Reach(_) => REACH,
        Body::Settings(..) => MEMBERS,
        Body::SeatReport(..) => SEATS,
        Body::ReadRequest(_) | Body::ReadIndex(..) => READS,
        Body::ServiceReport(_) => MEMBERS,
        Body::Admission(_) => MEMBERS,
        Body::BlackHoles(..) => RULES,
        Body::ComparisonReport(_) => SHAPES,
        _ if packet.kind.is_fragment() => MEMBERS,
        _ => BASE,
    }
}
