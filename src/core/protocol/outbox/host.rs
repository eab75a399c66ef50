//! What the host tells a role. Roles can only read it, because writing needs the [`Driver`].

use super::{BlackHoleList, Outbox};
use crate::driver::Driver;
use crate::limits::{MS, ROLLBACK_SECONDS};
use crate::protocol::Nanos;
use crate::protocol::acceptor::Supersession;
use crate::protocol::members::Whereabouts;
use crate::protocol::transport::sending::rto::RoundTrips;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::SocketAddr;
use wire::ProcessId;

/// Facts about the process and its network. The driver, the node and the engine keep them current.
pub struct HostFacts {
    /// The highest protocol level that the process advertises.
    pub level: u8,
    /// The level to which it raises a log unasked. The simulator lowers it to write logs of earlier releases.
    pub lowest_level: u8,
    /// See [`ROLLBACK_SECONDS`]. The simulator shortens it.
    pub rollback_seconds: u32,
    /// An acceptor compares its log with those of its peers. Only the model checker turns that off.
    pub matches_logs: bool,
    /// The host's wall clock when `now` was 0, in nanoseconds since 1970. Acceptors tell it to replicas.
    pub epoch: Nanos,
    /// What an acceptor tells a new node of the configuration.
    pub settings: String,
    /// Where an acceptor runs. `None`: it passes for any host.
    pub whereabouts: Option<Whereabouts>,
    /// The log that the node's acceptor has on its disk, or whose member list has a place for it; 0 for none. No
    /// other log counts here, so only the acceptor ends the node because of one.
    pub home_log: u32,
    /// The member list of that log has a place for the acceptor.
    pub is_listed: bool,
    /// The id of its node may belong to another host.
    pub may_lack_seat: bool,
    /// The node's disk may hold another order than its peers do, and so may the state of its replica.
    pub withholds_log: bool,
    /// The recoveries that were begun on the acceptor's disk, and that its log could not record.
    pub recoveries: Vec<Supersession>,
    /// The acceptor's disk has no space for another segment.
    pub is_disk_full: bool,
    /// Its file system has less than a segment free. The journal notices that only when it needs the next one.
    pub is_disk_low: bool,
    /// The addresses of the node's other roles.
    pub siblings: heapless::Vec<SocketAddr, 3>,
    /// One of these probes the paths of the host, so this role need not.
    pub has_probing_sibling: bool,
    /// What the probes of this role have found.
    pub black_holes: BlackHoleList,
    /// What the node's acceptor can give these roles. `None`: there is none, or it takes no more.
    pub local_log: Option<LocalLog>,
    /// What the driver has measured. No timeout should be shorter.
    pub round_trips: RoundTrips,
    /// See [`crate::protocol::LogSizes::headroom`].
    pub headroom: usize,
    /// All packets stay on this host, so they meet no link that could be congested.
    pub is_loopback: bool,
    /// Whether any group is a unicast group.
    pub is_unicast: bool,
    /// The node bundles the heartbeats of its roles, so these should fall together.
    pub beats_in_step: bool,
    /// So many plain learners need their own copies that they hear of decisions from the leader alone.
    pub is_wide: bool,
    /// How many copies of each proposal cross this host's link.
    pub copies: usize,
}

/// The decided instances that the acceptor of a node has.
#[derive(Clone, Copy)]
pub struct LocalLog {
    pub address: SocketAddr,
    pub log_id: u32,
    pub kept_from: u64,
    pub complete_until: u64,
    /// Until then the acceptor fetches as fast as the node's link allows.
    pub narrow_until: Nanos,
    /// A majority holds the same log. Until then the other roles may wait for this log, but take nothing from it.
    pub is_confirmed: bool,
}

impl HostFacts {
    pub fn new(me: ProcessId) -> HostFacts {
        HostFacts {
            level: wire::level::HIGHEST,
            lowest_level: wire::level::LOWEST,
            rollback_seconds: ROLLBACK_SECONDS,
            matches_logs: true,
            epoch: (me.incarnation >> 22).saturating_mul(MS),
            settings: String::new(),
            whereabouts: None,
            home_log: 0,
            is_listed: false,
            may_lack_seat: false,
            withholds_log: false,
            has_probing_sibling: false,
            black_holes: BlackHoleList::default(),
            recoveries: Vec::new(),
            is_disk_full: false,
            is_disk_low: false,
            siblings: heapless::Vec::new(),
            local_log: None,
            round_trips: RoundTrips::default(),
            headroom: 0,
            is_loopback: true,
            is_unicast: false,
            beats_in_step: false,
            is_wide: false,
            copies: 1,
        }
    }
}

impl Outbox {
    /// Sets facts on a new outbox. A role only borrows its outbox, so it cannot call this.
    pub fn with_host(mut self, set: impl FnOnce(&mut HostFacts)) -> Outbox {
        set(&mut self.host);
        self
    }

    #[inline]
    pub fn host(&self) -> &HostFacts {
        &self.host
    }

    #[cfg(test)]
    pub fn host_mut(&mut self) -> &mut HostFacts {
        &mut self.host
    }
}

impl Driver {
    #[inline]
    pub fn host_mut(&mut self) -> &mut HostFacts {
        &mut self.out.host
    }
}
